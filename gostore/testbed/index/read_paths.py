"""Tells through which nodes a file can be read, given the shards' leaders and the cut links of one snapshot.

One node must reach all parts of a read: the header's shard, a holder of each chunk and, below the root, the shard that
counts renames. Unless its caches are warm, it also needs the shards of the path's directories and of the catalogue.
No report describes the caches, so a read can be certain, impossible, or neither.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final, NamedTuple

from gostore.core.health import AVAILABLE, UNKNOWN
from gostore.core.inventory_pages import HEADERS
from gostore.core.ring_tokens import shard_of
from gostore.testbed.index.contents import ROOT_ID
from gostore.testbed.index.records import Access

RENAMES_KEY: Final = "directories/renamed"
FIRST_USE_KEYS: Final = (HEADERS, "fs.intents", ROOT_ID, RENAMES_KEY)
"""The keys that a node reads when it first uses the file system."""

Clients = dict[int | str, frozenset[str]]


class ReadPaths(NamedTuple):
    """The nodes that can read from each shard (a number) and each disk (a name): for ``certain``, and ``possibly``."""

    up: frozenset[str]
    shards: int
    certain: Clients
    possibly: Clients

    @property
    def is_whole(self) -> bool:
        """Whether each running node reaches every shard, and the disks of all the others."""
        parts: list[int | str] = [*range(self.shards), *self.up]
        return all(self.certain[part] == self.up for part in parts)

    def access(self, lineage: Sequence[str], holders: Iterable[Sequence[str]]) -> Access:
        """Assess a read. ``lineage`` has the keys of the file and of its ancestors; ``holders`` are by chunk."""
        header, *directories = lineage
        always = [header] if header.startswith(f"{ROOT_ID}/") else [header, RENAMES_KEY]
        needs: list[tuple[str, Sequence[int | str]]] = [("a chunk", names) for names in holders]
        required = len(needs) + len(always)
        for key in (*always, *directories, *FIRST_USE_KEYS):
            shard = shard_of(key, "/", self.shards)
            needs.append((f"shard {shard}", [shard]))
        if not lineage[-1].startswith(f"{ROOT_ID}/"):
            needs.append(("its directory", []))
        if obstacle := self._narrow(self.possibly, needs[:required])[1]:
            return Access((), obstacle, is_possible=False, is_universal=False)
        readers, obstacle = self._narrow(self.certain, needs)
        return Access(tuple(sorted(readers)), obstacle, is_possible=True, is_universal=readers == self.up)

    def _narrow(self, clients: Clients, needs: Iterable[tuple[str, Sequence[int | str]]]) -> tuple[frozenset[str], str]:
        """Return the nodes that reach a source of each need, and the name of the need that leaves none."""
        nodes = self.up
        for name, sources in needs:
            nodes &= {node for source in sources for node in clients.get(source, ())}
            if not nodes:
                return nodes, name
        return nodes, ""

    def merge(self, other: ReadPaths) -> ReadPaths:
        """Return what is known about a moment between this one and another."""
        none: frozenset[str] = frozenset()
        certain = {part: nodes & other.certain.get(part, none) for part, nodes in self.certain.items()}
        possibly = {part: nodes | other.possibly.get(part, none) for part, nodes in self.possibly.items()}
        return self._replace(certain=certain, possibly=possibly)


def read_paths(snapshot: Mapping[str, Any], states: Mapping[str, str]) -> ReadPaths:
    """Derive the paths from a snapshot, and from whether each node is ``up``, ``down`` or ``unknown``."""
    cut = {frozenset((link["from"], link["to"])) for link in snapshot.get("links", ()) if link.get("blocked")}
    beliefs = snapshot.get("beliefs", {})
    shards = snapshot.get("health", {}).get("shards", ())
    # A node that has yet to join serves no request.
    up = frozenset(name for name, known in beliefs.items() if states.get(name) == "up" and known.get(name) == "online")
    certain: Clients = {}
    possibly: Clients = {}
    for name in (node["name"] for node in snapshot["nodes"]):
        linked = frozenset(other for other in up if frozenset((name, other)) not in cut)
        possibly[name] = frozenset() if states.get(name, "down") == "down" else linked
        certain[name] = frozenset(other for other in linked if name in up and beliefs[other].get(name) != "offline")
    for shard in shards:
        number = shard["shard"]
        servers, needed = (shard["holders"], shard["needed"]) if shard["leaderless"] else ([shard["leader"]], 1)
        served = up if shard["state"] in AVAILABLE else ()
        certain[number] = _reaching(served, certain, servers, needed)
        # Any majority may elect a leader. The teaching policies can also answer from a single, stale replica.
        holders = [node["name"] for node in snapshot["nodes"] if number in node.get("shards_held", ())]
        needed = shard["needed"] if snapshot.get("replication") == "raft" else 1
        quorate = _reaching(up, possibly, holders, needed).intersection(holders)
        possibly[number] = up if shard["state"] == UNKNOWN else _reaching(up, possibly, list(quorate), 1)
    return ReadPaths(up, len(shards), certain, possibly)


def _reaching(nodes: Iterable[str], clients: Clients, servers: Sequence[str], needed: int) -> frozenset[str]:
    reached = [node for name in servers for node in clients.get(name, ())]
    return frozenset(node for node in nodes if reached.count(node) >= needed)
