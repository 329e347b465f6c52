"""Parses, compiles, prints and copies syntax trees of any depth that Python can compile.

A sum of 2,000 terms, a long chain of method calls and a long ``elif`` chain are trees with one level per term. Python
compiles such source, but ``ast.unparse``, ``ast.dump``, ``ast.NodeVisitor``, ``copy.deepcopy`` and even ``compile`` of
a tree exceed the recursion limit on it. Code that handles users' trees therefore walks them with a loop, and calls the
functions of this module in place of those of the standard library.
"""

from __future__ import annotations

import ast
import contextlib
import copy
import functools
import io
import symtable
import sys
import tokenize
import types
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, Final

_UNPARSE_FRAMES: Final = 6
"""An upper bound on the stack frames that ``ast.unparse`` uses for one level of a tree."""

_SHARED_MAX: Final = 200
"""The number of texts whose syntax trees are cached."""

THEN: Final = "__then__"

TOO_DEEP: Final = "this statement is too long or too deeply nested for Python to compile; split it into several"


def parse(text: str, file: str = "<unknown>", flags: int = 0) -> ast.Module:
    """Parse source code. Raises ``SyntaxError``, with a line number, also if the source is nested too deeply."""
    try:
        tree: ast.Module = compile(text, file, "exec", flags | ast.PyCF_ONLY_AST, dont_inherit=True)
    except RecursionError, MemoryError:  # the parser reports the overflow of its own stack as MemoryError
        raise SyntaxError(TOO_DEEP, (file, _longest_statement(text), 1, "")) from None
    return tree


@functools.lru_cache(maxsize=_SHARED_MAX)
def shared_tree(text: str) -> ast.Module:
    """Return the tree that all analyses of ``text`` share, so none may modify it. Raises ``SyntaxError``."""
    return parse(text)


@functools.lru_cache(maxsize=_SHARED_MAX)
def shared_nodes(text: str) -> tuple[ast.AST, ...]:
    """Return the nodes of :func:`shared_tree`, parents before their children."""
    return tuple(all_nodes(shared_tree(text)))


def all_nodes(root: ast.AST) -> list[ast.AST]:
    """Return what ``ast.walk`` yields, without the cost of its three nested generators."""
    nodes = [root]
    for node in nodes:  # grows during the loop
        for field in node._fields:
            value = getattr(node, field, None)
            if isinstance(value, ast.AST):
                nodes.append(value)
            elif type(value) is list:
                nodes += [item for item in value if isinstance(item, ast.AST)]
    return nodes


def compile_tree(tree: ast.Module | ast.Expression, file: str, flags: int = 0) -> types.CodeType:
    """Compile a syntax tree. Raises ``SyntaxError``, with a line number, also if the tree is too deep."""
    mode = "exec" if isinstance(tree, ast.Module) else "eval"
    try:
        code: types.CodeType = _retried(
            lambda: compile(tree, file, mode, flags, dont_inherit=True), lambda: _deepest(tree)[0]
        )
    except RecursionError:
        raise SyntaxError(TOO_DEEP, (file, _deepest(tree)[1], 1, "")) from None
    return code


def fill_locations[Node: ast.AST](tree: Node) -> Node:
    """Give each node without a position that of its parent, like ``ast.fix_missing_locations``. Return the tree."""
    parents: list[ast.AST] = [tree]
    for parent in parents:  # grows during the loop
        for child in ast.iter_child_nodes(parent):
            parents.append(child)
            if isinstance(child, ast.expr | ast.stmt) and not hasattr(child, "lineno"):
                ast.copy_location(child, parent if hasattr(parent, "lineno") else ast.Pass(lineno=1, col_offset=0))
    return tree


class Then:
    """The builtin :data:`THEN`: ``value @ Then(function)`` is ``function(value)``."""

    __array_ufunc__ = None  # or a NumPy array would try to multiply

    def __init__(self, function: Callable[[Any], Any]) -> None:
        self._function = function

    def __rmatmul__(self, value: Any) -> Any:
        return self._function(value)


def wrap_in_calls[Node: ast.AST](tree: Node, functions: Mapping[ast.AST, str]) -> Node:
    """Replace each expression in ``functions`` by a call that passes it to the function of that name.

    An expression that may suspend its frame becomes ``expression @ THEN(function)``, so that the frame holds no more
    than it did.
    """
    if not functions:
        return tree
    suspending = {expression for expression in functions if has_suspension(expression)}

    def wrapped(child: Any) -> Any:
        if not isinstance(child, ast.expr) or child not in functions:
            return child
        function = ast.copy_location(ast.Name(functions[child], ast.Load()), child)
        if child not in suspending:
            return ast.copy_location(ast.Call(function, [child], []), child)
        then = ast.copy_location(ast.Call(ast.copy_location(ast.Name(THEN, ast.Load()), child), [function], []), child)
        return ast.copy_location(ast.BinOp(child, ast.MatMult(), then), child)

    for parent in all_nodes(tree):
        for field, value in ast.iter_fields(parent):
            setattr(parent, field, [*map(wrapped, value)] if isinstance(value, list) else wrapped(value))
    return tree


def has_suspension(expression: ast.AST) -> bool:
    """Return whether ``expression`` may suspend its frame, which then holds whatever a call around it has loaded."""
    return any(
        isinstance(node, ast.Await | ast.Yield | ast.YieldFrom) or getattr(node, "is_async", False)
        for node in ast.walk(expression)
    )


def unparse(tree: ast.AST) -> str:
    """Return the source code of a syntax tree."""
    return _retried(lambda: ast.unparse(tree), lambda: _UNPARSE_FRAMES * _deepest(tree)[0])


def symbol_table(text: str) -> symtable.SymbolTable:
    """Return the symbol table of a module's source code. Raises ``SyntaxError``."""
    try:
        return symtable.symtable(text, "<statement>", "exec")
    except RecursionError, MemoryError:
        raise SyntaxError(TOO_DEEP) from None


def preorder(root: ast.AST, children: Callable[[Any], Iterable[ast.AST]] = ast.iter_child_nodes) -> Iterator[ast.AST]:
    """Yield ``root`` and its descendants in source order. ``children`` selects the nodes below a node to visit."""
    waiting = [root]
    while waiting:
        node = waiting.pop()
        yield node
        waiting += reversed([*children(node)])


def copy_tree[Node: ast.AST](root: Node, replacement: Callable[[ast.AST], ast.AST | None]) -> Node:
    """Return a deep copy of a tree, in which a descendant is replaced by ``replacement(node)`` unless that is None."""
    waiting: list[ast.AST] = []

    def copied(value: Any) -> Any:
        if not isinstance(value, ast.AST):
            return value
        if (other := replacement(value)) is not None:
            return other
        waiting.append(copy.copy(value))
        return waiting[-1]

    result = copy.copy(root)
    waiting.append(result)
    while waiting:
        node = waiting.pop()
        for name, value in [*ast.iter_fields(node)]:
            setattr(node, name, [*map(copied, value)] if isinstance(value, list) else copied(value))
    return result


def structure_of(tree: ast.AST) -> tuple[object, ...]:
    """Return a flat, hashable value that is equal for two trees exactly if they differ only in their positions."""

    def outline(value: object) -> object:
        return ast.AST if isinstance(value, ast.AST) else (type(value), value)

    return tuple(
        (type(node), *(tuple(map(outline, field)) if isinstance(field, list) else outline(field) for _, field in
                       ast.iter_fields(node)))
        for node in ast.walk(tree)
    )  # fmt: skip


def _retried[Result](function: Callable[[], Result], frames: Callable[[], int]) -> Result:
    """Call ``function``. If it exceeds the recursion limit, call it again with room for ``frames()`` more frames."""
    with contextlib.suppress(RecursionError):
        return function()
    room = frames()
    sys.setrecursionlimit(sys.getrecursionlimit() + room)
    try:
        return function()
    finally:  # All threads share the limit, so another one may have added its own room meanwhile.
        sys.setrecursionlimit(sys.getrecursionlimit() - room)


def _deepest(tree: ast.AST) -> tuple[int, int]:
    """Return the depth of a tree, and the line number of its deepest node."""
    depth = 0
    line = 1
    level = [tree]
    while level:
        depth = depth + 1
        line = next((getattr(node, "lineno", 0) for node in level if hasattr(node, "lineno")), line)
        level = [child for node in level for child in ast.iter_child_nodes(node)]
    return depth, line


def _longest_statement(text: str) -> int:
    """Return the first line of the statement that is probably the deepest, in source that Python cannot parse.

    A statement's depth is estimated by its longest run of tokens without a comma, or by its number of ``elif`` clauses.
    """
    depths: Counter[int] = Counter()
    chains: dict[int, int] = {}  # the line of the latest `if` in each column
    line = run = 0
    with contextlib.suppress(tokenize.TokenError, SyntaxError):
        for token in tokenize.generate_tokens(io.StringIO(text).readline):
            if token.type == tokenize.NEWLINE:
                line = run = 0
            elif token.string.strip() and token.type != tokenize.COMMENT:
                if not line:
                    line, column = token.start
                    if token.string == "if":
                        chains[column] = line
                    elif token.string == "elif":
                        depths[chains.get(column, line)] += 1
                run = 0 if token.string == "," else run + 1
                depths[line] = max(depths[line], run)
    return max(depths, key=depths.__getitem__, default=1)
