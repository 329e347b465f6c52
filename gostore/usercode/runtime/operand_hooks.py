"""Rewrites user code so that the model checker sees which values it compares or computes with.

Only a search in which the protocol draws unique IDs runs this variant of the code. It supplies the hooks as builtins.
"""

from __future__ import annotations

import ast
import copy
from typing import Final

from gostore.usercode.syntax_trees import fill_locations, has_suspension, wrap_in_calls

COMPARED: Final = "__compared__"
"""The hook for each operand of ``==``, ``!=``, ``<``, ``<=``, ``>`` and ``>=``."""
LITERAL: Final = "__literal__"
"""The hook for a value that is tested for equality with a literal 0, which elsewhere stands for "no ID"."""
SEARCHED: Final = "__searched__"
"""The hook for the right operand of ``in``."""
COMPUTED: Final = "__computed__"
"""The hook for each operand of an operation that depends on the digits of a value."""
DERIVED: Final = "__derived__"
"""The hook for each operand of an operation that can keep different values apart, such as a sum or a slice."""
CALLED: Final = "__called__"
"""The hook for each function that is called. It gets the function, before the call."""

_COMPARISONS: Final = (ast.Eq, ast.NotEq, ast.Lt, ast.LtE, ast.Gt, ast.GtE)
_ARITHMETIC: Final = (ast.Mod, ast.FloorDiv, ast.Div, ast.BitAnd, ast.BitXor, ast.RShift, ast.Sub, ast.Pow)
_DERIVING: Final = (ast.Add, ast.Mult, ast.BitOr, ast.LShift)
_COMPUTING: Final = ("min", "max", "hash", "abs", "float", "round", "divmod", "pow", "sum", "sorted")
_UUID_FIELDS: Final = (
    "fields",
    "node",
    "time",
    "time_low",
    "time_mid",
    "time_hi_version",
    "clock_seq",
    "clock_seq_low",
)
_REWRITTEN: Final = ("range", "set", "frozenset", "isinstance", "super")
"""The functions that other rewrites or the compiler recognize by name."""


def insert_operand_hooks(tree: ast.Module) -> ast.Module:
    """Pass the operands in a syntax tree through the hooks, and return the tree."""
    hooks: dict[ast.AST, str] = {}
    # No ID exists yet while a module or a class is defined, and the loader recognizes some of their assignments.
    bodies = [tree.body, *(node.body for node in ast.walk(tree) if isinstance(node, ast.ClassDef))]
    skipped: set[ast.AST | None] = {
        one for body in bodies for one in body if isinstance(one, ast.Assign) and not _has_lambda(one)
    }
    for node in ast.walk(tree):  # parents come before their children
        skipped.update((getattr(node, "annotation", None), getattr(node, "returns", None)))
        if node in skipped or isinstance(node, ast.pattern):
            skipped.update(ast.iter_child_nodes(node))
        elif isinstance(node, ast.AugAssign):
            hooks |= _target_of(node)
        elif found := _operands_of(node):
            hooks |= _around_suspensions(node, found) if has_suspension(node) else found
    return wrap_in_calls(tree, hooks)


def _around_suspensions(node: ast.AST, hooks: dict[ast.AST, str]) -> dict[ast.AST, str]:
    """Return the hooks whose results no suspended frame holds, because the search could not identify such a frame."""
    match node:
        case ast.Call(ast.Name(name), args):
            return {arg: COMPUTED for arg in args if name in _COMPUTING and isinstance(arg, ast.Await)}
        case ast.Call() | ast.Subscript(slice=ast.Slice(lower=ast.Await()) | ast.Slice(upper=ast.Await())):
            return {}
    operands = list(hooks)
    return {
        operand: hooks[operand]
        for index, operand in enumerate(operands, 1)
        if hooks[operand] == COMPUTED or not any(map(has_suspension, operands[index:]))
    }


def _target_of(statement: ast.AugAssign) -> dict[ast.AST, str]:
    """Let a statement such as ``self.number %= 2`` read its target once more, and return the hook for that operand."""
    match statement.target:
        case target if isinstance(statement.op, (*_ARITHMETIC, ast.Mult, ast.LShift)) and _is_plain_lookup(target):
            operand = copy.deepcopy(target)
            operand.ctx = ast.Load()
            pair = ast.Tuple([statement.value, operand], ast.Load())
            statement.value = ast.copy_location(ast.Subscript(pair, ast.Constant(0), ast.Load()), statement.value)
            fill_locations(statement.value)
            return {operand: COMPUTED}
    return {}


def _is_plain_lookup(target: ast.expr) -> bool:
    parts = (ast.Name, ast.Attribute, ast.Subscript, ast.Constant, ast.expr_context)
    return all(isinstance(part, parts) for part in ast.walk(target))


def _operands_of(node: ast.AST) -> dict[ast.AST, str]:
    match node:
        case ast.Compare(value, [ast.Eq() | ast.NotEq()], [ast.Constant(0)]):
            return {value: LITERAL}
        case ast.Compare(left, signs, others) if all(isinstance(sign, _COMPARISONS) for sign in signs):
            return dict.fromkeys((left, *others), COMPARED)
        case ast.Compare(_, [ast.In() | ast.NotIn()], [container]):
            return {container: SEARCHED}
        case ast.Match(subject, cases) if any(_is_number(case.pattern) for case in cases):
            return {subject: COMPUTED}
        case ast.For(iter=items) | ast.comprehension(iter=items) if _may_be_text(items):
            return {items: COMPUTED}  # the characters of an ID
        case ast.BinOp(ast.Constant(str())):  # formatting
            return {}
        case ast.BinOp(left, sign, right) if isinstance(sign, (*_ARITHMETIC, *_DERIVING)):
            return dict.fromkeys((left, right), COMPUTED if isinstance(sign, _ARITHMETIC) else DERIVED)
        case ast.Subscript(value, ast.Slice(), ast.Load()):
            return {value: DERIVED}
        case (
            ast.Subscript(value, _, ast.Load())
            | ast.Starred(value, ast.Load())
            | ast.UnaryOp(ast.USub() | ast.Invert(), value)
        ):
            return {} if isinstance(value, ast.Constant) else {value: COMPUTED}
        case ast.Attribute(value, name, ast.Load()) if name in _UUID_FIELDS:
            return {value: COMPUTED}
        case ast.Call(ast.Name("range" | "set" | "frozenset"), args):
            return {arg: COMPUTED for arg in args if not isinstance(arg, ast.Starred | ast.Constant)}
        case ast.Call(function) if getattr(function, "id", "") not in _REWRITTEN:
            return {function: CALLED}
    return {}


def _may_be_text(node: ast.expr) -> bool:
    """Return false for the calls that other rewrites recognize, which return no text."""
    return not (isinstance(node, ast.Call) and getattr(node.func, "id", "") in _REWRITTEN)


def _has_lambda(node: ast.AST) -> bool:
    return any(isinstance(part, ast.Lambda) for part in ast.walk(node))


def _is_number(pattern: ast.pattern) -> bool:
    """Return whether a pattern of ``match`` compares its subject with an integer."""
    match pattern:
        case ast.MatchOr(patterns):
            return any(map(_is_number, patterns))
        case ast.MatchValue(ast.Constant(int())):
            return True
    return False
