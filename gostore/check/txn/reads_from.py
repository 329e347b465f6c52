"""The reads-from relation and the known dependencies of transactions that read and write registers.

A read identifies the write that it saw if that value was written to the register only once. The initial value of a
register precedes all others, and a transaction that read one value and wrote another shows which of the two came first
(Kingsbury and Alvaro, "Elle", VLDB 2020). :mod:`gostore.check.txn.register_checker` then searches for a serial order of
the transactions.
"""

from __future__ import annotations

import sys
from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, Final, cast

from gostore.check.history import Operation, Outcome
from gostore.check.models import FrozenValue, freeze, show_value, thaw
from gostore.check.txn.cycles import Edge
from gostore.check.txn.dependency_graph import Dependencies, real_time

SUCCESSORS_MAX: Final = 100
"""The most anti-dependency edges that are added for one read. A higher limit can give shorter cycles.

The omitted edges are not lost: :mod:`gostore.check.txn.order_constraints` derives them all.
"""

NEVER: Final = sys.maxsize

RegisterValue = tuple[FrozenValue, FrozenValue]
"""A value in a particular register: (register, value)."""


@dataclass(slots=True, eq=False)
class Txn:
    """A transaction over registers, reduced to its reads of others' values and its last write to each register."""

    name: str
    outcome: Outcome
    invoked: int
    returned: int | None
    reads: dict[FrozenValue, FrozenValue] = field(default_factory=dict)
    writes: dict[FrozenValue, FrozenValue] = field(default_factory=dict)
    passing: set[RegisterValue] = field(default_factory=set)
    """The intermediate writes, as (register, value), that this transaction overwrote itself."""
    faults: list[tuple[str, str]] = field(default_factory=list)


def recorded_steps(operation: Operation) -> Iterable[Sequence[Any]]:
    """Return a transaction's steps ``(kind, key, value)``: those of its result if that is known, else as requested."""
    if operation.known:
        return cast("Iterable[Sequence[Any]]", operation.result)
    return operation.argument or ()


def txn_of(operation: Operation) -> Txn:
    """Convert a transaction in a history to a :class:`Txn`, noting reads that contradict its earlier accesses."""
    known = operation.outcome is Outcome.OK
    txn = Txn(f"T{operation.id}", operation.outcome, operation.invoked, operation.returned if known else None)
    for kind, raw, raw_value in recorded_steps(operation):
        key = freeze(raw)
        value = freeze(raw_value)
        if kind == "write":
            if key in txn.writes:
                txn.passing.add((key, txn.writes[key]))
            txn.writes[key] = value
        elif known:
            expected = txn.writes.get(key, txn.reads.get(key, value))
            if expected != value:
                text = f"{txn.name} read {show_value(raw_value)} from {show(key)}, but had just seen {show(expected)}"
                txn.faults.append(("internal", text))
            elif key not in txn.writes:
                txn.reads[key] = value
    return txn


def show(frozen: FrozenValue) -> str:
    """Format a register's name or value, given in the checker's hashable form, for a message."""
    return show_value(thaw(frozen))


@dataclass(slots=True)
class ReadsFrom:
    """The reads-from relation of a history: the transaction that wrote each value that was read.

    ``txns`` holds the transactions that are known to have committed. The other fields refer to them by index.
    """

    txns: list[Txn]
    initial: FrozenValue
    anomalies: list[tuple[str, str]] = field(default_factory=list)
    source: dict[tuple[int, FrozenValue], int | None] = field(default_factory=dict)
    """Maps (reader, register) to the writer of the value that was read, or to None for the initial value."""
    exact: bool = True
    """Whether every value that was read has exactly one possible writer."""
    readers: dict[tuple[FrozenValue, int | None], list[int]] = field(default_factory=lambda: defaultdict(list))
    writers: dict[FrozenValue, list[int]] = field(default_factory=lambda: defaultdict(list))


def find_reads_from(txns: Sequence[Txn], initial: FrozenValue) -> ReadsFrom:
    """Find the writer of every value that was read, and the anomalies that show without ordering the transactions."""
    written: dict[RegisterValue, list[Txn]] = defaultdict(list)
    for txn in txns:
        for write in (*txn.writes.items(), *txn.passing):
            written[write].append(txn)
    happened = {txn: None for txn in txns if txn.outcome is Outcome.OK}
    result = ReadsFrom([], initial)
    reads: list[tuple[Txn, FrozenValue, Txn | None]] = []
    for txn in list(happened):
        result.anomalies += txn.faults
        for key, value in txn.reads.items():
            writers = [writer for writer in written[key, value] if writer.outcome is not Outcome.FAIL]
            if len(writers) + (value == initial) > 1:
                result.exact = False
            elif value == initial:
                reads.append((txn, key, None))
            elif writers and writers[0] is not txn and writers[0].writes[key] == value:
                happened[writers[0]] = None
                reads.append((txn, key, writers[0]))
            else:
                result.anomalies.append(read_anomaly(txn, key, value, written[key, value]))
    _index_reads(result, [txn for txn in txns if txn in happened], reads)
    return result


def _index_reads(reads_from: ReadsFrom, txns: list[Txn], reads: Sequence[tuple[Txn, FrozenValue, Txn | None]]) -> None:
    """Fill ``reads_from`` with the committed transactions, and with the writer of each read by transaction index."""
    reads_from.txns = txns
    numbers = {txn: number for number, txn in enumerate(txns)}
    for reader, key, writer in reads:
        source = None if writer is None else numbers[writer]
        reads_from.source[numbers[reader], key] = source
        reads_from.readers[key, source].append(numbers[reader])
    for number, txn in enumerate(txns):
        for key in txn.writes:
            reads_from.writers[key].append(number)


def read_anomaly(txn: Txn, key: FrozenValue, value: FrozenValue, writers: Sequence[Txn]) -> tuple[str, str]:
    """Return (name, description) of the anomaly of a read whose value is not the final write of another transaction."""
    text = f"{txn.name} read {show(value)} from {show(key)}"
    if txn in writers:
        return "internal", f"{text} before its own write of that value"
    for writer in writers:
        if writer.outcome is not Outcome.FAIL:
            return "G1b", f"{text}, which {writer.name} overwrote before it committed"
    if writers:
        return "G1a", f"{text}, written by the aborted {writers[0].name}"
    return "garbage read", f"{text}, which was never written"


# known dependencies


def known_order(found: ReadsFrom, *, strict: bool) -> Dependencies:
    """Return the graph of the transaction dependencies that hold for every order of the writes.

    Each of its cycles is an anomaly with a standard name, such as G1c.
    """
    graph = Dependencies([txn.name for txn in found.txns], anomalies=list(found.anomalies))
    names = graph.names

    def add(source: int, target: int, kind: str, why: str) -> None:
        graph.add(Edge(source, target, kind, why=why))

    for (key, writer), readers in found.readers.items():
        value = found.initial if writer is None else found.txns[writer].writes[key]
        assignment = f"{show(key)} = {show(value)}"
        replacing = [reader for reader in readers if key in found.txns[reader].writes]
        after = replacing
        if writer is None:
            after = [successor for successor in found.writers[key] if found.source.get((successor, key)) is None]
        else:
            for reader in readers:
                add(writer, reader, "wr", f"{names[reader]} read {assignment}, which {names[writer]} wrote")
            for successor in replacing:
                add(writer, successor, "ww", f"{names[successor]} replaced {assignment}, which {names[writer]} wrote")
        for reader in readers:
            for successor in after[:SUCCESSORS_MAX]:
                if successor != reader and not (reader in replacing and successor in replacing):
                    add(
                        reader,
                        successor,
                        "rw",
                        f"{names[reader]} read {assignment}, before {names[successor]} replaced it",
                    )
        if len(replacing) > 1:
            lost = " and ".join(names[successor] for successor in replacing[:5])
            graph.anomalies.append(("G-single", f"{lost} both read {assignment} and replaced it (lost update)"))
    if strict:
        for source, target in real_time(found.txns):
            graph.add(Edge(source, target, "rt"))
        for reader, successor, key in _stale_reads(found):
            why = f"{names[reader]} read an older value of {show(key)} than {names[successor]} wrote"
            add(reader, successor, "rw", why)
    return graph


def _stale_reads(reads_from: ReadsFrom) -> Iterator[tuple[int, int, FrozenValue]]:
    """Yield (reader, writer, register) where real time proves that the reader saw an older value than the writer's.

    That is the case if the writer was invoked after the write that the reader saw had returned.
    """
    for key, writers in reads_from.writers.items():
        later = sorted(writers, key=lambda number: reads_from.txns[number].invoked)
        begins = [reads_from.txns[number].invoked for number in later]
        for writer in (None, *writers):
            end = -1 if writer is None else return_position(reads_from.txns[writer])
            first = NEVER
            for number in later[bisect_right(begins, end) :]:
                if reads_from.txns[number].invoked > first:
                    break
                first = min(first, return_position(reads_from.txns[number]))
                for reader in reads_from.readers.get((key, writer), ()):
                    if reader != number:
                        yield reader, number, key


def return_position(txn: Txn) -> int:
    """Return the history position at which the transaction returned, or :data:`NEVER` if it did not."""
    return NEVER if txn.returned is None else txn.returned
