"""Leases for clients: ``db.lease(ttl_s)``. :mod:`gostore.store.db.lease_keeper` explains their guarantees."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Generator
from contextlib import asynccontextmanager, suppress
from typing import Any, Final, Self

from gostore.common.errors import BadRequest, GoStoreError, LeaseExpired
from gostore.common.sync_wrappers import Runner, sync_twin
from gostore.common.usage_hints import MemberHints
from gostore.common.varying import NOTES, is_noted
from gostore.store.api.lease_records import check_lease_id, check_ttl
from gostore.store.client.connection import Connection
from gostore.store.client.operations import ObservedHandle, observed

RENEWALS_PER_TTL: Final = 4
"""How often a lease is renewed within its time to live. More renewals survive more lost requests."""

URGENT_REVOKE_S: Final = 1.0
"""How long the revocation of a lease may delay an exception or a cancellation."""


async def call_leases(connection: Connection, function: str, *args: Any, **options: Any) -> Any:
    """Call one of the db service's functions for leases, with retries."""
    return (await connection.call("db", function, *args, **options)).value


async def grant_lease(connection: Connection, lease: str, ttl_s: float) -> None:
    """Create the lease with this id. Raises ``Conflict`` if it exists."""
    with connection.requests.pending() as request:
        await call_leases(connection, "lease_grant", lease, ttl_s, request.to_wire())


class Lease(ObservedHandle, MemberHints):
    """A time to live (TTL) for keys: they are deleted when the lease expires or is revoked.

    ``await db.lease(10)`` grants a lease that you renew with :meth:`keep_alive`. ``async with`` or ``with`` also renews
    it in the background, and revokes it at the end of the block. ``id`` identifies it for other clients.

    A lease lasts for at least ``ttl_s`` seconds after its last successful renewal was sent, and longer if the leader
    of its shard changes. After its end, the methods raise :class:`LeaseExpired`.
    """

    _operation_prefix = "coordination"
    _kind = "lease"

    def __init__(self, runner: Runner, connection: Callable[[], Connection], ttl_s: float) -> None:
        check_ttl(ttl_s)
        self._runner = runner
        self._connection = connection
        self.ttl_s = ttl_s
        self.id = ""
        self._safe_until_s = 0.0
        self._leader: str | None = None
        self._ended = asyncio.Event()
        self._is_lost = False
        """Whether :meth:`wait_lost` has returned."""
        self._renewing: asyncio.Task[None] | None = None
        self._renewals: dict[asyncio.Task[None], None] = {}
        self._block: asyncio.Timeout | None = None

    @classmethod
    async def _find(cls, runner: Runner, connection: Callable[[], Connection], lease_id: str) -> Self:
        check_lease_id(lease_id)
        sent_s = asyncio.get_running_loop().time()
        state = await call_leases(connection(), "lease_inspect", lease_id)
        lease = cls(runner, connection, state["ttl_s"])
        lease.id = lease_id
        lease._safe_until_s = sent_s + state["remaining_s"]
        return lease

    async def grant(self, *, keep_alive: bool = False) -> Self:
        """Create the lease, unless that has been done, and return it.

        Args:
            keep_alive: If true, the lease is renewed in the background from now on.

        Raises:
            NotSupported: The cluster has no Raft replication.
        """
        self._check_not_lost()
        connection = self._connection()
        if not self.id:
            lease_id = connection.new_lease_id()
            sent_s = asyncio.get_running_loop().time()
            await self._create(lease_id)
            self.id = lease_id
            self._safe_until_s = sent_s + self.ttl_s
            if is_noted(self._runner):
                NOTES.add_value(lease_id)
        if keep_alive and self._renewing is None:
            self._renewing = connection.env.tasks.start(self._renew_until_ended(), name="lease")
        return self

    grant_sync = sync_twin(grant)

    @observed("lease.grant", is_read=False)
    async def _create(self, lease_id: str) -> None:
        await grant_lease(self._connection(), lease_id, self.ttl_s)

    async def keep_alive(self) -> None:
        """Renew the lease once, for a full ``ttl_s``."""
        self._check_not_lost()
        await self._renew(None)
        self._check_not_lost()  # The loss may have been reported while this call was retried.

    keep_alive_sync = sync_twin(keep_alive)

    async def stop_renewing(self) -> None:
        """End the renewal in the background, so that the lease expires as if its holder had failed."""
        renewing = self._renewing
        self._renewing = None
        if renewing is not None:
            renewing.cancel()

    stop_renewing_sync = sync_twin(stop_renewing)

    async def remaining(self) -> float:
        """Return the seconds until the lease expires, according to the leader of its shard."""
        return float((await self._inspect("lease_inspect"))["remaining_s"])

    remaining_sync = sync_twin(remaining)

    async def keys(self) -> list[tuple[str, str]]:
        """Return (container, key) for each key that will be deleted with this lease, sorted."""
        return [(container, key) for container, key in await self._inspect("lease_keys")]

    keys_sync = sync_twin(keys)

    async def revoke(self) -> None:
        """End the lease, and return when its keys are deleted. Its renewal stops even if this fails."""
        id_of(self)
        self._end()
        await self._revoke()

    revoke_sync = sync_twin(revoke)

    async def wait_lost(self) -> None:
        """Wait until the lease may have ended: it was reported so, or no renewal by this object succeeded in time.

        The loss is final. This object never renews the lease again, so it expires even if an outage has preserved it.
        """
        id_of(self)
        loop = asyncio.get_running_loop()
        while not self._ended.is_set() and loop.time() < self._safe_until_s:
            with suppress(TimeoutError):
                async with asyncio.timeout_at(self._safe_until_s):
                    await self._ended.wait()
        self._is_lost = True
        self._end()

    wait_lost_sync = sync_twin(wait_lost)

    def _check_not_lost(self) -> None:
        if self._is_lost:
            raise LeaseExpired(f"the lease {self.id} was reported lost: get a new one with db.lease", lease=self.id)

    @property
    def _is_renewing(self) -> bool:
        return self._renewing is not None and not self._renewing.done()

    @observed("lease.inspect", is_read=True)
    async def _inspect(self, function: str) -> Any:
        return await self._call(function)

    @observed("lease.revoke", is_read=False)
    async def _revoke(self) -> None:
        await self._call("lease_revoke")

    async def _call(self, function: str, **options: Any) -> Any:
        try:
            return await call_leases(self._connection(), function, id_of(self), **options)
        except LeaseExpired:
            self._end()
            raise

    @asynccontextmanager
    async def _until_ended(self, explain: Callable[[], str]) -> AsyncIterator[None]:
        """Interrupt a block with ``LeaseExpired`` as soon as this object learns of the lease's end."""
        try:
            async with asyncio.timeout(0 if self._ended.is_set() else None) as self._block:
                yield
        except TimeoutError:
            if not self._ended.is_set():
                raise
        finally:
            self._block = None
        if self._ended.is_set():
            raise LeaseExpired(explain())

    def _end(self) -> None:
        if self._block is not None and not self._ended.is_set():
            self._block.reschedule(0)
        self._ended.set()
        if self._renewing is not None:
            self._renewing.cancel()
        for renewal in self._renewals:  # Its retries would extend the lease after an outage.
            renewal.cancel()

    @observed("lease.renew", is_read=False)
    async def _renew(self, timeout_s: float | None) -> None:
        sent_s = asyncio.get_running_loop().time()
        leader, self._leader = self._leader, None  # If it does not answer, the next renewal asks another node.
        self._leader = (await self._call("lease_renew", timeout_s=timeout_s, first=leader))["leader"]
        self._safe_until_s = max(self._safe_until_s, sent_s + self.ttl_s)

    async def _renew_until_ended(self) -> None:
        async def renew() -> None:
            with suppress(GoStoreError):  # wait_lost reports it if no renewal succeeds in time
                await self._renew(self.ttl_s)

        interval_s = self.ttl_s / RENEWALS_PER_TTL
        age_s = asyncio.get_running_loop().time() - (self._safe_until_s - self.ttl_s)
        await asyncio.sleep(max(interval_s - age_s, 0.0))
        while not self._ended.is_set():
            # Renewals overlap, so that one that went to a dead node does not use up the time to live.
            renewal = self._connection().env.tasks.start(renew(), name="lease renewal")
            self._renewals[renewal] = None
            renewal.add_done_callback(self._renewals.pop)
            await asyncio.sleep(interval_s)

    @observed("coordination.close", is_read=False)
    async def _close(self, *, is_urgent: bool) -> None:
        with suppress(GoStoreError, TimeoutError):  # Without renewals, the lease ends by itself.
            async with asyncio.timeout(URGENT_REVOKE_S if is_urgent else max(self.ttl_s, URGENT_REVOKE_S)):
                await self.revoke()

    def __await__(self) -> Generator[Any, None, Self]:
        return self.grant().__await__()

    async def __aenter__(self) -> Self:
        return await self.grant(keep_alive=True)

    async def __aexit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if kind is not GeneratorExit:  # A coroutine that is being closed cannot wait.
            await self._runner.run(self._close(is_urgent=kind is not None))

    def __enter__(self) -> Self:
        return self.grant_sync(keep_alive=True)

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        self._runner.run_sync(self._close(is_urgent=kind is not None))

    def __repr__(self) -> str:
        return f"<lease {self.id or '(not granted)'} of {self.ttl_s:g} s>"


def id_of(lease: Lease | str | None) -> str:
    """Return the id that the argument ``lease=`` names, or "" for None. Raises :class:`BadRequest`."""
    if lease is None:
        return ""
    if not isinstance(lease, Lease):
        check_lease_id(lease)
        return lease
    if not lease.id:
        raise BadRequest("this lease has not been granted: await it, use it in `with`, or call its grant_sync()")
    return lease.id
