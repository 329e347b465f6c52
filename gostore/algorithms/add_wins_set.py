"""The add-wins set, or observed-remove set (OR-set): a set as a conflict-free replicated data type."""

from __future__ import annotations

from collections.abc import Hashable
from dataclasses import dataclass
from typing import Any

import gostore as gs
from gostore.algorithms.replicated_data_type import OperationBasedCRDT, Update
from gostore.algorithms.value_checks import is_hashable

Tag = tuple[int, str]
"""Identifies one addition, by the timestamp of its update."""


@dataclass(frozen=True)
class Change:
    """Cancels the ``observed`` additions of an element. An addition also gives it a new tag."""

    element: Hashable
    observed: list[Tag]
    is_addition: bool


@gs.solves(
    "replicated data type",
    meaning="add-wins set",
    is_causal=True,
    cost="Updates ~ (n - 1) * (count('add') + count('remove'))",
)
@gs.shows("gostore.algorithms.demos.add_wins_set")
class AddWinsSet(OperationBasedCRDT):
    """A set in which an addition wins over a concurrent removal of the same element.

    Each addition has a unique tag, and a removal cancels only the tags that its replica has observed. The requests are
    ``add(element)``, ``remove(element)`` and ``read``. Elements are hashable, and removing an absent one does nothing.

    Assumptions: a connected graph; lossy channels and partitions; any nodes crash, and restart with their disks.

    Guarantee: strong eventual consistency. A replica has an element if it has applied an addition that none of its
    removals has observed, and all running replicas eventually apply the same updates.

    Cost: an update is sent once to each neighbour. Anti-entropy takes at most 4m messages per period until it rests.
    An element has at most n tags, and a removed one leaves no tombstone.

    Left out: truncating the log of updates, and sets of more than 50,000 printed characters.

    Source: Bieniusa, Zawirski, Preguiça, Shapiro, Baquero, Balegas and Duarte, "An optimized conflict-free replicated
    set", INRIA report 8083, 2012.

    Args:
        period_s: The time between two rounds of anti-entropy.
    """

    def __init__(self, me: gs.Me, period_s: float = 0.5) -> None:
        super().__init__(me, period_s)
        self.tags: dict[Hashable, set[Tag]] = {}

    @property
    def value(self) -> set[Hashable]:
        return set(self.tags)

    def prepare(self, kind: str, *args: Any) -> Change:
        match kind, *args:
            case "add" | "remove", element if is_hashable(element):
                if kind == "add" and element not in self.tags:
                    self.check_room(element)
                return Change(element, sorted(self.tags.get(element, ())), is_addition=kind == "add")
        raise ValueError("expected read, add(element) or remove(element), with a hashable element such as a tuple")

    def apply(self, update: Update) -> None:
        change = update.effect
        tags = self.surviving_tags(change)
        if change.is_addition:
            tags.add(update.timestamp)
            self.me.explain("adds {} with a new tag of {}", change.element, update.origin)
        elif tags:
            self.me.explain("keeps {}: the removal by {} has not observed all its tags", change.element, update.origin)
        else:
            self.me.explain("removes {}: {} has observed all its tags", change.element, update.origin)
        self.tags[change.element] = tags
        if not tags:
            del self.tags[change.element]

    def surviving_tags(self, change: Change) -> set[Tag]:
        # By causal order, the observed additions have been applied here, so none of them can arrive later.
        return self.tags.get(change.element, set()).difference(change.observed)

    @classmethod
    def example(cls) -> gs.Specification:
        """Two replicas, one of which adds an element twice while the other removes it."""
        ask = {"n1": [("add", "x"), ("add", "x")], "n2": [("remove", "x")]}
        return gs.problems.specify(cls, 2, ask=ask, timers=0)
