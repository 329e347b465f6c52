"""The states of a scenario, with the facts that hold in each."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from functools import cache, reduce
from operator import and_

from gostore.explore.model.global_state import GlobalState
from gostore.explore.model.step import StepKind
from gostore.lab.exam.executions import delivery_text, enabled_steps, unchecked_graph_of
from gostore.lab.exam.outcomes.scenarios import ALL_PUZZLES
from gostore.lab.exam.puzzles import NODES

Path = tuple[str, ...]

_Pasts = tuple[tuple[str, ...], ...]
"""Each node's timeouts, restarts and deliveries, which its state need not show."""


class FactGraph:
    """The states of the puzzle ``name``, numbered by their distance from the start.

    ``paths`` has a shortest execution for each state. A set of states is an integer with one bit for each.
    """

    def __init__(self, name: str) -> None:
        graph = unchecked_graph_of(name, NODES)
        rules = graph.rules
        facts_of = cache(lambda state, past: ALL_PUZZLES[name].algorithm.facts(rules.nodes.view(state), past))
        self.successors: dict[int, dict[str, int]] = {}
        self.paths: list[Path] = [()]
        self.holds_in: dict[str, int] = defaultdict(int)
        queue: list[tuple[GlobalState, _Pasts]] = [(graph.first, ((),) * len(NODES))]
        numbers = {queue[0]: 0}
        for number, (state, pasts) in enumerate(queue):
            for node, own, past in zip(NODES, state.nodes, pasts, strict=True):
                for fact in filter(None, facts_of(own, past)):
                    self.holds_in[f"{node} {fact}"] |= 1 << number
            self.successors[number] = {}
            for step_name, step in enabled_steps(rules, state).items():
                events = step_name.split()[1:] if step.kind in (StepKind.TIMER, StepKind.RESTART) else []
                events += map(delivery_text, rules.outcome(state, step).visible.delivered)
                longer = tuple((*past, *events) if node == step.node else past for node, past in enumerate(pasts))
                after = graph.successors[state][step_name]
                assert after is not None, "this graph has no property"
                if (after, longer) not in numbers:
                    numbers[after, longer] = len(queue)
                    queue.append((after, longer))
                    self.paths.append((*self.paths[number], step_name))
                self.successors[number][step_name] = numbers[after, longer]

    def states_with(self, facts: Iterable[str]) -> int:
        """Return the states in which all ``facts`` hold."""
        return reduce(and_, (self.holds_in.get(fact, 0) for fact in facts), -1)

    def shortest(self, facts: Iterable[str]) -> Path | None:
        """Return a shortest execution after which all ``facts`` hold, or None if there is none."""
        states = self.states_with(facts)
        return self.paths[(states & -states).bit_length() - 1] if states else None

    def state_after(self, path: Path) -> int:
        """Return the set of the state after ``path``, which is empty if a step is impossible."""
        state = 0
        for step in path:
            if step not in self.successors[state]:
                return 0
            state = self.successors[state][step]
        return 1 << state


fact_graph_of = cache(FactGraph)
