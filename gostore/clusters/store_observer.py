"""What this program knows of a store from its nodes' reports and events, and the snapshots that it builds from that."""

from __future__ import annotations

from gostore.common.system.lazy import OWN_MODULES

__lazy_modules__ = OWN_MODULES

import logging
import warnings
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from gostore.clusters.fault_log import describe_faulty_links
from gostore.clusters.node_reports import STATUS_TIMEOUT_S, WAIT_STATUS_TIMEOUT_S_MAX
from gostore.clusters.run_records import under_running_cell
from gostore.clusters.store_totals import Statistics, sum_processes
from gostore.common.adaptive_timeouts import PaceStatus
from gostore.common.errors import GoStoreError, MeasurementWarning
from gostore.common.events import Event
from gostore.common.policy_slots import MECHANISM_SLOTS, SERVICE_PREFIX
from gostore.common.usercode.runtime.error_reports import note_failure
from gostore.store.api.health import LOST
from gostore.store.api.results.snapshot import StoreSnapshot
from gostore.store.client.nodes import ProcessState
from gostore.store.client.status.data_health import data_health
from gostore.store.client.status.health import shard_problems
from gostore.store.client.status.membership_reports import MemberReports, disk_of, has_joined, newest_reporter
from gostore.store.client.status.raft_groups import merged_groups
from gostore.store.client.status.snapshot import NodeFacts, snapshot
from gostore.store.client.status.wait_conditions import successful_statuses

if TYPE_CHECKING:
    from gostore.clusters.app_reports import AppReports
    from gostore.clusters.store_cluster import Testbed

_log = logging.getLogger("gostore.protocol")


class StoreObserver:
    """The members, Raft groups, token ranges, lost disks and failed classes of one store, as last reported."""

    def __init__(self, cluster: Testbed) -> None:
        self._cluster = cluster
        self.opinions = MemberReports()  # each node's membership state, as the nodes have reported it
        self.apps: AppReports | None = None
        self.cut_off: Sequence[str] = ()
        """Nodes that the others have declared offline, but that still respond to this program."""
        self._lost_disks: dict[str, int] = {}  # the disks that this program has erased, with their last incarnations
        self._policy_failures: dict[str, tuple[str, str]] = {}
        """The policy and the error of each node whose policy has raised, until another policy is installed there."""
        self._stopped_by_class: dict[str, str] = {}  # the latest error of a mechanism's class, by node
        self._groups: dict[str, dict[str, Any]] = {}  # each node's latest report of its Raft groups
        self._groups_fresh: list[str] = []  # the nodes that have answered the last request for them
        self._arcs: list[Any] = []  # the token ranges of the ring with their owners, as last fetched
        self._arcs_version: tuple[Any, Any] | None = None  # their epoch and placement policy
        self._last_statistics: dict[tuple[str, int], Statistics] = {}  # by (node, incarnation)
        self._overridden: set[str] = set()  # the settings that a warning has named
        self._postpones_warnings = False

    # statuses, events and faults

    def hear_status(self, name: str, status: dict[str, Any]) -> None:
        """Take the membership, the disk and the overridden settings from a node's status."""
        if not self._postpones_warnings:
            self.warn_of_overrides(name, status.get("pace", {}))
        self.opinions.hear_all(status)
        if (disk := disk_of(status)) in self._lost_disks and status["incarnation"] != self._lost_disks[disk]:
            del self._lost_disks[disk]  # Somebody has put a copy of the disk back.

    def warn_of_overrides(self, node: str, pace: PaceStatus) -> None:
        """Warn once of each explicit setting that a node has lengthened, according to its status."""
        for setting, given_s, used_s in pace.get("overridden", ()):
            if setting not in self._overridden:
                self._overridden.add(setting)
                remedy = "pass raft={'adaptive': False}, " if setting == "raft.election_timeout_s" else ""
                text = (
                    f"{setting} asks for {given_s:g} s, but {node} has used up to {used_s:g} s, because it adapts to "
                    f"the delays that it measures; {remedy}raise the setting, "
                    "or lower the latency or the machine's load"
                )
                warnings.warn(text, MeasurementWarning, stacklevel=1)

    @contextmanager
    def postponing_warnings(self) -> Iterator[None]:
        """Warn only after this block: a filter may make a warning an exception, which must not interrupt a stop."""
        self._postpones_warnings = True
        try:
            yield
        finally:
            self._postpones_warnings = False
        for name, status in self._cluster.reports.statuses.items():
            self.warn_of_overrides(name, status.get("pace", {}))

    def hear(self, event: Event) -> None:
        """Track the membership, and the failures of services, apps and policies."""
        if event.kind in ("task_failed", "node_started") and self.apps and self._cluster.role_of(event.node):
            self.apps.hear(event)
        if event.kind == "member":
            self.opinions.hear(event.data["member"], event.data["epoch"], str(event.data["state"]).lower())
        elif event.kind == "task_failed" and event.data["task"].startswith(SERVICE_PREFIX):
            self._report_failure(event, event.data["task"].removeprefix(SERVICE_PREFIX))
        elif event.kind == "policy_failed" and event.data["slot"] in MECHANISM_SLOTS:  # This stops the node.
            self._stopped_by_class[event.node] = event.data["error"]
            self._report_failure(event, event.data["name"])
        elif event.kind == "policy_failed":
            self._policy_failures[event.node] = (event.data["name"], event.data["error"])
            note_failure(f"a policy fails at {event.node}: {event.data['error']}")
        elif event.kind == "policy_installed" and event.node in self._policy_failures:
            failed_policy, _ = self._policy_failures[event.node]
            if failed_policy != event.data["name"]:  # installing the same policy again repairs nothing
                del self._policy_failures[event.node]

    def _report_failure(self, event: Event, task: str) -> None:
        """Record and log the error that an event reports of ``task``: a service's task, or a mechanism's class."""
        failures = self._cluster.failure_log
        time_s = event.time_s - self._cluster.events.origin_s
        report = f"{event.node} failed in {task} at {time_s:.3f} s{failures.seed_suffix}: {event.data['error']}"
        if failures.add_uncaught(report, task):
            under_running_cell(_log.error, report)

    def note_fault(self, kind: str, arguments: Mapping[str, Any]) -> None:
        """Record what an injected fault has done to a node's disk or process."""
        if kind == "lose_disk":
            self.note_lost_disk(arguments["node"])
        elif kind == "restart":  # The old error would not explain the end of the new process.
            self._stopped_by_class.pop(arguments["node"], None)

    def note_lost_disk(self, name: str) -> None:
        """Record that a node's disk is erased, which no view shows before the node has joined with a new one."""
        status = self._cluster.reports.statuses.get(name, {})
        for disk in filter(None, (disk_of(status), self.opinions.record_of(name).get("disk"))):
            self._lost_disks[disk] = status.get("incarnation", 0)

    # conclusions

    def member_state(self, name: str) -> str:
        """Return the membership state of a running node. One with a new disk is joining until the others know that."""
        state = self.opinions.state_of(name)
        status = self._cluster.reports.statuses.get(name, {})
        is_member = has_joined(name, self.opinions.record_of(name), status, self._lost_disks)
        return "joining" if state == "online" and not is_member else state

    def trouble(self) -> str:
        """Describe the lost disks, or the exception in a policy class, that block progress; "" if there are none."""
        cluster = self._cluster
        for name, error in self._stopped_by_class.items():
            if name in cluster.member_names and cluster.process_state(name) is ProcessState.CRASHED:
                return f"{name} has stopped: {error}"
        running = [name for name in cluster.member_names if cluster.process_state(name).answers]
        statuses = cluster.reports.statuses
        answers = {name: status for name, status in statuses.items() if name in running}
        shards = data_health(answers, (), statuses, (), self._lost_disks, self.opinions.newest)["shards"]
        if any(shard["state"] == LOST for shard in shards):
            down = [name for name in cluster.member_names if name not in running]
            return "; ".join(map(str, shard_problems(shards, down)))
        failing = [name for name in running if name in self._policy_failures]
        if not failing:
            return ""
        _, error = self._policy_failures[failing[0]]
        return f"a policy fails at {', '.join(failing)}: {error}"

    async def totals(self) -> dict[str, Any]:
        """Return the sums of the real nodes' statistics, with the last known ones of processes that have ended."""
        cluster = self._cluster
        statuses = await cluster.reports.collect("status")
        asked = await cluster.reports.ask_nodes(list(statuses), "statistics", WAIT_STATUS_TIMEOUT_S_MAX)
        replies = successful_statuses(asked)
        present = {(name, statuses[name]["incarnation"]): figures for name, figures in replies.items()}
        self._last_statistics |= present
        ended = {process: figures for process, figures in self._last_statistics.items() if process not in present}
        incomplete = {name for name in cluster.member_names if name not in replies}
        incomplete |= {name for name, _ in ended}
        incomplete |= {gap.node for gap in cluster.events.gaps if gap.upto is None}  # ended before the first call
        return sum_processes(present.values(), ended.values()) | {"incomplete": sorted(incomplete)}

    # snapshots

    async def read_groups(self) -> None:
        """Ask the nodes for the present state of their Raft groups."""
        replies = await self._cluster.reports.collect("groups", STATUS_TIMEOUT_S)
        self._groups.update(replies)
        self._groups_fresh = list(replies)

    async def look(self) -> StoreSnapshot:
        """Ask the nodes and the apps for their statuses, and return a snapshot."""
        queries = self._cluster.queries
        fresh = await self._cluster.reports.collect("status", STATUS_TIMEOUT_S)
        await self._refresh_arcs(fresh)
        if self.apps is not None:
            leases = await queries.ask_inventories("leases", dict.fromkeys(fresh, self.apps.tags()))
            self.apps.learn(await queries.ask_apps("status", STATUS_TIMEOUT_S), leases)
        return self.snapshot(fresh)

    def snapshot(self, fresh: Mapping[str, Any]) -> StoreSnapshot:
        """Build a snapshot from each node's latest report. ``fresh`` has the nodes that have just answered."""
        cluster = self._cluster
        zones = cluster.zones
        facts = [self._facts_of(name, zones.get(name, ""), is_stale=name not in fresh) for name in cluster.member_names]
        time_s, started_ms = cluster.clock_reading()
        alive = [name for name in cluster.member_names if cluster.process_state(name).answers]
        fresh_reporters = [name for name in self._groups_fresh if name in alive]  # some may have died since
        groups = merged_groups(self._groups, fresh=fresh_reporters, alive=alive)
        # The replication policy is taken from any one report, and is None before the first.
        replication = next((report["replication"] for report in self._groups.values()), None)
        faulty = describe_faulty_links(cluster.faults, None)
        links = [link for link in faulty if not (cluster.role_of(link["from"]) or cluster.role_of(link["to"]))]
        taken = snapshot(
            facts, name=cluster.name, world=cluster.backend, time_s=time_s, started_ms=started_ms,
            running=cluster.is_running, arcs=self._arcs, links=links, groups=groups, replication=replication,
            lost_disks=self._lost_disks, last_view=self.opinions.newest,
        )  # fmt: skip
        if self.apps is not None:
            taken["apps"] = self.apps.describe(cluster)
        return taken

    def _facts_of(self, name: str, zone: str, *, is_stale: bool) -> NodeFacts:
        """Return what this program knows of a node: its process, its addresses and its latest status."""
        cluster = self._cluster
        process = cluster.process_state(name)
        is_alive = process.alive or name in self.cut_off  # a node that is cut off only seems to be down
        is_paused = process is ProcessState.PAUSED
        address = cluster.connection.address(name) if cluster.connection else None
        address_text = f"{address.host}:{address.tcp_port}" if address else None
        status = cluster.reports.statuses.get(name, {})
        rest_url = cluster.rest_url_of(name)
        return NodeFacts(
            name, is_alive, is_paused, cluster.pid_of(name), address_text, rest_url, status, is_stale, zone
        )

    async def _refresh_arcs(self, statuses: Mapping[str, dict[str, Any]]) -> None:
        """Update the cached token ranges of the consistent-hashing ring and their owners, if they may have changed.

        They are fetched from the node with the newest membership view, when its epoch or placement policy is new.
        """
        name = newest_reporter(statuses)
        if name is None:  # no node has answered
            return
        version = (statuses[name]["epoch"], statuses[name]["placement"])
        if version == self._arcs_version:
            return
        try:
            self._arcs = await self._cluster.queries.ask_arcs(name)
            self._arcs_version = version
        except GoStoreError:
            pass  # the node did not respond, or its placement policy raised; the next snapshot retries
