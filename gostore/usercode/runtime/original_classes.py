"""Lets the loaded copy of a user's source take some of its classes from the user's program instead of defining them."""

from __future__ import annotations

import ast
from typing import Final

ORIGINALS: Final = "__originals__"
"""The builtin of user code that maps a dotted path, such as ``Server.Get``, to the class that is used there."""

_CLASS_MAKERS: Final = ("namedtuple", "NamedTuple", "Enum", "Flag")


def use_originals(body: list[ast.stmt], prefix: str = "") -> None:
    """Rewrite the statements of a module or class so that each class is defined only if :data:`ORIGINALS` lacks it."""
    for index, node in enumerate(body):
        match node:
            case ast.If(body=inner):  # a class that was indented in its file
                use_originals(inner, prefix)
            case ast.ClassDef(name=name):
                use_originals(node.body, f"{prefix}{name}.")
                is_given, given = _lookup(prefix + name)
                assignment = ast.Assign([ast.Name(name, ast.Store())], given)
                body[index] = ast.copy_location(ast.If(is_given, [assignment], [node]), node)
            case ast.Assign([ast.Name(name)], ast.Call(ast.Name(maker) | ast.Attribute(attr=maker))):
                if maker.endswith(_CLASS_MAKERS):
                    node.value = ast.copy_location(ast.IfExp(*_lookup(prefix + name), node.value), node.value)


def _lookup(path: str) -> tuple[ast.expr, ast.expr]:
    """Return the expressions ``path in ORIGINALS`` and ``ORIGINALS[path]``."""
    is_given = ast.Compare(ast.Constant(path), [ast.In()], [ast.Name(ORIGINALS, ast.Load())])
    return is_given, ast.Subscript(ast.Name(ORIGINALS, ast.Load()), ast.Constant(path), ast.Load())
