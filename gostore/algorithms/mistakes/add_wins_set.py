"""The rules of :class:`AddWinsSet`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

import gostore as gs
from gostore.algorithms.add_wins_set import AddWinsSet, Change, Tag
from gostore.algorithms.replicated_data_type import Update

RULES: Final = (
    "A replica applies an update at once, saves it, and sends it to its neighbours. Anti-entropy repairs any loss.",
    "Each addition gives its element a new, unique tag.",
    "A removal carries the tags of the element that its replica has observed, and cancels only these.",
    "A replica applies each update once, and only after all updates that its origin had seen (causal order).",
    "An element is in the set while it has a tag. An addition therefore wins over a concurrent removal.",
)


class RemovesEveryTag(AddWinsSet):
    """A removal also cancels the additions that it has not observed.

    The outcome of a concurrent addition and removal depends on their order of arrival, so the replicas diverge.
    """

    broken_rule = 3

    def surviving_tags(self, change: Change) -> set[Tag]:
        return set()


class IgnoresCausalOrder(AddWinsSet):
    """A removal may be applied before the addition that it has observed.

    The removal finds nothing to cancel, and the late addition brings the element back for ever.
    """

    broken_rule = 4

    def is_ready(self, update: Update) -> bool:
        return True

    @classmethod
    def example(cls) -> gs.Specification:
        """Three replicas, of which one adds an element and another removes it."""
        ask = {"n1": [("add", "x")], "n2": [("remove", "x")]}
        return gs.problems.specify(cls, 3, ask=ask, timers=0, progress=None)


MISTAKES: Final = (RemovesEveryTag, IgnoresCausalOrder)
