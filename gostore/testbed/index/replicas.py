"""Asks the nodes for their own copies of some keys. The index keeps none of this, because all views share it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from gostore.core.replica_reports import ReplicaReport
from gostore.testbed.index.queries import StoreIndex, reachability
from gostore.testbed.index.reader import ClusterIndex
from gostore.testbed.index.records import KeyPlace


class ShardReplicas(NamedTuple):
    """The reports of a shard's replicas, each with a value for each of the ``keys``.

    The nodes in ``unknown`` run, but have not answered, for example because they are of an earlier release.
    """

    keys: list[tuple[str, KeyPlace]]
    reports: dict[str, ReplicaReport]
    unknown: list[str]


def read_replicas(index: StoreIndex, places: Mapping[str, Sequence[KeyPlace]]) -> dict[int, ShardReplicas]:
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
    replicas = {shard: ShardReplicas(keys, {}, unknown) for shard, keys in by_shard.items()}
    for node in up:
        for shard, fields in zip(by_shard, replies.get(node, ()), strict=False):
            if fields is not None:
                replicas[shard].reports[node] = ReplicaReport.from_wire(fields)
    return replicas
