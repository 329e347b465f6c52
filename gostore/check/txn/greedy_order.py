"""Find a serial order of register transactions quickly, by executing them greedily and backtracking on deadlock.

Theory of operation
-------------------
A transaction can be executed when all its required predecessors have been executed, and when the values that it
overwrites have been read by all their readers. Among the executable transactions, the one that returned first goes
next. In most histories, that is the order in which they really took effect.

If all remaining transactions wait for each other, some value was written too early. The algorithm then uses
*dependency-directed backtracking* (Zabih and McAllester, "Non-Deterministic Lisp with Dependency-Directed
Backtracking", AAAI 1987). The wait-for cycle shows which transaction was executed too early. That transaction and all
later ones are undone, and the ordering constraint that was learned is kept. Here is an example, in the order in which
the transactions returned::

    A: write x = 1      B: write x = 2      C: read x = 2, write y = 1      D: read x = 1, read y = 1

A is executed first. D waits for C, C waits for B, and B waits for D, which has not read x = 1 yet. So A was too early,
and B must precede A. A is undone, and now B, C, A, D can be executed.
"""

from __future__ import annotations

import heapq
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Callable
from typing import Final

from gostore.check.models import FrozenValue
from gostore.check.txn.dependency_graph import real_time
from gostore.check.txn.reads_from import ReadsFrom, return_position, show

NOTHING_BUSY: Final = object()

Order = list[dict[int, str]]
"""Ordering constraints: for each transaction index, the transactions that must follow it, each with the reason."""


def reads_from_order(found: ReadsFrom) -> Order:
    """Return the ordering constraints that put every writer before the transactions that read from it."""
    after: Order = [{} for _ in found.txns]
    for (key, writer), readers in found.readers.items():
        for reader in readers:
            if writer is not None:
                after[writer][reader] = f"{found.txns[reader].name} read its write of {show(key)}"
    return after


def real_time_order(found: ReadsFrom) -> Order:
    """Return the constraints of :func:`reads_from_order` plus real-time order, and the write order that time
    implies.
    """
    after = reads_from_order(found)
    for source, target in real_time(found.txns):
        after[source].setdefault(target, "")
    for key, writers in found.writers.items():
        groups = []
        for writer in writers:
            group = [writer, *found.readers.get((key, writer), ())]
            first = min(return_position(found.txns[number]) for number in group)
            groups.append((first, max(found.txns[number].invoked for number in group), writer))
        groups.sort()
        for index, (_, last, writer) in enumerate(groups):
            for before in range(min(index, bisect_left(groups, (last,))) - 1, -1, -1):
                after[groups[before][2]].setdefault(writer, "")
                if before and groups[before - 1][0] < groups[before][1]:
                    break
    return after


class GreedyOrderSearch:
    """One attempt to find a serial order by greedy execution with backtracking.

    ``after`` lists, for each transaction, those that must follow it. ``spend`` is called with the steps used.
    """

    def __init__(self, found: ReadsFrom, after: Order, spend: Callable[[int], None]) -> None:
        self._sources = found
        self._after = [set(targets) for targets in after]
        self._before: list[set[int]] = [set() for _ in after]
        for source, targets in enumerate(after):
            for target in targets:
                self._before[target].add(source)
        self._spend = spend
        self._missing = [len(sources) for sources in self._before]
        """For each transaction, the number of its required predecessors that have not been executed yet."""
        self._unread = {version: len(readers) for version, readers in found.readers.items()}
        """For each (register, writer), the number of transactions that have yet to read that value."""
        self._writer: dict[FrozenValue, int | None] = {}
        """For each register, the transaction that wrote its current value."""
        self._executed: list[tuple[int, dict[FrozenValue, int | None]]] = []
        """The executed transactions in order, each with the previous writers of its registers, for undoing it."""
        self._position: dict[int, int] = {}
        """Maps each executed transaction to its index in the execution order."""
        self._ready: list[tuple[int, int]] = []
        """A heap of the transactions that are ready to execute: read-only ones first, then by return position."""
        self._in_ready = bytearray(len(after))
        self._blocked: dict[FrozenValue, list[tuple[int, int]]] = defaultdict(list)
        """For each register, the transactions that wait to overwrite it until its current value has been read."""
        self._learned: list[tuple[int, int]] = []
        """The learned constraints, as pairs in which the first transaction must precede the second."""
        self._choices: list[tuple[list[tuple[int, int]], int]] = []
        """The backtracking stack: the untried constraints of each choice, and how many were learned before it."""

    def run(self) -> bool:
        """Return whether greedy execution found a serial order of all transactions.

        False means only that this attempt failed.
        """
        for number in range(len(self._after)):
            self._push(number)
        while len(self._executed) < len(self._after):
            if not self._ready and not self._resolve():
                return False
            while self._ready:
                number = heapq.heappop(self._ready)[1]
                self._in_ready[number] = False
                self._spend(1)
                if number not in self._position and not self._missing[number]:
                    self._try(number)
        return True

    def _push(self, number: int) -> None:
        if not self._missing[number] and not self._in_ready[number] and number not in self._position:
            self._in_ready[number] = True
            heapq.heappush(self._ready, self._entry(number))

    def _entry(self, number: int) -> tuple[int, int]:
        txn = self._sources.txns[number]
        return (return_position(txn) if txn.writes else -1, number)

    def _busy(self, number: int) -> FrozenValue:
        """Return a register that the transaction cannot write yet, as others must first read its current value.

        The result is :data:`NOTHING_BUSY` if there is no such register.
        """
        for key in self._sources.txns[number].writes:
            value = self._writer.get(key)
            own = self._sources.source.get((number, key), NOTHING_BUSY) == value
            if self._unread.get((key, value), 0) > own:
                return key
        return NOTHING_BUSY

    def _try(self, number: int) -> None:
        key = self._busy(number)
        txn = self._sources.txns[number]
        if key is not NOTHING_BUSY:
            heapq.heappush(self._blocked[key], self._entry(number))
            for other in txn.writes:
                if other != key:
                    self._wake(other)
            return
        self._position[number] = len(self._executed)
        self._executed.append((number, {key: self._writer.get(key) for key in txn.writes}))
        self._read(number, -1)
        self._writer.update(dict.fromkeys(txn.writes, number))
        for key in {**txn.reads, **txn.writes}:
            self._release(key)
        for target in self._after[number]:
            self._missing[target] -= 1
            self._push(target)

    def _read(self, number: int, change: int) -> None:
        for key in self._sources.txns[number].reads:
            if (number, key) in self._sources.source:
                self._unread[key, self._sources.source[number, key]] += change

    def _release(self, key: FrozenValue) -> None:
        """In the search for a serial order, requeue transactions that a use of this register may have unblocked."""
        value = self._writer.get(key)
        if self._unread.get((key, value), 0) == 1:  # the last reader may be the one that replaces the value
            for reader in self._sources.readers[key, value]:
                self._push(reader)
        self._wake(key)

    def _wake(self, key: FrozenValue) -> None:
        """Requeue the next transaction that waits to write the register, if its current value has no readers left."""
        if not self._unread.get((key, self._writer.get(key)), 0):
            while self._blocked[key]:
                number = heapq.heappop(self._blocked[key])[1]
                if number not in self._position and not self._missing[number]:
                    self._push(number)
                    return

    def _resolve(self) -> bool:
        """Undo a premature write when the search for a serial order is deadlocked. Return False if no choice is left.

        The wait-for cycle is found by following the waits from any remaining transaction until one repeats.
        """
        number = next(number for number in range(len(self._after)) if number not in self._position)
        path: dict[int, tuple[int | None, int] | None] = {}
        while number not in path:
            self._spend(1)
            if self._missing[number]:
                path[number] = None
                number = next(other for other in self._before[number] if other not in self._position)
                continue
            key = self._busy(number)
            if key is NOTHING_BUSY:
                self._push(number)
                return True
            writer = self._writer.get(key)
            path[number] = (writer, number)
            number = next(
                other for other in self._sources.readers[key, writer] if other not in self._position and other != number
            )
        cycle = list(path)[list(path).index(number) :]
        choices = [(late, early) for other in cycle for early, late in [path[other] or (None, 0)] if early is not None]
        if choices:
            choices.sort(key=lambda choice: self._position[choice[1]])
            return self._choose(choices)
        while self._choices:  # an earlier choice was wrong
            choices, learned = self._choices.pop()
            while len(self._learned) > learned:
                self._forget(*self._learned.pop())
            if choices:
                return self._choose(choices)
        return False

    def _choose(self, choices: list[tuple[int, int]]) -> bool:
        """Require the last pair of transactions in ``choices`` to run in that order, and return True.

        The other pairs are kept as alternatives for backtracking.
        """
        first, second = choices.pop()
        self._choices.append((choices, len(self._learned)))
        if second in self._position:
            self._take_back(self._position[second])
        if second not in self._after[first]:
            self._learned.append((first, second))
            self._after[first].add(second)
            self._before[second].add(first)
            self._missing[second] += first not in self._position
        return True

    def _forget(self, first: int, second: int) -> None:
        self._after[first].remove(second)
        self._before[second].remove(first)
        if first not in self._position:
            self._missing[second] -= 1
            self._push(second)

    def _take_back(self, position: int) -> None:
        undone = []
        keys: dict[FrozenValue, None] = {}
        while len(self._executed) > position:
            number, replaced = self._executed.pop()
            undone.append(number)
            del self._position[number]
            self._writer.update(replaced)
            self._read(number, 1)
            for target in self._after[number]:
                self._missing[target] += 1
            keys |= dict.fromkeys((*self._sources.txns[number].reads, *replaced))
        self._spend(len(undone))
        for number in undone:
            self._push(number)
        for key in keys:
            self._release(key)
