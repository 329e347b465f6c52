"""Extract the runs and their samples from a sweep's table, and count the data that a plot or comparison must omit.

A *run* is one call of the swept function. It has either one value or many *samples*, such as the latencies of all its
requests. Samples appear as a list in one row, or as separate rows after ``table.explode(...)``. The samples of one run
are correlated, so only runs count as independent observations.
"""

from __future__ import annotations

import json
import math
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from statistics import fmean
from typing import TYPE_CHECKING, Any, Final

from gostore.core.confidence_intervals import infer_trials
from gostore.core.errors import BadRequest
from gostore.experiments.sweeps.columns import is_proportion

if TYPE_CHECKING:
    import pandas as pd

SAMPLES: Final = "samples of the run"
"""Name of the column that :func:`runs_of` adds, with the list of each run's samples. A missing value is NaN."""

TIMED_OUT: Final = "Timeout: still running"
"""The prefix of the error text of a row that exceeded ``timeout_s``."""

NODE_FAILURES: Final = "node_failures"
"""Name of the column that describes failed nodes, which a sweep adds if ``allow_failures=True``."""


@dataclass(slots=True)
class OmittedRuns:
    """Counts of the runs and samples that a plot or comparison omits, with other caveats for its caption."""

    failed: int = 0
    timed_out: int = 0
    without: int = 0
    samples: int = 0
    """The number of missing samples in runs that have other, valid samples."""
    infinite: int = 0
    runs: int = 0
    """The number of runs that did not fail."""
    more: list[str] = field(default_factory=list)

    def words(self) -> list[str]:
        """Return caption phrases such as "2 failed" for the omitted data. The list is empty if there is no caveat."""
        without_value = f"{self.without} of {self.runs} runs without a value"
        counted = ((self.without, without_value), (self.samples, f"{self.samples:,} samples without a value"),
                   (self.infinite, f"{self.infinite} infinite"), (self.failed, f"{self.failed} failed"),
                   (self.timed_out, f"{self.timed_out} timed out"))  # fmt: skip
        return [text for count, text in counted if count] + self.more


def has_failed(table: pd.DataFrame) -> pd.Series[bool]:
    """Return whether the run in each row of a sweep's table failed.

    An error of NaN, as in a table read from a CSV file, counts as no error.
    """
    if "error" not in table.columns:
        return table.index.to_series().map(lambda _: False).astype(bool)
    return table["error"].notna() & (table["error"] != "")


def check_columns(table: pd.DataFrame, names: Iterable[str]) -> None:
    """Raise :class:`BadRequest`, listing the table's columns, if one of ``names`` is not a column."""
    for name in names:
        if name not in table.columns:
            raise BadRequest(f"the table has no column {name!r}; it has {', '.join(map(str, table.columns))}")


def runs_of(table: pd.DataFrame, value: str) -> tuple[pd.DataFrame, OmittedRuns]:
    """Return a table with one row per successful run, and the counts of the omitted data.

    The added column :data:`SAMPLES` holds each run's samples of the column ``value``.
    """
    failing = has_failed(table)
    errors = table.loc[failing, "error"].astype(str) if failing.any() else []
    timed_out = sum(error.startswith(TIMED_OUT) for error in errors)
    good = table[~failing]
    plain = good[value].dtype.kind in "iuf"
    samples = [[float(run_values)] if plain else _samples(run_values, value) for run_values in good[value].tolist()]
    runs = good.assign(**{SAMPLES: samples})
    names = _names_of_runs(good)
    if names is not None and names.duplicated().any():
        joined: dict[Any, list[float]] = {}
        for name, run_values in zip(names, samples, strict=True):
            joined.setdefault(name, []).extend(run_values)
        runs = runs[~names.duplicated().to_numpy()].assign(**{SAMPLES: list(joined.values())})
    omitted = OmittedRuns(len(errors) - timed_out, timed_out, runs=len(runs), more=_doubts(table, good))
    missing = [(sum(map(math.isnan, run_values)), len(run_values)) for run_values in runs[SAMPLES]]
    omitted.without = sum(count == size for count, size in missing)
    omitted.samples = sum(count for count, size in missing if count < size)
    omitted.infinite = sum(any(map(math.isinf, run_values)) for run_values in runs[SAMPLES])
    return runs, omitted


def _samples(value: Any, column: str) -> list[float]:
    """Flatten a table cell into a list of floats, with NaN for a missing value.

    Raises :class:`BadRequest` if the cell contains anything but numbers.
    """
    if isinstance(value, str) and value.startswith("["):  # a list that was read back from a CSV file
        try:
            value = json.loads(value.replace("None", "null").replace("nan", "NaN").replace("inf", "Infinity"))
        except ValueError:
            raise BadRequest(f"{column} = {value!r:.60}: expected numbers") from None
    if isinstance(value, list | tuple) or type(value).__name__ == "ndarray":
        return [number for each in value for number in _samples(each, column)]
    if value is None:
        return [math.nan]
    try:
        return [float(value)]
    except (TypeError, ValueError):
        raise BadRequest(f"{column} = {value!r:.60}: expected numbers") from None


def _names_of_runs(rows: pd.DataFrame) -> pd.Series[Any] | None:
    """Return a key for each row of a sweep's table that identifies its run, or None if every row is a separate run."""
    if "token" in rows.columns and rows["token"].notna().all():
        return rows["token"]
    if "seed" not in rows.columns:
        return None
    return rows[[*_before_seed(rows), "seed"]].astype(str).agg("\0".join, axis=1) if len(rows) else None


def _before_seed(table: pd.DataFrame) -> list[str]:
    names = [str(name) for name in table.columns]
    return [name for name in names[: names.index("seed")] if not name.startswith("Unnamed:")]  # skip a CSV file's index


def settings_of(table: pd.DataFrame) -> list[str]:
    """Return the names of the columns that hold a parameter sweep's settings, which precede ``seed``.

    A table not made by a sweep has none.
    """
    return _before_seed(table) if {"seed", "token"} <= {*table.columns} else []


def find_varying_settings(rows: pd.DataFrame, chosen: Sequence[str]) -> list[str]:
    """Return the swept settings that still vary when the ``chosen`` columns are fixed. Their runs must not be mixed."""
    varying = []
    for name in settings_of(rows):
        if name not in chosen:
            kinds = rows[[*chosen, name]].astype(str).drop_duplicates()
            if kinds.duplicated([*chosen]).any() if chosen else len(kinds) > 1:
                varying.append(name)
    return varying


def _doubts(table: pd.DataFrame, good: pd.DataFrame) -> list[str]:
    """Return further caveats for a caption: node failures, rows from different versions, and interruptions."""
    caveats = []
    if NODE_FAILURES in good.columns and (count := int((good[NODE_FAILURES].fillna("") != "").sum())):
        caveats.append(f"nodes failed in {count} runs")
    if "version" in good.columns and (versions := good["version"].nunique()) > 1:
        caveats.append(f"rows of {versions} versions")
    interruptions = table["interrupted"].dropna().unique() if "interrupted" in table.columns else []
    return caveats + [f"interrupted {interruption}" for interruption in interruptions if isinstance(interruption, str)]


def require_finite(values: Sequence[float], column: str, instead: str) -> Sequence[float]:
    """Return ``values``, or raise :class:`BadRequest` with the advice ``instead`` if any is infinite (no mean)."""
    if count := sum(map(math.isinf, values)):
        raise BadRequest(
            f"{column} is infinite in {count} of {len(values)} runs, and so is its mean. {instead}, or return None for "
            "a run without a value"
        )
    return values


def drop_missing(samples: Iterable[float]) -> list[float]:
    """Return the samples that are not missing (NaN)."""
    return [sample for sample in samples if not math.isnan(sample)]


def values_of(runs: Iterable[Sequence[float]], measure: Callable[[Sequence[float]], float]) -> list[float]:
    """Return one value for each run of a sweep: its only measurement, or ``measure`` of its measurements.

    Runs without any measurement are skipped.
    """
    valid_runs = [samples for each in runs if (samples := drop_missing(each))]
    return [samples[0] if len(samples) == 1 else measure(samples) for samples in valid_runs]


def count_proportion_trials(column: str, rows: pd.DataFrame) -> int:
    """Infer how many yes/no trials, at least, lie behind each run's value in a column of proportions.

    Returns 0 if the column does not hold proportions.
    """
    import pandas

    raw = rows[column].dropna()
    values = pandas.Series(values_of(rows[SAMPLES], fmean), dtype=float)
    truths = not raw.empty and all(type(value).__name__ in ("bool", "bool_") for value in raw)
    return infer_trials(values) if truths or (len(values) and is_proportion(column, values)) else 0


def hashable(value: Any) -> Any:
    """Return a hashable form of a setting for grouping: lists and dictionaries become strings."""
    return str(value) if isinstance(value, list | dict) else value
