"""The HTTP server of the file system's REST API. Every node runs one, and can serve any path.

=======================================  =============================================================================
``GET /path``                            the content (200; 206 for ``Range``); for a directory, its entries as paged
                                         JSON, or as HTML for browsers and programs that follow links
``GET /path?part=head``                  the header as JSON; also ``versions``, ``place`` (locations) and ``usage``
``HEAD /path``                           like GET, but only the header fields
``POST /path?type=MIME``, ``PUT``        write the whole file: 201 if it is new, else 200; returns its header as JSON
``PUT /path?part=data&off=N``            write at an offset; ``off=end`` appends
``PUT /path?part=head``                  change the type and attributes
``POST /path?move=/from``, ``copy=``     rename, or copy without moving data
``DELETE /path?recursive=1``             delete (204)
``GET /?part=health``                    also ``ready``, ``metrics`` (Prometheus) and ``openapi``
=======================================  =============================================================================

``docs/reference/rest.md`` is the full reference. Resources other than files are selected by the query, so no path
is reserved.

Requests carry ``Authorization: Bearer <token>`` (or Basic, with the token as the password). The API token is derived
from the cluster's secret by :func:`gostore.store.api.rest_token.rest_token`. Errors are returned as problem details
with the error's ``code`` and ``definite``, which says whether the operation definitely did not happen. Bodies are
streamed in both directions with backpressure: an upload is read as fast as its chunks are stored, and a download is
produced as fast as the client reads it.
"""

from __future__ import annotations

import asyncio
import base64
import binascii
import hmac
import socket
from collections.abc import Callable
from contextlib import AsyncExitStack, suppress
from http import HTTPStatus
from typing import Final
from urllib.parse import unquote_to_bytes, urlsplit

from aiohttp import ClientError, web

from gostore.common.errors import ConfigError, GoStoreError, InternalError, Timeout, Unauthorized, Unavailable
from gostore.common.system.env import Env
from gostore.store.api.rest_token import rest_token
from gostore.store.comm.admission import lane_of
from gostore.store.comm.call_constants import UNIT_BYTES
from gostore.store.comm.call_table import HEAVY
from gostore.store.comm.flow_control import Turn, Window
from gostore.store.config import NodeConfig
from gostore.store.fs import path as paths
from gostore.store.fs.filesystem import FileSystem
from gostore.store.fs.rest import monitoring
from gostore.store.fs.rest.connection_limits import REQUESTS_MAX, BoundedServer
from gostore.store.fs.rest.openapi import DOCUMENT
from gostore.store.fs.rest.problems import BEGUN, SHARED, HttpStatusError, problem
from gostore.store.fs.rest.reading import ReadHandler
from gostore.store.fs.rest.request_bodies import PIECE_BYTES
from gostore.store.fs.rest.writing import WriteHandler

LINGER_S: Final = 1.0
"""Seconds for which the server keeps reading a rejected upload, so that the client receives the error response."""
STOP_TIMEOUT_S: Final = 1.0
"""Seconds that requests in flight get to finish when the node stops."""
LINE_SIZE_BYTES_MAX: Final = 32 * 1024
"""Maximum size of an HTTP request line. A 4 KiB path triples in size when it is percent-encoded."""
PREFLIGHT_AGE_S: Final = 600
BODY_WAIT_S: Final = 0.1
"""Seconds within which a small upload must arrive to be subject to flow control."""

_METHODS: Final = "GET, HEAD, POST, PUT, DELETE, OPTIONS"
_ASKED_WITH: Final = (
    "Authorization, Content-Type, Content-Encoding, If-Match, If-None-Match, If-Modified-Since, If-Unmodified-Since, "
    "If-Range, Range"
)
_TOLD: Final = "Content-Range, ETag, GoStore-Version, Link, Location, Repr-Digest"


class RestServer:
    """The HTTP server that exposes the file system's REST API on one node.

    ``port`` is the actual port after :meth:`start`, or 0 if REST is disabled. ``sources`` holds the components whose
    statistics ``?part=metrics`` reports; the node may add others. ``alarms`` returns the metrics intended for alerting.
    ``on_refusal`` is called for each request beyond the limit.
    """

    def __init__(
        self,
        env: Env,
        fs: FileSystem,
        config: NodeConfig,
        *,
        alarms: monitoring.Alarms = dict,
        on_refusal: Callable[[], None] = lambda: None,
    ) -> None:
        self._env = env
        self._fs = fs
        self._config = config.rest
        self._host = config.host
        secrets = [config.secret, *filter(None, [config.comm.former_secret])]
        self._tokens = {rest_token(secret, config.rest.token).encode() for secret in secrets}
        self._runner: web.ServerRunner | None = None
        self._server: BoundedServer
        self.sources: monitoring.Sources = {"fs": fs.statistics, "fs_held": fs.status}
        self.alarms = alarms
        self.on_refusal = on_refusal
        self.port = 0
        self._window = Window()
        self._timeout_s = config.comm.timeout_s

    async def start(self) -> None:
        """Start listening, on the inherited socket if there is one. Raises ``ConfigError`` if that fails."""
        if self._config.port < 0:
            return
        server = self._server = BoundedServer(
            self._handle, self._env.connections_max // 2, access_log=None, lingering_time=LINGER_S,
            auto_decompress=False, max_line_size=LINE_SIZE_BYTES_MAX, read_bufsize=PIECE_BYTES,
            handler_cancellation=True,  # a client that disconnects may have rewritten the file on another node
        )  # fmt: skip
        self._reading = ReadHandler(self._env, self._fs, server)
        self._writing = WriteHandler(self._fs, server, self._config.body_size_bytes_max)
        runner = web.ServerRunner(server, handle_signals=False, shutdown_timeout=STOP_TIMEOUT_S)
        await runner.setup()
        self._runner = runner
        inherited_socket = self._env.sockets.get("rest")
        try:
            if inherited_socket is not None:
                await web.SockSite(runner, inherited_socket).start()
            else:
                await web.TCPSite(runner, self._host, self._config.port).start()
        except OSError as error:
            await self.stop()
            raise ConfigError(
                f"rest.port = {self._config.port}: cannot listen there: {error.strerror or error}; "
                "choose another, or 0 for any free one"
            ) from None
        self.port = runner.addresses[0][1]

    async def adopt(self, connection: socket.socket) -> None:
        """Serve a connection that was accepted before the start."""
        await asyncio.get_running_loop().connect_accepted_socket(self._server, connection)

    async def stop(self) -> None:
        """Stop the server, giving requests in flight :data:`STOP_TIMEOUT_S` seconds to finish."""
        runner = self._runner
        self._runner = None
        if runner is not None:
            await runner.cleanup()

    # --- one request

    async def _handle(self, request: web.BaseRequest) -> web.StreamResponse:
        SHARED.set(self._shared(request))
        BEGUN.set(None)
        with self._server.serving(request) as admitted:
            if admitted:
                response = await self._serve(request)
            else:
                self.on_refusal()
                error = Unavailable(f"{self._env.name} serves {REQUESTS_MAX} requests already; try again")
                response = problem(error, request.method)
        if not response.prepared:
            response.headers.extend(SHARED.get())
        return response

    async def _serve(self, request: web.BaseRequest) -> web.StreamResponse:
        try:
            return await self._answer(request)
        except GoStoreError as error:
            cause: Exception = error
            await self._fs.tree.add_hint(error)
            response = problem(error, request.method)
        except HttpStatusError as refused:
            return problem(refused.error, request.method, refused.status, refused.fields)
        except ClientError, ConnectionError:
            # The client has disconnected, so no response can be sent.
            _abort(request)
            return web.Response(status=HTTPStatus.BAD_REQUEST)
        except Exception as error:
            cause = error
            self._env.log.exception("%s %s failed", request.method, request.rel_url)
            response = problem(InternalError(f"{type(error).__name__}: {error}"), request.method)
        answered = BEGUN.get()
        if answered is None:
            return response
        # The status line was already sent, so only aborting the connection can signal an incomplete response.
        self._env.log.warning("%s %s was aborted mid-response: %s", request.method, request.rel_url, cause)
        _abort(request)
        return answered

    async def _answer(self, request: web.BaseRequest) -> web.StreamResponse:
        if request.method == "OPTIONS":
            return self._options(request)
        reads = request.method in {"GET", "HEAD"}
        part = request.rel_url.query.get("part") if reads else None
        if part == "health":
            return monitoring.health(self._env)
        if part == "ready":
            return await monitoring.ready(self._env, self._fs)
        self._authorize(request, reads)
        if part == "metrics":
            return monitoring.metrics(self._env, self.alarms, self.sources)
        if part == "openapi":
            return web.json_response(DOCUMENT)
        path = paths.from_bytes(unquote_to_bytes(request.rel_url.raw_path))
        if reads:
            return await self._reading.answer(request, path)
        if request.method in {"POST", "PUT"}:
            return await self._write(request, path)
        if request.method == "DELETE":
            return await self._writing.delete(request, path)
        raise HttpStatusError(
            HTTPStatus.METHOD_NOT_ALLOWED, f"{request.method} is not supported; use {_METHODS}", {"Allow": _METHODS}
        )

    async def _write(self, request: web.BaseRequest, path: str) -> web.StreamResponse:
        """Serve a write. HTTP clients have no flow control and rarely retry, so a small upload waits for its turn here.

        An upload that is still arriving takes no turn, because a slow client would then hold up the others.
        """
        size_bytes = request.content_length or 0
        is_small = 0 < size_bytes <= PIECE_BYTES and "Expect" not in request.headers
        if is_small and not request.content.is_eof():
            with suppress(TimeoutError, web.RequestPayloadError):  # Reading the body reports that error.
                async with asyncio.timeout(BODY_WAIT_S):
                    await request.content.wait_eof()
        if not (is_small and request.content.is_eof()):
            return await self._writing.write(request, path)
        cost = HEAVY + size_bytes // UNIT_BYTES
        turn = Turn(self._window, lane_of([path]), "upload", cost, self._timeout_s)
        async with AsyncExitStack() as stack:
            # Each step of an upload has its own timeout, so those ahead may still succeed when the wait expires.
            # The upload then runs without a turn. REQUESTS_MAX bounds the number of such uploads.
            with suppress(Timeout):
                await stack.enter_async_context(turn)
            return await self._writing.write(request, path)

    # --- authorization and CORS

    def _authorize(self, request: web.BaseRequest, reads: bool) -> None:
        """Check the request's API token, and raise ``Unauthorized`` if it is missing or wrong.

        Also raises ``HttpStatusError`` for a cross-origin write with a browser's stored password (cross-site request
        forgery).
        """
        authorization = request.headers.get("Authorization", "").encode("utf-8", "surrogateescape")
        scheme, _, credentials = authorization.partition(b" ")
        by_browser = scheme.lower() == b"basic"
        if by_browser:
            try:
                credentials = base64.b64decode(credentials.strip(), validate=True).partition(b":")[2]
            except binascii.Error:
                credentials = b""
        elif scheme.lower() != b"bearer":
            credentials = b""
        if not any([hmac.compare_digest(credentials.strip(), token) for token in self._tokens]):
            remedy = "`gostore token --at DIRECTORY` prints it. In a notebook, that directory is cluster.path"
            raise Unauthorized(f"send `Authorization: Bearer TOKEN`; {remedy}")
        # A browser sends its stored password with every request, even one that another site's page triggers.
        origin = request.headers.get("Origin")
        if not by_browser or reads or origin is None or origin in self._config.cors_origins:
            return
        if urlsplit(origin).netloc != request.headers.get("Host"):
            raise HttpStatusError(
                HTTPStatus.FORBIDDEN, f"cross-origin request: {origin:.100} may not change files with your password"
            )

    def _shared(self, request: web.BaseRequest) -> dict[str, str]:
        """Return the CORS headers that let the web origins in the setting ``rest.cors_origins`` read the response."""
        origin = request.headers.get("Origin")
        allowed = self._config.cors_origins
        if not allowed:
            return {}
        if origin is None or (origin not in allowed and "*" not in allowed):
            return {"Vary": "Origin"}
        return {"Vary": "Origin", "Access-Control-Allow-Origin": origin, "Access-Control-Expose-Headers": _TOLD}

    def _options(self, request: web.BaseRequest) -> web.Response:
        response = web.Response(status=HTTPStatus.NO_CONTENT, headers={"Allow": _METHODS})
        if "Access-Control-Allow-Origin" in SHARED.get() and "Access-Control-Request-Method" in request.headers:
            response.headers["Access-Control-Allow-Methods"] = _METHODS
            response.headers["Access-Control-Allow-Headers"] = _ASKED_WITH
            response.headers["Access-Control-Max-Age"] = str(PREFLIGHT_AGE_S)
        return response


def _abort(request: web.BaseRequest) -> None:
    if request.transport is not None:
        request.transport.abort()
