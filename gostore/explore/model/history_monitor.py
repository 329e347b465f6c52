"""Monitors a property that needs the whole history of requests: a weak consistency model, or a user's function.

The monitor's state is the history so far, which the checker of ``gs.check`` checks after every reply. A consistency
model that ignores real time needs only each client's own order, so executions that interleave the clients differently
share one state.
"""

from __future__ import annotations

from collections.abc import Mapping
from itertools import chain
from typing import Any

from gostore.check.consistency.hierarchy import LINEARIZABLE, STRICT_SERIALIZABLE, STRONGEST
from gostore.check.consistency.result import Consistency
from gostore.check.history import History, Operation
from gostore.check.history_answers import answer_for, judge_consistency, prepare_history
from gostore.check.linearizability.search import STEPS_MAX
from gostore.check.models import NEVER_BLOCKING
from gostore.check.planned_requests import PlannedRequest
from gostore.check.request_mapping import MODEL as REQUESTS
from gostore.check.specification import Specification
from gostore.check.user_properties import Replied, as_calls
from gostore.core.errors import ConfigError
from gostore.core.verdict import VIOLATED
from gostore.explore.model.approximations import Cause
from gostore.explore.model.monitors import Rejection, RequestMonitor, describe_waiting
from gostore.explore.model.observations import Observations
from gostore.protocol.values import unpack

Moment = tuple[int, tuple[bool, bytes] | None]
"""The invocation of a request, as (its number, None), or its reply, as (its number, (success, packed value))."""

Timelines = frozenset[tuple[Moment, ...]]
"""The state of the monitor: the moments of each client, or of all clients together if real time matters."""


class HistoryMonitor(RequestMonitor):
    """Monitors the property ``spec.check`` with ``spec.consistency``. ``asks`` maps request numbers to requests.

    Raises :class:`BadRequest` if the requests or the consistency model do not fit the model.
    """

    first: Any = frozenset()

    def __init__(
        self,
        spec: Specification,
        asks: Mapping[int, PlannedRequest],
        observed: Observations | None = None,
    ) -> None:
        super().__init__(observed)
        if spec.consistency == STRONGEST:
            raise ConfigError(f"consistency = {STRONGEST!r} is for gs.check; a search checks one consistency model")
        self._spec = spec
        self._asks = asks
        self._consistency = spec.consistency or "serializable"
        self._is_timed = isinstance(spec.check, Replied) or spec.consistency in (LINEARIZABLE, STRICT_SERIALIZABLE)
        self._results: dict[tuple[Timelines, tuple[int, ...]], str] = {}
        self.checks_end = spec.check in NEVER_BLOCKING
        planned = self._prepared([(number, None) for number in asks])
        numbers = list(asks)
        self.operations = {numbers[operation.id]: operation for operation in planned}
        if not isinstance(spec.check, Replied):
            judge_consistency(planned, spec.check, self._consistency, initial=spec.initial, explained=False)

    def _timeline_of(self, request: int) -> str:
        return "" if self._is_timed else self._asks[request].client

    def replied(self, known: Any, request: int, ok: bool, data: bytes, waiting: tuple[int, ...]) -> Any:
        self._record_reply(request, completed=ok)
        if request not in self.operations:
            return known
        name = self._timeline_of(request)
        own = next((moments for moments in known if self._timeline_of(moments[0][0]) == name), ())
        begun = {number for moments in known for number, _ in moments}
        new = [number for number in waiting if number not in begun and number != request and number in self.operations]
        invoked = sorted(number for number in new if self._timeline_of(number) == name)
        invoked += [request] * (request not in begun)
        if self._is_timed:
            invoked.sort()
        known = known - {own} | {(*own, *((number, None) for number in invoked), (request, (ok, data if ok else b"")))}
        pending = tuple(sorted(set(new).difference(invoked)))
        if (known, pending) not in self._results:
            moments = [*chain.from_iterable(sorted(known)), *((number, None) for number in pending)]
            self._results[known, pending] = self._violation(self._prepared(moments))
        return Rejection(violation) if (violation := self._results[known, pending]) else known

    def _prepared(self, moments: list[Moment]) -> History:
        """Return the history with these moments, in the form that the property takes."""
        history = History(REQUESTS)
        operations: dict[int, Operation] = {}
        for number, reply in moments:
            if reply is None:
                client, node, kind, args = self._asks[number]
                operations[number] = history.invoke(
                    client, kind, None, {"node": node, "args": list(args), "named": True}
                )
            elif reply[0]:
                history.ok(operations[number], unpack(reply[1], self.classes))
            else:
                history.fail(operations[number])
        check = self._spec.check
        kinds = self._spec.kinds
        return as_calls(history, kinds) if isinstance(check, Replied) else prepare_history(history, check, kinds)

    def _violation(self, history: History) -> str:
        check = self._spec.check
        initial = self._spec.initial
        if isinstance(check, Replied):
            return check(history)
        result = judge_consistency(history, check, self._consistency, initial=initial, explained=False)
        if result.fine:
            return ""
        if isinstance(result, Consistency) and result.outcome == VIOLATED:
            result = judge_consistency(history, check, self._consistency, initial=initial)
        answer = answer_for(history, result, False, STEPS_MAX)
        self.observed.approximations.add(Cause.UNEVALUATED, answer.reason)
        return answer.violation if answer.outcome == VIOLATED else ""

    def at_end(self, known: Any, waiting: tuple[int, ...]) -> str:
        """Describe a request that is still unanswered at the end of an execution, or return "" if there is none."""
        due = [request for request in waiting if request in self.operations] if self.checks_end else []
        return describe_waiting(self._asks[min(due)]) if due else ""
