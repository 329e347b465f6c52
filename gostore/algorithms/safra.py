"""Safra's algorithm, which detects the termination of a distributed computation."""

from __future__ import annotations

from collections.abc import Hashable, Mapping
from dataclasses import dataclass
from typing import Any

import gostore as gs


@dataclass(frozen=True)
class Work:
    """A message of the computation. It makes its receiver active."""

    value: Any


@dataclass(frozen=True)
class Token:
    """The sum of the balances of the nodes that the token has visited, and whether one of them was black."""

    balance: int
    is_black: bool


@dataclass(frozen=True)
class Terminated:
    """The delivery that announces termination."""


@gs.solves("termination detection")
@gs.assumes(channels="reliable", topology="complete", faults="none", membership="fixed")
@gs.shows("gostore.algorithms.demos.safra")
class Safra:
    """Detects that all nodes of a computation are passive, and that none of its messages is in flight.

    Nodes start active, may :meth:`send` while they are, and become passive with :meth:`idle`; these are also the
    requests. A token visits the passive nodes in turn, and sums their messages sent minus those received. A node that
    receives a message turns black, which spoils the present round of the token.

    Assumptions: reliable channels in any order; no crashes. Only a message makes a passive node active.

    Guarantee: a node delivers ``(sender, value)`` for each message. The first node delivers :class:`Terminated` once
    the computation has terminated, and never earlier.

    Cost: n messages for each round of the token. Termination is detected within three rounds.

    Left out: telling the other nodes.

    Source: Dijkstra, "Shmuel Safra's version of termination detection", EWD 998, 1987.
    """

    def __init__(self, me: gs.Me) -> None:
        self.me = me
        self.is_initiator = me.name == me.nodes()[0]
        self.is_active = True
        self.is_black = False
        self.balance = 0
        # A black token makes the initiator start the first round.
        self.token = Token(0, is_black=True) if self.is_initiator else None
        self.has_detected = False

    def send(self, to: Hashable, value: Any) -> None:
        """Send a message of the computation. Raises ``ValueError`` if this node is passive."""
        if not self.is_active:
            raise ValueError("a passive node may not send; call idle() only after the last send")
        self.balance += 1
        self.me.send(to, Work(value))

    def idle(self) -> None:
        """Become passive until the next message arrives."""
        self.is_active = False
        self.pass_token()

    def on_request(self, request: gs.Request) -> None:
        match request.kind, *request.args:
            case "send", to, value if self.me.name_of(to) is not None:
                if self.is_active:
                    self.send(to, value)
                request.reply(self.is_active)
            case ("idle",):
                self.idle()
                request.reply()
            case _:
                request.fail("expected send(node, value) or idle")

    def on_message(self, sender: str, message: Work | Token) -> None:
        if isinstance(message, Token):
            self.token = message
            self.pass_token()
            return
        self.balance -= 1
        self.is_active = True
        self.blacken()
        self.me.explain("gets work, so it becomes active and black")
        self.me.deliver((sender, message.value))

    def blacken(self) -> None:
        """The message may come from a node that the token has passed, so that the sum counts only its receipt."""
        self.is_black = True

    def pass_token(self) -> None:
        if self.token is None or self.is_active:
            return
        total = Token(self.token.balance + self.balance, self.token.is_black or self.is_black)
        self.token = None
        self.is_black = False
        nodes = self.me.nodes()
        previous = nodes[nodes.index(self.me.name) - 1]
        if not self.is_initiator:
            self.me.explain("is passive, and passes the token on with the sum {}", total.balance)
            self.me.send(previous, total)
        elif total.is_black or total.balance != 0:
            self.me.explain("starts a round, because no token has proved termination yet")
            self.me.send(previous, Token(0, is_black=False))
        else:
            self.has_detected = True
            self.me.explain("detects termination: the token is white, and its sum is 0")
            self.me.deliver(Terminated())

    @classmethod
    def example(cls) -> gs.Specification:
        """Three nodes, two of which can wake each other behind the token's back."""
        ask: dict[str, list[object]] = {
            "n1": ["idle"],
            "n2": [("send", "n3", "a"), "idle", "idle"],
            "n3": ["idle", ("send", "n2", "b"), "idle"],
        }
        return gs.problems.specify(cls, 3, ask=ask, always=detection_is_right, sometimes=has_detected)


def has_detected(nodes: Mapping[str, Safra]) -> bool:
    return any(node.has_detected for node in nodes.values())


def detection_is_right(nodes: Mapping[str, Safra]) -> bool | gs.check.Unmet:
    detector = next((name for name, node in nodes.items() if node.has_detected), None)
    if detector is None:
        return True
    if in_flight := sum(node.balance for node in nodes.values()):
        return gs.check.Unmet(f"{detector} has detected termination, but the messages in flight number {in_flight}")
    return gs.check.none_of(
        f"{detector} has detected termination, but {name} is active" for name, node in nodes.items() if node.is_active
    )
