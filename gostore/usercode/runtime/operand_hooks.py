"""Rewrites user code so that the model checker sees which values it orders or computes with.

Only a search in which the protocol draws unique IDs runs this variant of the code. It supplies the hooks as builtins.
"""

from __future__ import annotations

import ast
from typing import Final

from gostore.usercode.syntax_trees import has_suspension, wrap_in_calls

COMPARED: Final = "__compared__"
"""The hook for each operand of ``<``, ``<=``, ``>`` and ``>=``."""
COMPUTED: Final = "__computed__"
"""The hook for each operand of an operation that depends on the digits of a value."""
CALLED: Final = "__called__"
"""The hook for a function that may order or hash its arguments. It gets the function, before the call."""

_ORDER: Final = (ast.Lt, ast.LtE, ast.Gt, ast.GtE)
_ARITHMETIC: Final = (ast.Mod, ast.FloorDiv, ast.Div, ast.BitAnd, ast.BitXor, ast.RShift, ast.Sub)
_FUNCTIONS: Final = ("sorted", "min", "max", "sort", "hash", "divmod", "heappush", "insort")


def insert_operand_hooks(tree: ast.Module) -> ast.Module:
    """Pass the operands in a syntax tree through the hooks, and return the tree."""
    hooks: dict[ast.AST, str] = {}
    for node in ast.walk(tree):
        if (found := _operands_of(node)) and not has_suspension(node):
            hooks |= found
    return wrap_in_calls(tree, hooks)


def _operands_of(node: ast.AST) -> dict[ast.AST, str]:
    match node:
        case ast.Compare(left, signs, others) if all(isinstance(sign, _ORDER) for sign in signs):
            return dict.fromkeys((left, *others), COMPARED)
        case ast.Compare(left, [ast.In() | ast.NotIn()], [ast.Call(ast.Name("range"))]):
            return {left: COMPUTED}
        case ast.BinOp(ast.Constant(str())):  # formatting
            return {}
        case ast.BinOp(left, sign, right) if isinstance(sign, _ARITHMETIC):
            return dict.fromkeys((left, right), COMPUTED)
        case ast.Subscript(value, ast.Constant(int()) | ast.UnaryOp()):
            return {value: COMPUTED}
        case ast.Call(ast.Name(name) | ast.Attribute(attr=name)) if name in _FUNCTIONS:
            return {node.func: CALLED}
    return {}
