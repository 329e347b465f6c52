"""Awerbuch's synchronizer alpha, which lets an algorithm for rounds run on an asynchronous network."""

from __future__ import annotations

import copy
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

import gostore as gs


@dataclass(frozen=True)
class Payload:
    """A message of the synchronous algorithm."""

    round: int
    value: Any


@dataclass(frozen=True)
class Ack:
    """Acknowledges a payload."""


@dataclass(frozen=True)
class Safe:
    """Says that all payloads that the sender has sent in this round have arrived."""

    round: int


@gs.solves("synchronizer", cost="Safe == 2 * m * requests / n")
@gs.assumes(channels="reliable", topology="connected", faults="none", membership="fixed", links="fixed")
@gs.shows("gostore.algorithms.demos.alpha_synchronizer")
class AlphaSynchronizer:
    """Tells a node when it has all messages of a round, although most neighbours may have sent it none.

    A node is safe once its messages of the round are acknowledged, and then says so to its neighbours. Its round ends
    when it and all neighbours are safe. The owner calls :meth:`send_round` once for each round; the request is
    ``round(outbox)``.

    Assumptions: an undirected graph; reliable channels in any order; no crashes.

    Guarantee: a node delivers ``(round, inbox)`` for the rounds 1, 2, ... in turn. The inbox maps each neighbour that
    has sent a value in that round to this value.

    Cost: 2m messages in each round for m edges, and one acknowledgement for each value.

    Left out: the synchronizers beta and gamma, which send fewer messages and take longer.

    Source: Awerbuch, "Complexity of network synchronization", JACM 32(4), 1985.
    """

    def __init__(self, me: gs.Me) -> None:
        self.me = me
        self.completed = 0
        self.outboxes: list[dict[str, Any]] = []
        """The values of the present round, and of those that the owner has prepared in advance."""
        self.started = 0
        self.announced = 0
        """The last round in which this node was safe."""
        self.unacknowledged = 0
        self.safe: Counter[int] = Counter()
        self.inboxes: dict[int, dict[str, Any]] = {}

    def send_round(self, outbox: Mapping[Any, Any]) -> None:
        """Give the values of the next round, by neighbour. They leave when the earlier rounds have ended."""
        by_name = {self.me.name_of(peer) or peer: value for peer, value in outbox.items()}
        self.outboxes.append(copy.deepcopy(by_name))
        self.advance()

    def on_request(self, request: gs.Request) -> None:
        match request.kind, *request.args:
            case "round", dict(outbox) if all(self.me.name_of(peer) in self.me.peers for peer in outbox):
                self.send_round(outbox)
                request.reply()
            case _:
                request.fail("expected round({neighbour: value, ...})")

    def on_message(self, sender: str, message: Payload | Ack | Safe) -> None:
        match message:
            case Payload(number, value):
                self.inboxes.setdefault(number, {})[sender] = value
                self.me.send(sender, Ack())
            case Ack():
                self.unacknowledged -= 1
            case Safe(number):
                self.safe[number] += 1
        self.advance()

    def advance(self) -> None:
        while self.outboxes:
            number = self.completed + 1
            if self.started < number:
                self.start_round(number)
            if self.announced < number and self.is_safe():
                self.announce_safety(number)
            if self.announced < number or self.safe[number] < len(self.me.peers):
                return
            self.end_round(number)

    def start_round(self, number: int) -> None:
        self.started = number
        for peer, value in self.outboxes[0].items():
            self.unacknowledged += 1
            self.me.send(peer, Payload(number, value))

    def is_safe(self) -> bool:
        return self.unacknowledged == 0

    def announce_safety(self, number: int) -> None:
        self.announced = number
        self.me.explain("is safe in round {}: all its values are acknowledged", number)
        for peer in self.me.peers:
            self.me.send(peer, Safe(number))

    def end_round(self, number: int) -> None:
        self.completed = number
        self.me.explain("ends round {}: all its neighbours are safe", number)
        del self.outboxes[0]
        del self.safe[number]
        inbox = self.inboxes.pop(number, {})
        self.me.deliver((number, {peer: inbox[peer] for peer in self.me.peers if peer in inbox}))

    @classmethod
    def example(cls) -> gs.Specification:
        """Two nodes and two rounds, in each of which one node is silent."""
        ask = {
            "n1": [("round", {"n2": "a"}), ("round", {})],
            "n2": [("round", {}), ("round", {"n1": "b"})],
        }
        return gs.problems.specify(cls, 2, ask=ask, always=no_value_is_late, eventually=two_rounds_have_ended)


def no_value_is_late(nodes: Mapping[str, AlphaSynchronizer]) -> bool | gs.check.Unmet:
    return gs.check.none_of(
        f"{name} has a value for round {number}, which it has ended"
        for name, node in nodes.items()
        for number in node.inboxes
        if number <= node.completed
    )


def two_rounds_have_ended(nodes: Mapping[str, AlphaSynchronizer]) -> bool | gs.check.Unmet:
    return gs.check.none_of(
        f"{name} has ended {node.completed} of 2 rounds" for name, node in nodes.items() if node.completed != 2
    )
