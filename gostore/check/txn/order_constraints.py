"""Infer the ordering constraints between register transactions, and search the serial orders that satisfy them.

Suppose that a transaction R reads a register from the writer W. Any other writer of that register that precedes R must
also precede W, and any that follows W must also follow R (Biswas and Enea, "On the complexity of checking transactional
consistency", OOPSLA 2019; Tan et al., "Cobra", OSDI 2020). If these rules lead to a cycle, there is no serial order.
"""

from __future__ import annotations

from collections.abc import Callable

from gostore.check.models import FrozenValue
from gostore.check.txn.cycles import Edge, components, shortest_path
from gostore.check.txn.dependency_graph import real_time
from gostore.check.txn.greedy_order import Order, reads_from_order
from gostore.check.txn.reads_from import ReadsFrom, show


class OrderConstraints:
    """The ordering constraints that every serial order of the transactions must satisfy, inferred to a fixed point.

    ``after`` holds the constraints. ``cycle`` is non-empty if they contradict each other. Sets of transactions are
    represented as bit masks.
    """

    def __init__(self, found: ReadsFrom, *, strict: bool, spend: Callable[[int], None]) -> None:
        self.found = found
        self._names = [txn.name for txn in found.txns]
        self.after = reads_from_order(found)
        self.cycle: list[Edge] = []
        self._spend = spend
        if strict:
            for source, target in real_time(found.txns):
                self.after[source].setdefault(target, "it returned before the next transaction was invoked")
        while self._close() and self._extend():
            pass

    def _close(self) -> bool:
        """Compute the transitive predecessors and successors of each transaction. Return False if there is a cycle."""
        count = len(self.after)
        waits = [0] * count
        for targets in self.after:
            for target in targets:
                waits[target] += 1
        order = [number for number in range(count) if not waits[number]]
        self._before = [0] * count
        self._behind = [0] * count
        for number in order:
            passed = self._before[number] | 1 << number
            for target in self.after[number]:
                self._before[target] |= passed
                waits[target] -= 1
                if not waits[target]:
                    order.append(target)
        if len(order) < count:
            self._find_cycle()
            return False
        for number in reversed(order):
            for target in self.after[number]:
                self._behind[number] |= self._behind[target] | 1 << target
        self._spend(sum(map(len, self.after)) * (1 + count // 4096) // 4)
        return True

    def _extend(self) -> bool:
        """Add the constraints that follow from competing writers of each register. Return whether any were added."""
        sources = self.found
        new = 0
        writes = {key: sum(1 << number for number in writers) for key, writers in sources.writers.items()}
        for (key, writer), readers in sources.readers.items():
            others = writes.get(key, 0)
            if writer is not None:
                others &= ~(1 << writer)
            for reader in readers:
                rivals = others & ~(1 << reader)
                if writer is None:
                    later = rivals
                    earlier = 0
                else:
                    later = rivals & self._behind[writer]
                    earlier = rivals & self._before[reader] & ~self._before[writer]
                new += self._add_later(reader, later & ~self._behind[reader], key, writer)
                if writer is not None:
                    new += self._add_earlier(writer, earlier, key, reader)
                self._spend(1 + len(sources.txns) // 4096)
        return new > 0

    def _add_later(self, reader: int, later: int, key: FrozenValue, writer: int | None) -> int:
        names = self._names
        new = 0
        while later:
            number = (later & -later).bit_length() - 1
            why = f"{names[reader]} read the initial value of {show(key)}, which {names[number]} overwrote"
            if writer is not None:
                why = f"{names[reader]} read {show(key)} from {names[writer]}, and {names[number]} overwrote it later"
            self.after[reader].setdefault(number, why)
            later &= ~(self._behind[number] | 1 << number)
            new += 1
        return new

    def _add_earlier(self, writer: int, earlier: int, key: FrozenValue, reader: int) -> int:
        names = self._names
        new = 0
        while earlier:
            number = earlier.bit_length() - 1
            why = f"{names[reader]}, which comes after {names[number]}, still read {show(key)} from {names[writer]}"
            self.after[number].setdefault(writer, why)
            earlier &= ~(self._before[number] | 1 << number)
            new += 1
        return new

    def _find_cycle(self) -> None:
        graph = {
            source: {target: {"must": Edge(source, target, "must", why=why)} for target, why in targets.items()}
            for source, targets in enumerate(self.after)
        }
        inside = min(components(graph, ("must",)), key=len)
        source = min(inside)
        self.cycle = shortest_path(graph, inside, source, source, ("must",), needed="must") or []


def search(found: ReadsFrom, after: Order, spend: Callable[[int], None]) -> bool:
    """Return whether a serial order exists, by an exhaustive search of the orders that satisfy ``after``.

    ``spend`` is called with the steps used, and may raise to abort the search.
    """
    count = len(after)
    before = [0] * count
    for source, targets in enumerate(after):
        for target in targets:
            before[target] |= 1 << source
    waiting = {version: sum(1 << number for number in readers) for version, readers in found.readers.items()}
    keys = sorted(found.writers, key=repr)
    stack: list[tuple[int, dict[FrozenValue, int | None]]] = [(0, {})]
    visited: set[tuple[int, tuple[int | None, ...]]] = set()
    everything = (1 << count) - 1
    while stack:
        placed, current = stack.pop()
        if placed == everything:
            return True
        possible = []
        for number in range(count):
            if placed >> number & 1 or before[number] & ~placed:
                continue
            writes = found.txns[number].writes
            if any(waiting.get((key, current.get(key)), 0) & ~placed & ~(1 << number) for key in writes):
                continue
            possible.append(number)
            if not any(
                found.readers.get((key, number)) for key in writes
            ):  # its writes are never read, so it may come now
                possible = [number]
                break
        spend(count)
        for number in reversed(possible):
            after_it = current | dict.fromkeys(found.txns[number].writes, number)
            state = (placed | 1 << number, tuple(after_it.get(key) for key in keys))
            if state not in visited:
                visited.add(state)
                stack.append((state[0], after_it))
    return False
