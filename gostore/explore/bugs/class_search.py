"""One search for the bugs of a class: random runs on many instances, which share what they learn.

A search divides its work between *breadth*, a few fresh runs of a new instance, and *depth*, runs that continue a rare
situation of any earlier one. Work is counted in steps and never timed, so a seed gives the same runs on every machine.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from functools import partial
from random import Random
from typing import Final

from gostore.explore.bugs.instances import FINAL_READERS
from gostore.explore.bugs.stall_shrinking import confirm_with_fewer_requests
from gostore.explore.findings import Findings, Violation
from gostore.explore.limits import SearchLimits
from gostore.explore.model.global_state import Budget
from gostore.explore.model.work_meter import WorkMeter
from gostore.explore.sampling.execution import Execution
from gostore.explore.sampling.fault_sampler import HEALING_STEPS_PER_NODE, FaultSampler
from gostore.explore.sampling.healing import Healing
from gostore.explore.sampling.live_nodes import LiveNodes, can_run_live
from gostore.explore.sampling.model_checks import STEADY_STEPS
from gostore.explore.sampling.random_search import FRESH_EXECUTIONS, RandomSearch
from gostore.explore.sampling.sampler import Found
from gostore.explore.sampling.scheduler import SEED_BITS
from gostore.explore.sampling.session import RandomSession, sampling_budget
from gostore.explore.sampling.shared_search import SharedGuidance, SharedSearch, SharedTimedSearch
from gostore.explore.search_config import Setup
from gostore.problems.declaration import declared_problem
from gostore.problems.workloads import may_drop_requests

BREADTH_STEPS: Final = 30
"""The work for new instances is this factor times the square root of all work, so shallow bugs are found first."""

BROAD_SHARE: Final = 0.5
"""Its least share for a class without timers or requests. Such a class has no failovers, and its runs are short."""

FIRST_RUNS: Final = 4
"""The number of fresh runs of a new instance."""

SETUP_STEPS_PER_NODE: Final = 30
"""The number of steps that take as long as loading one node of a new instance."""

PROGRESS_SHARE: Final = 0.15
"""The share of the work for fault-free continuations and their suspicions, if the runs have failovers."""

WHOLE_HEALING_SHARE: Final = 0.1
"""The share of fault-free continuations that send the whole workload, although nothing seems to stall."""

STALLS_MAX: Final = 2
"""The number of stalls whose workloads a search shrinks in vain, because the model finds no cycle."""

INSTANCES_MAX: Final = 60
"""The number of instances after which a search makes room for another. Each keeps its nodes and its model in memory."""


class _SharedSampler(FaultSampler):
    """The sampler of one instance, whose runs ``guidance`` plans."""

    def __init__(
        self, guidance: SharedGuidance, config: Setup, budget: Budget, limits: SearchLimits, rng: Random
    ) -> None:
        super().__init__(config, budget, limits, rng)
        self._guidance = guidance
        self._may_drop_requests = may_drop_requests(declared_problem(config.spec.protocol))
        self.violation: Violation | None = None
        """A confirmed stall, whose instance has only a part of the workload."""

    def _new_search(self) -> RandomSearch:
        system = self._system
        assert isinstance(system.nodes, LiveNodes)
        system.nodes.abstraction = self._guidance.signs
        asks = enumerate(self.config.asks)
        system.final_readers = {client for client, own in asks if own and own[0].client in FINAL_READERS}
        search_class = SharedTimedSearch if self.config.spec.is_timed else SharedSearch
        return search_class(system, self._rng, self._count_steps, self._guidance)

    def sample(self) -> Iterator[Found]:
        steps = self.limits.states
        spent = self._healing_steps + self._model_work()
        yield from super().sample()
        self._guidance.healing_credit += PROGRESS_SHARE * (self.limits.states - steps)
        self._guidance.healing_credit -= max(self._healing_steps + self._model_work() - spent, 0)

    def _may_heal(self, execution: Execution) -> bool:
        if not (self._guidance.is_deep and self._may_drop_requests):
            return super()._may_heal(execution)
        if self._guidance.healing_credit < 0:
            return False
        # The whole workload takes as long as ten runs, and most stalls show without it.
        return self._rng.random() < WHOLE_HEALING_SHARE or self._seems_stalled(execution)

    def _seems_stalled(self, execution: Execution) -> bool:
        before = self._system.steps
        seed = self._rng.getrandbits(SEED_BITS)
        healing = Healing(execution, list(self.cycles), seed, requests=self._rng.randrange(3))
        self._run_while_progressing(healing)
        self._healing_steps += self._system.steps - before
        return not self._examine_stall(healing) and bool(healing.missed_goals() or healing.missing_output())

    def _missed_goal(self, healing: Healing) -> Found | None:
        return None if self._examine_stall(healing) else super()._missed_goal(healing)

    def _examine_stall(self, healing: Healing) -> bool:
        """Return whether ``healing`` stalls, and was examined. It cannot go on then, as its nodes have run others."""
        guidance = self._guidance
        if not (self._may_drop_requests and healing.missed_goals()) or guidance.stalls >= STALLS_MAX:
            return False
        healing.run(STEADY_STEPS)
        if not healing.missed_goals():
            return False
        guidance.stalls += 1
        self._note_false_goals(healing, STEADY_STEPS)
        self.violation = confirm_with_fewer_requests(self, healing)
        return True

    def _heal(self, execution: Execution, seed: int) -> Healing:
        healing = Healing(execution, list(self.cycles), seed)
        self._run_while_progressing(healing)
        return healing

    def _run_while_progressing(self, healing: Healing) -> None:
        """Go on while clients send requests. A run that is only slow would raise a suspicion, which is expensive."""
        requests = -1
        while requests < healing.execution.requests:  # The workload is finite.
            requests = healing.execution.requests
            healing.run(HEALING_STEPS_PER_NODE * self.rules.count)


def _stall_of(session: RandomSession) -> Violation | None:
    return session.sampler.violation if isinstance(session.sampler, _SharedSampler) else None


@dataclass
class _Instance:
    """A compiled instance, the ``session`` that samples it, and the number of its ``runs``."""

    config: Setup
    session: RandomSession | None = None
    runs: int = 0


class ClassSearch:
    """A search over ``configs``, which yields new instances with their numbers. ``work`` counts its steps."""

    def __init__(
        self, configs: Iterator[tuple[int, Setup]], seed: str, limits: Callable[[WorkMeter], SearchLimits]
    ) -> None:
        self._configs = configs
        self._seed = seed
        self._limits = limits
        self._rng = Random(seed)
        self._guidance = SharedGuidance()
        self._instances: dict[int, _Instance] = {}
        self._properties: set[tuple[str, ...]] = set()
        """The properties of the instances. If these differ, as in focused tests, only a new instance may see a bug."""
        self._breadth_work = 0
        self._fresh_runs_left = 0
        self.work = 0

    @property
    def is_deep(self) -> bool:
        """Whether the class has timers and requests, so that its bugs may need several failovers."""
        return self._guidance.is_deep

    @property
    def is_full(self) -> bool:
        """Whether the search would need more instances than it may keep."""
        return len(self._instances) >= INSTANCES_MAX and not self._fresh_runs_left and self._needs_instance()

    def run_once(self, on_run: Callable[[], None]) -> bool:
        """Run one execution, and call ``on_run``. Return False if it looks wrong, or a limit is reached."""
        guidance = self._guidance
        before = self.work
        if not self._fresh_runs_left and self._needs_instance():
            self._add_instance()
        if not self._fresh_runs_left:
            guidance.plan_continuation(self._rng)
        instance = self._instances[guidance.instance]
        instance.runs += 1
        can_go_on = instance.config.settled(partial(self._advance, instance, on_run))
        if self._fresh_runs_left:
            self._fresh_runs_left -= 1
            self._breadth_work += self.work - before
        return can_go_on

    def _needs_instance(self) -> bool:
        guidance = self._guidance
        is_broad = guidance.is_stagnant or not guidance.is_deep or len(self._properties) > 1
        due = max(BREADTH_STEPS * self.work**0.5, BROAD_SHARE * self.work if is_broad else 0)
        return bool(self._breadth_work <= due) or guidance.executions < FRESH_EXECUTIONS

    def _add_instance(self) -> None:
        number, config = next(self._configs)
        self._instances[number] = _Instance(config)
        self._properties.add((config.spec.check_name, *config.spec.invariant_names))
        self._guidance.plan_fresh_run(number)
        self._fresh_runs_left = FIRST_RUNS
        self.work += SETUP_STEPS_PER_NODE * len(config.names)

    def _advance(self, instance: _Instance, on_run: Callable[[], None]) -> bool:
        def is_done(session: RandomSession) -> bool:
            on_run()
            if _stall_of(session) is None:
                session.sampler.limits.check_time()
            return True

        session = instance.session or self._new_session(instance.config)
        instance.session = None  # If the model must track more state, the next attempt needs a new session.
        before = session.steps
        can_go_on = session.advance(is_done)
        instance.session = session
        self.work += session.steps - before
        return can_go_on and _stall_of(session) is None

    def _new_session(self, config: Setup) -> RandomSession:
        seed = f"{self._seed} {self._guidance.instance}"
        new_sampler = partial(_SharedSampler, self._guidance) if can_run_live(config) else None
        return RandomSession(config, sampling_budget(config.spec), seed, self._limits(config.parts.work), new_sampler)

    def conclude_latest(self) -> tuple[int, list[Findings]]:
        """End the instance of the latest run, and return its number and its findings. Later runs begin it again."""
        return self._conclude(self._guidance.instance)

    def conclude(self) -> list[tuple[int, list[Findings]]]:
        """End all instances, and return the number and the findings of each."""
        return [self._conclude(number) for number, instance in self._instances.items() if instance.session]

    def _conclude(self, number: int) -> tuple[int, list[Findings]]:
        instance = self._instances[number]
        assert instance.session is not None
        *witnesses, findings = instance.config.settled(instance.session.conclude)
        findings = replace(findings, violation=findings.violation or _stall_of(instance.session))
        self._instances[number] = _Instance(instance.config)
        return number, [*witnesses, replace(findings, seen={**findings.seen, "executions": instance.runs})]
