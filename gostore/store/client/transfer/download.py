"""Reads the content of one file, in ranges that all come from the same version."""

from __future__ import annotations

import io
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from contextlib import aclosing
from typing import Final

from gostore.common.errors import BadRequest, Conflict, Corrupt
from gostore.store.api.results.files import FileHeader
from gostore.store.client.connection import Connection
from gostore.store.client.retries import Request
from gostore.store.client.transfer.batch_read import WHOLE_READS
from gostore.store.client.transfer.bounded_tasks import map_in_order
from gostore.store.client.transfer.consistent_read import check_same, read_verified
from gostore.store.client.transfer.range_reads import ReadRange, owners_of, pieces, read_parts
from gostore.store.client.transfer.shared_requests import SharedRequests
from gostore.store.client.transfer.upload import stored_path

READS_AHEAD: Final = 8
"""The maximum number of concurrent range reads for one file."""

GET_ATTEMPTS_MAX: Final = 4
"""The maximum number of attempts to read a file that keeps being overwritten during the read."""


class FileReader:
    """Reads files over the connection that ``connection()`` returns."""

    def __init__(self, connection: Callable[[], Connection]) -> None:
        self._connection = connection
        self._whole_reads = SharedRequests(WHOLE_READS)

    async def read(self, path: str, offset: int, size: int | None, version: int, local: bool, via: str | None) -> bytes:
        """Return the bytes of a file, or of a part of it. The arguments are those of ``fs.read``."""
        for attempt in range(1, GET_ATTEMPTS_MAX + 1):
            try:
                return await concatenate(self.pieces(path, offset, size, version, local, via))
            except Conflict:
                # The file was replaced during the read. Start again, unless the caller wants a particular version.
                if version or attempt == GET_ATTEMPTS_MAX:
                    raise
        raise AssertionError("GET_ATTEMPTS_MAX is at least 1")

    async def pieces(
        self,
        path: str,
        offset: int = 0,
        size: int | None = None,
        version: int = 0,
        local: bool = False,
        via: str | None = None,
        known: FileHeader | None = None,
    ) -> AsyncGenerator[tuple[FileHeader, bytes | memoryview]]:
        """Yield ``(header, data)`` for consecutive byte ranges of a file. The arguments are those of ``fs.read``.

        The first read returns the header, which determines the size and the version. The remaining ranges are read
        concurrently. All come from the same content, even if the file has grown since. Raises :class:`Conflict` if it
        was replaced.

        ``known`` is the header from an earlier read. It replaces the first read, to continue with the same content.
        """
        if size is not None and size < 0:
            raise BadRequest(f"size = {size}: expected 0 or more, or None to read to the end")
        start = offset
        if known is None:
            wire_size = -1 if size is None else size
            header, first_piece = await self._read(path, offset, wire_size, version, local, via)
            yield header, first_piece
            start += len(first_piece)
        else:
            header = known
        end = header["size"]
        if size is not None:
            end = min(offset + size, end)

        async def read(wanted: ReadRange) -> bytes | memoryview:
            return await self._read_range(path, header, wanted, local, via)

        # Look up the chunks' replicas only to route the reads. That is unnecessary if the caller has chosen a node.
        owners = {} if local or via else await owners_of(self._connection(), header, end - start)
        ranges = pieces(header, start, end, owners)
        async with aclosing(map_in_order(ranges, read, READS_AHEAD)) as results:
            async for piece in results:
                yield header, piece

    async def _read_range(
        self, path: str, header: FileHeader, wanted: ReadRange, local: bool, via: str | None
    ) -> bytes | memoryview:
        """Read one byte range of the content that ``header`` describes.

        The range is read by the keys of its chunks if possible, and otherwise by the file's path and version. If that
        version is gone, the bytes come from the newest version, and are verified against ``header``. Raises
        :class:`Conflict` if they differ, and :class:`Corrupt` if a node returns the wrong number of bytes.
        """

        async def read_newest(start: int, size: int) -> bytes:
            newest_version = 0
            _, data = await self._read(path, start, size, newest_version, local, via)
            return data

        piece = None if local else await read_parts(self._connection(), wanted, via)
        if piece is None:
            try:
                current_header, piece = await self._read(path, wanted.start, wanted.size, header["version"], local, via)
                check_same(path, header, current_header)
            except Conflict:
                piece = await read_verified(path, header, wanted.start, wanted.size, read_newest)
        if len(piece) != wanted.size:
            raise Corrupt(f"{path}: asked for {wanted.size} bytes at offset {wanted.start}, got {len(piece)}")
        return piece

    async def _read(
        self, path: str, offset: int, size: int, version: int, local: bool, via: str | None
    ) -> tuple[FileHeader, bytes]:
        """Send one read request, and return the file's header and the bytes. A ``size`` of -1 means "to the end".

        The node may return only the beginning of a large range.
        """
        connection = self._connection()
        path = stored_path(path)
        near = None if local or offset else path
        request = Request("fs", "read", (path, offset, size, version, local), via=via, near=near)
        is_whole = (offset, size, version, local) == (0, -1, 0, False)
        reply = await (self._whole_reads.send(connection, request, path) if is_whole else connection.send(request))
        return reply.value, bytes(reply.data)


async def concatenate(pieces: AsyncIterator[tuple[FileHeader, bytes | memoryview]]) -> bytes:
    """Return the data of a file's consecutive byte ranges, concatenated.

    Each range is copied on arrival, so that its memory can be reused for the next.
    """
    out = io.BytesIO()
    async for _, piece in pieces:
        out.write(piece)
    return out.getvalue()
