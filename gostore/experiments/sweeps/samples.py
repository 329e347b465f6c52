"""Extract the runs and their samples from a sweep's table, and count the data that a plot or comparison must omit.

A *run* is one call of the swept function. It has either one value or many *samples*, such as the latencies of all its
requests. Samples appear as a list in one row, or as separate rows after ``table.explode(...)``. The samples of one run
are correlated, so only runs count as independent observations.

A *point* is one combination of the columns that a plot or comparison distinguishes. After ``melt`` or ``concat``, one
run has rows at several points, so rows are joined only within a point.
"""

from __future__ import annotations

import contextlib
import json
import math
import textwrap
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from statistics import fmean
from typing import TYPE_CHECKING, Any, Final

from gostore.common.errors import BadRequest, GoStoreError
from gostore.common.plural import plural
from gostore.experiments.sweeps.columns import (
    NODE_FAILURES,
    RESERVED,
    REUSED_FROM,
    RUN_WARNINGS,
    is_missing,
    is_proportion,
)
from gostore.experiments.sweeps.run import PREFIX, parse_token
from gostore.experiments.sweeps.tables import keys_of, row_keys

if TYPE_CHECKING:
    import pandas as pd

SAMPLES: Final = "samples of the run"
"""Name of the column that :func:`runs_of` adds, with the list of each run's samples. A missing value is NaN."""

WARNING_WIDTH: Final = 160
"""The number of characters of a warning that a caption quotes."""

TIMED_OUT: Final = "Timeout: still running"
"""The prefix of the error text of a row that exceeded ``timeout_s``. Saved tables have no column for this."""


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
    interruptions: list[str] = field(default_factory=list)
    """Those caveats of ``more`` that say where the sweep was interrupted."""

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
    return (table["error"].notna() & (table["error"] != "")).astype(bool)


def describe_total_failure(table: pd.DataFrame) -> list[str]:
    """Return a phrase with the most frequent error if all runs in a sweep's table have failed, and else none."""
    if table.empty or not has_failed(table).all():
        return []
    errors = table["error"].astype(str).value_counts()
    return [f"all runs have failed, {'with' if len(errors) == 1 else 'most often with'} {errors.index[0]}"]


def check_columns(table: pd.DataFrame, names: Iterable[str]) -> None:
    """Raise :class:`BadRequest`, listing the table's columns, if one of ``names`` is not a column."""
    for name in names:
        if name not in table.columns:
            reason = f"the table has no column {name!r}; it has {', '.join(map(str, table.columns))}"
            raise BadRequest("; ".join([*describe_total_failure(table), reason]))


def runs_of(table: pd.DataFrame, value: str, point: Sequence[str] = ()) -> tuple[pd.DataFrame, OmittedRuns]:
    """Return a table with one row per successful run and point, and the counts of the omitted data.

    Rows that differ in a column of ``point`` stay apart. The added column :data:`SAMPLES` holds each run's samples of
    the column ``value``.
    """
    failing = has_failed(table).to_numpy()
    errors = _errors(table[failing], value, point)
    timed_out = sum(error.startswith(TIMED_OUT) for error in errors)
    good = table[~failing]
    names = _names_of_runs(good, value, point)
    joined: dict[Any, tuple[int, list[float]]] = {}
    for number, (name, cell) in enumerate(zip(names, good[value].tolist(), strict=True)):
        joined.setdefault(name, (number, []))[1].extend(_samples(cell, value))
    runs = good.iloc[[first for first, _ in joined.values()]]
    runs = runs.assign(**{SAMPLES: [samples for _, samples in joined.values()]})
    interruptions = _interruptions(table)
    caveats = _doubts(good) + interruptions + (_mixed_labels(good, names, value) if len(runs) < len(good) else [])
    omitted = OmittedRuns(len(errors) - timed_out, timed_out, runs=len(runs), more=caveats, interruptions=interruptions)
    missing = [(sum(map(math.isnan, run_values)), len(run_values)) for run_values in runs[SAMPLES]]
    omitted.without = sum(count == size for count, size in missing)
    omitted.samples = sum(count for count, size in missing if count < size)
    omitted.infinite = sum(any(map(math.isinf, run_values)) for run_values in runs[SAMPLES])
    return runs, omitted


def _samples(value: Any, column: str) -> list[float]:
    """Flatten a table cell into a list of floats, with NaN for a missing value.

    Raises :class:`BadRequest` if the cell contains anything but numbers.
    """
    if type(value) is float:
        return [value]
    if isinstance(value, str) and value.startswith("["):  # a list that was read back from a CSV file
        try:
            value = json.loads(value.replace("None", "null").replace("nan", "NaN").replace("inf", "Infinity"))
        except ValueError:
            raise BadRequest(f"{column} = {value!r:.60}: expected numbers") from None
    if isinstance(value, list | tuple) or type(value).__name__ == "ndarray":
        return [number for each in value for number in _samples(each, column)]
    if is_missing(value):
        return [math.nan]
    try:
        return [float(value)]
    except TypeError, ValueError:
        raise BadRequest(f"{column} = {value!r:.60}: expected numbers") from None


def _errors(failed: pd.DataFrame, value: str, point: Sequence[str]) -> list[str]:
    """Return the error of each failed run once, however many rows the run has."""
    if failed.empty:
        return []
    names = _names_of_runs(failed, value, () if _token_columns(failed) else point)
    return list(dict(zip(names, map(str, failed["error"]), strict=True)).values())


def _names_of_runs(rows: pd.DataFrame, value: str, point: Sequence[str]) -> list[Any]:
    """Return a key for each row that identifies its run and point. A row without token and seed is a separate run."""
    tokens = _token_columns(rows)
    identity = [*tokens, *(["seed"] if "seed" in rows.columns else [])]
    settings = settings_of(rows) if tokens else columns_before_seed(rows)
    others = list(dict.fromkeys([*point, *(name for name in settings if name != value)]))
    unknown = (None,) * len(identity)
    keys = zip(row_keys(rows, identity), row_keys(rows, others), strict=True)
    return [number if key[0] == unknown else key for number, key in enumerate(keys)]


def _token_columns(table: pd.DataFrame) -> list[str]:
    """Return the columns with the tokens of runs: ``token``, or ``token_x`` and the like after a join."""
    return [
        name
        for name in table.columns
        if name == "token"
        or (
            str(name).startswith("token") and any(str(cell).startswith(PREFIX) for cell in table[name].dropna().head(1))
        )
    ]


def columns_before_seed(table: pd.DataFrame) -> list[str]:
    """Return the columns that precede ``seed``, except a CSV file's index."""
    names = list(table.columns)
    before = names[: names.index("seed")] if "seed" in names else []
    return [name for name in before if isinstance(name, str) and not name.startswith("Unnamed:")]


def settings_of(table: pd.DataFrame) -> list[str]:
    """Return the names of the columns that hold a parameter sweep's settings. A table without tokens has none.

    These are the columns that the tokens name, wherever they now stand, and those that precede ``seed``, which may
    have been renamed or inserted.
    """
    tokens = _token_columns(table)
    if not tokens:
        return []
    swept: set[str] = set()
    # Concatenated sweeps with different settings differ in their empty columns, so one token of each pattern suffices.
    for token in table.loc[~table.isna().duplicated().to_numpy(), tokens].to_numpy().ravel():
        with contextlib.suppress(GoStoreError):  # a missing token, or a column of the user's that has this name
            swept.update(parse_token(str(token))[1])
    leading = {name for name in columns_before_seed(table) if name not in swept and not _describes_one_run(table, name)}
    return [name for name in table.columns if name in swept or name in leading]


def _describes_one_run(table: pd.DataFrame, name: str) -> bool:
    """Return whether a column is a former index or a result: unlike a setting, no two seeds share a value of it."""
    if name in ("index", *RESERVED):
        return True
    pairs = set(row_keys(table, [name, "seed"]))
    return len({seed for _, seed in pairs}) > 1 and len({value for value, _ in pairs}) == len(pairs)


def find_varying_settings(rows: pd.DataFrame, chosen: Sequence[str], value: str | None = None) -> list[str]:
    """Return the swept settings that still vary when the ``chosen`` columns are fixed. Their runs must not be mixed.

    The measured column ``value`` is never among them.
    """
    points = row_keys(rows, chosen)
    return [name for name in settings_of(rows) if name not in (*chosen, value) and _varies(points, rows[name])]


def _varies(groups: Sequence[Any], column: pd.Series[Any]) -> bool:
    """Return whether ``column`` has several values within one group. ``groups`` has the group of each row."""
    return len(set(zip(groups, keys_of(column), strict=True))) > len(set(groups))


def _mixed_labels(rows: pd.DataFrame, runs: Sequence[Any], value: str) -> list[str]:
    """Return a caveat for each text column that varies among the samples of a run, such as the variable of ``melt``."""
    return [
        f"all values of {name} pooled"
        for name, column in rows.items()
        if name not in (value, *RESERVED)
        and any(isinstance(cell, str) for cell in column.dropna().head(1))
        and _varies(runs, column)
    ]


def _doubts(good: pd.DataFrame) -> list[str]:
    """Return further caveats for a caption: node failures, warnings, and rows from other releases."""
    caveats = []
    if failures := _filled_cells(good, NODE_FAILURES):
        caveats.append(f"nodes failed in {len(failures)} runs")
    if texts := _filled_cells(good, RUN_WARNINGS):
        first, *others = dict.fromkeys(line for text in texts for line in text.splitlines())
        more = f", and {plural(len(others), 'other text')}" if others else ""
        caveats.append(f"warnings in {plural(len(texts), 'run')} ({textwrap.shorten(first, WARNING_WIDTH)}{more})")
    if releases := _filled_cells(good, REUSED_FROM):
        caveats.append(f"{plural(len(releases), 'run')} reused from {' and '.join(dict.fromkeys(releases))}")
    if "version" in good.columns and (versions := good["version"].nunique()) > 1:
        caveats.append(f"rows of {versions} versions")
    return caveats


def _filled_cells(rows: pd.DataFrame, column: str) -> list[str]:
    """Return the texts in a column that the table may lack, once for each run that has one."""
    if column not in rows.columns:
        return []
    runs = rows.drop_duplicates([*tokens, column]) if (tokens := _token_columns(rows)) else rows
    return [str(cell) for cell in runs[column].dropna() if cell != ""]


def _interruptions(table: pd.DataFrame) -> list[str]:
    interruptions = table["interrupted"].dropna().unique() if "interrupted" in table.columns else []
    return [f"interrupted {interruption}" for interruption in interruptions if isinstance(interruption, str)]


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


def holds_shares(column: str, rows: pd.DataFrame) -> bool:
    """Return whether a column of runs holds proportions."""
    import pandas

    raw = rows[column].dropna()
    values = pandas.Series(values_of(rows[SAMPLES], fmean), dtype=float)
    is_boolean = not raw.empty and all(type(value).__name__ in ("bool", "bool_") for value in raw)
    return is_boolean or (not values.empty and bool(is_proportion(column, values)))


def hashable(value: Any) -> Any:
    """Return a hashable form of a setting for grouping: lists and dictionaries become strings."""
    return str(value) if isinstance(value, list | dict) else value
