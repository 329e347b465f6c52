"""Handlers for GET and HEAD requests: a file's content, metadata, versions and storage locations.

Directory listings are in :mod:`gostore.store.fs.rest.listing`.
"""

from __future__ import annotations

import base64
import contextlib
from collections.abc import AsyncGenerator
from http import HTTPStatus
from typing import Any

from aiohttp import web

from gostore.common.errors import Corrupt, IsADirectory, NotFound, Unavailable
from gostore.common.hlc import stamp_wall_ms
from gostore.common.system.env import Env
from gostore.store.api.mime_types import ASCII
from gostore.store.fs.filesystem import READ_ATTEMPTS_MAX, FileSystem
from gostore.store.fs.header import Header
from gostore.store.fs.mime import names_charset
from gostore.store.fs.rest import query
from gostore.store.fs.rest.conditional_requests import ByteRange, ranges, read_condition
from gostore.store.fs.rest.connection_limits import BoundedServer
from gostore.store.fs.rest.listing import list_directory
from gostore.store.fs.rest.problems import BEGUN, begin

PARTS = ("data", "head", "versions", "place", "usage")

# Scripts in a stored file must not run with the rights of the user who opens it. Browsers run scripts in many types,
# even text/xsl, so all types are sandboxed except those known to run nothing. PDF is exempt because browsers do not
# display it in a sandbox, and its scripts cannot use the origin.
_INERT = ("text/plain", "text/csv", "application/json", "application/pdf", "application/octet-stream")
_INERT_KINDS = ("audio/", "video/", "font/", "image/")


class ReadHandler:
    """Handles the GET and HEAD requests of a :class:`RestServer`."""

    def __init__(self, env: Env, fs: FileSystem, server: BoundedServer) -> None:
        self._env = env
        self._fs = fs
        self._server = server

    async def answer(self, request: web.BaseRequest, path: str) -> web.StreamResponse:
        part = query.choice(request, "part", PARTS)
        version = query.number(request, "version", 0)
        for attempt in range(1, READ_ATTEMPTS_MAX + 1):
            header = await self._fs.find(path)
            if part == "place":
                return web.json_response(await self._fs.locate(path))
            if part == "usage":
                return web.json_response({"path": header.path, "physical_bytes": await self._fs.physical_size(path)})
            if header.is_directory and part == "versions":
                raise IsADirectory(f"{header.path} is a directory, which has no versions; list it")
            if header.is_directory:
                return await list_directory(self._env, self._fs, self._server, request, header)
            if part == "versions":
                return web.json_response({"versions": [revision.to_wire() for revision in (header, *header.past)]})
            if version:
                header = _version(header, version)
            if part == "head":
                return web.json_response(header.to_wire(), headers={"ETag": f'"{header.etag}"'})
            try:
                return await self._data(request, header)
            except Unavailable, Corrupt:
                # Retry if the file was overwritten, because its old chunks may have been garbage-collected.
                if (
                    BEGUN.get() is not None
                    or attempt == READ_ATTEMPTS_MAX
                    or (await self._fs.find(path)).etag == header.etag
                ):
                    raise
        raise AssertionError("unreachable")

    async def _data(self, request: web.BaseRequest, header: Header) -> web.StreamResponse:
        fields = describe(header)
        if not read_condition(request.headers, request.headers, header):
            response = web.StreamResponse(status=HTTPStatus.NOT_MODIFIED)
            for name in ("ETag", "Last-Modified", "Cache-Control"):
                response.headers[name] = fields[name]
            await begin(request, response)
            return response
        parts = ranges(request.headers, header) if request.method == "GET" else []
        response = web.StreamResponse(
            status=HTTPStatus.PARTIAL_CONTENT if parts else HTTPStatus.OK, headers=describe(header)
        )
        if len(parts) > 1:
            boundary = f"{self._env.rng.getrandbits(96):024x}"
            heads = [_part_head(boundary, part, header) for part in parts]
            end = f"\r\n--{boundary}--\r\n".encode()
            response.headers["Content-Type"] = f"multipart/byteranges; boundary={boundary}"
            response.content_length = sum(part.size for part in parts) + sum(map(len, heads)) + len(end)
            return await self._send(request, response, header, self._together(header, parts, heads, end))
        part = parts[0] if parts else ByteRange(0, header.size)
        response.content_length = part.size
        if parts:
            response.headers["Content-Range"] = part.content_range(header.size)
        if request.method == "HEAD":
            await begin(request, response)
            return response
        return await self._send(request, response, header, self._fs.stream(header, part.offset, part.size))

    async def _together(
        self, header: Header, parts: list[ByteRange], heads: list[bytes], end: bytes
    ) -> AsyncGenerator[bytes]:
        """Yield the ``multipart/byteranges`` body of a response with several ranges (RFC 9110, section 14.6)."""
        for part, head in zip(parts, heads, strict=True):
            yield head
            async with contextlib.aclosing(self._fs.stream(header, part.offset, part.size)) as pieces:
                async for piece in pieces:
                    yield piece
                    del piece
        yield end

    async def _send(
        self,
        request: web.BaseRequest,
        response: web.StreamResponse,
        header: Header,
        content: AsyncGenerator[bytes],
    ) -> web.StreamResponse:
        async with contextlib.aclosing(content) as pieces:
            # Read the first block before sending the status line, so that an early failure gets an error response.
            piece = await anext(pieces, b"")
            await begin(request, response)
            while piece:
                await self._write(request, response, piece)
                del piece  # free this block while waiting for the next
                piece = await anext(pieces, b"")
        await response.write_eof()
        return response

    async def _write(self, request: web.BaseRequest, response: web.StreamResponse, piece: bytes) -> None:
        with self._server.waiting(request):
            await response.write(piece)


def _version(header: Header, version: int) -> Header:
    for revision in (header, *header.past):
        if revision.version == version:
            return revision
    kept = ", ".join(str(revision.version) for revision in (header, *header.past))
    raise NotFound(f"{header.path} has no version {version}; kept are {kept}")


def _part_head(boundary: str, part: ByteRange, header: Header) -> bytes:
    fields = f"Content-Type: {content_type(header)}\r\nContent-Range: {part.content_range(header.size)}"
    return f"\r\n--{boundary}\r\n{fields}\r\n\r\n".encode()


def content_type(header: Header) -> str:
    """Return a file's ``Content-Type`` value, including the charset that was detected when it was written."""
    charset = header.attributes.charset
    if charset in {"", ASCII} or names_charset(header.type):
        return header.type
    return f"{header.type}; charset={charset}"


def describe(header: Header) -> dict[str, str]:
    """Return the HTTP response headers for sending the content of a file."""
    assert header.content is not None, "directories are listed"
    fields: dict[str, Any] = {
        "Content-Type": content_type(header),
        "ETag": f'"{header.etag}"',
        "Last-Modified": http_date(stamp_wall_ms(header.mtime)),
        "Accept-Ranges": "bytes",
        # The client may cache the file, but must revalidate it before each use.
        "Cache-Control": "private, no-cache",
        "X-Content-Type-Options": "nosniff",
        "GoStore-Version": str(header.version),
    }
    if header.content.checksum:
        digest = base64.b64encode(bytes.fromhex(header.content.checksum)).decode()
        fields["Repr-Digest"] = f"sha-256=:{digest}:"  # RFC 9530
    if header.attributes.encoding:
        fields["Content-Encoding"] = header.attributes.encoding
    if not _is_inert(header.type):
        fields["Content-Security-Policy"] = "sandbox"
    return fields


def _is_inert(type_: str) -> bool:
    """Return whether a browser opens files of this MIME type without running scripts. SVG may contain scripts."""
    plain = type_.partition(";")[0].strip().lower()
    return plain in _INERT or (plain.startswith(_INERT_KINDS) and not plain.endswith("xml"))


def http_date(time_ms: int) -> str:
    """Format a time in milliseconds since 1970 as an HTTP date (RFC 9110, section 5.6.7)."""
    from email.utils import formatdate

    return formatdate(time_ms // 1000, usegmt=True)
