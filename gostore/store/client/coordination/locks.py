"""A distributed lock with fencing tokens, and a leader election, built on leases, transactions and watches.

Both are a queue in the container :data:`CONTAINER` (Hunt et al., "ZooKeeper", USENIX ATC 2010, section 2.4). In one
transaction, a contender increments the queue's counter and stores a key with that number under its own lease. The
lowest number holds the lock, and is its fencing token. Each contender watches only its predecessor.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import AsyncIterator
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Final, NamedTuple, Self
from urllib.parse import quote
from weakref import WeakValueDictionary

from gostore.common.errors import BadRequest, Compacted, Fenced, GoStoreError, LeaseExpired, NotFound, Timeout
from gostore.common.sync_wrappers import sync_iterator_twin, sync_twin
from gostore.common.usage_hints import MemberHints
from gostore.store.api.keyvalue import Entry, Value
from gostore.store.api.lease_records import LOCKS, check_ttl
from gostore.store.api.optimistic_transaction import Transaction
from gostore.store.client.coordination import dropped_holders
from gostore.store.client.coordination.leases import Lease
from gostore.store.client.operations import ObservedHandle, observed
from gostore.store.client.transfer.bounded_tasks import cancel_and_wait

if TYPE_CHECKING:
    from gostore.store.client.objects import DbHandle, TransactionHandle

CONTAINER: Final = LOCKS
SEPARATOR: Final = "/"

TTL_S: Final = 10.0
"""The default time for which a failed holder keeps a lock. A shorter one also takes it from a slow holder sooner."""

JOIN_ATTEMPTS_MAX: Final = 256
"""The most attempts to join a queue. Contenders of different clients that arrive together conflict on its counter."""

_join_turns: Final[WeakValueDictionary[tuple[int, str], asyncio.Lock]] = WeakValueDictionary()
"""By client and queue: the turns in which the contenders of one client join, so that they do not conflict."""

WINDOW_GROWTH: Final = 8
"""The factor by which a contender widens the range of tokens in which it looks for its predecessor."""

REQUESTS_S: Final = 1.0
"""The time that the requests of an acquisition get if its timeout is shorter, so that it can take a free lock."""

TRY_S: Final = 2.0
TRY_GRANTS: Final = 20
"""With a timeout of 0, the lease must be granted within ``TRY_S``. The rest may take as long again, plus the time of
this many grants, so that a free lock is also taken over a slow network.
"""

FLOOR: Final = "floor"
"""The key of a number that all new tokens exceed. Only a restore writes it."""

_FLOOR_STEP: Final = 1 << 32


async def skip_issued_tokens(transaction: Transaction, container: str, wall_s: float, backup_floor: int) -> None:
    """Make new tokens exceed those of a backup's cluster, also those that it has issued after the backup.

    They continue from the time in microseconds, which grows faster than any counter. If the clock is behind, they still
    skip 2^32 numbers beyond the floors of both clusters.
    """
    floor = max(await transaction.get(container, FLOOR, default=0), backup_floor)
    transaction.set(container, FLOOR, max(floor + _FLOOR_STEP, round(wall_s * 1e6)))


class ElectedLeader(NamedTuple):
    """The leader of an election: the ``value`` that it has published, and its fencing ``token``."""

    value: Value
    token: int


class _Contender(ObservedHandle, MemberHints):
    """One participant in the queue of a lock or an election."""

    _operation_prefix = "coordination"

    def __init__(self, db: DbHandle, kind: str, name: str, ttl_s: float) -> None:
        if not isinstance(name, str) or not name:
            raise BadRequest(f"name = {name!r:.60}: expected a string that is not empty")
        check_ttl(ttl_s)
        self._runner = db._runner
        self._connection = db._connection
        self._db = db
        self._kind = kind
        self._title = f"{kind} {name!r}"
        self._counter = f"{kind}:{quote(name, safe='')}"
        self._prefix = self._counter + SEPARATOR
        self._ttl_s = ttl_s
        self.token = 0
        """The fencing token of the latest acquisition. Every later holder has a greater one."""
        self.lease: Lease | None = None
        """The lease of the current acquisition. Keys written with it are deleted before the holder changes."""
        self._token_lease: Lease | None = None
        """The lease with which ``token`` was acquired."""
        self._is_queued = False
        """Whether the current acquisition has found others before it."""

    def _key(self, token: int) -> str:
        return f"{self._prefix}{token:020d}"

    async def _acquire(self, value: Value, timeout_s: float | None) -> int:
        if timeout_s is not None and not (isinstance(timeout_s, int | float) and timeout_s >= 0):
            raise BadRequest(f"timeout_s = {timeout_s!r:.60}: expected None, or a number of seconds from 0")
        former = self.lease
        if former is not None and not (former is self._token_lease and former._ended.is_set()):
            raise BadRequest(f"this object already holds or awaits the {self._title}: give each task its own")
        self.lease = lease = self._db.lease(self._ttl_s)
        self._is_queued = False
        try:
            token = await self._contend(lease, former, value, math.inf if timeout_s is None else timeout_s)
        except Exception, asyncio.CancelledError:
            if self.lease is lease:  # After a resignation, this object may already contend again.
                await self._give_up()
            raise
        self.token = token
        self._token_lease = lease
        dropped_holders.register(self._key(token), self, lease)
        return token

    @observed("lock.acquire", is_read=False)
    async def _contend(self, lease: Lease, lost: Lease | None, value: Value, timeout_s: float) -> int:
        """Join the queue and wait for its head, all within one deadline. ``lost`` is this object's previous lease."""
        loop = asyncio.get_running_loop()
        began_s = loop.time()
        limit_s = max(timeout_s, REQUESTS_S) if timeout_s else TRY_S

        def explain_end() -> str:
            return self._expired_wait() if self.lease is lease else f"this object has withdrawn from the {self._title}"

        try:
            async with (
                asyncio.timeout(None if limit_s == math.inf else limit_s) as limit,
                lease._until_ended(explain_end),
            ):
                await lease.grant(keep_alive=True)
                if not timeout_s:
                    limit.reschedule(loop.time() + TRY_S + TRY_GRANTS * (loop.time() - began_s))
                if lost is not None:
                    await lost._close(is_urgent=True)  # It may still be at the head of the queue.
                token = await self._enqueue(value, lease)
                await self._wait_turn(token, began_s + timeout_s)
                await lease.keep_alive()  # The holder starts with a full time to live.
                return token
        except TimeoutError:
            if self._is_queued:
                raise Timeout(f"the {self._title} is held by another client", definite=True) from None
            raise Timeout(
                f"the {self._title} was not acquired within timeout_s = {timeout_s:g}, because the cluster did not "
                "answer in time: check its status, or allow more time",
                definite=True,
            ) from None

    def _expired_wait(self) -> str:
        return f"the lease expired during the wait for the {self._title}: try again"

    async def _create_container(self) -> None:
        await self._db.create_container(CONTAINER, separator=SEPARATOR)

    async def _enqueue(self, value: Value, lease: Lease) -> int:
        """Join the queue, and return the token. Only a cluster's first contender has to create the container."""
        join = partial(self._join, value=value, lease=lease)
        async with _join_turns.setdefault((id(self._connection()), self._counter), asyncio.Lock()):
            with suppress(NotFound):  # If the lease has expired, the second transaction raises that error again.
                return await self._db.transact(join, attempts_max=JOIN_ATTEMPTS_MAX)
            await self._create_container()
            return await self._db.transact(join, attempts_max=JOIN_ATTEMPTS_MAX)

    async def _join(self, t: TransactionHandle, value: Value, lease: Lease) -> int:
        # Within the transaction, the floor would make it span two shards. A concurrent restore may come second anyway.
        reads = [
            asyncio.ensure_future(self._db.get(CONTAINER, FLOOR, default=0)),
            asyncio.ensure_future(t.get(CONTAINER, self._counter, default=0)),
        ]
        try:
            floor, count = await asyncio.gather(*reads)
        except GoStoreError:
            await cancel_and_wait(reads)
            raise
        token: int = max(floor, count) + 1
        t.set(CONTAINER, self._counter, token)
        t.set(CONTAINER, self._key(token), value, lease=lease)
        return token

    async def _read_queue(self, *, start: str = "", end: str | None = None, limit: int | None = None) -> list[Entry]:
        """A queue lies in one shard, so a transaction's snapshot shows one state of it, and pauses no contender."""
        return await Transaction(self._db._store(None)).scan(CONTAINER, self._prefix, start=start, end=end, limit=limit)

    async def _wait_turn(self, token: int, deadline_s: float) -> None:
        own = self._key(token)
        has_warned = False
        window = 1  # Nobody joins before this contender, so its predecessor never comes closer.
        while True:
            first = [entry.key for entry in await self._read_queue(end=self._key(token + 1), limit=1)]
            self._is_queued = first != [own]
            if not self._is_queued:
                return
            while True:
                start = self._key(max(token - window, 0))
                near = [entry.key for entry in await self._read_queue(start=start, end=self._key(token + 1))]
                if own not in near:
                    raise LeaseExpired(self._expired_wait())
                if len(near) > 1 or start <= first[0]:
                    break
                window *= WINDOW_GROWTH
            if len(near) == 1:
                return
            left_s = deadline_s - asyncio.get_running_loop().time()
            if left_s <= 0:
                raise TimeoutError
            has_warned = has_warned or dropped_holders.warn_if_dropped(self._db._connection(), first[0], self._title)
            with suppress(Compacted):  # The queue is read again anyway.
                async with self._db.watch(CONTAINER, key=near[-2]) as watch:
                    if await self._db.exists(CONTAINER, near[-2]):
                        await watch.poll(min(left_s, self._ttl_s))

    async def _give_up(self, *, is_urgent: bool = True) -> None:
        lease = self.lease
        self.lease = None
        if lease is not None:
            lease._end()  # This wakes a waiting acquisition, even if the lease is still being granted.
            await lease._close(is_urgent=is_urgent)

    def _held_lease(self) -> Lease:
        if self.lease is None:
            raise BadRequest(f"this object does not hold the {self._title}")
        return self.lease

    async def _release(self) -> None:
        lease = self._held_lease()
        try:
            await self._check_and_revoke(lease)
        except Exception, asyncio.CancelledError:
            await self._give_up()
            raise

    @observed("lock.release", is_read=False)
    async def _check_and_revoke(self, lease: Lease) -> None:
        await self.check()
        self.lease = None
        with suppress(LeaseExpired):  # It was held until the check.
            await lease.revoke()

    async def check(self, transaction: TransactionHandle | None = None) -> None:
        """Raise :class:`Fenced` unless this object is still the holder.

        Args:
            transaction: A transaction that is to commit only if this object is still the holder then, which fences its
                writes.
        """
        is_lost = self._token_lease is not None and self._token_lease._is_lost
        if is_lost or not await (transaction or self._db).exists(CONTAINER, self._key(self.token)):
            raise Fenced(f"token {self.token} does not hold the {self._title}: another client may hold it now")

    check_sync = sync_twin(check)

    async def wait_lost(self) -> None:
        """Wait until another client may have become the holder, because the lease was not renewed in time.

        The loss is final: the lease is no longer renewed, :meth:`check` fails, and this object may contend again.
        """
        await self._held_lease().wait_lost()

    wait_lost_sync = sync_twin(wait_lost)

    def __repr__(self) -> str:
        return f"<{self._title}, token {self.token}>"


class DistributedLock(_Contender):
    """A fair, non-reentrant lock for ``async with`` or ``with``, which a failed holder loses after ``ttl_s``.

    A holder that was paused may lose the lock without knowing. Protect writes to the store with :meth:`check`, and
    give other resources the ``token``, so that they can reject tokens lower than one that they have seen.
    """

    def __init__(self, db: DbHandle, name: str, ttl_s: float) -> None:
        super().__init__(db, "lock", name, ttl_s)

    async def acquire(self, timeout_s: float | None = None) -> int:
        """Wait for the lock, and return its fencing token.

        Args:
            timeout_s: How long to wait, also during an outage, or None for no limit. The requests get at least a
                second, and leaving the queue may take one more. With 0, the call does not wait for another holder.

        Raises:
            Timeout: The time is over.
        """
        return await self._acquire(None, timeout_s)

    acquire_sync = sync_twin(acquire)

    async def release(self) -> None:
        """Release the lock. Raises :class:`Fenced` if it was lost before, so that the work was not exclusive."""
        try:
            await self._release()
        except GoStoreError as error:
            error.definite = False  # This ends a block whose work has been done.
            raise

    release_sync = sync_twin(release)

    async def _leave(self, kind: type[BaseException] | None) -> None:
        if kind is None and self.lease is not None:
            await self.release()
        elif self.lease is not None:
            await self._abandon()

    @observed("coordination.release", is_read=False)
    async def _abandon(self) -> None:
        await self._give_up()

    async def __aenter__(self) -> Self:
        await self.acquire()
        return self

    async def __aexit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if kind is not GeneratorExit:  # A coroutine that is being closed cannot wait.
            await self._runner.run(self._leave(kind))

    def __enter__(self) -> Self:
        self.acquire_sync()
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        self._runner.run_sync(self._leave(kind))


class LeaderElection(_Contender):
    """An election among clients. Candidates lead in the order of their arrival, each with a greater fencing token."""

    def __init__(self, db: DbHandle, name: str, ttl_s: float) -> None:
        super().__init__(db, "election", name, ttl_s)

    async def campaign(self, value: Value, timeout_s: float | None = None) -> int:
        """Wait until this candidate leads, and return its fencing token.

        Args:
            value: What observers see while this candidate leads, such as its name.
            timeout_s: How long to wait, also during an outage, or None for no limit. The requests get at least a
                second, and leaving the queue may take one more. With 0, the call does not wait for another holder.

        Raises:
            Timeout: The time is over. The candidate has withdrawn.
            LeaseExpired: The candidate has lost its place, or another task has called :meth:`resign`.
        """
        return await self._acquire(value, timeout_s)

    campaign_sync = sync_twin(campaign)

    async def proclaim(self, value: Value) -> None:
        """Publish a new value without a new election.

        Args:
            value: What observers see from now on.

        Raises:
            Fenced: This candidate does not lead.
        """

        async def replace(t: TransactionHandle) -> None:
            await self.check(t)
            t.set(CONTAINER, self._key(self.token), value, lease=self._held_lease())

        await self._db.transact(replace)

    proclaim_sync = sync_twin(proclaim)

    async def resign(self) -> None:
        """Let the next candidate lead: now or, if the cluster cannot be reached, when the lease expires.

        A :meth:`campaign` of this object that is still waiting ends too.
        """
        await self._give_up(is_urgent=False)

    resign_sync = sync_twin(resign)

    async def leader(self) -> ElectedLeader | None:
        """Return the current leader, or None if there is no candidate."""
        with suppress(NotFound):  # Nobody has used a lock or an election yet.
            for first in await self._read_queue(limit=1):
                return ElectedLeader(first.value, int(first.key.removeprefix(self._prefix)))
        return None

    leader_sync = sync_twin(leader)

    async def observe(self) -> AsyncIterator[ElectedLeader | None]:
        """Yield the result of :meth:`leader` now and whenever it changes. A slow observer skips to the latest one."""
        known = await self._first_leader()
        while True:
            yield known
            known = await self._next_leader(known)

    observe_sync = sync_iterator_twin(observe)

    @observed("coordination.observe", is_read=True)
    async def _first_leader(self) -> ElectedLeader | None:
        await self._create_container()
        return await self.leader()

    @observed("coordination.observe", is_read=True)
    async def _next_leader(self, known: ElectedLeader | None) -> ElectedLeader | None:
        while True:
            with suppress(Compacted):
                async with self._db.watch(CONTAINER, prefix=self._prefix) as watch:
                    while await self.leader() == known:
                        await anext(watch)
            if (current := await self.leader()) != known:
                return current
