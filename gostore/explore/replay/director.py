"""Drives a simulated cluster through a counterexample: the same class, on simulated machines, disks and clocks.

The cluster is a regular simulation, with events, a history and a diagram. The counterexample, rather than the seed,
decides which message arrives next and which timer fires next. The director keeps the model and the cluster in step:
:mod:`~gostore.explore.replay.step_performer` performs each step, and :mod:`~gostore.explore.replay.counterexample_run`
sends the requests and checks the properties.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from itertools import chain
from typing import Any, Final, cast

from gostore.check.predicates import functions_in
from gostore.explore.counterexample_token import Token, budget_of
from gostore.explore.model.global_state import Rules, Step, ViolationFound
from gostore.explore.model.step import StepKind
from gostore.explore.replay.counterexample_run import OF_NODES, CounterexampleRun, find_stalled_goal
from gostore.explore.replay.directed_nodes import DirectedNodes
from gostore.explore.replay.step_performer import StepPerformer
from gostore.explore.search.state_checker import is_reached_in, violation_in
from gostore.explore.search_config import Setup
from gostore.explore.walk import Walk, draws_by_incarnation
from gostore.testbed.state_history import StateHistory

VIRTUAL_S_MAX: Final = 1e9


class Director:
    """Drives a simulated cluster through the steps of a replay token, and checks the property after each step.

    ``found`` is the configuration of the search. ``until`` limits the number of steps.
    """

    def __init__(self, token: Token, found: Setup, seed: int, until: int | None = None) -> None:
        self.token = token
        self.found = found
        self.seed = seed
        self.names = found.names
        self.began: list[float] = []
        """The virtual time at which each step began."""
        self._steps = token.steps[:until]
        if token.kind in ("waits", "failed", *OF_NODES) and found.observed.conflicts_last is None:
            found.observed.conflicts_last = False  # the search has tolerated any conflict of deliveries on this path
        # Do a dry run first: only running the steps reveals which variables belong to a node's state.
        draws = found.settled(lambda: draws_by_incarnation(self._new_rules(), token.steps))
        found.settled(lambda: self._rehearse_functions(self._new_rules()))
        stalled = find_stalled_goal(token, found)
        self._walk = Walk(self._new_rules())
        self._nodes = self._create_nodes(draws)
        self.cluster = self._nodes.cluster
        self.run = CounterexampleRun(token, found, self._walk, self.cluster, stalled)
        self._performer = StepPerformer(found, self._nodes, self._walk, self.run)

    @property
    def strayed(self) -> bool:
        """Whether a node restarted with other disk contents than in the search, so that another seed is needed."""
        return self._nodes.has_strayed

    def _new_rules(self) -> Rules:
        return self.found.rules(self.token.network, budget_of(self.token.steps), self.token.answers)

    def _create_nodes(self, draws: Mapping[tuple[int, int], Sequence[Any]]) -> DirectedNodes:
        found = self.found
        programs = dict(zip(found.names, found.programs, strict=True))
        nodes = DirectedNodes(self.token, programs, draws)
        for kind, node, _, cut, *drawn in self._steps:
            if kind == StepKind.START and cut:
                nodes.halts[self.names[node]] = self._walk.rules.nodes.start(node, tuple(drawn)).cuts[abs(cut) - 1]
        cluster = nodes.simulate(found.names, programs, found.classes, seed=self.seed, virtual_s_max=VIRTUAL_S_MAX)
        cluster.channels = found.channels
        nodes.states.step_starts = self.began
        logged = cast(Callable[[], StateHistory], cluster.events.states)
        cluster.events.states = partial(nodes.states.with_inputs, logged)
        cluster.events.cluster = type(None)
        return nodes

    def _rehearse_functions(self, rules: Rules) -> None:
        """Evaluate the user's functions along the steps, because they too may read a clock or an incarnation number."""
        walk = Walk(rules)
        spec = self.found.spec
        if spec.reads_nodes and hasattr(walk, "state"):
            for _ in chain(walk.along(map(walk.step_of, self.token.steps)), [None]):
                violation_in(rules, self.found.invariants, walk.state)
                for predicate in functions_in(spec.sometimes):
                    is_reached_in(rules, predicate, walk.state)

    def perform(self) -> None:
        """Start the simulated cluster and execute the steps of the counterexample.

        Raises :class:`BadRequest` if the protocol class behaves differently than it did in the model checker.
        """
        self.cluster.start_sync()
        self.cluster.run(self._perform())
        self.run.raise_error()

    async def _perform(self) -> None:
        run = self.run
        walk = self._walk
        run.start_clients()
        await self._performer.settle()
        self._set_clocks(None)
        await run.check_step(None, is_last=not self.token.steps)
        steps = () if run.is_over else self._steps
        for number, step in enumerate(walk.along(map(walk.step_of, steps)), 1):
            sent = self.token.steps[number - 1][2]
            if not self._performer.is_possible(step, sent):
                break
            self.began.append(self.cluster.sim.now)
            await self._performer.perform(step, sent)
            self._set_clocks(step)
            is_last = number == len(self.token.steps) or run.violates_peek(step)
            await run.check_step(step, is_last=is_last)
            if run.is_over or is_last:
                break
        if not self.strayed:
            run.check_end(len(self.began))
        await run.stop_clients()

    def _set_clocks(self, step: Step | None) -> None:
        """Set all clocks and the round to those that the model has after ``step``, or at the start if it is None."""
        walk = self._walk
        with suppress(ViolationFound):
            nodes = (walk.rules.first() if step is None else walk.rules.after(walk.state, step)).nodes
            self._nodes.clocks |= zip(self.names, [walk.rules.nodes.states[one].clock_s for one in nodes], strict=True)
            if self.cluster.is_within_round and not walk.rules.is_transient(nodes):
                self.cluster.note_round(has_ended=True)
