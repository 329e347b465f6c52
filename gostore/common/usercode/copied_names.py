"""Finds a class or constant that a user's invariant compares with, although each node has its own copy of it.

``type(node) is Server`` is false for every simulated node, so an invariant that contains it would hold vacuously. The
analysis reads the bytecode of the invariant and of the user's functions that it calls. Uses that give the right result
with a copy are accepted: ``Server.QUORUM``, ``Role.LEADER.name``, ``==`` with a dataclass or named tuple, and
``isinstance`` or ``issubclass`` with a class that :mod:`gostore.common.usercode.runtime.class_links` can link.
"""

from __future__ import annotations

import builtins
import dis
import enum
import functools
import inspect
import types
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, Final
from weakref import WeakKeyDictionary, WeakMethod, WeakSet, ref

from gostore.common.errors import ConfigError
from gostore.common.system.bytecode_self_tests import self_test
from gostore.common.usercode.free_names import closure_values, codes_in, names_in
from gostore.common.usercode.literals import ATOMS, NOTHING
from gostore.common.usercode.protocol_code import is_foreign
from gostore.common.usercode.runtime.class_links import link_copies
from gostore.common.usercode.runtime.module_isolation import modules_of
from gostore.common.usercode.runtime.original_classes import compares_with
from gostore.common.usercode.shared_classes import with_nested
from gostore.common.usercode.value_kinds import DICTS, is_sentinel, resolve_lazy_imports

VALUES_MAX: Final = 10_000
"""The number of values that are examined for one invariant."""

_ACCEPTED_MAX: Final = 16
_COMPARED_MAX: Final = 16
"""Up to this many nodes are all compared with each other. In a larger cluster, two stand for each class."""
_SUBTYPE_TESTS: Final = frozenset({"isinstance", "issubclass"})
_ATTRIBUTES: Final = ("LOAD_ATTR",)
_LOADS: Final = ("LOAD_GLOBAL", "LOAD_NAME", "LOAD_DEREF")
_SKIPPED: Final = ("EXTENDED_ARG", "PUSH_NULL", "TO_BOOL")
_CONSTANTS: Final = ("LOAD_CONST", "LOAD_SMALL_INT", "LOAD_COMMON_CONSTANT")
_HARMLESS: Final = (*_ATTRIBUTES, *_CONSTANTS, "FORMAT_", "CONVERT_VALUE", "POP_JUMP", "JUMP_IF", "COPY", "UNARY_NOT")
"""The instructions after a value that show that it is not compared with another node's."""

_Definitions = Callable[[type], dict[str, Any]]
"""Returns :func:`definitions_seen_by` as a dictionary, which it computes once for each class."""

_accepted: Final[WeakKeyDictionary[type, list[object]]] = WeakKeyDictionary()
"""The functions that were last accepted for each loaded class of a node, as :func:`_reference_to` gives them."""

_testing_subtypes: Final[WeakSet[type]] = WeakSet()
"""The loaded classes of nodes for which an accepted function uses ``isinstance`` or ``issubclass``."""


def refuse_copied_names(function: Callable[..., object], nodes: Mapping[str, Any]) -> bool:
    """Raise :class:`ConfigError` if ``function`` would wrongly tell an object from the ``nodes``' copies of it.

    If the function tests subtypes, first make the copies subclasses of the user's classes. Return whether it does, in
    which case the caller must also link the copies that nodes load later.
    """
    if len(nodes) > _COMPARED_MAX:
        nodes = _representatives(nodes)
    reference = _reference_to(function)
    unchecked = {type(node): node for node in nodes.values() if reference not in _accepted.get(type(node), ())}
    uses = _Uses(function) if unchecked else None
    if uses is not None and uses.tests_subtypes:
        _testing_subtypes.update(unchecked)
    # Any node may have restarted, and so have new copies.
    if tests_subtypes := any(type(node) in _testing_subtypes for node in nodes.values()):
        link_copies()
    if uses is None:
        return tests_subtypes
    definitions = functools.cache(lambda cls: dict(definitions_seen_by(cls)))
    for cls, node in unchecked.items():
        if flaw := _describe_flaw(uses, node, nodes.values(), definitions):
            raise ConfigError(f"the function {getattr(function, '__name__', type(function).__name__)} {flaw}")
        _accepted[cls] = [reference, *_accepted.get(cls, [])[: _ACCEPTED_MAX - 1]]
    return tests_subtypes


def _describe_flaw(uses: _Uses, node: Any, nodes: Iterable[Any], definitions: _Definitions) -> str:
    """Return what a function with these ``uses`` does wrong for ``node``, and the remedy; or else ""."""
    if is_foreign(type(node).__module__):  # The function gets a reply, not the node's object.
        return ""
    if name := _copied_name(uses, type(node)):
        return (
            f"compares with {name}, but each node has its own copy of that class or object, so it would never match. "
            "Compare an attribute instead, such as type(node).__name__ or role.name"
        )
    if found := _identity_of_copies(uses, node, nodes):
        return (
            f"compares the attribute {found[0]} with `is`, but each node has its own copy of the enum {found[1]}, so "
            "the members of two nodes would never match. Use == instead"
        )
    if compared := _classes_of_copies(uses, node, nodes, definitions):
        return (
            f"may compare {compared[0]} between nodes, but each node has its own copy of the class {compared[1]}, so "
            f"two nodes would never match. Compare {compared[0]}.__name__ instead"
        )
    return ""


def _reference_to(function: Callable[..., object]) -> object:
    """Return a weak reference if possible. A function that remembers nodes would keep their classes in the cache."""
    if type(function) is functools.partial and not function.args and not function.keywords:
        function = function.func  # The wrapper only renames or marks it, and is made anew for each use.
    try:
        return WeakMethod(function) if type(function) is types.MethodType else ref(function)
    except TypeError:
        return function


def _representatives(nodes: Mapping[str, Any]) -> dict[str, Any]:
    """Return two nodes of each class. All copies of a class come from one source, so two show how they differ."""
    by_class: dict[str, list[str]] = {}
    for name, node in nodes.items():
        by_class.setdefault(type(node).__qualname__, []).append(name)
    return {name: nodes[name] for names in by_class.values() for name in names[:2]}


def _copied_name(uses: _Uses, cls: type) -> str:
    named = [(name, value, original) for value, name in uses.values if (original := _origin_of(value)) is not None]
    on_node = list(definitions_seen_by(cls)) if named else []
    for name, value, original in named:
        copies = [other for path, other in on_node if _is_copy(path, other, name, original)]
        is_shared = any(other is original for _, other in on_node)
        if copies and not is_shared and uses.tells_apart(value, copies[0]):
            return name
    return ""


def _identity_of_copies(uses: _Uses, node: Any, nodes: Iterable[Any]) -> tuple[str, str] | None:
    """Return an attribute whose identity the function tests, and a copied enum that it may hold."""
    other = next((other for other in nodes if other is not node), None)
    if other is None or not (attributes := uses.identical_attributes):
        return None
    theirs = dict(definitions_seen_by(type(other)))
    for path, cls in definitions_seen_by(type(node)):
        if isinstance(cls, enum.EnumType) and theirs.get(path, cls) is not cls:
            for name in sorted(attributes):
                value = inspect.getattr_static(node, name, None)
                if isinstance(value, cls) or not isinstance(value, enum.Enum | bool):
                    return name, path
    return None


def _classes_of_copies(
    uses: _Uses, node: Any, nodes: Iterable[Any], definitions: _Definitions
) -> tuple[str, str] | None:
    """Return an expression of the function whose value may be a copied class, and the name of such a class."""
    if not (uses.typed_attributes or uses.bare_attributes):
        return None
    others = [other for other in nodes if other is not node and not is_foreign(type(other).__module__)]
    if not others:
        return None
    methods = _functions_used_by(type(node))
    names = {type(node).__name__, *(name for method in methods for name in names_in(method.__code__))}
    own = {path: cls for path, cls in definitions(type(node)).items() if path.rpartition(".")[2] in names}
    theirs = [definitions(cls) for cls in dict.fromkeys(map(type, others))]
    copied = {
        path: cls
        for path, cls in own.items()
        if isinstance(cls, type) and any(seen.get(path, cls) is not cls for seen in theirs)
    }
    for attribute in sorted(uses.typed_attributes):  # an attribute does not hold a node
        for path, cls in copied.items():
            if not attribute or all(cls.__name__ != base.__name__ for base in type(node).__mro__):
                return f"type({f'node.{attribute}' if attribute else '...'})", path
    for attribute in sorted(uses.bare_attributes):
        for path, cls in copied.items():
            if inspect.getattr_static(node, attribute, None) is cls or _is_assigned(cls, attribute, methods):
                return f"node.{attribute}", path
    return None


def _functions_used_by(cls: type) -> list[types.FunctionType]:
    """Return the methods of a user's class, and the user's functions and methods that they name, transitively."""
    found: list[Any] = [cls]
    for value in found:  # grows during the loop
        parts: Iterable[Any] = ()
        if isinstance(value, type):
            parts = [*value.__bases__, *vars(value).values()]
        elif isinstance(value, types.FunctionType):
            names = list(names_in(value.__code__))
            modules = [one for name in names if isinstance(one := value.__globals__.get(name), types.ModuleType)]
            parts = [scope.get(name) for scope in (value.__globals__, *map(vars, modules)) for name in names]
        for part in parts:
            if isinstance(part, type | types.FunctionType) and not is_foreign(part.__module__) and part not in found:
                found.append(part)
    return [value for value in found if isinstance(value, types.FunctionType)]


def _is_assigned(cls: type, attribute: str, methods: Iterable[types.FunctionType]) -> bool:
    """Return whether one of the ``methods`` has a statement such as ``self.attribute = cls``."""
    for method in methods:
        if {cls.__name__, attribute} <= {*method.__code__.co_names}:
            steps = list(dis.get_instructions(method))
            for index, step in enumerate(steps):
                if (step.opname, step.argval) == ("STORE_ATTR", attribute) and steps[index - 2].argval == cls.__name__:
                    return True
    return False


def _origin_of(value: object) -> object:
    """Return the user's class or sentinel on which comparisons with ``value`` depend, or None."""
    if is_sentinel(value):
        return value
    cls = value if isinstance(value, type) else type(value)
    return None if is_foreign(cls.__module__) else cls


def _is_copy(path: str, other: object, name: str, original: object) -> bool:
    """Return whether a node's definition at ``path`` stands for ``original``, which the invariant calls ``name``."""
    if isinstance(original, type):
        return isinstance(other, type) and other.__name__ == original.__name__
    return is_sentinel(other) and path.rpartition(".")[2] == name.rpartition(".")[2]


def definitions_seen_by(cls: type) -> Iterator[tuple[str, Any]]:
    """Yield the user's classes and sentinels that the methods of ``cls`` can name, by dotted path."""
    methods = [value for base in cls.__mro__ for value in vars(base).values() if isinstance(value, types.FunctionType)]
    scopes = [method.__globals__ for method in methods if not is_foreign(method.__globals__.get("__name__"))]
    scopes += map(vars, modules.loaded.values()) if (modules := modules_of(cls)) else ()
    members = [(base.__name__, base) for base in cls.__mro__]
    for scope in {id(scope): scope for scope in scopes}.values():
        members += scope.items()
    return with_nested(pair for pair in members if not is_foreign(getattr(pair[1], "__module__", None)))


class _Uses:
    """The values that a function and its helpers name, and the kinds of comparison that they contain."""

    def __init__(self, function: Callable[..., object]) -> None:
        self.values: list[tuple[Any, str]] = []
        self.identical_attributes: set[str] = set()
        """The attributes of objects that are the right operand of ``is``, as in ``one.role is other.role``."""
        self.bare_attributes: set[str] = set()
        """The attributes whose values may be compared with something that the function does not name."""
        self.typed_attributes: set[str] = set()
        """The same for the attributes whose types are taken; "" stands for any other argument of ``type``."""
        self.tests_subtypes = False
        """Whether the function uses ``isinstance``, ``issubclass`` or a class pattern."""
        self._tests_exact_types = False
        self._tests_identity = False
        seen: dict[int, Any] = {}
        waiting: list[tuple[Any, str]] = [(function, "")]
        while waiting and len(seen) < VALUES_MAX:
            value, name = waiting.pop()
            if type(value) not in ATOMS and id(value) not in seen:
                seen[id(value)] = value
                self.values.append((value, name))
                waiting += self._parts_of(value, name)

    def tells_apart(self, value: Any, copy: Any) -> bool:
        """Return whether the comparisons with ``value`` may fail for the instances of ``copy``, a copy of its class."""
        cls = value if isinstance(value, type) else type(value)
        equality: Any = cls.__eq__
        names_instances = issubclass(cls, enum.Enum) or value is not cls
        if is_sentinel(value) or (names_instances and self._tests_identity):
            return True
        if value is cls and (self._tests_exact_types or (self.tests_subtypes and not issubclass(copy, cls))):
            return True
        if isinstance(equality, types.FunctionType):  # A handwritten method may test the other operand's class.
            is_generated = equality.__code__.co_filename == "<string>"
            return not (is_generated and compares_with(copy, cls))
        return equality is object.__eq__ and names_instances and not compares_with(copy, cls)

    def _parts_of(self, value: Any, name: str) -> Iterable[tuple[Any, str]]:
        if isinstance(value, types.FunctionType):
            return self._named_by(value)
        if isinstance(value, types.MethodType):
            return [(value.__func__, name), *_attributes_of(value.__self__)]
        if isinstance(value, functools.partial):
            return [(part, _name_of(part, name)) for part in (value.func, *value.args, *value.keywords.values())]
        if isinstance(value, (tuple, list, set, frozenset, *DICTS)):
            held: Any = value
            parts = [*held, *held.values()] if isinstance(held, DICTS) else held
            return [(part, _name_of(part, name)) for part in parts]
        return [(type(value).__call__, name), *_attributes_of(value)] if _is_function(value) else []

    def _named_by(self, function: types.FunctionType) -> Iterator[tuple[Any, str]]:
        closure = closure_values(function)
        if is_foreign(function.__globals__.get("__name__")):  # It may wrap or combine the user's functions.
            yield from ((value, name) for name, value in closure.items() if _is_function(value))
            return
        for value in (*(function.__defaults__ or ()), *(function.__kwdefaults__ or {}).values()):
            yield value, _name_of(value, "a default argument")
        resolve_lazy_imports(function.__globals__, names_in(function.__code__))
        for code in codes_in(function.__code__):
            self._note_bare_values(code, {**function.__globals__, **closure})
            yield from self._loaded_by(code, function.__globals__, closure)

    def _note_bare_values(self, code: types.CodeType, scope: Mapping[str, Any]) -> None:
        steps = [step for step in dis.get_instructions(code) if step.opname not in _SKIPPED]
        type_calls = {_start_of(step) for step in steps if (step.opname, step.argval) == ("LOAD_GLOBAL", "type")}
        self._tests_exact_types |= bool(type_calls - {_start_of(step) for step in steps if step.opname == "CALL"})
        for before, step, after in zip(steps, steps[1:], steps[2:], strict=False):
            is_type_call = step.opname == "CALL" and _start_of(step) in type_calls
            takes_type = is_type_call or (step.opname, step.argval) == ("LOAD_ATTR", "__class__")
            if takes_type and _is_argument_of_issubclass(step, steps):
                continue
            self._tests_exact_types |= takes_type and after.opname not in _ATTRIBUTES
            is_named = after.opname in _LOADS and after.argval != "type" and _is_constant(after.argval, scope)
            if is_named or after.opname.startswith(_HARMLESS):
                continue
            if takes_type:
                self.typed_attributes.add(before.argval if before.opname == "LOAD_ATTR" else "")
            elif step.opname == "LOAD_ATTR":
                self.bare_attributes.add(step.argval)

    def _loaded_by(
        self, code: types.CodeType, scope: Mapping[str, Any], closure: Mapping[str, Any]
    ) -> Iterator[tuple[Any, str]]:
        """Yield the value of each dotted name, such as ``Role.LEADER``, that ``code`` loads."""
        self.tests_subtypes |= not _SUBTYPE_TESTS.isdisjoint(code.co_names)
        value = NOTHING
        name = ""
        before = ""
        attribute = ""
        for instruction in dis.get_instructions(code):
            operation = instruction.opname
            argument = instruction.argval
            self.tests_subtypes |= operation == "MATCH_CLASS"
            self._tests_identity |= operation == "IS_OP" and before not in _CONSTANTS
            if operation == "IS_OP" and attribute:
                self.identical_attributes.add(attribute)
            before = operation
            attribute = argument if operation in _ATTRIBUTES and not _is_namespace(value) else ""
            if operation in _ATTRIBUTES and _is_namespace(value):
                value = getattr(value, argument, NOTHING)
                name = f"{name}.{argument}"
            elif operation != "EXTENDED_ARG":
                is_used = operation not in _ATTRIBUTES or isinstance(value, (tuple, list, *DICTS))
                if value is not NOTHING and is_used:
                    yield value, name
                variables = closure if operation == "LOAD_DEREF" else scope
                value, name = (variables.get(argument, NOTHING), argument) if operation in _LOADS else (NOTHING, "")


def _start_of(step: dis.Instruction) -> object:
    """Return where the expression of an instruction begins. A call begins where the name of its function does."""
    return step.positions and (step.positions.lineno, step.positions.col_offset)


def _is_argument_of_issubclass(step: dis.Instruction, steps: list[dis.Instruction]) -> bool:
    """Return whether the expression that ends with ``step`` begins right after the name ``issubclass`` is loaded."""
    first = next(index for index, other in enumerate(steps) if _start_of(other) == _start_of(step))
    return first > 0 and (steps[first - 1].opname, steps[first - 1].argval) == ("LOAD_GLOBAL", "issubclass")


def _is_constant(name: str, scope: Mapping[str, Any]) -> bool:
    """Return whether a variable holds a class, a module or a collection, of which other rules know the classes."""
    return isinstance(scope.get(name, vars(builtins).get(name)), type | types.ModuleType | tuple | set | frozenset)


def _is_function(value: object) -> bool:
    return callable(value) and not isinstance(value, type)


def _attributes_of(owner: object) -> list[tuple[Any, str]]:
    """Return the attributes of a callable object. Of a library's wrapper, only the functions can be the user's."""
    is_wrapper = is_foreign(type(owner).__module__)
    attributes = getattr(owner, "__dict__", {}).items()
    return [(part, _name_of(part, name)) for name, part in attributes if not is_wrapper or _is_function(part)]


def _is_namespace(value: object) -> bool:
    return isinstance(value, type | types.ModuleType | enum.Enum)


def _name_of(value: object, otherwise: str) -> str:
    if isinstance(value, enum.Enum):
        return f"{type(value).__name__}.{value.name}"
    return value.__name__ if isinstance(value, type) else otherwise


@self_test("warn of a property that compares the classes of different nodes")
def _finds_comparisons() -> bool:
    text = "lambda a, b: (a.x is b.x, type(a.y) == type(b.y), a.z == 1, named)"
    named = object()
    found = _Uses(eval(text, {"__name__": "__main__", "named": named}))  # noqa: S307
    attributes = (found.identical_attributes, found.typed_attributes, found.bare_attributes)
    return (named, "named") in found.values and attributes == ({"x"}, {"y"}, {"x", "y"})
