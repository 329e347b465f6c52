"""Builds the status snapshot of a cluster: the JSON document that the views render."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from gostore.common.adaptive_timeouts import ADVICE
from gostore.store.api.results import omit_empty
from gostore.store.api.results.snapshot import FaultyLink, GroupSnapshot, NodeSnapshot, RepairProgress, StoreSnapshot
from gostore.store.client.status.data_health import data_health, is_leaderless, newest_census
from gostore.store.client.status.membership_reports import describing_status, has_joined
from gostore.store.client.status.raft_groups import with_health

SCHEMA_VERSION = 2

_ROLE_NAMES = {"candidate": "follower"}
"""Nodes report the voters that follow the master as candidates, which in Raft would mean that there is an election."""


@dataclass(slots=True)
class NodeFacts:
    """One node's input to the cluster's status snapshot: the state of its process, and its latest status report.

    ``stale`` is true if the node did not reply to the latest query.
    """

    name: str
    alive: bool
    paused: bool
    pid: int | None
    address: str | None
    rest: str | None
    status: Mapping[str, Any] = field(default_factory=dict)
    stale: bool = False
    zone: str = ""


def snapshot(
    facts: Sequence[NodeFacts],
    *,
    name: str,
    world: str,
    time_s: float,
    started_ms: int,
    running: bool,
    arcs: Sequence[Any],
    links: Sequence[FaultyLink],
    groups: Sequence[GroupSnapshot],
    replication: str | None,
    lost_disks: Collection[str] = (),
    last_view: Mapping[str, Any] | None = None,
) -> StoreSnapshot:
    """Assemble a cluster's status snapshot, the JSON document from which the cluster is drawn.

    ``facts`` has the process state and latest status report of each node, in launch order. For the last two
    arguments, see :func:`.data_health`.
    """
    known = {fact.name: fact.status for fact in facts if fact.status}
    answered = {fact.name: fact.status for fact in facts if fact.status and not fact.stale}
    fresh = list(answered.values())
    about = describing_status(answered, [*known.values(), last_view or {}])
    repairs = [status["repair"] for status in fresh]
    silent = [fact.name for fact in facts if fact.stale and fact.alive and not fact.paused]
    cut = {(link["from"], link["to"]) for link in links if link["blocked"]}
    health = data_health(answered, silent, known, cut, lost_disks, last_view)
    census = newest_census(answered)
    progress: RepairProgress = {
        "active": any(repair["active"] for repair in repairs),
        "missing": health["chunks"]["missing"],
        "copied": sum(repair["copied"] for repair in repairs),
        "without_node": census["missing"] - census["restorable"] if census else 0,
    }
    taken: StoreSnapshot = {
        "version": SCHEMA_VERSION,
        "name": name,
        "world": world,
        "time_s": round(time_s, 3),
        "started_ms": started_ms,
        "running": running,
        "epoch": about.get("epoch", 0),
        "master": about.get("master"),
        "replicas": about.get("replicas"),
        "shards": about.get("shard_count"),
        "placement": about.get("placement"),
        "mechanisms": about.get("mechanisms", {}),
        "nodes": [_node(fact, about.get("members", {}), fresh, lost_disks) for fact in facts],
        "arcs": list(arcs),
        "links": list(links),
        "overload": overload(fresh),
        "replication": replication,
        "groups": with_health(groups, health["shards"], replication),
        "health": health,
        "beliefs": {name: _beliefs(status) for name, status in answered.items()},
        "repair": omit_empty(progress, "without_node"),
    }
    return omit_empty(taken, "mechanisms")


def _beliefs(status: Mapping[str, Any]) -> dict[str, str]:
    """Return what a node believes about each member: ``suspect``, or its state in the node's view."""
    states = {name: member["state"] for name, member in status["members"].items()}
    return states | dict.fromkeys(status["suspect"], "suspect")


def overload(statuses: Iterable[Mapping[str, Any]]) -> str | None:
    """Return a warning, with advice, about the nodes that lag for lack of CPU or disk time, or None if none does."""
    late = {status["name"]: status["pace"] for status in statuses if status.get("pace", {}).get("overloaded")}
    if not late:
        return None
    worst_s = max(max(pace["late_s"], pace["answer_s"]) for pace in late.values())
    return f"the machine is overloaded: {', '.join(late)} run up to {worst_s:.1f} s late; {ADVICE}"


def _node(
    fact: NodeFacts,
    members: Mapping[str, Mapping[str, Any]],
    fresh: Sequence[Mapping[str, Any]],
    lost_disks: Collection[str],
) -> NodeSnapshot:
    status = fact.status
    member = members.get(fact.name, {})
    state = member.get("state", "joining" if fact.alive else "offline")
    if state == "online" and fact.alive and not has_joined(fact.name, member, status, lost_disks):
        state = "joining"
    node: NodeSnapshot = {
        "name": fact.name,
        "zone": fact.zone,
        "state": state,
        "alive": fact.alive,
        "paused": fact.paused,
        "suspect": [other["name"] for other in fresh if fact.name in other["suspect"]],
        "stale": fact.stale,
        "roles": [_ROLE_NAMES.get(role, role) for role in status.get("roles", [])] if fact.alive else [],
        "epoch": status.get("epoch", 0),
        "incarnation": status.get("incarnation", 0),
        "address": fact.address,
        "rest": fact.rest,
        "pid": fact.pid,
        "shards": status.get("shards", []) if fact.alive and not is_leaderless(status) else [],
        "shards_held": status.get("shards_held", []) if fact.alive else [],
        "chunks": status.get("chunks", 0),
        "bytes": status.get("bytes", 0),
        "counters": status.get("counters", {}).copy(),
        "pace": status.get("pace", {}).copy(),
    }
    if fact.alive and "attributes" in status:
        node["attributes"] = status["attributes"]
    if fact.alive and "service_activity" in status:
        node["service_activity"] = status["service_activity"]
    return omit_empty(node, "zone")
