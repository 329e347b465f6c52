"""Checks causal consistency, and infers the order that sequential consistency forces on a history.

The *causal order* is the transitive closure of session order and reads-from. It must have no cycle, and a read must not
miss an update that causally precedes it, unless the read's overwrite has replaced that update. Textbooks and systems
differ in how they order concurrent updates, so a history is causal if it fits one of the two standard variants:

* *Causal memory* (Ahamad et al., Distributed Computing 1995): each client sees one order of all updates that extends
  the causal order. Different clients may see different orders.
* *Causal convergence* (Lloyd et al., "COPS", SOSP 2011): all clients apply the updates in their causal past in the same
  order, as with last-writer-wins.

Both are decided by adding the forced orderings to the causal order and looking for a cycle (Bouajjani, Enea, Guerraoui
and Hamza, "On verifying causal consistency", POPL 2017). Sets of operations are bit masks.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator
from copy import copy
from itertools import accumulate, pairwise
from typing import Final

from gostore.check.consistency.counter_sums import prefix_choices
from gostore.check.consistency.reads_from import Assignment, Explanation, Read, ReadsFrom, has_assignment
from gostore.check.consistency.sessions import OutOfStepsError

OPERATIONS_MAX: Final = 20_000
"""The most operations whose order is inferred. For n operations that takes about n * n / 4 bytes."""


def mask_of(indices: Iterable[int]) -> int:
    """Return the bit mask of a set of indices."""
    mask = 0
    for index in indices:
        mask |= 1 << index
    return mask


class ForcedOrder:
    """A partial order of the operations that every explanation of a history must respect, at first the causal order.

    ``before[i]`` holds the operations that precede operation ``i``, as of the latest call of :meth:`close`. Raises
    :class:`OutOfStepsError` beyond :data:`OPERATIONS_MAX`.
    """

    def __init__(self, found: ReadsFrom, assignment: Assignment) -> None:
        if len(found.entries) > OPERATIONS_MAX:
            raise OutOfStepsError(f"this check is limited to {OPERATIONS_MAX:,} operations; check a shorter run")
        self._found = found
        self._assignment = assignment
        self.before: list[int] = []
        self._sorted: list[int] = []
        self._direct = [set() if entry.previous is None else {entry.previous} for entry in found.entries]
        self._seen = {read: mask_of(explanation.seen) for read, explanation in assignment.items()}
        happened = mask_of(index for index in found.updates if found.entries[index].required)
        for read, explanation in assignment.items():
            self._direct[read.entry].update(explanation.seen)
            happened |= self._seen[read]
        self.updates = {cell: mask_of(cell.updates) & happened for cell in found.cells.values() if cell.reads}
        """The updates of each cell that have certainly taken effect."""

    def close(self) -> bool:
        """Compute :attr:`before`. Return False if the order has a cycle."""
        count = len(self._direct)
        self._found.steps.spend(count + sum(map(len, self._direct)) // 32)
        successors: list[list[int]] = [[] for _ in range(count)]
        for index, direct in enumerate(self._direct):
            for earlier in direct:
                successors[earlier].append(index)
        waits = [len(direct) for direct in self._direct]
        self.before = [0] * count
        # Kahn's topological sort: the list grows during the loop, by each entry whose predecessors are all in it.
        self._sorted = [index for index in range(count) if not waits[index]]
        for index in self._sorted:
            passed = self.before[index] | 1 << index
            for later in successors[index]:
                self.before[later] |= passed
                waits[later] -= 1
                if not waits[later]:
                    self._sorted.append(later)
        return len(self._sorted) == count

    def fork(self) -> ForcedOrder:
        """Return a copy that can be extended independently."""
        other = copy(self)
        other._direct = [set(direct) for direct in self._direct]
        return other

    def order_updates(self, reads: Iterable[Read]) -> int | None:
        """Add the orderings of updates that ``reads`` reveal, and return their number.

        Return None if a read misses a preceding update that nothing can have overwritten.
        """
        before = self.before
        added = 0
        for read in reads:
            seen, base, ordered = self._assignment[read]
            missed = self.updates[read.cell] & before[read.entry] & ~self._seen[read]
            if base is None and missed:
                return None
            missed &= ~before[base or 0]
            while base is not None and missed:
                latest = missed.bit_length() - 1
                self._direct[base].add(latest)
                missed &= ~(before[latest] | 1 << latest)
                added += 1
            if ordered:
                for earlier, later in pairwise(seen):
                    if not before[later] >> earlier & 1:
                        self._direct[later].add(earlier)
                        added += 1
        return added

    def order_reads(self) -> int:
        """Put each read before the updates that it lacks although they follow its overwrite. Return their number."""
        after = [0] * len(self._direct)
        added = 0
        for index in reversed(self._sorted):
            for earlier in self._direct[index]:
                after[earlier] |= after[index] | 1 << index
        for read, (_, base, _) in self._assignment.items():
            lacking = self.updates[read.cell] & ~(self._seen[read] | after[read.entry] | 1 << read.entry)
            lacking &= -1 if base is None else after[base]
            while lacking:
                earliest = (lacking & -lacking).bit_length() - 1
                self._direct[earliest].add(read.entry)
                lacking &= ~(after[earliest] | 1 << earliest)
                added += 1
        return added

    def saturate(self, reads: list[Read], *, is_global: bool = False) -> bool:
        """Extend a closed order until ``reads`` force nothing new. Return False if they contradict each other.

        ``is_global`` demands one order of all reads and updates, as sequential consistency does.
        """
        while True:  # each round adds an ordering, and close() charges the step budget
            added = self.order_reads() if is_global else 0
            if (updates := self.order_updates(reads)) is None:
                return False
            if not added + updates:
                return True
            if not self.close():
                return False


def causal_variant(found: ReadsFrom) -> str:
    """Return the name of a variant of causal consistency that a history satisfies, or "" if it is not causal."""
    search = _CausalSearch(found)
    if has_assignment(found.reads, search.converges, search.explanations):
        return "causal convergence"
    has_order = any(read.total is None for read in found.reads)
    return "causal memory" if has_order and has_assignment(found.reads, search.is_memory, search.explanations) else ""


class _CausalSearch:
    """Judges assignments of explanations to reads by the two variants of causal consistency."""

    def __init__(self, found: ReadsFrom) -> None:
        self._found = found
        self._order = ForcedOrder(found, {})
        """The order of the assignment that was judged last."""

    def converges(self, assignment: Assignment) -> bool:
        order = self._order = ForcedOrder(self._found, assignment)
        if not order.close() or (added := order.order_updates(assignment)) is None:
            return False
        return not added or order.close()

    def is_memory(self, assignment: Assignment) -> bool:
        order = self._order = ForcedOrder(self._found, assignment)
        by_client: dict[int | str, list[Read]] = defaultdict(list)
        for read in assignment:
            by_client[self._found.entries[read.entry].operation.process].append(read)
        self._found.steps.spend(len(by_client) * len(self._found.entries) // 8)
        return order.close() and all(order.fork().saturate(reads) for reads in by_client.values())

    def explanations(self, read: Read) -> Iterable[Explanation]:
        """Return the explanations of a read, the likely ones first: the latest updates before its return."""
        if read.total is not None:
            return sorted(self._sums(read, read.total), key=lambda explanation: explanation.seen[::-1])
        if read.cell.additions:
            return read.explanations()
        entries = self._found.entries
        returned = entries[read.entry].operation.returned or 0

        def distance(explanation: Explanation) -> tuple[bool, int]:
            invoked = -1 if explanation.base is None else entries[explanation.base].operation.invoked
            return invoked > returned, abs(returned - invoked)

        return sorted(read.explanations(), key=distance)

    def _sums(self, read: Read, total: int) -> Iterator[Explanation]:
        """Yield the explanations of a counter's read: its causal past plus a prefix of each client's additions."""
        found = self._found
        past = self._order.before[read.entry] & self._order.updates[read.cell]
        reader = found.entries[read.entry].operation.process
        known = [index for index in read.cell.updates if past >> index & 1]
        chains: dict[tuple[int | str, int | None], list[int]] = defaultdict(list)
        for index in read.cell.updates:
            client = found.entries[index].operation.process
            is_required = found.entries[index].required
            if not past >> index & 1 and not (client == reader and index >= read.entry):
                chains[client, None if is_required else index].append(index)
        groups = [
            [*accumulate((found.updates[index].value for index in chain), initial=0)] for chain in chains.values()
        ]
        for lengths in prefix_choices(groups, total - sum(found.updates[index].value for index in known), found.steps):
            taken = [index for chain, length in zip(chains.values(), lengths, strict=True) for index in chain[:length]]
            found.steps.spend(1 + (len(known) + len(taken)) // 32)
            yield Explanation(tuple(sorted(known + taken)), ordered=False)
