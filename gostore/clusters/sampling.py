"""Samples a function of a cluster at regular times, and returns the time series as a DataFrame."""

from __future__ import annotations

import asyncio
import copy
import dataclasses
import inspect
import math
from collections.abc import Awaitable, Callable, Mapping
from typing import TYPE_CHECKING, Any, Final

from gostore.common.errors import BadRequest, ConfigError, NotSupported
from gostore.common.system.browser_stubs import refuse_without
from gostore.common.system.extras import how_to_install
from gostore.common.usercode.module_origin import imported

if TYPE_CHECKING:
    import pandas as pd

type SubjectOf = Callable[[Callable[[Any], Any]], Awaitable[Any]]
"""Returns the argument for a sampled function, or None if that is not available just now."""

SAMPLES_MAX: Final = 1_000_000
"""The most rows that one table of samples may have."""


def import_pandas() -> Any:
    """Return pandas, also inside a simulation. Raises :class:`NotSupported` if it is not installed."""
    refuse_without("pandas", "A table", "read cluster.history and cluster.instances() here")
    try:
        return imported("pandas")
    except ImportError:
        raise NotSupported(f"a table needs pandas; {how_to_install(module='pandas')}") from None


async def take_samples(
    subject_of: SubjectOf, function: Callable[[Any], Any], seconds: float, every_s: float
) -> pd.DataFrame:
    """Call ``function`` now and every ``every_s`` for ``seconds``, and return one row for each result.

    See :meth:`gostore.clusters.base.Cluster.sample`.
    """
    if not callable(function):
        raise ConfigError(f"sample({function!r:.60}): expected a function, such as lambda nodes: len(nodes)")
    if not seconds / every_s < SAMPLES_MAX:  # also rejects NaN, the result of inf / inf
        raise BadRequest(f"a table holds at most {SAMPLES_MAX:,} samples; use a larger every_s or fewer seconds")
    pandas = import_pandas()
    loop = asyncio.get_running_loop()
    begin_s = loop.time()
    rows = []
    intervals = math.floor(round(seconds / every_s, 9))  # without rounding, 0.3 / 0.1 would give 2
    for number in range(intervals + 1):  # a sample at both ends
        # The nominal time is the same in every run, so that a plot can average runs.
        time_s = round(number * every_s, 9)
        await asyncio.sleep(max(0.0, begin_s + time_s - loop.time()))
        # If the next sample is due already, this one stays empty, so that slow samples do not pile up.
        is_missed = loop.time() > begin_s + time_s + every_s
        result = None if is_missed else await _take_sample(subject_of, function)
        rows.append({"time_s": time_s, **_columns_of(result)})
    await asyncio.sleep(max(0.0, begin_s + seconds - loop.time()))  # the rest after the last whole interval
    return pandas.DataFrame(rows)


async def _take_sample(subject_of: SubjectOf, function: Callable[[Any], Any]) -> Any:
    """Return the result of ``function`` for the cluster's present state, or None if that is not available."""
    subject = await subject_of(function)
    if subject is None:
        return None
    result = function(subject)
    if inspect.isawaitable(result):
        return await result
    return result


def _columns_of(result: Any) -> dict[Any, Any]:
    """Return the cells of a sample's row: the fields of a record or mapping, or else the one column ``value``."""
    if result is None:
        return {}
    if dataclasses.is_dataclass(result) and not isinstance(result, type):  # an instance, not the class
        result = dataclasses.asdict(result)
    elif hasattr(result, "_asdict"):  # a named tuple
        result = result._asdict()
    columns = dict(result) if isinstance(result, Mapping) else {"value": result}
    if "time_s" in columns:
        raise BadRequest("the function returns 'time_s', which is already the name of a column; rename it")
    return copy.deepcopy(columns)  # it may be a node's own list, which goes on changing
