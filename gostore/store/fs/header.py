"""Headers: the metadata of a file or directory, comparable to an inode.

:meth:`Header.to_value` stores a header as a map in the db container ``fs``, where it can be inspected:

=========  ==============================  =====================================================
field      of a file                       of a directory
=========  ==============================  =====================================================
kind       ``"file"``                      ``"dir"``
mtime      hybrid timestamp of the write   hybrid timestamp of its creation
type       MIME type
size       bytes
version    1, 2, ... since it was created
checksum   sha256 of the content, 32 bytes
write      ID of the write that made it
first      ID of the write that created the
           file, if that is another one
data       the content, if it is small
chunks     else ``[[key, size], ...]``
past       earlier versions, newest first;
           each as a file without ``past``
id                                         the directory's ID: its entries are ``"<id>/<name>"``
=========  ==============================  =====================================================

Both kinds may have attributes (:mod:`gostore.store.fs.attributes`). A symbolic link is a file of type
``inode/symlink`` whose content is the target. The checksum is empty after a partial write to a large file, because the
whole file was not read; each chunk still has its own checksum.

The content is the concatenation of the chunks. A chunk's key begins with the SHA-256 of its bytes
(:mod:`gostore.store.api.chunk_keys`), so a trusted header authenticates every byte of the file.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Any, Final

from gostore.common.errors import BadRequest, Corrupt
from gostore.common.hlc import stamp_wall_ms
from gostore.store.api.chunk_keys import KEY, with_replicas
from gostore.store.api.keyvalue import Projection
from gostore.store.api.mime_types import DEFAULT_TYPE, DIRECTORY_TYPE
from gostore.store.api.results.files import DirectoryEntry, FileHeader
from gostore.store.fs.attributes import ALWAYS, NONE_SET, Attributes, Condition

WITHOUT_DATA: Final = Projection("data")
"""Makes a scan of headers omit the contents of small files."""
WITH_CHUNKS: Final = Projection("data", wanted="chunks")
"""Like ``WITHOUT_DATA``, but may also skip the files of which no version has chunks."""

TYPE_SIZE_BYTES_MAX: Final = 255
CHUNKS_MAX: Final = 24_000
"""Maximum number of chunks in one header, including its previous versions.

At 41 bytes each, they fit within db's limit of 1 MiB per value.
"""
# RFC 9110, sections 5.6.6 and 8.3.1: type "/" subtype *( OWS ";" OWS [ name "=" value ] ). The pattern rejects anything
# that could end an HTTP header line. Whitespace matches unambiguously, to avoid catastrophic backtracking.
_WORD = r"[!#$%&'*+\-.^_`|~0-9A-Za-z]+"
_PARAMETER = rf'{_WORD}=({_WORD}|"[ !#-\[\]-~]*")'
_TYPE = re.compile(rf"{_WORD}/{_WORD}([ \t]*;([ \t]*{_PARAMETER})?)*([ \t]*;[ \t]*)?")


def check_type(text: str) -> str:
    """Validate and return a MIME type; an empty one becomes ``application/octet-stream``. Raises ``BadRequest``."""
    if not text:
        return DEFAULT_TYPE
    if len(text) > TYPE_SIZE_BYTES_MAX or not _TYPE.fullmatch(text):
        raise BadRequest(f"type = {text!r:.100}: expected a MIME type such as text/plain")
    return text.rstrip("; \t")


@dataclass(frozen=True, slots=True)
class Chunk:
    """A reference to one block of a file's content: its ``key`` in hexadecimal digits, and ``size`` in bytes."""

    key: str
    size: int

    def with_replicas(self, replicas: int | None) -> Chunk:
        """Return the chunk with the same bytes and this number of copies (:mod:`gostore.store.api.chunk_keys`)."""
        return Chunk(with_replicas(self.key, replicas), self.size)


@dataclass(frozen=True, slots=True)
class Content:
    """The content of a file: either the ``inline`` bytes, or a list of ``chunks`` (then ``inline`` is None)."""

    size: int
    checksum: str
    """SHA-256 of the whole content as 64 hexadecimal digits, or empty after a partial write to a large file."""
    inline: bytes | None = None
    chunks: tuple[Chunk, ...] = ()

    def with_replicas(self, replicas: int | None) -> tuple[Content, dict[Chunk, Chunk]]:
        """Return this content in chunks with this number of copies, and each new chunk with the one it replaces."""
        chunks = tuple(chunk.with_replicas(replicas) for chunk in self.chunks)
        changed = {new: old for new, old in zip(chunks, self.chunks, strict=True) if new != old}
        return replace(self, chunks=chunks), changed

    def covering(self, offset: int, size: int) -> list[tuple[Chunk, int, int]]:
        """Return ``(chunk, from, to)`` for each chunk that overlaps the ``size`` bytes at ``offset``.

        ``from`` and ``to`` are offsets within the chunk.
        """
        ranges: list[tuple[Chunk, int, int]] = []
        start = 0
        for chunk in self.chunks:
            low = max(offset - start, 0)
            high = min(offset + size - start, chunk.size)
            if low < high:
                ranges.append((chunk, low, high))
            start += chunk.size
            if start >= offset + size:
                break
        return ranges


@dataclass(frozen=True, slots=True)
class Header:
    """The metadata of a file (``content`` is set) or a directory (``directory_id`` is set), like an inode."""

    path: str
    mtime: int
    """The time of the write, as a hybrid logical clock timestamp (:mod:`gostore.common.hlc`)."""
    type: str = DIRECTORY_TYPE
    version: int = 1
    write_id: str = ""
    content: Content | None = None
    directory_id: str = ""
    attributes: Attributes = NONE_SET
    past: tuple[Header, ...] = ()
    """The headers of the file's retained previous versions, newest first."""
    first_write_id: str = ""
    """The ID of the write that created the file, if a later one has changed it."""

    @property
    def file_id(self) -> str:
        """The identity of a file, like an inode number: it stays when the file is written or moved."""
        return self.first_write_id or self.write_id

    @property
    def name(self) -> str:
        return self.path.rpartition("/")[2]

    @property
    def is_directory(self) -> bool:
        return self.content is None

    @property
    def size(self) -> int:
        """The size of the file in bytes, or 0 for a directory."""
        return self.content.size if self.content is not None else 0

    @property
    def chunks(self) -> tuple[Chunk, ...]:
        return self.content.chunks if self.content is not None else ()

    def referenced(self) -> Iterator[Chunk]:
        """Yield the chunks of all versions of the file, which must not be garbage-collected while this metadata record
        exists.
        """
        for header in (self, *self.past):
            yield from header.chunks

    def size_in_db(self) -> int:
        """Return an upper bound on the bytes that this file version's metadata takes in the database, excluding
        previous versions.
        """
        inline = self.content.inline if self.content is not None else None
        meta = sum(4 * len(part) + 5 for item in self.attributes.meta.items() for part in item)
        return 600 + len(inline or b"") + 41 * len(self.chunks) + meta

    def alone(self) -> Header:
        """Return this file's metadata without the file's previous versions."""
        return replace(self, past=()) if self.past else self

    @property
    def etag(self) -> str:
        """The HTTP entity tag, without quotes. It changes with every write, and when the entry is recreated."""
        return f"{self.version}-{self.write_id or self.directory_id}"

    def to_value(self) -> dict[str, Any]:
        """Serialize this file or directory metadata to the map that is stored in the database."""
        if self.content is None:
            return {"kind": "dir", "id": self.directory_id, "mtime": self.mtime, **self.attributes.to_value()}
        value: dict[str, Any] = {
            "kind": "file",
            "type": self.type,
            "size": self.content.size,
            "version": self.version,
            "checksum": bytes.fromhex(self.content.checksum),
            "write": self.write_id,
            "mtime": self.mtime,
            **self.attributes.to_value(),
        }
        if self.first_write_id:
            value["first"] = self.first_write_id
        if self.past:
            value["past"] = [former.to_value() for former in self.past]
        if self.content.inline is not None:
            value["data"] = self.content.inline
        else:
            value["chunks"] = chunks_to_value(self.content.chunks)
        return value

    @classmethod
    def from_value(cls, path: str, value: Any, *, projected: bool = False) -> Header:
        """Parse the metadata of a file or directory from its value in the database.

        Raises ``Corrupt`` if it is not valid output of :meth:`to_value`. A ``projected`` value comes from a scan
        :data:`WITHOUT_DATA`. Its header only describes the file, and must not be used to read or store it.
        """
        match value:
            case {"kind": "dir", "id": str(directory_id), "mtime": int(mtime)}:
                attributes = Attributes.from_value(path, value)
                return cls(path, mtime, directory_id=directory_id, attributes=attributes)
            case {
                "kind": "file",
                "type": str(type_),
                "size": int(size),
                "version": int(version),
                "checksum": bytes(checksum),
                "write": str(write_id),
                "mtime": int(mtime),
            }:
                content = _content(path, value, size, checksum.hex(), projected=projected)
                attributes = Attributes.from_value(path, value)
                former = value.get("past", [])
                if not isinstance(former, list):
                    raise Corrupt(f"{path}: its former versions are not an array: {former!r:.100}")
                past = tuple(cls.from_value(path, version_value, projected=projected) for version_value in former)
                return cls(
                    path, mtime, type_, version, write_id, content,
                    attributes=attributes, past=past, first_write_id=str(value.get("first", "")),
                )  # fmt: skip
        raise Corrupt(f"{path}: its entry in db is not a header (valid file metadata): {value!r:.200}")

    def to_wire(self) -> FileHeader:
        """Serialize this file or directory metadata for a client, without a small file's inline content.

        ``mtime_ms`` is wall-clock time since 1970.
        """
        wire: FileHeader = {
            "path": self.path,
            "name": self.name,
            "exists": True,
            "directory": self.is_directory,
            "type": self.type,
            "size": self.size,
            "version": self.version,
            "next_version": self.version + 1,
            "mtime": self.mtime,
            "mtime_ms": stamp_wall_ms(self.mtime),
            "etag": self.etag,
            **self.attributes.to_wire(),  # type: ignore[typeddict-item]  # mypy wants every optional key here
        }
        if self.content is not None:
            wire["checksum"] = self.content.checksum
            wire["inline"] = self.content.inline is not None
            wire["chunks"] = [[chunk.key, chunk.size] for chunk in self.content.chunks]
        return wire

    def to_read_reply(self) -> FileHeader:
        """Serialize the metadata that accompanies a file's bytes. It tells a backup which file it has read."""
        wire = self.to_wire()
        if self.first_write_id:
            wire["file_id"] = self.first_write_id
        return wire

    def to_child(self) -> DirectoryEntry:
        """Serialize this file or directory metadata in the short form that a directory listing uses."""
        wire: DirectoryEntry = {
            "name": self.name,
            "directory": self.is_directory,
            "type": self.type,
            "size": self.size,
            "version": self.version,
            "mtime_ms": stamp_wall_ms(self.mtime),
            **self.attributes.to_wire(),  # type: ignore[typeddict-item]  # mypy wants every optional key here
        }
        if self.content is not None and self.content.checksum:
            wire["checksum"] = self.content.checksum
        return wire


def _content(path: str, value: Any, size: int, checksum: str, *, projected: bool) -> Content:
    match value:
        case {"data": bytes(inline)} if len(inline) == size:
            return Content(size, checksum, inline)
        case {"data": int(length)} if projected and length == size:
            return Content(size, checksum)
        case {"chunks": list(listed)}:
            chunks = chunks_from_value(path, listed)
            if sum(chunk.size for chunk in chunks) == size:
                return Content(size, checksum, None, chunks)
    raise Corrupt(f"{path}: its header gives {size} bytes, but its data have another size")


def chunks_from_value(where: str, listed: Any) -> tuple[Chunk, ...]:
    """Parse a stored ``[[key, size], ...]`` list into chunks. Raises ``Corrupt``, whose message names ``where``."""
    chunks: list[Chunk] = []
    for item in listed:
        match item:
            case [bytes(key), int(size)] if KEY.fullmatch(key.hex()) and size > 0:
                chunks.append(Chunk(key.hex(), size))
            case _:
                raise Corrupt(f"{where}: not a chunk: {item!r:.100}")
    return tuple(chunks)


def chunks_to_value(chunks: tuple[Chunk, ...] | list[Chunk]) -> list[list[Any]]:
    return [[bytes.fromhex(chunk.key), chunk.size] for chunk in chunks]


def check(condition: Condition, path: str, header: Header | None) -> None:
    """Raise ``PreconditionFailed`` unless a file's metadata ``header`` satisfies the precondition ``condition``.

    A ``header`` of None means that the path is absent.
    """
    if condition is not ALWAYS:
        condition.check(path, header.etag if header else None, stamp_wall_ms(header.mtime) if header else 0)
