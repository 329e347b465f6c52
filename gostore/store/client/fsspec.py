"""An fsspec adapter for a cluster's file system, for pandas, pyarrow, zarr, dask and ``fsspec.open``.

    pandas.read_csv("gostore://notes/table.csv", storage_options={"at": "path/of/the/cluster"})

Everything after ``gostore://`` is the path. ``at`` identifies the cluster as on the command line: its directory, which
is ``.gostore`` by default, or ``HOST:PORT`` with the secret in ``GOSTORE_SECRET``. A relative directory is resolved
against the working directory when the file system object is created. ``cluster.fs.to_fsspec()`` returns the same
adapter for a cluster object that you already have.

A file system object can be pickled and serialized as JSON, as dask and zarr do. Only the cluster's location is
serialized, never its secret.
"""

from __future__ import annotations

import errno
import io
import os
import shutil
import tempfile
import weakref
from bisect import bisect_left
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from itertools import accumulate
from typing import TYPE_CHECKING, Any, Final, NamedTuple, cast

from fsspec.asyn import AsyncFileSystem, get_loop, sync
from fsspec.caching import ReadAheadCache, caches
from fsspec.compression import compr
from fsspec.config import apply_config
from fsspec.core import get_compression
from fsspec.mapping import FSMap
from fsspec.spec import AbstractBufferedFile
from fsspec.utils import tokenize

from gostore.common.errors import (
    AlreadyExists,
    GoStoreError,
    IsADirectory,
    NotADirectory,
    NotEmpty,
    NotFound,
    NotSupported,
    PreconditionFailed,
    is_unreadable,
)
from gostore.common.system.files.local_paths import is_forbidden_name, long_path
from gostore.store.api.mime_types import LINK_TYPE
from gostore.store.api.results.files import DirectoryEntry, FileHeader
from gostore.store.client.cluster_location import absolute
from gostore.store.client.file_operations import FileOperations
from gostore.store.client.fsspec_arguments import as_path, refuse_replicas, replicas_in
from gostore.store.client.fsspec_batches import Change
from gostore.store.client.fsspec_connection import LazyConnection
from gostore.store.client.fsspec_move import CheckedMove
from gostore.store.client.transfer.batch_read import Known
from gostore.store.client.transfer.local_files import NAME_NOT_ALLOWED, SkippedEntries, stat_attributes
from gostore.store.client.tree.copy import get_file
from gostore.store.client.tree.partial_failure import skipping_unreadable

if TYPE_CHECKING:
    from gostore.store.client.files import FsHandle

SPOOL_SIZE_BYTES_MAX: Final = 8 * 1024 * 1024
"""The amount of data written to an open file that is buffered in memory. More is spooled to a temporary file."""

_OS_ERRORS: Final[dict[type[GoStoreError], tuple[type[OSError], int]]] = {
    NotFound: (FileNotFoundError, errno.ENOENT),
    AlreadyExists: (FileExistsError, errno.EEXIST),
    PreconditionFailed: (FileExistsError, errno.EEXIST),
    IsADirectory: (IsADirectoryError, errno.EISDIR),
    NotADirectory: (NotADirectoryError, errno.ENOTDIR),
    NotEmpty: (OSError, errno.ENOTEMPTY),
}


@contextmanager
def _as_os_errors(path: str) -> Iterator[None]:
    """Convert GoStore errors in the block into the ``OSError`` subclasses that callers of fsspec expect."""
    try:
        yield
    except GoStoreError as error:
        os_error = _OS_ERRORS.get(type(error))
        if os_error is None:
            raise
        raise os_error[0](os_error[1], error.message, path or None) from error


class _AbsoluteLocationMeta(type(AsyncFileSystem)):  # type: ignore[misc]
    """A metaclass that makes the argument ``at`` absolute before fsspec sees it.

    fsspec caches, compares and serializes file systems by their arguments, so these must identify the same cluster in
    every process and working directory.
    """

    def __call__(cls, at: str | os.PathLike[str] | None = None, handle: FsHandle | None = None, **options: Any) -> Any:
        if handle is None:
            options = apply_config(cls, options if at is None else {"at": at, **options})
            return super().__call__(at=absolute(options.pop("at", ".gostore")), **options)
        location = absolute(handle.at) if handle.at else _only_here(handle)
        filesystem = super().__call__(at=location, **{**options, "skip_instance_cache": True})
        filesystem._given = handle
        return filesystem


_ONLY_HERE: Final = "only in process"
_HANDLES: Final[weakref.WeakValueDictionary[str, FsHandle]] = weakref.WeakValueDictionary()
"""The handles of clusters that only this process can reach, such as simulated ones, by their ``at`` value."""


def _only_here(handle: FsHandle) -> str:
    # The colon keeps it from being taken for a directory, as in HOST:PORT.
    location = f"{_ONLY_HERE} {os.getpid()}: {id(handle):#x}"
    _HANDLES[location] = handle
    return location


class GoStoreFileSystem(CheckedMove, metaclass=_AbsoluteLocationMeta):
    """An fsspec file system that stores its files in a GoStore cluster.

    ``at`` is the cluster's directory or ``HOST:PORT``. Alternatively, pass a cluster's ``fs`` as ``handle``. The option
    ``replicas``, or ``replication`` as for HDFS, is the number of copies of each file that is written without one.
    """

    protocol = "gostore"
    root_marker = "/"
    async_impl = True
    mirror_sync_methods = True

    def __init__(self, at: str = ".gostore", handle: FsHandle | None = None, **options: Any) -> None:
        super().__init__(**options)
        replicas_in(options)  # A wrong number is refused at once.
        self._at = at
        self._given = handle or _HANDLES.get(at)
        self._located = LazyConnection(at)

    @property
    def fsid(self) -> str:
        return f"gostore-{self._at}"

    @property
    def _fs_token(self) -> str:
        """The token by which fsspec compares file systems.

        fsspec's default token differs between processes, even for the same options.
        """
        return str(tokenize(type(self), self.storage_options))

    def _ready(self) -> FileOperations | None:
        """Return the client for the cluster's file system, or None if a connection must be opened first."""
        if self._given is None and self._at.startswith(_ONLY_HERE):
            raise NotSupported(
                f"this file system belongs to a cluster that exists {self._at.partition(':')[0]}; other processes "
                "need one of a launched cluster, or GoStoreFileSystem(at='HOST:PORT') with the secret in GOSTORE_SECRET"
            )
        return self._given or self._located.ready

    async def _fs(self) -> FileOperations:
        return self._ready() or await self._located.fs()

    def _fs_sync(self) -> FileOperations:
        return self._ready() or self._located.fs_sync()

    @classmethod
    def _strip_protocol(cls, path: Any) -> Any:
        if isinstance(path, list):
            return [cls._strip_protocol(item) for item in path]
        text = as_path(path).removeprefix("gostore://").removeprefix("gostore:")
        return "/" + text.strip("/")

    # metadata

    async def _info(self, path: str, **_: Any) -> dict[str, Any]:
        path = self._strip_protocol(path)
        with _as_os_errors(path):
            return _describe(path, await (await self._fs()).header(path))

    async def _exists(self, path: str, **_: Any) -> bool:
        """Return whether the path exists. A path below a regular file gives False instead of an error."""
        return await (await self._fs()).exists(self._strip_protocol(path))

    async def _isfile(self, path: str) -> bool:
        """Return whether the path is a regular file. The base class would also return False during an outage."""
        try:
            return bool((await self._info(path))["type"] == "file")
        except FileNotFoundError, NotADirectoryError:
            return False

    async def _ls(self, path: str, detail: bool = True, **_: Any) -> Any:
        path = self._strip_protocol(path)
        with _as_os_errors(path):
            fs = await self._fs()
            try:
                entries = [_describe(f"{path.rstrip('/')}/{entry['name']}", entry) for entry in await fs.list(path)]
            except NotADirectory:
                entries = [_describe(path, await fs.header(path))]
        return entries if detail else [entry["name"] for entry in entries]

    async def _du(self, path: str, total: bool = True, maxdepth: int | None = None, **options: Any) -> Any:
        """Take the sizes from the listings, where fsspec asks for each file again."""
        found = await self._find(path, maxdepth=maxdepth, detail=True, **options)
        sizes = {name: (info or await self._info(name))["size"] for name, info in found.items()}
        return sum(sizes.values()) if total else sizes

    def modified(self, path: str) -> datetime:
        """Return the time of the file's last write."""
        return cast(datetime, self.info(path)["modified"])

    def created(self, path: str) -> datetime:
        """Return the same time as :meth:`modified`, because each write creates the file as a whole."""
        return self.modified(path)

    def ukey(self, path: str) -> str:
        """Return the file's ETag, which changes with every write."""
        return str(self.info(path).get("ETag"))

    # reading

    async def _cat_file(self, path: str, start: int | None = None, end: int | None = None, **_: Any) -> bytes:
        path = self._strip_protocol(path)
        with _as_os_errors(path):
            fs = await self._fs()
            if (start or 0) < 0 or (end or 0) < 0:
                size = (await fs.header(path))["size"]
                start, end = slice(start, end).indices(size)[:2]
            low = start or 0
            return await fs.read(path, low, None if end is None else max(end - low, 0))

    async def _get_file(
        self, rpath: str, lpath: Any, callback: Any = None, known: Known = None, skipped: SkippedEntries | None = None,
        **_: Any,
    ) -> None:  # fmt: skip
        path = self._strip_protocol(rpath)
        name = path.rpartition("/")[2]
        # fsspec derives the local name from the stored one, which could then denote a device or another directory.
        if is_forbidden_name(name) and os.fspath(lpath).endswith(name.replace("\\", "/")):
            raise OSError(errno.EINVAL, NAME_NOT_ALLOWED, os.fspath(lpath))
        with _as_os_errors(path), skipping_unreadable(path, skipped):
            fs = await self._fs()
            header = known[0] if known else await fs.header(path)
            if header["directory"]:
                os.makedirs(long_path(os.fspath(lpath)), exist_ok=True)
                return
            if callback is not None:
                callback.set_size(header["size"])
            progress = callback.relative_update if callback is not None else lambda size: None
            if known:
                target = self._local_target(path, lpath)  # A new file is no link or device, which must be followed.
                await get_file(fs, path, target, progress=progress, follow=os.path.lexists(target), known=known)
            else:
                await fs.get(path, lpath, progress=progress)

    # writing

    def _write_options(self, mode: str, options: dict[str, Any]) -> dict[str, Any]:
        """Return the keywords of ``fs.write`` for one of fsspec's modes, and the further ``options`` of its call."""
        return {"replicas": self._replicas(options)} | ({"if_none_match": "*"} if mode in ("create", "xb") else {})

    async def _change(self, path: str, change: Change) -> None:
        """Make a change that concerns ``path``. Inside an fsspec transaction, it waits until that commits."""

        async def make() -> None:
            with _as_os_errors(path):
                await change(await self._fs())

        if self._intrans:
            self.transaction.files.append(_DeferredChange(make))
        else:
            await make()

    async def _defer_write(self, path: str, mode: str, options: dict[str, Any]) -> _Writer:
        """Return a buffer for a file's content, which the current fsspec transaction stores when it commits."""
        if mode == "create" and await self._exists(path):
            raise FileExistsError(errno.EEXIST, "it exists", path)
        writer = _Writer(await self._fs(), path, options, deferred=True)
        self.transaction.files.append(writer)
        return writer

    async def _pipe_file(self, path: str, value: bytes | str, mode: str = "overwrite", **options: Any) -> None:
        path = self._strip_protocol(path)
        keywords = self._write_options(mode, options)
        with _as_os_errors(path):
            if self._intrans:
                with await self._defer_write(path, mode, keywords) as writer:
                    writer.write(value.encode() if isinstance(value, str) else value)
            else:
                await (await self._fs()).write(path, value, **keywords)

    async def _put_file(
        self, lpath: Any, rpath: str, callback: Any = None, mode: str = "overwrite", **options: Any
    ) -> None:
        path = self._strip_protocol(rpath)
        if os.path.isdir(lpath):
            await self._change(path, lambda fs: fs.mkdir(path))
            return
        with _as_os_errors(path), open(long_path(os.fspath(lpath)), "rb") as content:
            keywords = {**stat_attributes(os.fstat(content.fileno())), **self._write_options(mode, options)}
            if self._intrans:  # The local file may be gone by the end of the transaction.
                with await self._defer_write(path, mode, keywords) as writer:
                    shutil.copyfileobj(content, writer)
                    size = writer.tell()
            else:
                size = (await (await self._fs()).write(path, content, **keywords))["size"]
        if callback is not None:
            callback.set_size(size)
            callback.absolute_update(size)

    async def _cp_file(self, path1: str, path2: str, skipped: SkippedEntries | None = None, **options: Any) -> None:
        """Copy a file. It gets the call's number of copies, or else that of its source, or else the file system's."""
        source = self._strip_protocol(path1)
        target = self._strip_protocol(path2)
        info = await self._info(source)
        replicas = replicas_in(options) or info.get("replicas") or self._replicas({})

        async def copy(fs: FileOperations) -> None:
            if info["type"] == "directory":
                await fs.mkdir(target)
                return
            await fs._runner.run(fs._writer.require_replicas(replicas))
            header = await fs.copy(source, target, overwrite=True)
            if replicas not in (None, header.get("replicas")):
                await fs.update(target, replicas=replicas)

        with skipping_unreadable(source, skipped):
            await self._change(source, copy)

    async def _mv_file(self, path1: str, path2: str) -> None:
        """Rename a file or directory atomically. An existing target file is replaced."""
        source = self._strip_protocol(path1)
        target = self._strip_protocol(path2)
        await self._change(source, lambda fs: fs.move(source, target, overwrite=True))

    async def _mkdir(self, path: str, create_parents: bool = True, **options: Any) -> None:
        """Create a directory. Without ``create_parents``, its parent must exist."""
        refuse_replicas("mkdir", options)
        if not create_parents:
            parent = self._parent(path)
            if not (await self._info(parent))["type"] == "directory":
                raise NotADirectoryError(errno.ENOTDIR, "it is a file", parent)
        await self._makedirs(path, exist_ok=False)

    async def _makedirs(self, path: str, exist_ok: bool = False) -> None:
        path = self._strip_protocol(path)
        with _as_os_errors(path):
            await (await self._fs()).mkdir(path, exist_ok=exist_ok)

    def touch(self, path: str, truncate: bool = True, **options: Any) -> None:
        """Empty a file, or with ``truncate=False`` only update its modification time. A missing file is created."""
        if truncate:
            self.pipe_file(path, b"", **options)
            return
        path = self._strip_protocol(path)
        replicas = self._replicas(options)
        sync(self.loop, self._change, path, lambda fs: fs.append(path, b"", replicas=replicas))

    async def _rm_file(self, path: str, **_: Any) -> None:
        """Delete a file. Raises ``IsADirectoryError`` for a directory."""
        path = self._strip_protocol(path)
        if (await self._info(path))["type"] == "directory":
            raise IsADirectoryError(errno.EISDIR, "it is a directory", path)
        await self._delete(path)

    async def _delete(self, path: str, **options: Any) -> None:
        if self._intrans:
            await self._info(path)  # Programs catch the error for a missing path around the call.
        await self._change(path, lambda fs: fs.delete(path, **options))

    async def _rmdir(self, path: str) -> None:
        path = self._strip_protocol(path)
        info = await self._info(path)
        if info["type"] != "directory":
            raise NotADirectoryError(errno.ENOTDIR, "it is a file", path)
        await self._delete(path, if_match=info["ETag"])  # Spare a file that has replaced it meanwhile.

    def rmdir(self, path: str) -> None:
        """Remove an empty directory. Raises ``NotADirectoryError`` for a file."""
        sync(self.loop, self._rmdir, path)

    async def _rm(self, path: Any, recursive: bool = False, maxdepth: int | None = None, **_: Any) -> None:
        """Delete files or directory trees, down to at most ``maxdepth`` levels.

        Raises ``OSError`` if a directory at the last level is not empty.
        """
        step_by_step = recursive and maxdepth is not None
        paths = await self._expand_path(path, recursive=step_by_step, maxdepth=maxdepth)
        for expanded_path in reversed(paths):
            await self._delete(expanded_path, recursive=recursive and not step_by_step)

    def get_mapper(
        self, root: str = "", check: bool = False, create: bool = False, missing_exceptions: Any = None
    ) -> FSMap:
        """Return the files below ``root`` as a dictionary, as in fsspec, but one whose ``clear`` keeps the root."""
        return _Mapper(root, self, check, create, missing_exceptions)

    # open files

    def open(
        self, path: str, mode: str = "rb", block_size: int | None = None, cache_options: dict[str, Any] | None = None,
        compression: str | None = None, **options: Any,
    ) -> Any:  # fmt: skip
        """Open a file, as in fsspec.

        If the ``with`` block raises an exception, nothing is written. This holds for text and compressed files too.
        By default, text is UTF-8 and lines are written with ``\\n``, so that all systems store the same bytes.
        """
        if "b" not in mode:
            options["encoding"] = options.get("encoding") or "utf-8"
            options.setdefault("newline", None if "r" in mode else "\n")
        if "r" in mode or ("b" in mode and compression is None):
            return super().open(path, mode, block_size, cache_options, compression, **options)
        text_options = {name: options.pop(name) for name in ("encoding", "errors", "newline") if name in options}
        file = writer = super().open(path, mode.replace("t", "").replace("b", "") + "b", block_size, **options)
        if compression := get_compression(self._strip_protocol(path), compression):
            file = _CompressedWriter(file, compr[compression](file, mode=mode[0]))
        if "b" not in mode:
            file = _TextWriter(file, **text_options)
        if self._intrans:
            writer.wrapper = file
        return file

    def _open(
        self, path: str, mode: str = "rb", block_size: int | None = None, autocommit: bool = True, **options: Any
    ) -> Any:
        path = self._strip_protocol(path)
        if mode == "rb":
            with _as_os_errors(path):
                header = self._fs_sync().header_sync(path)
                if header["directory"]:
                    raise IsADirectoryError(errno.EISDIR, "it is a directory", path)
            cache = {name: options[name] for name in ("cache_type", "cache_options") if name in options}
            if cache.get("cache_type") not in caches:
                raise ValueError(f"cache_type must be one of {[*caches]}, got {cache['cache_type']!r}")
            return _Reader(self, path, mode, block_size or "default", size=header["size"], header=header, **cache)
        if mode == "xb" and self._fs_sync().exists_sync(path):
            raise FileExistsError(errno.EEXIST, "it exists", path)
        if mode == "ab":
            return _Appender(self._fs_sync(), path, self._write_options(mode, options), deferred=not autocommit)
        if mode in {"wb", "xb"}:
            return _Writer(self._fs_sync(), path, self._write_options(mode, options), deferred=not autocommit)
        raise ValueError(f"mode must be one of rb, wb, xb, ab, got {mode!r}")


def _describe(path: str, header: DirectoryEntry) -> dict[str, Any]:
    """Convert the metadata (header) of a GoStore file or directory into fsspec's info dictionary."""
    info = {
        "name": path,
        "size": header["size"],
        "type": "directory" if header["directory"] else "file",
        "modified": datetime.fromtimestamp(header["mtime_ms"] / 1000, UTC),
        "mtime": header["mtime_ms"] / 1000,  # pyarrow looks for this name.
        "content_type": header["type"],
        "islink": header["type"] == LINK_TYPE,
    }
    for name in ("etag", "checksum", "version", "mode", "replicas"):
        if name in header:
            info[{"etag": "ETag", "checksum": "sha256"}.get(name, name)] = header.get(name)
    return info


class _DeferredChange(NamedTuple):
    """A change that waits among the files of an fsspec transaction, which commits or discards them in order."""

    make: Callable[[], Awaitable[None]]

    def commit(self) -> None:
        sync(get_loop(), self.make)

    def discard(self) -> None:
        """Do nothing, because the change has not begun."""


class _Mapper(FSMap):  # type: ignore[misc]
    """fsspec's dictionary of files."""

    def clear(self) -> None:
        """Delete all files below the root. The root itself keeps its permissions, and may be ``/``."""
        paths = []
        with suppress(FileNotFoundError):
            paths = self.fs.ls(self.root, detail=False)
        for path in paths:
            with suppress(FileNotFoundError):  # Another client has deleted it meanwhile.
                self.fs.rm(path, recursive=True)

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), super().__reduce__()[1]


class _Reader(AbstractBufferedFile):  # type: ignore[misc]
    """A file that is open for reading. All reads return the version that was current when it was opened.

    A read raises :class:`Conflict` if that version no longer exists. It fails for a lost or unreachable chunk only if
    it needs that chunk's bytes: once reading ahead has failed, it stops at the end of each chunk.
    """

    def __init__(self, *arguments: Any, header: FileHeader, **options: Any) -> None:
        self._header = header
        self._chunk_ends: list[int] = []
        """The offsets at which reading ahead stops. Empty until it has met an unreadable chunk."""
        super().__init__(*arguments, **options)

    def read(self, length: int | None = -1) -> bytes:
        return self._sparing_chunks(lambda: self._read(length))

    def readuntil(self, char: bytes = b"\n", blocks: int | None = None) -> bytes:
        return self._sparing_chunks(lambda: self._read_until(char, blocks))

    def _sparing_chunks(self, read: Callable[[], bytes]) -> bytes:
        """Call ``read``. If that is the first to meet an unreadable chunk, repeat it with only the chunks it needs."""
        start = self.tell()
        was_sparing = bool(self._chunk_ends)
        try:
            return read()
        except GoStoreError as error:
            self.seek(start)
            if was_sparing or not is_unreadable(error):
                raise
        self._chunk_ends = [*accumulate(size for _, size in self._header["chunks"])] or [self.size]
        self.cache = ReadAheadCache(0, self._fetch_range, self.size)
        return self._sparing_chunks(read)

    def _chunk_end(self, offset: int) -> int:
        """Return the first boundary between chunks at or after ``offset``, or the end of the file."""
        return self._chunk_ends[bisect_left(self._chunk_ends, min(offset, self.size))]

    def _read(self, length: int | None) -> bytes:
        if self._chunk_ends:
            end = self.tell() + max(length or 0, 0)
            self.cache.blocksize = max(self._chunk_end(end) - end, 0)
        return cast(bytes, super().read(length))

    def _read_until(self, char: bytes, blocks: int | None) -> bytes:
        if not self._chunk_ends:
            return cast(bytes, super().readuntil(char, blocks))
        start = self.tell()
        data = b""
        while char not in data and self.tell() < self.size:
            data += self._read(self._chunk_end(self.tell() + 1) - self.tell())
        line, found, _ = data.partition(char)
        self.seek(start + len(line + found))
        return line + found

    def _fetch_range(self, start: int, end: int) -> bytes:
        with _as_os_errors(self.path):
            data: bytes = self.fs._fs_sync()._read_more_sync(self.path, start, end - start, self._header)
        return data


class _DiscardOnError:
    """A mixin that closes a file when its ``with`` block succeeds, and discards the file when the block raises."""

    def __exit__(self, kind: Any, error: Any, trace: Any) -> None:
        file = cast(Any, self)
        if kind is None:
            file.close()
        else:
            file.discard()


class _Writer(_DiscardOnError, tempfile.SpooledTemporaryFile[bytes]):
    """A file that is open for writing. Its content is buffered, and stored in the cluster atomically on close.

    If its ``with`` block raises an exception, nothing is written. ``deferred``: the file is part of an fsspec
    transaction, which ends with :meth:`commit` or :meth:`discard`.
    """

    def __init__(self, fs: FileOperations, path: str, options: dict[str, Any], *, deferred: bool) -> None:
        super().__init__(SPOOL_SIZE_BYTES_MAX)
        self._fs = fs
        self.path = path
        self._options = options  # for the write
        self._deferred = deferred
        self.wanted = True
        """Whether to store the content on close. False if the content is incomplete."""
        self._is_complete = False
        self.wrapper: io.IOBase | None = None
        """In a transaction, the text or compressed file that writes into this one, and may hold further content."""

    def close(self) -> None:
        """Store the file in the cluster, unless an fsspec transaction defers that.

        If the write fails, the old file remains.
        """
        self._is_complete = True
        if not self._deferred or not self.wanted:
            self.commit()

    def commit(self) -> None:
        """Store the file in the cluster and close it, even if it is part of an fsspec transaction."""
        wrapper, self.wrapper = self.wrapper, None
        try:
            if wrapper is not None:
                wrapper.close()
            if self.wanted and not self.closed:
                self._store()
        finally:
            super().close()

    def _store(self) -> None:
        if not self._is_complete and not self.seek(0, os.SEEK_END):  # Its text may wait in a wrapper of the caller.
            raise OSError(errno.EBUSY, "it is empty and still open: close it before the transaction ends", self.path)
        self.seek(0)
        with _as_os_errors(self.path):
            self._fs.write_sync(self.path, cast(Any, self), **self._options)

    def truncate(self, size: int | None = None) -> int:
        self.rollover()  # A buffer in memory would not grow.
        size = self.tell() if size is None else size
        super().truncate(size)
        return size

    def discard(self) -> None:
        """Close the file and drop its buffered content, so that nothing is stored in the cluster."""
        self.wanted = False
        self.close()


class _Appender(_Writer):
    """A file that is open for appending. It buffers only the new bytes, but its positions count the stored ones too.

    Unlike in a local file, the new bytes can be overwritten until the file is closed, as ``zipfile`` needs.
    """

    def __init__(self, fs: FileOperations, path: str, options: dict[str, Any], *, deferred: bool) -> None:
        super().__init__(fs, path, options, deferred=deferred)
        self._stored_size = 0
        try:
            with _as_os_errors(path), suppress(NotFound):
                self._stored_size = fs.header_sync(path)["size"]
        except BaseException:
            self.discard()
            raise
        self._start = self._stored_size
        """The position in the file of the buffer's first byte."""

    def fileno(self) -> int:
        """Return the buffer's descriptor. Callers apply :meth:`tell` to it, so a hole stands for the stored bytes."""
        descriptor = super().fileno()
        if self._start:
            position = self.tell()
            with tempfile.TemporaryFile() as appended:
                super().seek(0)
                shutil.copyfileobj(self, appended)
                appended.seek(0)
                super().truncate(0)
                super().truncate(self._start)
                super().seek(self._start)
                shutil.copyfileobj(appended, self)
            self._start = 0
            self.flush()
            self.seek(position)
        return descriptor

    def tell(self) -> int:
        return self._start + super().tell()

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        position = self.tell()
        end = self._start + super().seek(0, os.SEEK_END)
        target = offset + {os.SEEK_SET: 0, os.SEEK_CUR: position, os.SEEK_END: end}[whence]
        if self._stored_size <= target < end:  # Elsewhere, the next write appends, as in a local file.
            super().seek(target - self._start)
        return self.tell()

    def truncate(self, size: int | None = None) -> int:
        size = self.tell() if size is None else size
        if size < self._stored_size:
            raise OSError(errno.EINVAL, "an append cannot remove stored bytes; open the file with 'wb'", self.path)
        super().truncate(size - self._start)
        super().seek(0, os.SEEK_END)
        return size

    def _store(self) -> None:
        is_empty = self.seek(0, os.SEEK_END) == self._stored_size
        self.seek(self._stored_size)
        with _as_os_errors(self.path):
            self._fs.append_sync(self.path, b"" if is_empty else cast(Any, self), **self._options)


class _CompressedWriter(_DiscardOnError, io.BufferedIOBase):
    """A writable file that compresses its data through ``packer`` into ``file``. Closing it closes both."""

    def __init__(self, file: _Writer, packer: Any) -> None:
        self._file = file
        self._packer = packer

    def writable(self) -> bool:
        return True

    def tell(self) -> int:
        """Return the current position. ``tarfile`` calls this before it writes."""
        return int(self._packer.tell())

    def write(self, data: Any) -> int:
        self._packer.write(data)
        return memoryview(data).nbytes

    def close(self) -> None:
        if self.closed:
            return
        try:
            self._packer.close()
        except BaseException:  # Never store an incomplete file, whatever the error.
            self._file.wanted = False
            raise
        finally:
            super().close()
            self._file.close()

    def discard(self) -> None:
        self._file.wanted = False
        self.close()


class _TextWriter(io.TextIOWrapper):
    """A text wrapper for a :class:`_Writer` or :class:`_CompressedWriter` that discards the file after an exception.

    A plain ``TextIOWrapper`` would close the file, and so store incomplete content.
    """

    def __exit__(self, kind: Any, error: Any, trace: Any) -> None:
        if kind is not None:
            cast(Any, self.buffer).discard()
        else:
            self.close()


__all__ = ["GoStoreFileSystem"]
