"""Pure functions that find the sides of a network partition in a cluster snapshot, and which side has a quorum.

Two nodes are on the same side if messages pass between them in both directions, directly or through other nodes. A side
has the quorum of a Raft group if it holds a majority of the group's voters.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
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
    running = [node["name"] for node in snapshot["nodes"] if node.get("alive", True) and not node.get("paused")]
    cut = {(link["from"], link["to"]) for link in snapshot.get("links", ()) if is_cut(link)}
    if not cut:
        return ()
    unvisited, components = list(running), []
    while unvisited:
        side, frontier = [], [unvisited.pop(0)]
        while frontier:
            node = frontier.pop()
            side.append(node)
            neighbours = [other for other in unvisited if (node, other) not in cut and (other, node) not in cut]
            unvisited = [other for other in unvisited if other not in neighbours]
            frontier += neighbours
        components.append([name for name in running if name in side])
    if len(components) < 2:
        return ()
    sides = [_side(nodes, snapshot) for nodes in components]
    return tuple(sorted(sides, key=lambda side: (not side.decides, -len(side.nodes), running.index(side.nodes[0]))))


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
    running = sum(bool(node.get("alive", True)) for node in members)
    return max(min(snapshot.get("replicas") or 0, len(members)) - running, 0) if running else 0


def _side(nodes: Sequence[str], snapshot: Mapping[str, Any]) -> PartitionSide:
    groups = snapshot.get("groups") or ()
    voters = voters_of(snapshot)
    shards = sum(majority(nodes, group["voters"]) for group in groups if group["name"] != "masters")
    return PartitionSide(tuple(nodes), majority(nodes, voters), shards)


def majority(nodes: Sequence[str], voters: Sequence[str]) -> bool:
    """Return whether ``nodes`` includes more than half of ``voters``."""
    return 2 * sum(voter in nodes for voter in voters) > len(voters)
