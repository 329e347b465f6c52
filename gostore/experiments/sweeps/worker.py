"""The worker side of a sweep: computes rows in a process of :mod:`gostore.system.process_pool`.

The function's printed output is captured. If the row fails, the end of that output is added to its error.
"""

from __future__ import annotations

import io
import math
import os
import pickle
import random
import sys
import time
import traceback
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Final

from gostore.core.errors import BadRequest
from gostore.protocol.value_walk import is_deeper
from gostore.system.files.input_limits import DEPTH_MAX, SHALLOWER, deep_values
from gostore.usercode.capture.pickled_function import PickledFunction
from gostore.usercode.runtime.error_reports import collecting

PRINTED_MAX: Final = 2_000
"""Number of characters from the end of a function's printed output that are included in a failed row's error."""

FAILURES_MAX: Final = 3
"""Maximum number of node failures caused by user code that one row lists."""

Outcome = dict[str, Any]
"""The result of computing one row, with the keys ``values`` (a dictionary), ``error`` (empty on success) and ``cpu_s``.

The optional key ``failures`` describes the nodes of the row's clusters that stopped because of an error in user code.
"""


@dataclass(frozen=True, slots=True)
class Job:
    """One row of a sweep to compute: its index ``number``, its ``settings`` (pickled by value) and its ``seed``."""

    number: int
    settings: bytes
    seed: int


def load_job_runner(parcel: PickledFunction) -> Callable[[Job], Outcome]:
    """Load the pickled sweep function, and return a callable that computes one :class:`Job` with it.

    Raises :class:`BadRequest` if the function cannot be loaded in this process.
    """
    try:
        function = parcel.open()
    except Exception as error:
        raise BadRequest(f"the function cannot be loaded in another process: {type(error).__name__}: {error}") from None
    return lambda job: compute(function, pickle.loads(job.settings), job.seed)  # noqa: S301 - from our own parent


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
    with collecting() as failures:
        try:
            values = to_json_row(function(seed=seed, **settings))
        except BaseException as raised:
            # Catch SystemExit too: if the function exited the process, the following rows would be lost.
            error = describe(raised)
            if printed.text.strip():
                error += f"\nprinted: {printed.text.strip()}"
        finally:
            sys.stdout, sys.stderr = before
    outcome = {"values": values, "error": error, "cpu_s": round(time.process_time() - begin, 6)}
    return outcome | ({"failures": _shortened(failures)} if failures else {})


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
    if is_deeper(result.values() if isinstance(result, dict) else [result], DEPTH_MAX):
        raise TypeError(f"the result: expected {SHALLOWER}")
    if not isinstance(result, dict):
        return {"value": to_json_value(result, "the result")}
    for name in result:
        if not isinstance(name, str):
            raise TypeError(f"the result has the key {name!r}; columns need names (str)")
    return {name: to_json_value(value, name) for name, value in result.items()}


def to_json_value(value: Any, where: str) -> Any:
    """Convert a value to JSON-serializable types, including NumPy numbers and arrays.

    Raises ``TypeError``, which names the value as ``where``, if that is impossible.
    """
    if isinstance(value, bool | int | str | type(None)):
        return value
    if isinstance(value, float):
        return float(value) if math.isfinite(value) else value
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
