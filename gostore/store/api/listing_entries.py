"""The entries of a tree's listing. A node makes them from the stored headers, and a client from those in a cut."""

from __future__ import annotations

from typing import Any, Final, cast

from gostore.common.hlc import stamp_wall_ms
from gostore.store.api.mime_types import ASCII, DEFAULT_TYPE, DIRECTORY_TYPE, LINK_TYPE, guess_type
from gostore.store.api.results.files import DirectoryEntry, FileAttributes

CONTAINER: Final = "fs"
"""Name of the db container that holds directories and file headers, under the keys ``DIRECTORY_ID/NAME``."""
SEPARATOR: Final = "/"
ROOT_ID: Final = "root"

LIST_LIMIT_MAX: Final = 1000
"""The maximum number of entries in one page of a directory's listing."""
VALIDATED_MAX: Final = 1024
"""The maximum number of directories whose listings one request validates."""
PAUSE_S_MAX: Final = 1.0
"""The longest time for which one request may pause the writers of files, so that a listing can be validated."""

_EXTRAS: Final = ("meta", "keep", "replicas", "encoding", "past")


def entry_of(name: str, value: Any) -> list[Any]:
    """Convert the stored metadata (header) of a file or directory to the listing entry
    ``[kind, name, mode, modified, size, mtime_ms, checksum, extras, file_id]``.

    ``extras`` names what a copy on a local disk would lack. A directory has no size, time, checksum or ``file_id``.
    ``kind`` is ``dir``, ``file`` or ``link``. ``mode`` and ``modified``
    are as in :mod:`gostore.store.fs.attributes`, or null if unset. Raises ``KeyError`` or ``TypeError`` if ``value``
    is not a header.
    """
    if value["kind"] == "dir":
        kind = "dir"
    elif value["type"] == LINK_TYPE:
        kind = "link"
    else:
        kind = "file"
    about = [kind, name, value.get("mode"), value.get("modified_ns", value.get("modified_far"))]
    extras = [field for field in _EXTRAS if value.get(field) not in (None, [])]
    if kind == "dir":
        return [*about, 0, 0, b"", extras]
    if kind == "file" and value["type"] != (guess_type(name) or DEFAULT_TYPE):
        extras.append("type")
    file_id = value.get("first", value["write"])
    return [*about, value["size"], stamp_wall_ms(value["mtime"]), value["checksum"], extras, file_id]


def child_of(name: str, value: Any) -> DirectoryEntry:
    """Convert a stored header to what a node's listing of its directory shows, with the errors of :func:`entry_of`."""
    child = {"name": name, "directory": value["kind"] == "dir", "type": DIRECTORY_TYPE, "size": 0, "version": 1}
    child |= {key: value[key] for key in (*child, *FileAttributes.__annotations__) if key in value}
    child["mtime_ms"] = stamp_wall_ms(value["mtime"])
    if child.get("charset") == ASCII:
        del child["charset"]
    if value.get("checksum"):
        child["checksum"] = value["checksum"].hex()
    return cast(DirectoryEntry, child)
