"""One search for the bugs of a class: random runs on many instances, which share what they learn.

Each run from the initial state has a new instance, and so its own workload and faults. The other runs continue a rare
situation of any earlier one. Work is counted in steps and never timed, so a seed gives the same runs on every machine.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator
from dataclasses import dataclass, replace
from functools import partial
from random import Random
from typing import Final

from gostore.check.property_names import describe_properties
from gostore.explore.bugs.instances import FINAL_READERS
from gostore.explore.bugs.joint_findings import joint_findings
from gostore.explore.bugs.stall_shrinking import confirm_with_fewer_requests
from gostore.explore.findings import Findings, Violation
from gostore.explore.limits import SearchLimits
from gostore.explore.model.activity_log import ActivityLog
from gostore.explore.model.approximations import LongStall
from gostore.explore.model.global_state import Budget
from gostore.explore.model.work_meter import WorkMeter
from gostore.explore.sampling.execution import Execution, RoleNodes
from gostore.explore.sampling.fault_sampler import (
    HEALING_STEPS_PER_NODE,
    SPOT_CHECK_SHARE,
    SUSPICION_SHARE,
    FaultSampler,
)
from gostore.explore.sampling.healing import Healing
from gostore.explore.sampling.live_nodes import LiveNodes, NodePool, can_run_live
from gostore.explore.sampling.model_checks import STEADY_STEPS
from gostore.explore.sampling.model_share import FIRST_CREDIT, ModelShare
from gostore.explore.sampling.random_search import RandomSearch
from gostore.explore.sampling.sampler import Found
from gostore.explore.sampling.scheduler import SEED_BITS
from gostore.explore.sampling.session import RandomSession, sampling_budget
from gostore.explore.sampling.shared_search import SharedGuidance, SharedSearch, SharedTimedSearch
from gostore.explore.search_config import Setup
from gostore.problems.declaration import declared_problem
from gostore.problems.workloads import may_drop_requests
from gostore.protocol.solving_layers import serving_nodes

SETUP_STEPS: Final = 40
"""The number of steps that take as long as drawing and compiling an instance."""

PROGRESS_SHARE: Final = 0.15
"""The share of the work for fault-free continuations and their suspicions, if the runs have failovers."""

WHOLE_HEALING_SHARE: Final = 0.1
"""The share of fault-free continuations that send the whole workload, although nothing seems to stall."""

STALLS_MAX: Final = 2
"""The number of stalls whose workloads a search shrinks in vain, because the model finds no cycle."""

INSTANCES_MAX: Final = 1_000
"""The number of instances after which a search makes room for another. Each keeps its model in memory."""


class _SharedState:
    """What the samplers of one search share: the nodes, what they have learnt, and the budgets of the ``work``."""

    def __init__(self) -> None:
        self.guidance = SharedGuidance()
        self.pool = NodePool()
        self.log = ActivityLog()
        self.has_timers = False
        self.has_malformed_reply = False
        self.durations_s: set[float] = set()
        self.work = 0
        self.stalls = 0
        """The number of stalls whose workloads were shrunk."""
        self.progress_work = 0
        """The work that fault-free continuations have taken."""
        self.active: FaultSampler
        self.suspicions = ModelShare(SUSPICION_SHARE, lambda: self.work, self._model_work, granted=FIRST_CREDIT)
        self.spot_checks = ModelShare(SPOT_CHECK_SHARE, lambda: self.work, self._model_work)

    def _model_work(self) -> int:
        return self.active.model_work()


class _SharedSampler(FaultSampler):
    """The sampler of one instance of a search."""

    def __init__(self, shared: _SharedState, config: Setup, budget: Budget, limits: SearchLimits, rng: Random) -> None:
        super().__init__(config, budget, limits, rng)
        self._shared = shared
        self._pool = shared.pool
        self._suspicions = shared.suspicions
        self._spot_checks = shared.spot_checks
        self._may_drop_requests = may_drop_requests(declared_problem(config.spec.protocol))
        self.violation: Violation | None = None
        """A confirmed stall, whose instance has only a part of the workload."""

    def _new_search(self) -> RandomSearch:
        system = self._system
        shared = self._shared
        assert isinstance(system.nodes, LiveNodes)
        system.nodes.abstraction = shared.guidance.signs
        system.has_timers = shared.has_timers
        system.durations_s = shared.durations_s
        system.aligns_clocks = not self.config.spec.is_timed
        spec = self.config.spec
        if len(spec.roles) > 1:
            serving = serving_nodes(spec.protocol, spec.names)
            roles = filter(None, spec.roles.values())
            system.roles = [RoleNodes(tuple(map(spec.names.index, nodes)), nodes[0] in serving) for nodes in roles]
        asks = enumerate(self.config.asks)
        system.final_readers = {client for client, own in asks if own and own[0].client in FINAL_READERS}
        search_class = SharedTimedSearch if self.config.spec.is_timed else SharedSearch
        return search_class(system, self._rng, self._count_steps, shared.guidance)

    @property
    def _heals_briefly(self) -> bool:
        return self._shared.guidance.is_deep and self._may_drop_requests

    def _progress_work(self) -> int:
        return self._healing_steps + (self.model_work() if self._heals_briefly else 0)

    def sample(self) -> Iterator[Found]:
        shared = self._shared
        shared.active = self
        spent = self._progress_work()
        yield from super().sample()
        shared.progress_work += max(self._progress_work() - spent, 0)  # The model's count may have begun again.
        shared.has_timers |= self._system.has_timers
        shared.has_malformed_reply |= self._has_malformed_reply
        assert isinstance(self._search, SharedSearch)
        self._search.plan_next_run()
        if shared.has_malformed_reply:  # A tampering node draws its lies when it starts.
            shared.guidance.checkpoint = None

    def _may_heal(self, execution: Execution) -> bool:
        if not (self._budget.timers or self.cycles):  # Such a test is about the state at rest, which comes soon.
            return True
        share = PROGRESS_SHARE if self._heals_briefly else self._healing_share(execution)
        if self._shared.progress_work > share * self._shared.work:
            return False
        if not self._heals_briefly:
            return True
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
        if not (self._may_drop_requests and healing.missed_goals()) or self._shared.stalls >= STALLS_MAX:
            return False
        healing.run(STEADY_STEPS)
        if not healing.missed_goals():
            return False
        self._shared.stalls += 1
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
    """A search over ``configs``, which yields new instances with their numbers."""

    def __init__(
        self, configs: Iterator[tuple[int, Setup]], seed: str, limits: Callable[[WorkMeter], SearchLimits]
    ) -> None:
        self._configs = configs
        self._seed = seed
        self._limits = limits
        self._shared = _SharedState()
        self._guidance = self._shared.guidance
        self._instances: dict[int, _Instance] = {}

    @property
    def work(self) -> int:
        """The work so far, in steps."""
        return self._shared.work

    @property
    def is_deep(self) -> bool:
        """Whether the class has timers and requests, so that its bugs may need several failovers."""
        return self._guidance.is_deep

    @property
    def has_malformed_reply(self) -> bool:
        """Whether a client has got a lie that the check cannot judge. Other lies then promise a counterexample."""
        return self._shared.has_malformed_reply

    @property
    def is_full(self) -> bool:
        """Whether the search has as many instances as it may keep."""
        return len(self._instances) >= INSTANCES_MAX

    def run_once(self, on_run: Callable[[], None]) -> bool:
        """Run one execution, and call ``on_run``. Return False if it looks wrong, or a limit is reached."""
        guidance = self._guidance
        guidance.instance = self._add_instance() if guidance.checkpoint is None else guidance.checkpoint.instance
        instance = self._instances[guidance.instance]
        instance.runs += 1
        return instance.config.settled(partial(self._advance, instance, on_run))

    def _add_instance(self) -> int:
        number, config = next(self._configs)
        config.parts.log = self._shared.log
        self._instances[number] = _Instance(config)
        self._shared.work += SETUP_STEPS
        return number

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
        self._shared.work += session.steps - before
        return can_go_on and _stall_of(session) is None

    def _new_session(self, config: Setup) -> RandomSession:
        seed = f"{self._seed} {self._guidance.instance}"
        new_sampler = partial(_SharedSampler, self._shared) if can_run_live(config) else None
        return RandomSession(config, sampling_budget(config.spec), seed, self._limits(config.parts.work), new_sampler)

    def conclude_latest(self) -> tuple[int, list[Findings]]:
        """End the instance of the latest run, and return its number and its findings. Later runs begin it again."""
        self._guidance.checkpoint = None
        return self._conclude(self._guidance.instance)

    def conclude(self) -> list[tuple[int, list[Findings]]]:
        """End all instances. For those of one size with the same properties, return one number and joint findings."""
        groups: dict[Hashable, dict[int, Findings]] = {}
        with_witnesses = []  # A witness or a stall belongs to its own instance.
        for number, parts in [self._conclude(number) for number, one in self._instances.items() if one.session]:
            spec = self._instances[number].config.spec
            if len(parts) > 1 or any(isinstance(text, LongStall) for _, text in parts[0].approximations):
                with_witnesses.append((number, parts))
            else:
                key = (len(spec.names), spec.crash_budget, *describe_properties(spec))
                groups.setdefault(key, {})[number] = parts[0]
        return with_witnesses + [(min(group), [joint_findings(list(group.values()))]) for group in groups.values()]

    def _conclude(self, number: int) -> tuple[int, list[Findings]]:
        instance = self._instances[number]
        assert instance.session is not None
        *witnesses, findings = instance.config.settled(instance.session.conclude)
        findings = replace(findings, violation=findings.violation or _stall_of(instance.session))
        self._instances[number] = _Instance(instance.config)
        return number, [*witnesses, replace(findings, seen={**findings.seen, "executions": instance.runs})]
