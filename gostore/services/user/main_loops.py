"""Recognizes an ``on_start`` that is the main loop of its service, so that calls need not wait for its end."""

from __future__ import annotations

import ast
import functools
import linecache
from typing import Any, Final

from gostore.usercode.syntax_trees import parse

_TRANSPARENT_MANAGERS: Final = ("watch", "lease", "lock")
"""The methods of ``db`` whose context managers let every exception pass."""


def is_in_main_loop(coroutine: Any) -> bool:
    """Return whether a coroutine, or one of its module that it awaits, is in a loop after which it cannot continue.

    That is a ``while True`` or a loop over a watch, without ``break`` or ``return``, and with nothing around it that
    could catch an error.
    """
    first = getattr(coroutine, "cr_frame", None)
    while first is not None and (frame := getattr(coroutine, "cr_frame", None)) and frame.f_globals is first.f_globals:
        source = "".join(linecache.getlines(frame.f_code.co_filename))
        statements = _statements_around(source, frame.f_lineno)
        for statement in statements:
            if _may_catch(statement):
                return False
            if _is_endless(statement, statements):
                return True
        coroutine = coroutine.cr_await
    return False


@functools.lru_cache(maxsize=64)
def _statements_around(source: str, line: int) -> list[ast.stmt]:
    """Return the statements of a function that contain this line, the outermost first."""
    try:
        tree = parse(source)
    except SyntaxError:  # The file has been edited since it was imported.
        return []
    statements: list[ast.stmt] = []
    for node in ast.walk(tree):
        if isinstance(node, ast.stmt) and node.lineno <= line <= (node.end_lineno or 0):
            if isinstance(node, ast.AsyncFunctionDef):
                statements.clear()
            statements.append(node)
    return statements


def _called_method(expression: ast.expr) -> str:
    match expression:
        case ast.Call(ast.Attribute(attr=name)):
            return name
    return ""


def _may_catch(statement: ast.stmt) -> bool:
    match statement:
        case ast.Try(handlers=handlers) | ast.TryStar(handlers=handlers):
            # Only the end of the node cancels on_start.
            return not all(one.type and ast.unparse(one.type).endswith("CancelledError") for one in handlers)
        case ast.With(items) | ast.AsyncWith(items):
            return any(_called_method(item.context_expr) not in _TRANSPARENT_MANAGERS for item in items)
    return False


def _is_endless(loop: ast.stmt, around: list[ast.stmt]) -> bool:
    if any(isinstance(part, ast.Break | ast.Return) for part in ast.walk(loop)):
        return False
    match loop:
        case ast.While(ast.Constant(value)):
            return bool(value)
        case ast.AsyncFor(iter=ast.Name(name)):
            items = (item for statement in around if isinstance(statement, ast.AsyncWith) for item in statement.items)
            return any(getattr(item.optional_vars, "id", None) == name for item in items)
        case ast.AsyncFor(iter=source):
            return _called_method(source) == "watch"
    return False
