"""Describes the contents of a value, or of its parts, so that a copy can be compared with its original.

Nothing here runs the user's code: values are read through the methods of built-in types.
"""

from __future__ import annotations

import asyncio
import enum
import functools
import io
import pickle
import queue
import sys
import threading
import types
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from typing import Any, Final

from gostore.check.reachable_code import CODE, UNSET, is_a, is_users_class
from gostore.common.usercode.literals import ATOMS
from gostore.common.usercode.module_origin import is_third_party
from gostore.common.usercode.value_kinds import CONTAINERS, DICTS, HOLDERS, is_fixed, is_scalar

_EXACT: Final = frozenset({str, int, bool, bytes, type(None)})
"""The types whose values are their own description."""


class Step(enum.Enum):
    """A step of a path that is neither a constant key nor the name of an attribute."""

    ANY_ITEM = enum.auto()
    """Any value of a dictionary, or any member of another container."""
    ITERATED = enum.auto()
    """What a loop gets: the keys of a dictionary, or the members of another container."""
    LENGTH = enum.auto()


Path = tuple[object, ...]
"""The keys, the names of attributes and the other steps that lead from a value to some of its parts."""

CopyOf = Callable[[object], object]
"""Returns a process's copy of an object, or the object itself if there is none."""

_GRAPH_STEPS: Final = ("nodes", "edges", Step.ITERATED, Step.LENGTH)
"""The first steps that select a part of a graph. After any other, the whole graph counts."""

_SIGNALS: Final = (asyncio.Event, asyncio.Queue, threading.Event, queue.Queue)
_SIGNAL_FIELDS: Final = ("_value", "_queue", "_flag", "queue")
"""The attributes in which the ``_SIGNALS`` keep what they tell. The others change when somebody merely waits."""


def _itself(value: object) -> object:
    return value


def contents_of(value: object, paths: Iterable[Path], copy_of: CopyOf = _itself) -> list[object]:
    """Return a description that changes with the parts of ``value`` at the ``paths``.

    For a whole container, it begins with the length.
    """
    parts: list[Any] = [part for path in paths for part in parts_at(value, path, copy_of)]
    description: list[object] = []
    opened: dict[int, object] = {}
    for part in map(copy_of, parts):  # The list grows.
        members: Iterable[object] = ()
        kind = type(part)
        if kind in ATOMS:
            description.append(repr(part) if kind in (float, complex) else part)  # NaN differs from itself.
            continue
        if id(part) in opened and not is_fixed(part):  # It may contain itself.
            continue
        opened[id(part)] = part
        if is_a(part, CONTAINERS):
            description.append(_length_of(part))
            members = [*_members_of(part, "keys"), *(_members_of(part, "values") if is_a(part, DICTS) else ())]
            if _EXACT.issuperset(map(type, members)):  # as in a large table
                description += members
                continue
        elif is_a(part, (enum.Enum,)):
            description.append(object.__getattribute__(part, "_name_"))
        elif is_scalar(part):
            description.append(kind.__name__ if kind is object else repr(part))
        elif kind in (io.StringIO, io.BytesIO):
            description.append(_text_of(part))
        elif is_a(part, _SIGNALS):
            members = (item for item in _attributes_of(part) if item[0] in _SIGNAL_FIELDS)
        elif not is_users_class(kind) and (digest := _digest_of(part)) is not None:
            description.append(digest)
        elif _has_plain_attributes(part):
            members = _attributes_of(part)
        parts += members
    return description


def parts_at(value: object, path: Path, copy_of: CopyOf = _itself) -> list[object]:
    """Return the parts of a value at a ``path``, which is followed as far as its steps can be told apart."""
    value = copy_of(value)
    if not path:
        return [value]
    step = path[0]
    inner: Iterable[object]
    if step in _GRAPH_STEPS and is_graph(value):
        is_view = isinstance(step, str)
        return parts_at(_table_of(value, "edges" if step == "edges" else "nodes"), path[is_view:], copy_of)
    if not is_a(value, CONTAINERS):
        attributes = dict(_attributes_of(value)) if _has_plain_attributes(value) else {}
        if step in attributes:
            return parts_at(attributes[step], path[1:], copy_of)
        is_method = any(type(vars(cls).get(step)) is types.FunctionType for cls in type(value).__mro__)  # type: ignore[call-overload]
        return [] if is_method else [value]  # A method that is only passed on reads nothing.
    if step is Step.LENGTH:
        return [_length_of(value)]
    if step is Step.ITERATED:
        inner = _members_of(value, "keys")
    elif step is Step.ANY_ITEM or not is_a(value, DICTS):
        inner = _members_of(value, "values")
    else:
        inner = [_base_of(value).get(value, step, UNSET)]
    return [part for member in inner for part in parts_at(member, path[1:], copy_of)]


def is_graph(value: object) -> bool:
    """Return whether a value is a networkx graph."""
    graph = getattr(sys.modules.get("networkx"), "Graph", None)
    return graph is not None and is_a(value, (graph,))


def _table_of(graph: object, view: str) -> dict[object, object]:
    """Return the "nodes" or "edges" of a graph with their attributes, without filling its cache of views."""
    maker = next(vars(cls)[view] for cls in type(graph).__mro__ if view in vars(cls) and not is_users_class(cls))
    return dict(maker.func(graph).items())


def is_input(value: object, path: Path) -> bool:
    """Return whether a collection has content at a ``path``, which may then be an initial value of the nodes."""
    if is_graph(value):  # Its nodes and edges are no content of the attributes that the code may fill.
        return bool(path) and path[0] in _GRAPH_STEPS and has_content(parts_at(value, path))
    of_members = path[:-1] if path and path[-1] in (Step.LENGTH, Step.ITERATED) else path
    return is_a(value, CONTAINERS) and has_content(parts_at(value, of_members))


def has_content(value: object) -> bool:
    """Return whether a value holds data. Flags, zeros and empty containers rather wait for data."""
    parts = [value]
    opened: set[int] = set()
    for part in parts:  # The list grows.
        if is_a(part, CONTAINERS):
            parts += () if id(part) in opened else _members_of(part, "values")
            opened.add(id(part))
        elif part is not UNSET and (type(part) not in ATOMS or (part and part is not True)):
            return True
    return False


def _has_plain_attributes(value: object) -> bool:
    kind = type(value)
    is_data = is_users_class(kind) or issubclass(kind, HOLDERS) or is_third_party(kind.__module__)
    return is_data and not is_a(value, CODE)


def _text_of(buffer: Any) -> object:
    return buffer.closed or buffer.getvalue()


def _digest_of(value: Any) -> object:
    """Return a hash of an array, or of a library's object that defines its own state, as a DataFrame does; or None."""
    with suppress(TypeError, ValueError):  # Only an array has a buffer.
        buffer = memoryview(value)
        return "O" in buffer.format or hash(buffer.tobytes())  # "O" stands for addresses.
    kind: Any = type(value)
    if is_third_party(kind.__module__) and kind.__getstate__ is not object.__getstate__:
        with suppress(Exception):  # The library decides what cannot be pickled.
            written = io.BytesIO()
            pickler = pickle.Pickler(written)
            pickler.fast = True  # Without the memo, equal values have equal bytes.
            pickler.dump(value)
            return hash(written.getvalue())
    return None


def _length_of(container: Any) -> int:
    if is_a(container, (defaultdict,)):
        return sum(1 for _ in _members_of(container, "keys"))
    length: int = _base_of(container).__len__(container)
    return length


def _base_of(container: object) -> Any:
    return next(kind for kind in CONTAINERS if is_a(container, (kind,)))


def _members_of(container: Any, view: str) -> Iterable[object]:
    """Return the members of a built-in container. Of a dictionary, return the ``view`` "keys" or "values"."""
    if is_a(container, (defaultdict,)):  # Looking up a key adds a blank value, which is no change.
        container = {key: value for key, value in dict.items(container) if not _is_blank(value)}
    kind = _base_of(container)
    members: Iterable[object] = getattr(kind, view if kind in DICTS else "__iter__")(container)
    return members


def _is_blank(value: object) -> bool:
    return type(value) in (*ATOMS, *CONTAINERS) and not value


def _attributes_of(value: object) -> Iterator[tuple[object, object]]:
    """Yield the items of an object's dictionary and of its slots. Filling a library's or a property's cache is none."""
    members = {name: member for cls in reversed(type(value).__mro__) for name, member in vars(cls).items()}
    for name, member in members.items():
        if name == "__dict__" and type(member) in (types.GetSetDescriptorType, types.MemberDescriptorType):
            for key, item in member.__get__(value).items():
                if type(members.get(key)) is not functools.cached_property and not str(key).endswith("__"):
                    yield key, item
        elif type(member) is types.MemberDescriptorType:
            with suppress(AttributeError):  # The slot is empty.
                yield name, member.__get__(value)
