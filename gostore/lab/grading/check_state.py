"""Detect checks that remember something from one run to the next, such as the answers to earlier seeds.

A run in a worker process can stand in for a run in the grader only if both start from the same state of the checks, and
the run leaves that state unchanged. The state is everything that the checks' functions can reach: global variables,
closures, default arguments, and the attributes of functions and classes. Files are not part of it.

The grader loads ``checks.py`` again for each submission, but resets neither files nor imported modules.
"""

from __future__ import annotations

import io
import random
import sys
from collections import ChainMap
from collections.abc import Collection, Sequence
from types import FunctionType
from typing import Any, ClassVar, Final

import cloudpickle

from gostore.check.custom_model import CustomModel
from gostore.common.usercode.endless_iterators import REDUCERS
from gostore.common.usercode.module_origin import is_own
from gostore.lab.checks import Check
from gostore.lab.class_under_test import ProtocolSubject
from gostore.protocol.class_loading import Program, prepared

_CLASS_INTERNALS: Final = (
    "__dict__", "__weakref__", "__slotnames__", "_abc_impl", "__annotate_func__", "__annotations_cache__",
)  # fmt: skip
"""Attributes that Python keeps in a class for itself. It adds some when it first pickles an instance or reads the
class's annotations.
"""


class CheckStateSnapshot:
    """A snapshot of all variables that a lab's check functions can reach, to detect whether a run changes them.

    Raises any error of ``pickle`` if that state cannot be serialized.
    """

    def __init__(self, checks: Sequence[Check], subject: ProtocolSubject) -> None:
        self._checks = checks
        self._subject = subject
        self._attributes = set(vars(ProtocolSubject(subject.source)))
        self._state = _serialize(checks)

    def is_current(self) -> bool:
        """Return whether the lab's checks still match this snapshot, and have stored nothing on the submission."""
        try:
            return vars(self._subject).keys() == self._attributes and _serialize(self._checks) == self._state
        except Exception:  # the checks now hold a value that they did not hold before
            return False


def has_imported_own_module(earlier: Collection[str]) -> bool:
    """Return whether a module of the user's, other than those in ``earlier``, is imported.

    No snapshot includes the state of such a module.
    """
    return any(is_own(name) for name in list(sys.modules) if name not in earlier)


def pickle_for_worker(checks: Sequence[Check]) -> bytes:
    """Serialize the checks for a worker process. Raises any error of ``pickle``."""
    out = io.BytesIO()
    _WorkerPickler(out).dump(checks)
    return out.getvalue()


class _Pickler(cloudpickle.Pickler):  # type: ignore[misc]
    """Also handles the counters and cycles in a lab's global variables."""

    dispatch_table: ClassVar = ChainMap(REDUCERS, cloudpickle.Pickler.dispatch_table)


class _WorkerPickler(_Pickler):
    """Sends a lab's own protocol class unloaded, and lets the worker load and validate it again.

    A loaded class refers to its step counter, which is an object of ``itertools``. Python 3.14 cannot pickle those.
    """

    def __init__(self, file: io.BytesIO) -> None:
        super().__init__(file)
        self._unloaded: list[Program] = []

    def reducer_override(self, value: Any) -> Any:
        if not isinstance(value, Program) or value in self._unloaded:
            return super().reducer_override(value)
        copy = value.with_source(value.source)
        self._unloaded.append(copy)
        return prepared, (copy,)


def _serialize(checks: Sequence[Check]) -> bytes:
    out = io.BytesIO()
    _StatePickler(out).dump((checks, random.getstate()))
    return out.getvalue()


class _StatePickler(_Pickler):
    """Serializes checks for comparison only.

    cloudpickle adds the submodules that are imported at the time to each function, so its own output changes whenever
    a check makes GoStore load another part.
    """

    def reducer_override(self, value: Any) -> Any:
        if isinstance(value, CustomModel):  # its tables only cache what the user's model computes
            return str, (value.name,), [value.user_model]
        if isinstance(value, Program):  # its tables only cache what is compiled from its source
            return str, (value.source.source,)
        if isinstance(value, type) and value.__module__ not in sys.modules:
            attributes = [item for item in vars(value).items() if item[0] not in _CLASS_INTERNALS]
            return str, (value.__qualname__,), [value.__bases__, attributes]
        if not isinstance(value, FunctionType) or (value.__module__ in sys.modules and "<" not in value.__qualname__):
            return super().reducer_override(value)
        state = [value.__defaults__, value.__kwdefaults__, value.__closure__, vars(value)]
        if value.__module__ not in sys.modules:  # a file of the lab
            state += [item for item in value.__globals__.items() if item[0] != "__builtins__"]
        return str, (value.__qualname__,), state
