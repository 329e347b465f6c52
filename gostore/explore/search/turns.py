"""Divides the work between the searches of the two lossy network models. The first to finish gives the result.

The turns depend on counts of states, never on time, so every machine gets the same result.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from gostore.explore.model.network import Network
from gostore.explore.search.duplicating_search import DuplicatingSearch
from gostore.explore.search.exactly_once_search import ExactlyOnceSearch
from gostore.explore.search.message_idempotence import may_act_twice
from gostore.explore.search.reference import ReferenceSearch
from gostore.explore.search.subsumption_search import Search

SLICE_STATES: Final = 2_000
"""The number of states that each search visits per turn."""

BEHIND_FACTOR: Final = 16
"""The turns of a search that is evidently behind are this many times shorter. It still finishes if the other cannot.

If the other has reached still more times as many combinations of node states, that factor applies instead.
"""

FIRST_STATES: Final = 50_000
"""Under a small limit, the search that is likely to finish first visits this many states before the turns begin.

Two searches that share a small limit, as in a lab, would both stop at half the depth.
"""

SMALL_LIMIT: Final = 4 * FIRST_STATES
"""A value of ``max_states`` below this counts as a small limit."""

EXACT_STATES: Final = 100_000
"""The search that finds every deadlock keeps its full share for this many states, even if it is behind."""

GLANCE_STATES: Final = 10_000
"""The size of a brief search outside the turns: for a deadlock, or for a shorter counterexample."""

_AnySearch = Search | ReferenceSearch


def turns(searches: Sequence[_AnySearch], max_states: int, *, is_large: bool = False) -> Iterator[tuple[int, int]]:
    """Yield (index of a search, states to visit) for ever. The caller may replace a search between two turns.

    ``is_large`` says that the searches have begun again, with merged states.
    """
    last = len(searches) - 1  # there are one or two searches
    # The first states of a search say little, and each new beginning would pay for them again.
    has_head_start = is_large and searches[0].rules.network is Network.GROWING
    race = Race(SLICE_STATES, FIRST_STATES if has_head_start else 0)
    if max_states < SMALL_LIMIT and searches[0].checker.symmetry is None:
        # Crashes multiply the states of the first search, whereas the one with unlimited duplicates may end at once.
        if isinstance(searches[last], DuplicatingSearch) and searches[0].rules.budget.crashes:
            yield last, SLICE_STATES
        yield 0, FIRST_STATES
        yield last, SLICE_STATES
    while True:
        for index in (0, last):
            other = searches[last - index]
            yield index, race.turn_of(searches[index], other)


def states_saved(searches: Sequence[_AnySearch], winner: _AnySearch, max_states: int) -> int:
    """Return :data:`FIRST_STATES` if the second search has won an early turn, and otherwise 0.

    The small size of such a search says little about that of a breadth-first search for the shortest counterexample.
    """
    second_has_won = winner in searches[1:]
    is_early = max_states >= SMALL_LIMIT and second_has_won and searches[0].states < FIRST_STATES
    return FIRST_STATES if is_early else 0


class Race:
    """Gives each search a turn of ``size`` states, or a shorter one while it is behind.

    As long as no duplicate changes a node's state, the search with one copy of each message and the one with unlimited
    duplicates must reach the same combinations of node states. The first is behind if it needs more global states for
    each of them, or as long as the other has fewer states than ``head_start``.
    """

    def __init__(self, size: int, head_start: int = 0) -> None:
        self._size = size
        self._head_start = head_start
        self._acts_twice = False
        """Whether a duplicate may change a node's state, so that the two searches cannot be compared."""
        self._callbacks = 0
        """The number of callbacks that had run when the transitions were examined last."""

    def turn_of(self, search: _AnySearch, other: _AnySearch) -> int:
        """Return the number of states that ``search`` may visit before ``other`` continues."""
        if not self._is_behind(search, other):
            return self._size
        factor = max(BEHIND_FACTOR, other.distinct_states // search.distinct_states)
        return max(1, self._size // factor)

    def _is_behind(self, search: _AnySearch, other: _AnySearch) -> bool:
        """Return whether ``other`` is the search with unlimited duplicates, and is likely to finish first."""
        if self._acts_twice or other.rules.network is not Network.GROWING:
            return False
        if isinstance(search, ExactlyOnceSearch) and search.rules.checks_end and search.states < EXACT_STATES:
            return False  # see EXACT_STATES
        # This compares the global states per distinct state of the two searches, without a division.
        needs_more_states = search.states * other.distinct_states > other.states * search.distinct_states
        has_head_start = other.states < self._head_start
        has_begun = other.states != 1  # it has more than its initial state
        if not has_begun or not (needs_more_states or has_head_start):
            return False
        # The test reads all transitions, so it is repeated only after their number has grown by half.
        callbacks = search.rules.nodes.callbacks
        if callbacks > 1.5 * self._callbacks:
            self._acts_twice = may_act_twice(search.rules)
            self._callbacks = callbacks
        return not self._acts_twice
