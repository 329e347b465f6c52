"""The client API of a cluster's database: ``cluster.db``."""

from __future__ import annotations

import asyncio
import inspect
import os
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Mapping
from types import TracebackType
from typing import Any, Self, cast, overload

from gostore.common.errors import BadRequest, Conflict, LeaseExpired
from gostore.common.forgotten_await import PendingWork
from gostore.common.member_guesses import DB_KEYWORD_RECIPES, DB_RECIPES
from gostore.common.sync_wrappers import (
    Runner,
    dispatches_itself,
    read_only,
    reader_of,
    shown_as_table,
    sync_twin,
    varies,
)
from gostore.common.usage_hints import MemberHints, suggests_keywords
from gostore.common.varying import VERSION, Varying
from gostore.store.api.keyvalue import CommitResult, Path, PointRead, Value, VersionedValue, Write, check_write_level
from gostore.store.api.optimistic_transaction import TRANSACTION_ATTEMPTS_MAX, ConflictCount, Transaction, transact
from gostore.store.api.results.objects import BackupReport, ContainerOptions, RestoreReport, ShardReport
from gostore.store.api.transaction_blocks import Block, first_object
from gostore.store.client import backup, object_batches
from gostore.store.client.connection import Connection
from gostore.store.client.coordination.leases import Lease, id_of
from gostore.store.client.coordination.locks import TTL_S, DistributedLock, LeaderElection
from gostore.store.client.io_thread import ClientThread
from gostore.store.client.object_reads import ObjectReader, Step
from gostore.store.client.operations import CURRENT, observed
from gostore.store.client.range_scans import KeyRange, Pairs, scan_in_transaction, scan_range
from gostore.store.client.remote_keyvalue import DispatchedKeyValue, RemoteKeyValue, UnobservedKeyValue
from gostore.store.client.retries import Numbering, Request
from gostore.store.client.watch import Watch
from gostore.store.comm.call_constants import CONFLICT_PAUSE_S, SILENT_S, TIMEOUT_S, TRANSACT_PAUSE_S_MAX


class TransactionHandle(ObjectReader, MemberHints, PendingWork):
    """An optimistic transaction: it records its reads, buffers its writes, and commits them atomically::

        async with db.transaction() as t:
            if await t.get("accounts", "alice", "balance") >= 10:
                t.add("accounts", "alice", -10, "balance")
                t.add("accounts", "bob", 10, "balance")

    Leaving the block commits the transaction; an exception aborts it. The commit raises :class:`Conflict` if data that
    were read have changed in the meantime; then nothing was written. :meth:`DbHandle.transact` retries such a
    transaction for you.

    Reads from different shards may reflect different moments. If so, and data have changed, an exception of the block
    is replaced by :class:`Conflict`, because it may rest on a state that never existed.

    The methods take the same arguments as those of ``db``, but writes are not awaited. A transaction has at most 1,024
    reads and writes, and 4 MiB in total; a scan counts as one read per shard.
    """

    _operation_prefix = "transaction"
    _recipes = DB_RECIPES

    def __init__(self, runner: Runner, transaction: Transaction, via: str | None = None) -> None:
        self._runner = runner
        self._connection = cast(RemoteKeyValue, transaction.store)._connection
        self._transaction = transaction
        self._via = via

    def _unfinished_work(self) -> str:
        if not self._transaction.lacks_commit:
            return ""
        return "A transaction has written nothing yet: call `await t.commit()`, or use `async with db.transaction()`."

    def _check_via(self, via: str | None) -> None:
        if via not in (None, self._via):
            raise BadRequest(f"via = {via!r:.60}: choose the node for the whole transaction, when you begin it")

    def _check_read(self, consistency: str, via: str | None) -> None:
        self._check_via(via)
        if consistency != "linearizable":
            raise BadRequest(f"consistency = {consistency!r:.60}: a transaction is always linearizable; read with db")

    async def _read(self, container: str, key: str, path: Path, consistency: str, via: str | None) -> VersionedValue:
        self._check_read(consistency, via)
        return await self._transaction.get_versioned(container, key, path)

    async def _read_range(self, keys: KeyRange, consistency: str, via: str | None) -> Pairs:
        self._check_read(consistency, via)
        return await scan_in_transaction(self._transaction, keys)

    def _before_write(
        self, container: str, key: str, if_version: int | None, level: str | None, via: str | None
    ) -> None:
        self._check_via(via)
        if level is not None:
            raise BadRequest(f"consistency = {level!r:.60}: a transaction has no consistency level; write with db")
        if if_version is not None:
            self._transaction.require_version(container, key, if_version)

    @suggests_keywords
    def set(
        self,
        container: str,
        key: str,
        value: Value,
        *path: Step,
        lease: Lease | str | None = None,
        if_version: int | None = None,
        consistency: str | None = None,
        via: str | None = None,
    ) -> None:
        """Store an object, or its nested part at ``path``, when this transaction commits.

        Missing parents within the object are created.

        Args:
            container: The name of the container.
            key: The key of the object.
            value: The value to store.
            *path: The dictionary keys and list indexes that lead to a part of the object. Without any, the whole object
                is meant.
            lease: A lease or its id. The object is deleted when the lease ends, unless a later write replaces the whole
                object without it.
            if_version: The version that the object must have, where 0 means absent. Otherwise the write fails with
                ``PreconditionFailed``.
            consistency: The level ``"one"``, ``"quorum"`` or ``"all"``: how many replicas must have the write before
                the call returns. Raft always needs a majority. If too many are known to be down, the call fails at once
                with ``Unavailable``. A transaction, or a write with ``if_version`` or a lease, takes no level.
            via: The name of the node that the client asks. By default the client chooses one.
        """
        self._before_write(container, key, if_version, consistency, via)
        self._transaction.set(container, key, value, path, id_of(lease))

    @suggests_keywords
    def add(
        self,
        container: str,
        key: str,
        amount: float,
        *path: Step,
        lease: Lease | str | None = None,
        if_version: int | None = None,
        consistency: str | None = None,
        via: str | None = None,
    ) -> None:
        """Add to a stored number when this transaction commits; a missing number counts as 0.

        Transactions that only add never conflict with each other.

        Args:
            container: The name of the container.
            key: The key of the object.
            amount: The number to add, which may be negative.
            *path: The dictionary keys and list indexes that lead to a part of the object. Without any, the whole object
                is meant.
            lease: A lease or its id. The object is deleted when the lease ends, unless a later write replaces the whole
                object without it.
            if_version: The version that the object must have, where 0 means absent. Otherwise the write fails with
                ``PreconditionFailed``.
            consistency: The level ``"one"``, ``"quorum"`` or ``"all"``: how many replicas must have the write before
                the call returns. Raft always needs a majority. If too many are known to be down, the call fails at once
                with ``Unavailable``. A transaction, or a write with ``if_version`` or a lease, takes no level.
            via: The name of the node that the client asks. By default the client chooses one.
        """
        self._before_write(container, key, if_version, consistency, via)
        self._transaction.add(container, key, amount, path, id_of(lease))

    @suggests_keywords
    def delete(
        self,
        container: str,
        key: str,
        *path: Step,
        if_version: int | None = None,
        consistency: str | None = None,
        via: str | None = None,
    ) -> None:
        """Delete an object, or a nested part of it, when this transaction commits. It need not exist.

        Args:
            container: The name of the container.
            key: The key of the object.
            *path: The dictionary keys and list indexes that lead to a part of the object. Without any, the whole object
                is meant.
            if_version: The version that the object must have, where 0 means absent. Otherwise the write fails with
                ``PreconditionFailed``.
            consistency: The level ``"one"``, ``"quorum"`` or ``"all"``: how many replicas must have the write before
                the call returns. Raft always needs a majority. If too many are known to be down, the call fails at once
                with ``Unavailable``. A transaction, or a write with ``if_version`` or a lease, takes no level.
            via: The name of the node that the client asks. By default the client chooses one.
        """
        self._before_write(container, key, if_version, consistency, via)
        self._transaction.delete(container, key, path)

    async def commit(self) -> CommitResult:
        """Commit all writes atomically and return the new versions.

        Raises :class:`Conflict`; then nothing was written.
        """
        return await self._transaction.commit()

    commit_sync = sync_twin(commit)

    def abort(self) -> None:
        """Abort the transaction and discard its writes."""
        self._transaction.abort()

    async def __aenter__(self) -> Self:
        return self.__enter__()

    async def __aexit__(self, kind: type[BaseException] | None, error: object, trace: TracebackType | None) -> None:
        may_write = error is None and self._transaction.writes
        runner = self._runner if may_write else reader_of(self._runner)
        await runner.run(self._exit(error))

    def __enter__(self) -> Self:
        self._transaction.is_in_block = True
        return self

    def __exit__(self, kind: type[BaseException] | None, error: object, trace: TracebackType | None) -> None:
        self._runner.run_sync(self._exit(error))

    @observed("transaction.exit", is_read=False)
    async def _exit(self, error: object) -> None:
        await self._transaction.__aexit__(None, error, None)


class DbHandle(ObjectReader, MemberHints):
    """A client handle for a cluster's database, which stores nested objects by key in named containers.

    A value consists of None, booleans, numbers, strings, bytes, lists, and dictionaries with string keys. It has at
    most 1 MiB when serialized (``db.value_size_bytes_max``) and 64 levels; a key has at most 1 KiB
    (``db.key_size_bytes_max``). Any node can serve any call; ``via`` selects one by name. A write returns when a
    majority of the replicas has synced it, unless its ``consistency`` asks for another number.

    All methods can raise :class:`NotFound` for an unknown container, :class:`WrongType` for a path that does not fit
    the value, :class:`TooLarge`, :class:`Unavailable`, :class:`Unreachable` and :class:`Timeout`. Unless the error's
    attribute ``definite`` is true, a write may have happened.

    ``docs/reference/results.md`` lists the keys of the dictionaries that the methods return.
    """

    _recipes = DB_RECIPES
    _keyword_recipes = DB_KEYWORD_RECIPES

    _operation_prefix = "db"

    def __init__(self, runner: Runner, connection: Callable[[], Connection]) -> None:
        self._runner = runner
        self._connection = connection

    def _store(self, via: str | None) -> RemoteKeyValue:
        return RemoteKeyValue(self._connection, via)

    # containers

    async def create_container(
        self, name: str, *, separator: str | None = None, replication: str | None = None
    ) -> None:
        """Create a container: a named key-value collection, like a table.

        If it exists with the same options, nothing happens.

        Args:
            name: The name of the container.
            separator: A text such as ``"/"``. Keys with the same prefix before its first occurrence are stored in the
                same shard.
            replication: The replication policy; by default the cluster's setting ``db.replication``.

        Raises:
            AlreadyExists: The container exists with other options.
        """
        await self._store(None).create_container(name, separator=separator, replication=replication)

    create_container_sync = sync_twin(create_container)

    async def drop_container(self, name: str) -> None:
        """Delete a container (a named key-value collection, like a table) with all its objects.

        Args:
            name: The name of the container.
        """
        await self._store(None).drop_container(name)

    drop_container_sync = sync_twin(drop_container)

    @read_only
    async def containers(self) -> dict[str, ContainerOptions]:
        """Return the options of all containers (named key-value collections, like tables), by name."""
        return await self._store(None).containers()

    containers_sync = sync_twin(containers)

    # objects

    async def _read(self, container: str, key: str, path: Path, consistency: str, via: str | None) -> VersionedValue:
        store = (RemoteKeyValue if CURRENT.get() else UnobservedKeyValue)(self._connection, via)
        return await store.get(container, key, path, consistency=consistency)

    async def _read_range(self, keys: KeyRange, consistency: str, via: str | None) -> Pairs:
        return await scan_range(self._store(via), keys, consistency)

    @varies(VERSION)
    async def set(
        self,
        container: str,
        key: str,
        value: Value,
        *path: Step,
        lease: Lease | str | None = None,
        if_version: int | None = None,
        consistency: str | None = None,
        via: str | None = None,
    ) -> int:
        """Store an object, or a part of it at ``path``.

        Example::

            async with gs.simulate(3) as cluster:
                await cluster.db.create_container("accounts")
                await cluster.db.set("accounts", "alice", {"balance": 10})
                await cluster.db.add("accounts", "alice", 5, "balance")
                assert await cluster.db.get("accounts", "alice", "balance") == 15

        Args:
            container: The name of the container.
            key: The key of the object.
            value: The value to store.
            *path: The dictionary keys and list indexes that lead to a part of the object. Without any, the whole object
                is meant.
            lease: A lease or its id. The object is deleted when the lease ends, unless a later write replaces the whole
                object without it.
            if_version: The version that the object must have, where 0 means absent. Otherwise the write fails with
                ``PreconditionFailed``.
            consistency: The level ``"one"``, ``"quorum"`` or ``"all"``: how many replicas must have the write before
                the call returns. Raft always needs a majority. If too many are known to be down, the call fails at once
                with ``Unavailable``. A transaction, or a write with ``if_version`` or a lease, takes no level.
            via: The name of the node that the client asks. By default the client chooses one.

        Returns:
            The new version of the object.
        """
        return await self._write(Write("set", container, key, value, path, id_of(lease)), if_version, consistency, via)

    set_sync = sync_twin(set)

    @varies(VERSION)
    async def add(
        self,
        container: str,
        key: str,
        amount: float,
        *path: Step,
        lease: Lease | str | None = None,
        if_version: int | None = None,
        consistency: str | None = None,
        via: str | None = None,
    ) -> int:
        """Add to a number; a missing one counts as 0. Returns the new version of the object, not the sum.

        Args:
            container: The name of the container.
            key: The key of the object.
            amount: The number to add, which may be negative.
            *path: The dictionary keys and list indexes that lead to a part of the object. Without any, the whole object
                is meant.
            lease: A lease or its id. The object is deleted when the lease ends, unless a later write replaces the whole
                object without it.
            if_version: The version that the object must have, where 0 means absent. Otherwise the write fails with
                ``PreconditionFailed``.
            consistency: The level ``"one"``, ``"quorum"`` or ``"all"``: how many replicas must have the write before
                the call returns. Raft always needs a majority. If too many are known to be down, the call fails at once
                with ``Unavailable``. A transaction, or a write with ``if_version`` or a lease, takes no level.
            via: The name of the node that the client asks. By default the client chooses one.
        """
        return await self._write(Write("add", container, key, amount, path, id_of(lease)), if_version, consistency, via)

    add_sync = sync_twin(add)

    @varies(VERSION)
    async def delete(
        self,
        container: str,
        key: str,
        *path: Step,
        if_version: int | None = None,
        consistency: str | None = None,
        via: str | None = None,
    ) -> int:
        """Delete an object, or a part of it. It need not exist. Returns the version of the deletion.

        Args:
            container: The name of the container.
            key: The key of the object.
            *path: The dictionary keys and list indexes that lead to a part of the object. Without any, the whole object
                is meant.
            if_version: The version that the object must have, where 0 means absent. Otherwise the write fails with
                ``PreconditionFailed``.
            consistency: The level ``"one"``, ``"quorum"`` or ``"all"``: how many replicas must have the write before
                the call returns. Raft always needs a majority. If too many are known to be down, the call fails at once
                with ``Unavailable``. A transaction, or a write with ``if_version`` or a lease, takes no level.
            via: The name of the node that the client asks. By default the client chooses one.
        """
        return await self._write(Write("delete", container, key, None, path), if_version, consistency, via)

    delete_sync = sync_twin(delete)

    async def set_many(
        self,
        container: str,
        values: Mapping[str, Value],
        *,
        lease: Lease | str | None = None,
        consistency: str | None = None,
        via: str | None = None,
    ) -> None:
        """Store many objects, several times as fast as concurrent calls of :meth:`set`.

        Each object is written atomically, but the call is not atomic: readers may see some objects before others.
        If the store fails during the call, the error's ``details["written"]`` lists the keys that were written, and
        ``details["uncertain"]`` those that may have been, or may still be. No other key was written.

        Example::

            async with gs.simulate(3) as cluster:
                await cluster.db.create_container("squares")
                await cluster.db.set_many("squares", {str(n): n * n for n in range(100)})
                assert await cluster.db.get_many("squares", ["7", "none"]) == {"7": 49}

        Args:
            container: The name of the container.
            values: The value of each key. If one of them cannot be stored, none is written.
            lease: A lease or its id. The object is deleted when the lease ends, unless a later write replaces the whole
                object without it.
            consistency: The level ``"one"``, ``"quorum"`` or ``"all"``: how many replicas must have the write before
                the call returns. Raft always needs a majority. If too many are known to be down, the call fails at once
                with ``Unavailable``. A transaction, or a write with ``if_version`` or a lease, takes no level.
            via: The name of the node that the client asks. By default the client chooses one.
        """
        await object_batches.set_many(self._store(via), container, values, id_of(lease), consistency)

    set_many_sync = sync_twin(set_many)

    @read_only
    async def get_many(
        self, container: str, keys: Iterable[str], *, consistency: str = "linearizable", via: str | None = None
    ) -> dict[str, Value]:
        """Return the values of those keys that exist, as a dictionary in the order of ``keys``.

        Each key is read like :meth:`get`, at a moment of its own. For one state of all keys, use :meth:`scan` or a
        transaction.

        Args:
            container: The name of the container.
            keys: The keys to read.
            consistency: ``"linearizable"`` reads the latest value. ``"stale"`` reads what the nearest replica has
                applied; this may be outdated, but works without a majority. The levels ``"one"``, ``"quorum"`` and
                ``"all"`` say how many replicas take part; if too many are known to be down, the call fails at once with
                ``Unavailable``. A transaction accepts only the default.
            via: The name of the node that the client asks. By default the client chooses one.
        """
        return await object_batches.get_many(self._store(via), container, keys, consistency)

    get_many_sync = sync_twin(get_many)

    async def _write(self, write: Write, if_version: int | None, level: str | None, via: str | None) -> int:
        if level is not None:
            check_write_level(level, is_conditional=if_version is not None or bool(write.lease))
        if if_version is None:
            plain = (RemoteKeyValue if CURRENT.get() else UnobservedKeyValue)(self._connection, via)
            return (await plain.commit((), [write], level=level)).version

        async def write_if_unchanged(transaction: Transaction) -> int:
            transaction.require_version(write.container, write.key, if_version)
            transaction.write(write)
            return (await transaction.commit()).version

        store = self._store(via)
        unread = Transaction(store)
        unread.require_version(write.container, write.key, if_version)  # These two calls check the arguments.
        unread.write(write)
        connection = self._connection()
        try:
            # The commit alone can test the version, which saves a read. But a leaderless replica would test it against
            # its own state, which may be stale. And without a majority, a commit would stay in doubt.
            if connection.has_ordered_writes and not connection.has_failed_node():
                condition = PointRead(write.container, write.key, if_version)
                return (await store.commit([condition], [write], is_condition=True)).version
        except (Conflict, BadRequest, LeaseExpired) as error:  # Only a read tells whether the version is the cause.
            if not error.definite:
                raise
        return await transact(store, write_if_unchanged, pause=self._backoff())

    # coordination

    @suggests_keywords
    def lease(self, ttl_s: float) -> Lease:
        """Return a new lease with this time to live, for ``await``, ``async with`` or ``with``.

        Args:
            ttl_s: The time to live. The lease ends if it is not renewed for this long.
        """
        return Lease(self._runner, self._connection, ttl_s)

    def lease_sync(self, ttl_s: float) -> Lease:
        """Grant a lease with this time to live; the same as ``await db.lease(ttl_s)``."""
        return self.lease(ttl_s).grant_sync()

    @read_only
    async def find_lease(self, lease_id: str) -> Lease:
        """Return an existing lease, which another client may have granted.

        Args:
            lease_id: The ``id`` of the lease.

        Raises:
            LeaseExpired: The lease has ended.
        """
        return await Lease._find(self._runner, self._connection, lease_id)

    find_lease_sync = sync_twin(find_lease)

    @suggests_keywords
    def lock(self, name: str, *, ttl_s: float = TTL_S) -> DistributedLock:
        """Return a contender for the lock with this name: ``async with db.lock("report") as lock``.

        Args:
            name: The name, on which all participants agree.
            ttl_s: The time to live. The lease ends if it is not renewed for this long.
        """
        return DistributedLock(self, name, ttl_s)

    @suggests_keywords
    def election(self, name: str, *, ttl_s: float = TTL_S) -> LeaderElection:
        """Return a candidate or observer of the leader election with this name.

        Args:
            name: The name, on which all participants agree.
            ttl_s: The time to live. The lease ends if it is not renewed for this long.
        """
        return LeaderElection(self, name, ttl_s)

    # transactions

    @suggests_keywords
    def transaction(self, *, via: str | None = None) -> TransactionHandle:
        """Begin a transaction, for ``async with`` or ``with``. It is not retried; see :meth:`transact` for retries.

        Args:
            via: The name of the node that the client asks. By default the client chooses one.

        Returns:
            The transaction, which commits at the end of the block.
        """
        return TransactionHandle(self._runner, Transaction(self._store(via)), via)

    @overload
    async def transact[T](
        self, body: Callable[[TransactionHandle], Awaitable[T]], *, attempts_max: int = ..., via: str | None = ...
    ) -> T: ...
    @overload
    async def transact[T](
        self, body: Callable[[TransactionHandle], T], *, attempts_max: int = ..., via: str | None = ...
    ) -> T: ...
    @dispatches_itself
    async def transact[T](
        self,
        body: Callable[[TransactionHandle], Awaitable[T]] | Callable[[TransactionHandle], T],
        *,
        attempts_max: int = TRANSACTION_ATTEMPTS_MAX,
        via: str | None = None,
    ) -> T:
        """Run ``body(t)`` in a transaction, commit it, and return the result. After a conflict it is run again.

        The function runs on the caller's event loop, or in a simulation in virtual time. The random pause between two
        attempts grows up to 1 s.

        Args:
            body: A function of the transaction, which may be ``async``. It may run several times, and should therefore
                have no other side effects. Its exceptions propagate.
            attempts_max: The largest number of attempts.
            via: The name of the node that the client asks. By default the client chooses one.

        Raises:
            Conflict: The last attempt has had a conflict too. The error names the contested key.

        Example::

            async def double(t):
                t.set("accounts", "alice", 2 * await t.get("accounts", "alice", default=1))

            async with gs.simulate(3) as cluster:
                await cluster.db.create_container("accounts")
                await cluster.db.transact(double)
                assert await cluster.db.get("accounts", "alice") == 2
        """

        async def attempt(transaction: Transaction) -> T:
            return await _resolved(body(TransactionHandle(self._runner, transaction, via)))

        async def attempts(store: RemoteKeyValue) -> T:
            return await transact(store, attempt, pause=self._backoff(), attempts_max=attempts_max)

        if isinstance(self._runner, ClientThread):  # The function may use objects of the caller's loop and thread.
            return await attempts(DispatchedKeyValue(self._runner, self._connection, via))
        return await self._runner.run(attempts(self._store(via)))

    def transact_sync[T](
        self,
        body: Callable[[TransactionHandle], Awaitable[T]] | Callable[[TransactionHandle], T],
        *,
        attempts_max: int = TRANSACTION_ATTEMPTS_MAX,
        via: str | None = None,
    ) -> T:
        """Block until :meth:`transact` is done. A plain function runs in this thread, and reads with ``t.get_sync``."""
        run = self._runner.run_sync
        if inspect.iscoroutinefunction(body) or attempts_max < 1:
            return cast("T", run(self.transact(body, attempts_max=attempts_max, via=via)))

        def attempt() -> T:
            with self.transaction(via=via) as t:
                result = run(_resolved(body(t)))
                run(t._transaction.finish())
            return result

        conflicts = ConflictCount(attempts_max)
        pause = self._backoff()
        for number in range(1, attempts_max + 1):
            try:
                return attempt()
            except Conflict as conflict:
                conflicts.add(conflict)
            run(pause(number))
        raise AssertionError("the last conflict was not raised")

    def _backoff(self) -> Callable[[int], Coroutine[Any, Any, None]]:
        """Return the pause between the attempts of a transaction that begins now.

        Attempts collide if they overlap, so the pauses that spread them out must grow with the duration of an attempt.
        """
        env = self._connection().env
        begun_ms = env.wall_ms()
        previous_s = 0.0

        async def pause(attempt: int) -> None:
            nonlocal begun_ms, previous_s
            least_s, most_s = CONFLICT_PAUSE_S
            took_s = (env.wall_ms() - begun_ms) / 1000
            # A single long attempt has probably waited for a failover, and met no crowd.
            usual_s = min(took_s, previous_s) if took_s > SILENT_S else took_s
            previous_s = took_s
            pause_s = min(max(usual_s, least_s), most_s) * 2 ** min(attempt, 5)
            await asyncio.sleep(min(pause_s, TRANSACT_PAUSE_S_MAX) * env.rng.uniform(0.5, 1.0))
            begun_ms = env.wall_ms()

        return pause

    async def run(self, block: Block, *, via: str | None = None) -> list[Value]:
        """Run a block, a list of operations with variables, as one transaction at a node, with a single request.

        The node retries the block after a conflict. If the node fails, the call goes on at another one, and takes
        effect at most once. If the block reads from another shard than that of its first write, its results may be
        lost with the node. The call then raises an indefinite :class:`Timeout`.

        Args:
            block: The operations, as a :class:`~gostore.Block`.
            via: The name of the node that the client asks. By default the client chooses one.

        Returns:
            The values of the block's results.
        """
        connection = self._connection()
        steps = block.to_wire()
        place = first_object(steps)
        numbering = Numbering(connection.requests)
        request = Request("db", "run", (steps,), via=via, numbering=numbering, lane=place)
        if place and via is None:
            request.first = connection.first_node(*place)
        if place and (shard := connection.routes.shard(*place)) is not None:
            request.lane = (place[0], shard)
        return list((await connection.send(request)).value)

    run_sync = sync_twin(run)

    @suggests_keywords
    def watch(
        self,
        container: str,
        *,
        key: str | None = None,
        prefix: str | None = None,
        since: int | str | Mapping[int, int] | None = None,
        timeout_s: float = TIMEOUT_S,
    ) -> Watch:
        """Receive all changes of a key, or of all keys with a prefix.

        :mod:`gostore.store.client.watch` states the guarantees.

        Args:
            container: The name of the container.
            key: The single key to watch.
            prefix: The prefix of the keys to watch instead. ``""`` selects the whole container.
            since: The ``position`` of a change, or a version, after which the watch starts. By default it starts now.
            timeout_s: How long a shard may be without a leader before the watch raises :class:`Unavailable`.

        Returns:
            The watch, for ``async with`` and ``async for``.

        Raises:
            BadRequest: An argument is invalid.

        Example::

            async with gs.simulate(3) as cluster:
                await cluster.db.create_container("config")
                async with cluster.db.watch("config", prefix="limits/") as watch:
                    await cluster.db.set("config", "limits/users", 100)
                    async for change in watch:
                        print(change.key, change.version, change.value)
                        break
        """
        return Watch(
            self._runner, self._connection, container, key=key, prefix=prefix, since=since, timeout_s=timeout_s
        )

    @read_only
    @shown_as_table("shard", "primary", "generation", "replicas", "objects", "size_bytes", "health")
    @varies(Varying("last_index committed applied quiet behind prepared coordinated"))
    async def shards(self) -> list[ShardReport]:
        """Return the status of every shard, with its leader (``primary``), its replicas and its health."""
        return list((await self._connection().call("db", "shards")).value)

    shards_sync = sync_twin(shards)

    # backup

    async def backup(self, path: str | os.PathLike[str], *, containers: Iterable[str] | None = None) -> BackupReport:
        """Write a consistent snapshot of containers (named key-value collections) to a local file.

        Every transaction is included completely or not at all; writers pause for a moment. Keys keep their leases,
        which a restore grants again with a full time to live.

        Args:
            path: The local file to write.
            containers: The names of the containers; by default all except those of the file system.

        Raises:
            NotFound: A container does not exist.
            Unavailable: A shard cannot be read.
        """
        return await backup.backup(self._connection(), path, containers)

    backup_sync = sync_twin(backup)

    async def restore(
        self, path: str | os.PathLike[str], *, containers: Iterable[str] | None = None, replace: bool = False
    ) -> RestoreReport:
        """Restore all or some containers (named key-value collections) of a backup file.

        They become visible at the end, atomically in groups of up to 128. After an interruption, repeat the call.

        Args:
            path: The local file that :meth:`backup` has written.
            containers: The names of the containers; by default all in the file.
            replace: If true, the current content of an existing container is deleted.

        Raises:
            AlreadyExists: A container exists, and ``replace`` is false.
            Corrupt: The file is damaged or truncated. Nothing has been changed.
        """
        return await backup.restore(self._connection(), path, containers, replace=replace)

    restore_sync = sync_twin(restore)

    def __repr__(self) -> str:
        return "<db>"


async def _resolved[T](result: Awaitable[T] | T) -> T:
    if inspect.isawaitable(result):
        return await result
    return result
