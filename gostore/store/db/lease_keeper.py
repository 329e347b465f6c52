"""The leases of one shard at its leader: deadlines, renewal and expiry (Gray and Cheriton, "Leases", SOSP 1989).

The log holds a lease and its time to live (TTL); see :mod:`gostore.store.api.lease_records`. Only the leader knows its
deadline, on its monotonic clock, so a renewal writes nothing and wall clocks do not matter. A lease ends in two steps:

1. A commit marks its record as ended. Every write with the lease validates that record, so no key is attached later.
2. Its keys are deleted by ordinary commits, which watches report, and then its records. Each request has its own
   deadline, and keys are deleted while later ones are still being read, so a retry or a new leader loses little work.

A lease never ends earlier than one TTL after the client sent its last acknowledged renewal:

* A renewal is acknowledged only after a read barrier. Any later leader was therefore elected after it was sent, and
  a new leader gives every lease a full TTL.
* Step 1 is proposed in the term, and in the same callback, in which the deadline was found to have passed. The entry
  of a deposed leader either never commits, or is applied before its successor serves a renewal.
* A deadline that has passed is never extended within its term, because step 1 may be in flight.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Iterable
from contextlib import AbstractAsyncContextManager, asynccontextmanager, suppress
from dataclasses import dataclass
from functools import partial
from itertools import islice
from typing import TYPE_CHECKING, Any, Final, Literal, NamedTuple

from gostore.common.errors import BadRequest, GoStoreError, NotOwner, Timeout, Unavailable
from gostore.common.packing import pack
from gostore.common.system.env import Env
from gostore.store.api.keyvalue import PointRead, prefix_end
from gostore.store.api.lease_records import ATTACHED, LEASES, LOCKS, Attachment, LeaseState, is_lease_id, lease_expired
from gostore.store.api.values import unpack
from gostore.store.comm import current_call
from gostore.store.db.commands import Commit, Part
from gostore.store.db.mvcc import Store
from gostore.store.db.outcomes import Coordinated, Ok, Outcome, outcome_from_wire
from gostore.store.db.transaction_validation import Place

if TYPE_CHECKING:
    from gostore.store.db.shard import Shard, Shards

KEYS_TOGETHER_MAX: Final = 512
"""The most keys that one commit deletes. The keys of a lease with no more than these disappear atomically."""

EXPIRING_MAX: Final = 64
"""The most concurrent requests in each queue of a shard's expiries, so that a mass expiry leaves room for others.

Reads of each shard have their own queue, as do retries and revocations. A shard that is down thus fills only its own.
"""

ATTEMPT_S: Final = 5.0
ATTEMPT_S_MAX: Final = 60.0
"""The time for one request of an expiry, and for its wait in a queue. It doubles after each failed attempt."""

RETRY_S: Final = 0.1
"""The pause after a failed attempt to expire a lease. Attempts go on for as long as this node leads the shard."""

STALE_ALLOWED: Final = 256
"""Attachments of overwritten keys are removed when a shard has this many more than twice the last live number."""


@dataclass(slots=True)
class _Timer:
    deadline_s: float
    task: asyncio.Task[None]
    queue: Literal["first", "retry", "revocation"] = "first"
    attempt_s: float = ATTEMPT_S
    progress_s: float = 0.0
    """When the expiry last deleted keys."""


Turn = Callable[[int | None], AbstractAsyncContextManager[float]]
"""Admits a read of the shard with this number, or a commit for None, and provides the deadline of that request."""


class FoundAttachment(NamedTuple):
    """An attachment in a shard. ``version`` is that of its key, or 0 if the key has been detached."""

    shard: int
    name: str
    version: int


def is_attached(store: Store, name: str) -> bool:
    """Return whether the attachment ``name`` exists, and its key has not been replaced, deleted or dropped since."""
    return 0 != store.version(ATTACHED, name) == store.version(*Attachment.parse(name).place)


async def read_attachments(
    shards: Shards, lease: str, numbers: Iterable[int], turn: Turn
) -> AsyncIterator[list[FoundAttachment]]:
    """Yield a lease's attachments in these shards, with one page of every shard at a time."""
    starts = dict.fromkeys(numbers, f"{lease}/")

    async def read(number: int) -> list[FoundAttachment]:
        async with turn(number) as deadline_s:
            rows = await shards.call(number, "attachments", [lease, starts[number]], deadline_s)
        return [FoundAttachment(number, *row) for row in rows]

    while starts:
        pages = await shards.each(starts, read)
        starts = {page[-1].shard: page[-1].name + "\0" for page in pages if len(page) == KEYS_TOGETHER_MAX}
        yield [attachment for page in pages for attachment in page]


def _deletion(container: str, key: str) -> list[Any]:
    return ["delete", container, key, [], pack(None)]


def _deletion_rank(attachment: FoundAttachment) -> int:
    """Attached keys come late, so that they share a commit. A lock's key ends them, as its deletion passes it on."""
    if not attachment.version:
        return 0
    return 2 if Attachment.parse(attachment.name).container.startswith(f"{LOCKS}@") else 1


def _require_committed(outcome: Outcome) -> None:
    if not isinstance(outcome, Ok):
        raise Unavailable(f"a lease or one of its keys is in use ({outcome.to_wire()[0]}): try again")


class LeaseKeeper:
    """Renews and expires the leases of one shard while this node leads it. Without leases it starts no task."""

    def __init__(self, env: Env, shard: Shard, shards: Shards) -> None:
        self._env = env
        self._shard = shard
        self._shards = shards
        self._term = 0
        self._timers: dict[str, _Timer] = {}
        self._queues: dict[tuple[str, int | None], asyncio.Semaphore] = defaultdict(
            partial(asyncio.Semaphore, EXPIRING_MAX)
        )
        self._stuck: dict[str, str] = {}  # the latest error of each expiry that has stopped making progress
        self._sweep_at = STALE_ALLOWED
        self._sweeping = False

    @property
    def _store(self) -> Store:
        return self._shard.machine.store

    def exist(self) -> bool:
        """Return whether this replica stores a lease."""
        return self._store.count(LEASES, "", None) > 0

    def stuck(self) -> list[Any]:
        """Return the number of overdue leases that cannot be ended now and one's error, or an empty list."""
        return [len(self._stuck), next(reversed(self._stuck.values()))] if self._stuck and self._leads() else []

    # Timers

    def serving(self) -> None:
        """Give every lease a full TTL if this node has begun to lead in a new term."""
        if not (self._timers or self.exist()):
            return
        term = self._shard.replication.status().generation
        if term == self._term:
            return
        self._term = term
        for lease in list(self._timers):
            self._timers.pop(lease).task.cancel()
        for row in self._store.rows(LEASES):
            self._track(row.key)

    def notice(self, written: list[Place]) -> None:
        """React to the objects that a log entry has written, at the leader."""
        for container, key in written:
            if container == LEASES:
                self.serving()
                self._track(key)
            elif container == ATTACHED:
                self._sweep_if_due()

    def _track(self, lease: str) -> None:
        """Start or stop the timer of a lease whose record has changed."""
        if not is_lease_id(lease):
            return
        record = self._record(lease)
        timer = self._timers.get(lease)
        if record is None:
            self._timers.pop(lease, None)  # Its task is due, and ends by itself.
        elif timer is None:
            self._start_timer(lease, 0.0 if record["ended"] else record["ttl_s"])
        elif record["ended"]:
            self._make_due(lease)

    def _make_due(self, lease: str) -> None:
        timer = self._timers[lease]
        if timer.deadline_s > _now_s():
            timer.task.cancel()
            self._start_timer(lease, 0.0)

    def _start_timer(self, lease: str, left_s: float) -> None:
        with suppress(RuntimeError):  # The node is stopping; the next leader takes over.
            task = self._env.tasks.start(self._expire_when_due(lease), name="db-lease")
            self._timers[lease] = _Timer(_now_s() + left_s, task)

    def _record(self, lease: str) -> dict[str, Any] | None:
        packed = self._store.packed(LEASES, lease)
        return None if packed is None else dict(unpack(packed))

    def _leads(self) -> bool:
        """Return whether this node leads in the term for which the timers were set."""
        replication = self._shard.replication
        return replication.role == "primary" and replication.status().generation == self._term

    async def _expire_when_due(self, lease: str) -> None:
        current_call.set(None)  # This task outlives the request that started it.
        timer = self._timers.get(lease)
        if timer is None:
            return None
        while (left_s := timer.deadline_s - _now_s()) > 0:  # noqa: ASYNC110  # renewals move the deadline
            await asyncio.sleep(max(left_s, 0.001))
        try:
            while self._leads() and self._timers.get(lease) is timer:
                try:
                    return await self._expire(lease, timer)
                except GoStoreError as error:
                    if _now_s() >= max(timer.deadline_s, timer.progress_s) + ATTEMPT_S:
                        self._stuck[lease] = error.message
                timer.queue = "retry"
                timer.attempt_s = min(2 * timer.attempt_s, ATTEMPT_S_MAX)
                await asyncio.sleep(RETRY_S)
        finally:
            self._stuck.pop(lease, None)

    @asynccontextmanager
    async def _turn(self, lease: str, timer: _Timer, number: int | None) -> AsyncIterator[float]:
        """A :data:`Turn`. The wait is bounded, because a shard may fail while the commits that need it are queued."""
        queue = self._queues[timer.queue, number]
        try:
            async with asyncio.timeout(timer.attempt_s):
                await queue.acquire()
        except TimeoutError:
            raise Unavailable("many other leases are being ended") from None
        try:
            if self._timers.get(lease) is not timer:  # A restore may have created the lease again.
                raise lease_expired(lease)
            yield _now_s() + timer.attempt_s
        finally:
            queue.release()

    # Requests

    async def serve(self, action: str, lease: str, deadline_s: float) -> LeaseState | None:
        """Inspect, renew or revoke a lease. Raises ``LeaseExpired`` if it had ended before."""
        if action not in ("inspect", "renew", "revoke") or not is_lease_id(lease):
            raise BadRequest(f"{action!r:.40} of the lease {lease!r:.40} is not a valid request")
        await self._shard.replication.read_barrier(deadline_s)
        self.serving()
        record = self._record(lease)
        if record is None:
            raise lease_expired(lease)
        timer = self._timers.get(lease)
        if timer is None or not self._leads():
            raise self._not_leader()
        if action == "revoke":
            await self._revoke(lease, deadline_s)
            return None
        now_s = _now_s()
        if record["ended"] or timer.deadline_s <= now_s:
            # Without the commit, the next leader would revive a lease that was reported as expired.
            await self._mark_ended(lease, deadline_s)
            raise lease_expired(lease)
        if action == "renew":
            timer.deadline_s = now_s + record["ttl_s"]
        return {
            "ttl_s": record["ttl_s"],
            "remaining_s": min(timer.deadline_s - now_s, record["ttl_s"]),
            "version": self._store.version(LEASES, lease),
            "shards": self._shards_with_keys(lease),
            "leader": self._env.name,
        }

    def attachments(self, lease: str, start: str) -> list[tuple[str, int]]:
        """Return one page for :func:`read_attachments`. The caller has waited for the locks on this range."""
        rows = islice(self._store.scan(ATTACHED, start, prefix_end(f"{lease}/")), KEYS_TOGETHER_MAX)
        return [(row.key, row.version if is_attached(self._store, row.key) else 0) for row in rows]

    def _shards_with_keys(self, lease: str) -> list[int]:
        rows = self._store.scan(LEASES, f"{lease}/", prefix_end(f"{lease}/"))
        return [int(row.key.partition("/")[2]) for row in rows]

    def _not_leader(self) -> NotOwner:
        shard = self._shard
        return NotOwner(f"shard {shard.number}: {shard.name} leads it no longer", owner=shard.replication.primary)

    # Ending a lease

    async def _revoke(self, lease: str, deadline_s: float) -> None:
        # With its deadline in the past, the lease accepts no new writes, whose locks could starve the revocation.
        self._make_due(lease)
        timer = self._timers[lease]
        if timer.queue == "first":
            timer.queue = "revocation"
        await asyncio.wait([timer.task], timeout=deadline_s - _now_s())  # The work outlasts this request.
        if self._record(lease) is not None:
            message = f"the keys of the lease {lease} are still being deleted"
            error = Timeout(message) if self._leads() and not timer.task.done() else self._not_leader()
            error.definite = False
            raise error

    async def _mark_ended(self, lease: str, deadline_s: float) -> None:
        if not self._leads():
            raise self._not_leader()
        record = self._record(lease)
        if record is None or record["ended"]:
            return
        read = PointRead(LEASES, lease, self._store.version(LEASES, lease)).to_wire()
        write = ["set", LEASES, lease, [], pack({**record, "ended": True})]
        # Not through the router or Shard.serve: they may wait, and then propose the command in a later term.
        _require_committed(await self._shard.replicate(Commit(None, [read], [write]), deadline_s))

    async def _expire(self, lease: str, timer: _Timer) -> None:
        """End a lease, and delete its keys and records. This is idempotent, and safe at a deposed leader."""
        turn = partial(self._turn, lease, timer)
        async with turn(self._shard.number) as deadline_s:
            await self._mark_ended(lease, deadline_s)
        record = self._record(lease)
        if record is None or not record["ended"]:
            return
        # A restore may create the lease again, so every commit checks that the record is still this one.
        ended = PointRead(LEASES, lease, self._store.version(LEASES, lease)).to_wire()
        numbers = self._shards_with_keys(lease)
        rest: list[FoundAttachment] = []
        async for found in read_attachments(self._shards, lease, numbers, turn):
            rest = sorted(rest + found, key=_deletion_rank)
            while (surplus := min(len(rest) - KEYS_TOGETHER_MAX, KEYS_TOGETHER_MAX)) > 0:
                async with turn(None) as deadline_s:
                    await self._delete(ended, [], rest[:surplus], deadline_s)
                del rest[:surplus]
                timer.progress_s = _now_s()
                self._stuck.pop(lease, None)
        async with turn(None) as deadline_s:
            await self._delete(ended, [lease, *(f"{lease}/{number}" for number in numbers)], rest, deadline_s)

    async def _delete(
        self, ended: list[Any], records: list[str], attachments: list[FoundAttachment], deadline_s: float
    ) -> None:
        own = self._shard.number
        parts = {own: Part(own, [ended], [_deletion(LEASES, key) for key in records])}
        for number, name, version in attachments:
            part = parts.setdefault(number, Part(number, [], []))
            part.writes.append(_deletion(ATTACHED, name))
            if version:
                _, container, key = Attachment.parse(name)
                part.reads.append(PointRead(container, key, version).to_wire())
                part.writes.append(_deletion(container, key))
        if len(parts) == 1:
            reply = await self._shard.serve("commit", [None, parts[own].reads, parts[own].writes], deadline_s)
            _require_committed(outcome_from_wire(reply))
        else:
            serialized = [part.to_wire() for part in parts.values()]
            reply = await self._shard.serve("coordinate", [None, serialized], deadline_s)
            _require_committed(Coordinated.from_wire(reply).outcome)

    # Attachments of keys that were overwritten or deleted while their lease lives on

    def _sweep_if_due(self) -> None:
        if not self._sweeping and self._store.count(ATTACHED, "", None) >= self._sweep_at:
            self._sweeping = True
            with suppress(RuntimeError):  # The node is stopping.
                self._env.tasks.start(self._sweep(), name="db-attachments")

    async def _sweep(self) -> None:
        stale = [row for row in self._store.rows(ATTACHED) if not is_attached(self._store, row.key)]
        try:
            for start in range(0, len(stale), KEYS_TOGETHER_MAX):
                # Separate commits in one request: a key that is attached again meanwhile fails only its own.
                commits = [
                    [None, [PointRead(ATTACHED, row.key, row.version).to_wire()], [_deletion(ATTACHED, row.key)]]
                    for row in stale[start : start + KEYS_TOGETHER_MAX]
                ]
                await self._shard.serve("commits", [commits], _now_s() + ATTEMPT_S)
        except GoStoreError as error:
            self._env.log.debug("stale attachments stay until the next sweep: %s", error.message)
        finally:
            self._sweep_at = 2 * self._store.count(ATTACHED, "", None) + STALE_ALLOWED
            self._sweeping = False


def _now_s() -> float:
    return asyncio.get_running_loop().time()
