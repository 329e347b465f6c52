"""Serializes the arguments, results and exceptions that pass between a student's application and the store.

Data is copied. Whatever else a value contains, such as a handle or a function, stays on its side, and the other side
gets a *reference* to it. Each side decides what a reference looks like.
"""

from __future__ import annotations

import builtins
import itertools
from asyncio import CancelledError
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import fields, is_dataclass
from typing import Any, Final

import msgpack

from gostore.common import errors
from gostore.protocol import values
from gostore.protocol.value_classes import ClassTable
from gostore.store.api.keyvalue import Change, CommitResult
from gostore.store.client.coordination.locks import ElectedLeader
from gostore.store.client.object_reads import ScanPage

_RECORDS: Final[tuple[type, ...]] = (Change, CommitResult, ElectedLeader, ScanPage)
"""The classes of GoStore that the store's calls return."""

_TUPLE, _TYPED, _RECORD, _ITERATOR, _REFERENCE = range(5)

NESTING_MAX: Final = 32
"""How deeply tuples, records and the causes of exceptions may be nested."""


class _Items(itertools.chain[Any]):
    """The items of a generator. Its text has no address, so that a story is the same each time."""

    def __init__(self, items: list[Any]) -> None:
        self._count = len(items)

    def __length_hint__(self) -> int:
        return self._count

    def __repr__(self) -> str:
        return "<iterator>"


class ValueCodec:
    """One side's serialization. Dataclasses and enums that are not in ``classes`` arrive as stand-ins.

    ``refer`` describes a part that this side always keeps, and returns None for any other. ``keep`` describes a part
    that cannot be copied, or raises ``TypeError``. ``resolve`` turns the other side's description into an object.
    """

    def __init__(
        self,
        classes: ClassTable,
        refer: Callable[[Any], list[Any] | None],
        keep: Callable[[Any], list[Any]],
        resolve: Callable[[list[Any]], Any],
    ) -> None:
        self._classes = classes
        self._refer = refer
        self._keep = keep
        self._resolve = resolve

    def pack(self, value: Any) -> bytes:
        data: bytes = msgpack.packb(value, default=self._convert, strict_types=True)
        return data

    def _convert(self, part: Any) -> Any:
        if (reference := self._refer(part)) is not None:
            return msgpack.ExtType(_REFERENCE, self.pack(reference))
        if type(part) is tuple:
            return msgpack.ExtType(_TUPLE, self.pack(list(part)))
        if type(part) in _RECORDS:
            members = [getattr(part, field.name) for field in fields(part)] if is_dataclass(part) else list(part)
            return msgpack.ExtType(_RECORD, self.pack([_RECORDS.index(type(part)), *members]))
        if isinstance(part, Mapping | list):
            return dict(part) if isinstance(part, Mapping) else list(part)
        with suppress(TypeError):
            return msgpack.ExtType(_TYPED, values.pack(part, self._classes))
        if isinstance(part, Iterable):  # such as a generator of keys
            return msgpack.ExtType(_ITERATOR, self.pack(list(part)))
        return msgpack.ExtType(_REFERENCE, self.pack(self._keep(part)))

    def unpack(self, data: bytes, depth: int = 0) -> Any:
        """Return the value that the other side has packed. Malformed data may raise any exception."""

        def convert(code: int, inner: bytes) -> Any:
            if code == _TYPED:
                return values.unpack(inner, self._classes)
            parts = self.unpack(inner, depth + 1)
            if code == _RECORD:
                return _RECORDS[parts[0]](*parts[1:])
            if code == _REFERENCE:
                return self._resolve(parts)
            return tuple(parts) if code == _TUPLE else _Items(parts)

        if depth > NESTING_MAX:
            raise ValueError(f"a value is nested more than {NESTING_MAX} levels deep")
        return msgpack.unpackb(data, ext_hook=convert, strict_map_key=False)


def describe_error(error: BaseException) -> list[Any]:
    """Return the arguments of :func:`rebuild_error`. The members of a group remain exceptions."""
    base = next(cls for cls in type(error).__mro__ if cls.__module__ in ("builtins", "asyncio.exceptions"))
    wire = [*error.to_wire(), "definite" in vars(error)] if isinstance(error, errors.GoStoreError) else None
    members = list(error.exceptions) if isinstance(error, BaseExceptionGroup) else []
    return [type(error).__name__, base.__name__, errors.encodable(str(error)), wire, members]


def rebuild_error(name: str, base_name: str, text: str, wire: list[Any] | None, members: list[Any]) -> BaseException:
    """Return an exception with the name, the text and the nearest standard class of the other side's.

    It is never an error by which the grader reports a failure of its own, nor one that ends a program.
    """
    if wire is not None:
        error = errors.error_from_wire(wire[:-1])
        if type(error).__module__ != errors.__name__:
            error = errors.GoStoreError(error.message, definite=error.definite)
        if not wire[-1]:  # A remote function refuses a call only by an explicit `definite=True`.
            del error.definite
        return error
    if members:
        return BaseExceptionGroup(text.rpartition(" (")[0], members)
    if base_name == "CancelledError":
        return CancelledError()
    base: Any = getattr(builtins, base_name, None)
    if not (isinstance(base, type) and issubclass(base, Exception)) or issubclass(base, StopIteration | ExceptionGroup):
        base = Exception
    cls: Any = type(name, (base,), {"__str__": lambda _: text, "msg": text})
    rebuilt: BaseException = cls.__new__(cls, text)
    return rebuilt
