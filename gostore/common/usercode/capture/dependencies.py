"""Generate self-contained source code for a live class, function or value by collecting its dependencies.

The dependencies precede the class's own source: imports, constants, and helper functions and classes with their own
dependencies. A value that cannot be serialized, such as an open file or a thread, raises an error that names it during
collection, instead of a ``NameError`` on a node.
"""

from __future__ import annotations

import abc
import ast
import builtins
import contextlib
import copy
import dataclasses
import enum
import functools
import inspect
import io
import pickle
import struct
import sys
import types
import typing
from collections.abc import Callable, Iterable, Mapping
from typing import Any, Final, NewType, TypeVar

from gostore.common.errors import PolicyError
from gostore.common.usercode.capture.changed_objects import Change
from gostore.common.usercode.capture.clock_readings import find_clock_reading
from gostore.common.usercode.capture.factory_values import results_in, substitute_expressions, with_global_variables
from gostore.common.usercode.capture.shared_references import AliasTable, without_caches
from gostore.common.usercode.capture.source_lookup import (
    Definition,
    assigned_in,
    definition_of,
    how_to_reload,
    why_missing,
)
from gostore.common.usercode.capture.source_match import (
    closed_over,
    decorators_make,
    functions_of,
    is_part,
    layers_of,
    patched_methods,
    scope_of,
)
from gostore.common.usercode.declarations import ASSUMPTIONS
from gostore.common.usercode.endless_iterators import DISPATCH_TABLE, dumps
from gostore.common.usercode.free_names import (
    OF_EVERY_MODULE,
    annotations_in,
    definition_time_names,
    global_names,
    mangled,
    names_read,
)
from gostore.common.usercode.literals import NOTHING, format_literal, is_plain, refilled
from gostore.common.usercode.module_origin import is_library
from gostore.common.usercode.program_snapshot import IS_MINIMAL_CAPTURE, once_per_snapshot
from gostore.common.usercode.protocol_code import is_protocol_class, is_protocol_library
from gostore.common.usercode.runtime.loader import VIRTUAL, made_again
from gostore.common.usercode.runtime.virtual_random import find_random_export, is_generator
from gostore.common.usercode.stored_names import has_own_stored_name, stored_name, with_stored_modules
from gostore.common.usercode.syntax_trees import all_nodes, unparse
from gostore.common.usercode.value_kinds import (
    CACHED,
    LAZY_IMPORT,
    SENTINEL,
    lazy_module,
    resolve_lazy_imports,
)

FILLED: Final[dict[type, str]] = {list: "extend", dict: "update", set: "update"}
"""Maps each mutable collection type to the name of the method that adds items to it in bulk."""


_CALLS: Final[dict[type, Callable[[Any], tuple[str, list[Any]]]]] = {
    staticmethod: lambda value: ("staticmethod", [value.__func__]),
    classmethod: lambda value: ("classmethod", [value.__func__]),
    property: lambda value: ("property", [value.fget, value.fset, value.fdel]),
    CACHED: lambda value: (f"__import__('functools').lru_cache(**{value.cache_parameters()})", [value.__wrapped__]),
    functools.partial: lambda value: (
        "(lambda options, *args: __import__('functools').partial(*args, **options))",
        [value.keywords, value.func, *value.args],
    ),
    struct.Struct: lambda value: ("__import__('struct').Struct", [value.format]),
    typing.TypeAliasType: lambda value: (
        "(lambda name, value, *names: __import__('typing').TypeAliasType(name, value, type_params=names))",
        [value.__name__, value.__value__, *value.__type_params__],
    ),
    functools.partialmethod: lambda value: (
        "(lambda options, *args: __import__('functools').partialmethod(*args, **options))",
        [value.keywords, value.func, *value.args],
    ),
    NewType: lambda value: ("__import__('typing').NewType", [value.__name__, value.__supertype__]),
    types.MappingProxyType: lambda value: ("__import__('types').MappingProxyType", [dict(value)]),
    SENTINEL: lambda value: ("sentinel", [value.__name__]),
}
"""Maps types that cannot be pickled to a function that returns a constructor (as source code) and its arguments."""

_FILL_SLOTS: Final = "(lambda slots: any([object.__setattr__(made, *pair) for pair in slots.items()]))"
"""The source of a function that sets the attributes of an object with ``__slots__``, where ``vars`` does not work."""

_SHARING: Final = (
    "{0}, __made__ = type({0})({0}.__code__, {0}.__globals__, {0}.__name__, {0}.__defaults__, ({1},)), {0}\n"
    "{0}.__kwdefaults__ = __made__.__kwdefaults__"
)
"""A source template that rebuilds a function so that it shares closure cells with functions from the same call."""

_STARS: Final[dict[type, str]] = {TypeVar: "", typing.TypeVarTuple: "*", typing.ParamSpec: "**"}
"""How each kind of type parameter is marked."""

_NESTED: Final = "if True:\n"

_FUTURE: Final = "from __future__ import annotations"
_DEFERRED: Final = "# Annotations are evaluated when they are read."
_IS_COPY: Final = "(lambda it, sys: it is not sys.modules[it.__name__] or hasattr(it.__loader__, 'arrived'))"
"""The source of a function that tests whether a module is a node's or was sent. The program's own stays untouched."""
_OPTIONAL: Final = "try: {}\nexcept Exception: pass"
"""The form of an import that only annotations need. A node may lack its module, or be forbidden to import it."""


class NotSerializable(Exception):
    """A value cannot be serialized as source code, so it cannot be sent to a node."""


def source_of_value(value: Any, name: str) -> tuple[str, Iterable[str]]:
    """Return an expression that recreates ``value`` in any module, and the modules that the expression imports.

    Raises :class:`PolicyError` if the value cannot be serialized.
    """
    user = value if isinstance(value, type | types.FunctionType) else type(value)
    try:
        collector, expression = collect(name, lambda collector: collector.expression(value, user, name))
    except NotSerializable:
        raise PolicyError(_unserializable(name, value)) from None
    return f"{reference_to(made_again)}({collector.text()!r}, {expression!r}, __builtins__)", collector.modules


def collect[T](user: str, gather: Callable[[Collector], T]) -> tuple[Collector, T]:
    """Return a collector that ``gather`` has filled, and its result.

    The source also defines what annotations name, unless that cannot be sent: most programs never read them.
    """
    result = gather(needed := Collector(user))
    if needed.lacks_annotated_names:
        with contextlib.suppress(PolicyError, NotSerializable, RecursionError):
            return (whole := Collector(user, needed)), gather(whole)
    return needed, result


def reference_to(function: Callable[..., Any]) -> str:
    """Return a source expression that imports a function of GoStore by its stored name."""
    module, name = stored_name(function.__module__, function.__name__)
    return f"__import__({module!r}, fromlist=['']).{name}"


class Collector:
    """Collects the source code of classes, functions and values together with their transitive dependencies.

    ``imports`` holds the import statements, and ``definitions`` the other statements, each before its first use.
    ``modules`` names all modules that these statements import.

    ``needed`` is a collector that has gathered the same definitions. If it is given, the names in annotations count
    as dependencies too, since libraries such as pydantic read them.
    """

    def __init__(self, user: str, needed: Collector | None = None) -> None:
        self._user = user
        self._needed = needed
        self.lacks_annotated_names = False
        """Whether an annotation reads a global name that the source has not defined before it."""
        self._has_deferred_annotations = False
        self._subclasses: list[tuple[str, type, Any]] = []
        """The name, the class and the user of each dependency that derives from a class which is being defined."""
        self._seen: dict[str, object] = {}
        self.imports: dict[str, None] = {}
        self.modules: dict[str, None] = {}
        self.definitions: list[str] = []
        self._open: list[Any] = []
        """The stack of classes and functions being defined. Their dependencies are emitted before their own source."""
        self._awaits = False
        """Whether the current expression refers to a class or function that is still being defined."""
        self.places = AliasTable()
        self._later: list[str] = []
        """The statements that are deferred until the classes and functions that they refer to have been defined."""
        self._making: dict[int, str] = {}
        """Maps the ``id`` of each value that is being serialized to its name."""
        self._cells: dict[int, str] = {}
        """Maps the ``id`` of each closure cell to an expression that refers to it in the generated source."""
        self._global_cells: set[int] = set()
        """The ``id`` of each closure cell that a class assigns, and that becomes a global variable on the nodes."""
        self._late: set[str] = set()
        """The names that stay unbound until the current definitions are complete."""
        self._uses: dict[str, frozenset[str]] = {}
        """Maps each definition to the global names that it uses."""
        self._runs: set[str] = set()
        """The names that are evaluated while a definition executes, for example as decorators."""
        self._given: dict[str, str] = {}
        """Maps a name or attribute path to the statement that assigns its literal value."""

    @property
    def bindings(self) -> Mapping[str, object]:
        """The live object for each global name that the generated source defines or imports."""
        return self._seen

    def text(self) -> str:
        """Return the generated source: the imports, followed by the definitions."""
        head = _DEFERRED if self._has_deferred_annotations else _FUTURE
        needed = (self._needed or self).imports
        # The plain import statements come first, where the identity of a source looks for them.
        ordered = sorted(self.imports, key=lambda line: (line not in needed or line.startswith("_"), line))
        imports = (line if line in needed else _OPTIONAL.format(line) for line in ordered)
        return "".join(f"{part}\n" for part in (head, *imports, *self.definitions))

    def define(self, thing: Any, name: str = "", *, is_bare: bool = False) -> tuple[int, int]:
        """Append the definition of a class or function to the generated source, preceded by its dependencies.

        ``name`` is the name by which dependent code refers to it. ``is_bare`` omits its decorators.

        Returns the line of the user's cell or file where the definition begins, and the number of trailing entries in
        ``definitions`` that belong to it, starting with the definition itself.
        """
        self._seen.setdefault(name or thing.__name__, thing)
        definition = definition_of(thing)
        if definition is None:
            return self._define_by_call(thing, name or thing.__name__)
        resolve_lazy_imports(getattr(sys.modules.get(thing.__module__), "__dict__", {}), _used_by(definition))
        scope = scope_of(thing, definition.variables)
        closed = closed_over(thing)
        own_name = {thing.__name__}
        if thing in patched_methods and not closed:  # an assignment adds it to its class, in place of the decorator
            definition = dataclasses.replace(definition, node=_renamed(definition.node, name, is_bare=True))
            own_name = set()
            is_bare = True
        self._open.append(thing)
        definition = self._without_nonlocal(thing, definition)
        written = definition
        definition = self._filled(thing, definition, scope)
        has_decorators_as_written = definition is written and bool(getattr(definition.node, "decorator_list", ()))
        if isinstance(thing, type):
            self._add_bases(thing, definition.node, scope)
        self._add_dependencies(thing, name or thing.__name__, definition, scope, own_name | closed.keys())
        definition = self._without_late(thing, definition, scope)
        text = self._text(thing, name, definition, is_bare=is_bare)
        first = definition.first
        if text.startswith(_NESTED):
            first -= 1
        before = len(self.definitions)
        self.definitions.append(text)
        if isinstance(thing, type) and ASSUMPTIONS in vars(thing) and not has_decorators_as_written:
            # The decorator was applied by a call, or its arguments were the locals of a function that has returned.
            self.definitions.append(f"{name or thing.__name__}.{ASSUMPTIONS} = {vars(thing)[ASSUMPTIONS]!r}")
        self._open.pop()
        for waiting in [one for one in self._subclasses if not self._derives_from_open_class(one[1])]:
            self._add(*waiting)
        self._define_later()
        if not closed and not isinstance(definition.node, ast.Lambda):
            for key, value in assigned_in(definition, thing).items():
                self._assign(thing, f"{name or thing.__name__}.{key}", value)
        if not self._open:
            self.definitions += self._given_again()
        return first, len(self.definitions) - before

    def _add_dependencies(
        self, thing: Any, name: str, definition: Definition, scope: dict[str, Any], own: set[str]
    ) -> None:
        """Generate the global names that the definition ``name`` uses, except for its ``own``."""
        parts = _statements_in(definition.node)
        set_inside = {name for part in parts if isinstance(part, ast.Global) for name in part.names}
        self._uses[name] = used = _used_by(definition)
        if any(isinstance(part, ast.ImportFrom) and part.level for part in parts):
            used |= {"__package__"}
        self._runs |= used & definition_time_names(definition.node) - {
            base.__name__ for base in getattr(thing, "__bases__", ()) if _has_no_hooks(base)
        }
        for each in sorted((used | self._names_in_annotations(thing, definition, scope)) - own):
            if self._derives_from_open_class(scope.get(each)):
                self._subclasses.append((each, scope[each], thing))
            elif each in scope and each not in OF_EVERY_MODULE:
                self._add(each, scope[each], thing)
                self._import_submodules(scope[each], definition)
            elif not _is_predefined(each) and each not in {*self._seen, *set_inside}:
                raise PolicyError(f"{thing.__name__} uses {each!r}, {_why_undefined(each, definition)}")

    def _derives_from_open_class(self, value: object) -> bool:
        return isinstance(value, type) and any(base in self._open for base in value.__mro__[1:])

    def _names_in_annotations(self, thing: Any, definition: Definition, scope: dict[str, Any]) -> set[str]:
        """Note the annotations of a user's definition, and return the names that the source defines for them."""
        annotations = annotations_in(definition.node)
        if not annotations or is_library(thing.__module__) or IS_MINIMAL_CAPTURE.get():
            return set()
        self._has_deferred_annotations |= not definition.postpones_annotations
        names = {name for annotation in annotations for name in names_read(annotation)} - definition.variables
        # Another protocol class would bring its callbacks and its use of clocks into the analyses of this source.
        names = {name for name in names & scope.keys() if not _is_protocol(scope[name])}
        self.lacks_annotated_names |= not names <= self._seen.keys()
        if self._needed is None:
            return set()
        resolve_lazy_imports(scope, names)
        return {name for name in names if type(scope[name]) is not LAZY_IMPORT}

    def _import_submodules(self, package: object, definition: Definition) -> None:
        """Import the modules that a definition may reach as attributes of a package, as in ``xml.dom.minidom``."""
        if not isinstance(package, types.ModuleType) or package.__name__.partition(".")[0] == "gostore":
            return
        if IS_MINIMAL_CAPTURE.get():
            return
        for name in sorted(_attributes_in(definition.node) if "__path__" in vars(package) else ()):
            path = f"{package.__name__}.{name}"
            if path in sys.modules and vars(package).get(name) is sys.modules[path]:
                self.imports[f"__import__({path!r})"] = self.modules[path] = None
                self._import_submodules(sys.modules[path], definition)

    def assign_in_module(self, change: Change, user: Any) -> None:
        """Generate statements that give a part of an object in one of the user's modules the program's value."""
        is_refilled = change.is_refilled and self.places.find(change.value) is None
        name = f"__changed{len(self.definitions)}__"
        self._add(name, change.value, user)
        module = f"__import__({change.module!r}, fromlist=[''])"
        target = module + change.path
        new = f"{reference_to(refilled)}({target}, {name})" if is_refilled else name
        self.definitions.append(f"if {_IS_COPY}({module}, __import__('sys')): {name} = {target} = {new}")

    def _given_again(self) -> list[str]:
        """Return statements for the generated source that reset literal values to those in the user's program.

        Executing the definitions may have changed these values. For example, a decorator that counts its calls has
        already run in the program, and runs again on the node.
        """
        reached: set[str] = set()
        waiting = [*self._runs]
        while waiting:
            name = waiting.pop()
            if name not in reached:
                reached.add(name)
                waiting += self._uses.get(name, ())
        return [statement for path, statement in self._given.items() if path.partition(".")[0] in reached]

    def _define_by_call(self, cls: Any, name: str) -> tuple[int, int]:
        """Emit a class that has no ``class`` statement as a call: ``Late = type("Late", (Exception,), {})``."""
        functions = functions_of(cls)
        if (
            not isinstance(cls, type)
            or "__dataclass_fields__" in vars(cls)
            or any(is_part(function, cls) for function in functions)
        ):
            raise PolicyError(_missing(cls))
        own = {key: value for key, value in vars(cls).items() if key[:2] != "__" or functions_of(value)}
        own.pop("_abc_impl", None)
        user = functions[0] if functions else cls
        kind, bases, attributes = (self.expression(part, user, name) for part in (type(cls), cls.__bases__, own))
        self._define(f"{name} = {kind}({cls.__name__!r}, {bases}, {attributes})")
        return 0, 1

    def _text(self, thing: Any, name: str, definition: Definition, *, is_bare: bool) -> str:
        text = "".join(definition.lines).rstrip("\n")
        is_lambda = isinstance(definition.node, ast.Lambda)
        if closed := closed_over(thing):
            return self._closure(thing, name, unparse(definition.node) if is_lambda else text, closed)
        if is_lambda:
            return f"{name} = {unparse(definition.node)}"
        if is_bare or name not in ("", thing.__name__):  # its own name is bound to something else
            return unparse(_renamed(definition.node, name, is_bare=is_bare))
        # The definition is indented, in a function or an `if`. Dedenting it would alter multi-line strings.
        return f"{_NESTED}{text}" if text[:1].isspace() else text

    def _filled(self, thing: Any, definition: Definition, scope: Mapping[str, Any]) -> Definition:
        """Return the definition with each expression that reads a factory function's locals replaced by its value.

        The factory function has returned, so its locals no longer exist; the values are taken from the live class or
        function ``thing``. Raises :class:`PolicyError` if one cannot be serialized.
        """
        gone = {
            name
            for name in _used_by(definition) - scope.keys()
            if name in definition.variables or not _is_predefined(name)
        }
        if isinstance(definition.node, ast.Lambda):  # `[lambda x, i=i: x + i for i in range(3)]`
            gone |= {name for default in definition.node.args.defaults for name in names_read(default)}
        if not gone:
            return definition
        replacements: dict[ast.expr, str] = {}
        for expression, value in results_in(thing, definition.node):
            if not gone.isdisjoint(names_read(expression)):
                try:
                    replacements[expression] = self.expression(
                        value, thing, f"{thing.__name__}_{len(replacements)}".strip("<>")
                    )
                except NotSerializable:
                    raise PolicyError(f"{thing.__name__} uses {_unserializable(unparse(expression), value)}") from None
        for part in ast.walk(definition.node):
            for decorator in getattr(part, "decorator_list", ()):
                if not gone.isdisjoint(names_read(decorator)):  # the decorator's result is assigned separately
                    replacements[decorator] = "lambda it: it"
        return substitute_expressions(definition, replacements) if replacements else definition

    def _without_nonlocal(self, thing: Any, definition: Definition) -> Definition:
        """Return a class's source in which the factory's variables that its methods assign are global variables."""
        if not (isinstance(thing, type) and definition.variables):
            return definition
        definition, names = with_global_variables(definition)
        if not names:
            return definition
        for method in functions_of(thing):
            cells = zip(method.__code__.co_freevars, method.__closure__ or (), strict=True)
            self._global_cells |= {id(cell) for key, cell in cells if key in names}
        return definition

    def _without_late(self, thing: Any, definition: Definition, scope: Mapping[str, Any]) -> Definition:
        """Return a definition's source without decorators that register it in an object, like ``@app.route("put")``."""
        late = self._late & _used_by(definition) & definition_time_names(definition.node)
        if not late:
            return definition
        replacements: dict[ast.expr, str] = {}
        inside = definition.node.body if isinstance(definition.node, ast.ClassDef) else []
        for part in (definition.node, *inside):
            name = getattr(part, "name", "")
            live = scope.get(name, thing) if part is definition.node else vars(thing).get(name)
            is_bare = isinstance(live, type) or getattr(getattr(live, "__code__", None), "co_name", "") == name
            if not is_bare:  # a decorator has replaced the definition, so it cannot be left out
                continue
            for decorator in getattr(part, "decorator_list", ()):
                if not late.isdisjoint(names_read(decorator)):
                    replacements[decorator] = "lambda it: it"
        definition = substitute_expressions(definition, replacements) if replacements else definition
        for name in sorted(late & definition_time_names(definition.node)):
            raise PolicyError(
                f"{thing.__name__} is defined using {name!r}, which refers back to it; use a dictionary or list there"
            )
        return definition

    def _add_bases(self, cls: type, node: Any, scope: dict[str, Any]) -> None:
        """Bind the base class names in the source of ``cls`` to the classes they referred to when it was created."""
        for base, text in zip(cls.__bases__, node.bases, strict=False):
            if isinstance(text, ast.Call):  # `class Pair(namedtuple("Pair", "a b"))`
                continue
            if base.__name__ == cls.__name__:  # `class Ring(Ring)`: the base is the older class of that name
                self.define(base)
            elif isinstance(text, ast.Name) and text.id == base.__name__ and scope.get(text.id) is not base:
                if any(text.id in function.__code__.co_names for function in functions_of(cls)):
                    raise PolicyError(f"{cls.__name__} inherits from an older {text.id}; define {cls.__name__} again")
                scope[text.id] = base

    def _closure(self, function: Any, name: str, text: str, closed: Mapping[str, Any]) -> str:
        """Return source code that recreates a closure with the current values of its free variables."""
        own = dict(zip(function.__code__.co_freevars, function.__closure__, strict=True))
        cells = {key: f"{name}.__closure__[{number}]" for number, key in enumerate(own)}
        variables: list[str] = []
        for key, value in closed.items():
            if id(own[key]) in self._global_cells:
                raise PolicyError(
                    f"{self._user} assigns the variable {key!r} of an enclosing function, which {function.__name__} "
                    "uses too; make it a global variable, or an attribute"
                )
            awaited = self._awaits
            self._awaits = False
            expression = self._making.get(id(value)) or self._made(key, value, function)
            if self._awaits or id(value) in self._making:  # mutually recursive functions
                self._later.append(f"{cells[key]}.cell_contents = {expression}")
                expression = "None"
            self._awaits = awaited
            variables.append(f"{key}={expression}")
        space = text[: len(text) - len(text.lstrip())]
        result = f"{text}\n{space}return {function.__code__.co_name}" if space else f"    return {text}"
        result = f"def {name}({', '.join(variables)}):\n{result}\n{name} = {name}()"
        shared = [self._cells.setdefault(id(own[key]), cell_path) for key, cell_path in cells.items()]
        if shared != [*cells.values()]:
            result += "\n" + _SHARING.format(name, ", ".join(shared))
            itself = (cell_path for key, cell_path in cells.items() if key not in closed)
            result += "".join(f"\n{cell_path}.cell_contents = {name}" for cell_path in itself)
        return result

    def _assign(self, thing: Any, path: str, value: Any) -> None:
        """Generate a statement that sets or deletes the attribute ``path`` of ``thing``, as the user's program did."""
        owner, _, name = mangled(path).rpartition(".")
        if value is NOTHING:
            self.definitions.append(f"{name!r} in vars({owner}) and delattr({owner}, {name!r})")
            return
        awaited = self._awaits
        self._awaits = False
        try:
            statement = f"{owner}.{name} = {self.expression(value, thing, path.replace('.', '_'))}"
            self._define(statement)
            if is_plain(value):
                self._given[path] = statement
        except NotSerializable:
            if name in {each for function in functions_of(thing) for each in function.__code__.co_names}:
                raise PolicyError(_unserializable(path, value)) from None
        self._awaits = awaited

    def _add(self, name: str, value: Any, user: Any) -> None:
        """Generate the import or definition of ``name``, which the class or function ``user`` needs."""
        if name in self._seen:
            if self._seen[name] is value:
                return
            raise PolicyError(f"two different things named {name!r} are used by {self._user}; rename one")
        self._seen[name] = value
        defined: Any = None
        if isinstance(value, type):
            defined = value
        elif callable(value):
            defined = _undecorated(value, name)
        if isinstance(value, types.ModuleType):
            self._import(f"import {stored_name(value.__name__)[0]} as {name}", value.__name__, user, name)
        elif isinstance(defined, type | types.FunctionType) and not find_random_export(value) and is_local(value):
            original = defined.__name__
            is_free = self._seen.get(original, scope_of(user).get(original, value)) is value
            is_free &= defined not in patched_methods
            if (call := _made_by_call(value)) is not None:
                self.definitions.append(f"{name} = {call}")
            elif original in (name, "<lambda>") or closed_over(defined) or not is_free:
                self.define(defined, name, is_bare=value is defined and _is_replaced(value, original))
            else:
                self._add(original, value, user)
                self.definitions.append(f"{name} = {original}")
            if hasattr(value, "dispatch"):
                self._add_registrations(name, value, defined, user)
        elif (home := _home_of(value)) is not None:
            module, exported_name = stored_name(*home)
            self._import(f"from {module} import {exported_name} as {name}", home[0], user, name)
        else:
            self._add_value(name, value, user)

    def _add_alias(self, name: str, alias: typing.TypeAliasType, user: Any) -> None:
        """Generate a ``type`` statement. Its value is defined afterwards, because that may contain the alias."""
        statement = f"type {alias.__name__}{type_parameters_of(alias)} = __value_of_{name}__"
        self.definitions.append(f"def {name}():\n    {statement}\n    return {alias.__name__}\n{name} = {name}()")
        try:
            value = alias.__value__
        except NameError:  # It names what only a type checker imports.
            return
        self._add_data(f"__value_of_{name}__", value, user)

    def _add_registrations(self, name: str, function: Any, default: Any, user: Any) -> None:
        """Register the implementations of a ``functools.singledispatch`` function, other than its ``default``."""
        for kind, implementation in getattr(function, "registry", {}).items():
            if implementation is not default:
                type_and_function = (self.expression(part, user, name) for part in (kind, implementation))
                self.definitions.append(f"{name}.register({', '.join(type_and_function)})")

    def _add_value(self, name: str, value: Any, user: Any) -> None:
        if type(value) is LAZY_IMPORT:  # Its import has failed, and fails again if a node uses the name.
            self.definitions.append(f"lazy import {lazy_module(value)} as {name}")
        elif type(value) is typing.TypeAliasType and not IS_MINIMAL_CAPTURE.get():
            self._add_alias(name, value, user)
        else:
            self._add_data(name, value, user)

    def _add_data(self, name: str, value: Any, user: Any) -> None:
        is_filled = type(value) in FILLED and not is_plain(value) and self.places.find(value) is None
        if is_filled:  # bind it first: its items may register themselves in it
            self.definitions.append(f"{name} = {type(value).__name__}()")
        else:
            self._late.add(name)
        awaited = self._awaits
        self._awaits = False
        self._making[id(value)] = name
        expression = self._made(name, value, user)
        del self._making[id(value)]
        filled = f"{name}.clear(); {name}.{FILLED[type(value)]}({expression})" if type(value) in FILLED else ""
        self._define(filled if is_filled else f"{name} = {expression}")
        if is_plain(value) and self.places.find(value) is None:
            self._given[name] = filled or f"{name} = {expression}"
        if not self._awaits or not self._open:
            self._late.discard(name)
        self._define_later()
        self.places.note(value, name, is_late=self._awaits and not is_filled, is_late_inside=self._awaits)
        self._awaits = awaited

    def _define_later(self) -> None:
        if not self._open and not self._making:
            self.definitions += self._later
            self._later.clear()

    def _define(self, statement: str) -> None:
        (self._later if self._awaits and self._open else self.definitions).append(statement)

    def _made(self, name: str, value: Any, user: Any) -> str:
        """Return source that recreates ``value``, which the class or function ``user`` refers to as ``name``.

        Raises :class:`PolicyError` if the value cannot be serialized.
        """
        try:
            expression = self.expression(value, user, name)
        except NotSerializable:
            raise PolicyError(f"{user.__name__} uses {_unserializable(repr(name), value)}") from None
        scope = scope_of(user)
        moment = find_clock_reading(name, user, scope) if name in scope else None
        if moment is None:
            return expression
        for part in ast.walk(moment[0]):
            if isinstance(part, ast.Name) and part.id in scope:
                self._add(part.id, scope[part.id], user)
        return f"{unparse(moment[0])} if {VIRTUAL!r} in __builtins__ else {expression}"

    def expression(self, value: Any, user: Any, name: str) -> str:
        """Return an expression that recreates ``value`` on a node, or raise :class:`NotSerializable` if there is none.

        ``name`` is used if the value is an anonymous function.
        """
        for part in self.places.sentinels_in(value):  # Nodes share only those that have a global name.
            if id(part) not in self._making and not IS_MINIMAL_CAPTURE.get():
                self._add(f"__sentinel{len(self._seen)}__", part, user)
        for part in self.places.repeated_in(value):
            own = f"__part{len(self.definitions) + len(self._later)}__"
            self._define(f"{own} = {self._expression(part, user, name)}")
            self.places.note(part, own, is_late=self._awaits, is_late_inside=self._awaits)
        return self._expression(value, user, name)

    def _expression(self, value: Any, user: Any, name: str) -> str:
        def each(values: Iterable[Any]) -> str:
            return ", ".join(self._expression(value, user, name) for value in values)

        kind = type(value)
        if (alias := self.places.find(value)) is not None:
            self._awaits |= alias.is_late
            return alias.text
        if is_plain(value) and not self.places.holds(value):
            return format_literal(value)
        if kind in (list, tuple, set, frozenset):
            return f"{kind.__name__}([{each(value)}])"
        if kind is dict:
            return f"dict([{', '.join(f'({each(pair)})' for pair in value.items())}])"
        if _is_rebuilt_by_call(value):
            maker, args = _CALLS[kind](value)
            return f"{maker}({each(args)}{f', repr={repr(value)!r}' if kind is SENTINEL else ''})"
        if isinstance(value, types.BuiltinMethodType) and not isinstance(value.__self__, types.ModuleType | type):
            return f"{each([value.__self__])}.{value.__name__}"  # `join = ", ".join`
        own = getattr(value, "__name__", "")
        for cls in (*self._open, user):
            if isinstance(cls, type) and vars(cls).get(own) is value and name != f"{cls.__name__}_{own}":
                self._awaits |= cls in self._open
                return f"{cls.__name__}.{own}"  # a method stored in a dispatch table
        self._awaits |= any(value is each for each in self._open)
        if isinstance(value, type | types.FunctionType | types.BuiltinFunctionType | typing.TypeAliasType):
            name = name if value.__name__ == "<lambda>" else value.__name__
            while self._seen.get(name, value) is not value or _is_replaced(value, name):
                name += "_"
            self._add(name, value, user)
            return name
        if isinstance(value, enum.Enum):
            return f"{each([kind])}({each([value.value])})"
        if _is_importable(kind.__module__) and not self.places.holds(value):
            with contextlib.suppress(NotSerializable):  # `defaultdict(lambda: 1)`
                return self._packed(value)
        return self._object(value, each)

    def _object(self, value: Any, each: Callable[[Iterable[Any]], str]) -> str:
        """Return an expression that rebuilds an object which contains user-defined values, following the pickle
        protocol.
        """
        reducer = DISPATCH_TABLE.get(type(value))
        try:
            reduced: tuple[Any, ...] | str = reducer(value) if reducer else value.__reduce_ex__(2)
        except TypeError:
            raise NotSerializable from None
        if isinstance(reduced, str):  # pickled only by reference to its name
            raise NotSerializable
        padded: tuple[Any, ...] = (*reduced, None, None, None)  # all items after the second are optional
        function, args, state, items, pairs, *_ = padded
        if is_generator(value):
            raise NotSerializable
        expression = f"{each([function])}({each(args)})"
        if (base := base_with_arguments(value, function)) is not None:
            expression = (
                f"(lambda cls, *args: (made := cls.__new__(cls, *args), {each([base])}.__init__(made, *args))[0])"
            )
            expression += f"({each([function, *args])})"
        if hasattr(value, "__setstate__"):
            parts: dict[str, Any] = {"made.__setstate__": state}
        else:
            attributes, slots = state if isinstance(state, tuple) else (state, None)
            has_slots = any(vars(base).get("__slots__") for base in type(value).__mro__)
            fields = without_caches(value, (attributes or {}) | (slots or {}))
            parts = {_FILL_SLOTS if has_slots else "vars(made).update": fields}
        parts |= {"made.extend": [*(items or ())], "made.update": dict(pairs or ())}
        for call, part in parts.items():
            expression = f"(lambda made: {call}({each([part])}) or made)({expression})" if part else expression
        return expression

    def _packed(self, value: Any) -> str:
        """Return an expression that unpickles a library object, such as a compiled pattern or an array."""
        if type(value) in _STARS:
            return f"__import__('typing').{type(value).__name__}({value.__name__!r})"
        homes: dict[str, None] = {}

        class ModuleRecordingUnpickler(pickle.Unpickler):
            def find_class(self, module: str, name: str) -> Any:
                if has_own_stored_name(module, name):
                    raise NotSerializable  # A pickle can have the stored name only of a whole module.
                homes[module] = None
                found = super().find_class(module, name)
                if is_protocol_library(module) or (isinstance(found, type) and is_protocol_class(found)):
                    raise NotSerializable  # An import statement gives each node its own copy of the class.
                return found

        try:
            data = dumps(value)
            ModuleRecordingUnpickler(io.BytesIO(data)).load()
        except Exception:  # pickling runs the class's own code, which may raise anything
            raise NotSerializable from None
        # A copy of a random generator would give all nodes the same numbers.
        if any(home.startswith(("random", "numpy.random")) or not _is_importable(home) for home in homes):
            raise NotSerializable
        self.modules.update(homes)
        return f"__import__('pickle').loads({with_stored_modules(data, homes)!r})"

    def _import(self, line: str, module: str, user: Any, name: str) -> None:
        if not _is_importable(module):
            raise PolicyError(f"{user.__name__} uses {name!r} of the module {module!r}, which the nodes cannot import")
        self.imports[line] = None
        self.modules[module] = None


def _is_rebuilt_by_call(value: object) -> bool:
    """Return whether the captured source creates a value with its entry of :data:`_CALLS`."""
    if type(value) is typing.TypeAliasType:  # The hashes in stored tokens contain that call, and no type statement.
        return IS_MINIMAL_CAPTURE.get()
    return type(value) in _CALLS and not (type(value) is SENTINEL and _home_of(value))


def type_parameters_of(alias: typing.TypeAliasType) -> str:
    """Return what follows the name of an alias in its ``type`` statement, such as ``[K, *Ts]``."""
    names = [_STARS[type(one)] + one.__name__ for one in alias.__type_params__]
    return f"[{', '.join(names)}]" if names else ""


def base_with_arguments(value: Any, maker: Any) -> type | None:
    """Return the built-in base class whose ``__init__`` takes the arguments that pickle would pass to the value's
    class.

    This applies to subclasses of lists, dictionaries or exceptions that define their own ``__init__``. ``maker`` is the
    callable that pickle would use. Returns None if the class itself takes the arguments.
    """
    cls = type(value)
    own = [getattr(cls, name) for name in ("__init__", "__reduce__", "__reduce_ex__")]
    if maker is not cls or [isinstance(each, types.FunctionType) for each in own] != [True, False, False]:
        return None
    bases: tuple[type, ...] = cls.__mro__
    base = next(base for base in bases if not isinstance(vars(base).get("__init__", own[0]), types.FunctionType))
    # An extension type without __init__, such as the base of pandas's BlockManager, takes its arguments in __new__.
    return None if base is object and is_library(cls.__module__) else base


def _is_protocol(value: object) -> bool:
    return isinstance(value, type) and is_protocol_class(value)


def _has_no_hooks(base: Any) -> bool:
    """Return whether subclassing ``base`` runs no user code, that is, no custom metaclass or ``__init_subclass__``."""
    return type(base) in (type, abc.ABCMeta) and not hasattr(base.__init_subclass__, "__func__")


def _is_predefined(name: str) -> bool:
    """Return whether every node has this name. It has a notebook's ``display`` even if this program does not."""
    return hasattr(builtins, name) or name.startswith("__") or name == "display"


def _used_by(definition: Definition) -> frozenset[str]:
    """Return the free names of a definition, ignoring its annotations."""
    statement = ast.Expr(definition.node) if isinstance(definition.node, ast.Lambda) else definition.node
    return global_names(statement, annotations=False)


def _why_undefined(name: str, definition: Definition) -> str:
    """Return the part of an error message that explains why ``name`` is undefined."""
    if name in definition.variables:
        return "a variable of an enclosing function that has returned; define it outside of that function"
    why = why_missing(name)
    return f"which is not defined; {why or f'define it before the class{_self_hint(name, definition.node)}'}"


def _self_hint(name: str, node: ast.AST) -> str:
    """Return a hint to write ``self.name`` if the class has such an attribute, otherwise an empty string."""
    own = {"me"}  # a protocol without __init__ still has self.me
    for part in ast.walk(node):
        if isinstance(part, ast.FunctionDef):
            own.add(part.name)
        elif isinstance(part, ast.Attribute) and isinstance(part.value, ast.Name) and part.value.id == "self":
            own.add(part.attr)
    return f", or write self.{name}" if isinstance(node, ast.ClassDef) and name in own else ""


def _is_replaced(function: Any, name: str) -> bool:
    """Return whether the name of a function or method is now bound to another object, such as a decorator's result."""
    if not isinstance(function, types.FunctionType) or function.__name__ != name or "<" in function.__qualname__:
        return False
    if function in patched_methods:
        return True
    first, *path = function.__qualname__.split(".")
    bound = function.__globals__.get(first)
    for part in path:
        bound = inspect.getattr_static(bound, part, None)
    return bound is not function


def _renamed(node: Any, name: str, *, is_bare: bool) -> Any:
    renamed: Any = copy.copy(node)
    renamed.name = name or node.name
    renamed.decorator_list = [] if is_bare else node.decorator_list
    return renamed


def _unserializable(name: str, value: object) -> str:
    if is_generator(value):
        return (
            f"{name}, a {type(value).__name__} with which all nodes would draw the same numbers; "
            "make it inside the class"
        )
    return (
        f"{name}, a {type(value).__name__}, which cannot be sent to the nodes; "
        "make it inside the class, or use a module, a function, a class or a plain constant"
    )


def _home_of(value: Any) -> tuple[str, str] | None:
    """Return the (module, name) from which a library object can be imported, or None if there is none."""
    if value is dataclasses.KW_ONLY:  # it has no name, and is recognized by its identity
        return "dataclasses", "KW_ONLY"
    module, name = find_random_export(value) or (getattr(value, "__module__", None), getattr(value, "__name__", None))
    if module == "__main__" or not isinstance(module, str) or not isinstance(name, str):
        return None
    attribute = getattr(sys.modules.get(module), name, None)
    # A running simulation replaces some functions with wrappers.
    return (module, name) if attribute is value or getattr(attribute, "__wrapped__", None) is value else None


def _undecorated(function: Any, name: str) -> Any:
    """Return the function inside the wrappers if the decorators in its source produce them; otherwise ``function``."""
    for each in dict.fromkeys((name, getattr(function, "__name__", name))):
        for *around, inner in layers_of(function, each):
            definition = definition_of(inner)
            if definition is None:
                continue
            if decorators_make(around, definition.node, scope_of(inner, definition.variables)):
                return inner
    return function


def _missing(thing: Any) -> str:
    module = sys.modules.get(thing.__module__)
    file = getattr(module, "__file__", None)
    by_exec = any(function.__code__.co_filename == "<string>" for function in functions_of(thing))
    if file == "<stdin>":
        return f"the source of {thing.__name__} cannot be found, because it came from standard input; put it in a file"
    if file is None or by_exec or "<locals>" in thing.__qualname__ or not hasattr(module, thing.__name__):
        return (
            f"the source of {thing.__name__} cannot be found; define it in a notebook cell or a file, by class or def, "
            "not by exec or at a plain prompt"
        )
    return f"the source of {thing.__name__} cannot be found: {file} {how_to_reload(thing.__module__)}"


@functools.lru_cache(maxsize=500)
def _statements_in(definition: ast.AST) -> tuple[ast.stmt, ...]:
    return tuple(node for node in all_nodes(definition) if isinstance(node, ast.stmt))


@functools.lru_cache(maxsize=500)
def _attributes_in(definition: ast.AST) -> frozenset[str]:
    return frozenset(node.attr for node in all_nodes(definition) if isinstance(node, ast.Attribute))


@once_per_snapshot
def _is_importable(module: str) -> bool:
    """Return whether another process with the same search path could import ``module``; being loaded here is not
    enough.
    """
    top = module.partition(".")[0]
    if top == "__main__":
        return False
    finders = [finder for finder in sys.meta_path if hasattr(finder, "find_spec")]
    return any(finder.find_spec(top, None) is not None for finder in finders)


def is_local(value: Any) -> bool:
    """Return whether ``value`` cannot be imported by name, so that its source must be sent.

    This is true of definitions in a notebook, a script or a function body, and of those left over from before a module
    was reloaded.
    """
    module = sys.modules.get(value.__module__)
    return (
        "<locals>" in value.__qualname__
        or not _is_importable(value.__module__)
        or (getattr(module, value.__name__, None) is not value and isinstance(value, type | types.FunctionType))
    )


def _made_by_call(value: Any) -> str | None:
    """Return the call that recreates a named tuple or enum without a ``class`` statement, or None for other values."""
    if not isinstance(value, type) or definition_of(value) is not None:
        return None
    if issubclass(value, tuple) and "_field_defaults" in vars(value):
        defaults = tuple(vars(value)["_field_defaults"].values())
        if is_plain(defaults):
            fields = vars(value)["__match_args__"]
            arguments = f"{value.__name__!r}, {fields}, defaults={format_literal(defaults)}"
            return f"__import__('collections').namedtuple({arguments})"
    if issubclass(value, enum.Enum):
        members = {name: member.value for name, member in value.__members__.items()}
        if is_plain(members):
            return f"__import__('enum').{value.__bases__[0].__name__}({value.__name__!r}, {format_literal(members)})"
    return None
