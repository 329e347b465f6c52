"""Serialize a user's function with all its dependencies, to run it in another process.

Definitions from a notebook or script are pickled by value, and the user's own modules are sent as source. The source of
classes is included too, because the other process may start a cluster with such a class and must then capture it.
"""

from __future__ import annotations

import annotationlib
import ast
import collections
import contextlib
import dataclasses
import functools
import importlib
import io
import linecache
import marshal
import pickle
import struct
import sys
import types
import typing
import weakref
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from enum import EnumType
from typing import Any, ClassVar

from gostore.common.errors import BadRequest, GoStoreError, NotSupported
from gostore.common.system.extras import how_to_install
from gostore.common.usercode.capture.cached_bytecode import recompiled
from gostore.common.usercode.capture.clock_readings import find_clock_reading
from gostore.common.usercode.capture.dependencies import base_with_arguments, is_local, type_parameters_of
from gostore.common.usercode.capture.module_collection import with_modules
from gostore.common.usercode.capture.source_lookup import Definition, definition_of, made_from, texts_that_assign
from gostore.common.usercode.capture.source_match import functions_of, scope_of
from gostore.common.usercode.endless_iterators import REDUCERS
from gostore.common.usercode.free_names import global_names, names_in
from gostore.common.usercode.imported_code import imported_in
from gostore.common.usercode.module_bundle import install
from gostore.common.usercode.module_origin import is_user_code
from gostore.common.usercode.syntax_trees import unparse
from gostore.common.usercode.value_kinds import CACHED, LAZY_IMPORT, SENTINEL, lazy_module, resolve_lazy_imports


@dataclass(frozen=True, slots=True)
class PickledFunction:
    """A serialized function with the source code that it needs in another process.

    ``function`` is the pickled function, together with the values that only the definitions of its classes use.
    ``cells`` maps file names to source lines. ``modules`` is the bundle of the user's own modules. ``imported``
    has the module and qualified name of each definition that is imported from them. ``objects`` has the module,
    name, hash and pickle of their variables that the bundle cannot describe.
    """

    function: bytes
    cells: dict[str, list[str]]
    modules: str
    imported: tuple[tuple[str, str], ...] = ()
    objects: tuple[tuple[str, str, str, bytes], ...] = ()

    def open(self) -> Callable[..., Any]:
        """Make the user's cells and modules available in this process, and return the unpickled function.

        Exceptions raised by the modules propagate.
        """
        for name, lines in self.cells.items():
            linecache.cache[name] = (sum(map(len, lines)), None, lines, name)
        install(self.modules)
        return self.load()[0]

    def load(self, arguments: bytes = b"") -> tuple[Callable[..., Any], dict[str, Any]]:
        """Return new copies of the function and of ``arguments`` from :func:`pack_calls`. Replaces ``__main__``."""
        # Use a fresh `__main__`, so that user code sees only the user's names and none of the worker's.
        main = sys.modules["__main__"] = types.ModuleType("__main__")
        unpickler = pickle.Unpickler(io.BytesIO(self.function + arguments))  # noqa: S301 - from our own program
        function, around, names = unpickler.load()
        values = unpickler.load() if arguments else {}
        exec(_compile_bundle(self.modules), {})  # creating a class may have changed a module, as in a registry
        vars(main).update(around)
        for cls, name, text in names:  # a class defined in a function loses its qualified name
            cls.__qualname__ = name
            made_from[cls] = text
        return function, values


@functools.lru_cache(maxsize=1)
def _compile_bundle(modules: str) -> types.CodeType:
    return compile(modules, "<string>", "exec")


def pack_calls(
    function: Callable[..., Any],
    used: Collection[Any],
    cells: dict[str, list[str]],
    arguments: Iterable[Mapping[str, Any]],
) -> tuple[PickledFunction, list[bytes]]:
    """Serialize ``function``, and the ``arguments`` of each call. ``used`` lists their functions, classes and modules.

    Each pickle of arguments continues that of the function, so both share objects and global variables as they do here.
    Raises :class:`BadRequest` if a dependency cannot be serialized.
    """
    around: dict[str, Any] = {}
    names: list[tuple[type, str, str]] = []
    homes: dict[str, None] = {}
    waiting = [*used]
    seen = {id(thing) for thing in used}
    while waiting:
        thing = waiting.pop(0)
        homes[thing.__name__ if isinstance(thing, types.ModuleType) else str(getattr(thing, "__module__", ""))] = None
        definition = definition_of(thing) if _is_own(thing) else None
        if definition is None:
            continue
        if isinstance(thing, type):
            names.append((thing, thing.__qualname__, definition.text))
            if id(vars(sys.modules["__main__"]).get(thing.__qualname__)) == id(thing):  # `pickle` looks for it there
                around.setdefault(thing.__qualname__, thing)
        homes |= dict.fromkeys(imported_in("", unparse(definition.node), is_package=False))
        for text in (definition.text, *texts_that_assign(definition, thing)):
            cells = _as_cell(text) | cells
        running = {name for each in functions_of(thing) for name in each.__code__.co_names}
        scope = scope_of(thing, definition.variables)
        for name in sorted(_names_in(definition) & scope.keys()):
            value = scope[name]
            if (moment := find_clock_reading(name, thing, scope)) is not None:
                cells = _as_cell(moment[1]) | cells
            if name not in running and name not in around and _can_travel(value):
                around[name] = value
            if _is_own(value) and id(value) not in seen:  # such as a decorator, which the bytecode does not mention
                seen.add(id(value))
                waiting.append(value)
    stream = io.BytesIO()
    pickler = _new_pickler(stream)
    try:
        sent = _dump(pickler, stream, (function, around, names), "the function")
    except BadRequest as error:
        raise BadRequest(_at_fault([function, *used]) or error.message) from None
    memo = pickler.memo.copy()
    continuations = []
    for values in arguments:
        pickler.memo = memo
        continuations.append(_dump(pickler, stream, values, "a setting") if values else b"")
    return PickledFunction(sent, cells, with_modules("", homes)), continuations


def values_in_definition(cls: type) -> dict[str, Any]:
    """Return the variables that the source of a class names, such as its decorators."""
    definition = definition_of(cls)
    if definition is None:
        return {}
    scope = scope_of(cls, definition.variables)
    return {name: scope[name] for name in sorted(_names_in(definition) & scope.keys())}


def _at_fault(used: Collection[Any]) -> str:
    """Return an error message that names a variable which cannot be pickled, or an empty string if there is none."""
    for function in (function for thing in used for function in functions_of(thing)):
        scope = scope_of(function)
        for name in sorted({*names_in(function.__code__), *function.__code__.co_freevars} & scope.keys()):
            value = scope[name]
            if not isinstance(value, type | types.FunctionType | types.ModuleType) and not _can_travel(value):
                what = f"{function.__qualname__} uses {name!r}, a {type(value).__name__}"
                return f"{what}, which cannot be sent to another process; make it inside of the function"
    return ""


def _is_own(thing: Any) -> bool:
    return isinstance(thing, type | types.FunctionType) and is_local(thing)


def _as_cell(text: str) -> dict[str, list[str]]:
    return {f"<text {hash(text):x}>": text.splitlines(keepends=True)}


def _names_in(definition: Definition) -> frozenset[str]:
    return global_names(definition.node) if isinstance(definition.node, ast.stmt) else frozenset()


def _can_travel(value: Any) -> bool:
    try:
        return bool(pickle_by_value(value, ""))
    except GoStoreError:
        return False


def pickle_by_value(value: Any, what: str) -> bytes:
    """Pickle ``value`` with cloudpickle. On failure, raise :class:`BadRequest`, calling the value ``what``."""
    stream = io.BytesIO()
    return _dump(_new_pickler(stream), stream, value, what)


def reduce_value(value: Any) -> str | tuple[Any, ...]:
    """Return the reduction from which an object is pickled, as ``__reduce__`` does."""
    if name := _global_random_function(value):
        return getattr, name
    reducer = _reducers().get(type(value))
    # Protocol 5 would give buffers instead of bytes.
    reduced: str | tuple[Any, ...] = reducer(value) if reducer else value.__reduce_ex__(4)
    return reduced


@functools.cache
def _reducers() -> Mapping[type, Callable[[Any], Any]]:
    table: Mapping[type, Callable[[Any], Any]] = _new_pickler(io.BytesIO()).dispatch_table
    return table


def _dump(pickler: Any, stream: io.BytesIO, value: Any, what: str) -> bytes:
    stream.seek(0)
    stream.truncate()
    try:
        pickler.dump(value)
    except (pickle.PicklingError, TypeError, AttributeError, ValueError) as error:
        raise BadRequest(f"{what} cannot be sent to another process: {error}") from None
    return stream.getvalue()


def _new_pickler(stream: io.BytesIO) -> Any:
    try:
        import cloudpickle
    except ImportError:
        raise NotSupported(f"a sweep needs cloudpickle; {how_to_install(module='cloudpickle')}") from None

    aliases: dict[Any, list[Any]] = {}
    cells: dict[int, types.CellType] = {}

    class Pickler(cloudpickle.Pickler):  # type: ignore[misc]
        # cloudpickle loses the cell that code came from, which tracebacks and source lookup both need.
        dispatch_table: ClassVar = collections.ChainMap(
            {
                types.CodeType: lambda code: (marshal.loads, (marshal.dumps(code),)),
                CACHED: _reduce_cached,
                struct.Struct: lambda value: (struct.Struct, (value.format,)),
                typing.TypeAliasType: lambda value: (
                    _alias,
                    (value.__name__, type_parameters_of(value), aliases.setdefault(value, [value.__value__])),
                ),
                typing.NewType: lambda value: (typing.NewType, (value.__name__, value.__supertype__)),
                weakref.WeakKeyDictionary: lambda value: (weakref.WeakKeyDictionary, (dict(value),)),
                annotationlib.ForwardRef: lambda value: (annotationlib.ForwardRef, (value.__forward_arg__,)),
                typing.ParamSpec: lambda value: (typing.ParamSpec, (value.__name__,)),
                typing.TypeVarTuple: lambda value: (typing.TypeVarTuple, (value.__name__,)),
                SENTINEL: _reduce_sentinel,
                LAZY_IMPORT: lambda value: (_import_lazily, (lazy_module(value),)),  # Its import has failed.
                functools.partialmethod: lambda value: (
                    functools.partial(functools.partialmethod, **value.keywords),
                    (value.func, *value.args),
                ),
                **REDUCERS,
            },
            cloudpickle.Pickler.dispatch_table,
        )

        def reducer_override(self, value: Any) -> Any:
            if isinstance(value, types.ModuleType) and type(value) is not types.ModuleType:
                return importlib.import_module, (value.__name__,)  # a callable package, such as `gs.check`
            if seeded := _global_random_function(value):  # a copy of its generator would ignore the seed
                return getattr, seeded
            if value is dataclasses.KW_ONLY:  # it is recognized by its identity
                return getattr, (dataclasses, "KW_ONLY")
            if isinstance(value, types.FunctionType):
                resolve_lazy_imports(value.__globals__, names_in(value.__code__) if is_user_code(value) else ())
            with _readable_annotations(value):
                reduced = super().reducer_override(value)
            has_own_constructor = isinstance(type(value).__init__, types.FunctionType) and not isinstance(value, type)
            if reduced is NotImplemented and has_own_constructor and type(value) not in self.dispatch_table:
                return _reduce_object(value)
            if not isinstance(reduced, tuple) or len(reduced) == 2:  # `type(None)`
                return reduced
            make, args, *rest = reduced
            if isinstance(value, types.FunctionType) and (code := recompiled(value)) not in (None, value.__code__):
                args = (code, *args[1:])  # the other process compares it with the source, and cannot read the cache
            if isinstance(value, types.FunctionType) and value.__closure__:  # closures may share a cell
                shared = (
                    cells.setdefault(id(cell), new) for cell, new in zip(value.__closure__, args[-1], strict=True)
                )
                args = (*args[:-1], tuple(shared))
            elif isinstance(value, EnumType):
                members: dict[str, Any] = dict(value.__members__)
                held = {name: vars(each) for name, each in members.items()}
                rest = [(rest[-1], rest[0], held), None, None, _fill_enum]
            elif isinstance(value, type) and "__slots__" in vars(value) and not issubclass(value, tuple):
                # cloudpickle would give it a `__dict__`. A named tuple declares its slots itself.
                args = (*args[:3], args[3] | {"__slots__": vars(value)["__slots__"]}, *args[4:])
            if not isinstance(value, type):
                return (make, args, *rest)
            # Without cloudpickle's tracking id, every load creates a new class. A plain exception keeps its id, so that
            # the program can catch what a copy of its function raises.
            if not issubclass(value, BaseException) or functions_of(value):
                args = (*args[:-2], None, args[-1])
            return (_class, (make, args), *rest)

    return Pickler(stream)


@contextlib.contextmanager
def _readable_annotations(value: object) -> Iterator[None]:
    """Let cloudpickle read a function's annotations, even if they name what only a type checker imports."""
    if not isinstance(value, types.FunctionType) or (annotate := value.__annotate__) is None or not is_local(value):
        yield
        return
    value.__annotations__ = annotationlib.get_annotations(value, format=annotationlib.Format.FORWARDREF)
    try:
        yield
    finally:
        value.__annotate__ = annotate


def _reduce_sentinel(value: Any) -> str | tuple[Any, ...]:
    """Reduce a sentinel by value if it cannot be imported; by default it is pickled by name."""
    home: Any = sys.modules.get(value.__module__)
    if value.__module__ != "__main__" and id(getattr(home, value.__name__, None)) == id(value):
        return str(value.__name__)
    return functools.partial(SENTINEL, repr=repr(value)), (value.__name__,)


def _global_random_function(value: Any) -> tuple[types.ModuleType, str] | None:
    """Return the module and name of a method of a global random generator, as after ``from random import choice``."""
    if isinstance(value, types.MethodType | types.BuiltinMethodType):
        for module in filter(None, map(sys.modules.get, ("random", "numpy.random"))):
            if vars(module).get(name := getattr(value, "__name__", "")) is value:
                return module, name
    return None


def _reduce_object(value: Any) -> Any:
    """Return the pickle reduction for an instance of a built-in type's subclass that has its own ``__init__``."""
    reduced = value.__reduce_ex__(pickle.HIGHEST_PROTOCOL)
    base = base_with_arguments(value, reduced[0])
    return NotImplemented if base is None else (_object, (type(value), base, *reduced[1]), *reduced[2:])


def _object(cls: Any, base: Any, *args: Any) -> Any:
    instance = cls.__new__(cls, *args)
    base.__init__(instance, *args)
    return instance


def _alias(name: str, parameters: str, held: list[Any]) -> Any:
    """Recreate the type alias ``type NAME = ...``, which may be recursive."""
    names = {"held": held}
    exec(f"type {name}{parameters} = held[0]", names)
    return names[name]


def _import_lazily(module: str) -> Any:
    names: dict[str, Any] = {}
    exec(f"lazy import {module} as placeholder", names)
    return names["placeholder"]


def _class(make: Callable[..., type], args: tuple[Any, ...]) -> type:
    """Recreate a class while unpickling, skipping the user's ``__init_subclass__`` and metaclass hooks.

    The hooks already ran in the process that sent the class.
    """
    bases = next(each for each in args if isinstance(each, tuple))
    above = dict.fromkeys(cls for base in bases for cls in getattr(base, "__mro__", ()) if _is_sent(cls))
    hooks = {cls: vars(cls)["__init_subclass__"] for cls in above if "__init_subclass__" in vars(cls)}
    if isinstance(args[0], type) and _is_sent(args[0]):
        maker = next(each for each in args[0].__mro__ if not _is_sent(each))
        args = (functools.partial(maker.__new__, args[0]), *args[1:])
    for base in hooks:
        base.__init_subclass__ = classmethod(lambda cls, **_: None)
    try:
        return make(*args)
    finally:
        for base, hook in hooks.items():
            base.__init_subclass__ = hook


def _is_sent(cls: type) -> bool:
    """Return whether a class cannot be found under its name in its module, as when it was unpickled by value."""
    return getattr(sys.modules.get(cls.__module__), cls.__name__, None) is not cls


def _fill_enum(cls: Any, state: tuple[Callable[..., None], Any, dict[str, dict[str, Any]]]) -> None:
    """Restore a pickled enum. ``state`` holds cloudpickle's state setter, its argument, and the members' attributes."""
    fill, attributes, held = state
    fill(cls, attributes)
    for name in held.keys() & cls.__members__.keys():  # cloudpickle omits combinations of flags
        vars(cls[name]).update(held[name])


def _reduce_cached(function: Any) -> str | tuple[Any, ...]:
    """Reduce a ``functools.cache`` wrapper by value if it cannot be imported; by default it is pickled by name."""
    home: Any = sys.modules.get(function.__module__)
    if function.__module__ != "__main__" and id(getattr(home, function.__name__, None)) == id(function):
        return str(function.__name__)
    options = function.cache_parameters()
    return _cached, (function.__wrapped__, options["maxsize"], options["typed"])


def _cached(function: Callable[..., Any], size: int | None, typed: bool) -> Any:
    return functools.lru_cache(size, typed)(function)
