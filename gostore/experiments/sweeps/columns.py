"""Axis labels and units derived from a sweep's column names, and tests for numeric and proportion columns."""

from __future__ import annotations

import math
from typing import Any, Final

UNITS: Final = {
    "ns": "ns", "us": "µs", "ms": "ms", "s": "s", "min": "min", "h": "h", "percent": "%",
    "bytes": "bytes", "kb": "kB", "mb": "MB", "gb": "GB", "kib": "KiB", "mib": "MiB", "gib": "GiB",
}  # fmt: skip
"""Maps the suffix of a column name (``ms`` in ``latency_ms``) to the unit shown in labels."""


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


def name_of(value: Any) -> str:
    """Format a setting's value as a string. NaN becomes "None", because pandas stores None as NaN among numbers."""
    return "None" if value is None or (isinstance(value, float) and math.isnan(value)) else str(value)


def is_number(values: Any) -> bool:
    """Return whether a column contains only finite numbers, so that it can be plotted on a numeric axis."""
    return values.dtype.kind in "iuf" and bool(values.map(math.isfinite).all())


def is_proportion(column: str, values: Any) -> bool:
    """Return whether a column holds proportions: booleans, or unitless numbers from 0 to 1 that are not all equal."""
    if values.dtype.kind == "b":
        return True
    return not _split(column)[1] and values.min() >= 0 and values.max() <= 1 and values.nunique() > 1
