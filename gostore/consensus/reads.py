"""The reads at one replica: those that wait for an index, and those that wait until it is applied. Pure.

A follower asks its leader once for all reads that arrived in one turn of the loop. If the answer does not come in time,
or the leader was deposed, the reads fail. They had no effect, so the clients repeat them.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Iterable

from gostore.consensus.ready import ReadState
from gostore.core.ports import Rng


class ReadIndexQueue:
    """``contexts`` are the driver's names for its reads."""

    def __init__(self, reads_max: int, timeout_s: float, rng: Rng) -> None:
        self._reads_max = reads_max
        self._timeout_s = timeout_s
        self._confirmed: deque[tuple[int, int]] = deque()  # (context, index) to be applied
        self._failed: list[int] = []
        self.new: list[int] = []  # contexts for the next request
        self.asked: dict[int, tuple[list[int], float]] = {}  # number -> (contexts, until)
        # Never the number of an earlier life: an answer to that one would be too old.
        self._number = rng.getrandbits(60)

    @property
    def deadline_s(self) -> float:
        return min((until_s for _, until_s in self.asked.values()), default=math.inf)

    @property
    def full(self) -> bool:
        """Whether the limit of reads that wait for the state machine is reached."""
        return len(self._confirmed) >= self._reads_max

    def add(self, context: int) -> bool:
        """Queue a read for the leader. Returns False when the queue is full."""
        if len(self.new) + sum(len(contexts) for contexts, _ in self.asked.values()) >= self._reads_max:
            return False
        self.new.append(context)
        return True

    def ask(self, now_s: float) -> int | None:
        """The number of the request that covers all reads added since the last one; None if there are none."""
        if not self.new:
            return None
        self._number += 1
        self.asked[self._number] = (self.new, now_s + self._timeout_s)
        self.new = []
        return self._number

    def answered(self, number: int, index: int | None) -> None:
        """The leader has answered with its commit index, or with None because it no longer leads."""
        contexts, _ = self.asked.pop(number, ([], 0.0))
        if index is None:
            self._failed += contexts
        else:
            self.confirm((context, index) for context in contexts)

    def confirm(self, reads: Iterable[tuple[int, int]]) -> None:
        """These contexts have their indices."""
        self._confirmed.extend(reads)

    def fail(self, contexts: Iterable[int]) -> None:
        self._failed += contexts

    def expire(self, now_s: float) -> None:
        for number, (_, until_s) in list(self.asked.items()):
            if now_s >= until_s:
                self._failed += self.asked.pop(number)[0]

    def forget(self) -> None:
        """The leader that was asked no longer leads: fail all reads that wait for it."""
        self._failed += self.new
        for contexts, _ in self.asked.values():
            self._failed += contexts
        self.new = []
        self.asked.clear()

    def answerable(self, applied: int) -> bool:
        """Whether :meth:`take` would give anything."""
        return bool(self._failed or (self._confirmed and self._confirmed[0][1] <= applied))

    def take(self, applied: int) -> tuple[ReadState, ...]:
        """Remove and return the reads that can be answered when entries up to ``applied`` are applied."""
        if not (self._confirmed or self._failed):
            return ()
        found = [ReadState(context, None) for context in self._failed]
        self._failed = []
        while self._confirmed and self._confirmed[0][1] <= applied:
            found.append(ReadState(*self._confirmed.popleft()))
        return tuple(found)
