"""Shrinks a random execution to a short one that shows the same thing.

Delta debugging (Zeller and Hildebrandt: "Simplifying and isolating failure-inducing input", 2002) removes moves until
no single one can be removed. An execution skips the moves that have become impossible, so a move takes its consequences
with it. Such a minimum is often far from the shortest execution, because one removal needs another change elsewhere.
The shrinker therefore also removes pairs of moves, and tries other endings for the beginning of its best execution.
"""

from __future__ import annotations

import math
import time
from collections import Counter
from collections.abc import Callable, Hashable, Sequence
from itertools import combinations, takewhile
from operator import is_
from random import Random
from typing import Final

from gostore.explore.model.step import StepKind
from gostore.explore.sampling.execution import Execution, Move, System
from gostore.explore.sampling.phases import BASIC_STYLES, Mixture
from gostore.explore.sampling.scheduler import Scheduler

STEPS_MAX: Final = 100_000
"""The number of steps that the removal of single moves may take. A very long execution may keep needless moves."""

POLISHING_STEPS: Final = 3_000
"""The number of further steps for the removal of pairs, and again for other endings."""

OTHER_ENDING_MOVES_MAX: Final = 50
"""The longest execution for which other endings are tried. A longer one would take seconds to shrink again."""

Test = Callable[[Execution], bool]
"""Returns whether an execution shows what the shrinker must preserve. It may continue the execution."""


def shrink(
    system: System,
    moves: Sequence[Move],
    test: Test,
    *,
    tries_other_endings: bool,
    steps_max: int = STEPS_MAX,
    end_s: float = math.inf,
) -> list[Move]:
    """Return the moves of a short execution that passes ``test``, or ``moves`` if even these do not pass it.

    Shrinking ends at the monotonic time ``end_s`` at the latest.
    """
    shrinker = _Shrinker(system, test, steps_max, end_s)
    best = shrinker.reduced(list(moves))
    best = shrinker.without_pairs(best)
    if tries_other_endings and len(best) <= OTHER_ENDING_MOVES_MAX:
        return shrinker.with_other_ending(best)
    return best


class _Shrinker:
    """The attempts to shrink one execution. The first moves, which start the nodes, always stay."""

    def __init__(self, system: System, test: Test, steps_max: int, end_s: float) -> None:
        self._end_s = end_s
        self._system = system
        self._test = test
        self._first = system.rules.count
        self._end = system.steps + steps_max

    def _is_over(self) -> bool:
        return self._system.steps >= self._end or time.monotonic() > self._end_s

    def _tried(self, moves: list[Move], candidate: list[Move]) -> list[Move]:
        """Return the moves of ``candidate`` that happen, if they pass the test and are no more than ``moves``."""
        if self._is_over():
            return moves
        self._system.rules.nodes.work.check()  # An interrupt may be waiting.
        unchanged = sum(1 for _ in takewhile(bool, map(is_, moves, candidate)))
        execution = self._system.run(candidate, known=min(unchanged, len(moves) - 1))
        taken = execution.moves[:]
        return taken if len(taken) <= len(moves) and self._test(execution) else moves

    def reduced(self, moves: list[Move]) -> list[Move]:
        """Remove nodes' moves, runs of moves and crashes during saves, until nothing can be removed."""
        first = self._first
        length = len(moves) + 1
        while len(moves) < length:
            length = len(moves)
            for node in range(first):
                moves = self._tried(moves, moves[:first] + [move for move in moves[first:] if move.node != node])
            size = max((len(moves) - first) // 2, 1)
            while size:
                for index in reversed(range(first, len(moves), size)):
                    if index < len(moves):
                        moves = self._tried(moves, moves[:index] + moves[index + size :])
                size //= 2
            for index in reversed(range(len(moves))):
                if index < len(moves) and (simple := _simplified(moves[index])) != moves[index]:
                    moves = self._tried(moves, [*moves[:index], simple, *moves[index + 1 :]])
        return moves

    def without_pairs(self, moves: list[Move]) -> list[Move]:
        """Remove two moves at once, such as the timeouts by which two nodes keep up with each other."""
        end = self._system.steps + POLISHING_STEPS
        pairs = self._pairs(moves)
        while pairs and self._system.steps < end and not self._is_over():
            removed = pairs.pop()
            shorter = self._tried(moves, [move for index, move in enumerate(moves) if index not in removed])
            if len(shorter) < len(moves):
                moves = self.reduced(shorter)
                pairs = self._pairs(moves)
        return moves

    def _pairs(self, moves: list[Move]) -> list[tuple[int, int]]:
        """Return the pairs of indexes to try. Those of two moves of the same kind are the last, and are tried first."""
        pairs = combinations(range(self._first, len(moves)), 2)
        return sorted(pairs, key=lambda pair: moves[pair[0]].kind is moves[pair[1]].kind)

    def with_other_ending(self, moves: list[Move]) -> list[Move]:
        """Continue beginnings of ``moves`` at random, and return the shortest execution that can be made of those."""
        system = self._system
        rng = Random(0)
        outputs: Counter[Hashable] = Counter()
        end = system.steps + min(POLISHING_STEPS, 20 * len(moves) ** 2)
        while system.steps < end and len(moves) > self._first + 1 and not self._is_over():
            system.rules.nodes.work.check()
            execution = system.run(moves[: rng.randrange(self._first, len(moves))])
            scheduler = Scheduler(execution, Mixture.drawn(rng, rng.choice(BASIC_STYLES)), rng, outputs)
            for _ in range(4):
                if len(execution.moves) < 2 * len(moves):
                    scheduler.inject_faults()
                    scheduler.run_phase()
            if self._test(execution):
                moves = min(self.reduced(execution.moves), moves, key=len)
        return moves


def _simplified(move: Move) -> Move:
    """Return ``move`` without a crash during its saves, and without a duplicate that stays in flight."""
    return move._replace(kind=StepKind.MESSAGE if move.kind is StepKind.DOUBLE else move.kind, cut=0)
