"""A copy of the nodes' inventories: the directory tree, and the chunks on each disk. It does no I/O."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from sortedcontainers import SortedList

from gostore.store.api.inventory_pages import InventoryPage

ROOT_ID: Final = "root"

Identity = str | int | None
"""What a rename keeps: a directory's ID, or a file's modification time. None stands for no entry."""


@dataclass
class Listing:
    """The keys of one node's chunks or of one shard's headers. ``version`` is the state at which they were read."""

    keys: set[str] = field(default_factory=set)
    unconfirmed: set[str] = field(default_factory=set)
    cursor: Any = None
    version: Any = None
    is_complete: bool = False

    def merge(self, page: InventoryPage) -> dict[str, Any]:
        """Add a page, and return the rows that may have changed. Old keys stay until a new listing is complete."""
        if page.is_first:
            self.unconfirmed = set(self.keys)
        self.unconfirmed.difference_update(page.rows)
        rows = page.rows
        if page.is_complete:
            rows = dict.fromkeys(self.unconfirmed) | rows
            self.unconfirmed = set()
        self.keys.difference_update(rows)
        self.keys.update(key for key, value in rows.items() if value is not None)
        self.cursor = page.cursor
        self.is_complete = page.is_complete
        return rows


class FileEntry(NamedTuple):
    """A file's header. ``referenced`` also has the chunks of its earlier versions."""

    shard: int
    mtime: int
    size: int
    chunks: tuple[str, ...]
    referenced: frozenset[str]


def chunks_named(outline: Any) -> Iterator[str]:
    """Yield the keys of the chunks to which a row of a shard's inventory refers."""
    match outline:
        case [_, _, chunks, earlier]:
            yield from (digest.hex() for digest in [*chunks, *earlier])


def chunks_of(outline: Any) -> tuple[str, ...]:
    """Return the keys of the chunks of a file's present version."""
    return tuple(digest.hex() for digest in outline[2])


def identity_of(outline: Any) -> Identity:
    """Return the identity of a row of a shard's inventory."""
    return outline if outline is None or isinstance(outline, str) else int(outline[0])


class FileTree:
    """The files by their keys in the database, ``directory ID/name``, so renaming a directory changes one entry."""

    def __init__(self) -> None:
        self.files: dict[str, FileEntry] = {}
        self.newest_first = SortedList()
        """The pairs (negated time of the write, key) of all files."""
        self.users: defaultdict[str, set[str]] = defaultdict(set)
        """The keys of the files that refer to each chunk."""
        self._directories: dict[str, str] = {}
        self._links: dict[str, str] = {}  # the inverse: the key of each directory ID

    def __copy__(self) -> FileTree:
        tree = FileTree()
        tree.files = dict(self.files)
        tree.newest_first = self.newest_first.copy()
        tree.users.update({chunk: set(keys) for chunk, keys in self.users.items()})
        tree._directories = dict(self._directories)
        tree._links = dict(self._links)
        return tree

    def put(self, shard: int, key: str, outline: Any) -> frozenset[str]:
        """Replace or delete an entry, and return the chunks to which it has referred or now refers."""
        released = self._remove(key)
        match outline:
            case str(directory):
                self._directories[key] = directory
                self._links[directory] = key
            case [mtime, size, _, _]:
                entry = FileEntry(shard, mtime, size, chunks_of(outline), frozenset(chunks_named(outline)))
                self.files[key] = entry
                self.newest_first.add((-mtime, key))
                for chunk in entry.referenced:
                    self.users[chunk].add(key)
                return released | entry.referenced
        return released

    def _remove(self, key: str) -> frozenset[str]:
        directory = self._directories.pop(key, "")
        if self._links.get(directory) == key:  # The other shard of a rename may have been read first.
            del self._links[directory]
        entry = self.files.pop(key, None)
        if entry is None:
            return frozenset()
        self.newest_first.remove((-entry.mtime, key))
        for chunk in entry.referenced:
            self.users[chunk].remove(key)
            if not self.users[chunk]:
                del self.users[chunk]
        return entry.referenced

    def identity(self, key: str) -> Identity:
        """Return the identity of the entry with this key."""
        return self.files[key].mtime if key in self.files else self._directories.get(key)

    def lineage(self, key: str) -> list[str]:
        """Return an entry's key, followed by those of its known ancestors."""
        keys = {key: None}
        # Shards are read at different moments, so renames can make the links form a cycle.
        while (key := self._links.get(key.partition("/")[0], key)) not in keys:
            keys[key] = None
        return list(keys)

    def path_of(self, key: str) -> str:
        """Return an entry's path. It begins with ``<directory ID>`` if the shard of an ancestor has not been read."""
        keys = self.lineage(key)[::-1]
        top = keys[0].partition("/")[0]
        return "/".join(["" if top == ROOT_ID else f"<{top}>", *(one.partition("/")[2] for one in keys)])

    def key_of(self, path: str) -> str:
        """Return the key that the entry of a path has or would have."""
        key = ""
        directory = ROOT_ID
        for name in filter(None, path.split("/")):
            key = f"{directory}/{name}"
            directory = self._directories.get(key, "")
        return key

    def is_directory(self, path: str) -> bool:
        """Return whether a path names the root or another known directory."""
        key = self.key_of(path)
        return not key or key in self._directories
