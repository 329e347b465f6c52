"""A workload of apps and connected clients, which ``gostore sim --apps`` runs beside the other clients.

Nobody tells these *tenants* of a fault, a join or a removal. Each keeps one watch open, and the busy ones also write
under a lock. Tenants are paused, and apps are also cut off, stopped and killed. After the faults, nodes are
replaced one by one, while some tenants are paused.

* Writes that are fenced by the lock commit in the order of their tokens.
* *Progress.* After the faults, and again after the replacements, each tenant's watch delivers a write to every shard
  within :data:`PROGRESS_S`, or :data:`PROGRESS_WRITES` on a slow network. Each tenant also gets the lock within that
  time, and writes under it.
"""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from typing import Any, Final

from gostore.common.env_interfaces import Rng
from gostore.common.errors import OUTAGE_ERRORS, BadRequest
from gostore.experiments.administration import SETTLE_S
from gostore.protocol.roles import role
from gostore.sim import SimCluster
from gostore.store.api.ring_tokens import shard_of
from gostore.store.client.objects import DbHandle, TransactionHandle
from gostore.store.user_services.decorators import service

CONTAINER: Final = "tenants"
ROUND: Final = "round/"
"""The start of the keys, one in each shard, that hold the number of the latest check of progress."""

TTL_S: Final = 3.0
PAUSE_S: Final = 0.5

PROGRESS_S: Final = 30.0
"""The bound of progress in a settled cluster. It is the timeout of a call, which a long absence must not exhaust."""

PROGRESS_WRITES: Final = 300
"""The least bound, in durations of a write. The five tenants take the lock in turns of up to 30 such durations each."""

APP_FAULTS: Final = ("pause", "isolate", "stop", "kill")
CONNECTED: Final = {"connected1": True, "connected2": False}
"""Whether each connected client is busy."""


class Tenant:
    """A client. ``seen`` is what its watch has delivered, and ``answered`` the last round in which it has written."""

    def __init__(self, db: DbHandle, is_busy: bool) -> None:
        self._db = db
        self._is_busy = is_busy
        self.seen: dict[str, int] = {}
        self.answered = 0
        self.acquisitions = 0

    async def run(self) -> None:
        """Watch and work for ever. Raises ``AssertionError`` if the lock has failed to fence a write."""
        await asyncio.gather(self._repeat(self._watch), self._repeat(self._work))

    async def _repeat(self, job: Callable[[], Awaitable[None]]) -> None:
        while True:
            with suppress(*OUTAGE_ERRORS):
                await job()
            await asyncio.sleep(PAUSE_S)

    async def _watch(self) -> None:
        # The watch never gives up, because the scan of a new one would hide that it was stuck.
        async with self._db.watch(CONTAINER, prefix=ROUND, timeout_s=86_400.0) as watch:
            self.seen |= await self._db.scan(CONTAINER, ROUND)
            async for change in watch:
                self.seen[change.key] = max(change.value, self.seen.get(change.key, 0))

    async def _work(self) -> None:
        latest = max(self.seen.values(), default=0)
        if latest == self.answered and (latest or not self._is_busy):
            return
        lock = self._db.lock(CONTAINER, ttl_s=TTL_S)

        async def write(t: TransactionHandle) -> int:
            await lock.check(t)
            previous: int = await t.get(CONTAINER, "token")
            t.set(CONTAINER, "token", lock.token)
            return previous

        async with lock:
            self.acquisitions += 1
            if (previous := await self._db.transact(write)) >= lock.token:
                raise AssertionError(f"fencing: the token {lock.token} wrote after the token {previous}")
        self.answered = latest


@service("tenant")
class TenantApp:
    """The app around a :class:`Tenant`."""

    def __init__(self, node: Any, is_busy: bool) -> None:
        self.node = node
        self.tenant = Tenant(node.db, is_busy)

    def on_start(self) -> None:
        self.node.start(self.tenant.run())


APP_ROLES: Final = {"busy": role(TenantApp, 0, is_busy=True), "idle": role(TenantApp, 0, is_busy=False)}
"""The argument ``apps=`` of a cluster for this workload."""


class AppWorkload:
    """Starts, disturbs and judges the tenants. ``violations`` and ``counts`` hold the results."""

    def __init__(self, cluster: SimCluster, rng: Rng) -> None:
        self._cluster = cluster
        self._rng = rng
        self.violations: list[str] = []
        self.counts = dict.fromkeys(("tenant_faults", "tenant_acquisitions", "tenant_deliveries", "replaced_nodes"), 0)
        self._connected: dict[str, Tenant] = {}
        self._tasks: list[asyncio.Task[None]] = []
        self._round = 0

    async def prepare(self) -> None:
        """Create the container, and start the tenants. Call this before injecting any fault."""
        cluster = self._cluster
        await cluster.db.create_container(CONTAINER)
        await cluster.db.set(CONTAINER, "token", 0)
        for name in ("busy", "busy", "idle"):
            await cluster.add_node(role=name)
        for name in CONNECTED:
            self._tasks.append(cluster.run_connected(name, partial(self._run_tenant, name)))

    async def _run_tenant(self, name: str, db: DbHandle) -> None:
        self._connected[name] = Tenant(db, CONNECTED[name])
        await self._connected[name].run()

    async def run(self, seconds: float) -> None:
        """Disturb one tenant after another."""
        now = asyncio.get_running_loop().time
        until_s = now() + seconds
        while (left_s := until_s - now()) > 0:
            name = self._rng.choice([*self._cluster.apps, *CONNECTED])
            with suppress(BadRequest):  # The nemesis has brought the app back already.
                undo = await self._strike(name, self._rng.choice(APP_FAULTS))
                await asyncio.sleep(min(self._rng.uniform(0.1, 2 * TTL_S), left_s))
                await undo()
            await asyncio.sleep(PAUSE_S)

    async def _strike(self, name: str, kind: str) -> Callable[[], Awaitable[object]]:
        """Inject a fault, which for a connected client is always a pause. Return the function that ends it."""
        faults = self._cluster.faults
        self.counts["tenant_faults"] += 1
        if name in CONNECTED:
            self._cluster.sim.pause(name)
            return partial(self._resume_connected, name)
        links = await getattr(faults, kind)(name)
        if kind == "isolate":
            return partial(faults.heal, links)
        return partial(faults.resume if kind == "pause" else faults.restart, name)

    async def _resume_connected(self, name: str) -> None:
        self._cluster.sim.resume(name)

    async def finish(self) -> None:
        """Check the progress on the settled cluster. Errors propagate."""
        await self._check_progress("the faults")

    async def replace_nodes(self) -> None:
        """Replace some or all of the nodes while some tenants are absent, and check the progress again."""
        cluster = self._cluster
        old = cluster.store_nodes()
        absent = self._rng.sample([*cluster.apps, *CONNECTED], 2)
        endings = [await self._strike(name, "pause") for name in absent]
        for name in self._rng.sample(old, self._rng.choice([1, len(old)])):
            await cluster.add_node(f"new-{name}")
            await cluster.remove_node(name)
            self.counts["replaced_nodes"] += 1
        await cluster.wait_settled(SETTLE_S)
        for end in endings:
            await end()
        await self._check_progress("the replacement of nodes")

    async def _check_progress(self, after: str) -> None:
        cluster = self._cluster
        self._round += 1
        shards = len(await cluster.db.shards())
        keys: dict[int, str] = {}
        numbers = itertools.count()
        while len(keys) < shards:
            key = f"{ROUND}{next(numbers)}"
            keys.setdefault(shard_of(key, None, shards), key)
        written = dict.fromkeys(keys.values(), self._round)
        began_s = cluster.time_s
        await cluster.db.set_many(CONTAINER, written)
        bound_s = max(PROGRESS_S, PROGRESS_WRITES * (cluster.time_s - began_s))
        tenants = {name: app.tenant for name, app in cluster.instances("tenant").items()} | self._connected
        for _ in range(round(bound_s / PAUSE_S)):
            await asyncio.sleep(PAUSE_S)
            if all(one.seen == written and one.answered == self._round for one in tenants.values()):
                break
        when = f"within {bound_s:.0f} s after {after}"
        for name, tenant in tenants.items():
            if missed := [key for key in written if tenant.seen.get(key) != self._round]:
                self.violations.append(f"watch progress: {name} has not received {', '.join(missed)} {when}")
            elif tenant.answered != self._round:
                self.violations.append(f"client progress: {name} has not written under the lock {when}")
            self.counts["tenant_deliveries"] += len(written) - len(missed)
        self.counts["tenant_acquisitions"] = sum(tenant.acquisitions for tenant in tenants.values())
        self.violations += [
            f"{task.get_name()} has failed: {task.exception()!r}" for task in self._tasks if task.done()
        ]
