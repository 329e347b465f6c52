"""Perfect point-to-point links over channels that lose, duplicate and reorder messages."""

from __future__ import annotations

import copy
from collections.abc import Hashable, Mapping
from dataclasses import dataclass
from typing import Any

import gostore as gs
from gostore.algorithms.numbering import first_number
from gostore.algorithms.parameters import check_seconds


@gs.solves("perfect links", cost="messages == requests")
@gs.assumes(channels="reliable", faults="crash-stop", tolerates="all but one", pairwise=True)
class DirectLinks:
    """Links that leave reliability to the channels: the interface of :class:`PerfectLinks` without its messages."""

    def __init__(self, me: gs.Me) -> None:
        self.me = me

    def send(self, to: Hashable, value: Any) -> None:
        """Send a value to the node with the name or label ``to``, which delivers ``(sender, value)``."""
        self.me.send(to, value)

    def on_message(self, sender: str, message: Any) -> None:
        self.me.deliver((sender, message))

    def on_request(self, request: gs.Request) -> None:
        match request.kind, *request.args:
            case "send", to, value if self.me.name_of(to) in self.me.peers:
                self.send(to, value)
                request.reply()
            case _:
                request.fail("expected send(peer, value)")


@dataclass(frozen=True)
class Data:
    """A value with its sequence number on one link."""

    number: int
    value: Any


@dataclass(frozen=True)
class Ack:
    """Acknowledges one sequence number."""

    number: int


@gs.solves("perfect links", cost="messages == 2 * requests")
@gs.assumes(channels="lossy", undirected=True)
@gs.shows("gostore.algorithms.demos.perfect_links")
class PerfectLinks(DirectLinks):
    """Delivers each message exactly once.

    The sender retransmits a message until it is acknowledged, and the receiver discards duplicates. The request is
    ``send(to, value)``.

    Assumptions: fair-loss channels, on which a message that is sent often enough arrives; links in both directions;
    crashed nodes stay down.

    Guarantee: if neither end crashes, the receiver delivers ``(sender, value)`` exactly once, in any order.

    Cost: two messages for each value if none is lost.

    Left out: flow control, and giving up. Messages to a crashed node are retransmitted for ever. The new
    messages of a restarted node are delivered, but their numbers are never forgotten.

    Source: Cachin, Guerraoui and Rodrigues, "Introduction to Reliable and Secure Distributed Programming", 2011,
    section 2.4.

    Args:
        timeout_s: The time before the first retransmission. It doubles with each further one, up to eight times this.
    """

    def __init__(self, me: gs.Me, timeout_s: float = 0.25) -> None:
        super().__init__(me)
        self.timeout_s = check_seconds("timeout_s", timeout_s)
        self.next_number: dict[str, int] = {}
        self.unacknowledged: dict[tuple[str, int], Any] = {}
        self.waits_s: dict[tuple[str, int], float] = {}
        self.first_missing: dict[str, int] = {}
        self.ahead: set[tuple[str, int]] = set()
        """The delivered messages beyond a sender's first missing one."""

    def send(self, to: Hashable, value: Any) -> None:
        """Send a value to the node with the name or label ``to``. Raises ``ValueError`` if no link leads there."""
        name = self.me.name_of(to)  # the acknowledgement will come from a name
        if name is None:
            raise ValueError(f"send to {to!r}: there is no such node; me.peers lists the neighbours")
        number = self.next_number.get(name, first_number(self.me))
        self.me.send(name, Data(number, value))
        self.next_number[name] = number + 1
        self.unacknowledged[name, number] = copy.deepcopy(value)
        self.await_ack((name, number), self.timeout_s)

    def await_ack(self, key: tuple[str, int], wait_s: float) -> None:
        self.waits_s[key] = wait_s
        self.me.timer(key, wait_s)

    def on_timer(self, name: tuple[str, int]) -> None:
        to, number = name
        self.await_ack(name, min(2 * self.waits_s[name], 8 * self.timeout_s))
        if to == self.me.name or to in self.me.peers:  # a link of a graph may be down
            self.me.explain("has no acknowledgement from {}, and sends message {} again", to, number)
            self.me.send(to, Data(number, self.unacknowledged[name]))

    def on_message(self, sender: str, message: object) -> None:
        if not isinstance(message, Data | Ack) or not isinstance(message.number, int):
            return  # only a Byzantine node sends that, and it must not crash a correct one
        key = (sender, message.number)
        if isinstance(message, Ack):
            self.unacknowledged.pop(key, None)
            self.waits_s.pop(key, None)
            self.me.cancel(key)
            return
        self.me.send(sender, Ack(message.number))  # also for a duplicate: the first acknowledgement may be lost
        if not self.is_duplicate(sender, message.number):
            self.remember(sender, message.number)
            self.me.deliver((sender, message.value))
        else:
            self.me.explain("discards the duplicate of message {}, but acknowledges it", message.number)

    def is_duplicate(self, sender: str, number: int) -> bool:
        return number < self.first_missing.get(sender, 0) or (sender, number) in self.ahead

    def remember(self, sender: str, number: int) -> None:
        self.ahead.add((sender, number))
        missing = self.first_missing.get(sender, 0)
        while (sender, missing) in self.ahead:
            self.ahead.remove((sender, missing))
            missing += 1
        self.first_missing[sender] = missing

    @classmethod
    def example(cls) -> gs.Specification:
        """Two messages on one lossy link."""
        ask = {"n1": [("send", "n2", "a"), ("send", "n2", "b")]}
        return gs.problems.specify(cls, 2, ask=ask, timers=2, crashes=0, check="once", eventually=both_have_arrived)


def both_have_arrived(nodes: Mapping[str, PerfectLinks]) -> bool | gs.check.Unmet:
    if nodes["n2"].first_missing != {"n1": 2}:
        return gs.check.Unmet(f"n2 has not got both messages: by sender, it waits for {nodes['n2'].first_missing}")
    pending = len(nodes["n1"].unacknowledged)
    return not pending or gs.check.Unmet(f"n1 has no acknowledgement for {pending} of its messages")
