"""Axis labels and units derived from a sweep's column names, and tests for numeric and proportion columns."""

from __future__ import annotations

import math
import re
import sys
from typing import Any, Final

from gostore.common.user_arguments import from_numpy_scalar

NODE_FAILURES: Final = "node_failures"
"""Name of the column that describes failed nodes, which a sweep adds if ``allow_failures=True``."""

RUN_WARNINGS: Final = "run_warnings"
"""Name of the column with a line for each warning and notice of a run, which a sweep adds if there are any."""

REUSED_FROM: Final = "reused_from"
"""Name of the column that a sweep adds if it has reused the rows of other releases. It is empty for the other rows."""

RESERVED: Final = ("error", "token", "source", "version", "cpu_s")
"""Names of the columns that every sweep table has in addition to ``seed``. Settings and results cannot use them."""

UNITS: Final = {
    "ns": "ns", "us": "µs", "ms": "ms", "s": "s", "min": "min", "h": "h", "percent": "%",
    "bytes": "bytes", "kb": "kB", "mb": "MB", "gb": "GB", "kib": "KiB", "mib": "MiB", "gib": "GiB",
}  # fmt: skip
"""Maps the suffix of a column name (``ms`` in ``latency_ms``) to the unit shown in labels."""

_ROLE_LABEL: Final = re.compile(r"<role\((?P<cls>\w+)(?:, (?P<arguments>.*))?\)>")
_CLASS_LABEL: Final = re.compile(r"<(?:.*<locals>\.)?(?P<name>[A-Z][\w.]*)>")


def _split(column: str) -> tuple[str, str]:
    """Split a column name into readable words and its unit, which is empty if the name has no unit suffix."""
    words, _, last = column.rpartition("_")
    if not words or last not in UNITS or words.endswith("_per"):
        return column.replace("_", " "), ""
    return words.replace("_", " "), UNITS[last]


def label_of(column: str) -> str:
    """Return the axis label for a column name: ``latency_ms`` becomes "latency (ms)"."""
    words, unit = _split(column)
    return f"{words} ({unit})" if unit else words


def setting_of(column: str, value: Any) -> str:
    """Return the legend label for a setting and its value: ``delay_ms`` and 5 become "delay = 5 ms"."""
    words, unit = _split(column)
    return f"{words} = {name_of(value)}" + (f" {unit}" if unit else "")


def is_missing(value: Any) -> bool:
    """Return whether a table cell is None, NaN, ``pandas.NA`` or ``pandas.NaT``."""
    if isinstance(value, float):
        return math.isnan(value)
    pandas = sys.modules.get("pandas")  # its missing values exist only once it is imported
    return value is None or (pandas is not None and (value is pandas.NA or value is pandas.NaT))


def canonical(value: Any) -> Any:
    """Return the hashable value by which a table cell is grouped.

    Every missing value becomes None, and a list, set or dictionary becomes its text. A fraction is rounded to the 15
    digits that a float holds reliably, so that 0.1 + 0.2 and 0.3 are the same setting.
    """
    if type(value) in (str, int):
        return value
    value = from_numpy_scalar(value)
    if is_missing(value):
        return None
    if isinstance(value, float):
        return value if value.is_integer() else float(f"{value:.15g}")
    try:
        hash(value)
    except TypeError:
        return str(value.tolist() if hasattr(value, "tolist") else value)
    return value


def name_of(value: Any) -> str:
    """Format a setting's value as a string. NaN becomes "None", because pandas stores None as NaN among numbers.

    A table has ``<Raft>`` for a class and ``<role(Raft, q=2)>`` for a role. These become "Raft" and "Raft(q=2)".
    """
    text = str(canonical(value))
    if role := _ROLE_LABEL.fullmatch(text):
        return f"{role['cls']}({role['arguments']})" if role["arguments"] else role["cls"]
    if cls := _CLASS_LABEL.fullmatch(text):
        return cls["name"]
    return text


def with_named_default(labels: list[Any]) -> list[Any]:
    """Return the labels of a setting. Among classes, None becomes "default", because ``groupby`` drops None."""
    given = [str(label) for label in labels if label is not None]
    if given and all(_ROLE_LABEL.fullmatch(label) or _CLASS_LABEL.fullmatch(label) for label in given):
        return ["default" if label is None else label for label in labels]
    return labels


def is_finite_number(value: Any) -> bool:
    """Return whether a canonical value can be a position on a numeric axis."""
    return type(value) in (int, float) and abs(value) <= sys.float_info.max


def is_number(values: Any) -> bool:
    """Return whether a column contains only finite numbers, so that it can be plotted on a numeric axis."""
    return str(values.dtype) != "category" and all(is_finite_number(canonical(each)) for each in values.tolist())


def is_proportion(column: str, values: Any) -> bool:
    """Return whether a column holds proportions: booleans, or unitless numbers from 0 to 1 that are not all equal."""
    if values.dtype.kind == "b":
        return True
    return not _split(column)[1] and values.min() >= 0 and values.max() <= 1 and values.nunique() > 1
