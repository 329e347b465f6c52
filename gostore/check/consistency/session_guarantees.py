"""Checks read-your-writes and monotonic reads (Terry et al., "Session guarantees for weakly consistent replicated
data", PDIS 1994).

A read returns the result of applying some updates, its *visible* ones, in some order. A client's own later updates are
not visible. If two visible updates come from one client and one of them is an overwrite, they keep that client's order.

* *Read-your-writes*: the client's own completed updates are visible to each of its reads.
* *Monotonic reads*: what is visible to a read is visible, in the same order, to the client's later reads.

Both are checked for each client and cell separately.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from graphlib import CycleError, TopologicalSorter
from itertools import pairwise

from gostore.check.consistency.counter_sums import multiples, prefix_choices
from gostore.check.consistency.reads_from import Assignment, Explanation, Read, ReadsFrom, has_assignment

Observation = tuple[Read, Explanation, Iterable[int]]
"""A read with its explanation, and the updates that must be visible to it."""


def reads_own_writes(found: ReadsFrom) -> bool:
    """Return whether a history satisfies read-your-writes."""
    for reads, own in _sessions(found):
        if reads[0].total is not None:
            if not _CounterSession(found, reads, own).includes_own():
                return False
            continue
        visible: list[int] = []
        later = [index for index in reversed(own) if found.entries[index].required]
        for read in reads:
            while later and later[-1] < read.entry:
                if found.updates[later[-1]].overwrites:
                    visible.clear()  # the client's earlier updates precede this one in every order
                visible.append(later.pop())
            explanations = read.explanations() if read.only is None else [read.only]
            if not any(_has_order(found, [(read, explanation, visible)]) for explanation in explanations):
                return False
    return True


def reads_monotonically(found: ReadsFrom) -> bool:
    """Return whether a history satisfies monotonic reads."""

    def is_consistent(assignment: Assignment) -> bool:
        reads = sorted(assignment, key=lambda read: read.entry)
        # Older updates were overwritten by the previous read's base, or that read includes them.
        before = [(), *(assignment[read].seen for read in reads)]
        return _has_order(found, [(read, assignment[read], seen) for read, seen in zip(reads, before, strict=False)])

    return all(
        has_assignment(reads, is_consistent) if reads[0].total is None else _CounterSession(found, reads, own).grows()
        for reads, own in _sessions(found)
    )


def _sessions(found: ReadsFrom) -> Iterator[tuple[list[Read], list[int]]]:
    """Yield the reads and the updates of each client that has read a cell."""
    for cell in found.cells.values():
        reads: dict[int | str, list[Read]] = defaultdict(list)
        updates: dict[int | str, list[int]] = defaultdict(list)
        for read in cell.reads:
            reads[found.entries[read.entry].operation.process].append(read)
        for index in cell.updates:
            updates[found.entries[index].operation.process].append(index)
        yield from ((own, updates[client]) for client, own in reads.items())


def _has_order(found: ReadsFrom, observations: Sequence[Observation]) -> bool:
    """Return whether one order of a cell's updates explains these reads of one client."""
    entries = found.entries
    found.steps.spend(len(observations))
    before: dict[int, set[int]] = defaultdict(set)
    visible: set[int] = set()
    for read, (seen, base, ordered), due in observations:
        client = entries[read.entry].operation.process
        overwritten = set(due).difference(seen)
        if any(index >= read.entry and entries[index].operation.process == client for index in seen):
            return False
        if base is not None:
            before[base] |= overwritten
        elif overwritten:
            return False
        if ordered:
            for earlier, later in pairwise(seen):
                before[later].add(earlier)
        visible.update(seen, overwritten)
    if not before:
        return True
    # For each client: its latest completed overwrite, followed by its completed additions since then.
    recent: dict[int | str, list[int]] = defaultdict(list)
    for index in sorted(visible):
        own = recent[entries[index].operation.process]
        overwrites = found.updates[index].overwrites
        before[index].update(own if overwrites else [first for first in own[:1] if found.updates[first].overwrites])
        if entries[index].completed:
            if overwrites:
                own.clear()
            own.append(index)
    try:
        TopologicalSorter(before).prepare()
    except CycleError:
        return False
    return True


class _CounterSession:
    """One client's reads of a counter. Additions commute, so only the number of visible ones per amount matters."""

    def __init__(self, found: ReadsFrom, reads: Sequence[Read], own: Sequence[int]) -> None:
        self._steps = found.steps
        self._amounts = list(reads[0].cell.additions)
        self._totals = [read.total or 0 for read in reads]
        available = Counter({amount: len(indices) for amount, indices in reads[0].cell.additions.items()})
        available.subtract(found.updates[index].value for index in own)
        completed: Counter[int] = Counter()
        self._available: list[list[int]] = []
        """For each read and amount, the number of additions that may be visible."""
        self._own: list[list[int]] = []
        """For each read and amount, the number of additions that the client has completed before."""
        later = list(reversed(own))
        for read in reads:
            while later and later[-1] < read.entry:
                index = later.pop()
                available[found.updates[index].value] += 1
                completed[found.updates[index].value] += found.entries[index].required
            self._steps.spend(1 + len(self._amounts) // 16)
            self._available.append([available[amount] for amount in self._amounts])
            self._own.append([completed[amount] for amount in self._amounts])

    def _further(self, number: int, visible: Sequence[int], total: int) -> Iterator[tuple[int, ...]]:
        """Yield the additions beyond ``visible`` that the read ``number`` may see, and that add up to ``total``."""
        limits = zip(self._amounts, self._available[number], visible, strict=True)
        return prefix_choices([multiples(amount, most - taken) for amount, most, taken in limits], total, self._steps)

    def _extensions(self, number: int, visible: Sequence[int]) -> Iterator[tuple[int, ...]]:
        """Yield the supersets of the additions ``visible`` that explain the read ``number``."""
        rest = self._totals[number] - sum(map(int.__mul__, self._amounts, visible))
        return (tuple(map(int.__add__, visible, more)) for more in self._further(number, visible, rest))

    def includes_own(self) -> bool:
        """Return whether each read can include the client's own earlier additions."""
        return all(next(self._extensions(number, own), None) is not None for number, own in enumerate(self._own))

    def grows(self) -> bool:
        """Return whether each read can include all additions that the previous one includes."""
        nothing = (0,) * len(self._amounts)
        for number, (earlier, total) in enumerate(pairwise([0, *self._totals])):  # most violations need no search
            if any(next(self._further(number, nothing, rest), None) is None for rest in (total, total - earlier)):
                return False
        visited: set[tuple[int, tuple[int, ...]]] = set()
        stack = [self._extensions(0, nothing)]
        while stack:
            if (visible := next(stack[-1], None)) is None:
                stack.pop()
            elif len(stack) == len(self._totals):
                return True
            elif (len(stack), visible) not in visited:
                visited.add((len(stack), visible))
                stack.append(self._extensions(len(stack), visible))
        return False
