"""Asks the nodes for their own copies of some keys. The index keeps none of this, because all views share it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from gostore.core.replica_reports import ReplicaReport, ReportedEntry
from gostore.testbed.index.queries import StoreIndex, reachability
from gostore.testbed.index.reader import ClusterIndex
from gostore.testbed.index.records import KeyPlace


class ShardReplicas(NamedTuple):
    """The reports of a shard's replicas, each with a value for each of the ``keys``.

    The nodes in ``unknown`` run, but have not answered, for example because they are of an earlier release.
    ``doubtful`` has the first entry about the keys that each node was last seen to hold without a commit.
    """

    keys: list[tuple[str, KeyPlace]]
    reports: dict[str, ReplicaReport]
    unknown: list[str]
    doubtful: dict[str, ReportedEntry]


def read_replicas(
    index: StoreIndex, places: Mapping[str, Sequence[KeyPlace]], before: Mapping[int, ShardReplicas]
) -> dict[int, ShardReplicas]:
    """Return the replicas of the keys' shards. All nodes are asked, because a former replica may still serve reads."""
    by_shard: dict[int, list[tuple[str, KeyPlace]]] = {}
    for key, found in places.items():
        for place in found:
            by_shard.setdefault(place.shard, []).append((key, place))
    if not by_shard or not isinstance(index, ClusterIndex):
        return {}
    wanted = [[shard, [[place.container, key] for key, place in keys]] for shard, keys in by_shard.items()]
    up = [node["name"] for node in index._snapshot["nodes"] if reachability(node) == "up"]
    replies = index._ask("replicas", dict.fromkeys(up, wanted))
    unknown = [node for node in up if node not in replies]
    replicas = {shard: ShardReplicas(keys, {}, unknown, {}) for shard, keys in by_shard.items()}
    for node in up:
        for shard, fields in zip(by_shard, replies.get(node, ()), strict=False):
            if fields is not None:
                replicas[shard].reports[node] = ReplicaReport.from_wire(fields)
    for shard, now in replicas.items():
        if shard in before and _names(before[shard]) == _names(now):
            now.doubtful.update(before[shard].doubtful)
        _recall_overwritten(now)
    return replicas


def _names(replicas: ShardReplicas) -> list[tuple[str, str]]:
    return [(place.container, key) for key, place in replicas.keys]


def _recall_overwritten(replicas: ShardReplicas) -> None:
    """Add the overwritten entries that a node has forgotten, because it has restarted or deleted its whole log."""
    for node, report in replicas.reports.items():
        old = replicas.doubtful.get(node)
        uncommitted = [entry for entry in report.entries if entry.is_followed and entry.position > report.committed]
        if old and report.term_at(old.position) not in (None, old.term):
            replicas.reports[node] = report._replace(overwritten=report.overwritten or [old])
        elif uncommitted and (old is None or old.position <= report.last):  # A shorter log has yet to show its fate.
            replicas.doubtful[node] = uncommitted[0]
