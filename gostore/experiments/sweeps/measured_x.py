"""Plots with a measured quantity on both axes, such as latency against throughput.

Each point is one value of a swept setting, such as the number of clients. Both coordinates are averaged over its seeds.
"""

from __future__ import annotations

from collections.abc import Sequence
from statistics import fmean
from typing import TYPE_CHECKING, Final

from gostore.common.confidence_intervals import mean_interval
from gostore.common.errors import BadRequest
from gostore.experiments.sweeps.columns import RESERVED, canonical, is_number
from gostore.experiments.sweeps.samples import (
    SAMPLES,
    columns_before_seed,
    has_failed,
    require_finite,
    runs_of,
    settings_of,
    values_of,
)
from gostore.experiments.sweeps.tables import group_rows, is_categorical, keys_of, row_keys

if TYPE_CHECKING:
    import pandas as pd

_APART: Final = 1e-13
"""The relative distance at which two points with the same mean are drawn, so that they stay two points."""


def infer_along(table: pd.DataFrame, x: str, y: str, by: Sequence[str]) -> str | None:
    """Return the setting along which to draw if ``x`` is a measured fraction that differs between seeds, or None.

    Of several settings that ``by`` does not name, this is the one with the most values.
    """
    runs = table[~has_failed(table).to_numpy()]
    settings = settings_of(runs) or columns_before_seed(runs)
    if x in (*settings, *RESERVED) or y in settings or runs[x].dtype.kind != "f":
        return None
    counts = {name: len(set(keys_of(runs[name]))) for name in settings if name not in by}
    is_measured = len(set(row_keys(runs, [*settings, x]))) > len(set(row_keys(runs, settings)))
    along = max(counts, key=counts.__getitem__, default=None)
    return along if along is not None and counts[along] > 1 and is_measured else None


def average_x(
    table: pd.DataFrame, rows: pd.DataFrame, x: str, along: str, grouping: Sequence[str]
) -> tuple[pd.DataFrame, dict[float, tuple[float, float]]]:
    """Return the runs ``rows`` in the order of ``along``, with ``x`` replaced by the mean of their point.

    Also return how far the confidence interval of each mean reaches below and above it; 0 for a single run.
    """
    means: dict[int, float] = {}
    errors: dict[float, tuple[float, float]] = {}
    measured = dict(group_rows(table, [along, *grouping]))
    for key, point in group_rows(rows, [along, *grouping]):
        runs = runs_of(measured[key], x, [along, *grouping])[0]
        values = require_finite(values_of(runs[SAMPLES], fmean), x, "Leave those runs out")
        if not values:
            raise BadRequest(f"no run with {along} = {key[0]!r} has a value of {x}; leave those rows out")
        mean, low, high = mean_interval(values)
        error = (mean - low, high - mean) if len(values) > 1 else (0.0, 0.0)
        while (mean := canonical(mean)) in errors:
            mean += _APART * max(abs(mean), 1.0)
        errors[mean] = error
        means |= dict.fromkeys(point.index, mean)
    rows = rows.assign(**{x: [means[index] for index in rows.index]})
    is_ordered = is_number(rows[along]) or is_categorical(rows[along])
    return rows.sort_values(along, kind="stable") if is_ordered else rows, errors
