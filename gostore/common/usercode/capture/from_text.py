"""Extract a class and its dependencies from the text of a notebook or file, without executing anything.

Starting from the class definition, the statements that define the names it uses are selected transitively and kept in
their order. A cell that starts a cluster, draws a plot or deletes a file is therefore left out.
"""

from __future__ import annotations

import ast
import builtins
import math
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Final

from gostore.common.errors import BadRequest
from gostore.common.policy_slots import PolicySource
from gostore.common.usercode.capture.experiments import ExperimentFilter
from gostore.common.usercode.capture.source_match import NAMED, first_line
from gostore.common.usercode.free_names import bound_in, definition_time_names, global_names, names_read
from gostore.common.usercode.free_names import statements as nested
from gostore.common.usercode.ipython_syntax import as_python, defined_at_margin, magic_of, parse
from gostore.common.usercode.literals import RECURSION
from gostore.common.usercode.runtime.error_reports import UNREAD
from gostore.common.usercode.syntax_trees import preorder, unparse


@dataclass(frozen=True, slots=True)
class Cell:
    """The source of one notebook cell. ``number`` counts code cells from 1, and is 0 for a Python file."""

    number: int
    text: str

    def parsed(self) -> tuple[ast.Module, list[str]]:
        """Return the cell's syntax tree and source lines, translating IPython syntax if necessary.

        Raises ``SyntaxError`` if the cell cannot be parsed.
        """
        text = self.text
        try:
            return parse(text), text.split("\n")
        except SyntaxError:
            if self.number == 0 and not any(line.lstrip()[:1] in ("%", "!") for line in text.splitlines()):
                raise
        text = as_python(text)
        return parse(text), text.split("\n")


def source_in_text(cells: Iterable[Cell], class_name: str, *parts: str, is_class: bool = True) -> PolicySource:
    """Return the source of the class and its dependencies, with the cell and line that each statement came from.

    Raises :class:`BadRequest` if no cell defines the class. The message includes the syntax error that may be the
    cause. Without ``is_class``, the name is that of a variable, and the message does not call it a class.
    The source also has those of the further names ``parts`` that a cell defines.
    """
    statements: list[_Statement] = []
    broken: list[str] = []
    unread: dict[str, str] = {}
    experiments = ExperimentFilter()
    for cell in cells:
        if f"class {class_name}" in cell.text and (magic := magic_of(cell.text)):
            broken.insert(0, f"cell {cell.number} begins with {magic}, so its class is not read: remove that line")
        try:
            tree, lines = cell.parsed()
        except SyntaxError as error:
            where = f"cell {cell.number}, line {error.lineno}" if cell.number else f"line {error.lineno}"
            # Report an error in the class's own cell first.
            broken.insert(0 if f"class {class_name}" in cell.text else len(broken), f"{where}: {error.msg}")
            unread |= dict.fromkeys(defined_at_margin(cell.text), f"{where}: {error.msg}")
            continue
        for node in _run(tree.body, is_notebook=cell.number > 0):
            remaining = experiments.without_experiments(node)
            if remaining is None:
                statements.append(_Statement(node, cell, lines))
            else:
                statements += [_Statement(part, cell, lines, is_rewritten=True) for part in remaining]
    if not any(class_name in statement.binds for statement in statements):
        reason = f"; {broken[0]}" if broken else ""
        wanted = f"class {class_name}" if is_class else class_name
        raise BadRequest(f"the submission defines no {wanted}{reason}")
    text: list[str] = []
    places: list[tuple[int, int, int]] = []
    future = [statement for statement in statements if getattr(statement.node, "module", "") == "__future__"]
    bound = {name for statement in statements for name in statement.binds}
    chosen = _closure(statements, [class_name, *(name for name in parts if name in bound)])
    for statement in future[:1] + [needed for needed in chosen if needed not in future]:
        places.append((len(text) + 1, statement.cell.number, statement.first))
        text += [f"{line}\n" for line in statement.lines]
    for statement in statements:
        match statement.node:
            case ast.Expr(ast.Call(ast.Attribute(attr="setrecursionlimit"), [ast.Constant(int(limit))])):
                text.append(RECURSION.format(limit))
    used = {*parts, *(name for statement in chosen for name in statement.uses)}
    text += [UNREAD.format(name, why) for name, why in unread.items() if name in used - bound]
    return PolicySource(class_name, "".join(text), places=tuple(places))


def _run(body: Iterable[ast.stmt], *, is_notebook: bool) -> Iterator[ast.stmt]:
    """Yield the top-level statements, unwrapping ``if __name__ == "__main__"`` in a notebook but not in an imported
    file.
    """
    for node in body:
        match node:
            case ast.If(ast.Compare(ast.Name("__name__"), [ast.Eq()], [ast.Constant("__main__")])) if is_notebook:
                yield from node.body
            case _:
                yield node


class _Statement:
    """A top-level statement with the results of its name analysis.

    ``binds`` holds the names that it defines, and ``changes`` the names whose values it mutates. ``uses`` holds the
    global names that it, or anything it defines, reads.
    """

    def __init__(self, node: ast.stmt, cell: Cell, lines: list[str], *, is_rewritten: bool = False) -> None:
        self.node = node
        self.cell = cell
        self.first = first_line(node)
        self.lines = lines[self.first - 1 : node.end_lineno]
        before = self.lines[0].encode()[: node.col_offset]
        after = self.lines[-1].encode()[node.end_col_offset or 0 :].strip(b" \t;")
        if is_rewritten or before or (after and not after.startswith(b"#")):  # `a = 1; b = 2`
            self.lines = _own_lines(node, lines)
        is_patch = isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) and _patched_classes(node)
        self.binds = dict.fromkeys(bound_in(node))
        self.changes = dict.fromkeys(_changed(node))
        self.uses = global_names(node)
        self.defines = isinstance(node, NAMED) and not is_patch  # `@patch` leaves the name as it was


def _own_lines(node: ast.stmt, lines: list[str]) -> list[str]:
    """Return the source of a statement that shares a line with other code."""
    try:
        return unparse(node).split("\n")
    except ValueError:  # an integer with too many digits to print
        return (ast.get_source_segment("\n".join(lines), node) or "").split("\n")


def _changed(statement: ast.stmt) -> Iterator[str]:
    """Yield the names whose values a statement mutates: ``TABLE[1] = 2``, ``TABLE.append(3)``, ``Ring.size = 4``."""
    for node in preorder(statement, _blocks_of):
        yield from _changed_directly(node)


def _blocks_of(node: ast.AST) -> list[ast.stmt]:
    is_compound = isinstance(node, ast.For | ast.While | ast.If | ast.With | ast.Try)
    return [child for child in ast.iter_child_nodes(node) if isinstance(child, ast.stmt)] if is_compound else []


def _changed_directly(node: ast.AST) -> Iterator[str]:
    targets: list[ast.expr] = []
    match node:
        case ast.Assign() | ast.Delete():
            targets = node.targets
        case ast.AugAssign() | ast.AnnAssign():
            targets = [node.target]
        case ast.Expr(ast.ListComp(elt) | ast.SetComp(elt)):
            yield from _changed_directly(ast.Expr(elt))
        case ast.Expr(ast.Call(ast.Attribute(attr=called) | ast.Name(called), [ast.Name(name), *_])) if called in _FILL:
            yield name
        case ast.Expr(ast.Call(func=ast.Attribute() as function)):
            targets = [function]
        case ast.FunctionDef() | ast.AsyncFunctionDef():
            yield from _patched_classes(node)
    for target in targets:
        while isinstance(target, ast.Attribute | ast.Subscript):
            target = target.value
            if isinstance(target, ast.Name):
                yield target.id


def _patched_classes(function: ast.FunctionDef | ast.AsyncFunctionDef) -> list[str]:
    """Return the classes to which a decorator may add a function as a method.

    The forms are those of fastcore: ``@patch def size(self: Ring)`` and ``@patch_to(Ring) def size(self)``.
    """
    first = [*function.args.posonlyargs, *function.args.args][:1]
    if not function.decorator_list or not first or first[0].arg not in ("self", "cls"):
        return []
    calls = [decorator for decorator in function.decorator_list if isinstance(decorator, ast.Call)]
    mentions = [*filter(None, [first[0].annotation]), *(argument for call in calls for argument in call.args)]
    return sorted(name for mention in mentions for name in names_read(mention))


_FILL: Final = (
    "setattr", "delattr", "shuffle", "heappush", "heappop", "heapify", "heapreplace", "heappushpop", "insort",
    "insort_left", "insort_right", "fill_diagonal", "copyto",
)  # fmt: skip
"""The standard library and NumPy functions that mutate their first argument."""


def _closure(statements: list[_Statement], names: list[str]) -> list[_Statement]:
    """Return the top-level statements of a notebook or file that the definitions ``names`` need, in source order."""
    classes = {name for s in statements if s.defines for name in s.binds}
    modules = {name for s in statements if isinstance(s.node, ast.Import | ast.ImportFrom) for name in s.binds}
    stars = [index for index, statement in enumerate(statements) if "*" in statement.binds]
    _note_registers(statements)
    chosen: set[int] = set()
    # A function body sees the final binding of a name; code that runs at definition time sees the binding so far.
    wanted = [(name, len(statements)) for name in names]
    known = set(wanted)
    while wanted:
        name, end = wanted.pop()
        # `Mine.seen.append(1)` mutates a class, but `Mine.run()` rarely does, and `plt.figure().show()` mutates no
        # module.
        if name in modules:
            depth_min = 3
        elif name in classes:
            depth_min = 2
        else:
            depth_min = 1
        definers = _definers(statements[:end], name, depth_min)
        if not definers and not hasattr(builtins, name):
            definers = stars  # any `from module import *` may have bound the name
        for index in definers:
            if index in chosen:
                continue
            chosen.add(index)
            uses = {(other, len(statements)) for other in statements[index].uses}
            uses |= {(other, index) for other in definition_time_names(statements[index].node)}
            wanted += sorted(uses - known)
            known |= uses
    return [statement for index, statement in enumerate(statements) if index in chosen]


def _mutated_in(function: ast.FunctionDef) -> set[str]:
    """Return the names that a function's statements change directly, or declare as global."""
    names: set[str] = set()
    for part in ast.walk(function):
        if isinstance(part, ast.Global):
            names.update(part.names)
        elif isinstance(part, ast.stmt):
            names.update(_changed_directly(part))
    return names


def _note_registers(statements: list[_Statement]) -> None:
    """Record in each statement's ``changes`` the names that it mutates indirectly, through a decorator, base or helper.

    An example is a registry that a decorator fills.
    """
    alters: dict[str, set[str]] = {}
    for statement in statements:
        node = statement.node
        for call in _calls_of(node):
            called = call.func if isinstance(call, ast.Call) else call
            altered = alters.get(getattr(called, "id", ""), set())
            if isinstance(called, ast.Attribute) and isinstance(called.value, ast.Name):
                altered = {called.value.id}
            if _ARGUMENTS in altered and isinstance(call, ast.Call):
                altered = altered.union(*map(names_read, call.args))
            statement.changes.update(dict.fromkeys(sorted(altered)))
        if isinstance(node, ast.FunctionDef):
            mutated = _mutated_in(node)
            is_filler = not mutated.isdisjoint(part.arg for part in ast.walk(node.args) if isinstance(part, ast.arg))
            alters[node.name] = mutated | ({_ARGUMENTS} if is_filler else set())
        elif isinstance(node, ast.Assign):
            held = names_read(node.value) if isinstance(node.value, ast.Attribute) else set()  # `add = TABLE.append`
            alters |= {name: {name, *held} for name in statement.binds}  # calling a closure may mutate it
        elif any(getattr(part, "name", "") == "__init_subclass__" for part in getattr(node, "body", ())):
            alters[getattr(node, "name", "")] = {*statement.binds}


_ARGUMENTS: Final = "*"
"""A marker, among the names that a function mutates, which means that it mutates its arguments."""


def _calls_of(node: ast.stmt) -> list[ast.expr]:
    """Return the bases and decorators of a definition, or the plain function calls in any other statement."""
    if isinstance(node, NAMED):
        return [*getattr(node, "bases", ()), *node.decorator_list]
    parts = [part.value for part in (node, *nested(node, inside=False)) if isinstance(part, ast.Expr)]
    return [part for part in parts if isinstance(part, ast.Call) and isinstance(part.func, ast.Name)]


def _definers(statements: list[_Statement], name: str, depth_min: int) -> list[int]:
    """Return the indexes of the statements that define ``name`` or later mutate it. A redefinition replaces earlier
    ones.

    A method call counts as a mutation only if its attribute depth is at least ``depth_min``: ``a.b()`` has depth 1, and
    ``a.b.c()`` has depth 2.
    """
    indexes: list[int] = []
    for index, statement in enumerate(statements):
        node = statement.node
        if isinstance(node, ast.Delete) and name in {getattr(each, "id", "") for each in node.targets}:
            indexes.clear()
        elif name in statement.binds:
            if statement.defines and name not in definition_time_names(statement.node):
                indexes.clear()
            indexes.append(index)
        elif name in statement.changes and _depth(statement.node) >= depth_min:
            indexes.append(index)
    return indexes


def _depth(node: ast.stmt) -> float:
    """Return the attribute depth of a call statement: 1 for ``a.b()`` and 2 for ``a.b.c()`` or longer.

    A definition counts as 2, and any other statement as infinitely deep.
    """
    match node:
        case ast.Expr(ast.Call(ast.Attribute(value=ast.Attribute()))) | ast.FunctionDef() | ast.ClassDef():
            return 2
        case ast.Expr(ast.Call(ast.Attribute())):
            return 1
    return math.inf
