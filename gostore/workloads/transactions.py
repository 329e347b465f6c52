"""The ``txn-list-append`` and ``txn-rw-register`` workloads: multi-key transactions, checked for dependency cycles.

The consistency model that the nodes claim determines which anomalies are allowed.
"""

from __future__ import annotations

import random
from collections.abc import Mapping, Sequence
from typing import Any, ClassVar, Final

from gostore.check.history import History
from gostore.check.io.history_lines import HistoryLine, HistoryReadOptions
from gostore.check.io.list_append import REGISTERS, transactions_history
from gostore.check.models import freeze
from gostore.check.txn.checker import Anomaly, check_serializable, cycles
from gostore.check.txn.reads_from import find_reads_from, known_order, txn_of
from gostore.check.txn.register_checker import check_registers
from gostore.core.errors import BadRequest
from gostore.workloads.requests import Kind, Request
from gostore.workloads.workload import Judgement, Workload

MODELS: Final = (
    "read-uncommitted", "read-committed", "snapshot-isolation", "repeatable-read", "serializable", "strict-serializable"
)  # fmt: skip

ALWAYS: Final = ("duplicate version", "duplicate elements", "incompatible order", "garbage read", "G0")
"""The anomalies that every consistency model forbids."""
COMMITTED: Final = (*ALWAYS, "G1a", "G1b", "G1c")

SEARCHED_MAX: Final = 2_000
"""The most register transactions for which a serial order is searched. Longer runs use only what their reads imply."""


def forbids(model: str, anomaly: Anomaly) -> bool:
    """Return whether the consistency model ``model`` forbids the anomaly."""
    if model == "strict-serializable":
        return True
    name = anomaly.name
    if name.endswith("-realtime"):
        return False
    match model:
        case "read-uncommitted":
            return name in ALWAYS
        case "read-committed":
            return name in COMMITTED
        case "snapshot-isolation":
            return name in (*COMMITTED, "internal", "G-single") or anomaly.apart
        case "repeatable-read":
            return name in (*COMMITTED, "G-single", "G2") and not anomaly.phantom
    return True


class ListAppendWorkload(Workload):
    """The ``txn-list-append`` workload: transactions read lists and append values that are unique per key."""

    name = "txn-list-append"
    title = "transactions that append to lists"
    new_client = False
    write: ClassVar[str] = "append"

    def __init__(self, nodes: Sequence[str], rng: random.Random, options: Mapping[str, Any]) -> None:
        super().__init__(nodes, rng, options)
        self._model = options["consistency_model"]
        if self._model not in MODELS:
            raise BadRequest(f"consistency_model = {self._model!r}: choose one of {', '.join(MODELS)}")
        self._keys = list(range(options["key_count"]))
        self._weights = [2**index for index in range(len(self._keys))]
        self._written: dict[int, int] = {}

    def next(self, worker: int, process: int) -> Request:
        steps = [self._step() for _ in range(self.rng.randint(1, self.options["max_txn_length"]))]
        answer = Kind("the same steps, with what was read", lambda value: self._answers(steps, value))
        return Request("txn", {"txn": steps}, {"txn": answer}, lambda body: body["txn"], argument=steps)

    def _step(self) -> list[Any]:
        index = self.rng.choices(range(len(self._keys)), self._weights)[0]
        key = self._keys[index]
        if self.rng.random() < 0.5:
            return ["r", key, None]
        self._written[key] = value = self._written.get(key, 0) + 1
        if value >= self.options["max_writes_per_key"]:
            self._keys[index] = max(self._keys) + 1
        return [self.write, key, value]

    def _answers(self, steps: list[list[Any]], value: Any) -> bool:
        if not isinstance(value, list) or len(value) != len(steps):
            return False
        return all(self._answer(step, reply) for step, reply in zip(steps, value, strict=True))

    def _answer(self, step: list[Any], given: Any) -> bool:
        if not isinstance(given, list) or len(given) != 3 or given[:2] != step[:2]:
            return False
        if step[0] != "r":
            return bool(freeze(given[2]) == freeze(step[2]))
        return given[2] is None or self.write != "append" or isinstance(given[2], list)

    def judge(self, history: History) -> Judgement:
        checked = transactions_history(_lines(history), "history", HistoryReadOptions())
        judgement = Judgement(history=checked)
        anomalies = self._anomalies(checked, judgement)
        broken = [anomaly for anomaly in anomalies if forbids(self._model, anomaly)]
        judgement.figures = {
            "consistency_model": self._model,
            "anomalies": list(dict.fromkeys(one.name for one in broken)),
        }
        for anomaly in broken:
            text = "; ".join(anomaly.text.splitlines())
            judgement.problems.append(f"{anomaly.name}, so this is not {anomaly.breaks}: {text}")
        if broken and broken[0].transactions:
            last = [history.operations[int(name[1:])].returned_s for name in broken[0].transactions]
            judgement.time_s = max((time_s for time_s in last if time_s is not None), default=None)
        return judgement

    def _anomalies(self, history: History, judgement: Judgement) -> Sequence[Anomaly]:
        result = check_serializable(history, strict=self._model == "strict-serializable")
        judgement.unknown += result.doubts
        return result.anomalies


class RwRegisterWorkload(ListAppendWorkload):
    """The ``txn-rw-register`` workload: transactions read and write registers."""

    name = "txn-rw-register"
    title = "transactions that write registers"
    write = "w"

    def _anomalies(self, history: History, judgement: Judgement) -> Sequence[Anomaly]:
        strict = self._model == "strict-serializable"
        if history.model != REGISTERS:  # nothing was written
            return ()
        if self._model in ("serializable", "strict-serializable") and len(history) <= SEARCHED_MAX:
            result = check_registers(history, strict=strict)
            judgement.unknown += result.doubts
            return result.anomalies
        txns = [txn_of(operation) for operation in history]
        # Some programs return 0 for a register that was never written. Written values start at 1, so 0 is unambiguous.
        first = 0 if any(value == 0 for txn in txns for value in txn.reads.values()) else None
        order = known_order(find_reads_from(txns, first), strict=strict)
        anomalies = [Anomaly(name, (), text) for name, text in order.anomalies] + cycles(order)
        return anomalies + (
            [cycle for cycle in cycles(order, ("rt",)) if cycle.name.endswith("-realtime")] if strict else []
        )


def _lines(history: History) -> list[HistoryLine]:
    """Convert the history to invocation and completion entries, as an external tool such as Jepsen records them."""
    return [
        HistoryLine(number, o.process, "invoke", "txn", o.argument, None, o.invoked_s)
        if begins
        else HistoryLine(number, o.process, str(o.outcome), "txn", o.result if o.known else None, None, o.returned_s)
        for number, (o, begins) in enumerate(history.moments(), 1)
    ]
