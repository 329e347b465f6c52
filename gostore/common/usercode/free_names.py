"""Static analysis of the names that a definition binds and the free names that it reads."""

from __future__ import annotations

import ast
import functools
import itertools
import re
import symtable
import types
from collections.abc import Iterable, Iterator
from typing import Any, Final

from gostore.common.usercode.syntax_trees import all_nodes, copy_tree, preorder, symbol_table, unparse

OF_EVERY_MODULE: Final = ("__name__", "__doc__", "__loader__", "__spec__", "__builtins__", "__annotations__")
"""The names that Python defines separately in every module."""

_EMPTY_CELL: Final = types.CellType()
_COMPREHENSION: Final = re.compile(r"<genexpr>\.(<locals>\.)?")


@functools.lru_cache(maxsize=256)
def global_names(node: ast.stmt, *, annotations: bool = True) -> frozenset[str]:
    """Return the global names that a statement reads, including those read by the functions and classes that it
    defines.

    If ``annotations`` is false, annotations are ignored, except for markers such as ``ClassVar`` that dataclasses
    recognise by name.
    """
    future = ""
    names = {name for part in all_nodes(node) if isinstance(part, ast.ClassDef) for name in _markers_in(part)}
    if not annotations:  # annotations are strings on the nodes, so their names need not exist
        node = _without_annotations(node)
        future = "from __future__ import annotations\n"
    try:
        scopes = [symbol_table(future + unparse(node))]
    except SyntaxError, ValueError:  # `await` at the top level, or an integer with too many digits to print
        return frozenset(names).union(part.id for part in all_nodes(node) if isinstance(part, ast.Name))
    counted = _counted_in(node)
    while scopes:
        scope = scopes.pop()
        outermost = scope.get_type() == "module"
        names.update(
            name
            for name, symbol in ((symbol.get_name(), symbol) for symbol in scope.get_symbols())
            if (symbol.is_referenced() or name in counted) and (outermost or _is_global(symbol))
        )
        scopes += scope.get_children()
    for part in all_nodes(node):
        if isinstance(part, ast.ClassDef):
            names |= _outer_names(part)
    return frozenset(names)


def _is_global(symbol: symtable.Symbol) -> bool:
    # `symtable` takes a function named "top" for the module, and calls its variables both local and global.
    return symbol.is_declared_global() or (symbol.is_global() and not symbol.is_local())


def _markers_in(node: ast.ClassDef) -> set[str]:
    """Return the names that ``dataclass`` looks up in annotations: ``ClassVar``, or ``t`` in ``t.ClassVar``."""
    if not node.decorator_list:
        return set()
    names = set()
    for statement in node.body:
        annotation = statement.annotation if isinstance(statement, ast.AnnAssign) else None
        match annotation.value if isinstance(annotation, ast.Subscript) else annotation:
            case ast.Name(name) if name in _MARKERS:
                names.add(name)
            case ast.Attribute(ast.Name(module), name) if name in _MARKERS:
                names.add(module)
    return names


def _counted_in(node: ast.AST) -> set[str]:
    """Return the names in ``count += 1`` and ``del count``, which must exist although Python lists them only as
    assigned.
    """
    counted = [part.target for part in all_nodes(node) if isinstance(part, ast.AugAssign)]
    deleted = [part for part in all_nodes(node) if isinstance(part, ast.Name) and isinstance(part.ctx, ast.Del)]
    return {part.id for part in (*counted, *deleted) if isinstance(part, ast.Name)}


def _outer_names(node: ast.ClassDef) -> set[str]:
    """Return the outer names that a class body reads before it binds them itself, as in ``size = size + 1``."""
    outer: set[str] = set()
    own = set(bound_in(ast.Module(node.body, [])))
    known: set[str] = set()
    for statement in statements(node, inside=False):
        parts = _head_of(statement)
        for part in parts:
            outer |= (names_read(part) | _counted_in(part)) & definition_time_names(part) & own - known
        known.update(*map(bound_in, parts))
        if isinstance(statement, ast.ExceptHandler) and statement.name:
            known.add(statement.name)
    return outer


def _head_of(statement: ast.AST) -> list[ast.AST]:
    """Return the parts of a statement other than its nested statements. Functions and classes are returned whole."""
    if isinstance(statement, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
        return [statement]
    parts = [*ast.iter_child_nodes(statement)]
    head = [part for part in parts if not isinstance(part, ast.stmt | ast.ExceptHandler | ast.match_case)]
    return [statement] if len(head) == len(parts) else head


_MARKERS: Final = ("ClassVar", "InitVar", "KW_ONLY")


def _without_annotations(statement: ast.stmt) -> ast.stmt:
    """Return a copy without variable annotations. ``symtable`` itself skips function annotations that are strings."""
    # The function that a `nonlocal` statement refers to may be missing.
    stripped = copy_tree(statement, lambda node: ast.Pass() if isinstance(node, ast.Nonlocal) else None)
    for node in all_nodes(stripped):
        if isinstance(node, ast.AnnAssign):
            node.annotation = ast.Constant(None)
    return stripped


_DEFINITIONS: Final = (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef)
_SCOPES: Final = (*_DEFINITIONS, ast.Lambda, ast.ListComp, ast.SetComp, ast.DictComp, ast.GeneratorExp)


def bound_in(node: ast.AST) -> Iterator[str]:
    """Yield the names that a statement binds in its own scope."""
    for part in preorder(node, lambda part: () if isinstance(part, _SCOPES) else ast.iter_child_nodes(part)):
        if isinstance(part, ast.Name):
            if isinstance(part.ctx, ast.Store):
                yield part.id
        elif isinstance(part, ast.alias):
            yield part.asname or part.name.partition(".")[0]
        elif isinstance(part, (*_DEFINITIONS, ast.ExceptHandler)) and part.name:
            yield part.name


def names_read(node: ast.AST) -> set[str]:
    """Return all names that an expression or statement reads, in any scope."""
    return {part.id for part in all_nodes(node) if isinstance(part, ast.Name) and isinstance(part.ctx, ast.Load)}


@functools.lru_cache(maxsize=500)
def annotations_in(definition: ast.AST) -> tuple[ast.expr, ...]:
    """Return the annotations of a definition and of its members. Those in a function's body are never evaluated."""
    if isinstance(definition, ast.ClassDef):
        return tuple(one for member in statements(definition, inside=False) for one in annotations_in(member))
    if isinstance(definition, ast.FunctionDef | ast.AsyncFunctionDef):
        arguments = (part.annotation for part in all_nodes(definition.args) if isinstance(part, ast.arg))
        return tuple(filter(None, (*arguments, definition.returns)))
    return (definition.annotation,) if isinstance(definition, ast.AnnAssign) else ()


def variables_of(function: ast.FunctionDef | ast.AsyncFunctionDef | ast.Lambda) -> frozenset[str]:
    """Return the local variables of a function: its parameters and the names that it binds."""
    arguments = {part.arg for part in all_nodes(function.args) if isinstance(part, ast.arg)}
    body = function.body if isinstance(function.body, list) else [function.body]
    return frozenset(arguments.union(*map(bound_in, body)))


@functools.lru_cache(maxsize=500)
def definition_time_names(node: ast.AST) -> frozenset[str]:
    """Return the names that a statement needs when it executes. For a function, only decorators and defaults count."""
    return frozenset(part.id for part in preorder(node, _evaluated_parts) if isinstance(part, ast.Name))


def _evaluated_parts(node: ast.AST) -> Iterable[ast.AST]:
    if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.Lambda):
        return [*getattr(node, "decorator_list", []), *node.args.defaults, *filter(None, node.args.kw_defaults)]
    return ast.iter_child_nodes(node)


def statements(node: ast.AST, *, inside: bool = True) -> Iterator[ast.AST]:
    """Yield all statements nested in ``node``.

    If ``inside`` is false, skip the bodies of nested functions and classes.
    """

    def children(parent: ast.AST) -> list[ast.AST]:
        if not inside and parent is not node and isinstance(parent, _DEFINITIONS):
            return []
        blocks = (getattr(parent, name, None) for name in ("body", "orelse", "finalbody", "handlers", "cases"))
        return [child for block in blocks if isinstance(block, list) for child in block]

    return itertools.islice(preorder(node, children), 1, None)


def codes_in(code: types.CodeType) -> Iterator[types.CodeType]:
    """Yield ``code`` and, recursively, the code objects of the functions and classes that it defines."""
    waiting = [code]
    while waiting:
        code = waiting.pop()
        yield code
        waiting += (constant for constant in reversed(code.co_consts) if isinstance(constant, types.CodeType))


def names_in(code: types.CodeType) -> Iterator[str]:
    """Yield the global and attribute names used by ``code`` and by its nested code objects."""
    for each in codes_in(code):
        yield from each.co_names


def closure_values(function: types.FunctionType) -> dict[str, Any]:
    """Return the closure variables of a function by name, without those that have not been assigned yet."""
    cells = zip(function.__code__.co_freevars, function.__closure__ or (), strict=True)
    return {name: cell.cell_contents for name, cell in cells if cell != _EMPTY_CELL}


def named_by(code: types.CodeType) -> str:
    """Return the qualified name of a code object, without the scopes of generator expressions."""
    return _COMPREHENSION.sub("", code.co_qualname)


def mangled(path: str) -> str:
    """Apply Python's private name mangling to an attribute path: ``Box.__size`` becomes ``Box._Box__size``."""
    owner, _, name = path.rpartition(".")
    is_private = owner and name[:2] == "__" != name[-2:]
    return f"{owner}._{owner.rpartition('.')[2].lstrip('_')}{name}" if is_private else path
