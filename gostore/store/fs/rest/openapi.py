"""The OpenAPI 3.1 description of the REST API, served at ``GET /?part=openapi``."""

from __future__ import annotations

from typing import Any, Final

from gostore.store.api.chunk_keys import REPLICAS_MAX
from gostore.store.api.listing_entries import LIST_LIMIT_MAX
from gostore.store.fs.attributes import KEEP_MAX, MODE_MAX
from gostore.store.fs.rest.query import OFFSET_MAX

_PROBLEM: Final = {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
_JSON: Final = {"application/json": {"schema": {"type": "object"}}}
_BYTES: Final[dict[str, Any]] = {"*/*": {}}
_FLAG: Final = {"type": "string", "enum": ["0", "1", "false", "true"]}
_OFFSET: Final = {"type": "integer", "minimum": 0, "maximum": OFFSET_MAX}
_REPLICAS: Final = {"type": "integer", "minimum": 1, "maximum": REPLICAS_MAX}

_ERRORS: Final = {
    "400": "A parameter, the path or the body is wrong; `detail` says which and what is allowed",
    "401": "The token is missing or wrong",
    "403": "A page of another origin sent the request",
    "404": "There is no such file or directory",
    "409": "The path exists or has the wrong type, the directory is not empty, or concurrent changes keep conflicting",
    "411": "The request has neither Content-Length nor chunked transfer encoding",
    "412": "A precondition of the request does not hold; nothing was changed",
    "413": "The body or the file is too large",
    "416": "The requested range is outside the file",
    "503": "Too few nodes are available; try again",
    "504": "No answer in time: the operation may have happened",
}


def _query(name: str, description: str, schema: dict[str, Any]) -> dict[str, Any]:
    return {"name": name, "in": "query", "description": description, "schema": schema}


def _part(*values: str) -> dict[str, Any]:
    return _query(
        "part",
        "which part of the file the request applies to, such as its content (`data`)",
        {"type": "string", "enum": list(values), "default": values[0]},
    )


def _answers(*codes: str, **good: tuple[str, dict[str, Any] | None]) -> dict[str, Any]:
    """Build an OpenAPI ``responses`` object from error status ``codes`` and successful responses.

    Each successful response is a keyword argument such as ``s200=(description, content)``.
    """
    responses: dict[str, Any] = {}
    for code, (description, content) in good.items():
        responses[code[1:]] = {"description": description} | ({"content": content} if content is not None else {})
    for code in codes:
        responses[code] = {"description": _ERRORS[code], "content": _PROBLEM}
    return responses


_READ: Final[dict[str, Any]] = _answers(
    "400", "401", "404", "409", "412", "416", "503", "504",
    s200=("The file's content, or a directory's entries as JSON or HTML", _BYTES),
    s206=("The requested byte ranges", _BYTES),
    s304=("Not modified: the client already has this version", None),
    s308=("Redirect to the directory's path with a trailing slash, for an HTML listing", None),
)  # fmt: skip
_READ_PARAMETERS: Final = [
    _part("data", "head", "versions", "place", "usage", "health", "ready", "metrics", "openapi"),
    _query("version", "the number of a retained previous version", _OFFSET),
    _query("start", "for a directory: the `next_start` of the previous page", {"type": "string"}),
    _query("limit", "for a directory: entries per page", {"type": "integer", "minimum": 1, "maximum": LIST_LIMIT_MAX}),
    _query("format", "for a directory: the format of the listing", {"type": "string", "enum": ["", "json", "html"]}),
]
_WRITE: Final[dict[str, Any]] = {
    "description": "Write a whole file, or make the change that the parameters select. POST and PUT are equivalent.",
    "parameters": [
        _part("data", "head", "directory", "flush"),
        _query("type", "MIME type; guessed from the name by default", {"type": "string", "examples": ["text/plain"]}),
        _query("off", "write the body at this offset; `end` appends", {"anyOf": [_OFFSET, {"const": "end"}]}),
        _query("cut", "with `off`: truncate the file after the new bytes", _FLAG),
        _query("replicas", "the number of copies of the content; by default the file keeps its number", _REPLICAS),
        _query("move", "source path to move to this path; send no body", {"type": "string"}),
        _query("copy", "source path to copy to this path; send no body", {"type": "string"}),
        _query("restore", "number of the previous version to restore; send no body", _OFFSET),
        _query("overwrite", "replace an existing file; the default is 0 with `move` and `copy`, otherwise 1", _FLAG),
        _query("recursive", "with `copy`: copy a directory with everything in it", _FLAG),
    ],
    "requestBody": {"content": {"application/octet-stream": {}, "application/json": {}, "multipart/form-data": {}}},
    "responses": _answers(
        "400", "401", "403", "404", "409", "411", "412", "413", "503", "504",
        s200=("Updated; returns the new metadata", _JSON), s201=("Created; returns the new metadata", _JSON),
    ),
}  # fmt: skip
_DELETE: Final[dict[str, Any]] = {
    "description": "Delete a file or directory",
    "parameters": [
        _part("data", "versions"),
        _query("recursive", "delete a directory with everything in it", _FLAG),
        _query(
            "keep", "with `part=versions`: the number of previous versions to keep", {"type": "integer", "minimum": 0}
        ),
    ],
    "responses": _answers("400", "401", "403", "404", "409", "412", "503", "504", s204=("Deleted", None)),
}
_OPTIONS: Final[dict[str, Any]] = {
    "description": "List the supported methods",
    "security": [],
    "responses": _answers(s204=("See `Allow`", None)),
}
_NAME: Final = {
    "name": "path", "in": "path", "required": True, "schema": {"type": "string", "minLength": 1},
    "description": "names separated by slashes, percent-encoded",
}  # fmt: skip


def _operations(name: str) -> dict[str, Any]:
    read = {"parameters": _READ_PARAMETERS, "responses": _READ}
    operations: dict[str, dict[str, Any]] = {
        "get": {"description": "Read a file or directory", **read},
        "head": {"description": "Like GET, but return only the header fields", **read},
        "post": _WRITE,
        "put": _WRITE,
        "delete": _DELETE,
        "options": _OPTIONS,
    }
    return {method: {"operationId": f"{method}_{name}", **operation} for method, operation in operations.items()}


DOCUMENT: Final[dict[str, Any]] = {
    "openapi": "3.1.0",
    "info": {
        "title": "GoStore's file system",
        "version": "1",
        "description": "Every node serves every path. No path is reserved: `?part=` selects other resources.",
    },
    "security": [{"bearer": []}, {"basic": []}],
    "paths": {"/": _operations("root"), "/{path}": {"parameters": [_NAME], **_operations("path")}},
    "components": {
        "securitySchemes": {
            "bearer": {"type": "http", "scheme": "bearer", "description": "`gostore token` prints the token"},
            "basic": {"type": "http", "scheme": "basic", "description": "use any user name; the token is the password"},
        },
        "schemas": {
            "Attributes": {
                "type": "object",
                "properties": {
                    "type": {"type": "string"},
                    "mode": {"type": ["integer", "null"], "minimum": 0, "maximum": MODE_MAX},
                    "meta": {"type": ["object", "null"], "additionalProperties": {"type": "string"}},
                    "keep": {"type": ["integer", "null"], "minimum": 0, "maximum": KEEP_MAX},
                    "replicas": {**_REPLICAS, "type": ["integer", "null"]},
                },
            },
            "Problem": {
                "type": "object",
                "required": ["type", "title", "status", "detail", "code", "definite"],
                "properties": {
                    "type": {"type": "string"},
                    "title": {"type": "string"},
                    "status": {"type": "integer"},
                    "detail": {"type": "string"},
                    "code": {"type": "string"},
                    "definite": {"type": "boolean", "description": "whether the operation definitely did not happen"},
                },
            },
        },
    },
}
