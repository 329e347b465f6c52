"""Summarizes the status reports of a protocol's nodes, for a cluster's snapshots and statistics."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from operator import itemgetter
from typing import TYPE_CHECKING, Any, Final

from gostore.clusters.fault_log import describe_faulty_links
from gostore.store.client.nodes import ProcessState
from gostore.store.client.status.snapshot import SCHEMA_VERSION

if TYPE_CHECKING:
    from gostore.clusters.user_code_cluster import UserCodeCluster

_SHOWN_COUNTERS: Final = ("sent", "received", "saves", "delivered")
"""The counters of a node's statistics that a snapshot includes."""

_COUNTER_TYPES: Final = (int, float)


def protocol_snapshot(cluster: UserCodeCluster, fresh: Mapping[str, Mapping[str, Any]]) -> dict[str, Any]:
    """Build a snapshot from each node's latest report. ``fresh`` has the nodes that have just answered."""
    time_s, started_ms = cluster.clock_reading()
    nodes = [_describe_node(cluster, name, has_answered=name in fresh) for name in cluster.nodes]
    return {
        "version": SCHEMA_VERSION,
        "kind": "protocol",
        "protocol": cluster.protocol,
        "channels": cluster.channels,
        "name": cluster.name,
        "world": cluster.backend,
        "time_s": round(time_s, 3),
        "started_ms": started_ms,
        "running": cluster.is_running,
        "nodes": nodes,
        # A protocol has neither a token ring nor Raft groups, but the schema is shared with the store's snapshots.
        "arcs": [],
        "groups": [],
        "links": describe_faulty_links(cluster.faults, cluster.nodes.topology),
        "messages": messages_of(cluster.reports.statuses.values()),
        "delivered": sum(node["counters"].get("delivered", 0) for node in nodes),
    }


def _describe_node(cluster: UserCodeCluster, name: str, *, has_answered: bool) -> dict[str, Any]:
    """Return a node's entry in a snapshot. It is stale if the node could have answered, but has not."""
    process = cluster.process_state(name)
    status = cluster.reports.statuses.get(name, {})  # empty if the node has never answered
    counters = status.get("figures", {})
    return {
        "name": name,
        "state": "online" if process.alive else "offline",
        "alive": process.alive,
        "paused": process is ProcessState.PAUSED,
        "stale": process.answers and not has_answered,
        "incarnation": status.get("life", 0),
        "pid": cluster.pid_of(name),
        "protocol": status.get("protocol", cluster.protocol),
        "attributes": status.get("attributes", []),
        "delivered": status.get("delivered", []),
        "counters": {key: counters[key] for key in _SHOWN_COUNTERS if key in counters},
    }


def attributes_in(statuses: Mapping[str, Mapping[str, Any]]) -> dict[str, dict[str, str]]:
    """Extract the attributes of each node's protocol object from the statuses that the nodes reported."""
    return {name: dict(status["attributes"]) for name, status in statuses.items() if "attributes" in status}


def messages_of(statuses: Iterable[Mapping[str, Any]]) -> list[dict[str, Any]]:
    """Return the message counts of each message type, summed over all nodes, most frequent type first."""
    by_label: dict[str, list[Mapping[str, Any]]] = {}
    for status in statuses:
        for label, row in status.get("figures", {}).get("messages", {}).items():
            by_label.setdefault(label, []).append(row)
    rows: list[dict[str, Any]] = [
        {"type": label, **{counter: sum(map(itemgetter(counter), of_nodes)) for counter in of_nodes[0]}}
        for label, of_nodes in by_label.items()
    ]
    return sorted(rows, key=lambda row: (-row["sent"], row["type"]))


def sum_statistics(figures: Iterable[Mapping[str, Any]]) -> dict[str, Any]:
    """Sum the nested statistics dictionaries of several nodes, counter by counter. ``bytes_max`` is their maximum."""
    total: dict[str, Any] = {"messages": {}, "requests": {}}
    bytes_max = 0
    for node_statistics in figures:
        _add_counters(total, node_statistics)
        bytes_max = max(bytes_max, node_statistics.get("bytes_max", 0))
    return total | {"bytes_max": bytes_max}  # replaces the meaningless sum of the maxima


def _add_counters(total: dict[str, Any], more: Mapping[str, Any]) -> None:
    """Add the nested counters of ``more`` to those of ``total``, in place."""
    for key, value in more.items():
        if isinstance(value, _COUNTER_TYPES):
            total[key] = total.get(key, 0) + value
        else:
            _add_counters(total.setdefault(key, {}), value)
