"""Lets the concurrent small writes, reads or moves of one directory share a request, and with it commits and syncs.

Each call takes its own turn in the client's window, and keeps its own deadline. One without company is sent at once.
The others gather until the iteration of the event loop ends. A busy client waits until as many calls have gathered as
are in flight, but only briefly (:data:`HOLD_SHARE`), so that two batches alternate. Nothing joins a sent batch.

A batch of changes is one transaction. If it certainly had no effect, each call is sent by itself, so that an error
reaches only the call that has caused it. The same happens at a node of the last release, which lacks these functions.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Hashable, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Final, NamedTuple

from gostore.common.errors import GoStoreError, Timeout, error_from_wire
from gostore.store.client.connection import Connection
from gostore.store.client.operations import CURRENT, Operation
from gostore.store.client.retries import Request, after_uncertain_attempt
from gostore.store.comm import Reply
from gostore.store.comm.admission import lane_of
from gostore.store.comm.call_constants import BATCH_MAX, CROWD, FRESH_S, HOLD_S, RETURNING_HOLD_S, UNIT_BYTES
from gostore.store.comm.call_table import Kind
from gostore.store.comm.flow_control import UNANSWERED, Turn

SIZE_BYTES_MAX: Final = 1024 * 1024
"""The most content in a shared request. With more, the first call would wait longer, and little would be saved."""

HOLD_SHARE: Final = 0.25
"""The longest wait for further calls, as a share of the latest batch's duration. A longer one gives larger batches."""

ODD_NAMES: Final = ("", ".", "..")
"""Final path components that do not name a directory entry. Paths that end in one are never batched."""


class BatchFormat(NamedTuple):
    """How to ``join`` the requests of calls, and to ``split`` the reply. A part is None if its call was left out."""

    join: Callable[[list[Request]], Request]
    split: Callable[[Reply], Sequence[Reply | None]]


class _Call(NamedTuple):
    request: Request
    deadline_s: float
    operations: Sequence[Operation]
    answer: asyncio.Future[Reply | GoStoreError | None]


@dataclass(slots=True, eq=False)
class _Group:
    """The calls in progress that may share requests with each other."""

    connection: Connection
    format: BatchFormat
    calls: int = 0
    waiting: dict[str, _Call] = field(default_factory=dict)  # by the path to which the request is routed
    size_bytes: int = 0
    timer: asyncio.Handle | None = None
    is_due: bool = False
    hold_s: float = HOLD_S
    unshared_until_s: float = 0.0  # after a batch that has served few of its calls, such as reads of large files

    async def ask(self, path: str, request: Request, turn: Turn) -> Reply | GoStoreError | None:
        """Send a request in a batch. Return its reply, the error that has ended the batch, or None to send it alone."""
        if self.calls == 1 or path in self.waiting or turn.since_s < self.unshared_until_s:
            return None
        if len(self.waiting) >= BATCH_MAX or self.size_bytes + len(request.data) > SIZE_BYTES_MAX:
            self._flush()
        call = self.waiting[path] = _Call(request, turn.deadline_s, CURRENT.get(), turn.window.loop.create_future())
        self.size_bytes += len(request.data)
        self.schedule()
        return await call.answer

    def schedule(self) -> None:
        if self.is_due or not self.waiting:
            return
        loop = self.connection.window.loop
        in_flight = self.calls - len(self.waiting)
        if in_flight < CROWD or in_flight <= len(self.waiting):
            self.is_due = True
            loop.call_soon(self._flush)
        elif self.timer is None:
            self.timer = loop.call_later(self.hold_s, self._flush)

    def _flush(self) -> None:
        if self.timer is not None:
            self.timer.cancel()
        calls = [call for call in self.waiting.values() if not call.answer.cancelled()]
        self.waiting, self.size_bytes, self.timer, self.is_due = {}, 0, None, False
        if len(calls) < 2:
            _answer_all(calls, None)
            return
        request = self.format.join([call.request for call in calls])
        first = calls[0].request
        request.via, request.near, request.numbering = first.via, first.near, first.numbering
        try:
            task = self.connection.env.tasks.start(self._send(request, calls), name="fs-batch")
        except RuntimeError:  # The connection is closed, which each call reports by itself.
            _answer_all(calls, None)
            return
        closed = Timeout("the connection was closed before the answer arrived; a change may have succeeded")
        task.add_done_callback(lambda _: _answer_all(calls, closed))  # No caller may wait forever.
        for call in calls:
            call.answer.add_done_callback(partial(_on_call_ended, task, request, calls))

    async def _send(self, request: Request, calls: list[_Call]) -> None:
        now = self.connection.window.loop.time
        began_s = now()
        CURRENT.set([operation for call in calls for operation in call.operations])
        try:
            reply = await self.connection.send(request, min(call.deadline_s for call in calls) - now())
        except GoStoreError as error:
            is_in_doubt = error.definite and request.may_have_run and request.declaration.kind is not Kind.READ
            _answer_all(calls, after_uncertain_attempt(error.message) if is_in_doubt else error)
            self.unshared_until_s = now() + FRESH_S
            return
        self.hold_s = min(max(HOLD_SHARE * (now() - began_s), HOLD_S), RETURNING_HOLD_S)
        parts = self.format.split(reply)
        served = sum(part is not None for part in parts)
        if 2 * served < len(calls):
            self.unshared_until_s = now() + FRESH_S
        for call, part in zip(calls, parts, strict=True):
            for operation in call.operations if part is not None else ():
                operation.batch_size = served
            if not call.answer.done():
                call.answer.set_result(part)


def _answer_all(calls: list[_Call], error: GoStoreError | None) -> None:
    for call in calls:
        if not call.answer.done():  # Each caller needs its own exception object.
            call.answer.set_result(error and error_from_wire(error.to_wire()))


def _on_call_ended(task: asyncio.Task[None], request: Request, calls: list[_Call], answer: asyncio.Future[Any]) -> None:
    """End a batch's retries if one of its calls is cancelled, because they could overwrite that caller's next write."""
    if answer.cancelled():
        request.is_outdated = True
        if all(call.answer.done() for call in calls):
            task.cancel()


class SharedRequests:
    """Sends requests of one kind, and joins those that are concurrent in the given ``format``."""

    def __init__(self, format: BatchFormat) -> None:
        self._format = format
        self._groups: dict[Hashable, _Group] = {}

    async def send(self, connection: Connection, request: Request, *paths: str, variant: Hashable = None) -> Reply:
        """Send a request like :meth:`.Connection.send`, perhaps with others for the directories of the same ``paths``.

        Requests are joined only if their ``variant`` is equal.
        """
        # A leaderless shard may later undo a transaction because of one key, which must not affect other calls.
        if not connection.has_ordered_writes or not all(map(_names_entry, paths)):
            return await connection.send(request)
        timeout_s = connection.timeout_s
        key = (connection, request.via, timeout_s, variant, *(path.rpartition("/")[0] for path in paths))
        cost = request.declaration.cost + len(request.data) // UNIT_BYTES
        async with Turn(connection.window, (request.via, lane_of(paths)), request.function, cost, timeout_s) as turn:
            group = self._groups.get(key) or self._groups.setdefault(key, _Group(connection, self._format))
            group.calls += 1
            try:
                answer = await group.ask(paths[-1], request, turn)
                if isinstance(answer, Reply):
                    return answer
                if answer is not None and not answer.definite and request.declaration.kind is not Kind.READ:
                    raise answer
                if isinstance(answer, UNANSWERED):  # It explains the failure if no time is left.
                    request.last_error = answer
                return await connection.send(request, turn.left_s)
            finally:
                group.calls -= 1
                if not group.calls:
                    del self._groups[key]
                elif not connection.window.loop.is_closed():
                    group.schedule()


def _names_entry(path: object) -> bool:
    return isinstance(path, str) and path.startswith("/") and path.rpartition("/")[2] not in ODD_NAMES
