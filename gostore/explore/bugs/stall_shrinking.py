"""Shrinks the workload of a stall.

A fair execution sends all requests of its instance, so the counterexample to a goal has them all, however few moves
cause the stall. The search has chosen that workload itself. It may therefore drop the requests that are not needed,
if none of the problem's requests waits for a later one, as a lock's do. The model then has much less to confirm too.
"""

from __future__ import annotations

import sys
from collections import Counter
from collections.abc import Callable, Iterator
from functools import partial
from itertools import filterfalse
from random import Random
from typing import Final, NamedTuple

from gostore.explore.findings import Findings, Violation
from gostore.explore.limits import SearchLimits
from gostore.explore.model.approximations import Cause
from gostore.explore.model.global_state import Budget
from gostore.explore.model.step import StepKind
from gostore.explore.sampling import model_checks
from gostore.explore.sampling.channels import Packet
from gostore.explore.sampling.execution import Execution, Move
from gostore.explore.sampling.fault_sampler import HEALING_STEPS_PER_NODE, FaultSampler
from gostore.explore.sampling.healing import Healing
from gostore.explore.sampling.sampler import Found
from gostore.explore.sampling.session import RandomSession, sampling_budget
from gostore.explore.sampling.shrinking import shrink
from gostore.explore.search_config import Setup, setup_for
from gostore.problems.patience import can_have_deadline

SHRINKING_STEPS: Final = 6_000
"""The number of steps for all attempts to remove moves."""


class _Stem(NamedTuple):
    """The ``moves`` before a stall. The losses of a lossy network are no moves, so ``is_lost`` selects them."""

    moves: list[Move]
    is_lost: Callable[[Packet], bool]

    def after_losses(self, execution: Execution) -> Execution:
        """Let ``execution`` lose those packets, and return it."""
        execution.channels.forget(list(filterfalse(self.is_lost, execution.channels.in_flight)))
        return execution


class _Repetition(FaultSampler):
    """Takes the moves of ``stem``, and yields the stall that follows them."""

    def __init__(self, stem: _Stem, config: Setup, budget: Budget, limits: SearchLimits, rng: Random) -> None:
        super().__init__(config, budget, limits, rng)
        self._stem = stem

    def sample(self) -> Iterator[Found]:
        self._begin()
        execution = self._system.run(self._stem.moves)
        healing = self._heal(self._stem.after_losses(execution), 0)
        moments = [healing.first, healing.last]
        healing.run(model_checks.STEADY_STEPS)
        for goal in healing.missed_goals():
            # A run with random timeouts never repeats, but the model may find a cycle near its beginning.
            if found := self._endless_stall(healing, goal) or self._short_violation(goal, moments):
                yield found


def confirm_with_fewer_requests(sampler: FaultSampler, stall: Healing) -> Violation | None:
    """Return the violation of a goal for a part of the workload of ``stall``, if the model and a replay confirm it."""
    spec = sampler.config.spec
    if (stem := _short_stem(sampler, stall)) is None:
        return None
    moves = stem.moves
    counts = Counter(move.what for move in moves if move.kind is StepKind.REQUEST)
    clients = sorted(counts)
    planned = list((spec.ask or {}).items())
    ask = {planned[client][0]: planned[client][1][: counts[client]] for client in clients}
    moves = [move._replace(what=clients.index(move.what)) if move.kind is StepKind.REQUEST else move for move in moves]
    config = setup_for(spec.replace(ask=ask or None))
    config.parts.work = sampler.config.parts.work  # The limits watch this meter.
    repetition = partial(_Repetition, stem._replace(moves=moves))
    limits = sampler.limits.with_allowance(sys.maxsize)
    if can_have_deadline(spec):
        # The timely runs need time too. They show a frequent stall much sooner than the model confirms a long cycle.
        limits.count_overtime_from_now()

    def attempt() -> list[Findings]:
        session = RandomSession(config, sampling_budget(spec), 0, limits.with_allowance(sys.maxsize), repetition)
        return session.run(lambda session: True)

    findings = config.settled(attempt)[-1]
    unconfirmed = (entry for entry in findings.approximations if entry.cause is Cause.NOT_REPRODUCED)
    sampler.config.observed.approximations.extend(unconfirmed)
    return findings.violation


def _short_stem(sampler: FaultSampler, stall: Healing) -> _Stem | None:
    """Return few moves after which a goal stays false although no further request is sent, or None."""
    system = stall.execution.system

    def stalls(stem: _Stem, execution: Execution) -> bool:
        healing = Healing(stem.after_losses(execution), list(sampler.cycles), 0, requests=0)
        healing.run(HEALING_STEPS_PER_NODE * system.rules.count)
        return bool(healing.missed_goals())

    end_s = sampler.limits.begin_overtime()
    for stem in _stems_of(stall):
        sampler.limits.check_time()
        test = partial(stalls, stem)
        if test(system.run(stem.moves)):
            moves = shrink(system, stem.moves, test, tries_other_endings=False, steps_max=SHRINKING_STEPS, end_s=end_s)
            return stem._replace(moves=moves)
    return None


def _stems_of(stall: Healing) -> Iterator[_Stem]:
    """Yield the beginnings of ``stall`` that may suffice for it, the shortest first."""
    moves = stall.execution.moves
    later = enumerate(moves[stall.first_move :], stall.first_move + 1)
    ends = [stall.first_move, *(end for end, move in later if move.kind is StepKind.REQUEST)]
    arrived = {move.what[:4] for move in moves[stall.first_move :] if move.kind is StepKind.MESSAGE}
    for end in ends:
        yield _Stem(moves[:end], lambda packet: False)
        if stall.execution.channels.has_silent_losses:
            yield _Stem(moves[:end], lambda packet: True)
            yield _Stem(moves[:end], lambda packet: packet[:4] not in arrived)
