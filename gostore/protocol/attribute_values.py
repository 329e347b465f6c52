"""Copies the attributes of a node's protocol object to another process, so that a predicate can read them there.

Each attribute travels as a value if it can be sent, and otherwise as the attributes of the object that it holds.
"""

from __future__ import annotations

from collections import deque
from typing import Any, Final

from gostore.protocol.node import Me
from gostore.protocol.value_classes import ClassTable
from gostore.protocol.values import pack, unpack

DEPTH_MAX: Final = 3
"""The number of levels of nested objects whose attributes are copied."""

_CLASS_NAME: Final = "__class_name__"
"""The entry that names the class of a nested object. To an earlier release, it is one more attribute."""


def pack_attributes(holder: Any, depth: int = DEPTH_MAX) -> dict[str, Any]:
    """Map each attribute of ``holder`` to its packed value, to such a map, or to None if it cannot be copied."""
    if isinstance(holder, Me):
        return {
            name: pack(getattr(holder, name)) for name in ("name", "peers", "life", "label", "data", "predecessors")
        }
    slots = (name for cls in type(holder).__mro__ for name in getattr(cls, "__slots__", ()) if hasattr(holder, name))
    names = [*getattr(holder, "__dict__", ()), *(name for name in slots if not name.startswith("__"))]
    return {name: _packed(getattr(holder, name), depth) for name in names}


def _packed(value: Any, depth: int) -> bytes | dict[str, Any] | None:
    try:
        return pack(list(value) if isinstance(value, deque) else value)
    except (TypeError, ValueError):
        is_object = not isinstance(value, list | tuple | dict | set | frozenset | deque) and not callable(value)
        has_attributes = hasattr(value, "__dict__") or hasattr(value, "__slots__")
        if not (is_object and has_attributes and depth):
            return None
        return pack_attributes(value, depth - 1) | {_CLASS_NAME: pack(type(value).__name__)}


def unpack_attributes(packed: dict[str, Any], classes: ClassTable, cls: type = object) -> Any:
    """Return an object with the attributes of :func:`pack_attributes`, and with the methods of ``cls``.

    A nested object gets the user's class of its name, so that ``isinstance`` works. Reading an attribute that could not
    be copied raises an ``AttributeError`` that says so.
    """
    from gostore.usercode.copied_names import definitions_seen_by  # only clients need it

    known = {one.__name__: one for _, one in definitions_seen_by(cls) if isinstance(one, type)}
    return _rebuilt(packed, classes, cls, known)


def _rebuilt(packed: dict[str, Any], classes: ClassTable, cls: type, known: dict[str, type]) -> Any:
    def refuse(_: object) -> None:
        raise AttributeError("this attribute cannot be copied from a node's process; use peek=, or gs.simulate(...)")

    missing = {name: property(refuse) for name, value in packed.items() if value is None}
    try:
        copy: Any = object.__new__(type(cls.__name__, (cls,), missing) if missing or cls is object else cls)
    except TypeError:  # The class is abstract, or has a built-in base such as Exception.
        copy = type(cls.__name__, (), missing)()
    for name, value in packed.items():
        if isinstance(value, dict):
            inner = known.get(unpack(value[_CLASS_NAME]), object) if _CLASS_NAME in value else object
            object.__setattr__(copy, name, _rebuilt(value, classes, inner, known))
        elif value is not None and name != _CLASS_NAME:
            object.__setattr__(copy, name, unpack(value, classes))
    return copy
