"""A search with random executions that build on each other.

A deep bug needs several unlikely things in a row, such as two elections and a lost message between them. Independent
executions multiply these probabilities. This search keeps some executions as *checkpoints*, and continues most later
ones from a checkpoint, as a coverage-guided fuzzer does with its inputs. Two strategies get the same number of steps;
:mod:`gostore.explore.sampling.scheduler` describes their phases.

* Chaotic executions keep a checkpoint for each combination of a node state and a client state. They prefer those that
  have used little of the budget, and then those that are rarely reached.
* Orderly executions keep a sample of the states between operations, for each client state.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable
from dataclasses import dataclass
from random import Random
from typing import Final, Generic, TypeVar

from gostore.explore.model.global_state import Rules, Step, ViolationFound, opening_of
from gostore.explore.model.step import StepKind
from gostore.explore.sampling.execution import Execution
from gostore.explore.sampling.round_execution import RoundExecution
from gostore.explore.sampling.scheduler import Phase

FRESH_SHARE: Final = 0.15
"""The share of executions that begin in the initial state rather than at a checkpoint."""

CUT_START_SHARE: Final = 0.1
"""The probability that one more node crashes during its first start, if the budget allows that."""

PHASES: Final = {False: (1, 2, 4, 8), True: (2, 3)}
"""The numbers of phases for which an execution may run, by whether it is orderly."""

PHASES_KEPT: Final = 2_000
"""The number of phases of each kind that are drawn. They are then reused: drawing one takes as long as three steps."""

STEPS_MAX: Final = 1_000
"""The length beyond which an execution does not become a checkpoint."""

CHECKPOINTS_MAX: Final = 50_000
"""The number of checkpoints of chaotic executions. Each takes a few kilobytes."""

HARMLESS_MAX: Final = 500_000
"""The number of combinations of node states that are remembered as not being a target."""

SAMPLE_MAX: Final = 32
"""The number of checkpoints of orderly executions for each client state."""

CANDIDATES: Final = 4
"""The number of random checkpoints among which a chaotic execution chooses the most promising."""

REPLACE_EVERY: Final = 8
"""Every so many visits, an equally cheap execution replaces a checkpoint, so that the other nodes' states vary."""

T = TypeVar("T")


@dataclass(slots=True)
class _Checkpoint:
    """The cheapest execution that has reached a node state and client state, and how often these were reached."""

    execution: Execution
    visits: int = 1


class _Groups(Generic[T]):
    """Lists of checkpoints by key. Every list is chosen equally often, however long it is."""

    def __init__(self) -> None:
        self.lists: list[list[T]] = []
        self._by_key: dict[Hashable, list[T]] = {}

    def __getitem__(self, key: Hashable) -> list[T]:
        if key not in self._by_key:
            self.lists.append(self._by_key.setdefault(key, []))
        return self._by_key[key]


class RandomSearch:
    """Runs random executions of ``rules``, whose network model is ``once`` or ``fifo``.

    ``is_target`` receives the state numbers of the nodes, and ends an execution if it is true. It may be skipped
    for a combination that it has rejected before. ``states`` counts the states that the executions have
    visited, with repetitions. Raises :class:`ViolationFound` if the nodes cause a violation when they start.
    """

    def __init__(self, rules: Rules, rng: Random, is_target: Callable[[tuple[int, ...]], bool] | None) -> None:
        self.rules = rules
        self.states = 0
        self._rng = rng
        self._is_target = is_target
        self._first = rules.first()
        self._orderly_states = 0
        self._phases: dict[bool, list[Phase]] = {False: [], True: []}
        self._harmless: set[tuple[int, ...]] = set()
        self._covered: dict[tuple[int, int], _Checkpoint] = {}
        self._chaotic = _Groups[_Checkpoint]()
        self._orderly = _Groups[Execution]()

    def sample(self) -> Execution:
        """Run one more execution, and return it."""
        rng = self._rng
        is_orderly = 2 * self._orderly_states < self.states
        kept = self._orderly if is_orderly else self._chaotic
        if kept.lists and rng.random() > FRESH_SHARE:
            execution = (self._choose_orderly() if is_orderly else self._choose_chaotic()).fork()
            before = len(execution.steps)
            is_over = False
        else:
            execution = self._begin()
            before = 0
            is_over = execution.is_wrong or self._ends(execution)
        if not is_over:
            for _ in range(rng.choice(PHASES[is_orderly])):
                if not execution.run(self._phase(is_orderly), rng, self._observe):
                    break
                if is_orderly and execution.has_replied:
                    if not self.rules.clients.can_ask(execution.clients):
                        break
                    self._keep_orderly(execution)
        states = len(execution.steps) - before + 1
        self.states += states
        self._orderly_states += states * is_orderly
        return execution

    def _begin(self) -> Execution:
        rules = self.rules
        rng = self._rng
        execution = Execution if rules.rounds is None else RoundExecution
        crashed: list[Step] = []
        while rules.budget.crashes and rng.random() < CUT_START_SHARE:
            if not (cuts := [step for step in rules.start_cuts(crashed) if step.cut]):
                break
            crashed.append(rng.choice(cuts))
        starts = {
            node: Step(StepKind.START, node, draws=draws)
            for node, outcome in enumerate(rules.first_starts())
            if (draws := outcome.random_draws(rng))
        }
        state = self._first
        steps = list[Step]()
        for step in opening_of((starts | {step.node: step for step in crashed}).values()):
            steps.append(step)
            try:
                state = rules.after(state, step)
            except ViolationFound:
                return execution(rules, state, steps, is_wrong=True)
        return execution(rules, state, steps)

    def _phase(self, is_orderly: bool) -> Phase:
        phases = self._phases[is_orderly]
        if len(phases) == PHASES_KEPT:
            return phases[int(self._rng.random() * PHASES_KEPT)]
        phases.append((Phase.orderly if is_orderly else Phase.chaotic)(self._rng, self.rules.count))
        return phases[-1]

    def _ends(self, execution: Execution) -> bool:
        """Return whether the execution has reached a target state or a pruned one."""
        if self._is_target is None and self.rules.steering.prune is None:
            return False
        nodes = tuple(execution.nodes)
        if nodes in self._harmless:
            return False
        execution.is_at_target = self._is_target is not None and self._is_target(nodes)
        if execution.is_at_target or self.rules.is_pruned(nodes):
            return True
        if len(self._harmless) == HARMLESS_MAX:
            self._harmless.clear()
        self._harmless.add(nodes)
        return False

    # checkpoints

    def _observe(self, execution: Execution, node: int) -> bool:
        """Update the checkpoints after a step of ``node``, and return whether the execution ends."""
        if self._ends(execution):
            return True
        known = self._covered.get((execution.nodes[node], execution.clients))
        if known is not None:
            known.visits += 1
            saving = known.execution.cost - execution.cost
            if (saving > 0 or not (saving or known.visits % REPLACE_EVERY)) and len(execution.steps) < STEPS_MAX:
                known.execution = execution.fork()
        elif len(self._covered) < CHECKPOINTS_MAX and len(execution.steps) < STEPS_MAX:
            known = self._covered[execution.nodes[node], execution.clients] = _Checkpoint(execution.fork())
            self._chaotic[node, execution.clients].append(known)
        return False

    def _choose_chaotic(self) -> Execution:
        candidates = self._rng.choices(self._rng.choice(self._chaotic.lists), k=CANDIDATES)
        checkpoint = min(candidates, key=lambda one: (one.execution.cost, one.visits))
        checkpoint.visits += 1
        return checkpoint.execution

    def _keep_orderly(self, execution: Execution) -> None:
        """Add an execution to the sample of its client state, in place of a random one if that is full."""
        if len(execution.steps) >= STEPS_MAX:
            return
        sample = self._orderly[execution.clients]
        if len(sample) < SAMPLE_MAX:
            sample.append(execution.fork())
        else:
            sample[self._rng.randrange(SAMPLE_MAX)] = execution.fork()

    def _choose_orderly(self) -> Execution:
        return self._rng.choice(self._rng.choice(self._orderly.lists))
