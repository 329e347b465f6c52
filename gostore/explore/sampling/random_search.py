"""A search with short random executions that build on each other.

A deep bug needs several unlikely things in a row, such as two elections and a lost message between them. Independent
executions multiply these probabilities. This search keeps a *checkpoint* for each situation that an execution has
reached between two phases, and continues most later executions from a rarely visited one, as a coverage-guided
fuzzer does with its inputs. A checkpoint holds moves and no state, so continuing from it means taking these again.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Hashable
from dataclasses import dataclass, field
from random import Random
from typing import Final

from gostore.explore.sampling.abstract_state import WAITING_CLIENTS, AbstractState
from gostore.explore.sampling.coverage import Checkpoint, Coverage
from gostore.explore.sampling.execution import Execution, System
from gostore.explore.sampling.phases import Cast, Mixture, Style
from gostore.explore.sampling.scheduler import Scheduler, first_starts

SHARES: Final = {Style.QUORUM: 0.7, Style.TIMELY: 0.1, Style.CHAOTIC: 0.2}
"""The share of all steps that each style gets."""

SHARES_WITHOUT_TIMERS: Final = {Style.QUORUM: 0.35, Style.TIMELY: 0.05, Style.CHAOTIC: 0.6}
"""The same for a protocol without timers. It has no failovers, so most of its bugs are races."""

BYZANTINE_SHARES: Final = {Style.SCENES: 0.7, Style.QUORUM: 0.1, Style.TIMELY: 0.05, Style.CHAOTIC: 0.15}
"""The same for a protocol with timers and Byzantine nodes. The timers of a single node change little there."""

IDLE_END_SHARE: Final = 0.5
"""The probability that an execution ends after a phase that has not changed its abstract state."""

FRESH_SHARE: Final = 0.2
"""The share of executions that begin in the initial state rather than at a checkpoint."""

TRIMMED_SHARE: Final = 0.3
"""The share of continuations that leave out a few moves. That varies a checkpoint, and often finds a shorter one."""

SAME_CAST_SHARE: Final = 0.7
"""The share of continuations in which the rivals of the checkpoint's execution go on taking turns."""

FRESH_EXECUTIONS: Final = 20
"""The number of executions before the first one that continues a checkpoint."""

CALM_EVERY: Final = 16
"""One in so many executions only delays messages, because only such an execution can end in a deadlock."""

FRESH_PHASES: Final = (4, 6, 10)
FURTHER_PHASES: Final = (2, 3, 4)
"""The numbers of phases for which an execution may run, from the initial state and from a checkpoint."""

SCENES: Final = (2, 2, 3)
FRESH_SCENES_SHARE: Final = 0.7
"""Scenes are long, so two or three of them make an execution, and this share of those begin in the initial state."""

STEPS_MAX: Final = 1_000
"""The length beyond which an execution does not become a checkpoint."""


@dataclass
class Guidance:
    """What a search has learnt from its ``executions``, and how many ``steps`` each style has had."""

    coverage: Coverage = field(default_factory=Coverage)
    outputs: Counter[Hashable] = field(default_factory=Counter)
    steps: Counter[Style] = field(default_factory=Counter)
    outage_steps: int = 0
    executions: int = 0


class RandomSearch:
    """Runs random executions of ``system``. ``on_phase`` is called after each phase, and may raise an exception."""

    def __init__(self, system: System, rng: Random, on_phase: Callable[[], None]) -> None:
        self._system = system
        self._rng = rng
        self._on_phase = on_phase
        self._guidance = Guidance()

    def sample(self) -> Execution:
        """Run one more execution, and return it."""
        rng = self._rng
        before = self._system.steps
        self._guidance.executions += 1
        style = self._next_style()
        is_calm = self._guidance.executions % CALM_EVERY == 1
        mixture = Mixture.drawn(rng, style).without_faults() if is_calm else Mixture.drawn(rng, style)
        is_fresh = self._is_fresh()
        checkpoint = None if is_fresh else self._choose()
        if checkpoint is None:
            execution = self._system.begin(first_starts(rng, self._system.rules.count, mixture))
        else:
            execution = self._resume(checkpoint)
        scheduler = self._scheduler(execution, mixture)
        if checkpoint is not None and rng.random() < SAME_CAST_SHARE:
            scheduler.phases.cast = checkpoint.cast
        phases = FRESH_PHASES if is_fresh and not is_calm else FURTHER_PHASES
        self._run_phases(
            execution, scheduler, rng.choice(SCENES if style in (Style.SCENES, Style.FAILOVERS) else phases)
        )
        self._guidance.steps[style] += self._system.steps - before
        return execution

    def _next_style(self) -> Style:
        shares = self._shares()
        return min(shares, key=lambda one: self._guidance.steps[one] / shares[one])

    def _is_fresh(self) -> bool:
        return self._draw_freshness(self._guidance.executions)

    def _draw_freshness(self, number: int) -> bool:
        """Draw whether the execution with this ``number`` begins in the initial state."""
        share = FRESH_SCENES_SHARE if self._next_style() is Style.SCENES else FRESH_SHARE
        return number % CALM_EVERY == 1 or number <= FRESH_EXECUTIONS or self._rng.random() < share

    def _choose(self) -> Checkpoint | None:
        return self._guidance.coverage.choose(self._rng)

    def _scheduler(self, execution: Execution, mixture: Mixture) -> Scheduler:
        return Scheduler(execution, mixture, self._rng, self._guidance.outputs)

    def _checkpoint(self, execution: Execution, cast: Cast) -> Checkpoint:
        return Checkpoint.of(execution, cast)

    def _shares(self) -> dict[Style, float]:
        system = self._system
        if not system.has_timers:
            return SHARES_WITHOUT_TIMERS
        return BYZANTINE_SHARES if 0 < len(system.byzantine) < system.rules.count else SHARES

    def _run_phases(self, execution: Execution, scheduler: Scheduler, phases: int) -> None:
        state = None
        for _ in range(phases):
            earlier = state
            for advance in (scheduler.inject_faults, scheduler.run_phase):
                state = self._advance(execution, scheduler, advance) or state
            if execution.ending is not None:
                return
            self._on_phase()
            if state == earlier and self._rng.random() < IDLE_END_SHARE:
                return

    def _advance(self, execution: Execution, scheduler: Scheduler, advance: Callable[[], None]) -> AbstractState | None:
        """Call ``advance``. If that has taken moves, keep a checkpoint, and return its abstract state."""
        moves = len(execution.moves)
        advance()
        if execution.ending is None and moves < len(execution.moves) < STEPS_MAX:
            return self._keep(execution, scheduler.phases.cast)
        return None

    def _resume(self, checkpoint: Checkpoint, *, may_trim: bool = True) -> Execution:
        rng = self._rng
        moves = checkpoint.moves
        first = self._system.rules.count
        is_trimmed = may_trim and len(moves) > first and rng.random() < TRIMMED_SHARE
        known = len(moves)
        if is_trimmed:
            known = rng.randrange(first, len(moves))
            moves = moves[:known] + moves[known + rng.choice((1, 2, 3, 6)) :]
        execution = self._system.run(moves, known=known)
        channels = execution.channels
        if channels.has_silent_losses:  # Its losses are no moves.
            kept = {packet[:4] for packet in checkpoint.in_flight}
            channels.forget([packet for packet in channels.in_flight if packet[:4] in kept])
        if is_trimmed and execution.ending is None:
            self._keep(execution, checkpoint.cast)
        return execution

    def _keep(self, execution: Execution, cast: Cast) -> AbstractState:
        """Count the situations that ``execution`` has reached, and return its abstract state."""
        state = self._system.nodes.abstract_state()
        state[WAITING_CLIENTS] = execution.waiting_clients()
        self._guidance.coverage.visit(state, self._checkpoint(execution, cast))
        return state
