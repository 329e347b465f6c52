"""Keeps the finalizers of a host's objects from running anywhere but in the process that created them.

An object may be freed at any time, also after the simulation. A finalizer that removes the host's lock file would then
remove a real file.

While hosts run, every class that has a ``__del__`` reports its new instances. Those of a host are noted with their
process, and the class's ``__del__`` gets a wrapper that compares it with the running one. The wrapper stays, because
the instances may. :mod:`gostore.sim.hosts.generators` has the counterpart for the ``finally`` blocks of generators.
"""

from __future__ import annotations

import builtins
import functools
import gc
import itertools
import weakref
from collections.abc import Iterator
from typing import Any, Final

from gostore.sim.hosts.cpython import AllocationHook, Function, Patch, is_mutable_class, unpatched
from gostore.sim.hosts.process import HostProcess, Replacement, current_process, report_callback_error
from gostore.sim.machines import determinism_guard, finalizer_suppression

_build_class: Final = unpatched(builtins.__build_class__)
_register: Final[Function] = weakref.finalize.__init__

creators: Final[dict[int, weakref.ref[HostProcess]]] = {}
"""The process that created each object with a ``__del__``, by the object's id. Its finalization removes the entry."""

_wrappers: Final[weakref.WeakSet[Function]] = weakref.WeakSet()


def _is_running(creator: weakref.ref[HostProcess]) -> bool:
    process = creator()
    return process is not None and not process.dead and process is current_process()


def _confined(process: HostProcess, finalizer: Function) -> Function:
    """Return a version of ``finalizer`` that does nothing outside ``process``."""
    creator = weakref.ref(process)

    def finalize(*args: Any, **options: Any) -> Any:
        if not _is_running(creator):
            return None
        return finalizer(*args, **options)

    return finalize


def _confined_to_creator(finalizer: Any) -> Function:
    """Return a version of a ``__del__`` that finalizes a host's object only in its process, and others as before."""
    pop_creator = creators.pop  # The module's globals may be gone when the interpreter exits.

    @functools.wraps(finalizer)
    def finalize(thing: object) -> None:
        creator = pop_creator(id(thing), None)
        if creator is not None:
            # If the program has called __del__ itself, a second call would find no creator.
            finalizer_suppression.set_finalized(thing, True)
            if not _is_running(creator):
                return
        finalizer.__get__(thing, type(thing))()

    _wrappers.add(finalize)
    return finalize


def _wrap_finalizer(cls: type) -> None:
    definer = next(base for base in cls.__mro__ if "__del__" in vars(base))
    finalizer = vars(definer)["__del__"]
    if finalizer in _wrappers:
        return
    # A finalizer in C may call the subclass's methods, as that of a stream calls close().
    wrapped = definer if is_mutable_class(definer) else cls
    type.__setattr__(wrapped, "__del__", _confined_to_creator(finalizer))


def _note_creator(cls: type, address: int) -> None:
    process = current_process()
    if process is not None and process.files is not None:
        _wrap_finalizer(cls)
        creators[address] = weakref.ref(process)
    else:
        # An earlier object at this address has left its entry if it was freed without being finalized.
        creators.pop(address, None)


_hook: Final = AllocationHook(_note_creator, report_callback_error)


def _all_classes() -> list[type]:
    # Each class is taken from its main base only. That needs no id(), which is slow under the audit hook.
    classes: list[type] = [object]
    for base in classes:
        subclasses: list[type] = type.__subclasses__(base)
        if subclasses:
            classes += [cls for cls in subclasses if cls.__base__ is base]
    return classes


def _with_subclasses(classes: list[type]) -> list[type]:
    found: dict[int, type] = {}
    while classes:
        found.update(zip(map(id, classes), classes, strict=True))
        subclasses: Iterator[type] = itertools.chain.from_iterable(map(type.__subclasses__, classes))
        classes = [cls for cls in subclasses if id(cls) not in found]
    return list(found.values())


def _cover(cls: type) -> None:
    # The simulator's own files and tasks know whether their process has ended.
    is_simulators = str(vars(cls).get("__module__")).startswith("gostore.sim.")
    if is_mutable_class(cls) and not is_simulators:
        _hook.add(cls)


def cover_classes() -> None:
    """Observe the instances of every existing class that has a ``__del__``. This takes some milliseconds."""
    definers = [cls for cls in _all_classes() if "__del__" in cls.__dict__]
    for cls in _with_subclasses(definers):
        _cover(cls)


def _define_class(process: HostProcess, /, *args: Any, **options: Any) -> Any:
    cls = _build_class(*args, **options)
    if not isinstance(cls, type):
        return cls
    if process.files is not None and "__del__" in vars(cls):
        # This also holds in a copy of the class, such as dataclass(slots=True) makes.
        type.__setattr__(cls, "__del__", _confined(process, vars(cls)["__del__"]))
    elif any("__del__" in vars(base) for base in cls.__mro__):
        _cover(cls)
    return cls


def _finalize(process: HostProcess, handle: Any, thing: object, func: Function, /, *args: Any, **options: Any) -> None:
    with determinism_guard.suspended():
        if process.files is not None:
            func = _confined(process, func)
        _register(handle, thing, func, *args, **options)


def _collect(process: HostProcess, generation: int = 2) -> int:
    # The garbage may belong to anybody, and its amount does not follow from the seed.
    with determinism_guard.suspended():
        gc.collect(generation)
    return 0


def replacements() -> Iterator[Replacement | Patch]:
    yield Patch(_hook.enable, _hook.disable)
    yield Replacement(builtins, "__build_class__", _define_class)
    yield Replacement(weakref.finalize, "__init__", _finalize)
    yield Replacement(gc, "collect", _collect)
    yield Replacement(gc, "enable", lambda process: None)
