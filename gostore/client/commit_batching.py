"""Commit batching: transactions that one client commits in the same event loop iteration share one request.

One request with 30 transactions costs a node several times less than 30 requests. Batching adds no delay: a batch is
sent as soon as the iteration that gathered it ends, and a single transaction is sent as an ordinary commit. Each
transaction keeps its own request id and its own outcome. A batch is not atomic, and its transactions may be applied in
any order.

A transaction that fails with a retryable error is retried individually, at other nodes, until its deadline (see
:mod:`gostore.client.connection`).
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any, Final

from gostore.comm import wire
from gostore.core.errors import BadRequest, Forgotten, GoStoreError, Timeout, Unavailable, Unreachable, error_from_wire

if TYPE_CHECKING:
    from gostore.client.connection import Connection

BATCH_MAX: Final = 64
"""The maximum number of transactions in one request. More would delay the first one and save little."""

BATCH_SIZE_BYTES_MAX: Final = 64 * 1024
"""The maximum size of one batch of transactions. A larger transaction is sent individually."""

AGAIN: Final = (Unreachable, Unavailable, Timeout, Forgotten)
"""The errors after which a commit may be retried at another node."""

ALONE: Final = object()
"""A sentinel result: the transaction was the only one in its batch, so it was not sent and the caller sends it."""

Item = tuple[list[Any], list[Any], list[Any]]
"""A transaction in its wire format: ``(reads, writes, request id)``."""

Answers = list[Any]
"""The outcome of each transaction of a batch: ``[[shard, version], ...]``, an error, or :data:`ALONE`."""


class _CommitBatch:
    """A batch of serialized transactions to commit with one request, with a future for the outcome of each."""

    __slots__ = ("answers", "items", "size")

    def __init__(self) -> None:
        self.items: list[bytes] = []
        self.size = 0
        self.answers: list[asyncio.Future[Any]] = []


class CommitBatcher:
    """Batches the concurrent commits of one connection into shared requests."""

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self._gathering: dict[str | None, _CommitBatch] = {}

    async def commit(self, item: Item, via: str | None, timeout_s: float | None, *, repeated: bool = False) -> Any:
        """Commit a transaction and return the cluster's reply, ``[[shard, version], ...]``.

        ``repeated`` says that the transaction was sent before and may have taken effect. Raises the same errors as
        :meth:`Connection.call`.
        """
        try:
            packed = wire.pack(item)
        except (TypeError, ValueError, OverflowError) as error:
            raise BadRequest(f"a value cannot be sent: {error}") from None
        if repeated or timeout_s is not None or len(packed) > BATCH_SIZE_BYTES_MAX:
            earlier_error = Timeout("no node was asked; an earlier attempt may have succeeded") if repeated else None
            return await self._commit_single(item, via, timeout_s, after=earlier_error)
        loop = asyncio.get_running_loop()
        start_s = loop.time()
        answer = await self._gather(packed, via, loop)
        if answer is ALONE:
            return await self._commit_single(item, via, None)
        if not isinstance(answer, GoStoreError):
            return answer
        left_s = self._connection.timeout_s - (loop.time() - start_s)
        if not isinstance(answer, AGAIN) or left_s <= 0.0:
            raise answer
        return await self._commit_single(item, via, left_s, after=answer)

    async def _commit_single(
        self, item: Item, via: str | None, timeout_s: float | None, after: GoStoreError | None = None
    ) -> Any:
        first = None
        if via is None and (touched := item[1] or item[0]):
            first = self._connection.leader(*touched[0][1:3])
        reply = await self._connection.call(
            "db", "commit", *item, via=via, repeatable=True, tells_repeats=True, timeout_s=timeout_s, after=after,
            first=first,
        )  # fmt: skip
        return reply.value

    def _gather(self, packed: bytes, via: str | None, loop: asyncio.AbstractEventLoop) -> asyncio.Future[Any]:
        """Add a serialized transaction to the batch for the next request, and return a future for its outcome.

        The outcome is the reply, an error, or :data:`ALONE`: no other transaction joined the batch, so the caller must
        send this one itself.
        """
        batch = self._gathering.get(via)
        if batch is None or len(batch.items) >= BATCH_MAX or batch.size + len(packed) > BATCH_SIZE_BYTES_MAX:
            batch = self._gathering[via] = _CommitBatch()
            loop.call_soon(self._flush, via, batch)
        future: asyncio.Future[Any] = loop.create_future()
        batch.items.append(packed)
        batch.size += len(packed)
        batch.answers.append(future)
        return future

    def _flush(self, via: str | None, batch: _CommitBatch) -> None:
        if self._gathering.get(via) is batch:
            del self._gathering[via]
        if len(batch.items) == 1:
            _resolve(batch, [ALONE])
            return
        try:
            task = self._connection.env.tasks.start(self._send(via, batch), name="db-commits")
        except RuntimeError:
            _fail_all(batch, Unavailable("the connection is closed"))
            return
        # No caller may wait forever, even if the task is cancelled before it starts.
        task.add_done_callback(
            lambda _: _fail_all(
                batch, Timeout("the connection was closed before the answer arrived; the commit may have succeeded")
            )
        )

    async def _send(self, via: str | None, batch: _CommitBatch) -> None:
        try:
            reply = await self._connection.call(
                "db", "commits", batch.items, via=via, repeatable=True, tells_repeats=True
            )
        except GoStoreError as error:
            _fail_all(batch, error)
        else:
            _resolve(batch, [value if error is None else error_from_wire(error) for value, error in reply.value])


def _fail_all(batch: _CommitBatch, error: GoStoreError) -> None:
    if all(future.done() for future in batch.answers):
        return
    serialized = error.to_wire()  # Each caller needs its own exception object.
    _resolve(batch, [error_from_wire(serialized) for _ in batch.items])


def _resolve(batch: _CommitBatch, answers: Answers) -> None:
    for future, answer in zip(batch.answers, answers, strict=True):
        if not future.done():
            future.set_result(answer)
