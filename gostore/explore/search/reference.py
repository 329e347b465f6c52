"""The reference search: a breadth-first search of global states, without any reductions but symmetry.

The search for FIFO channels builds on it. Tests compare the optimized searches with it. It also checks invariants that
read the messages in flight, because the reductions of the other searches add and omit messages.

It is sound because it takes every enabled step of every state that it finds. A lost message is one that never arrives,
so a loss needs a step only if something can see that the message is gone: a predicate, or a bound on its delay.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from gostore.explore.model.global_state import GlobalState, Rules, Step, ViolationFound, cuts_in
from gostore.explore.model.step import StepKind
from gostore.explore.search.packed_transitions import NODE_BITS
from gostore.explore.search.state_checker import StateChecker, violation_in
from gostore.explore.search.subsumption_search import Failure
from gostore.explore.symmetry.representatives import Representatives
from gostore.explore.symmetry.swap import renamed_steps

Origin = tuple[GlobalState, Step, *tuple[Step, ...]]
"""The predecessor of a state, and the steps from there: one, or all those of a synchronous round."""


def _needs_loss_steps(rules: Rules, *, is_demanded: bool) -> bool:
    """Return whether each message in flight needs a step that loses it. The caller or an invariant may demand that."""
    if rules.steering.has_lossy_queues:
        # The rules lose a message when it is the first of its queue. Only a predicate can see an earlier loss.
        return bool(is_demanded or rules.steering.prune_with_messages)
    if not rules.network.is_lossy:
        return False
    is_visible = rules.steering.prune_with_messages or (rules.timing and rules.timing.max_delay_s)
    # Rules without duplicates are those of the search for deadlocks, which assumes that nothing is lost.
    return bool(is_demanded or (is_visible and rules.budget.doubles))


class ReferenceSearch:
    """An unoptimized search with the same interface as :class:`~gostore.explore.search.subsumption_search.Search`.

    If ``below`` is given, it looks only for counterexamples with fewer steps than that. With ``has_losses``,
    each loss on a lossy network is a step. A request may wait for ever after one, so no deadlock is reported then.
    """

    def __init__(
        self,
        rules: Rules,
        *,
        below: int | None = None,
        checker: StateChecker | None = None,
        has_losses: bool = False,
    ) -> None:
        self.rules = rules
        self.failure: Failure | None = None
        self.complete = False
        self.checker = checker or StateChecker(rules)
        self._loses_any = _needs_loss_steps(rules, is_demanded=has_losses or bool(self.checker.of_messages))
        """Whether each message in flight has a step that loses it."""
        self.has_losses = self._loses_any or rules.steering.has_lossy_queues
        """Whether any step loses a message, including those of the rules themselves."""
        self._loses_when_pruned = has_losses and rules.steering.prune is not None
        """Whether pruned states lose messages too, because the search for cycles continues from them."""
        symmetry = self.checker.symmetry
        self._representatives = None if symmetry is None else Representatives(symmetry)
        self._below = below
        self._from: dict[GlobalState, Origin | None] = {}
        """Maps each known state to its origin, or to None if it is an initial state."""
        self._found: list[GlobalState] = []
        self._levels: list[list[GlobalState]] = [[] for _ in range(sum(rules.budget) + 1)]
        """One queue for each total of timers, crashes and duplicates that the states in it have used."""
        self.level = 0
        """The index of the queue that is being expanded."""
        self._position = 0
        """The position of the next state in that queue."""
        self._openings = rules.openings()
        self._opening: tuple[Step, ...] = ()
        """The next sequence of cut starts, whose state is still to be queued."""
        self._opened: dict[GlobalState, tuple[Step, ...]] = {}
        """Maps a state without a predecessor to the cut starts that lead to it."""
        try:
            self._enqueue(rules.first(), None)
            self._opening = next(self._openings, ())
        except ViolationFound as error:
            self.failure = Failure(str(error), error.kind, [])

    @property
    def states(self) -> int:
        return len(self._from)

    @property
    def distinct_states(self) -> int:
        """The number of distinct combinations of node states and client state that the search has reached."""
        return len({state[:2] for state in self._from})  # (nodes, clients)

    @property
    def queued(self) -> int:
        """The number of states that are still to be expanded."""
        return sum(map(len, self._levels[self.level :])) - self._position

    def advance(self, count: int) -> None:
        """Continue until ``count`` more global states are found, a violation is found, or the search is complete."""
        end = self.states + count
        while self.failure is None and not self.complete and self.states < end:
            waiting = self._levels[self.level]
            # Another initial state is due once the level allows its crashes, or at once if there is only one queue.
            if self._opening and (self._below is not None or cuts_in(self._opening) <= self.level):
                self._open()
            elif self._position < len(waiting):
                self._search(waiting[self._position])
                self._position += 1
            elif self.level < len(self._levels) - 1:
                self.level += 1
                self._position = 0
            else:
                self.complete = True

    def visited(self) -> Iterator[GlobalState]:
        """Yield the states that the search has found."""
        return iter(self._from)

    def state_at(self, index: int) -> GlobalState:
        """Return the state that the search has found as number ``index``, counted from 0."""
        return self._found[index]

    def path_at(self, index: int) -> list[Step]:
        """Return the steps from the initial state to the state ``index``."""
        return self.path_to(self._found[index])

    def _open(self) -> None:
        """Queue the next alternative initial state, in which some nodes have crashed during their first start."""
        steps = self._opening
        self._opening = next(self._openings, ())
        try:
            # The last step lists the earlier ones, so it alone leads there from the first state.
            state = self.rules.after(next(self.visited()), steps[-1])
        except ViolationFound as error:
            self.failure = Failure(str(error), error.kind, list(steps))
            return
        if state not in self._from:
            self._opened[state] = steps
            self._enqueue(state, None)

    def _search(self, state: GlobalState) -> None:
        """Expand ``state``, unless its successors would be too deep for a shorter counterexample."""
        if self._below is None or self._depth_of(state) + 1 < self._below:
            self._expand(state)

    def _expand(self, state: GlobalState) -> None:
        """Queue the successors of ``state``. Record a violation in one of its steps, or a deadlock in it."""
        is_quiet = True  # no delivery changes the state
        for step in self._steps(state):
            try:
                after = self.rules.after(state, step)
            except ViolationFound as error:
                self.failure = Failure(str(error), error.kind, [*self.path_to(state), step])
                return
            if is_quiet and after != state and step.kind == StepKind.MESSAGE:
                is_quiet = False
            if self._representatives:
                after, _ = self._representatives.of(after)
            self._enqueue(after, (state, step))
            if self.failure is not None:
                return
        if is_quiet and not self.has_losses and self.rules.is_stuck(state):
            self.failure = Failure(self.rules.clients.at_end(state.clients), "waits", self.path_to(state))

    def _steps(self, state: GlobalState) -> Iterator[Step]:
        """Yield the enabled steps of the rules, and then the losses if they need steps."""
        rules = self.rules
        yield from rules.steps(state)
        if self._loses_any and (self._loses_when_pruned or not rules.prunes(state)):
            for number, copies in Counter(rules.in_flight(state)).items():
                # Equal messages are interchangeable, unless they have different places in a queue.
                choices = copies if rules.steering.has_lossy_queues else 1
                for ahead in range(choices):
                    yield Step(StepKind.LOSE, rules.nodes.messages[number].to, number, equal_ahead=ahead)

    def _enqueue(self, state: GlobalState, came_from: Origin | None) -> None:
        """Queue ``state`` unless it is known, and check the invariants in it."""
        if state in self._from:
            return
        self._from[state] = came_from
        self._found.append(state)
        # A search for the shortest counterexample uses one queue, so that it is strictly breadth-first.
        used = 0 if self._below is not None else sum(self.rules.budget) - sum(state.left)
        self._levels[used].append(state)
        if self.checker.of_states and (violation := violation_in(self.rules, self.checker.of_states, state)):
            self.failure = Failure(violation, "always", self.path_to(state))
        elif self.checker.is_needed:
            # The checker caches its verdicts by the node states, packed into one integer.
            key = sum(number << node * NODE_BITS for node, number in enumerate(state.nodes))
            if key not in self.checker.passed and (violation := self.checker.violation(key)):
                self.failure = Failure(violation, "always", self.path_to(state))

    def _trail(self, state: GlobalState) -> tuple[tuple[Step, ...], list[Origin]]:
        """Return the cut starts, and then the states and their steps, that lead to the known state ``state``.

        A *cut start* is a node's first start that crashes or takes another branch than in the initial state.
        """
        trail = []
        while (came_from := self._from[state]) is not None:
            trail.append(came_from)
            state = came_from[0]
        return self._opened.get(state, ()), trail[::-1]

    def _depth_of(self, state: GlobalState) -> int:
        """Return the number of steps on the path to the known state ``state``."""
        opening, trail = self._trail(state)
        return len(opening) + sum(len(origin) - 1 for origin in trail)  # an origin is a state, then its steps

    def path_to(self, state: GlobalState) -> list[Step]:
        """Return the steps from the initial state to a state that the search has found."""
        opening, trail = self._trail(state)
        steps = list(opening)
        for before, *taken in trail:
            steps += taken
            if self._representatives is not None:  # which rounds do not have
                # The search has gone on from a renamed state, so the path so far is renamed too.
                after = self.rules.after(before, taken[0])
                _, renaming = self._representatives.of(after)
                steps = renamed_steps(self.rules, steps, renaming)
        return steps
