"""Refuses the query parameters that a request would otherwise ignore while it changes data.

An ignored parameter usually leaves the most destructive meaning: ``DELETE ?version=1`` would delete all versions.
So would ``?versionId=1``, whose name only another server knows.
"""

from __future__ import annotations

from typing import Final

from aiohttp import web

from gostore.common.errors import BadRequest

_CONDITIONS: Final = ("if_match", "if_none_match")
USED: Final = {
    "write": ("part", "type", "off", "cut", "keep", "replicas", "overwrite", "exist_ok", *_CONDITIONS),
    "part=head": ("part", *_CONDITIONS),
    "part=directory": ("part", "overwrite", "exist_ok", *_CONDITIONS),
    "part=flush": ("part",),
    "move": ("move", "overwrite", "recursive", *_CONDITIONS),
    "copy": ("copy", "overwrite", "recursive", *_CONDITIONS),
    "restore": ("restore", *_CONDITIONS),
    "delete": ("part", "recursive", "version", *_CONDITIONS),
    "part=versions": ("part", "keep", *_CONDITIONS),
}
"""The parameters that each kind of request honours."""

YES: Final = ("1", "true", "yes")
NO: Final = ("0", "false", "no")
_IMPLIED: Final = {
    "part": ("data",), "charset": ("", "utf-8", "utf8"), "type": ("",), "version": ("0",), "recursive": YES + NO,
    "overwrite": YES, "cut": NO, "dry_run": NO, "delete": NO, "append": NO,
}  # fmt: skip
"""Values that ask for what a request does anyway."""

_WITHOUT_EFFECT: Final = ("format", "local", "via", "timeout_s", "in_flight", "progress", "away", "physical")
"""Parameters that concern how a request is served or answered, and never what it stores."""

_REMEDIES: Final = {
    "charset": "name it in the type, as in Content-Type: text/plain; charset=iso-8859-1",
    "op": "rename with POST /new?move=/old, and create a directory with PUT ?part=directory",
    "mv.from": "rename with POST /new?move=/old",
    "offset": "write at an offset with PUT ?off=N",
    "append": "append with PUT ?off=end",
    "version": "restore a version with POST ?restore=N, or delete older ones with DELETE ?part=versions&keep=N",
    "keep": "set it as JSON with PUT ?part=head, or delete older versions with DELETE ?part=versions&keep=N",
    **dict.fromkeys(("size", "truncate"), "truncate with PUT ?off=SIZE&cut=1"),
    **dict.fromkeys(
        ("type", "mode", "meta", "modified_ns", "encoding", "replicas"), "set it as JSON with PUT ?part=head"
    ),
}


def check_parameters(request: web.BaseRequest, kind: str) -> None:
    """Raise ``BadRequest`` if a request of this kind (see :data:`USED`) would ignore a parameter that matters."""
    given = request.rel_url.query
    for name, value in given.items():
        if _is_harmless(request, kind, name, value):
            continue
        if value != given.getone(name):
            raise BadRequest(f"{name} is given with different values, so nothing was changed; give it once")
        if name not in USED[kind] and value.lower() not in _IMPLIED.get(name, ()):
            remedy = _REMEDIES.get(name, f"it takes {', '.join(USED[kind])}")
            raise BadRequest(f"{name} = {value!r:.50}: this request cannot use it, so nothing was changed; {remedy}")


def _is_harmless(request: web.BaseRequest, kind: str, name: str, value: str) -> bool:
    """Return whether the request would have the same effect if it honoured this parameter."""
    match name:
        case "limit":  # Where a request affects many files or versions, it could spare some.
            return kind in ("write", "part=head", "part=directory", "part=flush", "restore")
        case "charset":
            return kind not in ("write", "part=head") or value.lower() == (request.charset or "").lower()
        case "encoding":
            return kind == "write" and value == request.headers.get("Content-Encoding", "identity")
        case "size":
            return kind == "write" and "off" not in request.rel_url.query and value == str(request.content_length)
        case "path" | "target":
            return value.strip("/") == request.path.strip("/")
        case "source":  # Without a body, it could ask for a copy.
            return kind == "write" and bool(request.content_length)
    return name in _WITHOUT_EFFECT


def is_denied(request: web.BaseRequest, name: str) -> bool:
    """Return whether a request turns off a flag that is on by default. Raises ``BadRequest`` for an unclear value."""
    value = request.rel_url.query.get(name, "").lower()
    if value not in ("", *YES, *NO):
        raise BadRequest(f"{name} must be 0 or 1, got {value!r:.50}")
    return value in NO
