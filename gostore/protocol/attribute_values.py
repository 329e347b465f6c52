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


def pack_attributes(holder: Any, depth: int = DEPTH_MAX) -> dict[str, Any]:
    """Map each attribute of ``holder`` to its packed value, to such a map, or to None if it cannot be copied."""
    if isinstance(holder, Me):
        return {name: pack(getattr(holder, name)) for name in ("name", "peers", "life")}
    slots = (name for cls in type(holder).__mro__ for name in getattr(cls, "__slots__", ()) if hasattr(holder, name))
    names = [*getattr(holder, "__dict__", ()), *(name for name in slots if not name.startswith("__"))]
    return {name: _packed(getattr(holder, name), depth) for name in names}


def _packed(value: Any, depth: int) -> bytes | dict[str, Any] | None:
    try:
        return pack(list(value) if isinstance(value, deque) else value)
    except (TypeError, ValueError):
        is_object = not isinstance(value, list | tuple | dict | set | frozenset | deque) and not callable(value)
        has_attributes = hasattr(value, "__dict__") or hasattr(value, "__slots__")
        return pack_attributes(value, depth - 1) if is_object and has_attributes and depth else None


def unpack_attributes(packed: dict[str, Any], classes: ClassTable, cls: type = object) -> Any:
    """Return an object with the attributes of :func:`pack_attributes`, and with the methods of ``cls``.

    Reading an attribute that could not be copied raises an ``AttributeError`` that says so.
    """

    def refuse(_: object) -> None:
        raise AttributeError("this attribute cannot be copied from a node's process; use peek=, or gs.simulate(...)")

    missing = {name: property(refuse) for name, value in packed.items() if value is None}
    copy: Any = object.__new__(type(cls.__name__, (cls,), missing))
    for name, value in packed.items():
        if value is not None:
            restored = unpack_attributes(value, classes) if isinstance(value, dict) else unpack(value, classes)
            object.__setattr__(copy, name, restored)
    return copy
