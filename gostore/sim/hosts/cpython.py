"""Changes to CPython's objects that Python code cannot make. Each is checked before it is made, and can be undone.

Replacing ``time.time`` under its name misses every closure, default argument and C extension that holds the function.
:func:`redirection` therefore changes the function object itself, which reaches all its holders at once.
"""

from __future__ import annotations

import ctypes
import functools
import gc
import sys
import threading
import weakref
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from types import BuiltinFunctionType, FunctionType, MethodType, ModuleType
from typing import Any, Final, NamedTuple

from gostore.common.errors import NotSupported

Function = Callable[..., Any]

_WORD: Final = ctypes.c_size_t
_METH_VARARGS_KEYWORDS: Final = 0x3
_METH_KEYWORDS: Final = 0x2
_METH_NOARGS: Final = 0x4
_METH_CLASS: Final = 0x10
_METH_FASTCALL: Final = 0x80
_IMMUTABLE_TYPE: Final = 1 << 8
_TP_FLAGS_WORD: Final = 19
_TP_ALLOC_WORD: Final = 36
_THREAD_STATE_WORDS_MAX: Final = 64
_ABSENT: Final = object()


class Patch(NamedTuple):
    """A reversible change. ``referents`` keeps the objects alive whose addresses it writes."""

    apply: Callable[[], None]
    undo: Callable[[], None]
    referents: object = None


def shared(patches: list[Patch]) -> Patch:
    """Combine patches into one that several threads may apply. It lasts until the last of them has undone it."""
    lock = threading.Lock()
    users = 0

    def count(change: int) -> None:
        nonlocal users
        with lock:
            if not users:
                for patch in patches:
                    patch.apply()
            users += change
            if not users:
                for patch in reversed(patches):
                    patch.undo()

    return Patch(functools.partial(count, 1), functools.partial(count, -1))


class _MethodDef(ctypes.Structure):
    _fields_ = (("name", _WORD), ("function", _WORD), ("flags", ctypes.c_int), ("doc", _WORD))


def _api(name: str, result: Any, *arguments: Any) -> Any:
    return ctypes.PYFUNCTYPE(result, *arguments)((name, ctypes.pythonapi))


_new_builtin: Final = _api("PyCFunction_NewEx", ctypes.py_object, _WORD, _WORD, _WORD)
_thread_state: Final = _api("PyThreadState_Get", _WORD)
_increase_references: Final = _api("Py_IncRef", None, _WORD)
_decrease_references: Final = _api("Py_DecRef", None, _WORD)
_allocate: Final = _api("PyType_GenericAlloc", _WORD, ctypes.py_object, ctypes.c_ssize_t)
_invalidate_caches: Final = _api("PyType_Modified", None, ctypes.py_object)


def _require(condition: bool, what: str) -> None:
    if not condition:
        raise NotSupported(
            f"simulated hosts do not know the layout of {what} in Python {sys.version}; use CPython 3.15"
        )


def _object_words(thing: object, count: int) -> Any:
    """Return the first words of an object after its header, as a writable array."""
    return (_WORD * count).from_address(id(thing) + object.__basicsize__)


def _fast_view(words: Any) -> memoryview:
    """Return a view of an array of words, whose items are several times faster to access."""
    return memoryview(words).cast("B").cast("P")


def _address(function: Any) -> int:
    return ctypes.cast(function, ctypes.c_void_p).value or 0


def _builtin_fields(function: Any) -> Any:
    """Return ``m_ml``, ``m_self``, ``m_module``, ``m_weakreflist`` and ``vectorcall`` of a built-in function."""
    _require(issubclass(type(function), BuiltinFunctionType), f"objects of the type {type(function).__name__}")
    fields = _object_words(function, 5)
    has_size = BuiltinFunctionType.__basicsize__ == object.__basicsize__ + ctypes.sizeof(fields)
    _require(has_size and fields[1] == id(function.__self__), "built-in functions")
    _require(fields[2] in (0, id(function.__module__)), "built-in functions")
    weak_references_offset = object.__basicsize__ + 3 * ctypes.sizeof(_WORD)
    _require(BuiltinFunctionType.__weakrefoffset__ == weak_references_offset, "built-in functions")
    # PyMethodDef is part of the stable ABI, so the name at its start identifies the first word. That leaves only the
    # last word for vectorcall.
    name = ctypes.c_char_p.from_address(fields[0]).value
    _require(name == function.__name__.encode(), "built-in functions")
    return fields


def unpatched(function: Function) -> Function:
    """Return a copy of a function, which a later :func:`redirection` of the function does not affect."""
    if isinstance(function, BuiltinFunctionType):
        builtin: Function = _new_builtin(*_builtin_fields(function)[:3])
        return builtin
    if isinstance(function, MethodType):
        return MethodType(function.__func__, function.__self__)
    copy = FunctionType(function.__code__, function.__globals__, None, function.__defaults__, function.__closure__)
    copy.__kwdefaults__ = function.__kwdefaults__
    return copy


def can_redirect(function: object) -> bool:
    """Return whether :func:`redirection` accepts this object. A mock would deceive ``isinstance``."""
    if type(function) is FunctionType:
        return function.__closure__ is None
    return issubclass(type(function), BuiltinFunctionType | MethodType)


def redirection(function: Function, target: Function) -> Patch:
    """Return the patch that makes every call of ``function`` a call of ``target``."""
    if isinstance(function, BuiltinFunctionType):
        return _builtin_redirection(function, target)
    if isinstance(function, MethodType):
        return _method_redirection(function, target)
    code = function.__code__
    defaults = function.__kwdefaults__

    def apply() -> None:
        function.__kwdefaults__ = {**(defaults or {}), "_redirected_to": target}
        function.__code__ = _trampoline.__code__

    def undo() -> None:
        function.__code__ = code
        function.__kwdefaults__ = defaults

    return Patch(apply, undo)


def _trampoline(*args: Any, _redirected_to: Function, **options: Any) -> Any:
    return _redirected_to(*args, **options)


def _builtin_redirection(function: Function, target: Function) -> Patch:
    # The C function becomes PyObject_Call(self, args, kwargs), and its self a callable. That is a module, so that the
    # function keeps its name and can still be pickled.
    fields = _builtin_fields(function)
    old = _MethodDef.from_address(fields[0])
    new = _MethodDef(old.name, _address(ctypes.pythonapi.PyObject_Call), _METH_VARARGS_KEYWORDS, old.doc)
    callee = type("Redirection", (ModuleType,), {"__call__": staticmethod(target)})(function.__name__)

    words = _fast_view(fields)

    def write(definition: int, owner: int, vectorcall: int) -> None:
        # No other thread can see a mixture of old and new words: CPython switches threads only at calls and jumps.
        # The three stores stay in one statement, so that a line tracer cannot run between them either.
        words[0], words[1], words[4] = definition, owner, vectorcall

    apply = functools.partial(write, ctypes.addressof(new), id(callee), 0)
    return Patch(apply, functools.partial(write, fields[0], fields[1], fields[4]), (function, new, callee))


def _method_redirection(method: MethodType, target: Function) -> Patch:
    fields = _object_words(method, 1)
    _require(type(method) is MethodType and fields[0] == id(method.__func__), "methods")

    @functools.wraps(method.__func__)
    def call(_: object, /, *args: Any, **options: Any) -> Any:
        return target(*args, **options)

    write = functools.partial(fields.__setitem__, 0)
    return Patch(functools.partial(write, id(call)), functools.partial(write, fields[0]), (method, call))


def class_method_redirection(method: Any, target: Function, on_error: Callable[[BaseException], None]) -> Patch:
    """Return the patch that makes every bound copy of a class method in C, like ``datetime.now``, call ``target``.

    No exception can leave a ctypes callback, so ``on_error`` gets it, and the caller a ``SystemError``.
    """
    definition = _MethodDef.from_address(_builtin_fields(method)[0])
    # With any other calling convention, the callback would misread its arguments.
    convention = definition.flags & ~_METH_CLASS
    _require(convention in (_METH_NOARGS, _METH_FASTCALL | _METH_KEYWORDS), f"the arguments of {method.__name__}")

    def call(cls: type, values: Any, count: int = 0, keywords: int = 0) -> int:
        try:
            names = ctypes.cast(keywords, ctypes.py_object).value if keywords else ()
            options = {name: values[index] for index, name in enumerate(names, count)}
            result = target(cls, *[values[index] for index in range(count)], **options)
        except BaseException as error:
            on_error(error)
            return 0
        _increase_references(id(result))
        return id(result)

    parameters: list[Any] = [ctypes.py_object, ctypes.POINTER(ctypes.py_object)]
    if definition.flags & _METH_FASTCALL:
        parameters += [ctypes.c_ssize_t, _WORD]
    callback = ctypes.PYFUNCTYPE(_WORD, *parameters)(call)
    address = _address(callback)
    saved: list[int] = []

    def apply() -> None:
        saved.append(definition.function)  # time-machine changes the same pointer while it travels.
        definition.function = address

    return Patch(apply, lambda: setattr(definition, "function", saved.pop()), callback)


def assignment(owner: Any, name: str, value: object) -> Patch:
    """Return the patch that sets an attribute, also of a class that is written in C."""
    saved: list[object] = []

    def apply() -> None:
        saved.append(vars(owner).get(name, _ABSENT))
        _assign(owner, name, value)

    return Patch(apply, lambda: _assign(owner, name, saved.pop()))


def is_mutable_class(cls: type) -> bool:
    return not cls.__flags__ & _IMMUTABLE_TYPE


def _assign(owner: Any, name: str, value: object) -> None:
    if isinstance(owner, type) and not is_mutable_class(owner):
        flags = ctypes.c_ulong.from_address(id(owner) + object.__basicsize__ + _TP_FLAGS_WORD * ctypes.sizeof(_WORD))
        _require(flags.value == owner.__flags__, "classes")
        flags.value &= ~_IMMUTABLE_TYPE
        try:
            _assign(owner, name, value)
        finally:
            flags.value |= _IMMUTABLE_TYPE
    elif value is _ABSENT:
        delattr(owner, name)
    else:
        setattr(owner, name, value)


class AllocationHook:
    """Calls ``on_new(cls, address)`` for each new instance of the added classes, while it is enabled.

    It replaces the classes' ``tp_alloc``. Unlike a ``__new__`` or an ``__init__``, that changes no signature, and also
    sees the instances that ``copy`` and ``pickle`` make. ``on_error`` gets an exception of ``on_new``.
    """

    def __init__(self, on_new: Callable[[type, int], None], on_error: Callable[[BaseException], None]) -> None:
        def allocate(cls: type, items: int) -> int:
            address: int = _allocate(ctypes.py_object(cls), items)
            try:
                on_new(cls, address)
            except BaseException as error:
                # After an exception, ctypes would return an undefined address. At the recursion limit, even the
                # report can raise one.
                with suppress(BaseException):
                    on_error(error)
            return address

        self._callback = ctypes.PYFUNCTYPE(_WORD, ctypes.py_object, ctypes.c_ssize_t)(allocate)
        self._default = _address(ctypes.pythonapi.PyType_GenericAlloc)
        self._allocator = self._default
        self._classes: weakref.WeakValueDictionary[int, type] = weakref.WeakValueDictionary()
        _require(self._slot(AllocationHook).value == self._default, "classes")

    @staticmethod
    def _slot(kind: type) -> ctypes.c_size_t:
        return _WORD.from_address(id(kind) + object.__basicsize__ + _TP_ALLOC_WORD * ctypes.sizeof(_WORD))

    def add(self, cls: type) -> None:
        """Observe a class, unless it is written in C and has an allocator of its own."""
        if id(cls) not in self._classes and self._slot(cls).value == self._default:
            self._classes[id(cls)] = cls
            self._update(cls)

    def _update(self, cls: type) -> None:
        self._slot(cls).value = self._allocator
        _invalidate_caches(ctypes.py_object(cls))  # From Python 3.13 on, a specialized call skips the slot.

    def _use(self, allocator: int) -> None:
        self._allocator = allocator
        for cls in list(self._classes.values()):
            self._update(cls)

    def enable(self) -> None:
        self._use(_address(self._callback))

    def disable(self) -> None:
        self._use(self._default)


@contextmanager
def thread_id_replaced(thing: object, old: int, new: int) -> Iterator[None]:
    """Change the field of a C object that holds the thread id ``old`` for a while, if there is exactly one."""
    count = (type(thing).__basicsize__ - object.__basicsize__) // ctypes.sizeof(ctypes.c_ulong)
    fields = (ctypes.c_ulong * count).from_address(id(thing) + object.__basicsize__)
    values = fields[:]
    if values.count(old) != 1:
        yield
        return
    fields[values.index(old)] = new
    try:
        yield
    finally:
        fields[values.index(old)] = old


@functools.cache
def _thread_local_offset() -> int:
    """Return the offset of the two words of a thread state through which ``threading.local`` finds values.

    They are a key object, and the sentinel that follows it.
    """
    probe = threading.local()
    keys = [key for table in gc.get_referents(probe) if isinstance(table, dict) for key in table]
    key_addresses = [id(key) for key in keys if type(key).__name__ == "_localdummy"]
    words = (_WORD * _THREAD_STATE_WORDS_MAX).from_address(_thread_state())
    index = next((index for index in range(len(words)) if words[index] in key_addresses), -1)
    _require(0 <= index < len(words) - 1 and words[index + 1] in _sentinel_addresses(probe), "threads")
    return index * ctypes.sizeof(_WORD)


def _sentinel_addresses(local: threading.local) -> list[int]:
    """Return the addresses of the sentinels of the threads that use ``local``, which has a set of weak references."""
    addresses: list[int] = []
    for table in gc.get_referents(local):
        if isinstance(table, set):
            addresses += [id(member()) for member in table if isinstance(member, weakref.ref)]
    return addresses


class ThreadLocalStorage:
    """One greenlet's values of all ``threading.local`` objects. Use it on the real thread that created it."""

    def __init__(self) -> None:
        self._words = _fast_view((_WORD * 2).from_address(_thread_state() + _thread_local_offset()))
        self._saved = [0, 0]

    def swap(self) -> None:
        """Exchange these values with those of the real thread."""
        words = self._words
        saved = self._saved
        for index, word in enumerate(saved):
            words[index], saved[index] = word, words[index]

    def free(self) -> None:
        """Drop the values, which must be swapped out."""
        while self._saved:
            _decrease_references(self._saved.pop())
