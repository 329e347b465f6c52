"""The interface that Lamport's clock and the vector clock share."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Hashable
from dataclasses import dataclass
from typing import Any

import gostore as gs


@dataclass(frozen=True)
class Stamped:
    """A value with the timestamp of its sending."""

    timestamp: Any
    value: Any


@gs.assumes(channels="lossy", faults="crash-stop", tolerates="all but one")
class LogicalClock(ABC):
    """Serves the requests ``tick`` and ``send(to, value)``, which return the timestamp of their event.

    The receiver delivers ``(sender, value, timestamp)``, with the timestamp of the receipt.
    """

    def __init__(self, me: gs.Me) -> None:
        self.me = me

    @abstractmethod
    def tick(self) -> Any:
        """Count a new event of this node, and return its timestamp."""

    @abstractmethod
    def merge(self, received: Any) -> None:
        """Take the timestamp of an arriving message into account, before its receipt is counted."""

    def send(self, to: Hashable, value: Any) -> Any:
        """Send a value to the node ``to``, and return the timestamp of that event."""
        timestamp = self.tick()
        self.me.explain("stamps {} with the time of its sending, {}", value, timestamp)
        self.me.send(to, Stamped(timestamp, value))
        return timestamp

    def on_message(self, sender: str, message: Stamped) -> None:
        self.merge(message.timestamp)
        timestamp = self.tick()
        self.me.explain(
            "takes the maximum of its clock and {}, and counts the receipt: {}", message.timestamp, timestamp
        )
        self.me.deliver((sender, message.value, timestamp))

    def on_request(self, request: gs.Request) -> None:
        match request.kind, *request.args:
            case ("tick",):
                timestamp = self.tick()
                self.me.explain("counts a local event, at {}", timestamp)
                request.reply(timestamp)
            case "send", to, value if self.me.name_of(to) in self.me.peers:
                request.reply(self.send(to, value))
            case _:
                request.fail("expected tick or send(peer, value)")

    @classmethod
    def example(cls) -> gs.Specification:
        """Three nodes, and two messages that may form a causal chain."""
        ask = {"n1": ["tick", ("send", "n2", "a")], "n2": [("send", "n3", "b")], "n3": ["tick", "tick"]}
        return gs.problems.specify(cls, 3, channels="reliable", ask=ask)
