"""Churn: each node alternates between a session and a downtime of random lengths, independently of the others.

This is the alternating renewal model of Yao et al., "Modeling heterogeneous user churn and local resilience of
unstructured P2P networks", ICNP 2006. In the long run, a node is up for the fraction session / (session + downtime).
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from random import Random
from typing import TYPE_CHECKING, Any, Final, cast

from gostore.clusters.sampling import import_pandas
from gostore.common.durations import waiting_time_of
from gostore.common.errors import ConfigError, NotSupported
from gostore.common.sync_wrappers import SyncTwins, sync_twin
from gostore.faults.injector import ONLY_THE_STORE_STOPS
from gostore.protocol.node_positions import NodePositions
from gostore.store.client.nodes import ProcessState

if TYPE_CHECKING:
    import pandas as pd

    from gostore.clusters.base import Cluster
    from gostore.clusters.graph_cluster import GraphCluster

FAULTS: Final = ("kill", "stop", "power_cut", "lose_disk", "pause", "replace")
"""The ways in which a node can leave. All but "replace" are methods of ``cluster.faults``."""


class Churn(SyncTwins):
    """Churn that runs in the background until :meth:`stop`, or until its cluster stops. ``cluster.churn`` starts it."""

    def __init__(self, cluster: Cluster, names: Sequence[str], session_s: Any, downtime_s: Any, fault: str) -> None:
        _check_fault(cluster, fault)
        if isinstance(session_s, int | float) and session_s <= 0:
            raise ConfigError(f"session_s = {session_s!r}: expected seconds above 0")
        # Each is a function that draws seconds, given a random generator and the name of a node.
        self._session_s = waiting_time_of(session_s, "session_s", "node", cluster.nodes.label_of)
        self._downtime_s = waiting_time_of(downtime_s, "downtime_s", "node", cluster.nodes.label_of)
        self._cluster = cluster
        self._runner = cluster.runner  # runs the blocking methods, such as stop_sync
        self._fault = fault
        self._rng: Random = cluster.new_rng("churn")
        self._up = len(names)  # the number of these nodes that the churn has not taken down
        self._changes: list[tuple[float, str, str, int]] = []  # the rows of table()
        self._sleepers: dict[asyncio.Future[None], None] = {}  # an ordered set with one future for each waiting task
        self._kept: set[str] = set()  # killed nodes that are removed only when their successor has joined
        topology = cluster.nodes.topology
        # On a graph, this remembers the links and attributes of a departed node for its successor.
        self._positions = NodePositions(topology) if fault == "replace" and topology is not None else None
        self._is_stopping = False
        self._error: Exception | None = None  # the first exception of any task
        # The first sessions are drawn here, so that an invalid function fails in the caller.
        sessions = {name: self._session_s(self._rng, name) for name in names}
        self._tasks = [asyncio.create_task(self._run(name, first_s)) for name, first_s in sessions.items()]
        self._forget_stop = cluster.on_stop(self._cancel)  # calling it unregisters the callback

    def __repr__(self) -> str:
        return f"Churn({self._fault}: {self._up:,} of {len(self._tasks):,} nodes up, {len(self._changes):,} changes)"

    def table(self) -> pd.DataFrame:
        """Return the changes so far: ``time_s``, ``node``, ``change`` (leave or join), and ``nodes_up`` after it."""
        return import_pandas().DataFrame(list(self._changes), columns=["time_s", "node", "change", "nodes_up"])

    async def stop(self) -> None:
        """End the churn, and bring back the nodes that it has taken down. Raises the error that ended it, if any."""
        self._wake_all()
        if self._cluster.is_running:  # otherwise its stop has cancelled the tasks
            await asyncio.gather(*self._tasks)
        self._forget_stop()
        if self._error is not None:
            raise self._error

    stop_sync = sync_twin(stop)

    async def _run(self, name: str, session_s: float) -> None:
        """Alternate between sessions and downtimes for one node and its successors, until the churn stops.

        ``session_s`` is the length of the first session. An exception ends the whole churn, and :meth:`stop` raises it.
        """
        try:
            await self._sleep(session_s)
            while not self._is_stopping and name in self._cluster.nodes:
                if self._can_leave(name):
                    await self._leave(name)
                    await self._sleep(self._downtime_s(self._rng, name))  # stop() ends this wait early
                    name = await self._join(name)
                await self._sleep(self._session_s(self._rng, name))
        except Exception as error:
            # As a failure of the cluster, the error makes verdicts inconclusive and fails a sweep's row.
            if self._error is None:
                self._error = error
                self._cluster.failure_log.add_exception("the churn", error)
            self._wake_all()

    def _can_leave(self, name: str) -> bool:
        """Return False for a node that another fault or a bug has stopped, which the churn must not revive."""
        return self._cluster.process_state(name) is ProcessState.RUNNING

    async def _leave(self, name: str) -> None:
        """Take a node down with the churn's fault."""
        self._record(name, "leave", -1)
        topology = self._cluster.nodes.topology
        if self._positions is not None and topology is not None:
            self._positions.vacate(topology, name)  # remembers its links before the removal deletes them
        if self._fault != "replace":
            inject = getattr(self._cluster.faults, self._fault)
            await inject(name)
        elif len(self._cluster.nodes) > 1:
            await self._cluster.remove_node(name)
        else:  # a cluster keeps its last node until the successor has joined
            self._kept.add(name)
            await self._cluster.faults.kill(name)

    async def _join(self, name: str) -> str:
        """Bring a node back, or add its successor. Return the name of the node whose session begins."""
        cluster = self._cluster
        if self._fault == "replace":
            successor = await self._add_successor(name)
            if name in self._kept:
                self._kept.remove(name)
                await cluster.remove_node(name)
            name = successor
        elif name not in cluster.nodes:  # the user has removed it during its downtime
            return name
        elif cluster.process_state(name) is ProcessState.PAUSED:
            await cluster.faults.resume(name)
        elif not cluster.process_state(name).alive:  # otherwise somebody else has restarted it already
            await cluster.faults.restart(name)
        self._record(name, "join", 1)
        return name

    async def _add_successor(self, name: str) -> str:
        """Add a node with the role of the node ``name`` and, on a graph, in its position. Return the new name."""
        role = self._cluster.role_of(name)
        settings: dict[str, Any] = {} if role is None else {"role": role}
        if self._positions is None:
            successor = await self._cluster.add_node(**settings)
            return successor.name
        return await cast("GraphCluster", self._cluster).join_as_successor(name, self._positions, settings)

    def _record(self, name: str, change: str, difference: int) -> None:
        """Add a row to the table. ``difference`` is the change of the number of nodes that are up."""
        self._up += difference
        time_s, _ = self._cluster.clock_reading()
        self._changes.append((time_s, name, change, self._up))

    async def _sleep(self, seconds: float) -> None:
        """Wait for ``seconds`` or until the churn stops. Cancelling the task instead could interrupt a restart."""
        if not self._is_stopping:
            loop = asyncio.get_running_loop()
            sleeper = loop.create_future()
            self._sleepers[sleeper] = None
            timer = loop.call_later(seconds, self._wake, sleeper)
            try:
                await sleeper
            finally:
                timer.cancel()

    def _wake(self, sleeper: asyncio.Future[None]) -> None:
        """End one wait, whether its time is over or the churn stops."""
        self._sleepers.pop(sleeper, None)
        if not sleeper.done():
            sleeper.set_result(None)

    def _wake_all(self) -> None:
        """End all waits and allow no new ones, so that each task brings its node back and finishes."""
        self._is_stopping = True
        for sleeper in list(self._sleepers):
            self._wake(sleeper)

    def _cancel(self) -> None:
        """End the churn at once, without bringing any node back, because the cluster stops."""
        for task in self._tasks:
            task.cancel()


def _check_fault(cluster: Cluster, fault: str) -> None:
    """Raise :class:`ConfigError` for an unknown way to leave, or :class:`NotSupported` if the cluster lacks it."""
    if fault not in FAULTS:
        raise ConfigError(f"fault = {fault!r:.60}: expected one of {', '.join(FAULTS)}")
    if fault == "replace" and not hasattr(cluster, "protocol"):  # only a protocol cluster has this attribute
        raise NotSupported("churn replaces only the nodes of a protocol; use fault='lose_disk'")
    if fault == "stop" and not hasattr(cluster, "db"):
        raise NotSupported(f"churn with stop: {ONLY_THE_STORE_STOPS}")
    if fault == "power_cut" and cluster.backend != "simulation":
        raise NotSupported(f"churn with {fault} needs a simulation; use fault='kill'")
