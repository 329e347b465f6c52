"""Divides the work between the searches of the two lossy network models. The first to finish gives the result.

The turns depend on counts of states, never on time, so every machine gets the same result.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from gostore.explore.search.duplicating_search import DuplicatingSearch
from gostore.explore.search.exactly_once_search import ExactlyOnceSearch
from gostore.explore.search.message_idempotence import may_act_twice
from gostore.explore.search.reference import ReferenceSearch
from gostore.explore.search.subsumption_search import Search

FIRST_WORLDS: Final = 50_000
"""The number of states searched in the network model that is likely to finish first, before the other gets a turn."""

GLANCE_WORLDS: Final = 2_000
"""The number of states searched in the ``growing`` network at the very start, if crashes are allowed.

Crashes multiply the states of the other network model, whereas this search may finish immediately.
"""

SLICE_WORLDS: Final = 10_000
"""The number of states that each network model searches per turn, once they alternate."""

BEHIND_FACTOR: Final = 16
"""The turns of a search that is evidently behind are this many times shorter. It still finishes if the other cannot."""

SYMMETRY_FACTOR: Final = 50
"""With symmetry, the first turn is this many times shorter, as each state stands for many and takes longer."""


def turns(searches: Sequence[Search | ReferenceSearch]) -> Iterator[tuple[int, int]]:
    """Yield (index of a search, states to visit) for ever. The caller may replace a search between two turns."""
    last, is_symmetric = len(searches) - 1, searches[0].checker.symmetry is not None
    if searches[0].rules.budget.crashes and isinstance(searches[last], DuplicatingSearch):
        yield last, GLANCE_WORLDS
    first = FIRST_WORLDS // SYMMETRY_FACTOR if is_symmetric else FIRST_WORLDS
    yield 0, first
    race, usual = _Race(), min(first, SLICE_WORLDS)
    while True:
        for index in (last, 0):
            yield index, usual // BEHIND_FACTOR if race.is_behind(searches[index], searches[last - index]) else usual


class _Race:
    """Tells whether the search with one copy of each message is behind the one with unlimited duplicates.

    As long as no duplicate changes a node's state, both must reach the same combinations of node states. The one that
    needs more global states for each of them will then finish later.
    """

    def __init__(self) -> None:
        self._acts_twice = False
        self._callbacks = 0
        """The number of callbacks that had run when the transitions were examined last."""

    def is_behind(self, search: Search | ReferenceSearch, other: Search | ReferenceSearch) -> bool:
        # The search for deadlocks has to finish anyway, so its turns are not wasted.
        if self._acts_twice or isinstance(search, ExactlyOnceSearch) or not isinstance(other, DuplicatingSearch):
            return False
        if other.worlds == 1 or search.worlds * other.states <= other.worlds * search.states:
            return False
        if (callbacks := search.rules.nodes.callbacks) > 1.5 * self._callbacks:
            self._callbacks, self._acts_twice = callbacks, may_act_twice(search.rules)
        return not self._acts_twice
