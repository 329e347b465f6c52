"""Find the source code from which a live class, function or module was created.

The object in memory is authoritative, and source may be out of date: a file is edited but not reloaded, a cell is run
again, or a magic runs a cell's code under another name. Each candidate text is therefore compiled, and its bytecode is
compared with that of the live functions. Literal values (constants, class attributes and argument defaults) are
compared too. Values that differ were assigned later, and :class:`Definition` lists them.
"""

from __future__ import annotations
import __future__

import ast
import contextlib
import functools
import importlib.util
import io
import itertools
import linecache
import re
import sys
import tokenize
import types
import zipimport
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Any, Final
from weakref import WeakKeyDictionary

from gostore.common.notebook_markup import running_shell
from gostore.common.usercode import syntax_trees
from gostore.common.usercode.capture.source_match import (
    NAMED,
    Changes,
    assignments_in,
    changes_in,
    changes_of,
    first_line,
    functions_of,
    is_part,
    layers_of,
    made_by,
    own_functions,
    patched_methods,
    path_of,
)
from gostore.common.usercode.free_names import codes_in, named_by, statements, variables_of
from gostore.common.usercode.ipython_syntax import as_python, defined_at_margin, parse
from gostore.common.usercode.module_bundle import shipped_text
from gostore.common.usercode.program_snapshot import once_per_snapshot

_FUTURES: Final = functools.reduce(
    int.__or__, (getattr(__future__, name).compiler_flag for name in __future__.all_feature_names)
)
_TEXTS_MAX: Final = 500
"""The number of compiled source texts that are cached."""

_MAGIC: Final = re.compile(r"run_cell_magic\(")

Defining = ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef | ast.Lambda

made_from: Final[WeakKeyDictionary[type, str]] = WeakKeyDictionary()
"""Maps each class to the source text in which it was found.

Several texts may match a class without methods; such a class keeps its first match.
"""

_right: dict[str, list[str]] = {}
"""Maps a file name to the versions of its text that have matched live code, most recent first.

A file may be edited while the program runs. A class may be unchanged in the new text although the functions that it
calls have changed, so older versions are kept.
"""

_RIGHT_MAX: Final = 8
"""The number of matching versions that are kept per file."""


@dataclass(frozen=True, slots=True)
class Definition:
    """The source definition of a live class or function.

    ``lines`` are its lines within ``text``, starting at line number ``first``. ``changes`` describes how the live
    object differs from this source. ``variables`` are the locals of the enclosing functions.
    """

    node: Defining
    text: str
    lines: tuple[str, ...]
    first: int
    changes: Changes
    variables: frozenset[str]
    postpones_annotations: bool
    """Whether its annotations are strings, because of ``from __future__ import annotations``."""


class _Text:
    """A compiled source text, with its definitions and code objects indexed by qualified name."""

    def __init__(self, text: str, flags: int) -> None:
        self.text = text
        self._lambdas = "lambda" in text
        self.lines = [*io.StringIO(text)]  # `splitlines` would also split at a form feed
        options = flags | ast.PyCF_ALLOW_TOP_LEVEL_AWAIT
        self.tree: Any = syntax_trees.shared_tree(text)
        self.codes: dict[str, list[types.CodeType]] = {}
        self.nodes: dict[str, list[Defining]] = {}
        self._read_codes(code := syntax_trees.compile_tree(self.tree, "<text>", options))
        self._postpones = bool(code.co_flags & __future__.annotations.compiler_flag)
        if any(isinstance(node, ast.Import | ast.ImportFrom) for node in self.tree.body):
            # A notebook compiles each statement of a cell separately. That changes the bytecode, because Python
            # compiles calls on a name differently if the same text imports it.
            for node in self.tree.body:
                if isinstance(node, NAMED):
                    alone = ast.Module([node], [])
                    self._read_codes(syntax_trees.compile_tree(alone, "<text>", options))
        self._variables: dict[Defining, frozenset[str]] = {}
        self._read_nodes()

    def _read_codes(self, code: types.CodeType) -> None:
        for inner in codes_in(code):
            self.codes.setdefault(named_by(inner), []).append(inner)

    def definition_of(self, thing: Any) -> Definition | None:
        """Return the definition that best matches a live class or function, preferring the last one, or None."""
        best: Definition | None = None
        for node in reversed(self.nodes.get(path_of(thing), ())):
            changes = changes_of(thing, node, self.codes, self._variables[node])
            if changes is not None and (best is None or changes.contradictions < best.changes.contradictions):
                first = first_line(node)
                lines = tuple(self.lines[first - 1 : node.end_lineno])
                best = Definition(node, self.text, lines, first, changes, self._variables[node], self._postpones)
        return best

    def path_outside_class(self, function: types.FunctionType) -> str | None:
        """Return the qualified name of a definition outside any class body that compiles to the function's code."""
        name = function.__code__.co_name
        paths = (path for path in self.nodes if path == name or path.endswith(f"<locals>.{name}"))
        return next((path for path in paths if any(made_by(function, code) for code in self.codes.get(path, ()))), None)

    def _read_nodes(self) -> None:
        waiting: list[tuple[ast.AST, str, frozenset[str]]] = [(self.tree, "", frozenset())]
        while waiting:
            node, path, variables = waiting.pop()
            enclosing = path, variables
            outside: list[ast.AST | None] = []
            if isinstance(node, Defining):
                outside = [getattr(node, "args", None), *getattr(node, "decorator_list", ())]
                path += getattr(node, "name", "<lambda>")
                self.nodes.setdefault(path, []).append(node)
                self._variables[node] = variables
                if isinstance(node, ast.ClassDef):
                    path += "."
                else:
                    path = f"{path}.<locals>."
                    variables = variables | variables_of(node)
            inside = [inner for inner in ast.iter_child_nodes(node) if self._lambdas or not isinstance(inner, ast.expr)]
            for inner in reversed(inside):  # A lambda in a decorator or a default belongs to the enclosing scope.
                scope = enclosing if inner in outside else (path, variables)
                waiting.append((inner, *scope))


@functools.lru_cache(maxsize=_TEXTS_MAX)
def _compiled(text: str, flags: int) -> _Text | None:
    try:
        return _Text(text, flags)
    except SyntaxError, ValueError, MemoryError:
        return None


def _futures_of(functions: Iterable[types.FunctionType]) -> int:
    """Return the ``__future__`` compiler flags with which these functions were compiled."""
    return functools.reduce(int.__or__, (function.__code__.co_flags & _FUTURES for function in functions), 0)


def definition_of(thing: Any) -> Definition | None:
    """Return the source definition of a live class or function, or None if no available source matches it."""
    definition = _best_definition(thing)
    return _best_definition(thing) if definition is None and _note_patched_methods(thing) else definition


def _note_patched_methods(thing: Any) -> bool:
    """Find the methods of ``thing`` that were defined outside their class and renamed. Return whether there are any.

    Their names claim that the class body defines them, so only the source can tell; see :data:`patched_methods`.
    """
    count = len(patched_methods)
    for function in functions_of(thing):
        if function not in patched_methods and is_part(function, thing) and "." in path_of(function):
            code = function.__code__
            texts = (
                _compiled(text, _futures_of([function])) for text in _texts(code.co_filename) if code.co_name in text
            )
            paths = (text.path_outside_class(function) for text in texts if text is not None)
            if (path := next(filter(None, paths), None)) not in (None, path_of(function)):
                patched_methods[function] = path
    return len(patched_methods) > count


def _best_definition(thing: Any) -> Definition | None:
    own = own_functions(thing)
    flags = _futures_of(own)
    name = path_of(thing).rpartition(".")[2].strip("<>")
    best: Definition | None = None
    file = own[0].__code__.co_filename if own else _file_of(thing)
    known = [made_from[thing]] if not own and thing in made_from else []
    for text in itertools.chain(known, _texts(file)):
        compiled = _compiled(text, flags) if name in text else None
        candidate = compiled.definition_of(thing) if compiled is not None else None
        if candidate is not None and (best is None or candidate.changes.contradictions < best.changes.contradictions):
            best = candidate
            if file is not None:
                _remember_match(file, text)
            if isinstance(thing, type):
                made_from[thing] = text
            if not candidate.changes.contradictions:
                break
    return best


def assigned_in(definition: Definition, thing: Any) -> dict[str, Any]:
    """Return the attributes assigned to a class or function after its definition, by name.

    An attribute that the definition computes by a call is normally recomputed on each node. It is therefore included
    only if the user's program assigns an attribute of that name somewhere, or calls ``setattr``.
    """
    changes = definition.changes
    names = {name for each in texts_that_assign(definition, thing).values() for name in each}
    since = {name: value for name, value in changes.untold.items() if {name.rpartition(".")[2], "setattr"} & names}
    return dict(changes.values) | since


def texts_that_assign(definition: Definition, thing: Any) -> dict[str, set[str]]:
    """Return the texts of user files and cells that may reassign an attribute which ``definition`` computes by a call.

    Each text maps to the attribute names that it assigns, including ``"setattr"`` if it calls that function.
    """
    untold = "|".join(re.escape(name.rpartition(".")[2]) for name in definition.changes.untold)
    assigns = re.compile(rf"\.({untold})\s*=[^=]|\b(setattr)\(")
    texts = _texts(_file_of(thing), history=False) if untold else ()
    names_by_text = {text: {name for pair in assigns.findall(text) for name in pair if name} for text in texts}
    return {text: names for text, names in names_by_text.items() if names}


def assignments_to(name: str, thing: Any) -> Iterator[tuple[ast.expr, str]]:
    """Yield the expressions that the program assigns to ``name``, a free variable of ``thing``, newest first.

    Each expression is paired with the source text that contains it.
    """
    functions = functions_of(thing)
    around = thing.__qualname__.rpartition(".<locals>")[0]
    file = functions[0].__code__.co_filename if functions else _file_of(thing)
    for text in _texts(file, history=False):
        compiled = _compiled(text, _futures_of(functions)) if name in text else None
        if compiled is None:
            continue
        for node in (*compiled.nodes.get(around, ()), compiled.tree):
            if expression := assignments_in(statements(node, inside=False)).get(name):
                yield expression, text
                break


def how_to_reload(module: str) -> str:
    """Return the end of an error message, which says that the module's file has changed and how to reload it."""
    reload = f"reload it: importlib.reload({module}). If that does not help, first delete the __pycache__ beside it"
    again = "run it again" if module == "__main__" else reload
    return f"has changed since your program loaded it; {again}"


@once_per_snapshot
def module_text(module: types.ModuleType) -> tuple[str, Changes] | None:
    """Return the source from which a user module was loaded, and the changes made to the module since.

    Returns None if no available source matches, because the file has changed and was not reloaded.
    """
    file = str(module.__file__)
    best: tuple[str, Changes] | None = None
    for text in texts_of_file(file):
        compiled = _compiled(text, 0)
        changes = _changes_in(module, compiled) if compiled is not None else None
        if changes is not None and (best is None or changes.contradictions < best[1].contradictions):
            best = text, changes
            _remember_match(file, text)
            if not changes.contradictions:
                break
    return best


def _changes_in(module: types.ModuleType, text: _Text) -> Changes | None:
    """Return how a live module differs from the source ``text``, or None if it was not loaded from that source."""
    live = vars(module)
    bound = {node.name for node in text.tree.body if isinstance(node, NAMED)}
    if not bound <= live.keys() and not any(isinstance(node, ast.Delete) for node in text.tree.body):
        return None
    changes = changes_in(text.tree.body, live, live, anew=("time", "datetime"))
    # Skip objects without a definition: results of calls, such as `Pair = namedtuple("Pair", "a b")`, and the
    # `__annotate__` function that Python 3.14 generates.
    assigned = assignments_in(text.tree.body).keys()
    undefined = assigned - text.nodes.keys() | {"__annotate__"}
    for name, value in live.items():
        if name in undefined:
            continue
        for thing in _defined_in(module, name, value):
            definition = text.definition_of(thing)
            if definition is None:
                return None
            changes = changes.and_in(name, definition.changes)
    replaced = {
        name: live[name]
        for name in sorted(bound & live.keys() - assigned)
        if isinstance(live[name], type | types.FunctionType) and live[name].__module__ != module.__name__
    }
    return Changes(changes.values | replaced, changes.contradictions + len(replaced), changes.untold)


def _defined_in(module: types.ModuleType, name: str, value: Any) -> list[Any]:
    """Return the undecorated class or function that the module defines as ``name``, in a list of 0 or 1 items."""
    things = [value] if isinstance(value, type) else [layers[-1] for layers in layers_of(value, name)]
    return [thing for thing in things if thing.__module__ == module.__name__ and path_of(thing) == name][:1]


# Sources of candidate texts


def _file_of(thing: Any) -> str | None:
    """Return the file of the module that defines the class or function ``thing``, or None.

    A class without methods has no code object that names its file.
    """
    return getattr(sys.modules.get(thing.__module__), "__file__", None)


def _texts(file: str | None, *, history: bool = True) -> Iterator[str]:
    """Yield the texts in which to look for a definition: the versions of ``file``, then the notebook's cells.

    ``history`` includes IPython's input history.
    """
    if file is not None:
        yield from texts_of_file(file)
    yield from cells(history=history)


def texts_of_file(file: str) -> Iterator[str]:
    """Yield the current text of a file, followed by its known earlier versions.

    The text that another process has sent comes first, because it also has the changes of the user's program.
    """
    known: Any = linecache.cache
    if (shipped := shipped_text(file)) is not None:
        yield shipped
    with contextlib.suppress(OSError, SyntaxError, UnicodeDecodeError):
        yield _read_text(file)
    if len(known.get(file, ())) == 4:
        yield "".join(known[file][2])
    yield from list(_right.get(file, ()))


@once_per_snapshot
def _read_text(file: str) -> str:
    try:
        with tokenize.open(file) as opened:
            return opened.read()
    except OSError:
        with contextlib.suppress(zipimport.ZipImportError):  # The module may come from an archive on sys.path.
            return importlib.util.decode_source(zipimport.zipimporter(file).get_data(file))
        raise


def _remember_match(file: str, text: str) -> None:
    """Remember ``text`` as the most recent version of ``file`` that has matched live code."""
    known = _right.setdefault(file, [])
    if text in known:
        known.remove(text)
    known.insert(0, text)
    del known[_RIGHT_MAX:]


def cells(*, history: bool) -> Iterator[str]:
    """Yield the source of the cells that have run in this notebook or at this prompt, newest first."""
    known: Any = linecache.cache
    for name, entry in reversed([*known.items()]):
        if len(entry) == 4 and entry[1] is None and not (name.startswith("<policy ") or shipped_text(name) is not None):
            text = "".join(entry[2])
            yield from _under_magic(text)
            yield text
    if history:
        history_manager = getattr(running_shell(), "history_manager", None)
        for text in reversed(getattr(history_manager, "input_hist_raw", [])):
            yield as_python(text)


def why_missing(name: str) -> str:
    """Explain why ``name`` is undefined although a cell defines it. Return an empty string if no cell does."""
    for text in cells(history=True):
        if name in defined_at_margin(text):
            try:
                parse(text)
            except SyntaxError as error:
                return f"the cell that defines it has an error in line {error.lineno}: {error.msg}"
            return "the cell that defines it has ended with an error before the definition; run the cell again"
    return ""


def _under_magic(text: str) -> Iterator[str]:
    """Yield the body of a cell with a magic such as ``%%time``, which IPython turns into a call argument."""
    if not _MAGIC.search(text):
        return
    with contextlib.suppress(SyntaxError, ValueError):
        for node in ast.walk(syntax_trees.parse(text)):
            match node:
                case ast.Call(ast.Attribute(attr="run_cell_magic"), [_, _, ast.Constant(str(body))]):
                    yield as_python("\n" + body)  # count the line of the magic itself
