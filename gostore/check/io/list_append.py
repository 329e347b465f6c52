"""Convert the list-append transactions of Elle and Maelstrom into transactions with versions.

A read returns the whole list, so it reveals the order in which the elements were appended (Kingsbury & Alvaro, "Elle",
VLDB 2020, section 4). An element's version is its position in the longest list that was read. An anomaly that is
visible in a list itself is stored in the ``faults`` of the transaction that read it. A committed element that was never
read is ordered after all those that were.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from gostore.check.history import History, Operation, Outcome, line_error
from gostore.check.io.edn import Keyword
from gostore.check.io.history_lines import HistoryLine, HistoryReadOptions, finish, pair_completions
from gostore.check.models import FrozenValue, freeze, show_value

_EXPECTED: Final = "a transaction [[:append KEY VALUE] [:r KEY [VALUES ...]]] or [[:w KEY VALUE] [:r KEY VALUE]]"
_KINDS: Final = {"append": "append", "r": "read", "read": "read", "w": "write", "write": "write"}

REGISTERS: Final = "registers"
"""The name of the model for transactions that read and write registers."""

Step = Sequence[Any]
"""One micro-operation of a transaction: (kind, key, value), where the kind is append, read or write."""


def transactions_history(entries: list[HistoryLine], name: str, reading: HistoryReadOptions) -> History:
    """Build a history from Elle-style transactions: model ``transactions`` for appends, ``registers`` for writes.

    Raises :class:`BadRequest` for a malformed transaction, or if the history mixes appends and writes.
    """
    steps = [_steps(entry, name) for entry in entries]
    kinds = {step[0] for txn_steps in steps for step in txn_steps}
    if {"append", "write"} <= kinds:
        raise line_error(name, entries[0].line, "either appends to lists or writes of registers", "both")
    history = History(REGISTERS if "write" in kinds else "transactions")
    of = {id(entry): txn_steps for entry, txn_steps in zip(entries, steps, strict=True)}
    transactions: list[tuple[Operation, list[Step]]] = []

    def begin(entry: HistoryLine) -> Operation:
        return history.invoke(entry.process, "txn", None, [list(s) for s in of[id(entry)]], time_s=entry.time_s)

    pairs: Iterable[tuple[Operation, HistoryLine | None]] = pair_completions(entries, name, begin)
    if all(entry.type != "invoke" for entry in entries):
        # The file has only completions. Their real-time order is unknown, so treat them all as concurrent.
        pairs = [(begin(entry), entry) for entry in entries]
    for operation, entry in pairs:
        if entry is not None:
            finish(history, operation, entry)
        transactions.append((operation, of.get(id(entry)) or operation.argument))
    if history.model == REGISTERS:
        for operation, txn_steps in transactions:
            observed = [
                list(step) for step in txn_steps if step[0] != "read" or step[2] is not None or not reading.nil_unknown
            ]
            operation.result = observed if operation.known else None
    else:
        _ListVersions(transactions).judge()
        for operation in history:
            operation.argument = None
    return history


def _steps(entry: HistoryLine, name: str) -> list[Step]:
    if (entry.value is None and entry.type != "invoke") or isinstance(entry.value, Keyword):
        return []
    steps: list[Step] = []
    for step in entry.value if isinstance(entry.value, list) else [None]:
        match step:
            case [str(kind), key, *rest] if kind.removeprefix(":") in _KINDS and len(rest) < 2:
                steps.append((_KINDS[kind.removeprefix(":")], key, rest[0] if rest else None))
            case _:
                raise line_error(name, entry.line, _EXPECTED, entry.text)
    return steps


@dataclass(slots=True)
class _ListVersions:
    """Derives the versions of list elements, and rewrites each result for :mod:`gostore.check.txn.transactions`."""

    transactions: list[tuple[Operation, list[Step]]]
    longest: dict[FrozenValue, list[FrozenValue]] = field(default_factory=dict)
    writers: dict[tuple[FrozenValue, FrozenValue], Operation] = field(default_factory=dict)

    def judge(self) -> None:
        for operation, steps in self.transactions:
            for kind, key, value in steps:
                if kind == "append":
                    self._append(operation, freeze(key), value)
                elif operation.known and len(value or ()) > len(self.longest.get(freeze(key), ())):
                    self.longest[freeze(key)] = [freeze(item) for item in value]
        versions = {
            key: {item: version for version, item in enumerate(items, 1)} for key, items in self.longest.items()
        }
        for operation, steps in self.transactions:
            operation.result = self._result(operation, steps, versions)

    def _append(self, operation: Operation, key: FrozenValue, value: Any) -> None:
        other = self.writers.setdefault((key, freeze(value)), operation)
        if other is not operation:
            raise line_error(
                "history", operation.id + 1, "every value to be appended to a key once",
                f"{value!r} was appended to {key!r} by transactions {other.id} and {operation.id}",
            )  # fmt: skip

    def _result(
        self, operation: Operation, steps: list[Step], versions: dict[FrozenValue, dict[FrozenValue, int]]
    ) -> dict[str, Any]:
        reads: dict[str, int] = {}
        writes: list[list[Any]] = []
        later: list[str] = []
        faults: list[list[str]] = []
        first_reads: dict[FrozenValue, list[FrozenValue]] = {}
        own: dict[FrozenValue, list[FrozenValue]] = {}
        me = f"T{operation.id}"
        for kind, raw, value in steps:
            key, label = freeze(raw), show_value(raw).strip('"')
            if kind == "append":
                item = freeze(value)
                own.setdefault(key, []).append(item)
                version = versions.get(key, {}).get(item)
                if version is not None:
                    writes.append([label, version])
                elif operation.outcome is not Outcome.FAIL and label not in later:
                    later.append(label)
                continue
            if not operation.known:
                continue
            items = [freeze(item) for item in value or ()]
            mine = own.get(key, [])
            before = items[: len(items) - len(mine)]
            if items[len(before) :] != mine or first_reads.setdefault(key, before) != before:
                faults.append(["internal", f"{me} read {_show(items)} from {label}, which contradicts its own steps"])
                continue
            ahead = [item for item in before if self.writers.get((key, item)) is operation]
            if ahead:
                faults.append(["internal", f"{me} read {ahead[0]!r} from {label} before it appended that itself"])
                continue
            reads[label] = len(before)
            faults += self._faults(me, key, label, items)
        for key, mine in own.items():
            own_versions = [versions[key][item] for item in mine if item in versions.get(key, {})]
            if (
                own_versions != list(range(own_versions[0], own_versions[0] + len(own_versions)))
                if own_versions
                else False
            ):
                faults.append(["G0", f"others appended between the appends of {me} to {show_value(key)}"])
        return {"reads": [[k, v] for k, v in reads.items()], "writes": writes, "later": later, "faults": faults}

    def _faults(self, me: str, key: FrozenValue, label: str, items: list[FrozenValue]) -> list[list[str]]:
        faults: list[list[str]] = []
        twice = [item for item, count in Counter(items).items() if count > 1]
        if twice:
            faults.append(["duplicate elements", f"{me} read {twice[0]!r} twice in {label}: {_show(items)}"])
        longest = self.longest.get(key, [])
        if items != longest[: len(items)]:
            text = (
                f"{me} read {_show(items)} from {label}, another read {_show(longest)}: "
                "neither is a prefix of the other"
            )
            faults.append(["incompatible order", text])
        unwritten = [item for item in items if (key, item) not in self.writers]
        if unwritten:
            faults.append(["garbage read", f"{me} read {unwritten[0]!r} from {label}, which was never appended"])
        return faults


def _show(items: list[FrozenValue]) -> str:
    shown = " ".join(str(item) for item in items[-8:])
    return f"[{'... ' if len(items) > 8 else ''}{shown}]"
