"""Searches the executions after faults have stopped for a fair one that never reaches the goal.

Such an execution ends in a *stuck* state, which has no step, or in a fair cycle. A depth-first search of the states in
which the goal is false finds their strongly connected components (Gabow: "Path-based depth-first search for strong and
biconnected components", 2000). A component has a fair cycle exactly if each step that is pending in all its states is
served by one of its edges. Most cycles are fair, so the first ones are tested as soon as they close.

If the goal must last, the search continues through the states in which it is true. A stuck state or a fair cycle is
then a violation only if it has a state in which the goal is false. The cycle of a counterexample begins in that state.

A state is *passed* when its component is complete and has no such cycle. Later searches stop at passed states.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from typing import Final

from gostore.explore.liveness.confirmation import LATE_TIMERS, RANDOM_NUMBERS, doubt_about
from gostore.explore.liveness.end_components import Edge, Graph, end_components
from gostore.explore.liveness.fair_model import FairModel
from gostore.explore.model.approximations import Remedy
from gostore.explore.model.call_numbers import watch_calls
from gostore.explore.model.continuation import FairState
from gostore.explore.model.global_state import Step, ViolationFound
from gostore.explore.timing.choice import SUGGESTED_DRIFT

DEPTH_MAX: Final = 10_000
"""The length of an execution without the goal or a repeated state at which the search gives up on a proof.

It covers a timeout of a minute beside heartbeats of three nodes every 0.1 s.
"""

SHALLOW_DEPTH: Final = 100
SHALLOW_STATES: Final = 500
"""A shallow search, which can find a counterexample but prove nothing, visits this many states to ``SHALLOW_DEPTH``."""

CALL_DEPTHS: Final = (2 * SHALLOW_DEPTH, DEPTH_MAX // 5)
"""The depths at which the search looks whether only call numbers keep the states from repeating."""

EARLY_TESTS_MAX: Final = 8
"""The number of cycles that one search tests before their component is complete."""

DOUBTS_MAX: Final = 8
"""The number of cycles that could not be confirmed, after which only stuck states are looked for."""

SAMPLED_STATES: Final = 50
"""The number of states of an endless execution whose attributes are compared, to name one that keeps changing."""

_REMEDIES: Final = {
    RANDOM_NUMBERS: Remedy({"fair_draws": True}, "to check it with probability 1"),
    LATE_TIMERS: Remedy({"clock_drift": SUGGESTED_DRIFT}, "to let timers expire on time"),
}


class _Found(Exception):
    """Ends the search with the ``steps`` of a counterexample."""

    def __init__(self, steps: list[Step]) -> None:
        self.steps = steps


class _Restart(Exception):
    """Makes the search begin again, because its rules or limits have changed."""


class CycleSearch:
    """Decides, for one state after another, whether every fair execution from it reaches the goal.

    ``undecided`` says why some state could not be decided, or is "". From then on, the search is ``shallow``.
    ``states`` counts the visited states, and ``visit`` is called for each; it may raise an exception to end the search.
    """

    def __init__(
        self, model: FairModel, visit: Callable[[], None], *, shallow: bool = False, fair_draws: bool = False
    ) -> None:
        self._fair_draws = fair_draws
        self.model = model
        self.visit = visit
        self.shallow = shallow
        self.undecided = ""
        self.states = 0
        self.is_confirming = False
        """Whether a cycle has been found, and is being confirmed. Ending the search now would lose it."""
        self._passed: set[FairState] = set()
        self._failed: dict[FairState, list[Step]] = {}
        self._edges: dict[FairState, list[Edge]] = {}
        """The successors that have not met the property, for each state of the components that are not complete."""
        self._circulating = False
        """Whether an unfair cycle has shown that messages can keep timers waiting for ever."""
        self._doubts = 0
        self._watched_depth = 0

    def counterexample(self, root: FairState) -> list[Step] | None:
        """Return steps from ``root`` to a stuck state, once around a cycle, or to a violation of safety; or None."""
        while root not in self._passed and root not in self._failed and not self.model.has_goal(root):
            try:
                self._search(root)
            except _Restart:  # this happens at most once for circulating messages, and once for the depth
                continue
            except _Found as found:
                self._failed[root] = found.steps
            finally:
                self._edges = {}
        return self._failed.get(root)

    def add_counterexample(self, root: FairState, steps: list[Step]) -> None:
        """Let :meth:`counterexample` return ``steps`` for ``root``. They end with a cycle that has been confirmed."""
        self._failed[root] = steps

    def _search(self, root: FairState) -> None:
        """Run Gabow's search from ``root``, and test each component that it completes.

        ``open_states`` has the visited states whose component is not complete, and ``places`` their indexes in it.
        ``boundaries`` has the index at which each candidate for a component begins. ``path`` is the stack of the
        depth-first search, with the edges that each of its states has left.
        """
        edges = self._edges
        passed = self._passed
        open_states = [root]
        places = {root: 0}
        boundaries = [0]
        path: dict[FairState, Iterator[Edge]] = {root: self._expand(root, root)}
        end = self.states + SHALLOW_STATES
        early_tests = 0
        while path:
            state = next(reversed(path))
            _, target = next(path[state], (None, None))
            if target is None:  # All edges of this state have been followed.
                path.popitem()
                # If a candidate begins here, nothing after it leads back to an earlier state, so it is a component.
                if boundaries[-1] == places[state]:
                    component = open_states[boundaries[-1] :]
                    if len(component) > 1 or any(following == state for _, following in edges[state]):
                        self._test(root, component)
                    del open_states[boundaries.pop() :]
                    passed.update(component)
                    for member in component:
                        del places[member], edges[member]
            elif target in places:
                # The edge closes a cycle, which merges all candidates from that of ``target`` on.
                while boundaries[-1] > places[target]:
                    boundaries.pop()
                if target in path and (early_tests := early_tests + 1) <= EARLY_TESTS_MAX:
                    states = list(path)
                    self._test(root, states[states.index(target) :])
            elif target in passed or (self.shallow and (len(path) >= SHALLOW_DEPTH or self.states >= end)):
                continue
            elif len(path) >= DEPTH_MAX:
                self._give_up(self._endless(list(path)))
            else:
                boundaries.append(places.setdefault(target, len(open_states)))
                open_states.append(target)
                path[target] = self._expand(root, target)
                if len(path) in CALL_DEPTHS and len(path) > self._watched_depth:
                    self._watched_depth = len(path)
                    watch_calls(self.model.rules, ((one.nodes, one.in_flight, one.clients) for one in path))

    def _expand(self, root: FairState, state: FairState) -> Iterator[Edge]:
        """Record and return the edges of ``state``. Raises :class:`_Found` if it is stuck, or if a step fails."""
        self.states += 1
        self.visit()
        model = self.model
        edges = self._edges.setdefault(state, [])
        steps = model.steps(state, circulating=self._circulating)
        # With time, a state that has no step although one is pending has no real time in its zone.
        is_stuck = not steps and not (model.rules.timing and model.pending(state))
        if is_stuck and (not model.must_last or model.lacks_goal(state)):
            raise _Found(self._route(root, {state}, self._edges)[0])
        for step in steps:
            try:
                after = model.after(state, step)
            except ViolationFound:
                raise _Found([*self._route(root, {state}, self._edges)[0], step]) from None
            # No counterexample leads through a passed state or one with the goal, so their edges can be left out.
            if after not in self._passed and not model.has_goal(after):
                edges.append((step, after))
        return iter(edges)

    def _give_up(self, reason: str) -> None:
        """Record that no proof is possible, and begin again with a shallow search unless this is one."""
        self.undecided = self.undecided or reason
        if not self.shallow:
            self.shallow = True
            raise _Restart

    def _endless(self, path: Sequence[FairState]) -> str:
        """Describe an execution that neither reaches the goal nor repeats a state."""
        transitions = self.model.rules.nodes
        values = {
            (transitions.names[node], attribute, text)
            for state in path[:: max(len(path) // SAMPLED_STATES, 1)]
            for node, number in enumerate(state.nodes)
            for attribute, text in transitions.attributes(number)
        }
        changing = Counter(f"{name}.{attribute}" for name, attribute, _ in sorted(values)).most_common(1)
        if changing and changing[0][1] > SAMPLED_STATES // 2:
            cause = f"{changing[0][0]} keeps changing"
        elif len({state.nodes for state in path}) < len(path) // 2:
            cause = "the messages in flight keep changing or piling up"
        else:
            cause = "a clock, a timer or a local variable keeps changing"
        situation = "goes on" if self.model.must_last else "still has the predicate false"
        return f"one fair execution {situation} after {DEPTH_MAX:,} steps, but no state repeats, because {cause}"

    # cycles

    def _test(self, root: FairState, states: Sequence[FairState]) -> None:
        """Raise :class:`_Found` if the strongly connected ``states`` have a fair cycle that can be confirmed."""
        if self._doubts >= DOUBTS_MAX:
            return
        graphs: Iterable[Graph] = [{state: self._edges[state] for state in set(states)}]
        if self._fair_draws:
            graphs = end_components(self.model, self._edges, states, circulating=self._circulating)
        for graph in graphs:
            self._test_component(root, graph)

    def _test_component(self, root: FairState, members: Graph) -> None:
        """Raise :class:`_Found` if the strongly connected ``members`` have a confirmed cycle without the goal."""
        entries = set(filter(self.model.lacks_goal, members)) if self.model.must_last else members
        if self._circulating and not entries:
            return
        # Even among states that all have the goal, an unfair cycle shows that timers must be let in.
        stem, entry = self._route(root, entries or members, self._edges)
        cycle = self._fair_cycle(entry, members)
        if cycle is None and not self._circulating:
            self._circulating = True
            raise _Restart
        if cycle is None or not entries:
            return
        if doubt := self._doubt_about(entry, cycle):
            if doubt in _REMEDIES:
                self.model.rules.nodes.approximations.suggest(_REMEDIES[doubt])
            self._doubts += 1
            self._give_up(f"a cycle violates the property only if {doubt}, which may be impossible in a real run")
        else:
            raise _Found(stem + cycle)

    def _doubt_about(self, entry: FairState, cycle: Sequence[Step]) -> str:
        self.is_confirming = True
        try:
            return doubt_about(self.model, entry, cycle, fair_draws=self._fair_draws)
        finally:
            self.is_confirming = False

    def _fair_cycle(self, entry: FairState, members: Graph) -> list[Step] | None:
        """Return a cycle through ``entry`` in which no step stays pending, or None if the ``members`` have none."""
        model = self.model
        state = entry
        cycle: list[Step] = []
        waiting = model.pending(entry)
        # A cycle is fair once each step that is pending at its entry has been served or disabled. Any other step is not
        # pending all the time, so weak fairness does not demand it.
        while waiting:
            # Maps each state to one of its edges that ends the wait of at least one step.
            ending = {
                source: edge
                for source in members
                for edge in members[source]
                if edge[1] in members and waiting - (model.pending(edge[1]) - model.served(source, edge[0]))
            }
            if not ending:
                return None
            steps, last = self._route(state, ending, members)
            for step in (*steps, ending[last][0]):
                waiting -= model.served(state, step)
                state = model.after(state, step)
                waiting &= model.pending(state)
                cycle.append(step)
        return cycle + self._route(state, {entry}, members)[0]

    def _route(self, first: FairState, targets: Collection[FairState], within: Graph) -> tuple[list[Step], FairState]:
        """Return the fewest steps from ``first`` through ``within`` to one of the ``targets``, and that target."""
        came_from: dict[FairState, Edge] = {}
        queue = [first]
        for state in queue:
            if state in targets:
                steps = []
                earlier = state
                while earlier != first:
                    step, earlier = came_from[earlier]
                    steps.append(step)
                return steps[::-1], state
            for step, following in within[state]:
                if following in within and following not in came_from:
                    came_from[following] = step, state
                    queue.append(following)
        raise AssertionError("the search has reached the targets through these states")
