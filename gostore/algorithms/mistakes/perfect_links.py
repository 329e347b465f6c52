"""The rules of :class:`PerfectLinks`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

from gostore.algorithms.perfect_links import PerfectLinks

RULES: Final = (
    "The sender gives each message the next sequence number of its link.",
    "The sender retransmits a message after each timeout, until the message is acknowledged.",
    "The receiver acknowledges every copy, because an earlier acknowledgement may have been lost.",
    "The receiver remembers the numbers that it has delivered, and discards duplicates.",
    "The receiver delivers a new message at once, even if an earlier one is missing.",
)


class NeverRetransmits(PerfectLinks):
    """The sender sends each message only once.

    A message that the channel loses is never delivered.
    """

    broken_rule = 2

    def on_timer(self, name: tuple[str, int]) -> None:
        self.me.explain("has no acknowledgement, but does not send the message again")


class KeepsDuplicates(PerfectLinks):
    """A retransmitted message is delivered again.

    If an acknowledgement is lost or late, the receiver delivers one message twice.
    """

    broken_rule = 4

    def is_duplicate(self, sender: str, number: int) -> bool:
        return False


MISTAKES: Final = (NeverRetransmits, KeepsDuplicates)
