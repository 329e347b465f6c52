"""Tells the store's index (:mod:`gostore.clusters.index`) what this node holds, without a message or a change.

A listing is read in pages. Its *cursor* is ``[origin, position, next key]``: the origin identifies the listed state,
and the position is one in its log of recent changes. Each page also has the changes since that position, so the reader
stays current by asking again. If the log no longer reaches back that far, the listing starts anew.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Sequence
from itertools import count, islice
from typing import Any, Final, Protocol
from weakref import WeakKeyDictionary

from gostore.common.errors import BadRequest
from gostore.store.api.chunk_keys import KEY
from gostore.store.api.inventory_pages import HEADERS, PAGE_CHUNKS_MAX, InventoryPage, outline_header
from gostore.store.api.keyvalue import prefix_end
from gostore.store.api.lease_records import ATTACHED, LEASES, LOCKS, Attachment, ShardLeases, is_lease_id
from gostore.store.api.replica_reports import REPORTED_KEYS_MAX
from gostore.store.api.values import unpack
from gostore.store.ring import View, arcs_of
from gostore.store.storage.blobs import BlobStore

LISTED_CHUNKS_MAX: Final = 4096
PAGE_SIZE_BYTES: Final = 192 * 1024
"""The size of the headers after which a reply ends. A larger page keeps the node from other requests for longer."""
CHANGES_SIZE_BYTES_MAX: Final = 1024 * 1024
"""The most changes of one shard in a reply. With more, the shard is listed anew."""
HEADER_SIZE_BYTES: Final = 200
CHUNK_SIZE_BYTES: Final = 34
"""What a header, and each chunk that it names, count towards the size of a page."""
LEASE_KEYS_MAX: Final = 3
"""How many of a lease's keys each shard names. It only counts the others."""
VERIFIED_KEYS_MAX: Final = 128
"""How many of a lease's keys in one container and shard are checked for having been overwritten or deleted since."""


class Database(Protocol):
    """What an inventory reads of the node's database."""

    @property
    def replicas(self) -> Sequence[Any]: ...

    def level_routes(self) -> list[list[Any]]: ...

    def accepted_levels(self, number: int, absent: Sequence[str]) -> list[list[str]]: ...


class Inventory:
    """Answers the questions of ``admin.inventory``.

    ``damaged`` returns the chunks that are known to be corrupt here.
    """

    def __init__(
        self,
        process: str,
        view: Callable[[], View],
        blobs: BlobStore,
        damaged: Callable[[], list[str]],
        db: Database,
    ) -> None:
        self._process = process
        self._view = view
        self._blobs = blobs
        self._damaged = damaged
        self._db = db
        self._shards = db.replicas
        # A snapshot or a rollback replaces a replica's store, whose history then no longer explains a cursor.
        self._store_numbers: WeakKeyDictionary[Any, int] = WeakKeyDictionary()
        self._numbers = count()

    def answer(self, question: str, argument: Any) -> Any:
        """Return the answer to one question. Raises ``BadRequest``, or ``PolicyError`` if the placement fails."""
        match question, argument:
            case "chunks", None | [_, int(), str() | None]:
                return [list(self._chunks(argument)), self._damaged()[:PAGE_CHUNKS_MAX]]
            case "headers", [*cursors] if all(map(self._is_shard_cursor, cursors)):
                return self._headers(cursors)
            case "owners", [*keys] if len(keys) <= PAGE_CHUNKS_MAX:
                view = self._view()
                return [
                    view.chunk_owners(key) if KEY.fullmatch(key) else view.resolve(key.encode()).owners
                    for key in map(str, keys)
                ]
            case "planned", None:
                return [shard.replication.status().planned for shard in self._shards]
            case "read_quorum", None:
                return self._shards[0].read_quorum
            case "routes", None:
                return self._db.level_routes()
            case "levels", [*questions] if all(map(self._is_shard_nodes, questions)):
                return [self._db.accepted_levels(shard, absent) for shard, absent in questions]
            case "tokens", None | [*_]:  # A list names offline members that the ring shall include.
                view = self._view()
                ring = view.with_online(name for name in view.members if name in (argument or ())).ring()
                return [[arc.end - 1, arc.owners] for arc in arcs_of(ring)]
            case "key", str(key):
                return self._find(key)
            case "leases", [*tags]:
                tagged = sorted({*map(str, tags)})
                return [_leases_in(shard, tagged) for shard in self._shards]
            case "replicas", [*wanted] if len(wanted) <= REPORTED_KEYS_MAX and all(map(self._is_shard_keys, wanted)):
                return [self._shards[shard].describe_keys(places) for shard, places in wanted]
        raise BadRequest(f"cannot answer {question!r:.40} with this argument; ask as gostore.clusters.index does")

    def _is_shard_cursor(self, item: Any) -> bool:
        match item:
            case [int(shard), None | [_, int(), str() | None]]:
                return 0 <= shard < len(self._shards)
        return False

    def _is_shard_nodes(self, item: Any) -> bool:
        match item:
            case [int(shard), [*names]]:
                return 0 <= shard < len(self._shards) and all(isinstance(name, str) for name in names)
        return False

    def _is_shard_keys(self, item: Any) -> bool:
        match item:
            case [int(shard), [*places]] if 0 <= shard < len(self._shards) and len(places) <= REPORTED_KEYS_MAX:
                return all(isinstance(place, list) and [*map(type, place)] == [str, str] for place in places)
        return False

    def _chunks(self, cursor: Any) -> InventoryPage:
        blobs = self._blobs
        origin, position, start = cursor or (None, 0, "")
        unseen = blobs.change_count - position
        is_first = origin != self._process or not 0 <= unseen <= len(blobs.changed_keys)
        if is_first:
            unseen = 0
            start = ""
        keys = list(islice(reversed(blobs.changed_keys), unseen))
        if start is not None:
            held = list(blobs.keys())
            first = bisect_left(held, start)
            end = first + LISTED_CHUNKS_MAX
            keys += held[first:end]
            start = held[end] if end < len(held) else None
        rows = {key: blobs.has(key) or None for key in keys}
        return InventoryPage(rows, [self._process, blobs.change_count, start], is_first, start is None)

    def _headers(self, cursors: list[Any]) -> list[Any]:
        """Return ``[shard, page]`` for as many of the requested shards as fit into one reply."""
        pages = []
        room_bytes = PAGE_SIZE_BYTES
        for number, cursor in cursors:
            shard = self._shards[number]
            if room_bytes > 0 and shard.replication.role != "idle":
                page = self._header_page(shard.machine.store, shard.machine.applied, cursor, room_bytes)
                room_bytes -= sum(map(_size_of, page.rows.values()))
                pages.append([number, list(page)])
        return pages

    def _header_page(self, store: Any, applied: int, cursor: Any, room_bytes: int) -> InventoryPage:
        container = next((name for name in store.containers() if name.startswith(f"{HEADERS}@")), "")
        store_number = self._store_numbers.setdefault(store, next(self._numbers))
        own_origin = f"{self._process} {store_number} {container}"
        origin, position, start = cursor or (None, 0, "")
        is_first = origin != own_origin or position < store.history_floor
        rows: dict[str, Any] = {}
        if container and not is_first:
            for change in store.written(container, "", None, position):
                rows.pop(change.key, None)  # The rows are in the order of their last changes.
                rows[change.key] = outline_header(change.key, change.packed)
        if is_first or sum(map(_size_of, rows.values())) > CHANGES_SIZE_BYTES_MAX:
            is_first = True
            rows = {}
            start = ""
        for row in () if start is None else store.scan(container, start, None):
            if room_bytes <= 0:
                return InventoryPage(rows, [own_origin, applied, row.key], is_first, is_complete=False)
            rows[row.key] = outline_header(row.key, row.packed)
            room_bytes -= _size_of(rows[row.key])
        return InventoryPage(rows, [own_origin, applied, None], is_first, is_complete=True)

    def _find(self, key: str) -> list[Any]:
        """Return, for each shard, its records of the catalogue and its containers that have the key."""
        found = []
        for shard in self._shards:
            store = shard.machine.store
            records = {row.key: unpack(row.packed) for row in store.rows(".containers")}
            containers = [name.partition("@")[0] for name in store.containers() if store.version(name, key)]
            found.append([records, containers])
        return found


def _leases_in(shard: Any, tags: Sequence[str]) -> list[Any] | None:
    """Return the :class:`ShardLeases` of the apps with these tags, or None if this node has no copy of the shard."""
    if shard.replication.role == "idle":
        return None
    store = shard.machine.store
    found = ShardLeases(shard.machine.applied, {}, {}, [])
    for tag in tags:
        for row in store.scan(LEASES, tag, prefix_end(tag)):
            if is_lease_id(row.key) and not (record := unpack(row.packed))["ended"]:
                found.ttls_s[row.key] = record["ttl_s"]
        start: str | None = tag
        while start is not None and (row := next(store.scan(ATTACHED, start, prefix_end(tag)), None)):
            lease, physical, _ = Attachment.parse(row.key)
            start = prefix_end(f"{lease}/{physical}/")
            _add_attachments(found, store, row.key, start)
    return list(found)


def _add_attachments(found: ShardLeases, store: Any, start: str, end: str | None) -> None:
    """Add a range of attachments that have one lease and one container."""
    count = store.count(ATTACHED, start, end)
    named = []
    for row in islice(store.scan(ATTACHED, start, end), VERIFIED_KEYS_MAX):
        lease, physical, key = Attachment.parse(row.key)
        container = physical.partition("@")[0]
        if row.version != store.version(physical, key):
            count -= 1
        elif container == LOCKS:
            first = next(store.scan(physical, key[: key.rfind("/") + 1], None))
            found.places.append((lease, key, first.key == key))
        else:
            named.append(f"{container}/{key}")
    if count and container != LOCKS:
        earlier_count, earlier = found.keys.get(lease, (0, []))
        found.keys[lease] = earlier_count + count, [*earlier, *named][:LEASE_KEYS_MAX]


def _size_of(outline: Any) -> int:
    match outline:
        case [_, _, chunks, earlier]:
            return HEADER_SIZE_BYTES + CHUNK_SIZE_BYTES * (len(chunks) + len(earlier))
    return HEADER_SIZE_BYTES
