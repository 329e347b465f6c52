"""Fills a cluster's index from the inventories of its nodes (:mod:`gostore.store.admin.inventory`)."""

from __future__ import annotations

import threading
import time
import weakref
from collections.abc import Mapping, Sequence
from typing import Any, Final, NamedTuple

from gostore.clusters.index.activity import EVENTS_MAX, SERVICE_OF
from gostore.clusters.index.contents import ROOT_ID, chunks_named
from gostore.clusters.index.file_changes import FileChanges
from gostore.clusters.index.history import TOPIC_OF
from gostore.clusters.index.level_paths import LevelPaths, ShardLevels
from gostore.clusters.index.queries import StoreIndex, _Removal, reachability
from gostore.clusters.index.records import KeyPlace
from gostore.clusters.store_cluster import Testbed
from gostore.common.errors import GoStoreError, NotFound, Unavailable
from gostore.store.api.chunk_keys import ring_key
from gostore.store.api.health import AVAILABLE
from gostore.store.api.inventory_pages import PAGE_CHUNKS_MAX, InventoryPage, is_users_container
from gostore.store.api.results.places import ShardPlace
from gostore.store.api.ring_tokens import shard_location, shard_of, token_of
from gostore.store.client.connection import Connection

STEPS_MAX: Final = 2500
"""The most pages that :meth:`ClusterIndex.read_all` requests from a node, enough for two million files."""
POLL_ATTEMPTS_MAX: Final = 3
"""How often a poll of real processes is made in all if faults or membership changes keep interrupting it."""

_creating: Final = threading.Lock()
_indexes: Final[weakref.WeakKeyDictionary[Testbed, ClusterIndex]] = weakref.WeakKeyDictionary()


class _Replica(NamedTuple):
    """The replica from which a shard's headers are read, and how far it has applied its log."""

    node: str
    incarnation: int
    applied: int
    last: int | None


def store_index(source: object) -> StoreIndex:
    """Return the one index of a store's cluster. Any other source of snapshots gets an index without inventories."""
    return cluster_index(source) if isinstance(source, Testbed) else StoreIndex()


def cluster_index(cluster: Testbed) -> ClusterIndex:
    """Return the index of a cluster, which lives as long as the cluster does."""
    with _creating:
        if cluster not in _indexes:
            _indexes[cluster] = ClusterIndex(cluster)
        return _indexes[cluster]


class ClusterIndex(StoreIndex):
    """The index of a cluster whose nodes can be asked. The methods that ask block, and change nothing in the store."""

    def __init__(self, cluster: Testbed) -> None:
        # A node with another clock may join a cluster of hosts at any time.
        super().__init__(shared_clock=cluster.shares_clock and cluster.backend != "hosts")
        self._cluster: Testbed = weakref.proxy(cluster)
        self.polling = cluster.observing
        """Hold this lock to keep the index, and a simulation, at one moment. Queries never wait for it."""
        self.has_more = False
        """Whether the latest poll has left pages of the inventories unread."""
        self._polled: dict[str, Any] = {}
        self._polled_s = 0.0
        self._polled_conditions: object = None
        self._ring_version: object = None
        self._levels: ShardLevels | None = None
        self._file_changes = FileChanges()
        for event in cluster.events.recent(10 * EVENTS_MAX, kinds=SERVICE_OF | TOPIC_OF, wait=False):
            self.activity.add(event)
        cluster.events.subscribe(self.activity.add, SERVICE_OF | TOPIC_OF)

    @property
    def connection(self) -> Connection | None:
        """The connection of the cluster's own client, or None after the cluster has stopped."""
        return self._cluster.connection

    def follow(self) -> None:
        self._cluster.run_observation(self._cluster.feed.add(["transaction"]))

    def poll(self, age_s_max: float = 0.0) -> dict[str, Any]:
        """Take a snapshot, read the next pages of the inventories, and return the snapshot. Do not modify it.

        Callers share polls: the latest one is returned if it began at most ``age_s_max`` ago, and :meth:`is_latest`.
        """
        since_s = time.monotonic() - age_s_max
        with self.polling:
            if self._polled_s > since_s and self.is_latest(self._polled):
                return self._polled
            for _ in range(POLL_ATTEMPTS_MAX):
                begun_s = time.monotonic()
                conditions = self._conditions()
                order = self.activity.history.order
                snapshot = dict(self._cluster.snapshot_sync())
                self.has_more = self.refresh(snapshot)
                if conditions == self._conditions():
                    break
            self._remember(order)
            snapshot["read_quorum"] = self._read_quorum
            snapshot["has_files"] = bool(self._tree.files)
            self._levels = None
            self._polled = snapshot
            self._polled_s = begun_s
            self._polled_conditions = conditions
            return snapshot

    def levels(self) -> ShardLevels:
        """Return the consistency levels that work at the latest poll. Only the first call after it asks the nodes."""
        with self.polling:
            if self._levels is None:
                states = {node["name"]: reachability(node) for node in self._snapshot["nodes"]}
                self._levels = LevelPaths(self._snapshot, states, self._paths, self._ask).find()
            return self._levels

    def is_latest(self, snapshot: object) -> bool:
        """Return whether a snapshot is of the latest poll, and no fault, rumour or simulated callback has followed."""
        return snapshot is self._polled and self._polled_conditions == self._conditions()

    def _conditions(self) -> object:
        cluster: Any = self._cluster
        processes = [cluster.process_state(name) for name in list(cluster.nodes)]
        progress = (cluster.sim.callbacks, cluster.sim.now) if cluster.is_read_directly else None
        return cluster.is_running, processes, cluster.faults.active, self.activity.counts["cls"], progress

    def read_all(self) -> Mapping[str, Any]:
        """Read the inventories to their ends, and return the last snapshot. Raises :class:`Unavailable`."""
        for _ in range(STEPS_MAX):
            snapshot = self.poll()
            if not self.has_more:
                return snapshot
        raise Unavailable("the files change faster than they can be listed; try again with less load")

    def refresh(self, snapshot: Mapping[str, Any]) -> bool:
        """Take a snapshot, and read the next pages of the inventories. Return whether more are waiting."""
        with self.polling:
            self.activity.origin_s = self._cluster.events.origin_s
            self.activity.shares_clock = self._cluster.shares_clock
            if self._read_quorum is None and snapshot.get("replication") == "quorum":
                self._read_quorum = self._ask_read_quorum(snapshot)
            self.update(snapshot)
            if not snapshot.get("running", True):
                return False
            has_more = self._read(snapshot, set())
            with self._lock:
                absent = {key for key in self._troubled if not self._holders(key)}
                self._absent &= absent
            if self.is_complete and absent != self._absent:
                return self._read(snapshot, absent)
            return has_more

    def _ask_read_quorum(self, snapshot: Mapping[str, Any]) -> int | None:
        """Return R if the nodes that tell it agree. Each has its own setting."""
        up = [node["name"] for node in snapshot["nodes"] if reachability(node) == "up"]
        quorums: set[int] = set(self._ask("read_quorum", dict.fromkeys(up)).values())
        return quorums.pop() if len(quorums) == 1 else None

    def _read(self, snapshot: Mapping[str, Any], absent: set[str]) -> bool:
        """Read one page from each node. The chunks ``absent`` are lost if the headers still refer to them."""
        up = {node["name"]: node["incarnation"] for node in snapshot["nodes"] if reachability(node) == "up"}
        sources = self._sources(snapshot)
        requests: dict[str, list[Any]] = {}
        due = set()
        for shard, source in sources.items():
            listing = self._headers[shard]
            if absent or not listing.is_complete or listing.version != source:
                requests.setdefault(source.node, []).append([shard, listing.cursor])
                due.add(shard)
        # A write stores its chunks before its header. In the opposite order, no new file seems to lack them.
        replies = self._ask("headers", requests)
        headers = {shard: InventoryPage(*page) for pages in replies.values() for shard, page in pages}
        disks = self._ask("chunks", {name: self._disks[name].cursor for name in up})
        named = {chunk for page in headers.values() for row in page.rows.values() for chunk in chunks_named(row)}
        owners = self._read_owners(snapshot, named)
        if self._cluster.has_stopped:  # The answers are incomplete, and the index keeps the last state.
            return False
        with self._lock:
            self._owners.update(owners)
            changed = {*owners, *absent}
            for shard, page in headers.items():
                changed |= self._merge_headers(shard, page, sources[shard])
            trusts_clocks = self.activity.is_ordered_by_time and not self.activity.has_skew
            change = self._file_changes.conclude(self._tree, snapshot, trusts_clocks=trusts_clocks)
            self.file_change = change or self.file_change
            for name, incarnation in up.items():
                self._disks[name].version = incarnation if name in disks else None
            for name, (listed, damaged) in disks.items():
                page = InventoryPage(*listed)
                removed = [key for key, is_held in page.rows.items() if not is_held and key in self._tree.users]
                self._removals.extend(_Removal(name, key, self._order, self.activity.history.order) for key in removed)
                changed.update(self._disks[name].merge(page))
                changed |= self._unusable[name].symmetric_difference(damaged)
                self._unusable[name] = set(damaged)
            unread = due - {shard for shard, page in headers.items() if page.is_complete}
            if not unread:
                self._absent |= absent
            self._assess(changed)
            self.update(self._snapshot)
            has_more_chunks = not all(self._disks[name].is_complete for name in disks)
            self.is_complete = not unread and not has_more_chunks and len(disks) == len(up)
        # A node that has not answered is asked again with the next snapshot, but not at once.
        return has_more_chunks or any(replies.get(sources[shard].node) for shard in unread)

    def _merge_headers(self, shard: int, page: InventoryPage, source: _Replica) -> set[str]:
        """Put a page of a shard's headers into the tree, and return the chunks that it concerns."""
        listing = self._headers[shard]
        former = listing.version if listing.is_complete else None
        listing.version = source
        rows = listing.merge(page)
        # During a fault, two leaderless replicas differ by the writes that either has missed, which are no changes.
        may_diverge = self._snapshot["health"]["shards"][shard]["leaderless"] and not self._is_whole
        if former is not None and (former.node == source.node or not may_diverge):
            self._file_changes.compare(self._tree, shard, rows, is_ordered=not page.is_first)
        chunks: set[str] = set()
        for key, outline in rows.items():
            chunks |= self._tree.put(shard, key, outline)
            self._short_files = None
        return chunks

    def _sources(self, snapshot: Mapping[str, Any]) -> dict[int, _Replica]:
        """Choose the replica to read for each shard that has one: its leader, or else the most advanced."""
        incarnations = {node["name"]: node["incarnation"] for node in snapshot["nodes"]}
        groups = {group["name"]: group["replicas"] for group in snapshot.get("groups", ())}
        sources = {}
        for shard in self._shards_in(snapshot):
            replicas = [
                _Replica(name, incarnations[name], replica.get("applied", 0), replica["last"])
                for name, replica in groups.get(f"shard {shard.number}", {}).items()
                if shard.copies.get(name) == "held" and shard.leader in (name, None)
            ]
            best = max(replicas, key=lambda replica: replica.applied, default=None)
            former = self._headers[shard.number].version
            # A survivor that is behind, or has yet to replay its log, must not make files disappear.
            is_served = shard.health in AVAILABLE and (shard.leader is not None or not shard.lag)
            if best is not None and (is_served or best.applied >= (former.applied if former else 1)):
                sources[shard.number] = best
        return sources

    def _read_owners(self, snapshot: Mapping[str, Any], named: set[str]) -> dict[str, Sequence[str]]:
        """Ask for the owners of new chunks, or of all after a change of the ring. Only nodes run a user's placement."""
        version = (snapshot["epoch"], snapshot["placement"])
        is_new_ring = version != self._ring_version
        keys = list(named.union(self._tree.users) if is_new_ring else named.difference(self._owners))
        owners: dict[str, Sequence[str]] = {}
        try:
            if is_new_ring:
                self._planned = dict(enumerate(self._ask_newest(snapshot, "planned", None)))
            for start in range(0, len(keys), PAGE_CHUNKS_MAX):
                page = keys[start : start + PAGE_CHUNKS_MAX]
                owners.update(zip(page, self._ask_newest(snapshot, "owners", page), strict=True))
            self._ring_version = version
        except Unavailable:
            self._ring_version = None
        return owners

    def tokens(self, snapshot: Mapping[str, Any], lost: Sequence[str] = ()) -> list[Any]:
        """Return the last token and the owners of each arc of the ring, ascending. Raises :class:`Unavailable`.

        The ring includes the offline members ``lost``.
        """
        return list(self._ask_newest(snapshot, "tokens", list(lost) or None))

    def find_key(self, key: str) -> list[KeyPlace]:
        sources = self._sources(self._snapshot)
        replies = self._ask("key", {source.node: key for source in sources.values()})
        found = {shard: replies[source.node][shard] for shard, source in sources.items() if source.node in replies}
        records = {name: record for catalogue, _ in found.values() for name, record in catalogue.items()}
        places = {}
        for name, record in records.items():
            shard = shard_of(key, record["separator"], len(self._shards))
            places[name] = KeyPlace(name, shard, False if shard in found else None)
        for shard, (_, containers) in found.items():  # These are known even if the catalogue's shard is down.
            places |= {name: KeyPlace(name, shard, exists=True) for name in containers}
        users_places = (place for place in places.values() if is_users_container(place.container))
        return sorted(users_places, key=lambda place: (not place.exists, place.container))

    def locate(self, key: str, container: str | None) -> dict[str, Any]:
        """Answer as ``cluster.locate`` does, from the latest poll. Raises :class:`GoStoreError` if that cannot tell."""
        if container is None:
            (owners,) = self._ask_newest(self._snapshot, "owners", [key])
            return {"key": key, "token": f"{token_of(key.encode()):016x}", "owners": owners}
        for place in self.find_key(key):
            if place.container == container:
                return {"key": key, "container": container, **self.locate_shard(place.shard)}
        raise NotFound("no reachable node has its container")

    def locate_shard(self, shard: int) -> ShardPlace:
        """Return a shard's token, owners, holders and leader at the latest poll."""
        return shard_location(shard, self._snapshot["health"]["shards"][shard], self._planned.get(shard, ()))

    def locate_file(self, path: str) -> dict[str, Any]:
        """Answer as ``cluster.locate_file`` does, from the latest poll. Raises :class:`NotFound`."""
        key = self._tree.key_of(path)
        if key not in self._tree.files and not self.is_directory(path):
            raise NotFound("no such file" if self.is_complete else "not found so far")
        chunks = []
        for chunk in self._tree.files[key].chunks if key in self._tree.files else ():
            held = [name for name in self._holders(chunk) if self._states[name] == "up"]
            token = f"{token_of(ring_key(chunk)):016x}"
            chunks.append({"chunk": chunk, "token": token, "owners": self._owners.get(chunk, ()), "held": held})
        return {"path": path, "chunks": chunks, **self.locate_shard(shard_of(key or ROOT_ID, "/", len(self._shards)))}

    def _ask_newest(self, snapshot: Mapping[str, Any], question: str, argument: Any) -> Any:
        """Ask the node with the newest membership view. Raises :class:`Unavailable`."""
        epochs = {node["name"]: node["epoch"] for node in snapshot["nodes"] if reachability(node) == "up"}
        if epochs and (replies := self._ask(question, {max(epochs, key=epochs.__getitem__): argument})):
            return next(iter(replies.values()))
        remedy = "correct the placement class, or ask again" if epochs else "start a node"
        raise Unavailable(f"no node can describe the ring; {remedy}")

    def _ask(self, question: str, arguments: Mapping[str, Any]) -> dict[str, Any]:
        """Put a question to some nodes, each with its argument, and return the answers of those that give one."""
        try:
            return self._cluster.queries.read_inventories(question, arguments) if arguments else {}
        except GoStoreError:  # The cluster has stopped.
            return {}
