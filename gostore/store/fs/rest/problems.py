"""Conversion of GoStore errors to HTTP responses in the problem details format (RFC 9457)."""

from __future__ import annotations

from collections.abc import Mapping
from contextvars import ContextVar
from http import HTTPStatus
from types import MappingProxyType
from typing import Final

from aiohttp import web

from gostore.common.errors import (
    AlreadyExists,
    BadRequest,
    Conflict,
    Fenced,
    Forgotten,
    GoStoreError,
    IncompleteCopy,
    IsADirectory,
    NotADirectory,
    NotEmpty,
    NotFound,
    PreconditionFailed,
    Timeout,
    TooLarge,
    Unauthorized,
    Unavailable,
    Unreachable,
)
from gostore.store.fs.content.replicas import HoldersAway

_STATUS: Final[dict[type[GoStoreError], HTTPStatus]] = {
    BadRequest: HTTPStatus.BAD_REQUEST,
    Unauthorized: HTTPStatus.UNAUTHORIZED,
    NotFound: HTTPStatus.NOT_FOUND,
    AlreadyExists: HTTPStatus.CONFLICT,
    NotEmpty: HTTPStatus.CONFLICT,
    NotADirectory: HTTPStatus.CONFLICT,
    IsADirectory: HTTPStatus.CONFLICT,
    Conflict: HTTPStatus.CONFLICT,
    Fenced: HTTPStatus.CONFLICT,
    PreconditionFailed: HTTPStatus.PRECONDITION_FAILED,
    TooLarge: HTTPStatus.REQUEST_ENTITY_TOO_LARGE,
    Unavailable: HTTPStatus.SERVICE_UNAVAILABLE,
    HoldersAway: HTTPStatus.SERVICE_UNAVAILABLE,
    IncompleteCopy: HTTPStatus.SERVICE_UNAVAILABLE,
    Unreachable: HTTPStatus.SERVICE_UNAVAILABLE,
    Timeout: HTTPStatus.GATEWAY_TIMEOUT,
    Forgotten: HTTPStatus.GATEWAY_TIMEOUT,
}


SHARED: Final[ContextVar[Mapping[str, str]]] = ContextVar("shared", default=MappingProxyType({}))
"""The header fields (for CORS) to add to any response to the current HTTP request."""
BEGUN: Final[ContextVar[web.StreamResponse | None]] = ContextVar("begun", default=None)
"""The current request's response once its headers have been sent, or None before that.

After that point, an error can only be signalled by aborting the connection.
"""


async def begin(request: web.BaseRequest, response: web.StreamResponse) -> None:
    """Send the status line and headers of a streaming response, and record that it has begun."""
    response.headers.extend(SHARED.get())
    BEGUN.set(response)
    await response.prepare(request)


class HttpStatusError(Exception):
    """An HTTP-level error with an explicit ``status`` and no GoStore equivalent. ``fields`` are extra headers."""

    def __init__(self, status: HTTPStatus, message: str, fields: Mapping[str, str] | None = None) -> None:
        super().__init__(message)
        self.error = BadRequest(message)
        self.status = status
        self.fields = fields or {}


def problem(
    error: GoStoreError,
    method: str,
    status: HTTPStatus | None = None,
    fields: Mapping[str, str] | None = None,
) -> web.Response:
    """Return the ``application/problem+json`` response for ``error``, with the matching HTTP status by default."""
    status = status or _STATUS.get(type(error), HTTPStatus.INTERNAL_SERVER_ERROR)
    if isinstance(error, NotADirectory) and method in {"GET", "HEAD"}:
        status = HTTPStatus.NOT_FOUND
    response = web.json_response(
        {
            "type": f"urn:gostore:error:{error.code}",
            "title": status.phrase,
            "status": status.value,
            "detail": error.message,
            "code": error.code,
            "definite": error.definite,
        },
        status=status,
        headers=dict(fields or {}),
        content_type="application/problem+json",
    )
    if status == HTTPStatus.UNAUTHORIZED:
        response.headers.add("WWW-Authenticate", 'Bearer realm="gostore"')
        response.headers.add("WWW-Authenticate", 'Basic realm="gostore", charset="UTF-8"')
    if status == HTTPStatus.SERVICE_UNAVAILABLE:
        response.headers["Retry-After"] = "1"
    return response
