"""The rules of :class:`UniformReliableBroadcast`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

from gostore.algorithms.uniform_reliable_broadcast import UniformReliableBroadcast

RULES: Final = (
    "The origin identifies each value by its own name and a sequence number, and sends it to all nodes.",
    "A node that sees a value for the first time relays it to all nodes.",
    "A relay also acknowledges the value. Each node counts the different nodes that have relayed it.",
    "A node delivers a value only when a majority has relayed it. One node of that majority will not crash, so its "
    "relay reaches everybody.",
    "A node delivers each value at most once.",
)


class DeliversAtOnce(UniformReliableBroadcast):
    """A node delivers a value when it first sees it.

    It may crash before any other node has the value. The survivors then never deliver it, which violates uniform
    agreement.
    """

    broken_rule = 4

    def quorum(self) -> int:
        return 1


MISTAKES: Final = (DeliversAtOnce,)
