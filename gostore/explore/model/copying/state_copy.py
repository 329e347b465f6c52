"""Copies, compares and restores the state of a user's protocol object.

Students define neither equality nor copying, so this module implements both for arbitrary Python objects.
:meth:`Constants.freeze` serializes the attributes to bytes, and :func:`key_of` computes a key that is equal for equal
states. Equal keys must imply equal behaviour. A key therefore contains the order of dictionaries and lists, and the
aliasing of mutable objects: two references to one set differ from two equal sets. It leaves out the order of an
object's attributes, the identity of immutable values, and the order of sets, which
:mod:`gostore.explore.model.copying.set_order` checks instead.

Objects that a node does not modify are *constants*, which all copies share: classes, functions, modules, and the node's
runtime (:class:`Core`).

A suspended coroutine or generator has a key, but cannot be serialized; see
:mod:`gostore.explore.model.copying.state_recipes`.
"""

from __future__ import annotations

import enum
import functools
import gc
import inspect
import io
import itertools
import operator
import pickle
import threading
import traceback
import types
from _thread import LockType
from collections import deque
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from typing import Any, Final, NoReturn

from gostore.common.class_cache import cache_by_class
from gostore.common.errors import PolicyError
from gostore.common.usercode.endless_iterators import REDUCERS
from gostore.common.usercode.protocol_code import is_protocol_library
from gostore.common.usercode.runtime.bounded_iterators import LimitSlice
from gostore.common.usercode.runtime.original_classes import sentinel_name
from gostore.common.usercode.value_kinds import SENTINEL
from gostore.explore.model.copying.frame_state import FRAME_OWNERS, UnreadableFrame, read_frame
from gostore.explore.model.copying.set_order import WATCHED, WatchedFrozenSet, builtin_class, unwatched
from gostore.protocol.class_loading import is_node_module
from gostore.protocol.layers import LayerMe, arguments_of
from gostore.protocol.node import Core, Me, Request
from gostore.protocol.object_attributes import own_attributes
from gostore.protocol.tasks import Wait
from gostore.protocol.value_walk import EXACT_ATOMS

DEPTH_MAX: Final = 200
"""The maximum nesting depth of the values in a node's state."""

PATH_PARTS_MAX: Final = 8
"""The depth to which an error names the part of a state that cannot be copied."""

_MUTABLE: Final = frozenset({list, dict, set})
_SHARED: Final = (type, types.BuiltinFunctionType, types.ModuleType, types.CodeType, types.MethodDescriptorType,
                  types.WrapperDescriptorType, functools._lru_cache_wrapper, Core, Me)  # fmt: skip
"""The types whose instances are constants, which all copies of a state share."""

_NATIVE_LOCKS: Final[dict[type, Any]] = {type(new()): new for new in (threading.Lock, threading.RLock)}
"""The constructor of each kind of lock that an installed package may put into a node's state."""

_DICT_VIEWS: Final[tuple[Any, ...]] = ({}.keys(), {}.values(), {}.items())
_HASHED_ITERATORS: Final = frozenset(
    {type(iter(set[None]())), *(type(order(view)) for view in _DICT_VIEWS for order in (iter, reversed))}
)
"""Iterators whose pickled form lists the remaining items, but not the container, a change of which they notice."""

_WRAPPERS: Final = frozenset({
    "async_generator_asend", "async_generator_athrow", "anext_awaitable", "coroutine_wrapper",
    *(type(view).__name__ for view in _DICT_VIEWS),
})  # fmt: skip
"""The names of built-in types that cannot be pickled, and whose state consists of the objects to which they refer."""

_ITERTOOLS: Final = tuple(
    kind for kind in vars(itertools).values() if isinstance(kind, type) and issubclass(kind, Iterator)
)
"""The iterators of ``itertools``, which cannot be pickled since Python 3.14."""

_TRANSPARENT_ITERTOOLS: Final = (itertools.chain, itertools.starmap, itertools.count, itertools.repeat, LimitSlice)
"""Those whose state consists of the objects to which they refer, and of a number that can be read."""


class UncomparableValue(TypeError):
    """Raised for a value in a node's state that cannot be copied or compared. ``kind`` is the name of its type."""

    def __init__(self, value: object, why: str = "") -> None:
        self.kind = type(value).__name__
        super().__init__(why or f"a {self.kind} cannot be copied")


class Constants:
    """The table of objects that all copies of a node's state share by reference, with methods to make such copies.

    The first two entries are the node's runtime (:class:`Core`) and ``me``, the handle through which the protocol acts.
    """

    def __init__(self, core: Core) -> None:
        self.found: list[Any] = [core, core.me]
        self._indexes: dict[int, int] = {id(value): index for index, value in enumerate(self.found)}
        """Maps the ``id`` of each object in ``found`` to its index."""

    def place_of(self, value: object) -> int:
        """Return the index of ``value`` in the table of objects that all state copies share, adding it if it is new."""
        index = self._indexes.get(id(value))
        if index is None:
            index = self._indexes[id(value)] = len(self.found)
            self.found.append(value)  # the reference keeps its id from being reused
        return index

    def has(self, value: object) -> bool:
        """Return whether ``value`` is in the table of shared objects."""
        return id(value) in self._indexes

    def freeze(self, value: object, *, for_reading: bool = False) -> bytes:
        """Serialize a node's state ``value``, writing each shared object (such as a class) as its index in this table.

        ``for_reading`` replaces coroutines and generators by placeholders. Raises :class:`UncomparableValue`.
        """
        data = io.BytesIO()
        try:
            freezer_class = _ReadingFreezer if for_reading else _Freezer
            freezer_class(data, self).dump(value)
        except UncomparableValue:
            raise
        except MemoryError:
            raise  # the search has exhausted the memory; this value is not at fault
        except Exception as error:  # any class inside the user's object may raise anything
            raise UncomparableValue(value, str(error)) from None
        return data.getvalue()

    def thaw(self, data: bytes, core: Core | None = None) -> Any:
        """Rebuild a node's state from the bytes that :meth:`freeze` returned, and return the new copy.

        If ``core`` is given, the copy refers to that node runtime and its handle ``me`` instead of the original ones.
        """
        return self.thawed(data, self.found if core is None else [core, core.me, *self.found[2:]])

    @staticmethod
    def thawed(data: bytes, constants: list[Any]) -> Any:
        """Deserialize a node's state, looking up the objects that all copies share by their index in ``constants``.

        Raises :class:`PolicyError` if a class of the user fails while its instance is rebuilt.
        """
        try:
            return _Thawer(io.BytesIO(data), constants).load()
        except MemoryError:
            raise  # the search has exhausted the memory; this value is not at fault
        except Exception as error:  # any class inside the user's object may raise anything
            raise PolicyError(_cannot_rebuild(error)) from None


def _cannot_rebuild(error: Exception) -> str:
    """Return the message for an exception during unpickling, which names the user's method that has raised it."""
    # Skip the frames of this module. The outermost remaining one is the method that unpickling has called.
    frames = [frame for frame, _ in traceback.walk_tb(error.__traceback__) if frame.f_globals is not globals()]
    method = frames[0].f_code.co_qualname if frames else "a __reduce__ method"
    return (
        f"the search must copy a node's state, but {method} fails on the copy ({type(error).__name__}: {error}); "
        "make copy.deepcopy work for that class, or keep plain values in the node's attributes"
    )


class _Freezer(pickle.Pickler):
    """Pickles a node's state, with an index into ``constants`` in place of each shared object."""

    def __init__(self, file: io.BytesIO, constants: Constants) -> None:
        super().__init__(file, protocol=5)
        self._constants = constants

    def reducer_override(self, value: Any) -> Any:
        """Return how to rebuild ``value``, as ``__reduce__`` does, or ``NotImplemented`` for the usual pickling."""
        if isinstance(value, types.FunctionType):
            if value is constant:  # It is written by name, which the thawer intercepts.
                return NotImplemented
            if self._constants.has(value) or not _holds_values(value):
                return constant, (self._constants.place_of(value),)
            # The function's code is shared, but its defaults, closure and attributes are copied.
            shared_code = _FunctionCode.of(value, self._constants)
            parts = (shared_code, value.__name__, value.__defaults__, value.__kwdefaults__, value.__closure__)
            return _function, parts, vars(value) or None
        if _is_bound_builtin(value):  # It has the type of a built-in function, but must not be shared like one.
            return NotImplemented
        if isinstance(value, types.CellType):
            try:
                # The cell is filled after it has been created, because its content may refer back to it.
                # The items are: constructor, arguments, state, list items, dictionary items, state setter.
                return types.CellType, (), value.cell_contents, None, None, _fill
            except ValueError:  # an empty cell
                return types.CellType, ()
        if isinstance(value, LayerMe):  # Unlike `me`, it is copied: it refers to a method of the layer's owner.
            return NotImplemented
        if isinstance(value, _SHARED) or self._constants.has(value) or is_constant_sentinel(value):
            return constant, (self._constants.place_of(value),)
        # `pickle` would write a bound method as its object and its name, which would not lead back to this function.
        if type(value) is types.MethodType and not _is_found_by_name(value):
            return types.MethodType, (value.__func__, value.__self__)
        kind: Any = type(value)
        if kind in REDUCERS:
            return REDUCERS[kind](value)
        if kind in _NATIVE_LOCKS:
            return _new_lock, (kind, _times_held(value))
        return _reduce_directly(value) if defeats_pickle(kind) else NotImplemented


def is_constant_sentinel(value: object) -> bool:
    """Return whether all copies of a state share a sentinel. A node's own ``object()`` is copied with its state."""
    return type(value) is SENTINEL or bool(sentinel_name(value))


def _times_held(lock: Any) -> int:
    """Return how often a native lock has been acquired. Only releasing it tells that for a reentrant one."""
    if isinstance(lock, LockType):
        return int(lock.locked())
    count = 0
    with suppress(RuntimeError):
        while True:
            lock.release()
            count += 1
    for _ in range(count):
        lock.acquire()
    return count


def _new_lock(kind: type, count: int) -> Any:
    lock = _NATIVE_LOCKS[kind]()
    for _ in range(count):
        lock.acquire()
    return lock


def _is_found_by_name(method: types.MethodType) -> bool:
    """Return whether a bound method is the one that its object's class has under the name of its function."""
    name = getattr(method.__func__, "__name__", "")
    return getattr(type(method.__self__), name, None) is method.__func__


@cache_by_class
def defeats_pickle(cls: Any) -> bool:
    """Return whether ``pickle`` would rebuild an instance of ``cls`` wrongly, although the class asks for nothing.

    It calls an exception's class with other arguments than the user did, and drops the exception's cause. And it looks
    up ``__setstate__`` on an empty instance, on which ``__getattr__`` fails.
    """
    if issubclass(cls, BaseException):
        return bool(cls.__reduce__ is BaseException.__reduce__ and cls.__reduce_ex__ is object.__reduce_ex__)
    return hasattr(cls, "__getattr__") and not hasattr(cls, "__setstate__") and not issubclass(cls, enum.Enum)


def _reduce_directly(value: Any) -> Any:
    """Return a reduction for a class that :func:`defeats_pickle`, which sets the attributes without its methods."""
    if isinstance(value, BaseException):
        chain = {name: getattr(value, name) for name in ("__cause__", "__context__", "__suppress_context__")}
        # This is the `__dict__` or None, paired with the values of the slots if there are any.
        state = object.__getstate__(value)
        attributes, slots = state if isinstance(state, tuple) else (state, {})
        return _new_exception, (type(value), value.args), (attributes, chain | slots), None, None, _set_attributes
    parts = value.__reduce_ex__(5)
    if isinstance(parts, str):  # the name of a global object
        return parts
    # The sixth item of a reduction is the function that sets the state.
    padding = [None] * (5 - len(parts))
    return (*parts[:5], *padding, _set_attributes)


def _new_exception(cls: Any, args: tuple[Any, ...]) -> BaseException:
    """Create an exception with these ``args``, without calling the ``__init__`` of the user's class."""
    error: BaseException = cls.__new__(cls, *args)
    builtin_base: Any = next(base for base in cls.__mro__ if base.__module__ == "builtins")
    builtin_base.__init__(error, *args)
    return error


def _set_attributes(value: Any, state: Any) -> None:
    """Restore pickled attributes, bypassing the class's methods. ``state`` is a dict or (dict, slots)."""
    attributes, slots = state if isinstance(state, tuple) else (state, {})
    if attributes:
        vars(value).update(attributes)
    for name, part in slots.items():
        object.__setattr__(value, name, part)


class Placeholder:
    """Stands for a coroutine or generator in a copy of a node's object that an invariant reads.

    It is an iterator, because the copy may hold it inside ``enumerate`` or ``chain``, or hold one of its methods.
    """

    def __init__(self, text: str) -> None:
        self.text = text

    def __iter__(self) -> Placeholder:
        return self

    def __next__(self, *_: object) -> NoReturn:
        """Raise an error that says why an invariant cannot advance the original object."""
        raise TypeError(f"an invariant cannot advance {self.text}: keep the values it needs in a node's attribute")

    def __getattr__(self, name: str) -> Any:
        """Offer the methods of a generator, each of which raises the same error as ``next``."""
        if name not in ("send", "throw", "close", "asend", "athrow", "aclose", "__anext__"):
            raise AttributeError(name)
        return self.__next__

    def __repr__(self) -> str:
        return self.text


class _ReadingFreezer(_Freezer):
    """Pickles a state for an invariant, with a :class:`Placeholder` for each object that cannot be pickled."""

    def reducer_override(self, value: Any) -> Any:
        """Replace coroutines, generators and similar objects by placeholders, and pickle the rest as usual."""
        kind = type(value)
        if kind in FRAME_OWNERS:
            return Placeholder, (f"<{kind.__name__} {value.__name__}>",)
        if kind is Wait or kind.__name__ in _WRAPPERS or isinstance(value, _ITERTOOLS):
            if kind.__name__.startswith("dict"):  # a view, such as `dict_keys`
                return list, (list(value),)
            return Placeholder, (f"<{kind.__name__}>",)
        # The class `Placeholder` is written by name, so that it is not added to the table of constants.
        return NotImplemented if value is Placeholder else super().reducer_override(value)


def _holds_values(function: types.FunctionType) -> bool:
    """Return whether a function carries values of its own: a closure, or defaults computed at run time."""
    # GoStore's own functions are always shared, except those of its library of protocols.
    if str(function.__module__).startswith("gostore.") and not is_protocol_library(function.__module__):
        return False
    is_made_at_run_time = "<" in function.__qualname__  # as in `<lambda>` and `outer.<locals>.inner`
    has_defaults = bool(function.__defaults__ or function.__kwdefaults__ or vars(function))
    return function.__closure__ is not None or (is_made_at_run_time and has_defaults)


def _is_bound_builtin(value: Any) -> bool:
    """Return whether a value is a method of a built-in object, such as ``items.append``, which is copied with it."""
    return isinstance(value, types.BuiltinMethodType) and not isinstance(value.__self__, types.ModuleType | type | None)


class _Thawer(pickle.Unpickler):
    """Unpickles a node's state, and resolves each call of :func:`constant` in the table ``constants``."""

    def __init__(self, file: io.BytesIO, constants: list[Any]) -> None:
        super().__init__(file)
        self._constants = constants

    def find_class(self, module: str, name: str) -> Any:
        """Return the global that a pickle names, with a lookup in the table in place of :func:`constant`."""
        if name == constant.__name__:
            return self._constants.__getitem__
        return super().find_class(module, name)


def constant(place: int) -> Any:
    """Stand in pickled state for the shared object (such as a class or function) with the table index ``place``.

    This function is never called: the unpickler :class:`_Thawer` replaces it with a table lookup.
    """
    raise AssertionError("only a thawer knows the constants")


class _FunctionCode:
    """The constant part of a function: its code and globals, without its closure and default arguments."""

    def __init__(self, function: types.FunctionType) -> None:
        self.code = function.__code__
        self.globals = function.__globals__

    @staticmethod
    def of(function: types.FunctionType, constants: Constants) -> _FunctionCode:
        """Return the entry of ``constants`` for the code and the globals of ``function``, adding it if it is new."""
        for known in constants.found:
            if (
                type(known) is _FunctionCode
                and known.code is function.__code__
                and known.globals is function.__globals__
            ):
                return known
        entry = _FunctionCode(function)
        constants.place_of(entry)
        return entry


def _function(bare: _FunctionCode, name: str, defaults: Any, keyword_defaults: Any, closure: Any) -> types.FunctionType:
    """Rebuild a pickled function from its shared code and its copied defaults and closure."""
    function = types.FunctionType(bare.code, bare.globals, name, defaults, closure)
    function.__kwdefaults__ = keyword_defaults
    return function


def _fill(cell: Any, value: Any) -> None:
    """Set the content of an unpickled closure cell."""
    cell.cell_contents = value


# keys


def key_of(value: Any, opaque: Iterable[object] = ()) -> Any:
    """Return a hashable key that is equal for structurally equal values. Raises :class:`UncomparableValue`.

    The key has only the position of each of the objects ``opaque``, and not its content.
    """
    if type(value) in EXACT_ATOMS:  # the common case needs no table of objects
        return value
    return _Keys(Frames(), opaque).of(value, 0)


class Frames:
    """What the computation of a key has found inside a value.

    ``owners`` lists the coroutines, generators and waits. ``unidentified`` describes the first of them whose state is
    only partly in the key, or is "". ``sets`` counts the references to sets, whose order it omits. ``labels`` tells
    apart the user's classes and modules by their ``id``, since several may have one name.
    """

    def __init__(self, labels: Mapping[int, str] | None = None) -> None:
        self.owners: list[Any] = []
        self.unidentified = ""
        self.unordered_classes: tuple[type, ...] = ()
        """The subclasses of ``set`` and ``frozenset`` whose internal order the key leaves out."""
        self.sets = 0
        self._labels = labels or {}

    def name_of(self, shared: Any) -> str:
        """Return a name for a class, module or built-in function that is the same in every load of the protocol."""
        if label := self._labels.get(id(shared)):
            return label
        if isinstance(shared, types.ModuleType):
            return shared.__name__
        name = getattr(shared, "__qualname__", type(shared).__name__)
        module = getattr(shared, "__module__", "")
        return name if is_node_module(module) else f"{module}.{name}"

    def note_unidentified(self, what: str) -> None:
        """Record that ``what`` has no complete key, unless something else has been recorded before."""
        self.unidentified = self.unidentified or f"{what}, which cannot be compared"

    def key_of(self, value: Any) -> Any:
        """Return the key of ``value`` as :func:`key_of` does, and record the suspended frames in it."""
        return _Keys(self).of(value, 0)


class _Keys:
    """Builds the key of one value. ``_seen`` numbers mutable objects by identity, to capture aliasing and cycles.

    The methods test ``issubclass(kind, ...)``, because each failing ``isinstance`` also reads ``value.__class__``.
    That read is a call of Python code while a search watches the attributes of a protocol object.
    """

    def __init__(self, frames: Frames, opaque: Iterable[object] = ()) -> None:
        self._frames = frames
        self._seen = {id(value): number for number, value in enumerate(opaque)}
        self._visited: list[Any] = []
        """Keeps the temporary objects of reductions alive, so that their ids in ``_seen`` are not reused."""
        self._is_in_set = False
        """Whether the present value lies inside a member of a set."""
        self._is_in_frame = False
        """Whether the present value lies inside a suspended frame."""

    def of(self, value: Any, depth: int) -> Any:
        """Return the key of ``value``, which is nested ``depth`` levels deep in the state."""
        kind = type(value)
        if kind in EXACT_ATOMS:
            return value
        if kind is bool or kind is float:
            # `True` and `1.0` equal `1`, but a protocol can tell them apart.
            return kind.__name__, repr(value)
        if depth > DEPTH_MAX:
            raise UncomparableValue(value, f"it is nested more than {DEPTH_MAX} deep")
        depth += 1
        if kind is tuple:
            return "tuple", *self._items(value, depth)
        kind = WATCHED.get(kind, kind)  # A probe's watched set has the key of an ordinary one.
        self._frames.sets += kind is set or kind is frozenset
        if kind not in _MUTABLE and (key := self._without_identity(value, kind, depth)) is not None:
            return key
        # The value may be mutable, so a second reference to it is keyed by the number of the first.
        if id(value) in self._seen:
            return "again", self._seen[id(value)]
        # A record inside a set gets no number: only its value counts, as it does for the set.
        if not (self._is_in_set and _is_record(kind)):
            self._seen[id(value)] = len(self._seen)
        if kind is set:
            return "set", *self._members(value, depth)
        if kind is list:
            return "list", *self._items(value, depth)
        if kind is dict:
            return "dict", *[(self.of(name, depth), self.of(item, depth)) for name, item in value.items()]
        return self._frames.name_of(kind), *self._inside(value, depth)

    def _items(self, items: Collection[Any], depth: int) -> Collection[Any]:
        """Return the keys of ``items``. Atoms are their own keys."""
        return items if EXACT_ATOMS.issuperset(map(type, items)) else [self.of(item, depth) for item in items]

    def _without_identity(self, value: Any, kind: type, depth: int) -> Any:
        """Return the key of a value that is immutable or shared by all states, else None."""
        if kind is frozenset:
            return "frozenset", *self._members(value, depth)
        if kind is types.BuiltinMethodType and _is_bound_builtin(value):
            return "method", value.__name__, self.of(value.__self__, depth)
        if issubclass(kind, LayerMe):
            address, on_deliver = arguments_of(value)
            return "layer", address, self.of(on_deliver, depth)
        if issubclass(kind, _SHARED):
            return "same", self._frames.name_of(value)
        if issubclass(kind, enum.Enum):
            # A combination of flags may have no name, so its value identifies it.
            return self._frames.name_of(kind), value._value_ if issubclass(kind, enum.Flag) else value._name_
        if (kind is object or kind is SENTINEL) and is_constant_sentinel(value):
            return "sentinel", sentinel_name(value) or (self._frames.name_of(value), repr(value))
        return None

    def _members(self, members: Any, depth: int) -> list[Any]:
        """Return the keys of a set's members in a canonical order.

        A set in a suspended frame keeps its own order, because no probe can reach it there, and a replay rebuilds it.
        """
        if self._is_in_frame and type(members) not in WATCHED:
            return [self.of(member, depth) for member in members]
        members = unwatched(members)
        if EXACT_ATOMS.issuperset(map(type, members)):
            return sorted(members, key=repr)
        was_in_set = self._is_in_set
        self._is_in_set = True
        seen_count = len(self._seen)
        owner_count = len(self._frames.owners)
        has_identities = False
        keyed = []  # (key, member)
        # The number of an object must not depend on the members that happen to precede it. So key each member alone,
        # forget the objects that it has numbered, sort, and then number them in that order.
        for member in members:
            keyed.append((self.of(member, depth), member))
            while len(self._seen) > seen_count:
                self._seen.popitem()  # This removes the newest entry.
                has_identities = True
            del self._frames.owners[owner_count:]
        keyed.sort(key=lambda pair: repr(pair[0]))
        # If no member has numbered an object, the keys of the first pass are final.
        keys = [self.of(member, depth) if has_identities else key for key, member in keyed]
        self._is_in_set = was_in_set
        return keys

    def _inside(self, value: Any, depth: int) -> Iterator[Any]:
        """Yield the parts of the key of an object that is not a built-in container, after the name of its class."""
        kind: Any = type(value)
        if kind in _NATIVE_LOCKS:
            yield _times_held(value)
            return
        if issubclass(kind, Request):
            yield from (value.number, value.answered, self.of((value.kind, value.args), depth))
            return
        if issubclass(kind, types.FunctionType):
            code = value.__code__  # Two lambdas on one line differ in their columns.
            yield from (code.co_qualname, code.co_firstlineno, code.co_linetable)
            user_attributes = tuple(item for item in vars(value).items() if not item[0].startswith("__"))
            for part in (value.__defaults__, value.__kwdefaults__, user_attributes, *(value.__closure__ or ())):
                yield self.of(part, depth)
            return
        if issubclass(kind, types.CellType):
            try:
                yield self.of(value.cell_contents, depth)
            except ValueError:  # an empty cell
                return
            return
        if issubclass(kind, types.MethodType):
            function = value.__func__
            yield function.__name__ if _is_found_by_name(value) else self.of(function, depth)
            yield self.of(value.__self__, depth)
            return
        # Frames, waits, exceptions and some built-in iterators need a treatment of their own.
        if (parts := self._suspended(value, kind, depth)) is not None:
            yield from parts
            return
        # The built-in reduction of a set would list the members in their internal order.
        if issubclass(kind, self._frames.unordered_classes) and _is_pickled_as(kind, builtin_class(value)):
            content = WatchedFrozenSet(value), value.__getstate__()  # A watched set has no order, even in a frame.
            self._visited.append(content)  # keep visited objects alive, so that their ids are not reused
            yield self.of(content, depth)
            return
        # An ordinary object consists of its attributes, in any order.
        if uses_default_pickling(kind):
            attributes = getattr(value, "__dict__", None)
            if attributes is not None and not defines_slots(kind) and not issubclass(kind, _CONTAINERS):
                for name in sorted(attributes):
                    yield name
                    yield self.of(attributes[name], depth)
                return
        # Any other object has state outside its `__dict__`, or defines its own pickling.
        yield from self._reduced(value, depth)

    def _suspended(self, value: Any, kind: type, depth: int) -> Iterable[Any] | None:
        """Return the key parts of a suspended frame or of a built-in object that frames often hold, else None."""
        if kind in FRAME_OWNERS:
            return (self._frame(value, depth),)
        if kind is Wait:
            return self._wait(value, depth)
        if issubclass(kind, BaseException):  # its pickled form leaves out the chain
            return self.of((value.__cause__, value.__context__), depth), *self._reduced(value, depth)
        if issubclass(kind, _ITERTOOLS):
            return self._itertool(value, depth)
        if kind in _HASHED_ITERATORS:
            containers = [part for part in gc.get_referents(value) if type(part) is not tuple]  # not its reused item
            return self.of(tuple(containers), depth), *self._reduced(value, depth)
        if kind.__name__ in _WRAPPERS and kind.__module__ == "builtins":
            return (self.of(tuple(gc.get_referents(value)), depth),)
        return None

    def _itertool(self, value: Any, depth: int) -> Iterable[Any]:
        """Return the key parts of an iterator of ``itertools``. If they are incomplete, record that."""
        # Only its pickled form shows the whole state of such an iterator. Without that, use the incomplete parts below.
        if not isinstance(value, _TRANSPARENT_ITERTOOLS):
            try:
                return tuple(self._reduced(value, depth))
            except UncomparableValue:
                self._frames.note_unidentified(f"the node holds a {type(value).__name__} of itertools")
        # `count` shows its position only in its `repr`, and `repeat` in its length hint. -1 stands for no hint.
        is_counting = isinstance(value, itertools.count)
        number = repr(value) if is_counting else operator.length_hint(value, -1)
        return number, self.of(tuple(gc.get_referents(value)), depth)

    def _frame(self, owner: Any, depth: int) -> Any:
        """Return the key of a coroutine or generator, or None if it has finished.

        If a part of it has no key, record that instead of raising, and return None too.
        """
        self._frames.owners.append(owner)
        was_in_frame = self._is_in_frame
        self._is_in_frame = True
        try:
            state = read_frame(owner)
            if state is None:
                return None
            code = state.code
            # Discarding a generator or an awaitable has effects, even if the variable that holds it is never read.
            dead = [value for value in state.dead if _has_finalizer(value)]
            parts = (*state.live, *state.rest, *dead)
            # The first three items identify the code in every load of the protocol.
            return code.co_qualname, code.co_firstlineno, code.co_linetable, state.position, self.of(parts, depth)
        except (UnreadableFrame, UncomparableValue) as error:
            what = f"holds a {error.kind}" if isinstance(error, UncomparableValue) else str(error)
            self._frames.note_unidentified(f"{owner.__qualname__} {what}")
            return None
        finally:
            self._is_in_frame = was_in_frame

    def _wait(self, wait: Wait, depth: int) -> Iterator[Any]:
        """Yield the key parts of a pending wait, such as a call or a sleep, and of the task that awaits it."""
        self._frames.owners.append(wait)
        yield from (
            wait.method,
            wait.label,
            wait.nodes,
            wait.count,
            wait.timer,
            wait.is_awaited,
            (*wait.numbers.items(),),
        )
        yield self.of(tuple(sorted(wait.replies.items())), depth)
        if wait.method in ("until", "gather"):
            yield self.of((wait.futures, wait.predicate, wait.returns_exceptions), depth)
        if not wait.is_awaited:  # It has not begun, so its message and its duration still matter.
            yield self.of((wait.message, wait.seconds), depth)
        if wait.task is not None:
            yield self.of((wait.task.callback, wait.task.asker, wait.task.coroutine), depth)

    def _reduced(self, value: Any, depth: int) -> Iterator[Any]:
        """Yield the key parts of a value from its pickle reduction.

        This covers the standard library's containers, and classes that customize how they are copied.
        """
        try:
            parts = value.__reduce_ex__(4)
        except MemoryError:
            raise  # the search has exhausted the memory; this value is not at fault
        except Exception as error:  # any class inside the user's object may raise anything
            raise UncomparableValue(value, str(error)) from None
        if isinstance(parts, str):  # the name of a global object
            yield parts
            return
        # A reduction is (function, arguments), optionally followed by the state, list items and dictionary items.
        function, arguments, *optional_parts = parts
        self._visited.append(parts)  # keep visited objects alive, so that their ids are not reused
        yield getattr(function, "__qualname__", "")
        yield self.of(tuple(arguments), depth)
        for state in optional_parts[:1]:
            yield self.of(state, depth)
        for items in optional_parts[1:3]:  # two iterators, each of which may be None
            for item in items or ():
                self._visited.append(item)
                yield self.of(item, depth)


def _is_record(cls: type) -> bool:
    """Return whether the instances of ``cls`` are immutable and compared by value, like tuples."""
    parameters = vars(cls).get("__dataclass_params__")
    return issubclass(cls, tuple) or (parameters is not None and parameters.frozen and parameters.eq)


def _has_finalizer(value: Any) -> bool:
    """Return whether a value, or one of its items, is a coroutine, a generator or a wait."""
    items: Iterable[Any] = (value,)
    if type(value) is dict:
        items = value.values()
    elif type(value) in (list, tuple):
        items = value
    return any(type(item) in FRAME_OWNERS or type(item) is Wait for item in items)


_CONTAINERS: Final = (dict, list, set, frozenset, tuple, int, float, str, bytes)
"""The built-in types whose subclasses have content besides their attributes."""


@cache_by_class
def uses_default_pickling(cls: Any) -> bool:
    """Return whether ``cls`` uses the default pickling, overriding neither ``__reduce__`` nor ``__reduce_ex__``."""
    return _is_pickled_as(cls, object)


def _is_pickled_as(cls: type, base: type) -> bool:
    """Return whether ``cls`` inherits both ``__reduce__`` and ``__reduce_ex__`` from its ``base``."""
    return all(getattr(cls, name) is getattr(base, name) for name in ("__reduce_ex__", "__reduce__"))


@cache_by_class
def defines_slots(cls: type) -> bool:
    """Return whether ``cls`` or one of its bases stores attributes in ``__slots__``."""
    return any(vars(base).get("__slots__") for base in cls.__mro__)


def part_at_fault(holder: object, test: Callable[[Any], object]) -> tuple[str, object]:
    """Return the innermost part of ``holder`` that ``test`` refuses, after a path such as ".core.links['n2']"."""
    seen: set[int] = set()

    def find(path: str, value: object, depth: int) -> tuple[str, object] | None:
        if id(value) in seen:
            return None
        seen.add(id(value))
        faulty = [(step, part) for step, part in _parts_of(value) if _is_refused(part, test)]
        if not faulty or depth == PATH_PARTS_MAX:
            return path, value
        # A part that refers back to its owner is refused too, but leads to nothing new.
        return next(filter(None, (find(path + step, part, depth + 1) for step, part in faulty)), None)

    return find("", holder, 0) or ("", holder)


def _parts_of(value: object) -> list[tuple[str, object]]:
    if isinstance(value, dict):
        return [(f"[{key!r:.40}]", item) for key, item in value.items()]
    if isinstance(value, list | tuple | deque):
        return [(f"[{index}]", item) for index, item in enumerate(value)]
    if isinstance(value, types.MethodType):
        return [(".__self__", value.__self__)]
    if isinstance(value, types.FunctionType):
        return [(f".{name}", part) for name, part in inspect.getclosurevars(value).nonlocals.items()]
    return [(f".{name}", part) for name, part in own_attributes(value).items()]


def _is_refused(value: object, test: Callable[[Any], object]) -> bool:
    try:
        test(value)
    except UncomparableValue:
        return True
    return False
