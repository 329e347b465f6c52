"""Orders the queue of a search so that all states with one key tend to be found before any of them is expanded.

A longer way to a key leaves more messages in flight, so its state often subsumes that of a shorter way. Breadth-first
search expands the smaller state first, and then repeats all that follows it. This order goes by the *rank* of each node
state instead: the length of the longest known way to it. It is a heuristic, and the reachable states are the same.
"""

from __future__ import annotations

from array import array
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import chain

from gostore.explore.search.packed_transitions import NODE_BITS, NODE_MASK, NodeMoves


class ProgressOrder:
    """A priority queue of the indexes of global states. The search appends new ones to ``arrivals``.

    ``states``, ``keys`` and ``parents`` are the search's own tables, which keep growing.
    """

    def __init__(
        self, states: Mapping[int, NodeMoves], keys: Sequence[int], parents: Sequence[int], count: int
    ) -> None:
        self._states = states
        self._keys = keys
        self._parents = parents
        self._shifts = range(0, count * NODE_BITS, NODE_BITS)
        self.arrivals = array("i")
        self._buckets: dict[int, list[int]] = defaultdict(list)
        """Maps a sum of ranks to the queued states that have it."""
        self._ranks: dict[int, int] = {}
        """Maps a node state to its rank, which is at least 1."""

    def __len__(self) -> int:
        return len(self.arrivals) + sum(map(len, self._buckets.values()))

    def pop_earliest(self) -> list[int]:
        """Remove and return the states whose nodes have the lowest sum of ranks; none if the queue is empty."""
        keys = self._keys
        ranks = self._ranks
        buckets = self._buckets
        shifts = self._shifts
        # First sort the new arrivals into the buckets.
        for index in self.arrivals:
            key = keys[index]
            total = 0
            for shift in shifts:
                total += ranks.get(key >> shift & NODE_MASK) or self._first_rank(index, shift)
            buckets[total].append(index)
        del self.arrivals[:]
        return buckets.pop(min(buckets)) if buckets else []

    def _first_rank(self, index: int, shift: int) -> int:
        """Rank a new node state one above the same node's state in the parent, and return that rank.

        The node state is the one at the offset ``shift`` in the key of the state ``index``.
        """
        parent = max(self._parents[index], 0)  # an initial state has the parent -1
        previous_state = self._keys[parent] >> shift & NODE_MASK
        new_state = self._keys[index] >> shift & NODE_MASK
        rank = self._ranks[new_state] = self._ranks.get(previous_state, 0) + 1
        return rank

    def update(self) -> None:
        """Compute the ranks from all transitions that the search has taken, and sort the queue again."""
        successors = {number: sorted(set(_successors(state))) for number, state in self._states.items()}
        ranks: dict[int, int] = {}
        done = set()
        for number in reversed(_postorder(successors)):  # a topological order, apart from cycles
            rank = ranks.setdefault(number, 1)
            done.add(number)
            for successor in successors.get(number, ()):
                if successor not in done:  # otherwise the transition closes a cycle
                    ranks[successor] = max(ranks.get(successor, 0), rank + 1)
        self._ranks = ranks
        # The next call of pop_earliest sorts all queued states by the new ranks.
        self.arrivals.extend(chain.from_iterable(self._buckets.values()))
        self._buckets.clear()


def _successors(state: NodeMoves) -> Iterator[int]:
    """Yield the node states that follow without the use of a budget, by which the search is ordered anyway."""
    for move in chain(state.others, *state.each.values(), *state.asked.values()):
        if not move.cost:
            yield state.successor(move)


def _postorder(successors: Mapping[int, Iterable[int]]) -> list[int]:
    """Return the vertices of a graph in the order in which a depth-first search finishes them."""
    finished = []
    seen = set[int]()
    stack = [(-1, iter(successors))]  # an artificial root, whose children are all vertices
    while stack:
        current, children = stack[-1]
        # `children` is an iterator, so this continues where the last visit of `current` has stopped.
        vertex = next((child for child in children if child not in seen), None)
        if vertex is None:
            stack.pop()
            finished.append(current)
        else:
            seen.add(vertex)
            stack.append((vertex, iter(successors.get(vertex, ()))))
    return finished[:-1]  # without the root
