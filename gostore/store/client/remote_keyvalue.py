"""The client's implementation of :class:`~gostore.store.api.keyvalue.KeyValue`, which calls the db service remotely.

Each commit carries a request id with which the cluster deduplicates it, so a commit can be retried if no reply arrives.
"""

from __future__ import annotations

import asyncio
import inspect
import sys
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from typing import Any

from gostore.common.consistency_levels import ONE
from gostore.common.errors import BadRequest, Conflict, GoStoreError, TooLarge
from gostore.common.sync_wrappers import Runner
from gostore.store.api.keyvalue import (
    SCAN_LIMIT_MAX,
    STALE,
    CommitResult,
    Page,
    Path,
    Read,
    ReadColumns,
    RequestId,
    VersionedValue,
    Write,
)
from gostore.store.api.limits import Limits
from gostore.store.api.results.objects import ContainerOptions
from gostore.store.api.values import check_value, pack_checked, without_numpy
from gostore.store.client.connection import Connection
from gostore.store.client.operations import observed
from gostore.store.client.retries import Numbering, Request
from gostore.store.client.write_groups import WriteGroup
from gostore.store.comm.call_constants import CONFLICT_PAUSE_S, LOCKED_LOOKS_MAX, PATIENCE_S


class RemoteKeyValue:
    """A key-value store whose operations are remote calls to a cluster's db service.

    ``via`` names the node that gets all calls; with None, any node may.
    """

    def __init__(self, connection: Callable[[], Connection], via: str | None = None) -> None:
        self._connection = connection
        self.via = via

    @property
    def limits(self) -> Limits:
        return self._connection().limits

    async def _ask(self, function: str, *args: Any, timeout_s: float | None = None) -> Any:
        return (await self._connection().call("db", function, *args, via=self.via, timeout_s=timeout_s)).value

    async def _mutate(self, function: str, *args: Any) -> None:
        connection = self._connection()
        numbering = Numbering(connection.requests)
        await connection.send(Request("db", function, args, via=self.via, numbering=numbering))

    async def create_container(
        self, name: str, *, separator: str | None = None, replication: str | None = None
    ) -> None:
        await self._mutate("create_container", name, {"separator": separator, "replication": replication})

    async def drop_container(self, name: str) -> None:
        await self._mutate("drop_container", name)

    async def containers(self) -> dict[str, ContainerOptions]:
        return dict(await self._ask("containers"))

    @observed("kv.get", is_read=True)
    async def get(
        self,
        container: str,
        key: str,
        path: Path = (),
        *,
        snapshot: Mapping[int, int] | None = None,
        consistency: str = "linearizable",
        timeout_s: float | None = None,
    ) -> VersionedValue:
        commits = self._connection().commits
        return await _read(commits.get(container, key, path, snapshot or {}, consistency, self.via, timeout_s))

    @observed("kv.get_many", is_read=True)
    async def get_many(self, container: str, keys: Sequence[str], consistency: str = "linearizable") -> ReadColumns:
        """Read distinct objects of one shard, each at a moment of its own."""
        return await _read(self._connection().commits.get_many(container, keys, consistency, self.via))

    @observed("kv.scan", is_read=True)
    async def scan(
        self,
        container: str,
        prefix: str = "",
        *,
        start: str = "",
        end: str | None = None,
        limit: int = SCAN_LIMIT_MAX,
        snapshot: Mapping[int, int] | None = None,
        timeout_s: float | None = None,
    ) -> Page:
        indices = list((snapshot or {}).items())
        page = await _read(self._ask("scan", container, prefix, start, end, limit, indices, timeout_s=timeout_s))
        return Page.from_wire(page)

    @observed("kv.scan", is_read=True)
    async def scan_range(
        self,
        container: str,
        prefix: str,
        start: str,
        end: str | None,
        limit: int | None,
        snapshot: Mapping[int, int],
        consistency: str,
    ) -> Page:
        """Return the next page of a scan outside a transaction; see :mod:`gostore.store.client.range_scans`."""
        connection = self._connection()
        needs_leader = consistency not in (STALE, ONE)
        first = None
        if self.via is None and connection.routes.is_one_shard(container, prefix):
            first = connection.first_node(container, prefix, needs_leader=needs_leader)
        args = (container, prefix, start, end, limit, list(snapshot.items()), consistency)
        request = Request("db", "scan_range", args, via=self.via, first=first, lane=(container, needs_leader))
        reply = await _read(connection.send(request))
        return Page.from_wire(*reply.value)

    @observed("kv.commit", is_read=False)
    async def commit(
        self,
        reads: Iterable[Read],
        writes: Sequence[Write],
        *,
        request_id: RequestId | None = None,
        repeated: bool = False,
        timeout_s: float | None = None,
        is_condition: bool = False,
        level: str | None = None,
    ) -> CommitResult:
        reads = tuple(reads)
        connection = self._connection()
        if isinstance(writes, WriteGroup):
            connection.limits.check_size(writes.size_bytes)  # One value may be larger than a transaction.
        else:
            connection.limits.check(len(reads) + len(writes), writes)
        if is_condition and 2 * len(reads) + len(writes) <= connection.limits.transaction_operations_max:
            reads *= 2  # See has_condition.
        wait: _LockWait | None = None
        while True:
            try:
                reply = await connection.commits.commit(
                    reads, writes, request_id, self.via, timeout_s, repeated=repeated, level=level
                )
                return CommitResult.from_wire(reply)
            except BadRequest:
                for write in writes:  # Find the offending value, for a precise error message.
                    stored_size(write)
                raise
            except Conflict as conflict:
                # Without reads, the only possible conflict is the short-lived lock of a cross-shard transaction.
                if reads or request_id is not None:
                    raise
                wait = wait or _LockWait(connection, writes[0], self.via, timeout_s)
                await wait.pause(conflict)
            connection = self._connection()


class UnobservedKeyValue(RemoteKeyValue):
    """The same store for one call that has no observer. It saves the time of looking for one again."""

    get = inspect.unwrap(RemoteKeyValue.get)
    commit = inspect.unwrap(RemoteKeyValue.commit)


class DispatchedKeyValue(RemoteKeyValue):
    """The same store for a transaction that runs on another event loop than its connection, which ``runner`` has."""

    def __init__(self, runner: Runner, connection: Callable[[], Connection], via: str | None) -> None:
        super().__init__(connection, via)
        self._runner = runner

    async def get(self, *args: Any, **options: Any) -> VersionedValue:
        return await self._runner.run(super().get(*args, **options))

    async def commit(self, *args: Any, **options: Any) -> CommitResult:
        return await self._runner.run(super().commit(*args, **options))


class _LockWait:
    """The pauses of a commit without reads that meets locks. It goes on while others commit on the contested key."""

    def __init__(self, connection: Connection, write: Write, via: str | None, timeout_s: float | None) -> None:
        self._connection = connection
        self._via = via
        self._contested = (write.container, write.key)
        self._pause_s = CONFLICT_PAUSE_S[0]
        self._interval_s = connection.timeout_s / 2 if timeout_s is None else timeout_s
        self._look_s = connection.window.loop.time() + self._interval_s
        self._looks_left = LOCKED_LOOKS_MAX if timeout_s is None else 0
        self._seen: dict[tuple[str, str], int] = {}

    async def pause(self, conflict: Conflict) -> None:
        """Wait before the next attempt, or raise the conflict if its key has not changed between two looks."""
        if conflict.details.get("container"):
            self._contested = (conflict.details["container"], conflict.details["key"])
        if self._connection.window.loop.time() >= self._look_s:
            if not self._looks_left:
                raise conflict
            self._looks_left -= 1
            self._look_s = self._connection.window.loop.time() + self._interval_s
            try:  # A stale read does not wait for the lock.
                found = await self._connection.commits.get(*self._contested, (), {}, "stale", self._via, PATIENCE_S)
            except GoStoreError:
                raise conflict from None
            if self._seen.get(self._contested) == found.version:
                raise conflict
            self._seen[self._contested] = found.version
        await asyncio.sleep(self._pause_s * self._connection.env.rng.uniform(0.5, 1.0))
        self._pause_s = min(2 * self._pause_s, CONFLICT_PAUSE_S[1])


def stored_size(write: Write, size_bytes_max: int = sys.maxsize) -> int:
    """Return the serialized size of a write's value, or raise an error that names the part that cannot be stored.

    A commit leaves this check to the node, and runs it only after a failure.
    """
    for what, name in (("container", write.container), ("key", write.key)):
        if not isinstance(name, str):
            raise BadRequest(f"{what} = {name!r:.50}: expected a string")
    try:
        value = without_numpy(write.value)
        check_value(value, len(write.path), write.path)
        return len(pack_checked(value, size_bytes_max, write.path))
    except (BadRequest, TooLarge) as error:
        raise type(error)(f"{write.container} {write.key!r}: {error.message}", **error.details) from None


async def _read[T](request: Awaitable[T]) -> T:
    try:
        return await request
    except TooLarge as error:
        error.definite = True  # An oversized reply is normally indefinite, but a read has no effect.
        raise
