"""The reference search: a breadth-first search of global states, without any reductions.

It is used for FIFO channels, where messages cannot be reordered and no state subsumes another. Tests compare the
optimized searches with it.
"""

from __future__ import annotations

from collections.abc import Iterator

from gostore.explore.model.global_state import GlobalState, Rules, Step, ViolationFound
from gostore.explore.search.subsumption_search import Failure, Invariant, violation_in


class ReferenceSearch:
    """An unoptimized search with the same interface as :class:`~gostore.explore.search.subsumption_search.Search`.

    If ``below`` is given, it looks only for counterexamples with fewer steps than that.
    """

    def __init__(self, rules: Rules, always: Invariant | None = None, *, below: int | None = None) -> None:
        self.rules = rules
        self.failure: Failure | None = None
        self.complete = False
        self._always = always
        self._judged: dict[tuple[int, ...], str] = {}
        self._below = below
        self._from: dict[GlobalState, tuple[GlobalState, Step] | None] = {}
        self._levels: list[list[GlobalState]] = [[] for _ in range(sum(rules.budget) + 1)]
        self.level = self._position = 0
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
    def worlds(self) -> int:
        return len(self._from)

    def advance(self, worlds: int) -> None:
        """Continue until ``worlds`` more global states are found, a violation is found, or the search is complete."""
        end = self.worlds + worlds
        while self.failure is None and not self.complete and self.worlds < end:
            waiting = self._levels[self.level]
            if self._opening and (self._below is not None or len(self._opening) <= self.level):
                self._open()
            elif self._position < len(waiting):
                self._search(waiting[self._position])
                self._position += 1
            elif self.level < len(self._levels) - 1:
                self.level, self._position = self.level + 1, 0
            else:
                self.complete = True

    def visited(self) -> Iterator[GlobalState]:
        """Yield the states that the search has found."""
        return iter(self._from)

    def _open(self) -> None:
        """Queue the next alternative initial state, in which some nodes have crashed during their first start."""
        steps, self._opening = self._opening, next(self._openings, ())
        try:
            world = self.rules.after(next(self.visited()), steps[-1])
        except ViolationFound as error:
            self.failure = Failure(str(error), error.kind, list(steps))
            return
        if world not in self._from:
            self._opened[world] = steps
            self._enqueue(world, None)

    def _search(self, world: GlobalState) -> None:
        if self._below is not None and len(self.path_to(world)) + 1 >= self._below:
            return
        quiet = True
        for step in self.rules.steps(world):
            try:
                after = self.rules.after(world, step)
            except ViolationFound as error:
                self.failure = Failure(str(error), error.kind, [*self.path_to(world), step])
                return
            quiet = quiet and (after == world or step.kind != "message")
            self._enqueue(after, (world, step))
            if self.failure is not None:
                return
        if quiet and self.rules.is_stuck(world):
            self.failure = Failure(self.rules.clients.at_end(world.clients), "waits", self.path_to(world))

    def _enqueue(self, world: GlobalState, came_from: tuple[GlobalState, Step] | None) -> None:
        if world in self._from:
            return
        self._from[world] = came_from
        used = 0 if self._below is not None else sum(self.rules.budget) - sum(world.left)
        self._levels[used].append(world)
        if self._always is not None and world.nodes not in self._judged:
            self._judged[world.nodes] = violation = violation_in(self.rules, self._always, world.nodes)
            if violation:
                self.failure = Failure(violation, "always", self.path_to(world))

    def path_to(self, world: GlobalState) -> list[Step]:
        """Return the steps from the initial state to a state that the search has found."""
        steps: list[Step] = []
        while (came_from := self._from[world]) is not None:
            world, step = came_from
            steps.append(step)
        return [*self._opened.get(world, ()), *reversed(steps)]
