"""Uploads file content to the cluster: in one request, streamed in blocks, or batched with other small files.

Each write has a unique request id, so a client can retry it at other nodes and it still takes effect at most once.
"""

from __future__ import annotations

import asyncio
from collections import OrderedDict
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, BinaryIO, Final, NamedTuple, cast

from gostore.common import retry_hints
from gostore.common.errors import (
    GoStoreError,
    NotFound,
    Timeout,
    Unavailable,
    Unreachable,
)
from gostore.store.api import file_name_encoding, mtime
from gostore.store.api.chunk_keys import check_replicas
from gostore.store.api.mime_types import LINK_TYPE
from gostore.store.api.results.files import FileHeader
from gostore.store.client.caller_thread import run_source
from gostore.store.client.connection import Connection
from gostore.store.client.operations import observed
from gostore.store.client.retries import IF_FAILED, Numbering, Request
from gostore.store.client.transfer.batch_write import SmallFile
from gostore.store.client.transfer.shared_requests import BatchFormat, SharedRequests
from gostore.store.client.transfer.upload_sources import (
    PIECE_SIZE_BYTES,
    known_rest,
    position_of,
    read_piece,
    refuse_if_at_end,
)
from gostore.store.comm import Reply
from gostore.store.comm.admission import lane_of
from gostore.store.comm.call_constants import PATIENCE_S, UNIT_BYTES
from gostore.store.comm.call_table import HEAVY
from gostore.store.comm.flow_control import UNANSWERED, Turn

UPLOAD_ATTEMPTS_MAX: Final = 4
"""The maximum number of nodes at which an upload is attempted, when nodes fail during it."""

PIECE_S: Final = 6.0
"""The shortest allowance for a block of an upload, in seconds. A node sizes its batches to take this long."""

ROUTED_SIZE_BYTES_MAX: Final = 128 * 1024
"""The largest write that goes to its directory's leader. Larger ones gain more from sharing all nodes' links."""

CHECKED_FROM_BYTES: Final = 64 * 1024 * 1024
"""The size from which a node is asked in advance whether a file fits. Every cluster accepts a smaller one."""

LOGS_MAX: Final = 4096
"""The maximum number of directories for which a client caches the log that commits their writes."""


def stored_path(path: str) -> str:
    """Return a path in the escaped form in which the cluster stores it. See
    :mod:`gostore.store.api.file_name_encoding`.
    """
    return file_name_encoding.from_text(path) if isinstance(path, str) else path


def write_options(**given: Any) -> dict[str, Any]:
    """Return the options of a file write in the form that the remote functions take, omitting those that are None or
    empty.
    """
    if mtime.NEAR in given:
        given |= mtime.pack(given.pop(mtime.NEAR))
    return {name: value for name, value in given.items() if value is not None and value != ""}


class _FileWrite(NamedTuple):
    """The arguments of one request to write a file.

    ``place`` is ``[offset, truncate]`` for a partial write, or None to replace the whole file.
    """

    path: str
    type: str
    options: dict[str, Any]
    place: list[Any] | None
    request: list[Any]


def _join_writes(writes: list[Request]) -> Request:
    files = [[*write.args[:3], len(write.data)] for write in writes]
    return Request("fs", "store_each", (writes[0].args[0], files), b"".join(write.data for write in writes))


def _join_moves(moves: list[Request]) -> Request:
    _, target, overwrite, _ = moves[0].args
    return Request("fs", "rename_each", (target, [move.args[:2] for move in moves], overwrite))


def _split_headers(reply: Reply) -> list[Reply]:
    """Return the reply that each call of a batch would have got alone: its header, perhaps with the hint ``log``."""
    headers = reply.value.pop("headers")
    return [Reply(header | reply.value) for header in headers]


class FileWriter:
    """Uploads the content of files to the cluster, failing over between nodes."""

    def __init__(self, connection: Callable[[], Connection]) -> None:
        self._connection = connection
        self._large_writes = 0  # those in flight that are sent in one request
        self._logs: OrderedDict[str, int] = OrderedDict()
        """The log that commits the writes in each directory, where a node has named another than the path implies."""
        self._allows_replicas = False
        self._writes = SharedRequests(BatchFormat(_join_writes, _split_headers))
        self._moves = SharedRequests(BatchFormat(_join_moves, _split_headers))

    async def require_replicas(self, replicas: int | None) -> None:
        """Raise ``BadRequest`` or ``NotSupported`` if a number of copies is given that a file cannot have."""
        if replicas is None:
            return
        check_replicas(replicas)
        if not self._allows_replicas:
            await self._connection().call("fs", "allow_replicas")
            self._allows_replicas = True

    def _log_suffix(self, path: object) -> str:
        """Return the suffix of a request id. It names the replicated log that deduplicates the attempts, if known."""
        directory = path.rpartition("/")[0] if isinstance(path, str) else ""  # A node rejects any other path.
        return f"@{self._logs.get(directory, '')}"

    async def change(self, path: str, function: str, *args: Any, via: str | None = None, tree_s: float = 0.0) -> Any:
        """Send a mutation of the directory entry at ``path``, and return its result. See :class:`.Numbering`."""
        return await self.send_change(path, self.new_change(path, function, args, via, tree_s))

    def new_change(self, path: str, function: str, args: tuple[Any, ...], via: str | None, tree_s: float) -> Request:
        numbering = Numbering(self._connection().file_requests, self._log_suffix(path), tree_s)
        return Request("fs", function, args, via=via, near=path, numbering=numbering)

    async def send_change(self, path: str, request: Request) -> Any:
        reply = await self._connection().send(request)
        if isinstance(reply.value, dict):
            self._learn(path, reply.value)
        return reply.value

    async def move(self, path: str, target: str, overwrite: bool, options: dict[str, Any]) -> FileHeader:
        """Move an entry, and return its header. Concurrent moves without conditions share requests."""
        connection = self._connection()
        request = self.new_change(target, "rename", (path, target, overwrite, options), None, 0.0)
        if options:
            reply = await connection.send(request)
        else:
            reply = await self._moves.send(connection, request, path, target, variant=bool(overwrite))
        self._learn(target, reply.value)
        header: FileHeader = reply.value
        return header

    def _learn(self, path: str, reply: dict[str, Any]) -> None:
        """Remove the ``log`` hint from a write's reply, and cache it for later writes in the same directory.

        The hint names the replicated log that commits writes in that directory most cheaply.
        """
        log = reply.pop("log", None)
        if log is not None:
            self._logs[path.rpartition("/")[0]] = log
            if len(self._logs) > LOGS_MAX:
                self._logs.popitem(last=False)

    async def write(
        self,
        path: str,
        source: BinaryIO,
        type_: str,
        options: dict[str, Any],
        place: list[Any] | None,
        via: str | None,
        progress: Callable[[int], None] = lambda size: None,
    ) -> FileHeader:
        """Write a whole file, or the part given by ``place`` (``[offset, truncate]``), and return its new metadata.

        Small content is sent in one request, and larger content is streamed. The write has a unique request id, so it
        takes effect at most once even if it is retried at other nodes.
        """
        await self.require_replicas(options.get("replicas"))
        first = await read_piece(source)
        # An append from the end of a read-only file is how a program copies the tail of a log that has not grown.
        if not first and (place is None or getattr(source, "writable", bool)()):
            await refuse_if_at_end(source, path)
        rest = await read_piece(source, 1) if len(first) == PIECE_SIZE_BYTES else b""
        connection = self._connection()
        if len(first) <= ROUTED_SIZE_BYTES_MAX and not rest:
            request = self.new_change(path, "store", (path, type_, options, place), via, 0.0)
            request.data = first
            is_plain = place is None and options.keys().isdisjoint(("if_match", "if_none_match"))
            reply = await (self._writes.send(connection, request, path) if is_plain else connection.send(request))
        else:
            with connection.file_requests.pending() as (client, *numbers):
                write = _FileWrite(path, type_, options, place, [client + self._log_suffix(path), *numbers])
                if rest:
                    return await self._upload(connection, write, source, first + rest, via, progress)
                send = partial(connection.call, "fs", "store", *write, data=first, via=via)
                has_choice = via is None and len(connection.members) > 1
                reply = await (self._store_large(connection, send) if has_choice else send())
        self._learn(path, reply.value)
        progress(len(first))
        header: FileHeader = reply.value
        return header

    @observed("fs.write_together", is_read=False)
    async def write_together(self, files: Sequence[SmallFile], replicas: int | None = None) -> bool:
        """Write small files of one directory in one batch. Return False if none was written; write them singly then.

        Like a streamed upload, the request waits as long as its node replies to pings, and then fails over to another.
        ``replicas`` is the number of copies of each file that is not a link, and has no number among its attributes.
        """
        described = []
        for file in files:
            options = write_options(**{"replicas": None if file.type == LINK_TYPE else replicas} | file.attributes)
            await self.require_replicas(options.get("replicas"))
            described.append([stored_path(file.path), file.type, options, len(file.data)])
        data = b"".join(file.data for file in files)
        return await self._send_batch(stored_path(files[0].path), "store_together", (described,), data) is not False

    @observed("fs.copy_together", is_read=False)
    async def copy_together(self, pairs: Sequence[tuple[str, str]], *, overwrite: bool) -> list[str] | None:
        """Copy files from one directory to one directory, given by their paths and targets, like a batch of writes.

        Returns the ID of each source, which is empty if the node cannot tell, or None if nothing was copied.
        """
        named = [[stored_path(path).rpartition("/")[2], stored_path(target)] for path, target in pairs]
        folder = stored_path(pairs[0][0]).rpartition("/")[0] or "/"
        reply = await self._send_batch(named[0][1], "duplicate_together", (folder, named, overwrite))
        if reply is False:
            return None
        return (reply is not True and reply.get("file_ids")) or [""] * len(pairs)

    async def _send_batch(self, path: str, function: str, args: tuple[Any, ...], data: bytes = b"") -> Any:
        """Send a request that writes ``path`` and other files of its directory. Return False if none was written."""
        connection = self._connection()
        request = Request("fs", function, args, data, lane=lane_of([path]))
        request.numbering = Numbering(connection.file_requests, self._log_suffix(path))
        request.near = path if len(data) <= ROUTED_SIZE_BYTES_MAX else None
        try:
            reply = await connection.send(request)
        except UNANSWERED as error:
            if error.definite:
                return False
            raise
        if isinstance(reply.value, dict):
            self._learn(path, reply.value)
        return reply.value

    async def _store_large(self, connection: Connection, send: Callable[..., Awaitable[Reply]]) -> Reply:
        """Send a write that a slow link may hold up. Like a streamed upload, it leaves a late node once."""
        self._large_writes += 1
        try:
            if self._large_writes > 1:  # Concurrent writes slow each other down, and repeating them would add to that.
                return await send()
            node = connection._order()[0]
            allowance_s = min(PIECE_S + connection.allowances.allowance_s("store"), connection.timeout_s / 2)
            try:
                return await send(first=node, timeout_s=allowance_s)
            except UNANSWERED as error:
                if not isinstance(error, Timeout) or connection.is_avoided(node):
                    return await send(after=error, timeout_s=connection.timeout_s - allowance_s)
                connection.mark_slow(node)
                return await send(after=error)  # with the whole timeout, as every link may be this slow
        finally:
            self._large_writes -= 1

    async def _upload(
        self,
        connection: Connection,
        write: _FileWrite,
        source: BinaryIO,
        read: bytes,
        via: str | None,
        progress: Callable[[int], None],
    ) -> FileHeader:
        """Stream the content to one node and commit it. If that node fails, restart the upload at another."""
        start = await position_of(source) - len(read)  # negative if the source cannot be rewound
        await self._check_size(connection, write, len(read) + known_rest(source), via)
        indefinite_error: GoStoreError | None = None
        reported = 0

        def report(sent: int) -> None:
            """Report each byte once, even if the upload has started again."""
            nonlocal reported
            if sent > reported:
                progress(sent - reported)
                reported = sent

        for attempt in range(1, UPLOAD_ATTEMPTS_MAX + 1):
            last = attempt == UPLOAD_ATTEMPTS_MAX or start < 0
            # Only the first node is left for being late. If the second is slow too, the cause lies elsewhere.
            may_leave = attempt == 1 and not last and via is None and len(connection.members) > 1
            node, upload = await self._begin(connection, write, via, repeated=indefinite_error is not None)
            try:
                await self._send_pieces(connection, node, upload, source, read, may_leave, report)
            except (*UNANSWERED, NotFound) as error:
                connection.mark_slow(node)
                if last:
                    raise indefinite_error or _not_written(write, error) from error
            else:
                try:
                    return cast(FileHeader, await _ask_uploader(connection, node, "commit", upload))
                except UNANSWERED as error:
                    if not error.definite:
                        indefinite_error = type(error)(f"{write.path} may be written: {error.message}", definite=False)
                        connection.mark_slow(node)
                    if last:
                        raise indefinite_error or error from None
            await run_source(partial(source.seek, start))
            read = b""
        raise AssertionError("UPLOAD_ATTEMPTS_MAX is at least 1")

    async def _check_size(self, connection: Connection, write: _FileWrite, size: int, via: str | None) -> None:
        """Raise ``TooLarge`` before any content is sent, if ``size`` bytes cannot fit into a file.

        The limit depends on the nodes' settings. Every release applies it to the offset at which an upload is opened.
        """
        if size >= CHECKED_FROM_BYTES:
            offset = write.place[0] if write.place else None
            at_end = write._replace(place=[(offset or 0) + size, False])
            node, upload = await self._begin(connection, at_end, via, repeated=False)
            await _abort(connection, node, upload)

    async def _begin(
        self, connection: Connection, write: _FileWrite, via: str | None, *, repeated: bool
    ) -> tuple[str, str]:
        """Open an upload at some node, and return that node and the upload's id.

        No content has been sent yet, so any node will do. If a node has too many uploads, the call backs off and
        retries.
        """
        request = Request("fs", "receive", (*write, repeated), via=via)
        try:
            reply = await connection.send(request)
        except UNANSWERED as error:
            if repeated:
                raise Timeout(f"{error.message} (an earlier attempt may have written {write.path})") from error
            raise _not_written(write, error) from error
        return request.node, reply.value

    async def _send_pieces(
        self,
        connection: Connection,
        node: str,
        upload: str,
        source: BinaryIO,
        read: bytes,
        may_leave: bool,
        report: Callable[[int], None],
    ) -> None:
        size = 0
        now = asyncio.get_running_loop().time
        opened_s = now()

        async def add(piece: bytes = b"") -> None:
            """Send the next block of the file's content to the node. An empty block only keeps the upload alive."""
            nonlocal size
            began_s = now()
            # Nothing is committed yet, so a late node can be left. That wastes the time spent so far, which is added.
            allowance_s = max(PIECE_S, connection.allowances.allowance_s("append")) + began_s - opened_s
            timeout_s = min(allowance_s, connection.timeout_s) if may_leave else None
            size = await _ask_uploader(connection, node, "append", upload, size, data=piece, timeout_s=timeout_s)
            connection.allowances.record("append", now() - began_s)
            report(size)

        try:
            piece = read or await read_piece(source, idle=add)
            while piece:
                # Uploads have a lane of their own, so that they do not expire behind the small files of a directory.
                cost = HEAVY + len(piece) // UNIT_BYTES
                async with Turn(connection.window, node, "append", cost, connection.timeout_s):
                    await add(piece)
                # Do not read again after a short block: a terminal would need a second end-of-file.
                piece = await read_piece(source, idle=add) if len(piece) >= PIECE_SIZE_BYTES else b""
        except BaseException as error:  # A cancellation must abort the upload too. Every error is raised again.
            is_silent = isinstance(error, Timeout | Unreachable) and retry_hints.UNSENT not in error.details
            if not is_silent:  # A silent node aborts the upload when its lease expires.
                await asyncio.shield(_abort(connection, node, upload))
            raise


async def _ask_uploader(
    connection: Connection, node: str, function: str, *args: Any, data: bytes = b"", timeout_s: float | None = None
) -> Any:
    """Call the node that holds an upload. The call ends early if that node is gone or cut off."""
    patience_s = connection.allowances.allowance_s(function, size_bytes=len(data))
    call = partial(connection.call_node, data=data, timeout_s=timeout_s, patience_s=patience_s, leave=IF_FAILED)
    return (await call(node, "fs", function, *args)).value


async def _abort(connection: Connection, node: str, upload: str) -> None:
    with suppress(GoStoreError):  # The node aborts the upload anyway when its lease expires.
        await connection.call_node(node, "fs", "abort", upload, timeout_s=PATIENCE_S)


def _not_written(write: _FileWrite, cause: GoStoreError) -> Unavailable:
    return Unavailable(f"{write.path} was not written: {cause.message}")
