"""Monitors ("judges") that check a property incrementally, one step of an execution at a time.

A monitor's state is a small hashable value, so the search can merge executions that are equivalent for the property.

For linearizability, that state is the set of all linearizations ("explanations") that are still possible. Each consists
of the model's state and, in order, the requests that have taken effect but still await their reply (Lowe: "Testing for
linearizability", 2017). When a reply arrives, only the linearizations that agree with it remain. The property is
violated when none is left.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any, Final, NamedTuple

from gostore.check.custom_model import CustomModel
from gostore.check.deliveries import CHECKS, Delivered
from gostore.check.history import History, Operation, Outcome
from gostore.check.initial_value import EMPTY, ValueReportingModel, with_initial_value
from gostore.check.models import REFUSED, Call, Model, State, model_named
from gostore.check.request_mapping import MODEL as REQUESTS
from gostore.check.request_mapping import NAMES, as_model
from gostore.core.errors import BadRequest
from gostore.protocol.values import short, unpack

WAITS: Final = "waits for the answer to"
"""The phrase that a violation message uses for a request that never gets a reply."""


class PlannedRequest(NamedTuple):
    """A request that a client sends during a search. ``node`` is the index of the node that receives it."""

    client: str
    node: int
    kind: str
    args: tuple[Any, ...]


class Rejection(str):
    """The description of a violation, which a monitor returns in place of its next state."""

    __slots__ = ()


class PropertyMonitor:
    """The base class of property monitors. By itself, it accepts every execution.

    ``first`` is the initial monitor state. :meth:`replied` and :meth:`delivered` take the current state, ``known``, and
    return the next one or a :class:`Rejection`. ``waiting`` lists the requests that are in flight.
    """

    first: Any = None

    def replied(self, known: Any, request: int, ok: bool, data: bytes, waiting: tuple[int, ...]) -> Any:
        return known

    def delivered(self, known: Any, node: int, data: bytes) -> Any:
        return known

    def at_end(self, known: Any, waiting: tuple[int, ...]) -> str:
        """Return the violation, or "", for an execution in which no further step is possible."""
        return ""


class PartialLinearization(NamedTuple):
    """One possible linearization of a history: a model state, and the operations that took effect after that state.

    In ``after``, a request that still awaits its reply is a number, and one whose reply is known is a ``Call``.
    """

    state: State
    after: tuple[int | Call, ...]


class LinearizabilityMonitor(PropertyMonitor):
    """Monitors whether the replies to clients are linearizable for a model such as a lock or a queue.

    ``asks`` maps request numbers to requests.
    """

    def __init__(self, model: str | CustomModel, asks: Mapping[int, PlannedRequest]) -> None:
        self._model: Model = model_named(model) if isinstance(model, str) else model
        firsts = [self._model]
        if isinstance(self._model, ValueReportingModel):  # the initial value may be any empty value, as in `gs.check`
            firsts += [with_initial_value(self._model, value) for value in EMPTY]
        self._firsts = frozenset(PartialLinearization(first.initial, ()) for first in firsts)
        self._asks = asks
        self._operations = _operations(model, asks)
        self._open = {number: self._model.call(operation) for number, operation in self._operations.items()}
        self._answers: dict[tuple[int, bool, bytes], Call | None] = {}
        self.first = ()
        """The initial monitor state. A state pairs each key that has been used with its possible linearizations."""

    def _call(self, request: int, ok: bool, data: bytes) -> Call | None:
        """Convert a request and its reply to a call of the sequential specification; None if it had no effect."""
        if (request, ok, data) not in self._answers:
            call = None
            if ok:
                operation = replace(self._operations[request], outcome=Outcome.OK, result=unpack(data))
                call = self._model.call(operation)
            self._answers[request, ok, data] = call
        return self._answers[request, ok, data]

    def replied(self, known: Any, request: int, ok: bool, data: bytes, waiting: tuple[int, ...]) -> Any:
        if request not in self._operations:
            return known
        call = self._call(request, ok, data)
        key = repr(self._operations[request].key)
        by_key = dict(known)
        explanations = by_key.get(key, self._firsts)
        others = tuple(other for other in waiting if other != request and other in self._operations
                       and repr(self._operations[other].key) == key)  # fmt: skip
        remaining: set[PartialLinearization] = set()
        for explanation in explanations:
            remaining.update(self._fitting(explanation, request, call, others))
        if not remaining:
            ask = self._asks[request]
            answer = short(unpack(data)) if ok else "refused"
            return Rejection(f"the answer to {ask.client}'s {ask.kind}, {answer}, fits no order of the requests")
        by_key[key] = frozenset(remaining)
        return tuple(sorted(by_key.items()))

    def _fitting(
        self, explanation: PartialLinearization, request: int, call: Call | None, others: tuple[int, ...]
    ) -> Iterator[PartialLinearization]:
        state, after = explanation
        if call is None:  # the request failed, so it must have had no effect
            if request not in after:
                yield explanation
            return
        if request in after:
            index = after.index(request)
            settled = self._settled(state, (*after[:index], call, *after[index + 1 :]))
            if settled is not None:
                yield settled
            return
        # The request takes effect now, possibly after any sequence of other pending requests.
        orders = [after]
        while orders:
            order = orders.pop()
            settled = self._settled(state, (*order, call))
            if settled is not None:
                yield settled
            orders += [(*order, other) for other in others if other not in order and self._runs(state, (*order, other))]

    def _runs(self, state: State, after: tuple[int | Call, ...]) -> bool:
        for one in after:
            state = self._model.step(state, self._open[one] if isinstance(one, int) else one)
            if state is REFUSED:
                return False
        return True

    def _settled(self, state: State, after: tuple[int | Call, ...]) -> PartialLinearization | None:
        """Normalize a partial linearization: apply the completed calls at the front of ``after`` to ``state``.

        Return the result, or None if the sequential specification does not allow this order of operations.
        """
        if not self._runs(state, after):
            return None
        applied = 0
        while applied < len(after) and not isinstance(call := after[applied], int):
            state = self._model.step(state, call)
            applied += 1
        return PartialLinearization(state, after[applied:])

    def at_end(self, known: Any, waiting: tuple[int, ...]) -> str:
        """Describe a request that is still unanswered at the end of an execution, or return "" if there is none.

        A request counts only if the sequential specification would let it complete in every possible linearization,
        such as a request for a lock that is free.
        """
        by_key = dict(known)
        for request in waiting:
            if request not in self._operations:
                continue
            key = repr(self._operations[request].key)
            explanations = by_key.get(key, self._firsts)
            if all(self._runs(state, (*after, request)) for state, after in explanations):
                ask = self._asks[request]
                return f"{ask.client} {WAITS} {ask.kind}, and nothing is under way that could bring it"
        return ""


def _operations(model: str | CustomModel, asks: Mapping[int, PlannedRequest]) -> dict[int, Operation]:
    """Convert the requests to operations of ``model``, by number. Raises :class:`BadRequest` for an unknown one."""
    history = History(REQUESTS)
    for ask in asks.values():
        history.invoke(ask.client, ask.kind, None, {"node": ask.node, "args": list(ask.args)})
    return dict(zip(asks, as_model(history, model), strict=True))


class DeliveryMonitor(PropertyMonitor):
    """Monitors a property of deliveries: total order, agreement, no duplicates, or a user-defined check."""

    first: Any = ()

    def __init__(self, check: str | Delivered, names: list[str]) -> None:
        self._check = check
        self._late = check == "agreement"
        self._names = names
        self._judged: dict[Any, str] = {}

    def delivered(self, known: Any, node: int, data: bytes) -> Any:
        per_node = dict(known)
        per_node[node] = (*per_node.get(node, ()), data)
        updated = tuple(sorted(per_node.items()))
        return updated if self._late else Rejection(self._judge(updated)) if self._judge(updated) else updated

    def _judge(self, known: Any) -> str:
        if known not in self._judged:
            delivered = [_Delivery(self._names[node], unpack(data)) for node, values in known for data in values]
            if isinstance(self._check, Delivered):
                self._judged[known] = self._check(delivered)
            else:
                violation = CHECKS[self._check](delivered)
                self._judged[known] = violation.text if violation else ""
        return self._judged[known]

    def at_end(self, known: Any, waiting: tuple[int, ...]) -> str:
        return self._judge(known) if self._late else ""


@dataclass(frozen=True, slots=True)
class _Delivery:
    node: str
    value: Any
    time_s: float = 0.0


Check = str | CustomModel | Delivered


def make_monitor(check: Check | None, asks: Mapping[int, PlannedRequest], names: list[str]) -> PropertyMonitor:
    """Create the monitor for ``check``. Raises :class:`BadRequest` if there is no check of that name."""
    if check is None:
        return PropertyMonitor()
    if isinstance(check, CustomModel):
        return LinearizabilityMonitor(check, asks)
    if isinstance(check, Delivered) or check in CHECKS:
        return DeliveryMonitor(check, names)
    if check in NAMES:
        return LinearizabilityMonitor(check, asks)
    raise BadRequest(f"check = {check!r}: expected a function or one of {', '.join((*NAMES, *CHECKS))}")
