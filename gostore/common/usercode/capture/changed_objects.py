"""Finds the objects in the user's modules that the program has changed in place, as with ``settings.RING.add("n4")``.

A node loads these modules again, which undoes such a change. So each object is compared with that of a fresh copy of
its module. A part in which two fresh copies differ comes from a clock or a random number, and is left to each node.
"""

from __future__ import annotations

import functools
import io
import pickle
import random
import re
import sys
import types
from collections.abc import Iterator
from typing import Any, Final

from gostore.common.usercode import module_bundle
from gostore.common.usercode.endless_iterators import DISPATCH_TABLE
from gostore.common.usercode.literals import NOTHING, is_plain
from gostore.common.usercode.module_origin import is_own, is_user_code
from gostore.common.usercode.runtime.environment import ServiceEnvironment
from gostore.common.usercode.runtime.virtual_random import is_generator
from gostore.common.usercode.runtime.virtual_time import Clock
from gostore.common.usercode.value_kinds import is_mutable_data

DEPTH_MAX: Final = 8
"""How many levels of the user's objects are compared attribute by attribute. Deeper ones are compared as a whole."""


def changed_objects(source: str) -> Iterator[tuple[str, str, Any]]:
    """Yield the module, the dotted path and the value of each changed part, for the modules bundled with ``source``."""
    modules = [module.name for module in module_bundle.read(source) if is_own(module.name)]

    @functools.cache
    def fresh(is_virtual: bool) -> dict[str, types.ModuleType]:
        clock = Clock(float, float if is_virtual else None)
        environment = ServiceEnvironment(random.Random(is_virtual), clock, {})
        environment.note = lambda text: None
        return {name: environment.modules.own_module(sys.modules[name]) for name in modules}

    def changes(module: str, path: list[str], value: Any) -> Iterator[tuple[str, str, Any]]:
        first = functools.reduce(_attribute, path, fresh(True)[module])
        if first is value or is_generator(value):
            return
        is_same_class = type(first).__qualname__ == type(value).__qualname__
        if is_same_class and len(path) < DEPTH_MAX and _has_only_attributes(value) and {*vars(first)} <= {*vars(value)}:
            for name, part in vars(value).items():
                yield from changes(module, [*path, name], part)
            return
        content = _content_of(first)
        if _content_of(value) != content == _content_of(functools.reduce(_attribute, path, fresh(False)[module])):
            yield module, ".".join(path), value

    for module in modules:
        for name, value in list(vars(sys.modules[module]).items()):
            is_object = not name.startswith("__") and is_mutable_data(value) and not is_plain(value)
            # A name that occurs only in its own definition is not worth loading the modules again.
            if is_object and len(re.findall(rf"\b{re.escape(name)}\b", source)) > 1:
                yield from changes(module, [name], value)


def _attribute(owner: Any, name: str) -> Any:
    return getattr(owner, "__dict__", {}).get(name, NOTHING)


def _has_only_attributes(value: object) -> bool:
    """Return whether a value is an object of the user's whose whole state is in attributes that can be assigned."""
    *own, _ = type(value).__mro__
    is_usual = all(is_user_code(cls) and {"__slots__", "__setattr__"}.isdisjoint(vars(cls)) for cls in own)
    return bool(own) and is_usual and is_mutable_data(value) and all(map(str.isidentifier, vars(value)))


class _ContentPickler(pickle.Pickler):
    """Writes the same bytes for equal values, even if they belong to different copies of a module."""

    dispatch_table = DISPATCH_TABLE

    def persistent_id(self, value: Any) -> Any:
        if type(value) in (str, bytes):  # The memo would tell whether equal texts are one object.
            return hash(value)
        if isinstance(value, set | frozenset):
            return hash(frozenset(map(_content_of, value)))
        if isinstance(value, type | types.FunctionType | types.ModuleType):
            return hash(getattr(value, "__qualname__", value.__name__))
        return None


def _content_of(value: object) -> bytes | None:
    """Return a description of a value, or None if it has none, as a lock or a connection."""
    try:
        _ContentPickler(stream := io.BytesIO()).dump(value)
    except Exception:  # Pickling runs the class's own code, which may raise anything.
        return None
    return stream.getvalue()
