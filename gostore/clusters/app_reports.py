"""The entry ``apps`` of a store's snapshot: the state of each app, and the leases and locks that it holds.

What an app holds is read from the store's replicas, and not from the app. A dead or paused app cannot answer, and one
that has just resumed may still believe in a lease that has expired. The id of a lease begins with its process's tag.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any, Final

from gostore.store.api.lease_records import ShardLeases, parse_queue_key, tag_of
from gostore.store.api.results.apps import AppReport, HeldLease, QueuePlace
from gostore.store.client.nodes import ProcessState

if TYPE_CHECKING:
    from gostore.clusters.store_cluster import Testbed
    from gostore.common.events import Event

CUT_OFF: Final = "cut off"
NOT_ANSWERING: Final = "not answering"


class AppReports:
    """The latest replies of a cluster's apps, and what its nodes have said about their leases."""

    def __init__(self, tags: Mapping[str, Sequence[str]]) -> None:
        self._tags = tags
        self._failures: dict[str, str] = {}
        self._statuses: Mapping[str, Mapping[str, Any]] = {}
        self._shards: dict[int, ShardLeases] = {}
        self._has_all_shards = False

    def tags(self) -> list[str]:
        return [tag for tags in self._tags.values() for tag in tags]

    def hear(self, event: Event) -> None:
        """Remember the latest exception of an app's process, which cannot be asked for it after a crash."""
        if event.kind == "task_failed":
            self._failures[event.node] = event.data["error"]
        elif event.kind == "node_started":
            self._failures.pop(event.node, None)

    def learn(self, statuses: Mapping[str, Mapping[str, Any]], inventories: Mapping[str, Any]) -> None:
        """Take the apps' statuses, and the nodes' answers to the question ``leases``."""
        self._statuses = statuses
        shards: dict[int, ShardLeases] = {}
        for answer in inventories.values():
            for number, wire in enumerate(answer):
                replica = None if wire is None else ShardLeases(*wire)
                if replica is not None and (number not in shards or replica.applied > shards[number].applied):
                    shards[number] = replica
        self._shards = shards
        self._has_all_shards = any(len(answer) == len(shards) for answer in inventories.values())

    def describe(self, cluster: Testbed) -> list[AppReport]:
        """Return a report of each app, in the order of their starts."""
        members = cluster.member_names
        apps = {name: self._report(cluster, name, role, members) for name, role in cluster.apps.items()}
        reports = {tag: apps[name] for name in apps for tag in self._tags[name]}
        living = {tag for name in apps if cluster.process_state(name).alive for tag in list(self._tags[name])[-1:]}
        leases: dict[str, HeldLease] = {}
        for shard in self._shards.values():
            for lease, ttl_s in shard.ttls_s.items():
                is_orphan = tag_of(lease) not in living
                leases[lease] = HeldLease(id=lease, ttl_s=ttl_s, keys=[], key_count=0, is_orphan=is_orphan)
        for _, shard in sorted(self._shards.items()):
            for lease, (count, keys) in shard.keys.items():
                if lease in leases:
                    leases[lease]["key_count"] += count
                    leases[lease]["keys"] += keys
            for lease, key, is_first in shard.places:
                if (report := reports.get(tag_of(lease))) and (place := parse_queue_key(key)):
                    kind, name, token = place
                    is_orphan = tag_of(lease) not in living
                    report["locks"].append(
                        QueuePlace(
                            kind=kind, name=name, token=token, is_holder=is_first, lease=lease, is_orphan=is_orphan
                        )
                    )
        for lease in sorted(leases):
            if report := reports.get(tag_of(lease)):
                report["leases"].append(leases[lease])
        return list(apps.values())

    def _report(self, cluster: Testbed, name: str, role: str, members: list[str]) -> AppReport:
        process = cluster.process_state(name)
        status = self._statuses.get(name, {}) if process.answers else {}
        state = str(process)
        if process is ProcessState.RUNNING and _is_cut_off(cluster, name, members):
            state = CUT_OFF
        elif process is ProcessState.RUNNING and not status:
            state = NOT_ANSWERING
        failures = [activity["last_failure"] for activity in status.get("service_activity", {}).values()]
        if process is ProcessState.CRASHED:
            why, error = cluster.why_ended(name), self._failures.get(name, "")
            failures = [" ".join((why if error in why else f"{why}; last error: {error}").split())]
        return AppReport(
            name=name,
            role=role,
            state=state,
            pid=cluster.pid_of(name),
            attributes=dict(status.get("attributes", ())),
            last_failure="".join(failures),
            leases=[],
            locks=[],
            has_all_holdings=self._has_all_shards,
        )


def _is_cut_off(cluster: Testbed, app: str, members: list[str]) -> bool:
    """Return whether no node of the store can both receive the app's requests and answer them."""
    for member in members:
        links = cluster.faults.links([(app, member), (member, app)])
        if not any(effect.drop >= 1.0 for effect in links.values()):
            return False
    return True
