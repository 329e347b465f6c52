"""Static analysis of the names that a definition binds and the free names that it reads."""

from __future__ import annotations

import ast
import functools
import re
import symtable
import types
from collections.abc import Iterator
from typing import Final

OF_EVERY_MODULE: Final = ("__name__", "__doc__", "__loader__", "__spec__", "__builtins__", "__annotations__")
"""The names that Python defines separately in every module."""

_COMPREHENSION: Final = re.compile(r"<(listcomp|setcomp|dictcomp|genexpr)>\.(<locals>\.)?")


@functools.lru_cache(maxsize=256)
def global_names(node: ast.stmt, *, annotations: bool = True) -> frozenset[str]:
    """Return the global names that a statement reads, including those read by the functions and classes that it
    defines.

    If ``annotations`` is false, annotations are ignored, except for markers such as ``ClassVar`` that dataclasses
    recognise by name.
    """
    future = ""
    if not annotations:  # annotations are strings on the nodes, so their names need not exist
        node = _AnnotationStripper().visit(ast.parse(ast.unparse(node))).body[0]
        future = "from __future__ import annotations\n"
    names: set[str] = set()
    try:
        scopes = [symtable.symtable(future + ast.unparse(node), "<statement>", "exec")]
    except SyntaxError:  # `await` at the top level
        return frozenset(part.id for part in ast.walk(node) if isinstance(part, ast.Name))
    counted = _counted_in(node)
    while scopes:
        scope = scopes.pop()
        outermost = scope.get_type() == "module"
        names.update(
            name
            for name, symbol in ((symbol.get_name(), symbol) for symbol in scope.get_symbols())
            if (symbol.is_referenced() or name in counted) and (outermost or symbol.is_global())
        )
        scopes += scope.get_children()
    for part in ast.walk(node):
        if isinstance(part, ast.ClassDef):
            names |= _outer_names(part)
    return frozenset(names)


def _counted_in(node: ast.AST) -> set[str]:
    """Return the names in ``count += 1`` and ``del count``, which must exist although Python lists them only as
    assigned.
    """
    counted = [part.target for part in ast.walk(node) if isinstance(part, ast.AugAssign)]
    deleted = [part for part in ast.walk(node) if isinstance(part, ast.Name) and isinstance(part.ctx, ast.Del)]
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


_SPECIAL: set[str] = {"ClassVar", "InitVar", "KW_ONLY", "typing", "dataclasses"}


class _AnnotationStripper(ast.NodeTransformer):
    """Strips variable annotations. ``symtable`` itself skips function annotations when they are strings."""

    def visit_Nonlocal(self, node: ast.Nonlocal) -> ast.AST:
        return ast.Pass()  # the enclosing function may be missing

    def visit_AnnAssign(self, node: ast.AnnAssign) -> ast.AST:
        self.generic_visit(node)
        special = [part for part in ast.walk(node.annotation) if isinstance(part, ast.Name) and part.id in _SPECIAL]
        node.annotation = ast.Tuple([*special], ast.Load())
        return node


def bound_in(node: ast.AST) -> Iterator[str]:
    """Yield the names that a statement binds in its own scope."""
    if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
        yield node.name
        return
    if isinstance(node, ast.Lambda | ast.ListComp | ast.SetComp | ast.DictComp | ast.GeneratorExp):
        return
    if isinstance(node, ast.Import | ast.ImportFrom):
        for alias in node.names:
            yield alias.asname or alias.name.partition(".")[0]
        return
    if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store):
        yield node.id
    if isinstance(node, ast.ExceptHandler) and node.name:
        yield node.name
    for child in ast.iter_child_nodes(node):
        yield from bound_in(child)


def names_read(node: ast.AST) -> set[str]:
    """Return all names that an expression or statement reads, in any scope."""
    return {part.id for part in ast.walk(node) if isinstance(part, ast.Name) and isinstance(part.ctx, ast.Load)}


def variables_of(function: ast.FunctionDef | ast.AsyncFunctionDef | ast.Lambda) -> frozenset[str]:
    """Return the local variables of a function: its parameters and the names that it binds."""
    arguments = {part.arg for part in ast.walk(function.args) if isinstance(part, ast.arg)}
    body = function.body if isinstance(function.body, list) else [function.body]
    return frozenset(arguments.union(*map(bound_in, body)))


def definition_time_names(node: ast.AST) -> set[str]:
    """Return the names that a statement needs when it executes. For a function, only decorators and defaults count."""
    if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.Lambda):
        parts = [*getattr(node, "decorator_list", []), *node.args.defaults, *filter(None, node.args.kw_defaults)]
    else:
        parts = [*ast.iter_child_nodes(node)]
    own = {node.id} if isinstance(node, ast.Name) else set()
    return own.union(*map(definition_time_names, parts))


def statements(node: ast.AST, *, inside: bool = True) -> Iterator[ast.AST]:
    """Yield all statements nested in ``node``.

    If ``inside`` is false, skip the bodies of nested functions and classes.
    """
    for name in ("body", "orelse", "finalbody", "handlers", "cases"):
        children = getattr(node, name, ())
        for inner in children if isinstance(children, list) else ():
            yield inner
            if inside or not isinstance(inner, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
                yield from statements(inner, inside=inside)


def codes_in(code: types.CodeType) -> Iterator[types.CodeType]:
    """Yield ``code`` and, recursively, the code objects of the functions and classes that it defines."""
    yield code
    for constant in code.co_consts:
        if isinstance(constant, types.CodeType):
            yield from codes_in(constant)


def names_in(code: types.CodeType) -> Iterator[str]:
    """Yield the global and attribute names used by ``code`` and by its nested code objects."""
    for each in codes_in(code):
        yield from each.co_names


def named_by(code: types.CodeType) -> str:
    """Return the qualified name of a code object, without the comprehension scopes that Python 3.11 includes."""
    return _COMPREHENSION.sub("", code.co_qualname)


def mangled(path: str) -> str:
    """Apply Python's private name mangling to an attribute path: ``Box.__size`` becomes ``Box._Box__size``."""
    owner, _, name = path.rpartition(".")
    is_private = owner and name[:2] == "__" != name[-2:]
    return f"{owner}._{owner.rpartition('.')[2].lstrip('_')}{name}" if is_private else path
