"""Builds the table of a sweep from its rows, and reads a results file as such a table (``gs.read_sweep``)."""

from __future__ import annotations

import re
import warnings
from collections import Counter
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from gostore.common.call_site import user_stacklevel
from gostore.common.errors import MeasurementWarning, NotFound, NotSupported
from gostore.common.system.extras import how_to_install
from gostore.common.system.files.local_paths import expand_home
from gostore.common.system.notices import give_notice
from gostore.experiments.resumable import Row
from gostore.experiments.sweeps.columns import NODE_FAILURES, RESERVED, RUN_WARNINGS, with_named_default
from gostore.experiments.sweeps.results_file import key_of, read_results, release_of
from gostore.experiments.sweeps.worker import NOTICE

if TYPE_CHECKING:
    import pandas as pd

WARNINGS_SHOWN_MAX: Final = 5
"""The number of different warnings that a sweep repeats. Its table has the others too."""

_NUMBER: Final = re.compile(r"\d+([.,]\d+)*")


def read_sweep(file: str | Path, *, allow_failures: bool = False) -> pd.DataFrame:
    """Return all rows of a sweep's results file as a table, whichever release has stored them.

    Nothing is computed, and the file is not changed. The table has the columns of ``gs.sweep``, and ``gostore_release``
    with the release of each row. If one release has computed a row again, as after a change to the function, the column
    ``superseded`` marks the earlier rows. ``gs.plot`` and ``gs.compare`` treat both like settings, and do not mix them.

    Args:
        file: The ``file`` of a sweep.
        allow_failures: If true, a row in which a node has failed keeps its result, as in ``gs.sweep``.

    Raises:
        NotFound: The file does not exist.
        BadRequest: The file is damaged, or is not that of a sweep.
    """
    path = Path(expand_home(file))
    if not path.is_file():
        raise NotFound(f"{path}: no such file; pass the file= of a sweep")
    with path.open("rb") as lines:
        rows = read_results(lines, path)
    names = list({name: None for row in rows for name in row["settings"]})
    table = table_of(rows, names, allow_failures=allow_failures)
    keys = [key_of(row["settings"], row["seed"], release_of(row["version"])) for row in rows]
    latest = {key: number for number, key in enumerate(keys)}
    if len(latest) < len(keys):
        table.insert(len(names), "superseded", [latest[key] != number for number, key in enumerate(keys)])
    table.insert(len(names), "gostore_release", [release for _, _, release in keys])
    repeat_warnings(rows)
    return table


def import_pandas() -> Any:
    """Return the module ``pandas``. Raises :class:`NotSupported` if it is not installed."""
    try:
        import pandas
    except ImportError:
        raise NotSupported(f"a sweep returns a pandas DataFrame; {how_to_install(module='pandas')}") from None
    return pandas


def error_of(row: Mapping[str, Any], *, allow_failures: bool) -> str:
    """Return the error text of one run, including failures of its nodes unless they are allowed. Empty means success.

    The results file stores values and node failures separately, because a later call may allow failures.
    """
    failures = "" if allow_failures else row.get("failures", "")
    return "\n".join(filter(None, (row["error"], failures)))


def table_of(rows: Sequence[Row], settings: Sequence[str], *, allow_failures: bool) -> pd.DataFrame:
    """Build a sweep's DataFrame from its rows.

    The columns are the ``settings``, ``seed``, the results, ``error``, ``node_failures`` (if allowed), ``run_warnings``
    (if there are any), ``token``, ``source``, ``version`` and ``cpu_s``.
    """
    results = {name: None for row in rows for name in row["values"]}
    errors = [error_of(row, allow_failures=allow_failures) for row in rows]
    cells = [
        {**({} if error else row["values"]), **row["settings"], "seed": row["seed"]}
        for row, error in zip(rows, errors, strict=True)
    ]
    columns: dict[str, list[Any]] = {name: [each.get(name) for each in cells] for name in (*settings, "seed", *results)}
    columns |= {name: with_named_default(columns[name]) for name in settings}
    columns["error"] = errors
    if allow_failures:
        columns[NODE_FAILURES] = [row.get("failures", "") for row in rows]
    if any(row.get("warnings") for row in rows):
        columns[RUN_WARNINGS] = ["\n".join(map(": ".join, row.get("warnings", ()))) for row in rows]
    for name in RESERVED[1:]:
        columns[name] = [row[name] for row in rows]
    return import_pandas().DataFrame(columns)


def repeat_warnings(rows: Sequence[Row]) -> None:
    """Issue each warning and notice of these rows once, in this process. Texts that differ in numbers count as one."""
    counts = Counter[tuple[str, str]]()
    texts: dict[tuple[str, str], dict[str, None]] = {}
    for row in rows:
        kinds = [((category, _NUMBER.sub("", text)), text) for category, text in row.get("warnings", ())]
        counts.update(dict(kinds).keys())
        for kind, text in kinds:
            texts.setdefault(kind, {})[text] = None
    for number, (kind, count) in enumerate(counts.most_common(WARNINGS_SHOWN_MAX), 1):
        category = kind[0]
        first, *others = texts[kind]
        message = f"in {count:,} of {len(rows):,} rows{', with varying numbers' if others else ''}: {first}"
        if number == WARNINGS_SHOWN_MAX < len(counts):
            message += f" (the column {RUN_WARNINGS} has {len(counts) - number:,} other texts)"
        if category == NOTICE:
            give_notice(message)
        else:
            warnings.warn(message, _category_named(category), stacklevel=user_stacklevel())


def _category_named(name: str) -> type[Warning]:
    """Return the category of a stored warning, so that the user's filters apply. The default is ``RuntimeWarning``."""
    from gostore.protocol.assumptions import AssumptionWarning
    from gostore.sim.machines.errors import NoFaultWarning

    known = (AssumptionWarning, MeasurementWarning, NoFaultWarning, UserWarning)
    return next((category for category in known if category.__name__ == name), RuntimeWarning)
