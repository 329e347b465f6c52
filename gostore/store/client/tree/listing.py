"""Recursive listing of a directory tree, with many directories per request
(:mod:`gostore.store.fs.ops.batch_listing`).

Each directory is requested from the leader of its shard, if the client knows it, so that all nodes work in parallel.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from typing import TYPE_CHECKING, Final, NamedTuple, cast

from gostore.common.errors import Unavailable, expired_call
from gostore.store.api import file_name_encoding
from gostore.store.api import mtime as modified
from gostore.store.api.listing_entries import CONTAINER
from gostore.store.api.mime_types import LINK_TYPE
from gostore.store.api.results.files import DirectoryEntry, FileAttributes
from gostore.store.client.transfer.bounded_tasks import cancel_and_wait

if TYPE_CHECKING:
    from gostore.store.client.file_operations import FileOperations

FOLDERS_MAX: Final = 256
"""The maximum number of directories to list in one request. Nodes reject more."""
IN_FLIGHT: Final = 2
"""The number of concurrent listing requests per node, so that it works on one while the client reads another reply."""


class ListedEntry(NamedTuple):
    """A directory entry, with the fields that are needed to copy or compare it.

    ``kind`` is ``dir``, ``file`` or ``link``. ``checksum`` is the SHA-256 of the content, or empty if unknown. For a
    directory, only the first four fields and ``extras`` are set. ``extras`` names what a local copy would lack, and is
    None if that is unknown. ``file_id`` stays the same when a file is written or moved.
    """

    kind: str
    name: str
    mode: int | None = None
    modified: int | list[int] | None = None
    size: int = 0
    mtime_ms: int = 0
    checksum: bytes = b""
    extras: list[str] | None = None
    file_id: str = ""

    @classmethod
    def from_header(cls, header: DirectoryEntry) -> ListedEntry:
        """Create an entry from the metadata of a file or directory that :meth:`FileOperations.list` returned."""
        common_fields = header["name"], header.get("mode"), modified.unpack(header)
        if header["directory"]:
            return cls("dir", *common_fields)
        kind = "link" if header["type"] == LINK_TYPE else "file"
        return cls(kind, *common_fields, header["size"], header["mtime_ms"], bytes.fromhex(header.get("checksum", "")))

    @property
    def modified_ns(self) -> int | None:
        """The modification time of the local file that this entry was copied from, in nanoseconds since 1970."""
        return modified.unpack({modified.FAR: self.modified}) if isinstance(self.modified, list) else self.modified

    def attributes(self) -> FileAttributes:
        """Return the stored permissions and modification time, in the form that
        :func:`gostore.store.client.transfer.local_files.apply` takes.
        """
        stored = {"mode": self.mode, **modified.pack(self.modified_ns)}
        return cast(FileAttributes, {name: value for name, value in stored.items() if value is not None})


FIELDS: Final = len(ListedEntry._fields)
"""The number of fields that this client knows. In a rolling upgrade, a node of the next release may send more."""

Place = list[str]
"""A directory that is still to be listed: ``[path, directory id if known, position at which to resume]``."""

Folders = dict[str, list[ListedEntry]]
"""The entries of each directory of a tree by its path, which begins with the path of the top directory."""


class Answer(NamedTuple):
    """The result of a listing request, as :func:`gostore.store.fs.ops.batch_listing.list_together` describes it."""

    folders: list[tuple[str, list[ListedEntry] | None]]
    left: list[Place]
    indices: dict[str, int]


class Listing(NamedTuple):
    """A tree whose directories were each read at an instant of their own."""

    folders: Folders
    indices: dict[str, int] | None
    """The log index at which each directory was read, by its ID. None if one is unknown."""
    pages: int
    """The number of separate reads."""


async def list_tree(fs: FileOperations, path: str) -> Listing:
    """List a directory recursively. An entry that is moved meanwhile may be missed.

    A directory that is removed during the listing is omitted. For ``path`` itself, the errors of
    :meth:`FileOperations.list` are raised.
    """
    top = file_name_encoding.from_text(path)
    connection = fs._connection()
    listings: dict[
        str, dict[str, ListedEntry]
    ] = {}  # Entries are keyed by name, as a directory may arrive in several pages.
    waiting: dict[str | None, list[Place]] = {connection.leader(CONTAINER, top): [[top, "", ""]]}
    """The directories that are still to be listed, grouped by the leader of their shard (None if unknown)."""
    running: dict[asyncio.Task[Answer], str | None] = {}
    indices: dict[str, int] = {}
    has_all_indices = True
    pages = 0
    try:
        while True:
            for leader, cursors in waiting.items():
                while cursors and [*running.values()].count(leader) < IN_FLIGHT:
                    running[asyncio.ensure_future(_list(fs, cursors[:FOLDERS_MAX], leader))] = leader
                    del cursors[:FOLDERS_MAX]
            if not running:
                break
            await asyncio.wait(running, return_when=asyncio.FIRST_COMPLETED)
            for task in [task for task in running if task.done()]:
                del running[task]
                folders, left, read_at = task.result()
                pages += len(folders)
                for directory_id, index in read_at.items():
                    indices.setdefault(directory_id, index)  # The first page of a directory is the oldest.
                for folder, entries in folders:
                    if entries is not None:
                        listings.setdefault(folder, {}).update((entry.name, entry) for entry in entries)
                    elif folder == top:  # Raises the exact error, unless the directory was just created.
                        top_entries = [ListedEntry.from_header(entry) for entry in await fs.list(top)]
                        listings[top] = {entry.name: entry for entry in top_entries}
                        left += places_below(top, top_entries)
                        has_all_indices = False
                for cursor in left:
                    leader = connection.leader(CONTAINER, f"{cursor[1]}/") if cursor[1] else None
                    waiting.setdefault(leader, []).append(cursor)
    finally:
        await cancel_and_wait(running)
    listed = {folder: list(entries.values()) for folder, entries in listings.items()}
    return Listing(listed, indices if has_all_indices else None, pages)


def by_relative_path(listed: Folders, path: str) -> dict[str, ListedEntry]:
    """Return all entries of the tree at ``path`` by relative path, each directory before its content."""
    tree: dict[str, ListedEntry] = {}
    stack = [""]
    top = file_name_encoding.from_text(path)
    while stack:
        folder = stack.pop()
        entries = listed.get(f"{top.rstrip('/')}/{folder}".rstrip("/") if folder else top)
        if entries is None:  # The directory was removed during the listing.
            del tree[folder.rstrip("/")]
            continue
        for entry in entries:
            relative = f"{folder}{entry.name}"
            tree[relative] = entry
            if entry.kind == "dir":
                stack.append(f"{relative}/")
    return tree


async def _list(fs: FileOperations, places: list[Place], leader: str | None) -> Answer:
    connection = fs._connection()
    try:
        answer = (await connection.call("fs", "list_together", places, first=leader)).value
    except Unavailable as error:
        if 2 * sum(map(connection.is_avoided, connection.members)) < len(connection.members):
            raise
        # Without a majority of the nodes, a tree's listing ends like that of one directory.
        raise expired_call(error.message, Unavailable) from None
    folders = [
        (folder, None if entries is None else [ListedEntry(*entry[:FIELDS]) for entry in entries])
        for folder, entries in answer["folders"]
    ]
    return Answer(folders, answer["left"], answer["indices"])


def places_below(path: str, entries: Iterable[ListedEntry]) -> list[Place]:
    """Return the subdirectories among the entries of the directory ``path``, which are still to be listed."""
    return [[f"{path.rstrip('/')}/{entry.name}", "", ""] for entry in entries if entry.kind == "dir"]
