"""Hashes everything that serializing a value would send to another process, to identify the rows of a sweep.

The bytes of a pickle cannot serve as a hash: they contain file names, line numbers and the order of sets, and only the
name of an importable function. This module therefore walks the same reductions as the pickler, in a canonical form. It
follows the user's functions, classes and modules into their code, and identifies those of libraries by name and
version. No value is skipped: one that cannot be reduced is listed in ``unknown``. Equal values that were built in
different ways may get different hashes, which only costs a computation.
"""

from __future__ import annotations

import dis
import enum
import functools
import hashlib
import importlib.util
import inspect
import io
import linecache
import sys
import textwrap
import tokenize
import types
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

from gostore.common.system.bytecode_self_tests import self_test
from gostore.common.usercode import literals
from gostore.common.usercode.capture.clock_readings import is_clock_reading
from gostore.common.usercode.capture.module_assignments import assigned_by_program, assigned_in_module
from gostore.common.usercode.capture.pickled_function import reduce_value, values_in_definition
from gostore.common.usercode.capture.source_lookup import module_text
from gostore.common.usercode.capture.source_match import assignments_in
from gostore.common.usercode.free_names import closure_values, codes_in
from gostore.common.usercode.imported_code import imported_in
from gostore.common.usercode.literals import is_plain
from gostore.common.usercode.module_origin import (
    is_compiled,
    is_library,
    is_own,
    is_standard_library,
    is_user_code,
    is_written,
)
from gostore.common.usercode.stored_names import stored_name
from gostore.common.usercode.syntax_trees import parse
from gostore.common.usercode.value_kinds import CACHED, LAZY_IMPORT, resolve_lazy_imports

DIGITS: Final = 32
ATOMS: Final = frozenset(literals.ATOMS)

_BOOKKEEPING: Final = frozenset(
    {"__dict__", "__weakref__", "__module__", "__firstlineno__", "__static_attributes__", "__slotnames__", "_abc_impl"}
    | {"__annotate_func__", "__annotations_cache__"}
)
"""The attributes that Python adds to a class, some of them on first use."""

_GRAPH_CACHES: Final = frozenset(
    {"adj", "succ", "pred", "nodes", "edges", "in_edges", "out_edges", "degree", "in_degree", "out_degree"}
) | {"__networkx_cache__"}
"""The attributes that reading a networkx graph adds to it."""

_DYNAMIC_LOOKUPS: Final = frozenset({"globals", "eval", "exec"})

_LOCKS: Final = frozenset({("_thread", "lock"), ("_thread", "RLock")})


class ValueIdentity:
    """The hash of ``value`` and of all that it uses, in ``digest``.

    ``home`` names a module that is hashed as ``__main__``, so that a file is the same as a script and when imported.
    ``unknown`` names the types of the values whose content is missing from the hash, and ``strings`` has all strings.
    """

    def __init__(self, value: object, home: str = "__main__") -> None:
        self._home = home
        self.unknown: list[str] = []
        self.reached: list[Any] = []
        """The objects that the hash covers, except atoms and tuples. Holding them keeps their ids unique."""
        self.strings: set[str] = set()
        numbers: dict[int, int] = {}
        hashed = hashlib.sha256()
        waiting = [value]
        while waiting:
            item = waiting.pop()
            if type(item) in ATOMS:
                if type(item) is str:
                    self.strings.add(item)
                data = _bytes_of(item)
                hashed.update(b"%s %d:" % (type(item).__name__.encode(), len(data)))
                hashed.update(data)
            elif id(item) in numbers:
                hashed.update(b"@%d:" % numbers[id(item)])
            else:
                if type(item) not in (tuple, frozenset, types.CodeType):  # the compiler may or may not share these
                    numbers[id(item)] = len(numbers)
                    self.reached.append(item)
                parts = self._parts(item)
                hashed.update(b"(%d:" % len(parts))
                waiting += reversed(parts)
        self.digest = hashed.hexdigest()[:DIGITS]

    @functools.cached_property
    def used(self) -> list[Any]:
        """The user's functions, classes and modules that the value depends on."""
        return [thing for thing in self.reached if is_user_code(thing)]

    @property
    def cells(self) -> dict[str, list[str]]:
        """The lines of the notebook cells that define the code, by file name. Other processes cannot read them."""
        files = dict.fromkeys(thing.__code__.co_filename for thing in self.used if inspect.isfunction(thing))
        return {file: lines for file in files if not Path(file).exists() and (lines := linecache.getlines(file))}

    def _parts(self, value: Any) -> tuple[Any, ...]:
        """Return the kind of a value, followed by the values that determine it."""
        kind = type(value)
        if kind in (list, tuple):
            return (kind.__name__, *value)
        if kind is dict:
            return ("dict", *value, *value.values())
        if kind in (set, frozenset):
            return (kind.__name__, *sorted(value, key=repr))
        if kind is types.CodeType:
            return self._code(value)
        if kind is types.FunctionType:
            return self._function(value)
        if kind is CACHED:
            return ("cached", value.__wrapped__, value.cache_parameters())
        if isinstance(value, type):
            return self._class(value)
        if isinstance(value, types.ModuleType):
            return self._module(value) if is_user_code(value) else ("module", *self._name(value.__name__, ""))
        return self._object(value)

    def _name(self, module: object, name: str) -> tuple[str, ...]:
        if not isinstance(module, str):
            return (name,)
        if module == self._home and not is_library(module):
            return "__main__", name
        package = str(module).partition(".")[0]
        if package == "gostore":  # its version is a column of the table
            return stored_name(str(module), name)
        if is_standard_library(package) or not is_library(module):
            return package, name if package == module else f"{module}.{name}"
        return str(module), name, str(getattr(sys.modules.get(package), "__dict__", {}).get("__version__"))

    def _code(self, code: types.CodeType) -> tuple[Any, ...]:
        arguments = (code.co_argcount, code.co_posonlyargcount, code.co_kwonlyargcount, code.co_flags & 0xFFF)
        names = repr((code.co_names, code.co_varnames, code.co_freevars, code.co_cellvars, arguments))
        return ("code", code.co_code, code.co_exceptiontable, names, code.co_consts)

    def _function(self, function: types.FunctionType) -> tuple[Any, ...]:
        name = self._name(function.__module__, function.__qualname__)
        if is_library(function.__module__) and is_importable(function):
            return ("function", *name)
        closure = closure_values(function)
        state = (function.__defaults__, function.__kwdefaults__, *vars(function).items(), *closure.items())
        if not is_user_code(function):
            return ("library closure", *name, function.__code__.co_qualname, state)
        scope = function.__globals__
        names, _ = globals_and_imports(function.__code__)
        resolve_lazy_imports(scope, names)
        variables = tuple((each, scope[each]) for each in names if each in scope)
        modules = tuple(sys.modules[each] for each in modules_of(function) if is_own(each))
        return ("function", *name, function.__code__, state, variables, modules)

    def _class(self, cls: type) -> tuple[Any, ...]:
        name = self._name(cls.__module__, cls.__qualname__)
        if is_compiled(cls) or (is_library(cls.__module__) and is_importable(cls)):
            return ("class", *name)
        return ("class", *name, type(cls), cls.__bases__, *self._members(cls), *self._definition(cls))

    def _members(self, cls: type) -> Iterator[tuple[str, Any]]:
        for name, member in sorted(vars(cls).items()):
            # Reading a class's annotations stores an empty dictionary in it.
            if name not in _BOOKKEEPING and (name != "__annotations__" or member):
                yield name, member

    def _definition(self, cls: type) -> tuple[Any, ...]:
        """Return the variables that a class statement reads, because every node executes that statement again."""
        return tuple(values_in_definition(cls).items()) if is_user_code(cls) else ()

    def _module(self, module: types.ModuleType) -> tuple[Any, ...]:
        """Describe one of the user's modules as other processes get it: its text, and the program's changes to it."""
        name = module.__name__
        resolve_lazy_imports(vars(module), list(vars(module)))
        children = tuple(
            child
            for child in vars(module).values()
            if inspect.ismodule(child) and child.__name__.startswith(f"{name}.")
        )
        if not getattr(module, "__file__", None):  # a namespace package, or a module that the program has built
            return ("module", name, *_variables_of(module))
        known = module_text(module) if is_own(name) else None
        if known is None:
            self.unknown.append(f"the module {name}")
            return ("module", name)
        text, changes = known
        assignments = assignments_in(parse(text).body)
        values = {
            path: value
            for path, value in {**changes.values, **objects_in(module)}.items()
            if path not in assignments or not is_clock_reading(assignments[path], vars(module))
        }
        values |= assigned_in_module(module, self._assigned)
        imports = imported_in(name, text, is_package=hasattr(module, "__path__"))
        modules = tuple(sys.modules[each] for each in imports if is_own(each))
        return ("module", name, text, tuple(sorted(values.items())), modules, children)

    @functools.cached_property
    def _assigned(self) -> set[str]:
        return assigned_by_program()

    def _object(self, value: Any) -> tuple[Any, ...]:
        kind = type(value)
        if (kind.__module__, kind.__name__) in _LOCKS:
            return ("lock",)
        if isinstance(value, enum.Enum):  # it is pickled by name
            return ("member", kind, value.value, *(item for item in vars(value).items() if item[0][-1] != "_"))
        try:
            reduced = reduce_value(value)
            if isinstance(reduced, str):
                return ("global", kind, *self._name(getattr(value, "__module__", None), reduced), _wrapped_by(value))
            make, arguments, state, items, pairs = (*reduced, None, None, None)[:5]
            content = tuple(items or ()), tuple(pairs or ())
        except Exception:  # a class's own __reduce__ may raise anything
            self.unknown.append(f"a {kind.__name__}")
            return ("unknown", kind)
        if is_graph(value) and isinstance(state, dict):
            state = {name: each for name, each in state.items() if name not in _GRAPH_CACHES}
        return ("object", make, arguments, state, content)


class PortableIdentity(ValueIdentity):
    """Hashes source instead of bytecode, and omits generated members, so that versions of Python agree."""

    def _code(self, code: types.CodeType) -> tuple[Any, ...]:
        try:
            return ("source", _without_comments(inspect.getsource(code)))
        except Exception:  # no source, or a lambda's line that is not a whole statement
            return super()._code(code)

    def _members(self, cls: type) -> Iterator[tuple[str, Any]]:
        for name, member in super()._members(cls):
            if name == "__dataclass_fields__":
                yield name, tuple((field.name, field.default, field.default_factory) for field in member.values())
            elif not name[0] == name[-1] == "_" or (inspect.isfunction(member) and is_written(member)):
                yield name, member


class LiveState(ValueIdentity):
    """Hashes the present variables of modules instead of their text, to detect that a call has changed one."""

    def _parts(self, value: Any) -> tuple[Any, ...]:
        if type(value) is CACHED and is_user_code(value.__wrapped__):
            return (*super()._parts(value), value.cache_info().currsize)
        return super()._parts(value)

    def _code(self, code: types.CodeType) -> tuple[Any, ...]:
        return ("code", id(code))

    def _definition(self, cls: type) -> tuple[Any, ...]:
        return ()

    def _module(self, module: types.ModuleType) -> tuple[Any, ...]:
        return ("module", *_variables_of(module))


def objects_in(module: types.ModuleType) -> dict[str, Any]:
    """Return the variables of a module that are neither code nor literals. Its text does not show their changes."""
    code = type | types.FunctionType | types.ModuleType | CACHED
    variables = (pair for pair in _variables_of(module) if type(pair[1]) is not LAZY_IMPORT)
    return {name: value for name, value in variables if not isinstance(value, code) and not is_plain(value)}


def find_definition(module: str, qualified_name: str) -> Any:
    """Return the class or function of this name in a loaded module, the module for an empty name, or None."""
    found: Any = sys.modules.get(module)
    for name in filter(None, qualified_name.split(".")):
        found = getattr(found, name, None)
    return found


def is_importable(definition: Any) -> bool:
    """Return whether the name of a class or function leads to it."""
    return find_definition(definition.__module__, definition.__qualname__) is definition


def is_graph(value: object) -> bool:
    """Return whether a value is a networkx graph, without importing networkx."""
    return isinstance(value, getattr(sys.modules.get("networkx"), "Graph", ()))


@functools.lru_cache(maxsize=10_000)
def globals_and_imports(code: types.CodeType) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the global variables that code uses, and the modules that it may import. Relative ones begin with dots."""
    names: set[str] = set()
    imports: list[str] = []
    for inner in codes_in(code):
        steps = [step for step in dis.get_instructions(inner) if step.opname != "EXTENDED_ARG"]
        for index, step in enumerate(steps):
            if "GLOBAL" in step.opname or step.opname == "LOAD_NAME":
                names.add(step.argval)
            elif step.opname == "IMPORT_NAME":
                level = steps[index - 2].argval
                members = steps[index - 1].argval
                module = "." * level + step.argval
                prefix = f"{module}." if step.argval else module
                imports.append(module)
                imports += [prefix + member for member in members] if isinstance(members, tuple) else []
    return tuple(sorted(names)), tuple(imports)


def modules_of(function: types.FunctionType) -> Iterator[str]:
    """Yield the names of the modules that a function imports, and of its own if it looks up variables dynamically."""
    names, imports = globals_and_imports(function.__code__)
    if not _DYNAMIC_LOOKUPS.isdisjoint(names):
        yield function.__module__
    package = function.__globals__.get("__package__")
    for name in imports:
        leading_dots = len(name) - len(name.lstrip("."))
        package_depth = package.count(".") + 1 if package else 0
        if leading_dots <= package_depth:
            yield importlib.util.resolve_name(name, package)


def _wrapped_by(value: object) -> object:
    """Return the user's function inside an object that is pickled by name, such as a decorator's result, or None."""
    wrapped = getattr(value, "__wrapped__", None)
    return wrapped if is_user_code(wrapped) else None


def _variables_of(module: types.ModuleType) -> Iterator[tuple[str, Any]]:
    return ((name, value) for name, value in vars(module).items() if not name.startswith("__"))


def _bytes_of(atom: Any) -> bytes:
    if type(atom) is bytes:
        return atom
    if type(atom) is int:
        return b"%x" % atom  # Python limits the number of decimal digits
    return repr(atom).encode()


@self_test("tell whether the code of a stored result has changed")
def _finds_globals_and_imports() -> bool:
    sample = compile("import a; from .b import c; d(lambda: e)", "<sample>", "exec")
    return globals_and_imports(sample) == (("d", "e"), ("a", ".b", ".b.c"))


def _without_comments(text: str) -> str:
    """Return a function's source without comments and blank lines.

    The result is text because token streams differ between Python versions, for example for f-strings.
    """
    lines = textwrap.dedent(text).splitlines()
    for token in tokenize.generate_tokens(io.StringIO("\n".join(lines) + "\n").readline):
        if token.type == tokenize.COMMENT:
            row, column = token.start
            lines[row - 1] = lines[row - 1][:column]
    return "\n".join(line.rstrip() for line in lines if line.strip())
