"""The rules of :class:`BestEffortBroadcast`, and its classic mistakes."""

from __future__ import annotations

from typing import Any, Final

from gostore.algorithms.best_effort_broadcast import BestEffortBroadcast

RULES: Final = (
    "The origin sends the value to every other node.",
    "Each copy travels over a perfect link, which retransmits it and discards duplicates.",
    "The origin also delivers the value itself.",
    "A node delivers a value as soon as it arrives.",
    "No node relays a value. If the origin crashes, some nodes may therefore never deliver it.",
)


class ForgetsItself(BestEffortBroadcast):
    """The origin sends only to the others.

    It never delivers its own value, which violates validity.
    """

    broken_rule = 3

    def deliver_locally(self, value: Any) -> None:
        self.me.explain("sends {} to the others, but does not deliver it", value)


MISTAKES: Final = (ForgetsItself,)
