"""A random search over many instances of one class, each with its own workload and faults.

The instances share their situations and checkpoints, so a new one begins with all that the earlier ones have learnt.
A checkpoint is continued in the instance that has reached it.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from random import Random
from typing import Final

from gostore.explore.sampling.coverage import Checkpoint
from gostore.explore.sampling.damage_signs import DamageSigns
from gostore.explore.sampling.duels import DuelScheduler
from gostore.explore.sampling.execution import Execution, System
from gostore.explore.sampling.failovers import FailoverScheduler
from gostore.explore.sampling.outages import TimedSearch
from gostore.explore.sampling.phases import Cast, Mixture, Style
from gostore.explore.sampling.random_search import FRESH_EXECUTIONS, Guidance, RandomSearch
from gostore.explore.sampling.scheduler import Scheduler

FAILOVERS_WEIGHT: Final = 0.6
DUELS_WEIGHT: Final = 0.5
"""The steps of runs that consist of failovers, and of a duel, relative to those of all other styles together."""

FINAL_READS_SHARE: Final = 0.25
"""The share of runs that end with final reads."""

PROBING_SHARE: Final = 0.2
"""The share of continuations that consist only of final reads, right after one of the rarest situations."""

SPARE_REQUESTS: Final = 4
"""A checkpoint with fewer requests left counts as expensive, because its continuations can show little."""


@dataclass
class SharedGuidance(Guidance):
    """The guidance of several instances. The next run belongs to ``instance``, and may continue ``checkpoint``."""

    signs: DamageSigns = field(default_factory=DamageSigns)
    instance: int = 0
    checkpoint: Checkpoint | None = None
    is_probing: bool = False
    is_deep: bool = False
    """Whether an instance has had both timers and requests."""


class SharedSearch(RandomSearch):
    """Runs the executions that ``guidance`` plans for the instance ``system``."""

    def __init__(self, system: System, rng: Random, on_phase: Callable[[], None], guidance: SharedGuidance) -> None:
        super().__init__(system, rng, on_phase)
        self._guidance: SharedGuidance = guidance
        asks = system.rules.clients.asks
        self._requests = sum(len(own) for client, own in enumerate(asks) if client not in system.final_readers)

    @property
    def _has_failovers(self) -> bool:
        """Whether the class can replace a node. With measured time or rounds, other schedulers have that job."""
        rules = self._system.rules
        return rules.timing is None and rules.rounds is None and (self._system.has_timers or rules.budget.crashes > 0)

    @property
    def _reads_finally(self) -> bool:
        return self._has_failovers and not self._system.byzantine  # Scenes run until nothing is left to do.

    def plan_next_run(self) -> None:
        """Choose the checkpoint of any instance that the next run continues, or none."""
        guidance = self._guidance
        rng = self._rng
        may_probe = self._reads_finally and guidance.executions >= FRESH_EXECUTIONS
        guidance.is_probing = may_probe and rng.random() < PROBING_SHARE
        if guidance.is_probing:
            guidance.checkpoint = guidance.coverage.choose_rarest(rng)
        elif self._draw_freshness(guidance.executions + 1):
            guidance.checkpoint = None
        else:
            guidance.checkpoint = guidance.coverage.choose(rng)

    def _is_fresh(self) -> bool:
        return self._guidance.checkpoint is None

    def sample(self) -> Execution:
        guidance = self._guidance
        guidance.signs.forget_previous()
        if guidance.is_probing and guidance.checkpoint is not None and self._reads_finally:
            execution = self._resume(guidance.checkpoint, may_trim=False)
            self._run_final_reads(execution, guidance.checkpoint.cast)
            return execution
        execution = super().sample()
        guidance.is_deep |= self._system.has_timers and self._requests > 0
        if self._reads_finally and self._rng.random() < FINAL_READS_SHARE:
            self._run_final_reads(execution)
        return execution

    def _run_final_reads(self, execution: Execution, cast: Cast | None = None) -> None:
        """Read at two majorities. After the checkpoint with this ``cast``, other messages may use the damage first."""
        mixture = Mixture.drawn(self._rng, Style.FAILOVERS).without_faults()
        scheduler = FailoverScheduler(execution, mixture, self._rng, self._guidance.outputs)
        if cast is not None and self._rng.random() < 0.5:
            scheduler.phases.cast = cast
            first = self._rng.choice((scheduler.run_late_arrival, scheduler.run_late_arrival, scheduler.run_connected))
            self._advance(execution, scheduler, first)
        for _ in range(2):
            self._advance(execution, scheduler, scheduler.run_final_read)
        if execution.ending is None:
            self._on_phase()

    def _shares(self) -> dict[Style, float]:
        shares = super()._shares()
        if self._reads_finally and self._system.rules.count > 2:
            shares = {**shares, Style.DUELS: DUELS_WEIGHT}
        weight = FAILOVERS_WEIGHT / 3 if self._system.byzantine else FAILOVERS_WEIGHT
        return {**shares, Style.FAILOVERS: weight} if self._has_failovers else shares

    def _scheduler(self, execution: Execution, mixture: Mixture) -> Scheduler:
        if mixture.style is Style.FAILOVERS:
            return FailoverScheduler(execution, mixture, self._rng, self._guidance.outputs)
        if mixture.style is Style.DUELS:
            return DuelScheduler(execution, mixture.without_faults(), self._rng, self._guidance.outputs)
        return super()._scheduler(execution, mixture)

    def _run_phases(self, execution: Execution, scheduler: Scheduler, phases: int) -> None:
        if not isinstance(scheduler, DuelScheduler):
            super()._run_phases(execution, scheduler, phases)
            return
        for turn in scheduler.turns():
            self._advance(execution, scheduler, turn)
        if execution.ending is None:
            self._on_phase()

    def _choose(self) -> Checkpoint | None:
        return self._guidance.checkpoint

    def _resume(self, checkpoint: Checkpoint, *, may_trim: bool = True) -> Execution:
        execution = super()._resume(checkpoint, may_trim=may_trim)
        if execution.ending is None:
            self._system.nodes.abstract_state()  # The next state is compared with this one.
        return execution

    def _checkpoint(self, execution: Execution, cast: Cast) -> Checkpoint:
        crashes = self._system.rules.budget.crashes - execution.crashes_left
        shortage = max(SPARE_REQUESTS + execution.requests - self._requests, 0) + (not execution.crashes_left)
        cost = (execution.requests + crashes + shortage, len(execution.moves))
        return Checkpoint.of(execution, cast)._replace(cost=cost, instance=self._guidance.instance)


class SharedTimedSearch(SharedSearch, TimedSearch):
    """The same for an instance in which time is measured."""

    def _draw_freshness(self, number: int) -> bool:
        return super()._are_outages_due() or super()._draw_freshness(number)

    def _are_outages_due(self) -> bool:
        return self._is_fresh() and super()._are_outages_due()
