"""Finds the user's functions that some code can reach, and the variables that these name.

Nothing here runs the user's code: ``isinstance`` is avoided, because it asks a proxy for its ``__class__``.
"""

from __future__ import annotations

import dis
import functools
import itertools
import types
from collections.abc import Callable, Collection, Iterable, Iterator
from typing import Any, Final, NamedTuple

from gostore.check.deliveries import Delivered
from gostore.check.user_properties import Replied
from gostore.common.system.bytecode_self_tests import self_test
from gostore.common.usercode.free_names import codes_in, names_in
from gostore.common.usercode.protocol_code import is_foreign
from gostore.common.usercode.value_kinds import CONTAINERS, resolve_lazy_imports

_METHODS: Final = (types.MethodType, types.BuiltinMethodType)
CODE: Final = (type, types.FunctionType, *_METHODS, classmethod, staticmethod, property, functools.partial)

UNSET: Final = object()
"""The value of a variable that does not exist."""


class VariableKey(NamedTuple):
    """A variable as one function or class names it. It is equal for all copies of the code."""

    owner: str
    name: str


class Variable(NamedTuple):
    """A variable in its ``home``: a dictionary such as a module's globals, a closure's cell, a class or a function.

    The object of a bound method is the method's variable ``__self__``.
    """

    home: Any
    name: str

    def get(self) -> Any:
        """Return the present value, or :data:`UNSET`."""
        home = self.home
        if type(home) is types.CellType:
            try:
                return home.cell_contents
            except ValueError:
                return UNSET
        if type(home) in (types.FunctionType, *_METHODS):
            return getattr(home, self.name)
        return (home if type(home) is dict else vars(home)).get(self.name, UNSET)

    def set(self, value: Any) -> None:
        """Assign a value, or delete the variable for :data:`UNSET`."""
        home = self.home
        name = "cell_contents" if type(home) is types.CellType else self.name
        if type(home) is dict and value is UNSET:
            del home[name]
        elif type(home) is dict:
            home[name] = value
        elif value is UNSET:
            delattr(home, name)
        else:
            setattr(home, name, value)


class ReachableCode(NamedTuple):
    """The user's functions that some code reaches, the data that they name, and the names that they assign."""

    variables: dict[VariableKey, Variable]
    functions: list[types.FunctionType]
    assigned: set[str]
    classes: dict[VariableKey, Variable]
    """The variables that hold one of the user's classes."""

    def users_of(self, name: str) -> list[types.FunctionType]:
        """Return the functions that have a variable, a parameter or an attribute of this name."""
        return [one for one in self.functions if any(name in _all_names(code) for code in codes_in(one.__code__))]


def _all_names(code: types.CodeType) -> tuple[str, ...]:
    return *code.co_names, *code.co_freevars, *code.co_varnames[: code.co_argcount + code.co_kwonlyargcount]


def reachable_from(
    roots: Iterable[object],
    names_of: Callable[[types.CodeType], Iterable[str]] = names_in,
    closed: Collection[object] = (),
) -> ReachableCode:
    """Return the data that the user's functions and classes name, also through others, and the names that they assign.

    The ``closed`` functions and classes are left out. A node's class may have the user's class as a further base. The
    first value of a variable is then the node's own.
    """
    definitions: list[Any] = [_called_by(root) for root in roots]
    names: set[str] = set()
    assigned: set[str] = set()
    functions = []
    variables: dict[VariableKey, Variable] = {}
    opened = (one for one in definitions if not any(one is other for other in closed))
    for definition in opened:  # The list grows.
        owner = "partial"
        named: list[tuple[str, Variable]] = []
        parts: list[Any] = []
        if type(definition) is functools.partial:
            parts = [definition.func]
            arguments = dict(zip(_positional_names(definition.func), definition.args, strict=False))
            arguments |= definition.keywords
            named = _in_namespace(arguments, list(arguments))
        elif type(definition) is types.FunctionType and not is_foreign(definition.__globals__.get("__name__")):
            owner = definition.__name__
            own_names = sorted(set(names_of(definition.__code__)))
            names.update(own_names)
            functions.append(definition)
            assigned |= assigned_in(definition.__code__)
            named = list(_named_by(definition, own_names))
        elif is_users_class(definition):
            parts = [*definition.__bases__, *vars(definition).values()]
        elif type(definition) in (*_METHODS, classmethod, staticmethod):
            parts = [getattr(definition, "__func__", None)]
            variables = _object_of(definition) | variables
        elif type(definition) is property:
            parts = [definition.fget]
        elif isinstance(definition, Delivered | Replied):
            parts = [definition.function]
        for name, variable in named:
            variables.setdefault(VariableKey(owner, name), variable)
            parts += [variable.get(), type(variable.get())]
        for part in parts:
            if is_a(part, CODE) and not any(part is known for known in definitions):
                definitions.append(part)
    for cls in filter(is_users_class, definitions):
        for name in sorted(names.intersection(vars(cls))):
            variables.setdefault(VariableKey(cls.__name__, f"{cls.__name__}.{name}"), Variable(cls, name))
    data = {key: one for key, one in variables.items() if not is_a(one.get(), CODE)}
    classes = {key: one for key, one in variables.items() if is_users_class(one.get())}
    return ReachableCode(data, functions, assigned, classes)


def _positional_names(function: object) -> Iterator[str]:
    """Yield a name for each positional argument of a call: that of its parameter, if it is known."""
    known: tuple[str, ...] = ()
    if type(function) is types.MethodType and type(function.__func__) is types.FunctionType:
        known = function.__func__.__code__.co_varnames[1 : function.__func__.__code__.co_argcount]
    elif type(function) is types.FunctionType and not is_foreign(function.__globals__.get("__name__")):
        known = function.__code__.co_varnames[: function.__code__.co_argcount]
    yield from known
    yield from (f"args[{at}]" for at in itertools.count(len(known)))


def _called_by(root: Any) -> object:
    """Return the code that a call of ``root`` runs.

    For a callable instance of a user's class, that is its bound method ``__call__``. Any other value is returned as is.
    """
    is_callable_object = callable(root) and not is_a(root, CODE) and is_users_class(type(root))
    return types.MethodType(type(root).__call__, root) if is_callable_object else root


def _object_of(method: Any) -> dict[VariableKey, Variable]:
    """Return the built-in container or the user's object to which a method is bound, if there is one."""
    if type(method) is types.MethodType and type(function := method.__func__) is types.FunctionType:
        is_data = function.__code__.co_argcount > 0 and is_users_class(type(method.__self__))
    else:
        is_data = type(method) is types.BuiltinMethodType and is_a(method.__self__, CONTAINERS)
    if not is_data:
        return {}
    return {VariableKey(method.__qualname__, f"the object of {method.__name__}"): Variable(method, "__self__")}


def _named_by(function: types.FunctionType, names: list[str]) -> Iterator[tuple[str, Variable]]:
    """Yield a function's free variables and defaults, and the ``names`` in the user's modules among them."""
    code = function.__code__
    cells = zip(code.co_freevars, function.__closure__ or (), strict=True)
    found = [(name, variable) for name, cell in cells if (variable := Variable(cell, name)).get() is not UNSET]
    parameters = code.co_varnames[: code.co_argcount]
    defaults = dict(zip(reversed(parameters), reversed(function.__defaults__ or ()), strict=False))
    defaults |= function.__kwdefaults__ or {}
    found += _in_namespace(defaults, list(defaults))
    found += _in_namespace(function.__globals__, names)  # These come last, because the others shadow them.
    modules = set()
    for name, variable in found:  # The list grows.
        if not is_a(variable.get(), (types.ModuleType,)):
            yield name, variable
        elif id(variable.get()) not in modules:
            modules.add(id(variable.get()))
            namespace = object.__getattribute__(variable.get(), "__dict__")  # vars() would load a lazy module.
            if not is_foreign(namespace.get("__name__")):
                found += _in_namespace(namespace, names)


def _in_namespace(namespace: dict[str, Any], names: list[str]) -> list[tuple[str, Variable]]:
    resolve_lazy_imports(namespace, names)
    return [(name, Variable(namespace, name)) for name in names if name in namespace]


@functools.lru_cache(maxsize=1000)
def global_names_in(code: types.CodeType) -> list[str]:
    """Return the names in expressions such as ``shop.Mail.archive``, which begin with a global or a free variable.

    Other attributes may be those of a node's own object, as in ``cluster.instances()["n1"].archive``.
    """
    names = []
    for inner in codes_in(code):
        is_global = False
        for step in dis.get_instructions(inner):
            if step.opname == "EXTENDED_ARG":
                continue
            is_global &= step.opname == "LOAD_ATTR"
            is_global |= step.opname == "LOAD_GLOBAL"
            is_global |= step.opname == "LOAD_DEREF" and step.argval in code.co_freevars
            if is_global:
                names.append(step.argval)
    return names


@functools.lru_cache(maxsize=1000)
def assigned_in(code: types.CodeType) -> frozenset[str]:
    """Return the names of the globals, closure variables and attributes that some code assigns."""
    steps = (step for inner in codes_in(code) for step in dis.get_instructions(inner))
    return frozenset(step.argval for step in steps if step.opname in ("STORE_GLOBAL", "STORE_DEREF", "STORE_ATTR"))


@self_test("name the global variables that only the nodes have changed")
def _finds_reads_and_assignments() -> bool:
    code = compile("def sample(node):\n global sent\n sent = shop.archive, node.pages", "<sample>", "exec")
    return list(global_names_in(code)) == ["shop", "archive"] and assigned_in(code) == {"sent"}


def is_a(value: object, kinds: tuple[type, ...]) -> bool:
    """Do what ``isinstance`` does, without asking the value."""
    return issubclass(type(value), kinds)


def is_users_class(value: Any) -> bool:
    """Return whether a value is a class of the user's own code, or of protocol code."""
    return is_a(value, (type,)) and not is_foreign(value.__module__)
