"""Tells from a function's syntax tree whether it judges by a variable, changes it, or merely displays it."""

from __future__ import annotations

import ast
import functools
import linecache
import logging
import types
from collections.abc import Iterator
from enum import Enum, auto
from typing import Final, NamedTuple

from gostore.usercode.free_names import codes_in

WHOLE: Final = object()
"""The part of a variable that a use concerns if it names no constant key and no attribute."""

_MUTATORS: Final = frozenset({
    "add", "append", "appendleft", "difference_update", "discard", "extend", "extendleft", "insert",
    "intersection_update", "pop", "popitem", "popleft", "remove", "setdefault", "subtract", "update",
})  # fmt: skip
"""The methods that change a built-in container, other than ``clear``."""


class Access(Enum):
    """What an expression does with a variable."""

    READ = auto()
    DISPLAY = auto()
    """The value is printed, logged, or put into the message of a failure."""
    RESET = auto()
    """The variable is cleared, or set to a constant."""
    UPDATE = auto()


class Use(NamedTuple):
    """One access to the ``part`` of a variable, which is a key, the name of an attribute, or :data:`WHOLE`."""

    access: Access
    part: object
    is_attribute: bool = False
    """Whether the name follows a dot, as in ``self.limit``, and may therefore be that of another variable."""


def uses_of(name: str, function: types.FunctionType) -> list[Use]:
    """Return how a function uses the variable or attribute ``name``. Without its source, it reads the whole."""
    code = function.__code__
    parents = _parents_in("".join(linecache.getlines(code.co_filename, function.__globals__)))
    lines = {line for inner in codes_in(code) for _, _, line in inner.co_lines()}
    named = (node for node in parents if name == getattr(node, "id", getattr(node, "attr", None)))
    uses = [
        _use_at(node, parents, function)._replace(is_attribute=isinstance(node, ast.Attribute))
        for node in named
        if getattr(node, "lineno", None) in lines
    ]
    return uses or [Use(Access.READ, WHOLE)]


@functools.lru_cache(maxsize=16)
def _parents_in(source: str) -> dict[ast.AST, ast.AST]:
    try:
        tree = ast.parse(source)
    except SyntaxError:  # A notebook's cell may have magics, and a file may have been edited since its import.
        return {}
    return {child: node for node in ast.walk(tree) for child in ast.iter_child_nodes(node)}


def _use_at(node: ast.AST, parents: dict[ast.AST, ast.AST], function: types.FunctionType) -> Use:
    path: list[object] = []
    while isinstance(parent := parents[node], ast.Attribute | ast.Subscript) and parent.value is node:
        path.append(parent.attr if isinstance(parent, ast.Attribute) else _constant(parent.slice))
        node = parent
    method = path.pop() if isinstance(parent, ast.Call) and parent.func is node and path else None
    if method in ("get", "setdefault") and isinstance(parent, ast.Call) and parent.args:
        path.append(_constant(parent.args[0]))
    part = path[0] if path else WHOLE
    if not isinstance(getattr(node, "ctx", None), ast.Load):
        is_reset = isinstance(parent, ast.Assign) and _is_blank(parent.value)
        return Use(Access.RESET if is_reset else Access.UPDATE, part)
    if method == "clear" or method in _MUTATORS:
        return Use(Access.RESET if method == "clear" else Access.UPDATE, part)
    is_displayed = any(_displays(outer, inner, function) for inner, outer in _enclosing(node, parents))
    return Use(Access.DISPLAY if is_displayed else Access.READ, part)


def _constant(node: ast.expr) -> object:
    return node.value if isinstance(node, ast.Constant) else WHOLE


def _is_blank(node: ast.expr) -> bool:
    """Return whether an expression is a literal, or a call without arguments such as ``set()``."""
    if isinstance(node, ast.Call):
        return not (node.args or node.keywords)
    return not any(isinstance(part, ast.Name) for part in ast.walk(node))


def _enclosing(node: ast.AST, parents: dict[ast.AST, ast.AST]) -> Iterator[tuple[ast.AST, ast.AST]]:
    """Yield ``node`` and each expression around it together with its parent, up to the statement."""
    while not isinstance(node, ast.stmt):
        yield node, parents[node]
        node = parents[node]


def _displays(outer: ast.AST, inner: ast.AST, function: types.FunctionType) -> bool:
    match outer:
        case ast.Assert(msg=message):
            return inner is message
        case ast.Raise() | ast.Return(value=ast.JoinedStr()):
            return True
        case ast.IfExp(test=test):
            return inner is not test and isinstance(inner, ast.JoinedStr)
        case ast.Call(func=ast.Name(id=callee)):
            return function.__globals__.get(callee, function.__builtins__.get(callee)) is print
        case ast.Call(func=ast.Attribute(value=ast.Name(id=owner))):
            logger = function.__globals__.get(owner)
            return logger is logging or issubclass(type(logger), logging.Logger)
    return False
