"""The ``broadcast`` and ``g-set`` workloads: every added value must eventually be read on every node.

A value is *known* once it is acknowledged or a read returns it. It is *lost* if the latest read that lacks it began
after it was known, and after every read that returned it. Stale reads are allowed. Staleness is measured as the time
from when a value is known until every later read returns it.
"""

from __future__ import annotations

import math
import random
from collections.abc import Mapping, Sequence
from typing import Any, Final

from gostore.check.history import History, Operation, Outcome
from gostore.check.models import freeze
from gostore.workloads.requests import ARRAY, Request
from gostore.workloads.topology import TOPOLOGIES
from gostore.workloads.workload import Judgement, Workload

QUANTILES: Final = (0, 0.5, 0.95, 0.99, 1)
SHOWN_MAX: Final = 10


class Sets(Workload):
    """The base class of the set workloads: half of the requests add the next number, and the others read the set."""

    final = True
    add: str
    value: str
    values: str

    def __init__(self, nodes: Sequence[str], rng: random.Random, options: Mapping[str, Any]) -> None:
        super().__init__(nodes, rng, options)
        self._added = 0

    def next(self, worker: int, process: int) -> Request:
        if self.rng.random() < 0.5:
            return self._read(last=False)
        value = self._added
        self._added += 1
        return Request(self.add, {self.value: value}, argument=value, definite=self.name == "broadcast")

    def _read(self, *, last: bool) -> Request:
        return Request(
            "read", {}, {self.values: ARRAY}, lambda body: body[self.values] or [],
            idempotent=self.name == "broadcast", definite=self.name == "broadcast", last=last,
        )  # fmt: skip

    def last(self, worker: int, process: int) -> Request:
        return self._read(last=True)

    def judge(self, history: History) -> Judgement:
        return judge_set(history, self.add)


class Broadcast(Sets):
    """The ``broadcast`` workload: every message must reach all nodes. Each node first receives a suggested topology."""

    name = "broadcast"
    title = "spread every message to all nodes"
    add, value, values = "broadcast", "message", "messages"

    def setup(self, node: str) -> Request:
        topology = TOPOLOGIES[self.options["topology"]](self.nodes)
        return Request("topology", {"topology": topology})


class GrowOnlySet(Sets):
    """The ``g-set`` workload: a grow-only set whose elements must eventually be visible on all nodes."""

    name = "g-set"
    title = "a set that only grows"
    add, value, values = "add", "element", "value"


def judge_set(history: History, add: str) -> Judgement:
    """Check a set history for lost and never-added values, and measure staleness.

    ``add`` is the kind of the additions.
    """
    added = {freeze(operation.argument): operation for operation in history if operation.kind == add}
    known = {value: _moment(operation) for value, operation in added.items() if operation.known}
    reads = [operation for operation in history if operation.kind == "read" and operation.outcome is Outcome.OK]
    reads.sort(key=lambda operation: operation.returned or 0)
    strange: dict[Any, Operation] = {}
    read_values: list[tuple[Operation, frozenset[Any]]] = []
    repeated = 0
    for read in reads:
        values = frozenset(map(freeze, read.result))
        repeated += len(values) < len(read.result)
        read_values.append((read, values))
        for value in values - known.keys():
            known[value] = _moment(read)
            if value not in added:
                strange[value] = read
    present: dict[Any, Operation] = {}
    absent: dict[Any, Operation] = {}
    unseen, unmissed = set(known), set(known)
    for read, values in sorted(
        read_values, key=lambda one: -one[0].invoked
    ):  # the latest read with and without each value
        with_it, without_it = unseen & values, unmissed - values
        present |= dict.fromkeys(with_it, read)
        absent |= dict.fromkeys(without_it, read)
        unseen -= with_it
        unmissed -= without_it
    lost, stable = [], []
    for value, (position, time_s) in known.items():
        last, without = present.get(value), absent.get(value)
        if last is not None and (without is None or without.invoked < last.invoked):
            stable.append(max(0.0, (without.invoked_s or 0.0) - time_s) if without is not None else 0.0)
        elif without is not None and without.invoked > position:
            lost.append((value, without))
    judgement = Judgement()
    if lost:
        gone, first = [value for value, _ in lost], min((read for _, read in lost), key=lambda read: read.invoked)
        shown = ", ".join(str(value) for value in gone[:SHOWN_MAX]) + (", ..." if len(gone) > SHOWN_MAX else "")
        judgement.problems.append(
            f"{len(gone)} of {len(known)} values are lost: {shown}; process {first.process} reads without them"
        )
        judgement.time_s = first.returned_s
    for value, read in list(strange.items())[:SHOWN_MAX]:
        judgement.problems.append(f"process {read.process} read {value!r}, which no client has added")
    if not stable and not judgement.problems:
        judgement.unknown.append("no value was read by every client in the end; let it run longer")
    stable.sort()
    latencies = {
        f"{q:g}": round(1000 * stable[min(len(stable) - 1, math.floor(q * len(stable)))]) for q in QUANTILES if stable
    }
    judgement.figures = {
        "lost": len(lost),
        "stable": len(stable),
        "stable_latencies_ms": latencies,
        "reads_with_repeats": repeated,
    }
    return judgement


def _moment(operation: Operation) -> tuple[int, float]:
    return operation.returned or 0, operation.returned_s or 0.0
