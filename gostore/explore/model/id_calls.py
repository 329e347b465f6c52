"""The library functions to which a unique ID may be passed. Any other one may depend on the ID's value."""

from __future__ import annotations

import functools
import types
from collections import deque
from enum import Enum, auto
from typing import Any, Final

from gostore.protocol.class_loading import is_node_module
from gostore.usercode.module_origin import home_of, is_library

_COPYING: Final = frozenset(
    {
        "str",
        "repr",
        "format",
        "hex",
        "print",
        "type",
        "getattr",
        "setattr",
        "hasattr",
        "dict",
        "next",
        "bool",
        "any",
        "all",
        "id",
        "callable",
        "locals",
        "vars",
        "globals",
        "dir",
    }
)
_COPYING_MODULES: Final = frozenset({"copy", "dataclasses", "json", "typing", "types", "uuid", "logging", "gostore"})
_ITERATING: Final = frozenset(
    {
        "len",
        "list",
        "tuple",
        "iter",
        "enumerate",
        "zip",
        "reversed",
        "chain",
        "islice",
        "deque",
        "defaultdict",
        "OrderedDict",
        "Counter",
        "choice",
        "sample",
        "shuffle",
    }
)
_CONVERTING_METHODS: Final = frozenset({"format", "join", "encode", "decode", "hex", "to_bytes", "lower"})
_SPLITTING_METHODS: Final = frozenset(
    {"split", "rsplit", "partition", "rpartition", "removeprefix", "strip", "replace"}
)


class CallKind(Enum):
    """What a function may do with an ID among its arguments."""

    HARMLESS = auto()
    """It stores, copies or prints it, or it is the user's code, whose own operations are watched."""
    ITERATING = auto()
    """The same for the IDs in a container, but it would take the text of an ID apart."""
    SPLITTING = auto()
    """A method of text that is harmless unless it looks for digits."""
    UNKNOWN = auto()


def kind_of_call(function: Any) -> CallKind:
    owner, name = getattr(function, "__self__", None), getattr(function, "__name__", "")
    if name in _ITERATING and not _is_own(home_of(function)):
        return CallKind.ITERATING
    if isinstance(owner, str | bytes | int):
        if name in _SPLITTING_METHODS:
            return CallKind.SPLITTING
        return CallKind.HARMLESS if name in _CONVERTING_METHODS else CallKind.UNKNOWN
    is_exception = isinstance(function, type) and issubclass(function, BaseException)
    if is_exception or isinstance(owner, list | tuple | dict | set | frozenset | deque | types.GeneratorType):
        return CallKind.HARMLESS
    if isinstance(function, functools.partial):
        return kind_of_call(function.func)
    home = home_of(function)
    is_copying = name in _COPYING if home == "builtins" else home.partition(".")[0] in _COPYING_MODULES
    return CallKind.HARMLESS if is_copying or _is_own(home) else CallKind.UNKNOWN


@functools.lru_cache(maxsize=1_000)
def _is_own(module: str) -> bool:
    return is_node_module(module) or not is_library(module)
