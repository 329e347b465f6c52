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

EARLY_WORLDS: Final = 4_000
"""The number of states after which the ``growing`` network gets a first glance, if the limit on states allows that."""

EARLY_LIMIT_MIN: Final = 4 * FIRST_WORLDS
"""The smallest limit on states with an early glance. A smaller one, as in a lab, is left to the first search."""

SYMMETRY_FACTOR: Final = 10
"""With symmetry, all turns are this many times shorter, as each state stands for many and takes longer."""

_AnySearch = Search | ReferenceSearch


def turns(searches: Sequence[_AnySearch], worlds_max: int) -> Iterator[tuple[int, int]]:
    """Yield (index of a search, states to visit) for ever. The caller may replace a search between two turns."""
    is_symmetric = searches[0].checker.symmetry is not None
    for index, worlds in _turns(searches, is_early=is_symmetric or worlds_max >= EARLY_LIMIT_MIN):
        yield index, worlds // SYMMETRY_FACTOR if is_symmetric else worlds


def worlds_saved(searches: Sequence[_AnySearch], winner: _AnySearch, worlds_max: int) -> int:
    """Return the size of the first turn if ``winner`` has ended before that turn did, and otherwise 0.

    The small size of such a search says little about that of a breadth-first search for the shortest counterexample.
    """
    first = FIRST_WORLDS // SYMMETRY_FACTOR if winner.checker.symmetry else FIRST_WORLDS
    return first if worlds_max >= EARLY_LIMIT_MIN and winner in searches[1:] and searches[0].worlds < first else 0


def _turns(searches: Sequence[_AnySearch], *, is_early: bool) -> Iterator[tuple[int, int]]:
    last, race, first = len(searches) - 1, _Race(), FIRST_WORLDS
    if isinstance(searches[last], DuplicatingSearch):
        if crashes := searches[0].rules.budget.crashes:
            yield last, GLANCE_WORLDS
        if is_early:
            yield 0, EARLY_WORLDS
            if not crashes:
                yield last, GLANCE_WORLDS
            first -= EARLY_WORLDS
            while first > 0 and race.is_behind(searches[0], searches[last]):
                yield last, SLICE_WORLDS
                yield 0, SLICE_WORLDS // BEHIND_FACTOR
                first -= SLICE_WORLDS // BEHIND_FACTOR
    if first > 0:
        yield 0, first
    while True:
        for index in (last, 0):
            is_behind = race.is_behind(searches[index], searches[last - index])
            yield index, SLICE_WORLDS // BEHIND_FACTOR if is_behind else SLICE_WORLDS


class _Race:
    """Tells whether the search with one copy of each message is behind the one with unlimited duplicates.

    As long as no duplicate changes a node's state, both must reach the same combinations of node states. The one that
    needs more global states for each of them will then finish later.
    """

    def __init__(self) -> None:
        self._acts_twice = False
        self._callbacks = 0
        """The number of callbacks that had run when the transitions were examined last."""

    def is_behind(self, search: _AnySearch, other: _AnySearch) -> bool:
        # The exact search keeps its share, because it is the only one that finds every deadlock.
        if self._acts_twice or isinstance(search, ExactlyOnceSearch) or not isinstance(other, DuplicatingSearch):
            return False
        if other.worlds == 1 or search.worlds * other.states <= other.worlds * search.states:
            return False
        if (callbacks := search.rules.nodes.callbacks) > 1.5 * self._callbacks:
            self._callbacks, self._acts_twice = callbacks, may_act_twice(search.rules)
        return not self._acts_twice
