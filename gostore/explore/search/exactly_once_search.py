"""The search without subsumption, for a network that delivers each message exactly once.

A request may wait for ever precisely because a message is absent, so finding deadlocks needs the states that the other
searches skip as subsumed. A global state is one integer, with the bit set of in-flight messages above the packed node
and client states, so a step is an addition. It is sound because it skips only another order of two steps at different
nodes, of which clients observe at most one. Both orders lead to the same state.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator, MutableSequence
from typing import Any, Final

from gostore.explore.model.global_state import GlobalState, Step, bits
from gostore.explore.model.transitions import Outcome
from gostore.explore.search.packed_transitions import NODE_BITS, NODE_MASK, FreeMove
from gostore.explore.search.subsumption_search import Failure, Search

CLIENT_BITS: Final = 40
"""The number of bits that the client state occupies in the key of a global state."""

FastMove = tuple[int, int, int, tuple[Outcome, ...], int]
"""The change of the whole encoded state by a move, followed by the fields of its :data:`FreeMove`."""


class ExactlyOnceSearch(Search):
    """A :class:`Search` that visits every distinct state, so that it also finds requests that never get a reply.

    A message that a node ignores stays in flight, unless ``consumed`` has that pair of node state and message.
    """

    _nodes_recur = True
    _kept_bits: Callable[[int], int] | None = None
    """Maps node states to the bits of a whole state that :attr:`_reduce` keeps, if it only clears bits."""

    def __init__(self, *args: Any, consumed: frozenset[tuple[int, int]] = frozenset(), **options: Any) -> None:
        self.consumed = consumed
        self._stops_at_deadlock = False
        self.waits: Failure | None = None
        """The first counterexample with an unanswered request. The search continues, as it may find a worse violation.
        """
        self._found: list[int] = []
        """The states by index, each as one integer: the mask above the key."""
        self._known: set[int] = set()
        """The same states as a set."""
        self._distinct: set[int] = set()
        self._counted = 0
        """The number of states whose keys are in ``_distinct``."""
        self._quick: dict[int, dict[int, list[FastMove]]] = defaultdict(dict)
        """Maps a node state, and then a set of messages, to the moves for delivering each of these messages."""
        super().__init__(*args, **options)

    @property
    def distinct_states(self) -> int:
        """The number of distinct keys. They are collected only on demand, which keeps the inner loop short."""
        key_bits = (1 << (self._top + CLIENT_BITS)) - 1
        self._distinct.update(state & key_bits for state in self._found[self._counted :])
        self._counted = len(self._found)
        return len(self._distinct)

    def stop_at_deadlock(self) -> None:
        """Make this search stop at the first deadlock (a request that is never answered).

        Another search has already excluded worse violations.
        """
        self._stops_at_deadlock = True
        self.failure = self.failure or self.waits

    def visited(self) -> Iterator[GlobalState]:
        """Yield the states that the search has found."""
        return map(self.state_at, range(self.states))

    def ignored(self) -> Iterator[tuple[int, int]]:
        """Yield the pairs of node state and message for which the search has taken no step, as there was no effect."""
        for number, state in self._states.items():
            if self.rules.nodes.states[number].is_up:
                yield from ((number, position - self._head) for position in bits(state.useless))

    def path_to(self, state: GlobalState) -> list[Step]:
        """Return the steps from the initial state to a state that the search has found."""
        key, mask = self._numbers_of(state)
        encoded = (mask << (self._top + CLIENT_BITS)) | key
        return self.path_at(self._found.index(encoded))

    def _is_useless(self, number: int, message: int, outcome: Outcome) -> bool:
        """Return whether the delivery needs no step. A message in ``consumed`` needs one that removes it."""
        return super()._is_useless(number, message, outcome) and (number, message) not in self.consumed

    def _numbers_at(self, index: int) -> tuple[int, int]:
        """Split the state ``index`` into its key and its mask."""
        width = self._top + CLIENT_BITS
        state = self._found[index]
        return state & ((1 << width) - 1), state >> width

    def _enqueue(self, key: int, mask: int, index: int) -> bool:
        """Queue a successor of the state ``index`` unless it is known. Return whether it violates the invariant.

        ``index`` is -1 for an initial state, which is not reduced.
        """
        if self._reduce is not None and index >= 0:
            key, mask, _ = self._reduce(key, mask)
        state = (mask << (self._top + CLIENT_BITS)) | key
        if state in self._known:
            return False
        self._known.add(state)
        self._queue_for[mask & self._budget_bits](len(self._found))
        self._found.append(state)
        self._parents.append(index)
        return self._passed is not None and self._violates_invariant(key)

    def _expand(self, waiting: MutableSequence[int], end: int) -> None:  # noqa: PLR0912, PLR0915 - calls are slow
        """Expand the states queued in ``waiting``. This innermost loop takes over a million steps per second.

        It follows :meth:`Search._expand`, but a delivery is usually one addition, and :meth:`_enqueue` is written out.
        """
        found = self._found
        parents = self._parents
        known = self._known
        states = self._states
        quick = self._quick
        top = self._top
        inbox = self._inbox
        nodes_only = self._nodes_only
        passed = self._passed
        asks = self._asks
        client_changes = self._client_changes
        reduce = self._reduce
        everyone = self._everyone
        position = self._position
        commutes = self._commutes
        prunes = self._prunes
        width = top + CLIENT_BITS
        has_faults = self._crashes | self._doubles  # nonzero if a delivery has variants that use the budget
        key_bits = (1 << width) - 1
        kept_bits = self._kept_bits
        while position < len(waiting) and len(parents) < end and self.failure is None:
            index = waiting[position]
            position += 1
            current = found[index]
            key = current & key_bits
            mask = current >> width
            if prunes and self.rules.is_pruned(self._nodes_in(key)):
                continue
            # Partial-order reduction: find the node that took the last step, and whether the clients saw that step.
            last_node = 0
            parent_mask = 0
            was_visible = False
            visits = everyone
            if commutes and (parent := parents[index]) >= 0:
                came_from = found[parent]
                changed = key ^ (came_from & key_bits)
                parent_mask = came_from >> width
                was_visible = changed > nodes_only
                if was_visible:
                    changed &= nodes_only
                last_node = (changed.bit_length() - 1) // NODE_BITS
                if last_node > 0 and not (was_visible or self._has_free_moves or mask & self._spendable):
                    fresh = mask & ~parent_mask
                    visits = self._visits[last_node].get(fresh) or self._visits_after(last_node, fresh)
            is_quiet = True
            for node, shift in visits:
                number = key >> shift & NODE_MASK
                state = states.get(number) or self._prepare_state(number, node)
                deliverable = mask & inbox[node] & ~state.useless
                if deliverable and node < last_node:
                    # Skip what the parent could deliver too. Two steps that clients observe do not commute.
                    deliverable &= ~(parent_mask & ~state.visible) if was_visible else ~parent_mask
                if deliverable:
                    fast_moves = quick[number].get(deliverable)
                    if fast_moves is None:
                        free_moves, _ = self._moves(number, state, deliverable)
                        fast_moves = quick[number][deliverable] = self._fast_moves(free_moves)
                    for delta, added, sent, outcomes, gone in fast_moves:
                        is_quiet = False
                        if mask & sent or gone & self._copied:  # With copies of a message, ``delta`` may be wrong.
                            next_mask = mask ^ (self._last_copy(mask, gone) if gone & self._copied else gone)
                            next_mask = self._put(next_mask, sent) if next_mask & sent else next_mask | sent
                            successor = ((next_mask << width) | key) + added
                        else:
                            successor = current + delta
                        if outcomes:
                            change = client_changes.get((key >> top, outcomes))
                            if change is None:
                                change = self._update_clients(key, node, outcomes, False, index)
                                if change is None:
                                    break  # a violation has been recorded
                            successor += change
                        if kept_bits is not None:  # a faster form of `reduce`
                            successor &= kept_bits(successor & nodes_only)
                        elif reduce is not None:
                            successor, next_mask, _ = reduce(successor & key_bits, successor >> width)
                            successor |= next_mask << width
                        if successor in known:
                            continue
                        known.add(successor)
                        waiting.append(len(parents))
                        found.append(successor)
                        parents.append(index)
                        if (
                            passed is not None
                            and successor & nodes_only not in passed
                            and self._violates_invariant(successor)
                        ):
                            break
                    if has_faults:
                        _, costly = state.moves[deliverable]
                        self._apply_budgeted(key, mask, index, node, costly)
                if state.others and (state.has_free_move or mask & self._spendable):
                    self._apply_budgeted(key, mask, index, node, state.others)
            asking = asks.get(key >> top)
            if asking is None:
                asking = self._asks_of(key >> top)
            for node, request, key_change in asking:
                is_quiet = False
                self._ask(key + key_change, mask, index, node, request)
            if is_quiet and self._checks_end and self.waits is None and self._is_quiet(key, mask):
                self.waits = self._deadlock(index)
                if self._stops_at_deadlock:
                    self.failure = self.failure or self.waits
        self._position = position

    def _fast_moves(self, moves: list[FreeMove]) -> list[FastMove]:
        """Put in front of each move the one number that it adds to a whole state."""
        width = self._top + CLIENT_BITS
        return [
            (added + ((sent - gone) << width), added, sent, outcomes, gone) for added, sent, outcomes, gone in moves
        ]
