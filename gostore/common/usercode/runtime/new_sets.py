"""Lets the model checker see the sets that user code creates or receives, so that it can vary their order."""

from __future__ import annotations

import ast
from collections.abc import Callable, Collection, Iterator
from contextvars import ContextVar
from typing import Any, Final

from gostore.common.usercode.syntax_trees import all_nodes

NEW_SET: Final = "__new_set__"
"""The builtin that gets the value of each expression that :func:`set_expressions` finds."""

_FUNCTIONS: Final = (ast.FunctionDef, ast.AsyncFunctionDef, ast.Lambda)
_SET_OPERATORS: Final = (ast.BitAnd, ast.BitOr, ast.BitXor, ast.Sub)


STAND_IN: Final[ContextVar[Callable[[Any], Any] | None]] = ContextVar("stand_in", default=None)
"""Returns what user code gets in place of a set. It does not apply to other threads, such as a client's."""


class NewSets:
    """Notes whether user code has created or received a set."""

    was_created = was_received = False

    def created(self, value: Any) -> Any:
        """Return what user code gets for the ``value`` of an expression that creates sets."""
        self.was_created = True
        return value if (stand_in := STAND_IN.get()) is None else stand_in(value)

    def received(self, members: set[Any] | frozenset[Any]) -> Any:
        """Return what user code gets for a set in a message, a request or a saved value."""
        self.was_received |= len(members) > 1
        return members if (stand_in := STAND_IN.get()) is None else stand_in(members)


NEW_SETS: Final = NewSets()


def nodes_in_functions(tree: ast.AST) -> Collection[ast.AST]:
    """Return the nodes of ``tree`` that lie within a function, parents before their children."""
    inside: dict[ast.AST, None] = {}
    for node in all_nodes(tree):
        if node in inside or isinstance(node, _FUNCTIONS):
            inside |= dict.fromkeys(ast.iter_child_nodes(node))
    return inside


def set_expressions(tree: ast.AST) -> Iterator[ast.expr]:
    """Yield the expressions in the functions of ``tree`` that create a set, or an object that will."""
    views = set[str]()
    tested = set[ast.AST]()
    for node in all_nodes(tree):
        match node:
            case ast.Assign([ast.Name(name)], value) if _is_view(value, ()):
                views.add(name)
            case ast.Compare(comparators=operands):  # Python folds `x in {1, 2}` into a constant
                tested.update(operands)
    for node in nodes_in_functions(tree):
        if isinstance(node, ast.expr) and node not in tested and _creates_set(node, views):
            yield node


def _creates_set(node: ast.expr, views: set[str]) -> bool:
    match node:
        case ast.BinOp(left, sign, right):
            return isinstance(sign, _SET_OPERATORS) and (_is_view(left, views) or _is_view(right, views))
        case ast.Call(ast.Name("isinstance")):
            return False
        case ast.Call(function, args):  # also defaultdict(set) and map(set, ...)
            return any(isinstance(one, ast.Name) and one.id in ("set", "frozenset") for one in (function, *args))
    return isinstance(node, ast.Set | ast.SetComp)


def _is_view(node: ast.expr, views: set[str] | tuple[()]) -> bool:
    """Return whether ``node`` is a view of a dictionary, or one of the variables ``views`` that hold one."""
    match node:
        case ast.Call(ast.Attribute(attr="keys" | "items"), []):
            return True
    return isinstance(node, ast.Name) and node.id in views
