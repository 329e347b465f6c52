"""The rules of :class:`ChangRoberts`, and its classic mistakes."""

from __future__ import annotations

from typing import Any, Final

from gostore.algorithms.chang_roberts import ChangRoberts

RULES: Final = (
    "Each node sends its label to its successor on the ring.",
    "A node passes on a label that is larger than its own.",
    "A node discards a label that is smaller than its own.",
    "A node that gets its own label back has the largest one, and is the leader.",
    "The leader sends an announcement once round the ring.",
)


class PassesEveryLabel(ChangRoberts):
    """Smaller labels are passed on too.

    Every label returns to its node, so nodes other than the largest declare themselves the leader.
    """

    broken_rule = 3

    def gives_way_to(self, label: Any) -> bool:
        return True


MISTAKES: Final = (PassesEveryLabel,)
