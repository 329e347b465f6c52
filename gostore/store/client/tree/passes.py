"""Passes over a tree until a call has reached every file that the tree had at its start, wherever that has moved.

A call lists the tree, and then works on each file by its path. By then the file may be gone, or another may have taken
its name, as in a rotation of logs. The tree is then listed again. A file whose ID is not in that listing was deleted,
and the next pass finds any other at its new path. Only the files of the first listing cause further passes, so a call
ends even if new files come and go all the time.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final

from gostore.common.errors import Conflict, GoStoreError, IsADirectory, NotADirectory, NotFound, is_unreadable
from gostore.store.api.results.files import FileHeader
from gostore.store.client.transfer.local_files import SkippedEntries
from gostore.store.client.tree.listing import Folders, ListedEntry
from gostore.store.client.tree.partial_failure import MultiStepCall
from gostore.store.client.tree.validated_listing import list_validated

if TYPE_CHECKING:
    from gostore.store.client.file_operations import FileOperations

PASSES_MAX: Final = 8
"""The most passes over a tree. A file that has been moved away during each of them is reported as a failure."""

GONE: Final = (NotFound, NotADirectory)
"""The errors that mean that a listed entry has since been deleted, or a parent directory replaced by a file."""


class TreePasses:
    """The passes of one call over the tree at ``path``. Whatever they cannot reach is added to ``skipped``."""

    def __init__(self, fs: FileOperations, path: str, skipped: SkippedEntries) -> None:
        self._fs = fs
        self._path = path
        self._skipped = skipped
        self._wanted: set[str] = set()
        """The IDs of the files in the first listing."""
        self._missed: list[str] = []
        """The paths at which this pass has not found a wanted file."""
        self._reached: dict[str, str] = {}
        """The ID of the file that the call has last dealt with at each path."""
        self._unreadable: set[str] = set()
        """The IDs of the files that have failed. They are not tried again."""
        self.is_first = True
        self.is_validated = True

    async def listings(self) -> AsyncGenerator[Folders]:
        """Yield a listing for each pass. The first raises the errors of :func:`list_validated`."""
        listing = await list_validated(self._fs, self._path)
        self._wanted = {entry.file_id for entries in listing.folders.values() for entry in entries} - {""}
        for number in range(1, PASSES_MAX + 1):
            self._missed = []
            if listing.doubt:
                self.is_validated = False
                self._skipped.add(self._path, listing.doubt)
            yield listing.folders
            self.is_first = False
            if not self._missed or not self.is_validated or number == PASSES_MAX:
                break
            try:
                with MultiStepCall(f"the {self._skipped.what} of {self._path}"):
                    listing = await list_validated(self._fs, self._path)
            except GONE:
                break
        for path in self._missed:
            self._skipped.add(path, "it was moved or deleted meanwhile, and could not be followed")

    @property
    def has_read_all(self) -> bool:
        """Whether no file has escaped the call so far. Otherwise, an earlier copy of it may be the only one."""
        return self.is_validated and not self._missed and not self._unreadable

    def is_due(self, path: str, entry: ListedEntry) -> bool:
        """Return whether no earlier pass has dealt with this file at this path, or failed to read it."""
        return self._reached.get(path) != entry.file_id and not self.has_failed(entry)

    def has_failed(self, entry: ListedEntry) -> bool:
        """Return whether an earlier pass could not read this file."""
        return not self.is_first and entry.file_id in self._unreadable

    @contextmanager
    def reaching(self, path: str, entry: ListedEntry) -> Iterator[None]:
        """Record the outcome of the work on one listed file, and suppress the errors that concern only its content."""
        try:
            yield
        except (*GONE, IsADirectory):
            self._reached.pop(path, None)
            if entry.file_id in self._wanted:
                self._missed.append(path)
        except GoStoreError as error:
            if not (is_unreadable(error) or isinstance(error, Conflict)):  # Conflict: it is rewritten too fast.
                raise
            self._unreadable.add(entry.file_id)
            self._skipped.add(path, error.message)
        else:
            self._reached[path] = entry.file_id


async def check_reached_file(fs: FileOperations, path: str, entry: ListedEntry, file_id: str) -> None:
    """Raise ``NotFound`` unless a step has worked on the listed file. ``file_id`` is that of the step's file.

    It is empty after a lost reply, or from a node of the last release. The listed file must then still be at its path.
    """
    if not file_id:
        check_is_listed_file(await fs._ask("read", path, 0, 0), entry)
    elif file_id != entry.file_id:
        raise NotFound(f"{path} was replaced by another file")


def check_is_listed_file(header: FileHeader, entry: ListedEntry) -> None:
    """Raise ``NotFound`` unless the file that was read is the listed one, in the same or a later version."""
    is_same_version = (header["mtime_ms"], header["size"]) == (entry.mtime_ms, entry.size) and (
        header.get("checksum", "") == entry.checksum.hex()
    )
    if not is_same_version and header.get("file_id") != entry.file_id:
        raise NotFound(f"{header['path']} was replaced by another file")
