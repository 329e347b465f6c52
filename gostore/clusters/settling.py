"""Brings a store's cluster into the state from which an experiment can begin, for ``wait_settled``.

A cluster whose membership, replicas and chunks are stable may still differ from a fresh one in two ways:

* Its processes remember the faults that have ended, mostly as longer timeouts. They are told to *forget*, and the
  preferred leaders get their shards back.
* A node that has not used a container yet needs several round trips to find it. Each node is told to *warm up*.

Users time the wait after a crash to measure the recovery, so that wait ends as soon as the cluster is stable.
"""

from __future__ import annotations

import asyncio
import contextlib
import warnings
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any, Final

from gostore.clusters.node_reports import WAIT_STATUS_TIMEOUT_S_MAX
from gostore.common.adaptive_timeouts import BACKLOG_S
from gostore.common.errors import (
    Forgotten,
    GoStoreError,
    MeasurementWarning,
    NotSupported,
    Timeout,
    Unavailable,
)
from gostore.store.client.status import wait_conditions
from gostore.store.client.status.wait_conditions import Condition, Missing, Statuses, successful_statuses

if TYPE_CHECKING:
    from gostore.clusters.store_cluster import Testbed

UNSETTLED: Final = "the cluster is not settled"

WARM_UP_TIMEOUT_S: Final = 10.0
"""How long a node may take to warm up. One that needs longer stays cold until the next wait."""

HURRIES_MAX: Final = 4
"""How often one wait starts the deferred garbage collections. Under a steady load, there is always another one."""


class Settling:
    """Tracks what has happened to a cluster since it last settled, and waits until it has settled again."""

    def __init__(self) -> None:
        self._ended: set[str] = set()  # the kinds of the events that have ended a fault which is not forgotten yet
        self._slowed: dict[tuple[str, str], float] = {}  # the seconds of each slow disk or busy CPU, by (kind, node)
        self._known_down: set[str] = set()  # the nodes that have been down since the cluster last settled
        self._warm_containers: dict[str, str] = {}  # those of the last complete warm-up, with their physical names
        self._warm_processes: dict[str, int] = {}  # the incarnations of its nodes

    def note_fault(self, kind: str, arguments: Mapping[str, Any]) -> None:
        """Record an injected fault, or the end of one."""
        if kind in ("slow_disk", "busy"):
            place = (kind, arguments["node"])
            seconds = arguments["sync_s" if kind == "slow_disk" else "wait_s"]
            if self._slowed.pop(place, seconds) != seconds:
                self._ended.add(kind)
            if seconds:
                self._slowed[place] = seconds
        elif kind in ("heal", "restart", "resume"):
            self._ended.add(kind)
            self._known_down.discard(arguments.get("node"))

    async def wait(self, cluster: Testbed, timeout_s: float, *, applied: bool | None) -> None:
        """Wait until the cluster is stable, has forgotten the faults that have ended, and is warm.

        Unless ``applied`` is False, all running replicas must also apply the acknowledged writes. With None, that is
        required only if the replication class can tell.
        """
        loop = asyncio.get_running_loop()
        deadline_s = loop.time() + timeout_s
        is_recovering = not _down(cluster) <= self._known_down
        early = asyncio.create_task(self._warm_up(cluster, only_new=True)) if is_recovering else None
        try:
            await _wait_collected(cluster, timeout_s)
        finally:
            if early is not None:
                early.cancel()
        if applied is not False:
            left_s = max(deadline_s - loop.time(), 0.0)
            with contextlib.nullcontext() if applied else contextlib.suppress(NotSupported):
                await cluster.reports.poll_until(wait_conditions.not_applied(), UNSETTLED, left_s, "applied_positions")
        self._known_down = _down(cluster)
        if is_recovering:
            return
        if self._ended:
            await self._forget(cluster)
            condition = _instability(cluster, [], with_handovers=True)
            await cluster.wait_until(condition, UNSETTLED, max(deadline_s - loop.time(), WAIT_STATUS_TIMEOUT_S_MAX))
        _warn_of(await self._warm_up(cluster), "its first calls may be slower than later ones")

    async def _forget(self, cluster: Testbed) -> None:
        ended = self._ended
        self._ended = set()
        self._warm_processes = {}  # A fault may have closed connections and moved leaders.
        self._slowed = {(kind, node): wait_s for (kind, node), wait_s in self._slowed.items() if node in cluster.nodes}
        # No ping shows that a disk or a CPU is as slow as before, so the nodes must then keep their timeouts.
        keeps_pace = any(kind not in ended for kind, _ in self._slowed)
        has_lagged = not ended.isdisjoint(("busy", "resume"))
        running = cluster.reports.answering_nodes()
        replies = await _tell(cluster, running, "forget_faults", WAIT_STATUS_TIMEOUT_S_MAX, has_lagged, keeps_pace)
        connection = cluster.checked_connection()
        connection.endpoint.pace.forget(asyncio.get_running_loop().time())
        for name in cluster.reports.answering_nodes():
            connection.records.pop(name, None)
        if failures := _failures(replies):
            self._ended |= ended
            _warn_of(failures, "its timeouts may still reflect earlier faults")

    async def _warm_up(self, cluster: Testbed, *, only_new: bool = False) -> list[str]:
        """Make all processes look up the containers, if these have changed or, without ``only_new``, the nodes have.

        Return the failures.
        """
        reports = await cluster.reports.collect("local_containers")
        containers = dict(sorted(item for report in reports.values() for item in report["containers"].items()))
        processes = {node: report["incarnation"] for node, report in reports.items()}
        is_warm = containers == self._warm_containers and (only_new or processes == self._warm_processes)
        if is_warm or not containers:
            return []
        connection = cluster.checked_connection()
        nodes = _tell(cluster, list(reports), "warm_up", WARM_UP_TIMEOUT_S, containers)
        replies, _ = await asyncio.gather(nodes, connection.routes.load(list(containers)))
        connection.restart_rotation()  # A failover is quicker through a replica, so the node whose turn it is matters.
        failures = _failures(replies)
        if not failures:
            self._warm_containers = containers
            self._warm_processes = processes
        return failures


async def _wait_collected(cluster: Testbed, timeout_s: float) -> None:
    """Wait until the cluster is stable, and has also run the garbage collections that its nodes have deferred."""
    loop = asyncio.get_running_loop()
    deadline_s = loop.time() + timeout_s
    deferring: list[str] = []
    await cluster.wait_until(_instability(cluster, deferring), UNSETTLED, timeout_s)
    for _ in range(HURRIES_MAX):
        if not deferring:
            return
        replies = await _tell(cluster, deferring, "hurry_collector", WAIT_STATUS_TIMEOUT_S_MAX)
        _warn_of(_failures(replies), "the chunks of deleted files may remain")
        left_s = max(deadline_s - loop.time(), 0.0)
        await cluster.wait_until(_instability(cluster, deferring), UNSETTLED, left_s)


async def _tell(cluster: Testbed, nodes: Sequence[str], function: str, timeout_s: float, *args: object) -> Statuses:
    """Call an idempotent function of these nodes, and once more if a node has just restarted or resumed."""
    replies = await cluster.reports.ask_nodes(nodes, function, timeout_s, *args)
    again = [node for node, reply in replies.items() if isinstance(reply, Forgotten | Unavailable)]
    if not again:
        return replies
    if any(isinstance(replies[node], Unavailable) for node in again):
        await asyncio.sleep(BACKLOG_S)  # For this long, a resumed node takes all requests for expired ones.
    return replies | await cluster.reports.ask_nodes(again, function, timeout_s, *args)


def _warn_of(failures: list[str], effect: str) -> None:
    if failures:
        warnings.warn(f"{failures[0]}, so {effect}; call wait_settled again", MeasurementWarning, stacklevel=1)


def _down(cluster: Testbed) -> set[str]:
    return set(cluster.member_names).difference(cluster.reports.answering_nodes())


def _failures(replies: Statuses) -> list[str]:
    """Describe the calls that have failed."""
    return [
        f"{node} has not answered wait_settled ({reply.message})"
        for node, reply in replies.items()
        if isinstance(reply, GoStoreError)
    ]


def _instability(cluster: Testbed, deferring: list[str], *, with_handovers: bool = False) -> Condition:
    """Return a condition that holds once the membership, the replicas and the chunks are stable.

    The condition fills ``deferring`` with the nodes that have deferred a garbage collection.
    """
    not_counted = wait_conditions.not_counted()

    def missing(statuses: Statuses) -> Missing:
        replies = successful_statuses(statuses)
        deferring[:] = [name for name, status in replies.items() if status.get("collection_deferred")]
        for status in replies.values():
            if failures := status.get("shard_failures"):  # A user's log stays stopped until its node restarts.
                raise Timeout(f"{UNSETTLED}, and cannot settle: {failures[0]}")
        down = (name for name in cluster.member_names if name not in statuses)
        unmet = wait_conditions.not_settled(statuses, down)
        if not unmet and not statuses:  # a cluster in which no node runs is not settled either
            return cluster.reports.why_each_ended(cluster.member_names)
        if with_handovers:
            unmet += [
                (name, f"hands shard {handover['shard']} over to {handover['to']}")
                for name, status in replies.items()
                for handover in status.get("handovers", ())
                if not handover["withheld_s"]
            ]
        return [*wait_conditions.not_served(statuses), *unmet] or not_counted(statuses)

    return missing
