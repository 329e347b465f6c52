"""The variables that a state machine can change, although they are no part of its state, nor of a snapshot.

They are found by following references from the machine's class: to functions, their global variables, closures and
defaults, and on to other classes, objects and modules. Only the node's own copy of the code is followed. Installed
libraries are shared with other nodes, and their caches change for other reasons.
"""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from enum import Enum
from functools import partial
from sys import stdlib_module_names
from types import CodeType, FunctionType, MethodType, ModuleType
from typing import Any

import gostore as gs
from gostore.algorithms.machine_snapshots import attributes_of
from gostore.algorithms.snapshot_fidelity import ATOMS, PARTS_PER_CALL

Variable = tuple[str, Any]
"""A value, with the name under which a warning mentions it."""


def outer_variables(machine: object) -> dict[str, str]:
    """Return a text for each such variable, which changes when the variable does."""
    if hasattr(machine, "__setstate__"):  # the machine itself decides what its state is
        return {}
    texts: dict[str, list[str]] = {}
    visited: dict[int, object] = {}  # It holds the values, so that no id is used again.
    unvisited: deque[Variable] = deque([("", type(machine))])

    def visit_some() -> None:
        for _ in range(min(len(unvisited), PARTS_PER_CALL)):
            name, value = unvisited.popleft()
            texts.setdefault(name, []).append(_text_of(value))
            if id(value) not in visited:
                visited[id(value)] = value
                unvisited.extend(_references_of(name, value, type(machine)))

    while unvisited:
        gs.call_with_own_limit(visit_some)
    return {name: "\n".join(parts) for name, parts in texts.items()}


def _text_of(value: Any) -> str:
    if isinstance(value, type | FunctionType | ModuleType):
        return value.__name__
    if hasattr(type(value), "getstate"):  # a random generator
        return repr(value.getstate())
    return re.sub(" at 0x[0-9a-fA-F]+>", ">", repr(value))  # a copy of the node has other addresses


def _references_of(name: str, value: Any, machine_class: type) -> Iterator[Variable]:
    if isinstance(value, FunctionType) and _is_own(value.__globals__):
        yield from _variables_in(value.__globals__, _names_in(value.__code__))
        for variable, cell in zip(value.__code__.co_freevars, value.__closure__ or (), strict=True):
            with suppress(ValueError):  # the cell is empty
                yield variable, cell.cell_contents
    if isinstance(value, type) and not _is_standard(value) and not issubclass(value, Enum):
        for attribute, member in vars(value).items():
            is_saved = value in machine_class.__mro__ and isinstance(member, dict | list | set | deque)
            if not is_saved and (isinstance(member, FunctionType) or not attribute.startswith("__")):
                yield f"{value.__name__}.{attribute}", member
    parts = _parts_of(value)
    if not isinstance(value, dict | list | tuple | deque) or not ATOMS.issuperset(map(type, parts)):
        yield from ((name, part) for part in parts)


def _parts_of(value: Any) -> Iterable[Any]:
    """Return the values to which a value refers, and which have no name of their own."""
    match value:
        case dict():
            return value.values()
        case list() | tuple() | deque():
            return value
        case type():
            return value.__bases__
        case FunctionType() if _is_own(value.__globals__):
            return filter(None, [value.__defaults__, value.__kwdefaults__, vars(value)])
        case MethodType():
            return value.__func__, value.__self__
        case property():
            return value.fget, value.fset
        case partial():
            return value.func, value.args, value.keywords
        case ModuleType() | Enum():
            return ()
    if not _is_standard(type(value)):
        return type(value), attributes_of(value)
    return [value.__wrapped__] if hasattr(value, "__wrapped__") else ()  # a decorator, such as staticmethod


def _variables_in(scope: Mapping[str, Any], names: list[str]) -> Iterator[Variable]:
    """Yield the variables of a module that have one of ``names``, and those of the modules among them."""
    for name in filter(scope.__contains__, names):
        value = scope[name]
        if not isinstance(value, ModuleType):
            yield name, value
        elif _is_own(vars(value)):
            yield from _variables_in(vars(value), [other for other in names if other != name])


def _is_own(scope: Mapping[str, Any]) -> bool:
    """Return whether these are the globals of the node's own code, which has other builtins than Python's modules."""
    shared = vars(re)["__builtins__"]
    return scope.get("__builtins__", shared) is not shared


def _is_standard(cls: type) -> bool:
    return cls.__module__.partition(".")[0] in stdlib_module_names


def _names_in(code: CodeType) -> list[str]:
    inner = [name for one in code.co_consts if isinstance(one, CodeType) for name in _names_in(one)]
    return [*code.co_names, *inner]
