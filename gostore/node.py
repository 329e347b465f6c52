"""The composition root: ``NodeConfig`` + ``Env`` -> ``Node``, and the ways a real node process runs.

The order of start: what lies on the disk, then the endpoint with every service registered (so that whoever watches can
subscribe before anything happens), then membership. A node counts as started when it answers calls; it is *ready* when
it is online in its own view.
"""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable, Coroutine
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from gostore.cluster import RingCache
from gostore.comm import Endpoint
from gostore.config import NodeConfig
from gostore.consensus import PROFILES, Paced, RaftTunables
from gostore.consensus.groups import Groups
from gostore.core.address import Address
from gostore.core.errors import GoStoreError
from gostore.core.slots import PolicySource
from gostore.env import Env
from gostore.process import Stoppable, forked, node_of
from gostore.recovery import fence
from gostore.recovery.copies import refuse_copy
from gostore.recovery.departure import how_to_return, mark_left, refuse_removed, set_aside
from gostore.recovery.owner import refuse_other_owner
from gostore.services.admin import AdminService
from gostore.services.cls import ClsService, next_incarnation
from gostore.services.cls.arrival import arrive
from gostore.services.cls.history import History
from gostore.services.db import DbService
from gostore.services.fs import FsService
from gostore.services.fs.rest import RestServer
from gostore.services.user.service import UserServices
from gostore.storage import BlobStore, Wal
from gostore.system import loops
from gostore.system.allocator import manage_memory
from gostore.system.interfaces import ALL

EXIT_FATAL: Final = 70
"""Exit status of a node that could not go on (EX_SOFTWARE of sysexits.h)."""

LOOK_S: Final = 0.1
"""So often a node that leaves looks whether it still holds anything."""

FINISH_TIMEOUT_S: Final = 1.5
"""For what was begun when the node is told to stop. Longer: more is answered; shorter: a stop is sooner."""

HAND_OVER_TIMEOUT_S: Final = 0.25
"""For other nodes to take over the groups. It takes some round trips and syncs, unless they are stopping, too."""

STOP_TIMEOUT_S: Final = 2.0
"""A graceful stop that takes longer is cut short: what was acknowledged is on the disk already."""


class _Members:
    """comm's resolver; it is needed before membership, which needs comm, exists."""

    def __init__(self) -> None:
        self.address: Callable[[str], Address | None] = lambda name: None


def _raft_tunables(config: NodeConfig) -> RaftTunables:
    """The constants of the profile, except for those that are set."""
    profile, chosen = PROFILES[config.cls.profile], config.raft
    election_s = chosen.election_timeout_s or max(profile.election_timeout_s, 2 * chosen.heartbeat_s)
    return replace(
        profile,
        election_timeout_s=election_s,
        election_spread=chosen.election_spread,
        heartbeat_s=chosen.heartbeat_s or min(profile.heartbeat_s, election_s / 4),
        quiet_after_s=chosen.quiet_after_s or profile.quiet_after_s,
    )


class Node(Stoppable):
    """One node: every service over one endpoint, one log and one chunk store."""

    def __init__(self, config: NodeConfig, env: Env) -> None:
        super().__init__()
        self.config = config
        self.env = env
        self.status = 0
        """Not 0 if it could not go on."""
        self.left = False
        """Whether it was removed for good."""
        self._stops: list[Callable[[], Coroutine[Any, Any, None]]] = []
        env.on_fatal = self._on_fatal

    async def start(self) -> None:
        """Return when the node answers calls; it joins its cluster in the background.

        Raises a :class:`GoStoreError` (``ConfigError``, ``Corrupt``) when it cannot; what had been started is stopped.
        """
        try:
            await self._start()
        except BaseException:
            await self.stop()
            raise

    async def _start(self) -> None:
        config, env = self.config, self.env
        recovered = await fence.pass_fence(env, config.secret)
        self.wal = await Wal.open(env, config.storage)
        self._stops.append(self.wal.close)
        history = History(self.wal)
        saved = history.load(RingCache())
        refuse_other_owner(env, saved, config.data_dir)
        self.blobs = await BlobStore.open(env)
        above = 0
        if config.cls.arrival_s and history.empty:
            above, contacts = await arrive(env, config)
            config = self.config = replace(config, join=contacts)
        incarnation = await next_incarnation(env, above)
        members = _Members()
        self.endpoint = Endpoint(
            env, cluster=config.cluster, secret=config.secret, host=config.host, advertise=config.advertise,
            tcp_port=config.tcp_port, udp_port=config.udp_port, incarnation=incarnation, resolver=members,
            config=config.comm,
        )  # fmt: skip
        tunables = _raft_tunables(config).within(
            config.comm.message_size_bytes_max, config.storage.record_size_bytes_max
        )
        self.groups = Groups(env, self.endpoint, self.wal, Paced(tunables, self.endpoint.pace))
        policy = config.policies.get("placement")
        self.cls = ClsService(
            env, self.endpoint, self.wal, self.groups, config, PolicySource.from_wire(policy) if policy else None
        )
        members.address = self.cls.address
        self.cls.drains.append(self._give_away)
        self.cls.on_left = self._on_left
        self.db = DbService(env, self.endpoint, self.cls, self.wal, self.groups, config, saved)
        self.fs = FsService(env, self.endpoint, self.cls, self.db.database, self.blobs, config, local=self.db.local)
        self.rest = RestServer(env, self.fs, config)
        self.admin = AdminService(
            env, self.endpoint, config, membership=self.cls, db=self.db, fs=self.fs, locator=self.fs,
            consensus=self.groups, figures={"wal": self.wal, "blobs": self.blobs}, stop=self.request_stop,
        )  # fmt: skip
        self.rest.alarms = self.admin.alarms
        self.user = UserServices(env, self.endpoint, config, self.cls)
        for service in (self.groups, self.cls, self.db, self.fs, self.admin, *self.user.parts):
            self.endpoint.register(service)
        await self._run(self.endpoint.start, self.endpoint.stop)
        if config.host in ALL and not config.advertise:
            known = self.endpoint.address.host
            env.log.info("host = %s: others can reach this node at %s; if not, set advertise", config.host, known)
        await self._run(self.groups.start, self.groups.stop)
        await self._run(self.rest.start, self.rest.stop)
        self.cls.rest_port = self.rest.port
        await self._run(self.db.start, self.db.stop)
        await self._run(self.fs.start, self.fs.stop)
        await self._run(self.user.start, self.user.stop)
        env.events.publish("node_started", incarnation=self.endpoint.incarnation)
        if recovered is not None and recovered.lost:  # and not a node that came later
            env.log.warning("%s went through the recovery %s from a lost majority", env.name, recovered.id)
            env.events.publish(
                "lost_majority", recovery=recovered.id, groups=list(recovered.groups), lost=list(recovered.lost)
            )
        self._stops.append(self.cls.stop)
        env.tasks.start(self._join(), name="join")

    async def _run(
        self, start: Callable[[], Coroutine[Any, Any, None]], stop: Callable[[], Coroutine[Any, Any, None]]
    ) -> None:
        self._stops.append(stop)
        await start()

    async def _give_away(self) -> None:
        """Until nothing is held here: the others copy it, as it is off the rings."""
        while True:
            if not self.db.status()["holds"] and not self.fs.status()["chunks"]:
                return
            await asyncio.sleep(LOOK_S)

    async def _join(self) -> None:
        try:
            await self.cls.start()
        except GoStoreError as error:
            if error.details.get("removed"):
                self.env.log.error("%s", how_to_return(self.env.name))
                self._on_left()
                return
            self.env.fatal(f"cannot join: {error.message}")

    def _on_fatal(self, reason: str) -> None:
        self.env.events.publish("node_stopping", reason=reason)
        self.status = EXIT_FATAL
        self._ended.set()

    def _on_left(self) -> None:
        self.left = True
        self._ended.set()

    async def finish(self) -> None:
        """Before an orderly stop: answer what was begun, refuse what is new, and let other nodes lead the groups."""
        if self.status or self.left:
            return
        try:
            self.db.end_watches()
            await asyncio.gather(self._answer_begun(), self.rest.stop())
            await self.groups.hand_over(HAND_OVER_TIMEOUT_S)
        except Exception:
            self.env.log.exception("%s stops at once", self.env.name)

    async def _answer_begun(self) -> None:
        try:
            async with asyncio.timeout(FINISH_TIMEOUT_S):
                await self.endpoint.finish()
        except TimeoutError:
            self.env.log.info("some requests take long, and are cut short")

    async def stop(self) -> None:
        """Stop everything in the reverse order of its start. May be called again."""
        while self._stops:
            stop = self._stops.pop()
            try:
                await stop()
            except Exception:
                # The rest must be stopped all the same.
                self.env.log.exception("%s while stopping", stop)
        await self.env.tasks.stop()


def main_in_child(config: NodeConfig, sockets: dict[str, socket.socket], ready_fd: int) -> int:
    """See :func:`gostore.process.forked`. ``sockets``: bound ones by ``"tcp"``, ``"udp"``, ``"rest"``."""
    return forked(lambda on_ready: _serve(config, sockets, on_ready, added=True), ready_fd)


def run(config: NodeConfig, *, on_ready: Callable[[dict[str, Any]], None], added: bool = False) -> None:
    """One node in this process until it is told to stop (SIGTERM, SIGINT).

    ``added``: on purpose, so that it is a new node if one was removed from this directory.

    Raises a :class:`GoStoreError` when it cannot start, and ``SystemExit`` when it could not go on.
    """
    status = loops.run(_serve(config, {}, on_ready, added=added))
    if status:
        raise SystemExit(status)


async def _serve(
    config: NodeConfig, sockets: dict[str, socket.socket], on_ready: Callable[[dict[str, Any]], None], *, added: bool
) -> int:
    data_dir = Path(config.data_dir)
    former = set_aside(data_dir) if added else None
    refuse_removed(config.name, data_dir)
    async with node_of(Node, config, sockets) as node:
        env = node.env
        env.tasks.start(manage_memory(), name="return memory")
        if former is not None:
            env.log.warning("a removed node was in %s; its files are in %s now, and can be deleted", data_dir, former)
        refuse_copy(data_dir)
        await node.start()
        address = node.endpoint.address
        on_ready(
            {
                "name": config.name,
                "incarnation": node.endpoint.incarnation,
                "host": address.host,
                "tcp_port": address.tcp_port,
                "udp_port": address.udp_port,
                "rest_port": node.rest.port,
            }
        )
        await node.wait_ended()
        if node.left:
            mark_left(data_dir)
        await node.finish()
        try:
            async with asyncio.timeout(STOP_TIMEOUT_S):
                await node.stop()
        except TimeoutError:
            env.log.warning("the stop took longer than %s s and was cut short", STOP_TIMEOUT_S)
            await node.groups.stop()  # or it would take the end of the log for a failure of the disk
        return node.status
