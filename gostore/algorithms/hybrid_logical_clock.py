"""Hybrid logical clocks: timestamps that respect causality, and stay close to physical time."""

from __future__ import annotations

from collections.abc import Hashable, Mapping
from dataclasses import dataclass
from typing import Any, NamedTuple

import gostore as gs


class Timestamp(NamedTuple):
    """The highest clock reading that a node has heard of, and a counter for the events that share it."""

    time_s: float
    counter: int


@dataclass(frozen=True)
class Stamped:
    """A value with the timestamp of its sending."""

    timestamp: Timestamp
    value: Any


@gs.solves(
    "logical clock", is_physical=True, counts_events=True, refuses_unknown=True, cost="messages == count('send')"
)
@gs.assumes(channels="lossy", faults="crash-stop", tolerates="all but one")
@gs.shows("gostore.algorithms.demos.hybrid_logical_clock")
class HybridLogicalClock:
    """Stamps a node's events, including the messages that it sends through :meth:`send`.

    The requests ``tick`` and ``send(to, value)`` return the timestamp of their event.

    Assumptions: any channels; clocks that may disagree and jump; crashed nodes stay down.

    Guarantee: if one event happened before another, its timestamp is smaller. The time in a timestamp is ahead of the
    node's clock by at most the skew between clocks. A receiver delivers ``(sender, value, timestamp)``.

    Cost: no messages of its own, and two numbers in each message.

    Left out: packing a timestamp into 64 bits, and rejecting timestamps from the far future.

    Source: Kulkarni, Demirbas, Madappa, Avva and Leone, "Logical physical clocks", OPODIS 2014.
    """

    def __init__(self, me: gs.Me) -> None:
        self.me = me
        self.latest = Timestamp(0.0, 0)
        self.received: Timestamp | None = None
        """The timestamp in the last message that has arrived."""

    def tick(self) -> Timestamp:
        """Return the timestamp of a new local event."""
        return self.advance_past(self.latest)

    def send(self, to: Hashable, value: Any) -> Timestamp:
        """Send a value to the node ``to``, and return the timestamp of that event."""
        self.me.send(to, Stamped(self.tick(), value))
        return self.latest

    def on_message(self, sender: str, message: Stamped) -> None:
        self.received = message.timestamp
        self.advance_past(self.merge(message.timestamp))
        self.me.deliver((sender, message.value, self.latest))

    def merge(self, received: Timestamp) -> Timestamp:
        return max(self.latest, received)

    def advance_past(self, known: Timestamp) -> Timestamp:
        now_s = self.me.now()
        if now_s > known.time_s:
            self.latest = Timestamp(now_s, 0)
            self.me.explain("takes the time of its own clock, which is ahead of all that it has seen")
        else:
            self.latest = Timestamp(known.time_s, known.counter + 1)
            self.me.explain("keeps a later time than its own clock's, and counts to {}", self.latest.counter)
        return self.latest

    def on_request(self, request: gs.Request) -> None:
        match request.kind, *request.args:
            case ("tick",):
                request.reply(self.tick())
            case "send", to, value if self.me.name_of(to) in self.me.peers:
                request.reply(self.send(to, value))
            case _:
                request.fail("expected tick or send(peer, value)")

    @classmethod
    def example(cls) -> gs.Specification:
        """Two nodes whose clocks drift apart for three ticks, and a message in each direction."""
        return gs.problems.specify(
            cls,
            2,
            channels="reliable",
            ask={"n1": ["tick", ("send", "n2", "a")], "n2": [("send", "n1", "b")]},
            clock_drift=0.25,
            clock_resolution_s=1,
            clock_ticks=3,
            always=receipt_follows_sending,
            progress="sometimes",
        )


def receipt_follows_sending(nodes: Mapping[str, HybridLogicalClock]) -> bool | gs.check.Unmet:
    return gs.check.none_of(
        f"{name} is at {node.latest}, although it has received a message that left at {node.received}"
        for name, node in nodes.items()
        if node.received is not None and node.received >= node.latest
    )
