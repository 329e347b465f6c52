"""The client's operations on a cluster's files and directories.

Two interfaces are built on them: ``cluster.fs`` (:class:`~gostore.store.client.files.FsHandle`), whose docstring states
the guarantees and errors of all operations, and the fsspec adapter (:mod:`gostore.store.client.fsspec`).

This module declares and documents each operation. One that takes more than a request delegates its work: to
``transfer/`` for the content of one file, to ``tree/`` for many entries, or to ``file_housekeeping.py``.
"""

from __future__ import annotations

import builtins
import functools
import os
from collections.abc import AsyncIterable, AsyncIterator, Callable, Iterable, Mapping
from contextlib import aclosing
from typing import Any, BinaryIO, Final, cast

from gostore.common.errors import (
    GoStoreError,
)
from gostore.common.sync_wrappers import (
    Runner,
    dispatches_itself,
    on_runner,
    read_only,
    reader_of,
    shown_as_table,
    steps_itself,
    sync_iterator_twin,
    sync_twin,
    varies,
)
from gostore.common.system.files.local_paths import expand_home
from gostore.common.varying import Varying
from gostore.store.api.results.files import (
    CollectionReport,
    DirectoryEntry,
    FileCounts,
    FileHeader,
    FileStat,
    FsCheckReport,
    LostFileReport,
    ScrubReport,
    SyncReport,
    TreeCopyReport,
)
from gostore.store.client import file_housekeeping
from gostore.store.client.caller_thread import run_source
from gostore.store.client.connection import Connection
from gostore.store.client.operations import ObservedHandle, observe_steps
from gostore.store.client.source_iteration import read_batches
from gostore.store.client.transfer.batch_read import folder_of
from gostore.store.client.transfer.batch_write import (
    batch_small_files,
)
from gostore.store.client.transfer.bounded_tasks import map_as_completed
from gostore.store.client.transfer.download import FileReader, concatenate
from gostore.store.client.transfer.local_files import is_stream, stat_attributes
from gostore.store.client.transfer.upload import FileWriter, stored_path, write_options
from gostore.store.client.transfer.upload_sources import Content, open_source
from gostore.store.client.tree import copy as trees
from gostore.store.client.tree import many_files, sync
from gostore.store.client.tree.batch_mkdir import request_mkdir_once
from gostore.store.client.tree.steps import copy_entry, delete_tree, update_entry
from gostore.store.client.tree.validated_listing import list_directory, measure_on_disks, measure_tree

IN_FLIGHT: Final = 16
"""The default number of files that a bulk operation transfers concurrently."""


class FileOperations(ObservedHandle):
    """The operations on a cluster's files and directories, sent over the connection that ``connection()`` returns."""

    _operation_prefix = "fs"
    _varying = Varying(values="etag mtime mtime_ms")

    def __init__(self, runner: Runner, connection: Callable[[], Connection]) -> None:
        self._runner = runner
        self._connection = connection
        self._reader = FileReader(connection)
        self._writer = FileWriter(connection)
        self.at = ""
        """The location at which other processes reach this cluster: its directory or HOST:PORT. Empty if they cannot.
        """

    async def _ask(self, function: str, *args: Any, via: str | None = None, near: str = "") -> Any:
        """Call a remote function of the ``fs`` service, and return the value of its reply.

        The leader for its first argument, a path, or for ``near``, is asked first.
        """
        path = args[0] if args else None
        return (await self._connection().call("fs", function, *args, via=via, near=near or path)).value

    # files

    @shown_as_table("path", "size", "type", "version")
    async def write(
        self,
        path: str,
        content: Content,
        *,
        type: str = "",
        via: str | None = None,
        if_match: str = "",
        if_none_match: str = "",
        mode: int | None = None,
        modified_ns: int | None = None,
        meta: Mapping[str, str] | None = None,
        keep: int | None = None,
        replicas: int | None = None,
        progress: trees.Progress = lambda size: None,
    ) -> FileHeader:
        """Write a whole file atomically and return its metadata (header). Missing parent directories are created.

        After a :class:`Timeout`, the write may have happened, or may still happen.

        Example::

            async with gs.simulate(3) as cluster:
                header = await cluster.fs.write("/notes/a.txt", "first")
                await cluster.fs.write("/notes/a.txt", "second", if_match=header["etag"])
                assert await cluster.fs.read("/notes/a.txt") == b"second"

        Args:
            path: The absolute path in the cluster.
            content: Bytes, a text (stored as UTF-8), a ``pathlib.Path`` of a local file, or an open binary file.
            type: The MIME type; by default guessed from the name.
            via: The name of the node that the client asks. By default the client chooses one.
            if_match: An ``etag`` from a header. The call raises ``PreconditionFailed`` unless the file still has it.
            if_none_match: With ``"*"``, the file is written only if it does not exist.
            mode: The permission bits; by default those of the local file, if it is given by its path.
            modified_ns: The time of the last modification, with the same default.
            meta: Your own metadata, as names and values.
            keep: The number of previous versions to keep from now on.
            replicas: The number of copies of the content, from 1 to 7. By default a file keeps its number, and a new
                one gets the setting ``fs.replicas``. The metadata always has ``ring.replicas`` copies.
            progress: A function that is called with the size in bytes of each part that was transferred.

        Raises:
            PreconditionFailed: The condition of ``if_match`` or ``if_none_match`` does not hold.
        """
        source = await _open(content)
        try:
            # A local file that is given by its path supplies the default mode and modification time.
            local_attributes = stat_attributes(os.fstat(source.fileno())) if isinstance(content, os.PathLike) else {}
            default_options = write_options(**local_attributes)
            given_options = write_options(
                if_match=if_match,
                if_none_match=if_none_match,
                mode=mode,
                modified_ns=modified_ns,
                meta=dict(meta) if meta is not None else None,
                keep=keep,
                replicas=replicas,
            )
            options = default_options | given_options
            return await self._writer.write(stored_path(path), source, type, options, None, via, progress)
        finally:
            if source is not content:  # A file that the caller has opened stays open.
                source.close()

    write_sync = sync_twin(write)

    @shown_as_table("path", "size", "type", "version")
    async def append(
        self, path: str, content: Content, *, via: str | None = None, replicas: int | None = None
    ) -> FileHeader:
        """Append to a file atomically and return its metadata (header). A missing file is created.

        Several clients may append concurrently: each content appears exactly once and is not interleaved with others.

        Args:
            path: The absolute path in the cluster.
            content: Bytes, a text (stored as UTF-8), a ``pathlib.Path`` of a local file, or an open binary file.
            via: The name of the node that the client asks. By default the client chooses one.
            replicas: The number of copies of the whole file, as for :meth:`write`.
        """
        options = write_options(replicas=replicas)
        return await self._patch(path, offset=None, cut=False, content=content, via=via, **options)

    append_sync = sync_twin(append)

    @shown_as_table("path", "size", "type", "version")
    async def write_at(self, path: str, offset: int, content: Content, *, via: str | None = None) -> FileHeader:
        """Overwrite a file's bytes from ``offset`` on, atomically, and return its new metadata (header).

        The rest of the file is unchanged.

        Args:
            path: The absolute path in the cluster.
            offset: The position of the first byte to write. If it is beyond the end, the gap is filled with zeros.
            content: Bytes, a text (stored as UTF-8), a ``pathlib.Path`` of a local file, or an open binary file.
            via: The name of the node that the client asks. By default the client chooses one.
        """
        return await self._patch(path, offset=offset, cut=False, content=content, via=via)

    write_at_sync = sync_twin(write_at)

    @shown_as_table("path", "size", "type", "version")
    async def truncate(self, path: str, size: int = 0, *, via: str | None = None) -> FileHeader:
        """Truncate a file to ``size`` bytes, or extend it with zeros. Returns its new metadata (header).

        Args:
            path: The absolute path in the cluster.
            size: The new size in bytes.
            via: The name of the node that the client asks. By default the client chooses one.
        """
        # The condition "*" requires that the file exists, so that a missing one is not created.
        return await self._patch(path, offset=size, cut=True, content=b"", via=via, if_match="*")

    truncate_sync = sync_twin(truncate)

    async def _patch(
        self, path: str, offset: int | None, cut: bool, content: Content, via: str | None, **options: Any
    ) -> FileHeader:
        """Write ``content`` into a file at ``offset``, or at its end if that is None, and return the new header.

        With ``cut``, the file ends after the written bytes. ``options`` are sent to the node with the write.
        """
        source = await _open(content)
        try:
            unchanged_type = ""
            place = [offset, cut]
            return await self._writer.write(stored_path(path), source, unchanged_type, options, place, via)
        finally:
            if source is not content:  # A file that the caller has opened stays open.
                source.close()

    @read_only
    async def read(
        self,
        path: str,
        offset: int = 0,
        size: int | None = None,
        *,
        version: int = 0,
        local: bool = False,
        via: str | None = None,
    ) -> bytes:
        """Return the bytes of a file, or of a part of it.

        Args:
            path: The absolute path in the cluster.
            offset: The position of the first byte.
            size: The number of bytes, or None to read up to the end. Fewer are returned if the file ends before.
            version: The version to read, or 0 for the newest.
            local: If true, only the node ``via`` is read. The call raises ``NotFound`` if that node holds no replica.
            via: The name of the node that the client asks. By default the client chooses one.

        Raises:
            Conflict: The file has a newer version than ``version``, and that one was not kept.
        """
        return await self._reader.read(path, offset, size, version, local, via)

    read_sync = sync_twin(read)

    @read_only
    async def stream(self, path: str, *, version: int = 0, via: str | None = None) -> AsyncIterator[bytes]:
        """Yield a file's content in blocks of a few MiB, all from one version.

        Args:
            path: The absolute path in the cluster.
            version: The version to read, or 0 for the newest.
            via: The name of the node that the client asks. By default the client chooses one.

        Raises:
            Conflict: The file is replaced during the read. Concurrent appends do no harm.
        """
        reads = self._reader.pieces(path, version=version, via=via)
        async with aclosing(observe_steps("fs.stream", self, reads, path=path)) as pieces:
            async for _, piece in pieces:
                yield bytes(piece)

    stream_sync = sync_iterator_twin(stream)

    async def _read_more(self, path: str, offset: int, size: int, known: FileHeader) -> bytes:
        """Read a byte range of the file content that ``known``, the metadata from an earlier read, describes.

        Raises :class:`Conflict` if that content is gone.
        """
        return await concatenate(self._reader.pieces(path, offset, size, known["version"], known=known))

    _read_more_sync = sync_twin(_read_more)

    @read_only
    @shown_as_table("path", "size", "type", "version")
    async def header(self, path: str, *, local: bool = False, via: str | None = None) -> FileHeader:
        """Return the header (the metadata) of a file or directory.

        Args:
            path: The absolute path in the cluster.
            local: If true, only the node ``via`` is read. The call raises ``NotFound`` if that node holds no replica.
            via: The name of the node that the client asks. By default the client chooses one.
        """
        return cast(FileHeader, await self._ask("header", stored_path(path), local, via=via))

    header_sync = sync_twin(header)

    @read_only
    @shown_as_table("path", "size", "version", "place.shard", "place.leader", "place.holders", "place.health")
    async def stat(self, path: str, *, via: str | None = None) -> FileStat:
        """Return the metadata of a file or directory, with the added key ``place``, which says where it is stored.

        ``place`` names the holders of the header and of each chunk, as ``cluster.locate_file`` does.

        Args:
            path: The absolute path in the cluster.
            via: The name of the node that the client asks. By default the client chooses one.
        """
        return cast(FileStat, await self._ask("stat", stored_path(path), via=via))

    stat_sync = sync_twin(stat)

    @read_only
    async def exists(self, path: str, *, via: str | None = None) -> bool:
        """Return whether a file or directory exists.

        Args:
            path: The absolute path in the cluster.
            via: The name of the node that the client asks. By default the client chooses one.
        """
        return bool(await self._ask("exists", stored_path(path), via=via))

    exists_sync = sync_twin(exists)

    @read_only
    async def get(
        self, path: str, target: str | os.PathLike[str], *, progress: trees.Progress = lambda size: None
    ) -> int:
        """Copy a file to the local path ``target`` and return its size.

        An existing local file is replaced only when the new content is complete.

        Args:
            path: The absolute path in the cluster.
            target: The local path. If it is a directory, or ends with a slash, the file keeps its name. Missing
                directories are made.
            progress: A function that is called with the size in bytes of each part that was transferred.
        """
        path = stored_path(path)
        local = trees.directory_target(path, expand_home(target))
        return (await trees.get_file(self, path, local, progress=progress))["size"]

    get_sync = sync_twin(get)

    async def delete(self, path: str, *, recursive: bool = False, via: str | None = None, if_match: str = "") -> int:
        """Delete a file or directory.

        Args:
            path: The absolute path in the cluster.
            recursive: If true, a directory is deleted with its content.
            via: The name of the node that the client asks. By default the client chooses one.
            if_match: An ``etag`` from a header. The call raises ``PreconditionFailed`` unless the file still has it.

        Returns:
            The number of deleted entries.

        Raises:
            NotEmpty: The directory is not empty, and ``recursive`` is false.
        """
        path = stored_path(path)
        if recursive:
            return await delete_tree(self, path, if_match, via)
        options = write_options(if_match=if_match)
        return int((await self._writer.change(path, "delete", path, recursive, options, via=via))["entries"])

    delete_sync = sync_twin(delete)

    async def move(self, path: str, target: str, *, overwrite: bool = False, if_match: str = "") -> FileHeader:
        """Move or rename a file or a directory with its content, atomically. Returns its metadata (header).

        Args:
            path: The absolute path in the cluster.
            target: The new path. Missing parent directories are created.
            overwrite: If true, a file may replace an existing file.
            if_match: An ``etag`` from a header. The call raises ``PreconditionFailed`` unless the file still has it.

        Raises:
            AlreadyExists: ``target`` exists, unless ``overwrite`` is set and both are files.
        """
        return await self._writer.move(
            stored_path(path), stored_path(target), overwrite, write_options(if_match=if_match)
        )

    move_sync = sync_twin(move)

    async def copy(self, path: str, target: str, *, recursive: bool = False, overwrite: bool = False) -> FileHeader:
        """Copy a file without transferring its data. Returns the metadata (header) of the copy.

        Args:
            path: The absolute path in the cluster.
            target: The path of the copy.
            recursive: If true, a directory is copied with its content, which is not atomic.
            overwrite: If true, a file may replace an existing file.

        Raises:
            AlreadyExists: ``target`` exists, and may not be replaced.
            IncompleteCopy: Some files of a directory are lost or out of reach. All others were copied.
        """
        return await copy_entry(self, stored_path(path), stored_path(target), recursive, overwrite)

    copy_sync = sync_twin(copy)

    async def update(
        self,
        path: str,
        *,
        type: str = "",
        mode: int | None = None,
        meta: Mapping[str, str] | None = None,
        keep: int | None = None,
        replicas: int | None = None,
        if_match: str = "",
        progress: trees.Progress = lambda size: None,
    ) -> FileHeader:
        """Change a file's MIME type, permission bits, user-defined metadata, or numbers of versions and copies.

        Whatever you leave out stays as it is. A new number of copies takes time in proportion to the file's size.

        Args:
            path: The absolute path in the cluster.
            type: The MIME type.
            mode: The permission bits.
            meta: Your own metadata, as names and values.
            keep: The number of previous versions to keep from now on.
            replicas: The number of copies of all versions of a file, from 1 to 7. For a directory, each file that is
                now below it gets this number.
            if_match: An ``etag`` from a header. The call raises ``PreconditionFailed`` unless the file still has it.
            progress: A function that is called with the size in bytes of each part that was transferred.

        Returns:
            The file's new metadata (header).

        Raises:
            IncompleteCopy: Some files of a directory are lost or out of reach. All others were changed.
        """
        metadata = dict(meta) if meta is not None else None
        options = write_options(if_match=if_match, mode=mode, meta=metadata, keep=keep, replicas=replicas)
        return await update_entry(self, stored_path(path), type, options, progress)

    update_sync = sync_twin(update)

    # versions

    @read_only
    async def versions(self, path: str) -> builtins.list[FileHeader]:
        """Return the metadata (header) of each retained version of a file, newest first.

        Read one with ``read(path, version=...)``. Previous versions are retained if the file's ``keep`` (see
        :meth:`write` and :meth:`update`) or the setting ``fs.versions_kept`` asks for it.

        Args:
            path: The absolute path in the cluster.
        """
        return builtins.list(await self._ask("versions", stored_path(path)))

    versions_sync = sync_twin(versions)

    async def restore(self, path: str, version: int) -> FileHeader:
        """Make a previous version of a file the current one and return the file's new metadata (header).

        Args:
            path: The absolute path in the cluster.
            version: The number of the version, as :meth:`versions` lists it.

        Raises:
            NotFound: That version was not retained.
        """
        path = stored_path(path)
        return cast(FileHeader, await self._writer.change(path, "revert", path, version))

    restore_sync = sync_twin(restore)

    async def prune(self, path: str, keep: int = 0) -> int:
        """Delete previous versions of a file.

        Args:
            path: The absolute path in the cluster.
            keep: How many of the newest previous versions remain.

        Returns:
            The number of deleted versions.
        """
        path = stored_path(path)
        return int(await self._writer.change(path, "forget", path, keep))

    prune_sync = sync_twin(prune)

    # directories

    async def mkdir(
        self,
        path: str,
        *,
        exist_ok: bool = True,
        via: str | None = None,
        mode: int | None = None,
        modified_ns: int | None = None,
    ) -> FileHeader:
        """Create a directory and its missing parents, and return its metadata (header).

        Args:
            path: The absolute path in the cluster.
            exist_ok: If false, an existing directory raises :class:`AlreadyExists`.
            via: The name of the node that the client asks. By default the client chooses one.
            mode: The permission bits, which are restored when the directory is copied out.
            modified_ns: The time of the last modification, which is restored too.
        """
        options = write_options(mode=mode, modified_ns=modified_ns)
        args = (stored_path(path), exist_ok, options)
        return cast(FileHeader, await request_mkdir_once(self._connection(), "mkdir", *args, via=via))

    mkdir_sync = sync_twin(mkdir)

    @read_only
    @shown_as_table("name", "directory", "size", "type", "version")
    async def list(self, path: str = "/", *, via: str | None = None) -> list[DirectoryEntry]:
        """Return the entries that a directory had at one instant, sorted by name. Each is the short form of a header.

        Args:
            path: The absolute path in the cluster.
            via: The name of the node that the client asks. By default the client chooses one.
        """
        return await list_directory(self, stored_path(path), via)

    list_sync = sync_twin(list)

    @read_only
    async def size(self, path: str = "/", *, physical: bool = False) -> int:
        """Return the size in bytes of a file, or of all files below a directory, not counting replicas or versions.

        The result is that of one instant. If the tree changes all the time, finding one briefly pauses all writers.

        Args:
            path: The absolute path in the cluster.
            physical: If true, the result is the space on all disks once repair is done. It counts every copy and every
                retained version, but a chunk that several files share only once.

        Raises:
            Unavailable: The tree changes all the time while a shard is down, so that no instant can be read.
        """
        path = stored_path(path)
        header = await self.header(path)
        if header["directory"]:
            return await (measure_on_disks if physical else measure_tree)(self, path)
        return int(await self._ask("disk_usage", path)) if physical else header["size"]

    size_sync = sync_twin(size)

    # bulk operations

    async def mkdir_many(self, paths: Iterable[str]) -> None:
        """Create many directories and their missing parents in batched transactions, which is faster than one by one.

        Existing directories are left unchanged. Raises the same errors as :meth:`mkdir`; some directories may have been
        created by then.

        Args:
            paths: The absolute paths of the directories.
        """
        await many_files.mkdir_many(self, paths)

    mkdir_many_sync = sync_twin(mkdir_many)

    @dispatches_itself
    async def write_many(
        self,
        files: Mapping[str, Content] | Iterable[tuple[str, Content]] | AsyncIterable[tuple[str, Content]],
        *,
        in_flight: int = IN_FLIGHT,
        replicas: int | None = None,
    ) -> FileCounts:
        """Write many files, and return their number and size.

        The first error stops the call. The files that were already written remain, and so may new directories whose
        files were not written.

        Args:
            files: A mapping of paths to contents (as for :meth:`write`), or such pairs. Each content is stored as it
                was when it was yielded, so a generator may reuse a buffer or a scratch file. If another task produces
                the files, pass an asynchronous iterator, because a plain one blocks the caller's event loop while it
                waits. Files are sent in batches, so the latest ones may not be stored until the iterator yields more
                or ends.
            in_flight: The number of transfers that run at the same time.
            replicas: The number of copies of each file, as for :meth:`write`.
        """
        return await many_files.write_many(
            self, files.items() if isinstance(files, Mapping) else files, in_flight, replicas
        )

    write_many_sync = sync_twin(write_many)

    @steps_itself
    async def read_many(
        self, paths: Iterable[str], *, in_flight: int = IN_FLIGHT
    ) -> AsyncIterator[tuple[str, bytes | GoStoreError]]:
        """Read many files. Yields (path, bytes or error) in the order in which they arrive.

        Args:
            paths: The absolute paths of the files.
            in_flight: The number of transfers that run at the same time.
        """
        read = functools.partial(many_files.read_group, self)
        groups = read_batches(paths, lambda source: batch_small_files(source, folder_of))
        reads = observe_steps("fs.read_many", self, map_as_completed(groups, read, in_flight))
        async with aclosing(on_runner(reader_of(self._runner), reads)) as done:
            async for results in done:
                for result in results:
                    yield result

    read_many_sync = sync_iterator_twin(read_many)

    async def put_tree(
        self,
        source: str | os.PathLike[str],
        path: str,
        *,
        attributes: bool = True,
        replicas: int | None = None,
        in_flight: int = IN_FLIGHT,
        progress: trees.Progress = lambda size: None,
    ) -> TreeCopyReport:
        """Store a local directory with its content below ``path``.

        This includes empty directories, symbolic links (as links), permissions, times, and names that are not valid
        UTF-8. Pipes, devices and the directories of clusters are left out, and listed in the result.

        Args:
            source: The local directory.
            path: The absolute path in the cluster.
            attributes: If false, the attributes that a download has saved in the directory are not restored.
            replicas: The number of copies of each file, as for :meth:`write`. It overrides the saved numbers.
            in_flight: The number of transfers that run at the same time.
            progress: A function that is called with the size in bytes of each part that was transferred.

        Raises:
            BadRequest: ``source`` is not a directory.
            IncompleteCopy: Some entries could not be copied. All others were.
        """
        return await trees.put_tree(
            self, expand_home(source), stored_path(path),
            attributes=attributes, replicas=replicas, in_flight=in_flight, progress=progress,
        )  # fmt: skip

    put_tree_sync = sync_twin(put_tree)

    async def get_tree(
        self,
        path: str,
        target: str | os.PathLike[str],
        *,
        attributes: bool = True,
        in_flight: int = IN_FLIGHT,
        progress: trees.Progress = lambda size: None,
    ) -> TreeCopyReport:
        """Copy everything below ``path`` in the cluster into a local directory.

        Args:
            path: The absolute path in the cluster.
            target: The local directory.
            attributes: If false, MIME types, ``meta``, ``keep`` and ``replicas`` are not saved in
                ``.gostore-attributes.json``.
            in_flight: The number of transfers that run at the same time.
            progress: A function that is called with the size in bytes of each part that was transferred.

        Raises:
            IncompleteCopy: Some entries could not be copied. All others were.
        """
        return await trees.get_tree(
            self, stored_path(path), expand_home(target), attributes=attributes, in_flight=in_flight, progress=progress
        )

    get_tree_sync = sync_twin(get_tree)

    async def sync_up(
        self,
        source: str | os.PathLike[str],
        path: str,
        *,
        delete: bool = False,
        dry_run: bool = False,
        attributes: bool = True,
        in_flight: int = IN_FLIGHT,
        progress: trees.Progress = lambda size: None,
    ) -> SyncReport:
        """Make the cluster's directory ``path`` equal to a local directory, copying only what differs.

        Args:
            source: The local directory.
            path: The absolute path in the cluster.
            delete: If true, whatever exists only in the cluster is deleted.
            dry_run: If true, nothing is changed, and the result reports what would be done.
            attributes: If false, the attributes that a download has saved in the directory are not restored.
            in_flight: The number of transfers that run at the same time.
            progress: A function that is called with the size in bytes of each part that was transferred.

        Raises:
            IncompleteCopy: Some entries could not be copied. All others were.
        """
        return await sync.upload(
            self, expand_home(source), stored_path(path),
            delete=delete, dry_run=dry_run, attributes=attributes, in_flight=in_flight, progress=progress,
        )  # fmt: skip

    sync_up_sync = sync_twin(sync_up)

    async def sync_down(
        self,
        path: str,
        target: str | os.PathLike[str],
        *,
        delete: bool = False,
        dry_run: bool = False,
        attributes: bool = True,
        in_flight: int = IN_FLIGHT,
        progress: trees.Progress = lambda size: None,
    ) -> SyncReport:
        """Make a local directory equal to the cluster's directory ``path``, copying only what differs.

        Args:
            path: The absolute path in the cluster.
            target: The local directory.
            delete: If true, whatever exists only in the local directory is deleted.
            dry_run: If true, nothing is changed, and the result reports what would be done.
            attributes: If false, MIME types, ``meta``, ``keep`` and ``replicas`` are not saved in
                ``.gostore-attributes.json``.
            in_flight: The number of transfers that run at the same time.
            progress: A function that is called with the size in bytes of each part that was transferred.

        Raises:
            IncompleteCopy: Some entries could not be copied. All others were.
        """
        return await sync.download(
            self, stored_path(path), expand_home(target),
            delete=delete, dry_run=dry_run, attributes=attributes, in_flight=in_flight, progress=progress,
        )  # fmt: skip

    sync_down_sync = sync_twin(sync_down)

    # housekeeping

    async def flush(self, path: str = "/", *, timeout_s: float = 60.0) -> None:
        """Wait until every chunk of the files below ``path`` is stored on all nodes that should hold it.

        This is not needed for durability: an acknowledged write is already on a majority of them.

        Args:
            path: The absolute path in the cluster.
            timeout_s: How long to wait.

        Raises:
            Unavailable: Replicas are still missing after ``timeout_s``.
        """
        await file_housekeeping.flush(self, path, timeout_s)

    flush_sync = sync_twin(flush)

    async def scrub(self) -> ScrubReport:
        """Make every node verify all its chunks and repair damaged ones from intact replicas.

        The nodes also scrub in the background, every ``fs.scrub_interval_s`` seconds.
        """
        return await file_housekeeping.scrub(self)

    scrub_sync = sync_twin(scrub)

    @read_only
    async def lost(self, *, away: bool = False) -> builtins.list[LostFileReport]:
        """Return the files with a chunk of which no member has an intact copy. :meth:`scrub` detects corrupt copies.

        Args:
            away: If true, the result includes files with a chunk that can exist only on nodes that are not online.

        Raises:
            Unavailable: The answer is unknown, because a shard or a node does not answer, or because a chunk can exist
                only on nodes that are not online, and ``away`` is false.
        """
        # The argument is sent only if it is needed, so that a node that does not know it can still reply.
        args = [True] if away else []
        return builtins.list(await self._ask("lost", *args, via=None))

    lost_sync = sync_twin(lost)

    @read_only
    @varies(Varying("epoch"))
    async def check(self, *, partial: bool = False) -> FsCheckReport:
        """Check the consistency of the file system, and return counts of its files, chunks and defects.

        Args:
            partial: Skip the shards that are down, and list them in ``skipped_shards``. If there are any, the counts
                cover only the files of the other shards, and ``orphans`` and ``dangling`` are omitted.

        Raises:
            Unavailable: A shard is down. With ``partial``, this happens only if the node needs that shard to look up
                the file system's containers.
        """
        return await file_housekeeping.check(self, partial=partial)

    check_sync = sync_twin(check)

    async def collect(self) -> CollectionReport:
        """Garbage-collect the chunks that no file uses, on all nodes. Returns counts of the work done."""
        return cast(CollectionReport, await self._ask("collect", via=None))

    collect_sync = sync_twin(collect)


async def _open(content: Content) -> BinaryIO:
    """Open a content like :func:`open_source`. Opening a named pipe waits for its writer, so another thread does it."""
    if isinstance(content, os.PathLike) and is_stream(content):
        return await run_source(lambda: open_source(content))
    return open_source(content)
