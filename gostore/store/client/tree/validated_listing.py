"""Lists a tree as it was at one instant, so that the listing has every file that is moved meanwhile.

The directories are read one after the other, and a file that moves from a later to an earlier one is in neither. So, as
for a scan (:mod:`gostore.store.db.consistent_scan`), the shards confirm afterwards that no directory has changed since
it was read. The listing then shows the instant between the last read and the first confirmation.

That fails for ever in a tree that is written steadily. Such a tree is listed again while the writers of files pause. If
that would take too long, it is read from a backup's cut, which pauses all writers only briefly, but needs every shard,
and transfers the headers of the whole file system. A single directory is read with a scan of its keys, which pauses
nobody.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Awaitable, Callable
from contextlib import suppress
from itertools import batched
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from gostore.common.errors import Corrupt, NotFound, Unavailable, UnknownFunction
from gostore.store.api import file_name_encoding
from gostore.store.api.chunk_keys import replicas_of
from gostore.store.api.keyvalue import LINEARIZABLE
from gostore.store.api.listing_entries import (
    CONTAINER,
    LIST_LIMIT_MAX,
    PAUSE_S_MAX,
    ROOT_ID,
    SEPARATOR,
    VALIDATED_MAX,
    child_of,
    entry_of,
)
from gostore.store.api.results.files import DirectoryEntry
from gostore.store.api.values import unpack
from gostore.store.client.cut_reader import CutReader, read_cut
from gostore.store.client.range_scans import KeyRange, scan_range
from gostore.store.client.remote_keyvalue import RemoteKeyValue
from gostore.store.client.tree.listing import Folders, ListedEntry, Listing, list_tree

if TYPE_CHECKING:
    from gostore.store.client.file_operations import FileOperations

LISTINGS_MAX: Final = 2
"""How often a tree is listed before its writers are paused. The second time spares that after an occasional write."""

PAUSE_S_MIN: Final = 0.01
"""The shortest pause of the writers, from which the pauses double up to :data:`PAUSE_S_MAX`."""


class ValidatedListing(NamedTuple):
    """The directories of a tree at one instant, unless ``doubt`` says why they may lack a file that was moved."""

    folders: Folders
    doubt: str = ""


async def list_validated(fs: FileOperations, path: str) -> ValidatedListing:
    """List a directory recursively, with the errors of :func:`list_tree`."""

    async def attempt() -> tuple[Folders, bool]:
        listing = await list_tree(fs, path)
        return listing.folders, listing.indices is not None and await _is_confirmed(fs, listing)

    folders, is_confirmed = await _repeat_until_confirmed(fs, attempt)
    if is_confirmed:
        return ValidatedListing(folders)
    try:
        return ValidatedListing(
            await _read_tree_from_cut(fs, path, lambda name, value: ListedEntry(*entry_of(name, value)))
        )
    except Unavailable as error:
        return ValidatedListing(folders, f"files that were moved meanwhile may be missing: {error.message}")


async def measure_tree(fs: FileOperations, path: str) -> int:
    """Return the size in bytes that the files below a directory had together at one instant."""
    listing = await list_validated(fs, path)
    if listing.doubt:
        raise Unavailable(f"the size of {path} is unknown, because {listing.doubt}")
    return sum(entry.size for entries in listing.folders.values() for entry in entries)


async def measure_on_disks(fs: FileOperations, path: str) -> int:
    """Return the physical size that a directory had at one instant, as :meth:`FileOperations.size` defines it."""

    async def attempt() -> tuple[int, bool]:
        indices = (await list_tree(fs, path)).indices
        return await fs._ask("disk_usage", path), indices is not None and await _is_unchanged(fs, indices)

    size, is_confirmed = await _repeat_until_confirmed(fs, attempt)
    if is_confirmed:
        return size
    try:
        copies: list[int] = await fs._ask("copies_wanted")
    except UnknownFunction:  # The node is of the last release.
        return size

    def list_contents(name: str, value: Any) -> list[tuple[bytes, int]]:
        versions = [value, *value.get("past", ())] if value["kind"] == "file" else []
        return [content for one in versions for content in one.get("chunks") or [(b"", one["size"])]]

    folders = await _read_tree_from_cut(fs, path, list_contents)
    contents = [content for files in folders.values() for file in files for content in file]
    inline_bytes = sum(size for key, size in contents if not key)
    chunks = {key.hex(): size for key, size in contents if key}
    return inline_bytes * copies[0] + sum(size * copies[replicas_of(key) or 0] for key, size in chunks.items())


async def list_directory(
    fs: FileOperations, path: str, via: str | None, page_limit: int = LIST_LIMIT_MAX
) -> list[DirectoryEntry]:
    """Return the entries that a directory had at one instant, sorted by name."""
    pages: list[dict[str, Any]] = []
    start: str | None = ""
    while start is not None:
        pages.append(await fs._ask("list", path, start, page_limit, via=via, near=f"{path}/"))
        start = pages[-1]["next_start"]
    # A node of the last release gives no index. There are several IDs if the directory was replaced meanwhile.
    indices = {key: index for page in reversed(pages) for key, index in page.get("indices", {}).items()}
    is_whole = len(indices) == 1 and all("indices" in page for page in pages)
    if len(pages) == 1 or not indices or (is_whole and await fs._ask("unchanged", indices, via=via, near=f"{path}/")):
        return [child for page in pages for child in page["children"]]
    prefix = next(iter(indices)) + SEPARATOR
    rows = await scan_range(
        RemoteKeyValue(fs._connection, via), KeyRange(CONTAINER, prefix, "", None, None), LINEARIZABLE
    )
    if not rows:  # Even the directory's own object is missing.
        raise NotFound(f"{path} was deleted while it was listed")
    return [child_of(key.removeprefix(prefix), value) for key, value in rows if key != prefix]


async def _repeat_until_confirmed[T](
    fs: FileOperations, attempt: Callable[[], Awaitable[tuple[T, bool]]]
) -> tuple[T, bool]:
    """Return the first result of ``attempt`` that it has confirmed, or else the last one.

    After :data:`LISTINGS_MAX` attempts, the writers pause during each further one, as long as such a pause is short.
    """
    clock = asyncio.get_running_loop().time
    for _ in range(LISTINGS_MAX):
        began_s = clock()
        result, is_confirmed = await attempt()
        if is_confirmed:
            return result, True
    hold_s = max(PAUSE_S_MIN, 2 * (clock() - began_s))
    with suppress(UnknownFunction):  # The node is of the last release.
        while not is_confirmed and hold_s <= PAUSE_S_MAX:
            await fs._ask("pause_writers", hold_s)
            result, is_confirmed = await attempt()
            hold_s *= 2
    return result, is_confirmed


async def _is_confirmed(fs: FileOperations, listing: Listing) -> bool:
    return listing.pages == 1 or await _is_unchanged(fs, listing.indices or {})


async def _is_unchanged(fs: FileOperations, indices: dict[str, int]) -> bool:
    for part in batched(indices.items(), VALIDATED_MAX, strict=False):
        if not (await fs._connection().call("fs", "unchanged", dict(part))).value:
            return False
    return True


async def _read_tree_from_cut[T](fs: FileOperations, path: str, convert: Callable[[str, Any], T]) -> dict[str, list[T]]:
    """Return ``convert(name, stored header)`` for the entries of each directory of a tree, as a cut shows them."""
    names = (await fs.header(path))["path"].split("/")  # The node resolves "." and "..".

    async def read(cut: CutReader) -> dict[str, list[T]] | None:
        entries: dict[str, list[T]] = {}  # by the ID of their directory
        links: dict[str, dict[str, str]] = defaultdict(dict)  # each directory's ID, by its parent's ID and its name
        damaged: dict[str, str] = {}  # Such an entry matters only if its directory belongs to the tree.
        async for rows in cut.rows((await cut.catalogue())[CONTAINER]["physical"]):
            for key, packed in rows:
                parent_id, _, name = key.partition(SEPARATOR)
                if not name:  # the directory's own object
                    continue
                value = unpack(packed)
                try:
                    entries.setdefault(parent_id, []).append(convert(name, value))
                    if value["kind"] == "dir":
                        links[parent_id][name] = value["id"]
                except KeyError, TypeError:
                    damaged[parent_id] = name
        top_id = ROOT_ID
        for name in filter(None, names):
            if name not in links[top_id]:
                return None
            top_id = links[top_id][name]
        folders = {}
        stack = [(file_name_encoding.from_text(path), top_id)]
        while stack:
            folder, directory_id = stack.pop()
            base = folder.rstrip("/")
            if directory_id in damaged:
                raise Corrupt(f"{base}/{damaged[directory_id]}: its entry in db is not a header (valid file metadata)")
            folders[folder] = entries.pop(directory_id, [])
            stack += [(f"{base}/{name}", below) for name, below in links.pop(directory_id, {}).items()]
        return folders

    folders = await read_cut(fs._connection(), read, "a listing of one instant")
    if folders is None:
        raise NotFound(f"{path} was moved or deleted while it was listed")
    return folders
