"""The rules of :class:`EagerReliableBroadcast`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

from gostore.algorithms.eager_reliable_broadcast import EagerReliableBroadcast, Relay

RULES: Final = (
    "The origin identifies each value by its own name and a sequence number.",
    "The origin sends the value to all nodes by best-effort broadcast.",
    "A node delivers a value when it first arrives, without waiting for any other node.",
    "Before it delivers another node's value, a node relays it to all, in case the origin has crashed.",
    "A node ignores every further copy of a value.",
)


class NeverRelays(EagerReliableBroadcast):
    """A node delivers a value without relaying it.

    If the origin crashes while it sends, one surviving node delivers the value and another never does.
    """

    broken_rule = 4

    def relay(self, message: Relay) -> None:
        self.me.explain("delivers {} without relaying it", message.value)


MISTAKES: Final = (NeverRelays,)
