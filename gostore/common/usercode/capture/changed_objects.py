"""Finds the objects in the user's modules that the program has changed in place, as with ``settings.RING.add("n4")``.

A node loads these modules again, which undoes such a change. So each object is compared with that of a fresh copy of
its module. A part in which two fresh copies differ comes from a clock or a random number, and is left to each node.
"""

from __future__ import annotations

import ast
import functools
import io
import pickle
import random
import re
import sys
import types
from collections.abc import Iterator
from typing import Any, Final, NamedTuple

from gostore.common.usercode import module_bundle
from gostore.common.usercode.capture.source_lookup import definition_of
from gostore.common.usercode.capture.source_match import closed_over, first_line
from gostore.common.usercode.endless_iterators import DISPATCH_TABLE
from gostore.common.usercode.free_names import bound_in, names_read
from gostore.common.usercode.literals import NOTHING, format_literal, is_plain
from gostore.common.usercode.module_origin import is_own, is_user_code
from gostore.common.usercode.runtime.environment import ServiceEnvironment
from gostore.common.usercode.runtime.virtual_random import is_generator
from gostore.common.usercode.runtime.virtual_time import Clock
from gostore.common.usercode.syntax_trees import shared_tree
from gostore.common.usercode.value_kinds import is_mutable_data

DEPTH_MAX: Final = 8
"""How many levels of an object are compared part by part. Deeper ones are compared as a whole."""

_WORD: Final = re.compile(r"\w+")


class Change(NamedTuple):
    """The ``value`` of the part of a ``module`` at a ``path`` such as ``.RING.names``."""

    module: str
    path: str
    value: Any
    is_refilled: bool
    """Whether a fresh copy has a built-in container of the same type there, to which other objects may refer."""


def changed_objects(source: str) -> Iterator[Change]:
    """Yield the changed parts of the objects in the modules that are bundled with ``source``."""
    bundle = [module for module in module_bundle.read(source) if is_own(module.name)]
    modules = [module.name for module in bundle]
    objects = [
        (module, name, value)
        for module in modules
        for name, value in vars(sys.modules[module]).items()
        if not name.startswith("__") and is_mutable_data(value) and not is_plain(value)
    ]

    @functools.cache
    def fresh(is_virtual: bool) -> dict[str, types.ModuleType]:
        clock = Clock(float, float if is_virtual else None)
        environment = ServiceEnvironment(random.Random(is_virtual), clock, {})
        environment.note = lambda text: None
        return {name: environment.modules.own_module(sys.modules[name]) for name in modules}

    def is_repeatable(module: str, steps: list[str], first: Any) -> bool:
        second = functools.reduce(lambda it, step: _parts_of(it).get(step, NOTHING), steps, fresh(False)[module])
        return _content_of(first) == _content_of(second)

    def changes(module: str, steps: list[str], first: Any, value: Any) -> Iterator[Change]:
        if _content_of(first) == _content_of(value) or _belongs_to_process(value):
            return
        old, new = _parts_of(first), _parts_of(value)
        is_extended = type(first).__name__ == type(value).__name__ and list(new)[: len(old)] == list(old)
        is_divided = is_extended and new and len(steps) < DEPTH_MAX
        if (is_plain(value) or not is_divided) and is_repeatable(module, steps, first):
            is_refilled = type(first) is type(value) and type(value) in (list, dict, set)
            yield Change(module, "".join(steps), value, is_refilled)
        elif is_divided:  # The other parts keep using the node's own clock, and its own copy of the module.
            for step, part in new.items():
                if step in old:
                    yield from changes(module, [*steps, step], old[step], part)
                elif not _belongs_to_process(part):
                    target, added = (step.replace("]", ":]"), [part]) if type(value) is list else (step, part)
                    yield Change(module, "".join([*steps, target]), added, is_refilled=False)

    texts = [module.text for module in bundle]
    reached = _reached_names(module_bundle.without_bundle(source), texts) if objects else ()
    for module, name, value in objects:
        if name in reached:
            yield from changes(module, [f".{name}"], vars(fresh(True)[module]).get(name, NOTHING), value)


def _reached_names(source: str, texts: list[str]) -> set[str]:
    """Return the words of ``source``, and of the modules' statements that it leads to. Nodes use no other variable."""
    reached = set(_WORD.findall(source))
    waiting = [statement for text in texts for statement in _statements_of(text)]
    while found := [words for subjects, words in waiting if not reached.isdisjoint(subjects)]:
        waiting = [statement for statement in waiting if reached.isdisjoint(statement[0])]
        reached.update(*found)
    return reached


@functools.lru_cache(maxsize=100)
def _statements_of(text: str) -> list[tuple[set[str], set[str]]]:
    """Return the names that each top-level statement may bind or change, and all its words."""
    lines = text.split("\n")
    return [
        (
            set(bound_in(node)).union(*map(names_read, getattr(node, "decorator_list", ()))) or names_read(node),
            set(_WORD.findall("\n".join(lines[first_line(node) - 1 : node.end_lineno]))),
        )
        for node in shared_tree(text).body
        if not isinstance(node, ast.Import)
    ]


def _parts_of(value: Any) -> dict[str, Any]:
    """Return the parts of a value by the text that selects each, if assigning all of them makes the whole value."""
    if type(value) is list:
        return {f"[{index}]": part for index, part in enumerate(value)}
    if type(value) is dict and all(map(is_plain, value)):
        return {f"[{format_literal(key)}]": part for key, part in value.items()}
    if type(value) is types.ModuleType or _has_only_attributes(value):
        return {f".{name}": part for name, part in vars(value).items()}
    return {}


def _has_only_attributes(value: object) -> bool:
    """Return whether a value is an object of the user's whose whole state is in attributes that can be assigned."""
    *own, _ = type(value).__mro__
    is_usual = all(is_user_code(cls) and {"__slots__", "__setattr__"}.isdisjoint(vars(cls)) for cls in own)
    return bool(own) and is_usual and is_mutable_data(value) and all(map(str.isidentifier, vars(value)))


def _belongs_to_process(value: Any) -> bool:
    """Return whether a value is a lock, a connection, a random generator or the like, which each node makes itself."""
    if type(value) in DISPATCH_TABLE or not is_mutable_data(value):
        return False
    try:
        value.__reduce_ex__(pickle.DEFAULT_PROTOCOL)
    except Exception:  # Each type refuses in its own way.
        return True
    return is_generator(value)


class _ContentPickler(pickle.Pickler):
    """Writes the same bytes for equal values, even if they belong to different copies of a module."""

    dispatch_table = DISPATCH_TABLE

    def persistent_id(self, value: Any) -> Any:
        if type(value) in (str, bytes):  # The memo would tell whether equal texts are one object.
            return hash(value)
        if isinstance(value, set | frozenset):
            return hash(frozenset(map(_content_of, value)))
        if isinstance(value, types.FunctionType) and "<" in value.__qualname__ and is_user_code(value):
            # Lambdas and closures share their names.
            place = hash((value.__module__, value.__qualname__, _place_of_lambda(value)))
            return place, [*closed_over(value).values()], value.__defaults__, value.__kwdefaults__
        if isinstance(value, type | types.FunctionType | types.ModuleType):
            # A node may have its own version of a library's definition, from another module.
            home = getattr(value, "__module__", "") if is_user_code(value) else ""
            return hash((home, getattr(value, "__qualname__", value.__name__)))
        return None

    def reducer_override(self, value: Any) -> Any:
        return (int, ()) if _belongs_to_process(value) else NotImplemented


def _place_of_lambda(function: types.FunctionType) -> object:
    """Return the line of a lambda in its module's present text, and its last column. Any other function has None."""
    code = function.__code__
    if code.co_name != "<lambda>":
        return None
    # An edit may have moved the lines since the program's import. A fresh copy has the present ones.
    definition = None if "__step__" in code.co_names else definition_of(function)
    line = code.co_firstlineno if definition is None else definition.first
    return line, max(column or 0 for *_, column in code.co_positions())


def _content_of(value: object) -> bytes | None:
    """Return a description of a value, or None if its class fails to give one."""
    try:
        _ContentPickler(stream := io.BytesIO()).dump(value)
    except Exception:  # Pickling runs the class's own code, which may raise anything.
        return None
    return stream.getvalue()
