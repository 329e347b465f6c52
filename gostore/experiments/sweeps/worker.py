"""The worker side of a sweep: computes rows in a process of :mod:`gostore.common.system.process_pool`.

The function's printed output is captured. If the row fails, the end of that output is added to its error. Warnings
and notices are kept with the row.
"""

from __future__ import annotations

import copy
import dataclasses
import gc
import inspect
import io
import math
import os
import random
import sys
import time
import traceback
import warnings
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from types import SimpleNamespace
from typing import Any, Final

from gostore.common.default_seed import check_row, seed_of_row
from gostore.common.errors import BadRequest, GoStoreError
from gostore.common.exception_groups import leaves_of, main_error
from gostore.common.system.files.input_limits import DEPTH_MAX, SHALLOWER, deep_values
from gostore.common.system.notices import each_notice_once
from gostore.common.usercode.capture.module_objects import open_with_modules
from gostore.common.usercode.capture.pickled_function import PickledFunction
from gostore.common.usercode.capture.value_identity import LiveState, find_definition
from gostore.common.usercode.module_bundle import shipped_text
from gostore.common.usercode.module_origin import is_own
from gostore.common.usercode.runtime.error_reports import collecting
from gostore.experiments.sweeps.columns import is_missing
from gostore.experiments.sweeps.external_inputs import InputRecorder, Inputs, unknown
from gostore.protocol.value_walk import is_deeper

PRINTED_MAX: Final = 2_000
"""Number of characters from the end of a function's printed output that are included in a failed row's error."""

FAILURES_MAX: Final = 3
"""Maximum number of node failures caused by user code that one row lists."""

WARNINGS_MAX: Final = 10
"""Maximum number of different warnings and notices that one row keeps, each with up to ``PRINTED_MAX`` characters."""

NOTICE: Final = "Notice"
"""The category of a notice among the warnings of a row."""

GARBAGE_BYTES_MAX: Final = 64 << 20
"""The unpickled bytes after which a worker collects garbage. The copies of earlier rows are in reference cycles, and
Python schedules collections by the number of objects, not by their size."""

Outcome = dict[str, Any]
"""The result of computing one row, with the keys ``values`` (a dictionary), ``error`` (empty on success) and ``cpu_s``.

The optional key ``failures`` describes the nodes of the row's clusters that stopped because of an error in user code.
``inputs`` has what the row read from outside the program, and ``warnings`` the category and text of each warning.
"""


@dataclass(frozen=True, slots=True)
class Job:
    """One row of a sweep to compute. ``literals`` has all settings in order, with None for the pickled ``settings``."""

    number: int
    settings: bytes
    seed: int
    literals: Mapping[str, Any] = dataclasses.field(default_factory=dict)

    def load(self, parcel: PickledFunction) -> tuple[Callable[..., Any], dict[str, Any]]:
        """Return new copies of the function and of the row's settings."""
        function, values = parcel.load(self.settings)
        return function, {**copy.deepcopy(self.literals), **values}


class _JobRunner:
    """Computes each row from the same starting state, whichever rows this process has computed before.

    The function is unpickled for every row. The user's modules may be slow to import, so they are imported again only
    after a row has changed their variables.
    """

    def __init__(self, parcel: PickledFunction) -> None:
        self._parcel = parcel
        seed_everything(0)  # this imports NumPy, which is then not reported as a library that the function has loaded
        self._recorder = InputRecorder()
        self._garbage_bytes = 0
        self._folder = os.getcwd()
        self._seen_modules = set(sys.modules)
        self._own_modules: list[str] = []
        self._import_modules()

    def _import_modules(self) -> None:
        for name in self._own_modules:
            sys.modules.pop(name, None)
            self._seen_modules.discard(name)
        self._own_modules.clear()
        open_with_modules(self._parcel)
        self._record_new_modules()
        self._environment = dict(os.environ)
        self._import_inputs = self._recorder.take()
        self._initial_state = self._module_state()
        self._is_changed = False

    def __call__(self, job: Job) -> Outcome:
        if self._is_changed:
            self._import_modules()
        if self._garbage_bytes > GARBAGE_BYTES_MAX:
            gc.collect()
            self._garbage_bytes = 0
        self._garbage_bytes += len(self._parcel.function) + len(job.settings)
        outcome = compute(*job.load(self._parcel), job.seed)
        os.chdir(self._folder)
        if self._recorder.has_set_variable:
            os.environ.clear()
            os.environ.update(self._environment)
        self._is_changed = self._record_new_modules() or self._module_state() != self._initial_state
        return outcome | {"inputs": self._recorder.take() | self._import_inputs | outcome["inputs"]}

    def _record_new_modules(self) -> bool:
        """Return whether modules of the user's were imported. Those that were not sent along count as input files."""
        new = sys.modules.keys() - self._seen_modules
        self._seen_modules |= new
        own = sorted(filter(is_own, new))
        self._own_modules += own
        for name in own:
            if (file := getattr(sys.modules[name], "__file__", None)) and shipped_text(file) is None:
                self._recorder.add_path("file", file)
        return bool(own)

    def _module_state(self) -> object:
        state = LiveState([find_definition(*name) for name in self._parcel.imported])
        return object() if state.unknown else state.digest  # what cannot be hashed may have changed


def load_job_runner(parcel: PickledFunction) -> Callable[[Job], Outcome]:
    """Load the pickled sweep function, and return a callable that computes one :class:`Job` with it.

    Raises :class:`BadRequest` if the function cannot be loaded in this process.
    """
    try:
        return _JobRunner(parcel)
    except Exception as error:
        raise BadRequest(f"the function cannot be loaded in another process: {type(error).__name__}: {error}") from None


class OutputTail(io.TextIOBase):
    """A text stream that captures printed output and keeps only its last ``PRINTED_MAX`` characters."""

    def __init__(self) -> None:
        self.text = ""

    def writable(self) -> bool:
        return True

    def write(self, text: str) -> int:
        self.text = (self.text + text)[-PRINTED_MAX:]
        return len(text)


def seed_everything(seed: int) -> None:
    """Seed the global random number generators of Python and NumPy, for swept functions that use them."""
    random.seed(seed)
    try:
        import numpy  # import it now, because the function may be the first to use it
    except ImportError:
        return
    numpy.random.seed(seed % 2**32)


def compute(function: Callable[..., Any], settings: dict[str, Any], seed: int) -> Outcome:
    """Call the swept function for one row, and return its serializable values, or its error, as an outcome."""
    printed = OutputTail()
    before = sys.stdout, sys.stderr
    sys.stdout = sys.stderr = printed
    seed_everything(seed)
    begin = time.process_time()
    values: dict[str, Any] = {}
    error = ""
    inputs: Inputs = {}
    with (
        collecting() as failures,
        seed_of_row(seed),
        warnings.catch_warnings(record=True) as caught,
        each_notice_once() as notices,
    ):
        try:
            result = finish(function(seed=seed, **settings))
            check_row()
            values = to_json_row(result)
        except BaseException as raised:
            # Catch SystemExit too: if the function exited the process, the following rows would be lost.
            error = describe(main_error(raised))
            for leaf in leaves_of(raised):
                if isinstance(leaf, OSError | ImportError | MemoryError) and not isinstance(leaf, GoStoreError):
                    inputs = unknown(f"the cause of their {type(leaf).__name__} may be gone")
            if printed.text.strip():
                error += f"\nprinted: {printed.text.strip()}"
        finally:
            sys.stdout, sys.stderr = before
    outcome = {"values": values, "error": error, "cpu_s": round(time.process_time() - begin, 6), "inputs": inputs}
    doubts = [(each.category.__name__, str(each.message)) for each in caught] + [(NOTICE, text) for text in notices]
    if kept := list(dict.fromkeys(doubts))[:WARNINGS_MAX]:
        outcome["warnings"] = [[category, " ".join(text[:PRINTED_MAX].splitlines())] for category, text in kept]
    return outcome | ({"failures": _shortened(failures)} if failures else {})


def finish(result: Any) -> Any:
    """Return the result of a call, after running it on a new event loop if the function was ``async``."""
    if not inspect.iscoroutine(result):
        return result
    import asyncio  # it would slow the start of every worker

    return asyncio.run(result)


def _shortened(failures: list[str]) -> str:
    more = len(failures) - FAILURES_MAX
    return "\n".join(failures[:FAILURES_MAX]) + (f"\nand {more:,} more" if more > 0 else "")


def describe(error: BaseException) -> str:
    """Format an exception with the innermost line of user code in its traceback."""
    frames = [frame for frame in traceback.extract_tb(error.__traceback__) if frame.filename != __file__]
    user_frames = [frame for frame in frames if f"{os.sep}gostore{os.sep}" not in frame.filename] or frames
    where = f" (line {user_frames[-1].lineno} of {user_frames[-1].name}: {user_frames[-1].line})" if user_frames else ""
    return f"{type(error).__name__}: {error}{where}"


@deep_values
def to_json_row(result: Any) -> dict[str, Any]:
    """Convert a swept function's result to a dictionary of JSON-serializable column values.

    A single value becomes the column ``value``, and None gives no columns. Raises ``TypeError`` for unsupported values.
    """
    if result is None:
        return {}
    result = _with_names(result)
    if is_deeper(result.values() if isinstance(result, dict) else [result], DEPTH_MAX):
        raise TypeError(f"the result: expected {SHALLOWER}")
    if not isinstance(result, dict):
        return {"value": to_json_value(result, "the result")}
    for name in result:
        if not isinstance(name, str):
            raise TypeError(f"the result has the key {name!r}; columns need names (str)")
    return {name: to_json_value(value, name) for name, value in result.items()}


def _with_names(value: Any) -> Any:
    """Return a value whose parts have names as a dictionary, so that they are not taken for samples of one quantity."""
    if isinstance(value, tuple) and hasattr(value, "_fields"):
        return dict(zip(value._fields, value, strict=True))
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    if isinstance(value, SimpleNamespace):
        return vars(value)
    if isinstance(value, Mapping):
        return dict(value)
    if names := getattr(getattr(value, "dtype", None), "names", None):  # a structured array
        return {name: value[name] for name in names}
    pandas = sys.modules.get("pandas")
    if pandas is None:
        return value
    if isinstance(value, pandas.DataFrame):
        has_labels = any(value.index.names) or value.index.dtype.kind != "i"
        table = value.reset_index(drop=not has_labels)
        if not table.columns.is_unique:
            raise TypeError("two columns of the returned DataFrame have the same name; rename one")
        return {name: column.tolist() for name, column in table.items()}
    if isinstance(value, pandas.Series) and value.index.inferred_type == "string" and value.index.is_unique:
        return dict(value.items())
    return value


def to_json_value(value: Any, where: str) -> Any:
    """Convert a value to JSON-serializable types, including NumPy numbers and arrays.

    Raises ``TypeError``, which names the value as ``where``, if that is impossible.
    """
    if isinstance(value, bool | int | str | type(None)):
        return value
    if isinstance(value, float):
        return float(value) if math.isfinite(value) else value
    value = _with_names(value)
    if is_missing(value):
        return None
    if isinstance(value, list | tuple):
        return [to_json_value(item, where) for item in value]
    if isinstance(value, dict) and all(isinstance(key, str) for key in value):
        return {key: to_json_value(item, f"{where}.{key}") for key, item in value.items()}
    convert = getattr(value, "tolist", None)  # NumPy's numbers and arrays
    if convert is not None:
        return to_json_value(convert(), where)
    raise TypeError(
        f"{where} = {value!r:.100} is a {type(value).__name__}; return numbers, strings, booleans, None, "
        "or lists and dictionaries of them"
    )
