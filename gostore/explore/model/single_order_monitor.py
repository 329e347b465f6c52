"""Monitors linearizability in a random run, by looking for one valid order of its history.

An exhaustive search keeps all orders, because it merges the executions that have the same ones. Their number is
factorial in the pending requests. A random run merges nothing, so its monitor keeps the history, and the end of one
order that explains it. A reply usually extends that order. Otherwise, a depth-first search looks for another one (Lowe:
"Testing for linearizability", 2017, calls this just-in-time linearization).
"""

from __future__ import annotations

import math
from collections.abc import Collection
from typing import Any, Final, NamedTuple

from gostore.check.models import REFUSED, Call, Register, State
from gostore.explore.model.approximations import Cause
from gostore.explore.model.monitors import LinearizabilityMonitor, Linearizations, describe_waiting

EXTENSION_POINTS: Final = 8
"""The work after which a known order is given up. Proving that it has no extension would take exponential time."""

ORDERS_MAX: Final = 5_000
"""The number of orders that the model of a single run tries for one reply, before it keeps only one."""


class _Reply(NamedTuple):
    """The reply to ``request`` as a ``call``, or None for a failure, and the other requests that were ``pending``."""

    request: int
    call: Call | None
    pending: tuple[int, ...]


class _Point(NamedTuple):
    """A point of an order: so many ``replies`` are explained, and the ``early`` requests have taken effect too."""

    replies: int
    state: State
    early: frozenset[int] = frozenset()


class _History:
    """The ``replies`` of each key, and the ``ends`` of their orders from the initial state with the index ``start``."""

    def __init__(self, replies: dict[str, tuple[_Reply, ...]], start: int, ends: dict[str, _Point]) -> None:
        self.replies = replies
        self.start = start
        self.ends = ends


class SingleOrderMonitor(LinearizabilityMonitor):
    """Accepts the same executions as its base class. No two histories have the same state."""

    def _first_state(self) -> Any:
        return _History({}, 0, {})

    def _extended(self, known: Any, request: int, call: Call | None, concurrent: tuple[int, ...]) -> Any:
        key = self._keys[request]
        replies = {**known.replies, key: (*known.replies.get(key, ()), _Reply(request, call, concurrent))}
        end = known.ends.get(key)
        # A request that has taken effect early had no result then, so its place must be checked again.
        if end is not None and request not in end.early and (end := self._end(replies[key], end, EXTENSION_POINTS)):
            return _History(replies, known.start, {**known.ends, key: end})
        for start in range(known.start, len(self._starts)):  # All keys have the same initial state.
            changed = {key: replies[key]} if start == known.start else replies
            if (ends := self._ends_by_key(changed, self._starts[start])) is not None:
                return _History(replies, start, known.ends | ends)
        return None

    def _ends_by_key(self, replies: dict[str, tuple[_Reply, ...]], state: State) -> dict[str, _Point] | None:
        """Return the end of one order for each key, or None if a key has none from the initial ``state``."""
        ends = {}
        for key, own in replies.items():
            if (end := self._end(own, _Point(0, state))) is None:
                return None
            ends[key] = end
        return ends

    def _end(self, replies: tuple[_Reply, ...], first: _Point, points_max: float = math.inf) -> _Point | None:
        """Return the end of an order that leads through ``first``, or None if ``points_max`` points lead to none."""
        answered = {reply.request: reply.call for reply in replies}
        calls = self._open | answered
        seen: set[_Point] = set()
        stack = [first]
        while stack and len(seen) < points_max:
            if (point := stack.pop()) in seen:
                continue
            seen.add(point)
            index, state, early = point
            if index == len(replies):
                return point
            request, call, pending = replies[index]
            if call is None or request in early:
                stack.append(_Point(index + 1, state, early - {request}))
                continue
            candidates = {one: own for one in (request, *pending) if one not in early and (own := calls[one])}
            steps = self._ranked_steps(state, candidates, request, answered)
            stack += [_Point(index, after, early | {one}) for one, after in reversed(steps)]
        return None

    def _ranked_steps(
        self, state: State, candidates: dict[int, Call], request: int, answered: Collection[int]
    ) -> list[tuple[int, State]]:
        """Return the ``candidates`` that can take effect in ``state`` with the state after each, the best first.

        The best is one whose result fits and that changes nothing, as a read. Then comes ``request``, whose reply is
        next, and then one that makes its result fit. The order only saves time.
        """
        step = self._model.step

        def rank(item: tuple[int, State]) -> tuple[bool, ...]:
            one, after = item
            return one in answered and after == state, one == request, step(after, candidates[request]) is not REFUSED

        steps = [(one, after) for one, call in candidates.items() if (after := step(state, call)) is not REFUSED]
        return sorted(steps, key=rank, reverse=True)

    def at_end(self, known: Any, waiting: tuple[int, ...]) -> str:
        """Describe a waiting request that could complete in this order. The model then decides about the others."""
        for request in sorted(self._keys.keys() & waiting):
            end = known.ends.get(self._keys[request], _Point(0, self._starts[known.start]))
            if request in end.early or self._runs(end.state, (request,)):
                return describe_waiting(self._asks[request])
        return ""


class _TooManyOrders(Exception):
    """Ends the enumeration of the orders for one reply."""


class _AllOrders(frozenset[Linearizations]):
    """The state of a monitor that keeps all orders, with any one ``history`` that has them."""

    history: _History


class LimitedOrdersMonitor(SingleOrderMonitor):
    """Keeps all orders while they are few, and then one. It serves the model that confirms or replays a single run.

    All orders let a search for cycles merge states, and decide whether a waiting request is blocked.
    """

    _orders_left = math.inf

    def _first_state(self) -> Any:
        first = _AllOrders(LinearizabilityMonitor._first_state(self))
        first.history = super()._first_state()
        return first

    def _extended(self, known: Any, request: int, call: Call | None, concurrent: tuple[int, ...]) -> Any:
        if isinstance(known, _History):
            return super()._extended(known, request, call, concurrent)
        history = super()._extended(known.history, request, call, concurrent)
        self._orders_left = ORDERS_MAX
        try:
            orders = _AllOrders(LinearizabilityMonitor._extended(self, known, request, call, concurrent))
        except _TooManyOrders:
            return history
        finally:
            self._orders_left = math.inf
        orders.history = history
        return orders

    def _runs(self, state: State, after: tuple[int | Call, ...]) -> bool:
        self._orders_left -= 1
        if self._orders_left < 0:
            raise _TooManyOrders
        return super()._runs(state, after)

    def at_end(self, known: Any, waiting: tuple[int, ...]) -> str:
        """Describe a waiting request that could complete in every order. One order shows that only for a register."""
        if not isinstance(known, _History):
            return LinearizabilityMonitor.at_end(self, known, waiting)
        suspicion = super().at_end(known, waiting)
        if not suspicion or isinstance(self._model, Register):
            return suspicion
        text = "a request may wait for ever, but too many others were pending to tell whether it is blocked"
        self.observed.approximations.add(Cause.UNDECIDED, text)
        return ""
