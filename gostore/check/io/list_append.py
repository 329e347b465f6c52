"""Convert the list-append transactions of Elle and Maelstrom into transactions with versions.

A read returns the whole list, so it reveals the order in which the elements were appended (Kingsbury & Alvaro, "Elle",
VLDB 2020, section 4). An element's version is its position in the longest list that was read, without the aborted
appends. An anomaly that is visible in a list itself is stored in the ``faults`` of the transaction that read it. A
committed element that was never read is ordered after all those that were.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace
from itertools import groupby
from typing import Any, Final

from gostore.check.history import History, Operation, Outcome, line_error
from gostore.check.io.edn import Keyword
from gostore.check.io.invocation_pairing import HistoryLine, HistoryReadOptions, finish, pair_completions
from gostore.check.models import FrozenValue, freeze, show_value, thaw
from gostore.check.txn.transactions import MODEL as TRANSACTIONS
from gostore.check.txn.transactions import ListOperation, ListValues

_EXPECTED: Final = "a transaction [[:append KEY VALUE] [:r KEY [VALUES ...]]] or [[:w KEY VALUE] [:r KEY VALUE]]"
_KINDS: Final = {"append": "append", "r": "read", "read": "read", "w": "write", "write": "write"}

REGISTERS: Final = "registers"
"""The name of the model for transactions that read and write registers."""

ITEMS_SHOWN_MAX: Final = 8
"""The most elements of a list that a report shows."""

Step = Sequence[Any]
"""One micro-operation of a transaction: (kind, key, value), where the kind is append, read or write."""


def transactions_history(
    entries: list[HistoryLine], name: str, reading: HistoryReadOptions, clients: Sequence[int | str] = ()
) -> History:
    """Build a history from Elle-style transactions: model ``transactions`` for appends, ``registers`` for writes.

    ``clients`` has the client of each transaction, in the order of the invocations, if the lines name other processes.
    Raises :class:`BadRequest` for a malformed transaction, if the history mixes lists and registers, or if a value is
    appended to a key twice.
    """
    steps = [_steps(entry, name) for entry in entries]
    history = History(_model_of(entries, steps, name, reading))
    of = {id(entry): txn_steps for entry, txn_steps in zip(entries, steps, strict=True)}
    transactions: list[tuple[Operation, list[Step]]] = []
    first_lines: list[HistoryLine] = []

    def begin(entry: HistoryLine) -> Operation:
        first_lines.append(entry)
        return history.invoke(entry.process, "txn", None, [list(s) for s in of[id(entry)]], time_s=entry.time_s)

    pairs: Iterable[tuple[Operation, HistoryLine | None]] = pair_completions(entries, name, begin)
    if all(entry.type != "invoke" for entry in entries):
        # The file has only completions. Their real-time order is unknown, so treat them all as concurrent.
        pairs = [(begin(entry), entry) for entry in entries]
        history.has_real_time = not entries
    for operation, entry in pairs:
        if entry is not None:
            if entry.type == "ok" and not of[id(entry)] and any(step[0] == "read" for step in operation.argument):
                raise line_error(name, entry.line, "the transaction's steps with the values that it read", entry.text)
            finish(history, operation, entry)
        transactions.append((operation, of.get(id(entry)) or operation.argument))
    if history.model == REGISTERS:
        for operation, txn_steps in transactions:
            observed = [
                list(step) for step in txn_steps if step[0] != "read" or step[2] is not None or not reading.nil_unknown
            ]
            operation.result = observed if operation.known else None
    else:
        writers = _writers(transactions, first_lines, name)
        versions = _ListVersions(transactions, writers, clients or [operation.process for operation in history])
        history.operations = sorted(versions.converted(), key=lambda operation: operation.id)
    return history


def _model_of(entries: list[HistoryLine], steps: list[list[Step]], name: str, reading: HistoryReadOptions) -> str:
    """Decide whether the keys are lists or registers: by the kind of the writes, or else by the values read."""
    flat = [(entry, step) for entry, txn_steps in zip(entries, steps, strict=True) for step in txn_steps]
    writes = [(entry, kind) for entry, (kind, _, _) in flat if kind != "read"]
    for entry, kind in writes:
        if kind != writes[0][1]:
            raise line_error(name, entry.line, "only list appends or only register writes in one history", entry.text)
    scalar_reads = [
        entry for entry, (kind, _, value) in flat
        if kind == "read" and entry.type == "ok" and not isinstance(value, list | None)
    ]  # fmt: skip
    if not writes:
        return REGISTERS if scalar_reads or reading.model == REGISTERS else TRANSACTIONS
    if writes[0][1] == "write":
        return REGISTERS
    if scalar_reads:
        expected = "a list or nil as the value of a read, because other transactions append"
        raise line_error(name, scalar_reads[0].line, expected, scalar_reads[0].text)
    return TRANSACTIONS


def _writers(
    transactions: list[tuple[Operation, list[Step]]], first_lines: list[HistoryLine], name: str
) -> dict[tuple[FrozenValue, FrozenValue], Operation]:
    """Map each (key, list element) to the transaction that appended it.

    ``first_lines`` holds the line of each transaction's invocation, by id, for the error about a repeated append.
    """
    writers: dict[tuple[FrozenValue, FrozenValue], Operation] = {}
    for operation, steps in sorted(transactions, key=lambda transaction: transaction[0].id):
        for key, value in ((key, value) for kind, key, value in steps if kind == "append"):
            element = (freeze(key), freeze(value))
            if element in writers:
                entry = first_lines[operation.id]
                earlier = first_lines[writers[element].id]
                expected = f"every value to be appended to a key once; line {earlier.line} appends {value!r} to {key!r}"
                raise line_error(name, entry.line, expected, entry.text)
            writers[element] = operation
    return writers


def _steps(entry: HistoryLine, name: str) -> list[Step]:
    if (entry.value is None and entry.type != "invoke") or isinstance(entry.value, Keyword):
        return []
    if not isinstance(entry.value, list):
        raise line_error(name, entry.line, _EXPECTED, entry.text)
    steps: list[Step] = []
    for step in entry.value:
        match step:
            case [str(kind), key, *rest] if kind.removeprefix(":") in _KINDS and len(rest) < 2:
                steps.append((_KINDS[kind.removeprefix(":")], key, rest[0] if rest else None))
            case _:
                raise line_error(name, entry.line, _EXPECTED, entry.text)
    return steps


@dataclass(slots=True)
class _ListVersions:
    """Derives version numbers from the lists that list-append transactions read, for the serializability checker.

    Each result is rewritten in the format of :mod:`gostore.check.txn.transactions`.
    """

    transactions: list[tuple[Operation, list[Step]]]
    writers: dict[tuple[FrozenValue, FrozenValue], Operation]
    clients: Sequence[int | str]
    longest: dict[FrozenValue, list[FrozenValue]] = field(default_factory=dict)
    versions: dict[FrozenValue, dict[FrozenValue, int]] = field(default_factory=dict)
    appended: dict[tuple[FrozenValue, int], list[FrozenValue]] = field(default_factory=dict)
    """The elements that a transaction appended to a key, in order: (key, id of the transaction) -> elements."""
    labels: dict[FrozenValue, str] = field(default_factory=dict)
    """The name of each key in the results. Different keys have different names, even 1 and "1"."""

    def converted(self) -> list[ListOperation]:
        """Return the transactions with versions in place of their steps."""
        self._name_keys()
        sizes: dict[FrozenValue, tuple[int, int]] = {}
        for operation, steps in self.transactions:
            for kind, raw, value in steps:
                key = freeze(raw)
                if kind == "append":
                    self.appended.setdefault((key, operation.id), []).append(freeze(value))
                elif operation.known:
                    items = self._surviving(key, map(freeze, value or ()))
                    # An append with an unknown outcome may have been rolled back, so the certain ones count first.
                    size = len(self._certain(key, items)), len(items)
                    if size > sizes.get(key, (0, 0)):
                        sizes[key] = size
                        self.longest[key] = items
        for key, items in self.longest.items():
            self.versions[key] = {item: version for version, item in enumerate(items, 1)}
        return [self._converted(operation, steps) for operation, steps in self.transactions]

    def _title(self, number: int) -> str:
        client = self.clients[number]
        return f"T{number} of {client if isinstance(client, str) else f'client {client}'}"

    def _outcome(self, key: FrozenValue, item: FrozenValue) -> Outcome | None:
        writer = self.writers.get((key, item))
        return None if writer is None else writer.outcome

    def _surviving(self, key: FrozenValue, items: Iterable[FrozenValue]) -> list[FrozenValue]:
        """Return a list without the elements that aborted transactions have appended."""
        return [item for item in items if self._outcome(key, item) is not Outcome.FAIL]

    def _certain(self, key: FrozenValue, items: Iterable[FrozenValue]) -> list[FrozenValue]:
        """Return a list without the elements whose append may have been rolled back."""
        return [item for item in items if self._outcome(key, item) not in (Outcome.FAIL, Outcome.INFO)]

    def _name_keys(self) -> None:
        keys = {freeze(key): key for _, steps in self.transactions for _, key, _ in steps}
        uses: Counter[str] = Counter()
        for frozen, key in keys.items():
            label = show_value(key).strip('"')
            uses[label] += 1
            self.labels[frozen] = label if uses[label] == 1 else f"{label} (key number {uses[label]} with this name)"

    def _converted(self, operation: Operation, steps: list[Step]) -> ListOperation:
        reads: dict[tuple[str, int], str] = {}
        writes: list[list[Any]] = []
        later: list[str] = []
        faults: list[list[str]] = []
        first_reads: dict[FrozenValue, list[FrozenValue]] = {}
        own: dict[FrozenValue, list[FrozenValue]] = {}
        me = self._title(operation.id)
        shown: list[str] = []
        for kind, raw, value in steps:
            key = freeze(raw)
            label = self.labels[key]
            versions = self.versions.get(key, {})
            if kind == "append":
                item = freeze(value)
                own.setdefault(key, []).append(item)
                shown.append(f"append {label} {_show_item(item)}")
                if item in versions:
                    writes.append([label, versions[item]])
                elif operation.outcome is not Outcome.FAIL and label not in later:
                    later.append(label)
                continue
            if not operation.known:
                continue
            items = [freeze(item) for item in value or ()]
            shown.append(f"read {label} -> {_show(items)}")
            mine = own.get(key, [])
            before = items[: len(items) - len(mine)]
            internal = ""
            if items[len(before) :] != mine or first_reads.setdefault(key, before) != before:
                internal = f"{me} read {_show(items)} from {label}, which contradicts its own earlier operations"
            elif ahead := [item for item in before if self.writers.get((key, item)) is operation]:
                internal = f"{me} read {_show_item(ahead[0])} from {label} before its own append of that value"
            # Weak isolation levels allow an internal anomaly, so it must hide neither the others nor a dependency.
            impossible = self._faults(me, key, label, items)
            foreign = [item for item in items if self.writers.get((key, item)) is not operation]
            known = [item for item in foreign if (key, item) in self.writers]
            dirty = self._dirty_reads(me, key, label, known, in_order=not impossible)
            if internal:
                faults.append(["internal", internal])
            faults += impossible + dirty
            if not (impossible or dirty):  # such a read has no committed version to enter into the graph
                reads[label, versions[foreign[-1]] if foreign else 0] = _show(items)
        if operation.outcome is not Outcome.FAIL:
            for key, mine in own.items():
                faults += self._interleaved(me, key, mine)
        result = {"reads": [list(read) for read in reads], "writes": writes, "later": later, "faults": faults}
        appends = {self.labels[key]: _show_items(mine) for key, mine in own.items()}
        converted = replace(operation, argument=None, result=result)
        return ListOperation(*converted.field_values(), values=ListValues(me, reads, appends, tuple(shown)))

    def _interleaved(self, me: str, key: FrozenValue, mine: list[FrozenValue]) -> list[list[str]]:
        """Check that a transaction's appends to a key are adjacent and in order, the unread ones after all others."""
        longest = self.longest.get(key, [])
        versions = self.versions.get(key, {})
        read = [item for item in mine if item in versions]
        if not read:
            return []
        end = versions[read[-1]] if read == mine else len(longest)
        between = [item for item in longest[versions[read[0]] : end] if item not in read]
        if read != mine[: len(read)] or read != sorted(read, key=versions.__getitem__):
            return [["G0", f"the appends of {me} to {show_value(key)} appear in the wrong order"]]
        # Only a committed transaction makes a dirty write; with another, the list is at least an intermediate read.
        name = "G0" if any(self._outcome(key, item) is Outcome.OK for item in between) else "G1b"
        return (
            [[name, f"other transactions appended between the appends of {me} to {show_value(key)}"]] if between else []
        )

    def _faults(self, me: str, key: FrozenValue, label: str, items: list[FrozenValue]) -> list[list[str]]:
        faults: list[list[str]] = []
        twice = [item for item, count in Counter(items).items() if count > 1]
        if twice:
            faults.append(["duplicate elements", f"{me} read {_show_item(twice[0])} twice in {label}: {_show(items)}"])
        longest = self.longest.get(key, [])
        if not _is_prefix(self._surviving(key, items), longest):
            text = (
                f"{me} read {_show(items)} from {label}, another read {_show(longest)}: "
                "neither is a prefix of the other"
            )
            if _is_prefix(self._certain(key, items), self._certain(key, longest)):
                faults.append(["G1a", f"{text}, so one read saw an append that was later rolled back"])
            else:
                faults.append(["incompatible order", text])
        unwritten = [item for item in items if (key, item) not in self.writers]
        if unwritten:
            text = f"{me} read {_show_item(unwritten[0])} from {label}, which was never appended"
            faults.append(["garbage read", text])
        return faults

    def _dirty_reads(
        self, me: str, key: FrozenValue, label: str, items: list[FrozenValue], *, in_order: bool
    ) -> list[list[str]]:
        """Check the elements of a list that was read for aborted reads (G1a) and intermediate reads (G1b).

        An intermediate read sees an element without the other appends of its transaction. The dependency graph knows
        only the version of a whole list, which is that of its last element. ``items`` are the elements that other
        transactions appended. G1b is tested only if they are ``in_order``, the key's one order.
        """
        found: dict[str, str] = {}
        for number, run in groupby(items, lambda item: self.writers[key, item].id):
            together = list(run)
            whole = self.appended[key, number]
            if self.writers[key, together[0]].outcome is Outcome.FAIL:
                found.setdefault("G1a", f"the aborted {self._title(number)} appended {_show_item(together[0])}")
            elif in_order and together != whole:
                found.setdefault("G1b", f"{self._title(number)} appended {_show(whole)} together")
        return [[name, f"{me} read {_show(items)} from {label}, although {why}"] for name, why in found.items()]


def _is_prefix(items: list[FrozenValue], longer: list[FrozenValue]) -> bool:
    return items == longer[: len(items)]


def _show(items: list[FrozenValue]) -> str:
    return f"[{_show_items(items)}]"


def _show_items(items: list[FrozenValue]) -> str:
    shown = " ".join(map(_show_item, items[-ITEMS_SHOWN_MAX:]))
    return f"... {shown}" if len(items) > ITEMS_SHOWN_MAX else shown


def _show_item(item: FrozenValue) -> str:
    return str(item) if type(item) is int else show_value(thaw(item))
