"""Short texts for the calls of a user's program and their results, for the report of a fault search."""

from __future__ import annotations

import reprlib
from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Any, Final

from gostore.protocol.value_classes import ClassTable
from gostore.store.api.keyvalue import Change, CommitResult, Page, VersionedValue, Write
from gostore.store.client.operations import Operation
from gostore.store.client.service_calls import TYPED_CALL, decode_value

COORDINATION: Final = "coordination."
"""The prefix of the operations that are methods of a lock, a lease or an election."""

_NAMES: Final = {"kv.commit": "commit", "kv.get": "db.get", "kv.scan": "db.keys"}
_POSITIONAL: Final = ("container", "key", "keys", "value", "amount", "prefix", "name", "path", "content", "target")

_SHORT: Final = reprlib.Repr()
_SHORT.maxlevel = 3
_SHORT.maxstring = _SHORT.maxother = 80


def call_name(operation: Operation) -> str:
    """Return the name under which the user knows an operation."""
    return _NAMES.get(operation.name, operation.name)


def describe_call(operation: Operation, classes: ClassTable) -> str:
    """Return a call with its arguments, such as ``db.set('locks', 'printer', 'ada', if_version=0)``."""
    arguments = operation.arguments
    if operation.name == "service.call":
        service, function, *args = arguments["rpc"]
        keywords: Mapping[str, Any] = {}
        if function == TYPED_CALL:
            function, given = args
            args, keywords = _decoded(given, classes) or ([...], {})
        return f"{describe_arguments(f'{service}.{function}', args, keywords)} at {arguments['to']}"
    if operation.name == "kv.commit":
        return f"commit {', '.join(map(_write, arguments['writes'])):.200}".strip()
    if operation.name.startswith("watch."):
        return describe_arguments(operation.name, [operation.handle.container], {})
    if operation.name == "coordination.grant":  # The lease has no ID yet.
        return f"lease.grant(ttl_s={operation.handle.ttl_s:g})"
    if operation.name.startswith(COORDINATION):
        method = "revoke" if operation.name == "coordination.close" else operation.name.removeprefix(COORDINATION)
        value = f"({_SHORT.repr(arguments['value'])})" if "value" in arguments else ""
        return f"{operation.handle._kind}.{method}{value} {operation.handle!r}"
    args = [value for name, value in arguments.items() if name in _POSITIONAL]
    if isinstance(arguments.get("path"), tuple):  # the path within an object
        args[-1:] = args[-1]
    keywords = {name: value for name, value in arguments.items() if name not in _POSITIONAL}
    return describe_arguments(call_name(operation), args, {} if operation.name.startswith("kv.") else keywords)


def describe_result(operation: Operation, result: Any, classes: ClassTable) -> str:
    """Return the part of a call's result that explains what its caller does next."""
    is_query = operation.is_read or operation.name == "coordination.leader"
    if operation.name == "service.call":
        result = _decoded(result, classes)
    elif operation.name == "coordination.grant":
        result = operation.handle
    elif operation.name == "watch.open" or (result is None and not is_query):
        return "done"
    if operation.name == "fs.stream":
        return "ends" if result is None else f"yields {len(result[1])} bytes"
    match result:
        case CommitResult():
            return "done"
        case int(version) if operation.name in ("db.set", "db.add", "db.delete"):
            return f"done, version {version}"
        case {"etag": _, "size": size, "version": version} if operation.name.startswith("fs."):
            return f"done, version {version} with {size} bytes"
        case [{"name": _}, *_] if operation.name == "fs.list":
            result = [header["name"] for header in result]
        case [Change(), *_]:
            result = [(change.key, change.value) for change in result]
        case Page():
            result = [entry.key for entry in result.entries]
        case VersionedValue():
            result = result.value
    return f"returns {_SHORT.repr(result):.200}"


def _decoded(value: Any, classes: ClassTable) -> Any:
    with suppress(TypeError, ValueError):  # Only the nodes may know the class of a value.
        return decode_value(value, classes)
    return None


def _write(write: Write) -> str:
    value = [] if write.operation == "delete" else [write.value]
    return describe_arguments(write.operation, [write.container, write.key, *value, *write.path], {})


def describe_arguments(name: str, args: Iterable[Any], keywords: Mapping[str, Any]) -> str:
    named = (f"{key}={_SHORT.repr(value)}" for key, value in keywords.items())
    return f"{name}({', '.join([*map(_SHORT.repr, args), *named]):.200})"
