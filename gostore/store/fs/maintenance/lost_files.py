"""Find the paths of lost files: those that need a chunk of which no member has an intact copy.

Nodes track only lost chunks (:mod:`gostore.store.fs.maintenance.corruption_repair`). Mapping them to files requires
reading the metadata of all files, so this is done only on an operator's request, and only if a node reports a loss.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping, Sequence
from typing import Final, NamedTuple

from gostore.common import retry_hints
from gostore.common.errors import Corrupt, GoStoreError
from gostore.common.plural import enumeration
from gostore.store.api.keyvalue import Entry
from gostore.store.api.results.files import LostFileReport
from gostore.store.fs.header import Header

ACTION: Final = "restore it from a backup, or delete it"


class LostFile(NamedTuple):
    """A file version that cannot be read because one of its chunks is corrupt or missing on all nodes.

    ``version`` is the number of a previous version, or 0 for the newest. ``nodes`` lists the nodes with corrupt copies.
    """

    path: str
    version: int
    nodes: tuple[str, ...]

    def to_wire(self) -> LostFileReport:
        what = f"version {self.version} of {self.path}" if self.version else self.path
        action = "delete the former versions of this file" if self.version else ACTION
        return {
            "path": self.path,
            "version": self.version,
            "nodes": list(self.nodes),
            "reason": f"{what} {describe_loss(self.nodes)}",
            "action": action,
        }


def describe_loss(nodes: Sequence[str]) -> str:
    """Return the reason why a file's chunk is lost, such as ``is damaged on n1, n2 and n3``.

    ``nodes`` lists the nodes with a corrupt copy. If it is empty, no node has a copy at all.
    """
    if not nodes:
        return "is missing on all nodes"
    return f"is damaged on {enumeration(nodes)}"


def unreadable_file_error(path: str, error: GoStoreError, version: int = 0) -> GoStoreError:
    """Convert the error of a lost or unreachable chunk into one that names the file ``path``. Keep any other.

    ``version`` is the number of the earlier version that needs the chunk, or 0 for the newest.
    """
    what = f"version {version} of {path}" if version else path
    if retry_hints.CHUNK_AWAY in error.details:
        return type(error)(f"{what} cannot be read now: {error.message}", **error.details, path=path)
    if not isinstance(error, Corrupt):
        return error
    nodes = error.details.get("nodes", ())
    action = "use another version" if version else ACTION
    return Corrupt(f"{what} {describe_loss(nodes)}: {action}", path=path, nodes=nodes)


async def lost_files(entries: AsyncIterator[Entry], chunks: Mapping[str, Sequence[str]]) -> list[LostFile]:
    """Return the file versions that need lost chunks, sorted by path.

    ``entries`` yields all directories and chunked files. ``chunks`` maps each lost chunk to its corrupt copies' nodes.
    """
    parents: dict[str, tuple[str, str]] = {}
    affected: list[tuple[str, str, int, tuple[str, ...]]] = []
    async for entry in entries:
        directory_id, _, name = entry.key.partition("/")
        if not name:
            continue
        header = Header.from_value(entry.key, entry.value, projected=True)
        if header.is_directory:
            parents[header.directory_id] = (directory_id, name)
        for revision in (header, *header.past):
            nodes = {node: None for chunk in revision.chunks for node in chunks.get(chunk.key, ())}
            if any(chunk.key in chunks for chunk in revision.chunks):
                version = 0 if revision is header else revision.version
                affected.append((directory_id, name, version, tuple(sorted(nodes))))
    return sorted(LostFile(_path(parents, where, name), version, nodes) for where, name, version, nodes in affected)


def _path(homes: Mapping[str, tuple[str, str]], directory_id: str, name: str) -> str:
    parts = [name]
    visited = {directory_id: None}
    while directory_id in homes:
        directory_id, above = homes[directory_id]
        parts.append(above)
        if directory_id in visited:  # directories were renamed while the headers were read
            break
        visited[directory_id] = None
    return "/" + "/".join(reversed(parts))
