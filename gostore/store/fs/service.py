"""The ``fs`` RPC service, which exposes :mod:`gostore.store.fs.filesystem` as remote functions.

The ``options`` argument of these functions holds attributes to set (:mod:`gostore.store.fs.attributes`) and the
preconditions ``if_match`` and ``if_none_match``. Each precondition is an ETag or ``*``. The operation takes effect only
if the file has (or does not have) that ETag at commit time.

Every function that changes a file takes ``request`` and ``repeated``, with which a client may repeat it at any node;
see :meth:`FsService.store`.
"""

from __future__ import annotations

import builtins
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from dataclasses import asdict
from functools import partial, wraps
from typing import Any, Final

from gostore.common.errors import (
    AlreadyExists,
    BadRequest,
    Corrupt,
    Fenced,
    GoStoreError,
    NotADirectory,
    NotFound,
    Unavailable,
)
from gostore.store.api.chunk_keys import REPLICAS_MAX
from gostore.store.api.listing_entries import LIST_LIMIT_MAX
from gostore.store.api.results.files import (
    CollectionReport,
    FileAttributes,
    FileHeader,
    FileStat,
    FsCheckReply,
    LostFileReport,
)
from gostore.store.comm import Call, Reply, current_call, remote, service
from gostore.store.fs.attributes import ALWAYS, Attributes
from gostore.store.fs.attributes import options as parse
from gostore.store.fs.cluster_interfaces import gather_bounded, owners_of
from gostore.store.fs.content.chunks import KEYS_MAX, checked_key
from gostore.store.fs.filesystem import READ_ATTEMPTS_MAX, READ_SIZE_BYTES_MAX, FileSystem
from gostore.store.fs.header import Chunk
from gostore.store.fs.maintenance.gc import COLLECT_ATTEMPTS_MAX
from gostore.store.fs.namespace.lookup import MADE_TOGETHER
from gostore.store.fs.namespace.transactions import ClientRequest
from gostore.store.fs.namespace.tree import RemovalProgress
from gostore.store.fs.namespace.turns import Ticket
from gostore.store.fs.ops.batch_listing import (
    FOLDERS_MAX,
    PendingListing,
    is_pending_listing,
    is_unchanged,
    list_together,
    pause_writers,
)
from gostore.store.fs.ops.batch_read import FILES_MAX as FILES_READ_MAX
from gostore.store.fs.ops.batch_write import BatchWrite, SmallFile, write_file_batch
from gostore.store.fs.ops.entry_changes import EntryChange, header_of_new_directory
from gostore.store.fs.ops.renames import copy_together, move_together
from gostore.store.fs.ops.write_path import WritePosition, Writer
from gostore.store.fs.path import ROOT
from gostore.store.ring.member_state import GLOBAL_RING

LOST_MAX: Final = 1000
"""Maximum number of lost files listed in one reply."""

__all__ = ["READ_ATTEMPTS_MAX", "READ_SIZE_BYTES_MAX", "FsService"]


def _remote_with_hints[Reply](function: Callable[..., Awaitable[Reply]]) -> Callable[..., Awaitable[Reply]]:
    """Declare a remote function that may report a missing path, which then gets a hint (:meth:`Tree.add_hint`)."""

    @wraps(function)
    async def call_with_hints(self: FsService, *args: Any, **keywords: Any) -> Reply:
        try:
            return await function(self, *args, **keywords)
        except GoStoreError as error:
            await self.tree.add_hint(error)
            raise

    return remote(call_with_hints)


@service("fs")
class FsService(FileSystem):
    """The ``fs`` RPC service, through which clients and other nodes use the file system."""

    @_remote_with_hints
    async def write(self, call: Call, path: str, type: str = "", options: dict[str, Any] | None = None) -> FileHeader:
        """Write a whole file with the call's data as its content, and return its metadata (:class:`Header`)."""
        writer = self.writer(path, type, *parse(options))
        writer.take(call.data)
        return (await self.committed(writer)).to_wire()

    @_remote_with_hints
    async def patch(
        self, call: Call, path: str, offset: int | None = None, cut: bool = False, options: dict[str, Any] | None = None
    ) -> FileHeader:
        """Write the call's data into a file at ``offset`` (null appends), and return the file's new metadata.

        With ``cut``, the file is truncated after the written data, so an empty write only truncates. A gap beyond the
        end of the file is filled with zeros.
        """
        writer = self.writer(path, "", *parse(options), place=_place(offset, cut))
        writer.take(call.data)
        return (await self.committed(writer)).to_wire()

    @_remote_with_hints
    async def store(
        self,
        call: Call,
        path: str,
        type: str,
        options: dict[str, Any] | None,
        place: list[Any] | None,
        request: list[Any],
        repeated: bool = False,
    ) -> Mapping[str, object]:
        """Write a file at most once, so that the client can safely retry the call, even on another node.

        It acts like :meth:`write`, or like :meth:`patch` if ``place`` is ``[offset, cut]``. ``request`` is
        ``[client, number, settled below]`` and must be the same in every retry. ``repeated`` marks a retry, whose
        earlier attempt may have taken effect (see :class:`ClientRequest`).

        If the client ID names the database shard whose log deduplicates the write (``NAME@LOG``, or ``NAME@`` for the
        shard to which the path hashes), the reply may contain ``log``, the one that the client should name in its next
        write to this directory.
        """
        client_request = ClientRequest.from_wire(request, repeated)
        writer = self._writer(path, type, options, place, client_request)
        writer.take(call.data)
        header = (await self.committed(writer)).to_wire()
        return header if client_request.better is None else {**header, "log": client_request.better}

    @remote
    async def store_together(
        self, call: Call, files: list[Any], request: list[Any], repeated: bool = False
    ) -> bool | dict[str, Any]:
        """Atomically write several small files in one directory.

        ``files`` is ``[[path, type, options, size], ...]``, and the call's data holds their concatenated contents.
        Returns False if nothing was written, in which case the client writes them individually. For ``request``,
        ``repeated`` and ``log`` in the reply, see :meth:`store`.
        """
        small_files = SmallFile.all_from_wire(files, memoryview(call.data))
        client_request = ClientRequest.from_wire(request, repeated)
        if not await write_file_batch(self.writer_context, small_files, client_request):
            return False
        self.counts["writes"] += len(small_files)
        self.counts["written_bytes"] += len(call.data)
        return True if client_request.better is None else {"log": client_request.better}

    @remote
    async def store_each(
        self, call: Call, first: str, files: list[Any], request: list[Any], repeated: bool
    ) -> Mapping[str, object]:
        """Write the files of concurrent calls like :meth:`store_together`, and return their ``headers``.

        ``first`` is the path of the first file, by which the request is queued. After a definite error, nothing was
        written.
        """
        small_files = SmallFile.all_from_wire(files, memoryview(call.data))
        change = EntryChange(self.tree, first, request, repeated)
        assert change.request is not None, "the request has an id"
        batch = BatchWrite(self.writer_context, change.request)
        write = batch.find_written if await change.has_committed("a batch of writes") else batch.write
        headers = await write(small_files)
        self.counts["writes"] += len(small_files)
        self.counts["written_bytes"] += len(call.data)
        return change.reply({"headers": [header.to_wire() for header in headers]})

    @_remote_with_hints
    async def receive(
        self,
        call: Call,
        path: str,
        type: str,
        options: dict[str, Any] | None,
        place: list[Any] | None,
        request: list[Any],
        repeated: bool = False,
    ) -> str:
        """Start an upload like :meth:`begin`, but one that can safely be retried on another node (:meth:`store`)."""
        client_request = ClientRequest.from_wire(request, repeated)
        return self.sessions.begin(self._writer(path, type, options, place, client_request))

    def _writer(
        self,
        path: str,
        type_: str,
        options: dict[str, Any] | None,
        place: list[Any] | None,
        request: ClientRequest | None = None,
    ) -> Writer:
        if place is not None and len(place) != 2:
            raise BadRequest(
                f"place = {place!r:.50}: expected [offset, whether to truncate], or null for the whole file"
            )
        position = _place(*place) if place is not None else None
        return self.writer(path, type_, *parse(options), place=position, request=request)

    @_remote_with_hints
    async def begin(
        self,
        call: Call,
        path: str,
        type: str = "",
        options: dict[str, Any] | None = None,
        place: list[Any] | None = None,
    ) -> str:
        """Start an upload session for a file that is too large for one message, and return the session's ID.

        The ID is valid only on this node. If ``place`` is null, the upload replaces the whole file. Otherwise it is
        ``[offset, cut]``, as in :meth:`patch`: the data is written at byte ``offset`` (null appends), and if ``cut`` is
        true, the file is truncated after it.
        """
        return self.sessions.begin(self._writer(path, type, options, place))

    @_remote_with_hints
    async def append(self, call: Call, upload: str, offset: int) -> int:
        """Append the call's data to an upload whose current size is ``offset``, and return its new size."""
        return await self.sessions.append(upload, offset, call.data)

    @_remote_with_hints
    async def commit(self, call: Call, upload: str) -> FileHeader:
        """Finish an upload, which atomically gives the file the uploaded content, and return its metadata
        (:class:`Header`).
        """
        header = await self.sessions.commit(upload)
        self.counts["writes"] += 1
        self.counts["written_bytes"] += header.size
        return header.to_wire()

    @remote
    async def abort(self, call: Call, upload: str) -> None:
        """Cancel an upload and discard its data."""
        await self.sessions.abort(upload)

    @_remote_with_hints
    async def read(
        self, call: Call, path: str, offset: int = 0, size: int = -1, version: int = 0, local: bool = False
    ) -> Reply:
        """Read ``size`` bytes of a file at ``offset`` (-1 reads to the end), at most 4 MiB per call.

        The reply has the file's metadata as its value and the bytes as its data. ``version`` selects a version of the
        file and raises ``Conflict`` if it is not kept; 0 selects the newest.
        """
        if offset < 0 or size < -1 or version < 0:
            raise BadRequest(
                f"offset = {offset}, size = {size}, version = {version}: none may be negative, except -1 as size"
            )
        size = READ_SIZE_BYTES_MAX if size == -1 else min(size, READ_SIZE_BYTES_MAX)
        header, data = await (
            self.read_local(path, offset, size) if local else self.read_file(path, offset, size, version)
        )
        self.counts["reads"] += 1
        self.counts["read_bytes"] += len(data)
        return Reply(header.to_read_reply(), data)

    @remote
    async def read_chunks(self, call: Call, parts: list[Any]) -> Reply:
        """Read the chunk ranges ``[[chunk, its size, from, to], ...]`` and return them concatenated, up to 4 MiB.

        This serves clients that already have the metadata (:class:`Header`) of a large file. The reply's value is False
        if a chunk is unavailable, perhaps because the file was replaced. The client should then read the file by its
        path.
        """
        if not isinstance(parts, list) or not 1 <= len(parts) <= KEYS_MAX:
            raise BadRequest(f"parts: expected a list of 1 to {KEYS_MAX}")
        wanted = [_part(part) for part in parts]
        if sum(high - low for _, low, high in wanted) > READ_SIZE_BYTES_MAX:
            raise BadRequest(f"the parts may have at most {READ_SIZE_BYTES_MAX} bytes together")
        try:
            data = await self.read_parts(wanted)
        except Unavailable, Corrupt:
            return Reply(False)
        self.counts["read_bytes"] += len(data)
        return Reply(True, data)

    @remote
    async def owners(self, call: Call, chunks: list[str]) -> list[list[str]]:
        """Return the owners of each chunk. A client saves a network hop by reading from one of them."""
        if not isinstance(chunks, list) or len(chunks) > KEYS_MAX:
            raise BadRequest(f"chunks: expected a list of at most {KEYS_MAX}")
        return [[*owners_of(self._cls.view, checked_key(key))] for key in chunks]

    @remote
    async def read_together(self, call: Call, folder: str, names: list[str]) -> Reply:
        """Read several small files of one directory in one call.

        The reply's value is ``[header | null, ...]`` in the order of ``names``, and its data holds the concatenated
        contents. Null means that the client must read this name individually: it may be missing, a directory, or too
        large for this reply.
        """
        if not isinstance(names, list) or not 1 <= len(names) <= FILES_READ_MAX or not all(map(_is_text, names)):
            raise BadRequest(f"names: expected a list of 1 to {FILES_READ_MAX} names")
        files = await self.read_files(folder, names)
        self.counts["reads"] += sum(file is not None for file in files)
        data = b"".join(file[1] for file in files if file is not None)
        self.counts["read_bytes"] += len(data)
        return Reply([None if file is None else file[0].to_read_reply() for file in files], data)

    @_remote_with_hints
    async def header(self, call: Call, path: str, local: bool = False) -> FileHeader:
        """Return the metadata (:class:`Header`) of a file or directory. Raises ``NotFound`` or ``NotADirectory``."""
        return (await (self.find_local(path) if local else self.tree.find(path))).to_wire()

    @remote
    async def exists(self, call: Call, path: str) -> bool:
        """Return whether a file or directory exists at ``path``."""
        try:
            await self.tree.find(path)
        except NotFound, NotADirectory:
            return False
        return True

    @remote
    async def mkdir(
        self,
        call: Call,
        path: str,
        exist_ok: bool = True,
        options: dict[str, Any] | None = None,
        request: list[Any] | None = None,
        repeated: bool = False,
    ) -> FileHeader:
        """Create a directory and its missing parents, and return its metadata (:class:`Header`).

        For ``request`` and ``repeated``, see :meth:`store`.
        """
        attributes, condition = parse(options)
        client_request = None if request is None else ClientRequest.from_wire(request, repeated)
        if client_request is not None:
            client_request.log = self._transactions.logs.deciding(client_request.client, self.tree.parts(path))
        try:
            header = await self.tree.mkdir(
                path,
                exist_ok=exist_ok,
                attributes=Attributes.from_wire(attributes),
                condition=condition,
                request=client_request,
            )
        except AlreadyExists:
            if client_request is None or not client_request.committed:
                raise
            return (await header_of_new_directory(self.tree, path)).to_wire()  # An earlier attempt has made it.
        has_committed = client_request is not None and client_request.committed
        if not has_committed and header.path != ROOT and header.attributes.changed(attributes) != header.attributes:
            header = await self.describe(path, "", attributes, request=client_request)
        return header.to_wire()

    @remote
    async def mkdir_together(
        self, call: Call, folders: list[Any], request: list[Any] | None = None, repeated: bool = False
    ) -> list[bool]:
        """Create the directories ``[[path, options], ...]`` and their missing parents in one transaction.

        Returns whether each now exists with the requested attributes; the client must create the others individually.
        For ``request`` and ``repeated``, see :meth:`store`.
        """
        if not isinstance(folders, list) or not 1 <= len(folders) <= MADE_TOGETHER:
            raise BadRequest(f"folders: expected a list of 1 to {MADE_TOGETHER}")
        wanted: list[tuple[str, dict[str, Any]]] = []
        for folder in folders:
            match folder:
                case [str(path), dict(options)]:
                    attributes, condition = parse(options)
                    if condition is not ALWAYS:
                        raise BadRequest("a batch does not support conditions; create this directory separately")
                    wanted.append((path, attributes))
                case _:
                    raise BadRequest(f"{folder!r:.100}: expected [path, options]")
        client_request = None if request is None else ClientRequest.from_wire(request, repeated)
        headers = await self.tree.mkdir_all(
            {path: Attributes.from_wire(requested) for path, requested in wanted}, client_request
        )
        return [
            path in headers and headers[path].attributes.changed(requested) == headers[path].attributes
            for path, requested in wanted
        ]

    @_remote_with_hints
    async def list(self, call: Call, path: str, start: str = "", limit: int = LIST_LIMIT_MAX) -> dict[str, Any]:
        """Return one page of a directory listing.

        ``children`` gives the name, directory, type, size, version and mtime_ms of each entry, sorted by name.
        ``next_start`` is the ``start`` of the next page, or None on the last page. See also :meth:`unchanged`.
        """
        page = await self.tree.children(path, start, limit)
        children = [child.to_child() for child in page.children]
        return {"children": children, "next_start": page.next_start, "indices": page.indices}

    @remote
    async def list_together(self, call: Call, places: Any) -> dict[str, Any]:
        """List several directories recursively in a batch; see
        :func:`gostore.store.fs.ops.batch_listing.list_together`.
        """
        if (
            not isinstance(places, builtins.list)
            or not 1 <= len(places) <= FOLDERS_MAX
            or not all(map(is_pending_listing, places))
        ):
            raise BadRequest(f"places: expected a list of 1 to {FOLDERS_MAX} arrays of path, id and first name")
        return await list_together(self.tree, [PendingListing(*directory) for directory in places])

    @remote
    async def unchanged(self, call: Call, indices: dict[str, int]) -> bool:
        """Return whether no entry of these directories has changed since :meth:`list_together` gave these indices."""
        return await is_unchanged(self.tree, indices)

    @remote
    async def pause_writers(self, call: Call, hold_s: float) -> None:
        """Make new changes of entries wait for the next ``hold_s`` seconds, so that :meth:`unchanged` can succeed."""
        await pause_writers(self.tree, hold_s)

    @_remote_with_hints
    async def delete(
        self,
        call: Call,
        path: str,
        recursive: bool = False,
        options: dict[str, Any] | None = None,
        request: builtins.list[Any] | None = None,
        repeated: bool = False,
    ) -> Mapping[str, object]:
        """Delete a file or directory, and return the number of ``entries`` removed.

        Raises ``NotEmpty``, without removing anything, for a non-empty directory unless ``recursive`` is set. With a
        ``request``, this deletes only a part of a large directory. The reply then has the key ``remaining``.
        """
        change = EntryChange(self.tree, path, request, repeated)
        if await change.has_committed("the deletion"):
            removed = RemovalProgress(await change.count_removed() if recursive else 1, is_partial=recursive)
        else:
            condition = parse(options)[1]
            removed = await self.remove(path, recursive=recursive, condition=condition, request=change.request)
        remaining = {"remaining": True} if removed.is_partial else {}
        return change.reply({"entries": removed.entries, **remaining})

    @_remote_with_hints
    async def rename(
        self,
        call: Call,
        path: str,
        target: str,
        overwrite: bool = False,
        options: dict[str, Any] | None = None,
        request: builtins.list[Any] | None = None,
        repeated: bool = False,
    ) -> Mapping[str, object]:
        """Rename a file or directory atomically, and return its metadata (:class:`Header`).

        ``overwrite`` allows replacing a file.
        """
        move = partial(self.move, path, target, overwrite=overwrite, condition=parse(options)[1])
        return await EntryChange(self.tree, target, request, repeated).run("the move", move)

    @remote
    async def rename_each(
        self, call: Call, first: str, pairs: builtins.list[builtins.list[str]], overwrite: bool,
        request: builtins.list[Any], repeated: bool,
    ) -> Mapping[str, object]:  # fmt: skip
        """Move files of one directory, given as ``[[path, target], ...]``, to one directory, like :meth:`store_each`.

        ``first`` is the first target.
        """
        _check_pairs(pairs)
        change = EntryChange(self.tree, first, request, repeated)
        assert change.request is not None, "the request has an id"
        if await change.has_committed("a batch of moves"):
            headers = await gather_bounded([partial(change.committed_header, target) for _, target in pairs])
        else:
            headers = await move_together(self.writer_context, pairs, overwrite, change.request)
        return change.reply({"headers": [header.to_wire() for header in headers]})

    @remote
    async def duplicate_together(
        self, call: Call, folder: str, pairs: builtins.list[builtins.list[str]], overwrite: bool,
        request: builtins.list[Any], repeated: bool = False,
    ) -> bool | dict[str, Any]:  # fmt: skip
        """Atomically copy files of one directory, given as ``[[name, target path], ...]``, to one directory.

        The reply is that of :meth:`store_together`, with ``file_ids`` (see :class:`ClientRequest`).
        """
        _check_pairs(pairs)
        client_request = ClientRequest.from_wire(request, repeated)
        if not await copy_together(self.writer_context, folder, pairs, overwrite, client_request):
            return False
        return {"log": client_request.better, "file_ids": [] if repeated else client_request.file_ids}

    @_remote_with_hints
    async def duplicate(
        self,
        call: Call,
        path: str,
        target: str,
        recursive: bool = False,
        overwrite: bool = False,
        request: builtins.list[Any] | None = None,
        repeated: bool = False,
    ) -> Mapping[str, object]:
        """Copy a file or directory tree without copying chunk data, and return the metadata (:class:`Header`) of the
        copy.

        With a ``request``, this copies a directory without its entries. The reply then has the key ``remaining``.
        With ``recursive``, it has ``file_ids`` (see :class:`ClientRequest`).
        """
        copy = partial(self.copy, path, target, recursive=recursive, overwrite=overwrite)
        header = await EntryChange(self.tree, target, request, repeated).run("the copy", copy, names_files=recursive)
        return {**header, "remaining": True} if request is not None and header["directory"] else header

    @_remote_with_hints
    async def update(
        self,
        call: Call,
        path: str,
        type: str = "",
        options: dict[str, Any] | None = None,
        request: builtins.list[Any] | None = None,
        repeated: bool = False,
    ) -> Mapping[str, object]:
        """Update the MIME type (unless it is empty) and the attributes in ``options`` of a file or directory, and
        return its new metadata.
        """
        describe = partial(self.describe, path, type, *parse(options))
        return await EntryChange(self.tree, path, request, repeated).run("the update", describe)

    @remote
    async def replicate(
        self, call: Call, path: str, type: str, options: dict[str, Any], request: builtins.list[Any], repeated: bool
    ) -> Mapping[str, object]:
        """Like :meth:`update`, with a number of copies. It may take long, so no other request waits for it."""
        # Each step gets the usual timeout. With this call's deadline, it would wait an hour for a failed shard.
        current_call.set(None)
        describe = partial(self.describe, path, type, *parse(options))
        return await EntryChange(self.tree, path, request, repeated).run("the update", describe, names_files=True)

    @remote
    async def replicate_progress(self, call: Call, path: str) -> float:
        """Return how far this node is with changing a file's number of copies, from 0 to 1."""
        return max((change.progress for change in self._replica_changes if change.path == path), default=0.0)

    @remote
    async def allow_replicas(self, call: Call) -> None:
        """Return if files may have their own number of copies. Raises ``NotSupported`` if a member cannot read them."""
        await self._cls.allow_file_replicas()

    @_remote_with_hints
    async def disk_usage(self, call: Call, path: str) -> int:
        """Return the physical size of a file or directory tree; see :meth:`physical_size`."""
        return await self.physical_size(path)

    @remote
    async def copies_wanted(self, call: Call) -> builtins.list[int]:
        """Return the copies that content should have without a number of its own, and with each number from 1 on."""
        view = self._cls.view
        return [view.copies_wanted, *map(view.copies_possible, range(1, REPLICAS_MAX + 1))]

    @_remote_with_hints
    async def versions(self, call: Call, path: str) -> builtins.list[FileHeader]:
        """Return the metadata (:class:`Header`) of all retained versions of a file, newest first."""
        header = await self.find_file(path)
        return [version.to_wire() for version in (header, *header.past)]

    @_remote_with_hints
    async def revert(
        self, call: Call, path: str, version: int, request: builtins.list[Any] | None = None, repeated: bool = False
    ) -> Mapping[str, object]:
        """Restore a previous version of a file as its newest version, and return the file's new metadata."""
        restore = partial(self.restore, path, version)
        return await EntryChange(self.tree, path, request, repeated).run("the restoration", restore)

    @_remote_with_hints
    async def forget(
        self, call: Call, path: str, keep: int = 0, request: builtins.list[Any] | None = None, repeated: bool = False
    ) -> int:
        """Delete all but the newest ``keep`` previous versions of a file, and return the number deleted."""
        change = EntryChange(self.tree, path, request, repeated)
        if await change.has_committed("the pruning"):
            return len((await change.committed_header(before=True)).past[keep:])
        return await self.prune(path, keep, request=change.request)

    @remote
    async def scrub(self, call: Call, start: str = "") -> dict[str, Any]:
        """Verify one page of this node's chunks, and schedule corrupt ones for repair.

        ``next_start`` in the reply is where to continue, or empty after the last page.
        """
        return asdict(await self.scrubber.verify(start))

    @remote
    async def lost(
        self, call: Call, away: bool = False, without: builtins.list[str] | None = None
    ) -> builtins.list[LostFileReport]:
        """List the files that need a chunk of which no node has an intact copy.

        Nodes detect corruption only when they read a chunk: see :meth:`scrub`.

        With ``away``, this reads the metadata of all files and also lists files whose chunks may exist only on offline
        members, or on those in ``without``.
        """
        files = await self.chunk_census.lost_files(away=away, without=without or ())
        return [file.to_wire() for file in files[:LOST_MAX]]

    @remote
    async def spares(self, call: Call, name: str, incarnation: int) -> bool:
        """Return whether this node's repair has made up for an offline member; see :meth:`.Repair.has_replaced`."""
        return self.repair.has_replaced(name, incarnation)

    @remote
    async def hurry(self, call: Call, for_s: float) -> None:
        """Start a deferred garbage collection now, and defer no other during the next ``for_s`` seconds."""
        self.collector.pause.hurry(for_s)

    @remote
    async def take_turn(self, call: Call, path: str, ticket: builtins.list[Any], has_lost: bool) -> bool:
        """Queue a change of a contended file, and return whether it has the turn; see :meth:`.TurnArbiter.wait`."""
        return await self._arbiter.wait(path, Ticket.from_wire(ticket), has_lost)

    @remote
    async def end_turn(self, call: Call, path: str, ticket: builtins.list[Any]) -> None:
        """End a change's turn, or its wait for one."""
        self._arbiter.leave(path, Ticket.from_wire(ticket))

    @remote
    async def contended(self, call: Call, path: str) -> None:
        """Make this node's changes of a file queue at the caller for a while."""
        self._turns.note_contention(path, call.source)

    @remote
    async def recount(self, call: Call) -> None:
        """Tell the node that takes the census that new chunks may lack copies; see :meth:`.Census.recount`."""
        self.chunk_census.recount()

    @_remote_with_hints
    async def flush(self, call: Call, path: str = "/") -> int:
        """Start creating the missing chunk replicas below ``path``, and return how many were missing."""
        return await self.complete(path)

    @_remote_with_hints
    async def stat(self, call: Call, path: str) -> FileStat:
        """Return the metadata (:class:`Header`) of a file or directory, with its storage locations under ``place``
        (:meth:`locate`).
        """
        header = await self.tree.find(path)
        usual: FileAttributes = {} if header.is_directory else {"replicas": self._cls.view.rings[GLOBAL_RING].replicas}
        return {**usual, **header.to_wire(), "place": await self.locate(path)}

    @remote
    async def collect(self, call: Call) -> CollectionReport:
        """Garbage-collect the unreferenced chunks on all nodes, and return a summary."""
        for _ in range(COLLECT_ATTEMPTS_MAX - 1):
            with suppress(Fenced):  # The view has changed, as it does soon after a crash. No chunk was removed.
                return (await self.collector.collect()).to_wire()
        return (await self.collector.collect()).to_wire()

    @remote
    async def references(self, call: Call, keys: builtins.list[str]) -> Any:
        """Return which of these chunks or intents each local replica names; see :meth:`.ReplicaSurvey.answer`."""
        if self.collector.survey is None:
            raise BadRequest("this node's replication policy is linearizable, so its replicas need no survey")
        return await self.collector.survey.answer(keys)

    @remote
    async def doubt(self, call: Call) -> str:
        """Return the reason why listings may now be incomplete, or an empty string."""
        return await self.listing_doubt()

    @remote
    async def check(self, call: Call, partial: bool = False) -> FsCheckReply:
        """Check the consistency of the file system; see :meth:`gostore.store.fs.maintenance.gc.Collector.check`."""
        if not partial or self._shards is None:
            await self.require_headers()
            return await self.collector.check()
        shards = await self._shards.all_shards()
        skipped = [shard["shard"] for shard in shards if shard["primary"] is None]
        try:
            return {**await self.collector.check(skipped), "skipped_shards": skipped}
        except NotFound:
            raise Unavailable(f"no files are known while the shards {skipped} are down; see `gostore status`") from None


def _check_pairs(pairs: list[Any]) -> None:
    is_pair = [type(pair) is list and [*map(type, pair)] == [str, str] for pair in pairs]
    if not 1 <= len(pairs) <= FILES_READ_MAX or not all(is_pair):
        raise BadRequest(f"pairs: expected a list of 1 to {FILES_READ_MAX} pairs [source, target path]")


def _is_text(value: Any) -> bool:
    return isinstance(value, str)


def _part(part: Any) -> tuple[Chunk, int, int]:
    match part:
        case [key, int(size), int(low), int(high)] if 0 <= low < high <= size:
            return Chunk(checked_key(key), size), low, high
    raise BadRequest(f"{part!r:.100}: expected [chunk, its size, from, to]")


def _place(offset: Any, cut: Any) -> WritePosition:
    if offset is not None and (type(offset) is not int or offset < 0):
        raise BadRequest(f"offset must be at least 0, or null for the end of the file, got {offset!r:.50}")
    return WritePosition(offset, bool(cut))
