"""Shrinks the workload of a stall.

A fair execution sends all requests of its instance, so the counterexample to a goal has them all, however few moves
cause the stall. The search has chosen that workload itself. It may therefore drop the requests that are not needed,
if none of the problem's requests waits for a later one, as a lock's do. The model then has much less to confirm too.
"""

from __future__ import annotations

import sys
from collections import Counter
from collections.abc import Iterator
from functools import partial
from random import Random
from typing import Final

from gostore.explore.findings import Findings, Violation
from gostore.explore.limits import SearchLimits
from gostore.explore.model.global_state import Budget
from gostore.explore.model.step import StepKind
from gostore.explore.sampling import model_checks
from gostore.explore.sampling.execution import Execution, Move
from gostore.explore.sampling.fault_sampler import HEALING_STEPS_PER_NODE, FaultSampler
from gostore.explore.sampling.healing import Healing
from gostore.explore.sampling.sampler import Found
from gostore.explore.sampling.session import RandomSession, sampling_budget
from gostore.explore.sampling.shrinking import shrink
from gostore.explore.search_config import Setup, setup_for

SHRINKING_STEPS: Final = 6_000
"""The number of steps for all attempts to remove moves."""


class _Repetition(FaultSampler):
    """Takes ``moves``, and yields the stall that follows them."""

    def __init__(self, moves: list[Move], config: Setup, budget: Budget, limits: SearchLimits, rng: Random) -> None:
        super().__init__(config, budget, limits, rng)
        self._moves = moves

    def sample(self) -> Iterator[Found]:
        self._begin()
        healing = self._heal(self._system.run(self._moves), 0)
        moments = [healing.first, healing.last]
        healing.run(model_checks.STEADY_STEPS)
        for goal in healing.missed_goals():
            # A run with random timeouts never repeats, but the model may find a cycle near its beginning.
            if found := self._endless_stall(healing, goal) or self._short_violation(goal, moments):
                yield found


def confirm_with_fewer_requests(sampler: FaultSampler, stall: Healing) -> Violation | None:
    """Return the violation of a goal for a part of the workload of ``stall``, if the model and a replay confirm it."""
    spec = sampler.config.spec
    moves = _needed_moves(sampler, stall)
    counts = Counter(move.what for move in moves if move.kind is StepKind.REQUEST)
    clients = sorted(counts)
    planned = list((spec.ask or {}).items())
    ask = {planned[client][0]: planned[client][1][: counts[client]] for client in clients}
    moves = [move._replace(what=clients.index(move.what)) if move.kind is StepKind.REQUEST else move for move in moves]
    config = setup_for(spec.replace(ask=ask or None))

    def attempt() -> list[Findings]:
        session = RandomSession(
            config, sampling_budget(spec), 0, sampler.limits.with_allowance(sys.maxsize), partial(_Repetition, moves)
        )
        return session.run(lambda session: True)

    return config.settled(attempt)[-1].violation


def _needed_moves(sampler: FaultSampler, stall: Healing) -> list[Move]:
    """Return few moves after which a goal stays false although no further request is sent."""
    system = stall.execution.system

    def stalls(execution: Execution) -> bool:
        healing = Healing(execution, list(sampler.cycles), 0, requests=0)
        healing.run(HEALING_STEPS_PER_NODE * system.rules.count)
        return bool(healing.missed_goals())

    moves = stall.execution.moves
    later = enumerate(moves[stall.first_move :], stall.first_move + 1)
    ends = [stall.first_move, *(end for end, move in later if move.kind is StepKind.REQUEST)]
    end = next((end for end in ends if stalls(system.run(moves[:end]))), ends[-1])
    end_s = sampler.limits.begin_overtime()
    return shrink(system, moves[:end], stalls, tries_other_endings=False, steps_max=SHRINKING_STEPS, end_s=end_s)
