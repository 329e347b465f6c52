"""A workload of leases and a lock, which ``gostore sim --leases`` runs beside the other clients.

Its checks use only replies and the clients' common clock:

* A lease and its keys last for a time to live after the last acknowledged renewal was sent, unless it is revoked.
* The keys of a revoked lease are gone. Those of an abandoned one disappear, in however many shards they lie, and a
  watch reports it, at most :data:`EXPIRY_S` after the cluster has settled and the time to live has passed.
* A key that was overwritten without its lease stays.
* The lock has one holder at a time, its tokens are unique and increase, and fenced writes commit in their order.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final

from gostore.common.env_interfaces import Rng
from gostore.common.errors import Compacted, Fenced, GoStoreError, LeaseExpired, Unavailable
from gostore.store.client.coordination.leases import Lease
from gostore.store.client.coordination.locks import DistributedLock
from gostore.store.client.objects import DbHandle, TransactionHandle
from gostore.store.client.watch import Watch

CONTAINER: Final = "leased"
TTL_S: Final = (0.5, 2.5)
TTL_READS: Final = 5
"""A time to live is longer by the time of this many reads, so that a lease is usable on a slow network too."""
WIDE_KEYS: Final = 64
"""The number of keys of one lease that is abandoned during the faults."""
LASTING_TTL_S: Final = 86_400.0
LASTING_LEASES: Final = 4
"""The number of leases that outlast the run, and so pass through its leader changes and snapshots."""

EXPIRY_S: Final = 10.0
"""The time within which a settled cluster must end a lease that is overdue, at any latency up to 0.2 s."""


@dataclass(slots=True)
class _Holder:
    """What a client knows about its lease: the acknowledged keys, and the time before which it must not end."""

    lease: Lease
    safe_until_s: float
    keys: list[str] = field(default_factory=list)


def _now_s() -> float:
    return asyncio.get_running_loop().time()


class LeaseWorkload:
    """Clients that hold leases and contend for a lock. ``violations`` and ``counts`` hold the results."""

    def __init__(self, db: DbHandle, rng: Rng) -> None:
        self._db = db
        self._rng = rng
        self.violations: list[str] = []
        self.counts = dict.fromkeys(("leases", "renewals", "watched_expiries", "lock_acquisitions", "fenced"), 0)
        self._slack_s = 0.0
        self._lasting: list[_Holder] = []
        self._wide: _Holder
        self._holders: dict[str, _Holder] = {}
        self._permanent: list[str] = []
        self._watch: Watch | None = None
        self._watched: dict[str, None] = {}
        self._tokens: list[int] = []
        self._lock_safe_until_s: dict[int, float] = {}

    async def prepare(self) -> None:
        """Create the container, the watch and the lasting leases. Call this before injecting any fault."""
        await self._db.create_container(CONTAINER)
        self._watch = await self._db.watch(CONTAINER, prefix="ephemeral/").open()
        self._lasting = [await self._grant(LASTING_TTL_S) for _ in range(LASTING_LEASES)]
        began_s = _now_s()
        await self._db.exists(CONTAINER, "last token")
        self._slack_s = TTL_READS * (_now_s() - began_s)
        self._wide = await self._grant(TTL_S[1] + self._slack_s, WIDE_KEYS)

    async def run(self, seconds: float) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds), asyncio.TaskGroup() as group:
                group.create_task(self._abandon_wide(self._rng.uniform(0, seconds)))
                for job in (self._hold_lease, self._hold_lease, self._hold_lock, self._hold_lock, self._poll_watch):
                    group.create_task(self._repeat(job))

    async def _repeat(self, job: Callable[[], Awaitable[None]]) -> None:
        while True:
            with suppress(GoStoreError):
                await job()
            await asyncio.sleep(self._rng.uniform(0.01, 0.3))

    # leases

    def _draw_ttl(self) -> float:
        return self._rng.uniform(*TTL_S) + self._slack_s

    async def _abandon_wide(self, after_s: float) -> None:
        await asyncio.sleep(after_s)
        await self._wide.lease.stop_renewing()

    async def _grant(self, ttl_s: float, key_count: int = 0) -> _Holder:
        """Grant a lease with one or two keys, or a renewed one with ``key_count``."""
        safe_until_s = _now_s() + ttl_s
        holder = _Holder(await self._db.lease(ttl_s).grant(keep_alive=bool(key_count)), safe_until_s)
        self._holders[holder.lease.id] = holder
        self.counts["leases"] += 1
        keys = [f"ephemeral/{holder.lease.id}/{number}" for number in range(key_count or self._rng.randrange(1, 3))]
        async with self._db.transaction() as t:
            for key in keys:
                t.set(CONTAINER, key, 1, lease=holder.lease)
        holder.keys = keys
        return holder

    def _saw_ended(self, holder: _Holder, evidence: str) -> None:
        if _now_s() < holder.safe_until_s:
            self.violations.append(
                f"early expiry: the lease {holder.lease.id} had to last until {holder.safe_until_s:.3f} s, "
                f"but {evidence} at {_now_s():.3f} s"
            )

    async def _renew(self, holder: _Holder) -> bool:
        """Read a lease's keys and renew it. Return whether it lives."""
        missing = [key for key in holder.keys if not await self._db.exists(CONTAINER, key)]
        sent_s = _now_s()
        try:
            await holder.lease.keep_alive()
        except LeaseExpired:
            self._saw_ended(holder, "its renewal was refused")
            return False
        if missing:
            self.violations.append(f"early expiry: {missing[0]} was gone before its lease was renewed")
        holder.safe_until_s = sent_s + holder.lease.ttl_s
        self.counts["renewals"] += 1
        return True

    async def _revoke(self, holder: _Holder) -> None:
        holder.safe_until_s = 0.0
        await holder.lease.revoke()
        for key in holder.keys:
            if await self._db.exists(CONTAINER, key):
                self.violations.append(f"revocation: {key} exists after its lease was revoked")

    async def _hold_lease(self) -> None:
        holder = await self._grant(self._draw_ttl())
        if self._rng.random() < 0.3:
            key = f"permanent/{holder.lease.id}"
            await self._db.set(CONTAINER, key, 1, lease=holder.lease)
            await self._db.set(CONTAINER, key, 2)
            self._permanent.append(key)
        for _ in range(self._rng.randrange(6)):
            await asyncio.sleep(holder.lease.ttl_s * self._rng.uniform(0.1, 1.05))
            if not await self._renew(holder):
                return
        if self._rng.random() < 0.4:
            await self._revoke(holder)

    async def _poll_watch(self) -> None:
        if self._watch is None:
            return
        try:
            changes = await self._watch.poll(1.0)
        except Compacted:  # A shard has moved by snapshot, so the watch has a gap.
            await self._watch.close()
            self._watch = None
            self._watched.clear()
            return
        for change in changes:
            if change.deleted:
                self._watched.pop(change.key, None)
                self.counts["watched_expiries"] += 1
                self._saw_ended(self._holders[change.key.split("/")[1]], "a watch reported the deletion of its key")
            else:
                self._watched[change.key] = None

    # the lock

    async def _hold_lock(self) -> None:
        ttl_s = self._draw_ttl()
        earlier = max(self._tokens, default=0)
        async with self._db.lock("lock", ttl_s=ttl_s) as lock:
            assert lock.lease is not None
            self.counts["lock_acquisitions"] += 1
            if lock.token in self._tokens or lock.token <= earlier:
                self.violations.append(f"fencing: the token {lock.token} was issued after {self._tokens[-5:]}")
            self._tokens.append(lock.token)
            try:
                await self._check_exclusive(lock.token, lock.lease)
                if self._rng.random() < 0.3:
                    await lock.lease.stop_renewing()  # Like a paused process, the holder then carries on.
                    await asyncio.sleep(ttl_s)
                await asyncio.sleep(self._rng.uniform(0.0, 0.5))
                await self._write_fenced(lock)
            finally:
                self._lock_safe_until_s.pop(lock.token, None)

    async def _check_exclusive(self, token: int, lease: Lease) -> None:
        sent_s = _now_s()
        await lease.keep_alive()
        self._lock_safe_until_s[token] = sent_s + lease.ttl_s
        holding = [other for other, until_s in self._lock_safe_until_s.items() if until_s > _now_s()]
        if len(holding) > 1:
            self.violations.append(f"mutual exclusion: the tokens {holding} hold the lock at {_now_s():.3f} s")

    async def _write_fenced(self, lock: DistributedLock) -> None:
        async def write(t: TransactionHandle) -> int:
            await lock.check(t)
            previous: int = await t.get(CONTAINER, "last token", default=0)
            t.set(CONTAINER, "last token", lock.token)
            return previous

        try:
            if (previous := await self._db.transact(write)) >= lock.token:
                self.violations.append(f"fencing: the token {lock.token} wrote after the token {previous}")
        except Fenced:
            self.counts["fenced"] += 1

    # the final phase

    async def finish(self) -> None:
        """Check on the settled cluster that lasting leases live and that all others end. Errors propagate."""
        for holder in self._lasting:
            if await self._renew(holder):
                await self._revoke(holder)
        bound_s = TTL_S[1] + self._slack_s + EXPIRY_S
        deadline_s = _now_s() + bound_s
        while (left := await self._db.scan(CONTAINER, "ephemeral/")) or self._watched:
            if _now_s() > deadline_s:
                self.violations += [f"expiry: {key} has outlived its lease" for key, _ in left]
                self.violations += [f"expiry: the watch has not reported the end of {key}" for key in self._watched]
                break
            with suppress(Unavailable):
                await self._poll_watch()
            await asyncio.sleep(0.25)
        if self._watch is not None:
            await self._watch.close()
        lock = self._db.lock("lock")
        await lock.acquire(bound_s)
        await lock.release()
        kept = dict(await self._db.scan(CONTAINER, "permanent/"))
        self.violations += [f"expiry: the permanent key {key} is gone" for key in self._permanent if key not in kept]
