"""Batched, recursive listing of directories, for clients that copy or compare a whole tree.

Listed individually, each directory costs a call to a node, a call from that node to the leader of the directory's
shard, and a check for renamed ancestors. Here, the node descends by ID into the subdirectories whose shards it leads.
It returns the others to the client, which sends them to their leaders. Metadata records, which include the content of
small files, are therefore not sent between nodes, and all nodes work in parallel.

Each entry is an array of only the fields needed for a comparison with a local file: see
:mod:`gostore.store.api.listing_entries`.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any, Final, NamedTuple

from gostore.common.errors import BadRequest, NotADirectory, NotFound, TooLarge
from gostore.store.api.keyvalue import Rows
from gostore.store.api.listing_entries import PAUSE_S_MAX, VALIDATED_MAX, entry_of
from gostore.store.api.values import unpack
from gostore.store.fs.cluster_interfaces import gather_bounded
from gostore.store.fs.header import WITHOUT_DATA, Header
from gostore.store.fs.namespace.sharding import ENTRIES, own_key
from gostore.store.fs.namespace.tree import Tree

FOLDERS_MAX: Final = 256
"""Maximum number of directories that one batched listing request may name."""
AT_ONCE: Final = 256
"""Number of directories that a batched listing scans in one step.

A higher value needs fewer messages; a lower value delays other requests to this node less.
"""
ENTRIES_MAX: Final = 4096
"""Number of entries at which a batched listing ends its reply.

A higher value needs fewer calls; a lower value gives smaller messages (about 80 bytes per entry).
"""
ANSWER_S: Final = 0.3
"""Seconds after which a batched listing replies with a partial result, so that several nodes share the work."""
LOOKED_UP_AT_ONCE: Final = 16
"""Maximum number of concurrent path lookups for directories whose IDs a listing request did not supply."""


class PendingListing(NamedTuple):
    """A directory that remains to be listed, from the entry ``start``. ``directory_id`` is empty if it is unknown."""

    path: str
    directory_id: str = ""
    start: str = ""


def is_pending_listing(wire: Any) -> bool:
    return isinstance(wire, list) and [*map(type, wire)] == [str, str, str]


async def list_together(tree: Tree, places: Sequence[PendingListing]) -> dict[str, Any]:
    """List the directories ``places`` and the subdirectories whose database shards this node leads, until a size or
    time limit.

    In the result, ``folders`` holds ``[path, entries]`` pairs, where ``entries`` is null if the directory does not
    exist. A large directory may appear several times. ``left`` holds the directories that remain to be listed.
    ``indices`` has the log index at which each directory, by its ID, was first read here; see :func:`is_unchanged`.
    """
    listed: list[list[Any]] = []
    indices: dict[str, int] = {}
    budget = ENTRIES_MAX
    waiting = deque(places)
    others: list[PendingListing] = []
    loop = asyncio.get_running_loop()
    end_s = loop.time() + ANSWER_S
    while waiting and budget > 0 and loop.time() < end_s:
        batch = [waiting.popleft() for _ in range(min(len(waiting), AT_ONCE))]
        for directory, part in await _read(tree, batch, budget):
            if part is None:
                waiting.appendleft(directory)
                continue
            entries, below = _entries(directory, part.rows)
            gone = not part.rows and not directory.start  # even the directory's own object is missing
            listed.append([directory.path, None if gone else entries])
            if directory.directory_id:
                indices.setdefault(directory.directory_id, part.log_index)
            budget -= len(entries)
            for folder in below:
                (waiting if tree.kv.leads(ENTRIES, own_key(folder.directory_id)) else others).append(folder)
            if part.next_start is not None:
                waiting.append(directory._replace(start=part.next_start[len(own_key(directory.directory_id)) :]))
            await asyncio.sleep(0)  # let other requests run
    return {"folders": listed, "left": [list(directory) for directory in (*waiting, *others)], "indices": indices}


async def is_unchanged(tree: Tree, indices: Mapping[str, int]) -> bool:
    """Return whether these directories, given by their IDs, are known not to have changed after their log indices."""
    if len(indices) > VALIDATED_MAX:
        raise BadRequest(f"indices: expected at most {VALIDATED_MAX} directories, got {len(indices)}")
    return await tree.kv.is_unchanged(ENTRIES, {own_key(directory): index for directory, index in indices.items()})


async def pause_writers(tree: Tree, hold_s: float) -> None:
    """Begin a pause of all changes of entries, during which a listing can be read and validated."""
    if not 0 < hold_s <= PAUSE_S_MAX:
        raise BadRequest(f"hold_s: expected more than 0 and at most {PAUSE_S_MAX:g} seconds, got {hold_s}")
    await tree.kv.pause_writers(ENTRIES, hold_s)


def _entries(
    directory: PendingListing, rows: Sequence[tuple[str, int, bytes]]
) -> tuple[list[list[Any]], list[PendingListing]]:
    """Convert scanned db rows to listing entries, and also return the subdirectories. Raises ``Corrupt``."""
    entries: list[list[Any]] = []
    below: list[PendingListing] = []
    base = directory.path.rstrip("/")
    skip = len(own_key(directory.directory_id))
    for key, _, packed in rows:
        if not (name := key[skip:]):
            continue  # the directory's own object
        value = unpack(packed)
        try:
            entry = entry_of(name, value)
        except KeyError, TypeError:
            Header.from_value(f"{base}/{name}", value)  # raises an error that names the damaged value
            raise
        if entry[0] == "dir":
            header = Header.from_value(f"{base}/{name}", value)
            below.append(PendingListing(header.path, header.directory_id))
        entries.append(entry)
    return entries, below


async def _read(
    tree: Tree, directories: Sequence[PendingListing], limit: int
) -> list[tuple[PendingListing, Rows | None]]:
    """Scan one page of each directory, and return pairs of the directory (with its ID resolved) and its rows.

    The rows are None if ``limit`` was exhausted before that directory, and empty if it does not exist.
    """
    unknown = [directory for directory in directories if not directory.directory_id]
    pages = await gather_bounded([partial(_look_up, tree, directory) for directory in unknown], LOOKED_UP_AT_ONCE)
    known = [directory for directory in directories if directory.directory_id]
    if known:
        pages += zip(known, await _scan(tree, known, limit), strict=True)
    return pages


async def _scan(tree: Tree, directories: Sequence[PendingListing], limit: int) -> list[Rows | None]:
    keys = [(prefix := own_key(directory.directory_id), prefix + directory.start) for directory in directories]
    while True:
        try:
            return await tree.kv.scan_each(ENTRIES, keys, limit=limit, projection=WITHOUT_DATA)
        except TooLarge:
            if limit == 1:
                raise
            limit //= 2


async def _look_up(tree: Tree, directory: PendingListing) -> tuple[PendingListing, Rows]:
    names = tree.parts(directory.path)

    async def read(directory_id: str) -> tuple[PendingListing, Rows]:
        known = directory._replace(directory_id=directory_id)
        (part,) = await _scan(tree, [known], ENTRIES_MAX)
        assert part is not None, "the limit always admits the first directory"
        if not part.rows:
            await tree.lookup.own_version(directory_id, names, trust=False)
        return known, part

    await tree.ready()
    try:
        return await tree.retry(lambda: tree.lookup.at(names, read), names)
    except NotFound, NotADirectory:
        return directory, Rows((), None)
