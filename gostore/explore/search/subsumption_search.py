"""Explore all global states that are reachable from an initial state, skipping those that another state subsumes.

A global state is encoded as a key and a mask; see :mod:`gostore.explore.search.packed_transitions`.

**A state subsumes another state** with the same key if its mask includes all bits of the other's. Every execution from
the other state is then possible from this one too, because messages need not arrive. The search skips subsumed states,
including those that become subsumed while they are queued.

States are searched in the order of the budget spent: first those without timers and crashes, then those with one, and
so on. For equal totals, a timer and a crash come before two timers, because that combination finds more violations.

A state is known by its *index*, the order in which it was found. There is one queue of indexes, a *level*, for each
amount of budget spent. Only the parent of each state is stored; the steps of a counterexample are found again with the
rules. Shifts and tests of bits are written out in the inner loops, because a call would cost more than they do.
"""

from __future__ import annotations

import math
from array import array
from collections.abc import Callable, Iterator, MutableSequence
from dataclasses import dataclass
from itertools import islice, pairwise, product
from typing import Any, Final

from gostore.check.planned_requests import REQUESTS_MAX
from gostore.explore.model.global_state import Budget, GlobalState, Rules, Step, ViolationFound, bits, cuts_in
from gostore.explore.model.monitors import Rejection
from gostore.explore.model.step import StepKind
from gostore.explore.model.transitions import Outcome
from gostore.explore.search.obsolete_messages import ObsoleteMessages
from gostore.explore.search.packed_representatives import PackedRepresentatives
from gostore.explore.search.packed_transitions import (
    NODE_BITS,
    NODE_MASK,
    PackedTransitions,
    SearchMove,
    is_externally_visible,
)
from gostore.explore.search.progress_order import ProgressOrder
from gostore.explore.search.state_checker import StateChecker
from gostore.explore.symmetry.swap import Renaming, renamed_steps

__all__ = ["COVERS_MAX", "NODE_BITS", "Failure", "Search", "SearchMove", "is_externally_visible"]

COVERS_MAX: Final = 32
"""The maximum number of masks per key that are tested for subsumption.

Beyond this, only equal masks are detected, because the tests would cost more time than they save.
"""

OBSOLETE_FROM: Final = 50_000
"""The number of states after which a search begins to set aside those that differ only in obsolete messages."""

REVIEW_GROWTH: Final = 1.25
"""The assumptions about obsolete messages are reviewed whenever the states have grown by this factor."""

REORDER_FROM: Final = 1.25
"""The number of states per key from which a large search leaves the breadth-first order."""

Visits = tuple[tuple[int, int], ...]
"""The nodes whose steps are tried in a state, as (index, offset of its bits in the key)."""


@dataclass(slots=True)
class Failure:
    """A counterexample: the description of a violation (``what``), and the steps that lead to it.

    ``kind`` is ``check``, ``always`` (the invariant), ``failed`` (an exception in the class) or ``waits`` (a request
    that never gets a reply).
    """

    what: str
    kind: str
    steps: list[Step]


class Search(PackedTransitions):
    """A breadth-first search of all reachable global states, for a network that can reorder messages.

    If ``below`` is given, the search looks only for counterexamples that use the whole budget and have fewer steps than
    ``below``, shortest first. ``checker`` has the invariants and the symmetry; searches over the same node
    transitions share it.

    **Large searches.** With ``may_reduce``, a search that grows large sets aside the states that differ only in
    :mod:`~gostore.explore.search.obsolete_messages`, and takes the :mod:`~gostore.explore.search.progress_order`. Both
    are off with symmetry, whose verification must see only reachable transitions. If the search ``is_large`` for
    certain, they begin sooner. It then also leaves out the state after a client's last request if that has changed
    neither a node nor the monitor, because the state before has all its executions.

    **Partial-order reduction.** Steps of two different nodes commute, so after a step of one node the search skips the
    deliveries to lower-numbered nodes that were already enabled. It tries them in the other order anyway. No state is
    lost, by induction: the other order needs the skipped step in a state that was found earlier, and then a step of a
    higher-numbered node. The argument fails if that state may be pruned or renamed, so the reduction is off then.
    """

    _nodes_recur = False
    """Whether the search meets the same node states again, as it does with different states of the clients."""
    _obsolete: ObsoleteMessages | None = None
    _order: ProgressOrder | None = None

    def __init__(
        self,
        rules: Rules,
        *,
        below: int | None = None,
        checker: StateChecker | None = None,
        may_reduce: bool = False,
        is_large: bool = False,
    ) -> None:
        super().__init__(rules)
        self._below = below
        self._depth = 1
        """With ``below``, the number of steps to the successors of the state that is being expanded."""
        self._edge = 1
        """With ``below``, the queue position at which the states of the present depth end."""
        self._ends = False
        """Whether only one step remains before the depth limit. Its successors are checked but not expanded."""
        self.failure: Failure | None = None
        self.complete = False
        self.checker = checker or StateChecker(rules)
        self._passed = self.checker.passed if self.checker.is_needed else None  # None if there is nothing to check
        self._nodes_recur |= any(rules.clients.asks)
        self._nodes_only = (1 << self._top) - 1
        """The bits of a key that hold the node states."""
        symmetry = self.checker.symmetry
        self._reduce: Callable[[int, int], tuple[int, int, Renaming]] | None = None
        """Maps a key and a mask to those of the state that stands for them, and to the renaming of the nodes."""
        if symmetry is not None:
            self._reduce = PackedRepresentatives(symmetry, self._head, self._node_timers, self._number_messages).of
        self._prunes = rules.steering.prune is not None
        self._commutes = symmetry is None and not self._prunes
        """Whether the partial-order reduction applies."""
        self._checks_end = rules.checks_end
        self._everyone: Visits = tuple((node, node * NODE_BITS) for node in range(rules.count))
        self._visits: list[dict[int, Visits]] = [{} for _ in range(rules.count)]
        """For the node of the latest step, maps the messages that it has added to the nodes to visit."""
        self._client_changes: dict[tuple[int, tuple[Outcome, ...]], int] = {}
        """Maps (client state, observable outcomes) to the resulting change of the key."""
        self._ended: dict[tuple[int, int, tuple[Outcome, ...]], int] = {}
        """Maps (client state, node, observable outcomes) to the change of the key by a step with a crash."""
        self._keys: list[int] = []
        self._masks: list[int] = []
        self._parents = array("i")  # by index, like the two lists; -1 for an initial state
        self._seen: dict[Any, Any] = {}
        """Maps each key to its masks that are not subsumed: a single mask, a list, or a set if there are many."""
        self._create_queues()
        self._review_at = math.inf
        """The number of states at which the assumptions about obsolete messages are reviewed next."""
        if may_reduce and symmetry is None:
            self._review_at = OBSOLETE_FROM / (10 if is_large else 1)
        self._set_aside = array("i")
        """The states that were not expanded because another one covers them, apart from obsolete messages."""
        self._skips_refusals = is_large and not rules.clients.monitor.checks_end  # see _is_needless
        self._openings = rules.openings()
        self._opening: tuple[Step, ...] = ()
        """The next sequence of cut starts (first starts that crash or branch), whose state is still to be queued."""
        self._opened: dict[int, tuple[Step, ...]] = {}
        """Maps the index of a state without a parent to the cut starts that lead to it."""
        self._enqueue_first()

    def _create_queues(self) -> None:
        """Create one empty queue for each amount of budget that a state can have spent."""
        self._used = _in_order(self.rules.budget)
        """Maps the remaining budget, as mask bits, to (rank in the search order, total amount used)."""
        self._levels = [array("i") for _ in self._used]
        # A search for the shortest counterexample has a single queue, so that it is strictly breadth-first.
        self._queue_for = {
            left: self._levels[rank if self._below is None else 0].append for left, (rank, _) in self._used.items()
        }
        """Maps the remaining budget to the function that queues the index of a state."""
        self._level = 0
        """The rank of the queue that is being expanded."""
        self._position = 0
        """The position of the next state in that queue."""

    def _enqueue_first(self) -> None:
        """Queue the initial state, or record the violation that occurs while the nodes start."""
        try:
            first = self.rules.first()
        except ViolationFound as error:
            self.failure = Failure(str(error), error.kind, [])
            return
        self._enqueue(*self._numbers_of(first), -1)  # it has no parent
        self._opening = next(self._openings, ())

    @property
    def states(self) -> int:
        return len(self._parents)

    @property
    def distinct_states(self) -> int:
        """The number of distinct combinations of node states and client state that the search has reached."""
        return len(self._seen)

    @property
    def queued(self) -> int:
        """The number of states that are still to be expanded."""
        in_levels = sum(map(len, self._levels[self._level :])) - self._position
        return in_levels + len(self._order or ())

    @property
    def level(self) -> int:
        """The total number of timers, crashes and duplicates used in the states that are now being expanded."""
        return next(used for rank, used in self._used.values() if rank == self._level)

    def crash_free_keys(self) -> Iterator[tuple[tuple[int, ...], int]]:
        """Yield each combination of node states and client state that the search has reached without a crash."""
        crashes = self._crashes
        numbers = map(self._numbers_at, range(self.states))
        # No crash has happened if the field of crashes is still full.
        distinct_keys = dict.fromkeys(key for key, mask in numbers if mask & crashes == crashes)
        for key in distinct_keys:
            yield self._nodes_in(key), key >> self._top

    def _is_too_far(self, position: int, index: int) -> bool:
        """Return whether every counterexample through the state ``index`` would exceed the depth limit.

        ``position`` is the queue position of the next state, from which the current depth is tracked.
        """
        assert self._below is not None
        if position > self._edge:  # the first state of the next depth
            self._depth += 1
            self._edge = len(self._levels[0])
        self._ends = self._depth + 1 == self._below
        # The counterexample must use the whole budget, so the budget that is left estimates its remaining steps.
        budget_left = (self._masks[index] & self._budget_bits).bit_count()
        return self._depth + max(budget_left, 1) > self._below

    def state_at(self, index: int) -> GlobalState:
        """Return the state that the search has found as number ``index``, counted from 0."""
        return self._decode(*self._numbers_at(index))

    def _numbers_at(self, index: int) -> tuple[int, int]:
        """Return the key and the mask of the state ``index``."""
        return self._keys[index], self._masks[index]

    # the search

    def advance(self, count: int) -> None:
        """Continue until ``count`` more global states are found, a violation is found, or the search is complete."""
        end = self.states + count
        while self.failure is None and not self.complete and self.states < end:
            waiting = self._levels[self._level]
            # Another initial state is due once the level allows its crashes, or at once if there is only one queue.
            if self._opening and (self._below is not None or cuts_in(self._opening) <= self.level):
                self._open()
            elif self.states >= self._review_at:
                self._review_at = self.states * REVIEW_GROWTH
                self._review()
                self._reorder()
            elif self._position < len(waiting):
                self._expand(waiting, math.ceil(min(end, self._review_at)))
            elif self._order:  # it holds further states of this level, which refill the queue
                waiting[:] = array("i", self._order.pop_earliest())
                self._position = 0
            elif self._obsolete is not None and self._review():
                continue  # A level ends only after a review that doubts no state.
            elif self._level < len(self._levels) - 1:
                self._next_level()
            else:
                self.complete = True

    def _next_level(self) -> None:
        """Free the queue of the finished level, and go on to the states that have spent the next amount of budget."""
        del self._levels[self._level][:]
        self._level += 1
        self._position = 0
        self._redirect_queues()

    def _redirect_queues(self) -> None:
        """Let the queue that is being expanded receive the new states of this level and of all earlier ones.

        A review may release states of levels that are finished. With a progress order, its queue takes over.
        """
        queue = waiting = self._levels[self._level]
        if self._order is not None:
            # Hand over the states that have not been expanded yet.
            queue = self._order.arrivals
            queue.extend(waiting[self._position :])
            del waiting[self._position :]
        for left, (rank, _) in self._used.items():
            if rank <= self._level:
                self._queue_for[left] = queue.append

    def _reorder(self) -> None:
        """Order the queue by the progress of the nodes, if keys have several masks that may subsume each other."""
        if self._order is None and self.states >= REORDER_FROM * self.distinct_states:
            self._order = ProgressOrder(self._states, self._keys, self._parents, self.rules.count)
            self._redirect_queues()
        if self._order is not None:
            self._order.update()

    # obsolete messages

    def _review(self) -> bool:
        """Queue again the states that have lost their cover. Return False if no node state is in doubt.

        The first call turns on the setting aside of states.
        """
        if self._obsolete is None:
            timer = self._timers & self._lowest
            crash = self._crashes & self._lowest
            self._obsolete = ObsoleteMessages(self.rules, self._states, self._head, timer, crash)
        doubted = self._obsolete.review()
        if not doubted:
            return False
        self._number_messages()  # the review has run callbacks, which may have created messages
        indexes = self._set_aside
        self._set_aside = array("i")
        for index in indexes:
            key, mask = self._numbers_at(index)
            if not self._obsolete.is_doubted(key, doubted) or self._is_covered(key, mask):
                self._set_aside.append(index)
            else:
                self._enqueue(*self._found_as(index), self._parents[index])
        return True

    def _is_covered(self, key: int, mask: int) -> bool:
        """Return whether another known state with ``key`` covers ``mask``, apart from obsolete messages."""
        assert self._obsolete is not None
        others = self._seen[key]
        if others.__class__ is set:  # there are too many to try them all
            return self._obsolete.is_covered(key, mask, islice(others, COVERS_MAX), self._is_real)
        if others.__class__ is int:
            others = (others,)
        return self._obsolete.is_covered(key, mask, others)

    def _is_real(self, key: int, mask: int) -> bool:
        """Return whether a state whose ``mask`` is in a set of ``_seen`` is expanded as it stands.

        Only such a state may cover another. Here all are, but a subclass may replace a mask by a larger one.
        """
        return True

    def _put_aside(self, key: int, mask: int, index: int) -> bool:
        """Set the state ``index`` aside if another of the several masks of its key covers it; return whether so."""
        # An initial state is never set aside.
        if self._parents[index] < 0 or not self._is_covered(key, mask):
            return False
        masks = self._seen[key]
        masks.remove(mask)
        if len(masks) == 1 and masks.__class__ is list:
            self._seen[key] = masks[0]  # a single mask is stored without a list
        self._set_aside.append(index)
        return True

    def _open(self) -> None:
        """Queue the next alternative initial state, in which some nodes have crashed during their first start."""
        steps = self._opening
        self._opening = next(self._openings, ())
        self._opened[self.states] = steps
        try:
            # The last step lists the earlier ones, so it alone leads there from the first state.
            state = self.rules.after(self.state_at(0), steps[-1])
        except ViolationFound as error:
            self.failure = Failure(str(error), error.kind, list(steps))
        else:
            self._enqueue(*self._numbers_of(state), -1)

    def _expand(self, waiting: MutableSequence[int], end: int) -> None:  # noqa: PLR0912, PLR0915 - calls are slow
        """Expand the states queued in ``waiting`` until ``end`` states are known or a violation is found.

        This is the innermost loop, which takes more than a million steps per second. It is a measured hot path, so it
        copies attributes to locals, and calls no function where a cache has the answer.
        """
        keys = self._keys
        masks = self._masks
        parents = self._parents
        seen = self._seen
        states = self._states
        top = self._top
        inbox = self._inbox
        stays_in_flight = self._again
        nodes_only = self._nodes_only
        asks = self._asks
        client_changes = self._client_changes
        enqueue = self._enqueue
        everyone = self._everyone
        position = self._position
        seeks_shortest = self._below is not None
        commutes = self._commutes
        prunes = self._prunes
        sets_aside = self._obsolete is not None
        while position < len(waiting) and len(keys) < end and self.failure is None:
            index = waiting[position]
            position += 1
            key = keys[index]
            mask = masks[index]
            if not seeks_shortest:
                known_masks = seen[key]
                # Hot path, so one expression: the entry is a single mask, or a collection of masks.
                if known_masks != mask if known_masks.__class__ is int else mask not in known_masks:
                    continue  # subsumed by a state that was found later
            elif self._is_too_far(position, index):
                continue
            if prunes and self.rules.is_pruned(self._nodes_in(key)):
                continue
            if sets_aside and known_masks.__class__ is not int and self._put_aside(key, mask, index):
                continue
            # Partial-order reduction: find the node that took the last step, and whether the clients saw that step.
            last_node = 0
            parent_mask = 0
            was_visible = False
            visits = everyone
            may_spend = self._has_free_moves or mask & self._spendable
            if commutes and (parent := parents[index]) >= 0:
                changed = key ^ keys[parent]
                parent_mask = masks[parent]
                was_visible = changed > nodes_only  # the client state, in the highest bits, has changed
                if was_visible:
                    changed &= nodes_only
                last_node = (changed.bit_length() - 1) // NODE_BITS
                # If only invisible deliveries matter, a lower node has one to try only if it has just got a message.
                if last_node > 0 and not was_visible and not may_spend:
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
                    moves, costly = state.moves.get(deliverable) or self._moves(number, state, deliverable)
                    for added, sent, outcomes, gone in moves:
                        is_quiet = False
                        if stays_in_flight:
                            next_mask = mask | sent
                        else:
                            next_mask = mask ^ (self._last_copy(mask, gone) if gone & self._copied else gone)
                            if sent:
                                next_mask = self._put(next_mask, sent) if next_mask & sent else next_mask | sent
                        next_key = key + added
                        if outcomes:
                            change = client_changes.get((key >> top, outcomes))
                            if change is None:
                                change = self._update_clients(key, node, outcomes, False, index)
                                if change is None:
                                    break  # a violation has been recorded
                            next_key += change
                        if enqueue(next_key, next_mask, index):  # true if the invariant is violated
                            break
                    if costly:
                        self._apply_budgeted(key, mask, index, node, costly)
                if state.others and (state.has_free_move or mask & self._spendable):
                    self._apply_budgeted(key, mask, index, node, state.others)
            asking = asks.get(key >> top)
            if asking is None:
                asking = self._asks_of(key >> top)
            for node, request, key_change in asking:
                is_quiet = False
                self._ask(key + key_change, mask, index, node, request)
            # The reduction may have skipped deliveries, so `is_quiet` alone does not show an idle network.
            if is_quiet and self._checks_end and self.failure is None and self._is_quiet(key, mask):
                self.failure = self._deadlock(index)
        self._position = position

    def _visits_after(self, last: int, fresh: int) -> Visits:
        """Return and cache the nodes that may have a delivery to try after the node ``last`` has sent ``fresh``."""
        receivers = self._receivers(fresh)
        visits = tuple((node, shift) for node, shift in self._everyone if node >= last or node in receivers)
        self._visits[last][fresh] = visits
        return visits

    def _receivers(self, mask: int) -> set[int]:
        """Return the nodes to which the messages in ``mask`` are addressed."""
        return {self.rules.nodes.messages[number].to for number in bits(mask >> self._head)}

    def _is_quiet(self, key: int, mask: int) -> bool:
        """Return whether no message in flight has an effect. The state must have been expanded."""
        for node, shift in self._everyone:
            if mask & self._inbox[node] & ~self._states[key >> shift & NODE_MASK].useless:
                return False
        return True

    def _deadlock(self, index: int) -> Failure | None:
        """Return a counterexample if a request waits for ever in the state ``index``, where messages have no effect.

        Otherwise return None. An execution with a crash does not count, because a crash may lose a request.
        """
        rules = self.rules
        key, mask = self._numbers_at(index)
        has_crashed = mask & self._crashes != self._crashes
        if has_crashed:
            return None
        violation = rules.clients.at_end(key >> self._top)
        if not violation:
            return None
        state = self.state_at(index)
        # The ignored messages arrive now, because a timer could give them an effect.
        has_timers = any(rules.nodes.states[number].timers for number in state.nodes)
        ignored = rules.in_flight(state) if has_timers and not self._again else []
        if not rules.is_stuck(state._replace(messages=0) if ignored else state):
            return None
        arrivals = [Step(StepKind.MESSAGE, rules.nodes.messages[number].to, number) for number in ignored]
        return Failure(violation, "waits", self.path_at(index) + arrivals)

    def _enqueue(self, key: int, mask: int, index: int) -> bool:  # noqa: PLR0912 - calls are slow
        """Queue a successor of the state ``index`` unless it is known or subsumed.

        Return whether it violates the invariant. ``index`` is -1 for an initial state. ``a | b == b`` tests whether the
        mask ``b`` subsumes the mask ``a``.
        """
        if self._reduce is not None and index >= 0:
            key, mask, _ = self._reduce(key, mask)
        if self._ends and (self._passed is None or key & self._nodes_only in self._passed):
            return False  # At the depth limit, a state matters only if it may violate the invariant.
        known_masks = self._seen.get(key)
        if known_masks is None:
            self._seen[key] = mask
        elif known_masks.__class__ is int:
            if mask | known_masks == known_masks:
                return False
            self._seen[key] = mask if mask | known_masks == mask else [known_masks, mask]
        elif known_masks.__class__ is set:  # too many for tests of subsumption; see COVERS_MAX
            if mask in known_masks:
                return False
            known_masks.add(mask)
        else:  # a list
            for other in known_masks:
                if mask | other == other:
                    return False
            masks = [other for other in known_masks if mask | other != mask]
            masks.append(mask)
            if len(masks) == 1:
                self._seen[key] = mask
            elif len(masks) <= COVERS_MAX:
                self._seen[key] = masks
            else:
                self._seen[key] = set(masks)
        self._queue_for[mask & self._budget_bits](len(self._keys))
        self._keys.append(key)
        self._masks.append(mask)
        self._parents.append(index)
        # The invariant reads only the node states, so it has been checked if the key was known.
        return known_masks is None and self._passed is not None and self._violates_invariant(key)

    def _apply_budgeted(self, key: int, mask: int, index: int, node: int, moves: list[SearchMove]) -> None:
        """Queue the successor states for those transitions in ``moves`` that the remaining budget allows.

        The budget limits timer expiries, crashes and duplicates. Each of the transitions uses some of it, except for
        starting a node that is down, and for a timer of 0 s.
        """
        for added, sent, outcomes, gone, cost, ends, needs in moves:
            budget = mask & cost
            lowest_bits = self._lowest & cost
            # Skip the move if a field from which it spends is empty, or if it needs a further bit that is not set.
            if budget & lowest_bits != lowest_bits or needs & ~mask or self.failure is not None:
                continue
            if gone & self._copied:
                gone = self._last_copy(mask, gone)
            # The fields are unary, so a shift subtracts one from each. Their lowest bits must not enter a neighbour.
            reduced_budget = (budget ^ lowest_bits) >> 1
            next_mask = (mask ^ gone ^ budget) | reduced_budget
            if self._again or not next_mask & sent:
                next_mask |= sent
            else:
                next_mask = self._put(next_mask, sent)
            change = self._update_clients(key, node, outcomes, ends, index) if outcomes or ends else 0
            if change is not None:
                self._enqueue(key + added + change, next_mask, index)

    def _ask(self, key: int, mask: int, index: int, node: int, request: int) -> None:
        """Queue the successors of the state ``index`` in which ``node`` receives ``request``.

        ``key`` already has the client state in which the request is sent.
        """
        state = self._states[key >> node * NODE_BITS & NODE_MASK]
        moves = state.asked.get(request) or self._request_moves(state, request)
        if not moves or self.failure is not None:  # a node that is down has no moves
            return
        # The first move uses no budget. The others are further branches and crash variants.
        added, sent, outcomes, _, _, _, _ = moves[0]
        change = self._update_clients(key, node, outcomes, False, index) if outcomes else 0
        if change is not None and (added or sent or not self._is_needless(index, key + change, request)):
            next_mask = mask | sent if self._again or not mask & sent else self._put(mask, sent)
            self._enqueue(key + added + change, next_mask, index)
        if len(moves) > 1:
            self._apply_budgeted(key, mask, index, node, moves[1:])

    def _is_needless(self, index: int, key: int, request: int) -> bool:
        """Return whether the successor ``key`` of the state ``index`` may be left out.

        The caller has seen that ``request`` changes no node and sends nothing. If it was its client's last request, has
        been answered and has not changed the monitor, then the state ``index`` has all executions of that successor.
        """
        if not self._skips_refusals:
            return False
        clients = self.rules.clients
        client = request // REQUESTS_MAX
        before = clients.states[self._numbers_at(index)[0] >> self._top]
        after = clients.states[key >> self._top]
        finished = 2 * len(clients.asks[client])  # see ClientState.at
        progress = (*before.at[:client], finished, *before.at[client + 1 :])
        return after == (progress, before.lost, before.known)  # nothing else has changed

    # violations

    def _update_clients(self, key: int, node: int, outcomes: tuple[Outcome, ...], ends: bool, index: int) -> int | None:
        """Apply a step's replies, deliveries and crash to the clients; return the change to the encoded state.

        If the step causes a violation, record the counterexample and return None. ``outcomes`` and ``ends`` are
        those of a :class:`SearchMove`: the crash comes after the first of two outcomes, and otherwise before.
        """
        clients = self.rules.clients
        old_state = key >> self._top
        if ends:
            change = self._ended.get((old_state, node, outcomes))
        else:
            change = self._client_changes.get((old_state, outcomes))
        if change is not None:
            return change
        # `clients.ended` applies the crash of the node to the clients.
        client_state = clients.ended(old_state, node) if ends and len(outcomes) < 2 else old_state
        for position, outcome in enumerate(outcomes):
            successor = clients.after_effects(client_state, node, outcome.visible)
            if outcome.failed is not None or isinstance(successor, Rejection):
                self._fail_in_next_step(index)
                return None
            client_state = successor
            if ends and position == 0 and len(outcomes) > 1:
                client_state = clients.ended(client_state, node)
        change = (client_state - old_state) << self._top
        if ends:
            self._ended[old_state, node, outcomes] = change
        else:
            self._client_changes[old_state, outcomes] = change
        return change

    def _violates_invariant(self, key: int) -> bool:
        """Check the invariant in the state that was added last. If it is violated, record that and return True.

        Only the node states in ``key`` matter, so it may have any higher bits.
        """
        if key > self._nodes_only:  # otherwise the set of passed states shares the integer, which saves memory
            key &= self._nodes_only
        checker = self.checker
        if key in checker.passed:
            return False
        violation = checker.violation(key, recurs=self._nodes_recur)
        if not violation:
            return False
        self.failure = Failure(violation, "always", self.path_at(self.states - 1))
        return True

    def _fail_in_next_step(self, index: int) -> None:
        """Record the counterexample that leads to the state ``index``, and then takes a step with a violation."""
        steps = self.path_at(index)
        step, error = self._violating_step(self.state_at(index))
        steps.append(step)
        self.failure = Failure(str(error), error.kind, steps)

    def path_at(self, index: int) -> list[Step]:
        """Return the steps from the initial state to the state ``index``."""
        ancestors: list[int] = []
        while index >= 0:
            ancestors.append(index)
            index = self._parents[index]
        ancestors.reverse()
        steps = list(self._opened.get(ancestors[0], ()))
        for parent, child in pairwise(ancestors):
            step, renaming = self._step_between(parent, child)
            steps += [*self._echoes(parent), step]
            # With symmetry, the child has other node names than its parent, so the path so far is renamed too.
            steps = renamed_steps(self.rules, steps, renaming)
        return steps + self._echoes(ancestors[-1])

    def _echoes(self, index: int) -> list[Step]:
        """Return the deliveries that were merged into the global state ``index`` because they only cause more messages.

        This base class merges none; the search for a duplicating network overrides the method.
        """
        return []

    def _found_as(self, index: int) -> tuple[int, int]:
        """Return the integers (node and client states, message bit set) that first encoded the state ``index``.

        A subclass may since have added the responses to deliveries that change no node's state.
        """
        return self._numbers_at(index)

    def _step_between(self, parent: int, index: int) -> tuple[Step, Renaming]:
        """Return the step from the state ``parent`` to the state ``index``, and the renaming that followed it.

        Steps are not stored, so this tries each enabled one until its result is the state ``index``.
        """
        before = self.state_at(parent)
        wanted = self._found_as(index)
        for step in self.rules.steps(before):
            try:
                key, mask = self._numbers_of(self.rules.after(before, step))
            except ViolationFound:
                continue
            renaming: Renaming = ()
            if self._reduce is not None:
                key, mask, renaming = self._reduce(key, mask)
            if (key, mask) == wanted:
                return step, renaming
        raise AssertionError("the search and its rules differ")

    def _violating_step(self, state: GlobalState) -> tuple[Step, ViolationFound]:
        """Return the first step from the global ``state`` that causes a violation, together with its error."""
        for step in self.rules.steps(state):
            try:
                self.rules.after(state, step)
            except ViolationFound as error:
                return step, error
        raise AssertionError("the search and its rules differ")


def _in_order(budget: Budget) -> dict[int, tuple[int, int]]:
    """Map each possible remainder of ``budget``, as mask bits, to (rank in the search order, total amount used)."""
    usages = list(product(*(range(allowed + 1) for allowed in budget)))
    # Among equal totals, a mix of kinds comes first; see the top of this module.
    usages.sort(key=lambda used: (sum(used), max(used)))
    ranks = {}
    for rank, used in enumerate(usages):
        remainder = 0
        offset = 0
        for allowed, spent in zip(budget, used, strict=True):
            unary = (1 << (allowed - spent)) - 1
            remainder |= unary << offset
            offset += allowed
        ranks[remainder] = rank, sum(used)
    return ranks
