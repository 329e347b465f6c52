"""Pure functions that find the sides of a network partition in a cluster snapshot, and which side has a quorum.

Two nodes are on the same side if messages pass between them in both directions, directly or through other nodes. A side
has the quorum of a Raft group if it holds a majority of the group's voters.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True, slots=True)
class PartitionSide:
    """One side of a network partition: a set of running nodes that can reach each other.

    ``decides`` is true if the side has a quorum of ``masters``, the Raft group that replicates the membership and
    therefore controls data placement. ``shards`` is the number of shards that the side can write to.
    """

    nodes: tuple[str, ...]
    decides: bool
    shards: int


def sides_of(snapshot: Mapping[str, Any]) -> tuple[PartitionSide, ...]:
    """Return the sides of a network partition, the quorum's side first; empty if all running nodes are connected."""
    components = snapshot.get("partition")
    if components is None:
        cut = {(link["from"], link["to"]) for link in snapshot.get("links", ()) if is_cut(link)}
        if not cut:
            return ()
        components = mesh_components(running_nodes(snapshot), lambda a, b: (a, b) not in cut and (b, a) not in cut)
    if len(components) < 2:
        return ()
    voters = set(voters_of(snapshot))
    sides = [_side(nodes, voters, snapshot) for nodes in components]
    return tuple(sorted(sides, key=lambda side: (not side.decides, -len(side.nodes))))


def running_nodes(snapshot: Mapping[str, Any]) -> list[str]:
    """Return the names of the nodes that are neither down nor paused."""
    return [node["name"] for node in snapshot["nodes"] if node.get("alive", True) and not node.get("paused")]


def connected_components(
    names: Sequence[str], neighbours: Callable[[str, Collection[str]], Iterable[str]]
) -> list[list[str]]:
    """Return the components in the order of ``names``. ``neighbours`` gets a node and the unvisited nodes."""
    unvisited = OrderedDict.fromkeys(names)  # iterating over a plain dictionary also passes its deleted entries
    first_of: dict[str, str] = {}
    while unvisited:
        first, _ = unvisited.popitem(last=False)
        frontier = [first]
        while frontier:
            node = frontier.pop()
            first_of[node] = first
            for other in neighbours(node, unvisited):
                if other in unvisited:
                    del unvisited[other]
                    frontier.append(other)
    components: dict[str, list[str]] = {}
    for name in names:
        components.setdefault(first_of[name], []).append(name)
    return list(components.values())


def mesh_components(names: Sequence[str], is_open: Callable[[str, str], bool]) -> list[list[str]]:
    """Return the components of a complete graph with cut links. Each test visits a node or finds a cut link."""
    return connected_components(names, lambda a, unvisited: [b for b in unvisited if is_open(a, b)])


def is_cut(link: Mapping[str, Any]) -> bool:
    """Return whether a link drops all messages."""
    return bool(link.get("blocked")) or link.get("drop", 0.0) >= 1.0


def voters_of(snapshot: Mapping[str, Any]) -> Sequence[str]:
    """Return the voters of ``masters``, the Raft group that replicates the membership; all nodes if it is unknown."""
    groups = snapshot.get("groups") or ()
    masters = next((group["voters"] for group in groups if group["name"] == "masters"), None)
    return masters or [node["name"] for node in snapshot["nodes"]]


def replica_shortfall(snapshot: Mapping[str, Any]) -> int:
    """Return how many replicas every item lacks because fewer nodes are running than the replication factor."""
    members = [n for n in snapshot["nodes"] if n.get("life") != "stopped" and n["state"] != "left"]
    running = sum(bool(node.get("alive", True)) and not node.get("paused") for node in members)
    return max(min(snapshot.get("replicas") or 0, len(members)) - running, 0) if running else 0


def _side(nodes: Sequence[str], voters: Collection[str], snapshot: Mapping[str, Any]) -> PartitionSide:
    if "health" in snapshot:  # A voter counts only while it has its replica.
        health = snapshot["health"]["shards"]
        shards = sum(sum(node in shard["holders"] for node in nodes) >= shard["needed"] for shard in health)
    else:
        groups = snapshot.get("groups") or ()
        shards = sum(majority(nodes, group["voters"]) for group in groups if group["name"] != "masters")
    return PartitionSide(tuple(nodes), majority(nodes, voters), shards)


def majority(nodes: Sequence[str], voters: Collection[str]) -> bool:
    """Return whether ``nodes`` includes more than half of ``voters``."""
    return 2 * sum(node in voters for node in nodes) > len(voters)
