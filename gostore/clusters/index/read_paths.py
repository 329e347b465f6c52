"""Tells through which nodes a file can be read, given the shards' leaders and the cut links of one snapshot.

One node must reach all parts of a read: the header's shard, a holder of each chunk and, below the root, the shard that
counts renames. Unless its caches are warm, it also needs the shards of the path's directories and of the catalogue.
No report describes the caches, so a read can be certain, impossible, or neither.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from itertools import chain
from typing import Any, Final, NamedTuple

from gostore.clusters.index.contents import ROOT_ID
from gostore.clusters.index.records import Access
from gostore.store.api.health import AVAILABLE, UNKNOWN
from gostore.store.api.inventory_pages import HEADERS
from gostore.store.api.ring_tokens import shard_of

RENAMES_KEY: Final = "directories/renamed"
FIRST_USE_KEYS: Final = (HEADERS, "fs.intents", ROOT_ID, RENAMES_KEY)
"""The keys that a node reads when it first uses the file system."""

Clients = dict[int | str, frozenset[str]]


class _Need(NamedTuple):
    """A part of a read, which any of the ``sources`` can supply. ``level`` is as in an access's ``blockers``."""

    name: str
    sources: Sequence[int | str]
    shard: int | None = None
    level: int | None = None


class ReadPaths(NamedTuple):
    """The nodes that can read from each shard (a number) and each disk (a name): for ``certain``, and ``possibly``."""

    up: frozenset[str]
    shards: int
    certain: Clients
    possibly: Clients
    electing: frozenset[int] = frozenset()
    """The shards that have no leader, but a majority that can elect one."""
    read_quorum: int | None = None
    waiting: frozenset[str] = frozenset()
    """The running nodes, if none is ``up`` because no master has admitted them. They may serve from their disks."""
    is_blind: bool = False
    """Whether no member answers this program, although some should."""

    @property
    def callers(self) -> frozenset[str]:
        """The nodes through which a read may succeed."""
        return self.up or self.waiting

    @property
    def is_whole(self) -> bool:
        """Whether each running node reaches every shard, and the disks of all the others."""
        parts: list[int | str] = [*range(self.shards), *self.up]
        return all(self.certain[part] == self.up for part in parts)

    def access(self, lineage: Sequence[str], holders: Iterable[Sequence[str]]) -> Access:
        """Assess a read. ``lineage`` has the keys of the file and of its ancestors; ``holders`` are by chunk."""
        header, *directories = (self._entry(key, level) for level, key in enumerate(lineage))
        required = [*(_Need("a chunk", names) for names in holders), header]
        if not lineage[0].startswith(f"{ROOT_ID}/"):
            required.append(self._entry(RENAMES_KEY))
        cached = [*directories, *map(self._entry, FIRST_USE_KEYS)]
        if not lineage[-1].startswith(f"{ROOT_ID}/"):
            cached.append(_Need("its directory", []))
        return self._assess(required, cached)

    def shard_access(self, shard: int) -> Access:
        """Assess a read of a key in a shard, through a node that knows the key's container."""
        return self._assess([_Need(f"shard {shard}", [shard], shard)], [])

    def _entry(self, key: str, level: int | None = None) -> _Need:
        shard = shard_of(key, "/", self.shards)
        return _Need(f"shard {shard}", [shard], shard, level)

    def _assess(self, required: Sequence[_Need], cached: Sequence[_Need]) -> Access:
        """Every view's claim about reading comes from here. A node may have the ``cached`` parts already."""
        needs = [*required, *cached]
        candidates, barriers = self._narrow(self.possibly, required)
        readers, doubts = self._narrow(self.certain, needs)
        own = [need for need in required if need.level == 0 and self.certain.get(need.sources[0]) != self.up]
        blockers = {(need.shard, need.level): None for need in (*own, *barriers, *doubts) if need.shard is not None}
        if not candidates:
            return Access((), barriers[-1].name, is_possible=False, is_universal=False, blockers=tuple(blockers))
        if readers == self.callers:
            return Access(tuple(sorted(readers)))
        elected: Clients = {shard: self.possibly[shard] for shard in self.electing}
        return Access(
            readers=tuple(sorted(readers)),
            obstacle="" if readers else doubts[-1].name,
            is_universal=False,
            unsure=tuple(sorted(candidates - readers)),
            blockers=tuple(blockers),
            is_delayed=bool(elected) and self._narrow(self.certain | elected, needs)[0] == self.callers,
        )

    def _narrow(self, clients: Clients, needs: Iterable[_Need]) -> tuple[frozenset[str], list[_Need]]:
        """Return the nodes that reach a source of each need, and the needs that have excluded a node or left none."""
        nodes = self.callers
        excluding = []
        for need in needs:
            remaining = nodes & frozenset().union(*[clients.get(source, ()) for source in need.sources])
            if remaining != nodes or not remaining:
                excluding.append(need)
            nodes = remaining
            if not nodes:
                break
        return nodes, excluding

    def merge(self, other: ReadPaths) -> ReadPaths:
        """Return what is known about a moment between this one and another."""
        none: frozenset[str] = frozenset()
        certain = {part: nodes & other.certain.get(part, none) for part, nodes in self.certain.items()}
        possibly = {part: nodes | other.possibly.get(part, none) for part, nodes in self.possibly.items()}
        return self._replace(certain=certain, possibly=possibly)


def read_paths(snapshot: Mapping[str, Any], states: Mapping[str, str], read_quorum: int | None = None) -> ReadPaths:
    """Derive the paths from a snapshot, and from whether each node is ``up``, ``down`` or ``unknown``.

    ``read_quorum`` is the R of a leaderless policy, if the nodes have told it. Otherwise a read is certain only with
    all replicas, and possible with one.
    """
    links = [link for link in snapshot.get("links", ()) if link.get("blocked") or link.get("drop") == 1]
    cut = {frozenset((link["from"], link["to"])) for link in links}
    beliefs = snapshot.get("beliefs", {})
    shards = snapshot.get("health", {}).get("shards", ())
    # A node that has yet to join is promised no request.
    up = frozenset(name for name, known in beliefs.items() if states.get(name) == "up" and known.get(name) == "online")
    waiting = frozenset(() if up else (name for name, state in states.items() if state == "up"))
    nodes = up or waiting
    has_silent = any(states.get(node["name"]) == UNKNOWN and node["state"] == "online" for node in snapshot["nodes"])
    certain: Clients = {}
    possibly: Clients = {}
    for name in (node["name"] for node in snapshot["nodes"]):
        linked = frozenset(other for other in nodes if frozenset((name, other)) not in cut) if cut else nodes
        possibly[name] = frozenset() if states.get(name, "down") == "down" else linked
        # A node that was declared offline may be behind a cut link of which this program does not know.
        mutual = (other for other in linked if "offline" not in (beliefs[other].get(name), beliefs[name].get(other)))
        certain[name] = frozenset(mutual if name in up else ())
    electing = set()
    for shard in shards:
        number = shard["shard"]
        if shard["leaderless"]:
            served = up if shard["state"] in AVAILABLE else ()
            needed = read_quorum or snapshot["health"]["wanted"]  # R stays, although offline nodes are no voters.
            certain[number] = _reaching(served, certain, shard["holders"], needed)
        else:
            certain[number] = _reaching(up, certain, [shard["leader"]], 1)
            has_majority = _reaching(shard["holders"], certain, shard["holders"], shard["needed"])
            if has_majority and shard["leader"] is None:
                electing.add(number)
        callers = _reaching(nodes, possibly, _possible_servers(snapshot, shard, possibly, read_quorum), 1)
        # Another node passes on a request that a cut link stops.
        relayed = _reaching(nodes, possibly, list(callers), 1) if cut else callers
        possibly[number] = nodes if shard["state"] == UNKNOWN and (up or has_silent) else relayed
    return ReadPaths(
        up, len(shards), certain, possibly, frozenset(electing), read_quorum, waiting, has_silent and not up
    )


def _possible_servers(
    snapshot: Mapping[str, Any], shard: Mapping[str, Any], possibly: Clients, read_quorum: int | None
) -> list[str]:
    """Return the replicas that may answer a read, now or after an election."""
    holders = [node["name"] for node in snapshot["nodes"] if shard["shard"] in node.get("shards_held", ())]
    policy = snapshot.get("replication")
    group = {one["name"]: one for one in snapshot.get("groups", ())}.get(f"shard {shard['shard']}")
    if group is None or policy not in ("raft", "primary_backup"):  # A single, stale replica may answer.
        return list(_reaching(holders, possibly, holders, read_quorum or 1))
    # A former member may still hold a replica, but has no vote.
    voters = [name for name in holders if name in (*shard["voters"], *group["voters"], *group["outgoing"])]
    servers = list(_reaching(voters, possibly, voters, shard["needed"]))
    if policy == "primary_backup":  # A primary answers until it notices that it has lost its majority.
        servers += [name for name, replica in group["replicas"].items() if replica.get("role") == "leader"]
    return servers


def _reaching(nodes: Iterable[str], clients: Clients, servers: Sequence[str], needed: int) -> frozenset[str]:
    reached = Counter(chain.from_iterable(clients.get(name, ()) for name in servers))
    return frozenset(node for node in nodes if reached[node] >= needed)
