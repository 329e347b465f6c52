"""Run a function for many settings and seeds, and return the results as a table (``gs.sweep``).

All combinations of settings use the *same* seeds (common random numbers). The network's random events are then the same
for each combination, so their results can be compared pairwise.
"""

from __future__ import annotations

import contextlib
import inspect
import itertools
import math
import re
import warnings
from collections import Counter
from collections.abc import Callable, Generator, Iterable, Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import msgpack

from gostore.compat import released_name
from gostore.core import replay_token
from gostore.core.errors import BadRequest, ConfigError, NotSupported
from gostore.core.replay_token import TokenKind
from gostore.core.user_arguments import from_numpy_scalar
from gostore.experiments.code_version import commit
from gostore.experiments.resumable import Row
from gostore.experiments.sweeps.columns import NODE_FAILURES
from gostore.experiments.sweeps.fingerprint import source_of
from gostore.experiments.sweeps.progress import Progress
from gostore.experiments.sweeps.results_file import VERSION, Key, Records, key_of, python_of
from gostore.experiments.sweeps.worker import Job, Outcome, load_job_runner, seed_everything
from gostore.system.extras import how_to_install
from gostore.system.process_pool import LostJob, Pool
from gostore.system.procfs import processors
from gostore.usercode.capture.fingerprint import FORMER_DIGITS, CodeFingerprint
from gostore.usercode.capture.pickled_function import PickledFunction, pack_function, pickle_by_value
from gostore.usercode.module_origin import is_own

if TYPE_CHECKING:
    import pandas as pd

ROWS_MAX: Final = 10_000_000
"""Maximum number of rows in a sweep. A larger sweep almost certainly comes from an error in its settings."""

PREFIX: Final = TokenKind.SWEEP_ROW.value

TOKEN_SIZE_BYTES_MAX: Final = 64 << 20
"""Maximum decompressed size of a sweep row's token. It is large because a setting may be a long list."""

CHECKED: Final = 3
"""Number of rows that a sweep computes twice to detect a nondeterministic function. A small sweep repeats only one."""

CHECKED_FROM: Final = 10
"""Minimum number of rows to compute for the determinism check to run. In a smaller sweep it would cost too much."""

RESERVED: Final = ("error", "token", "source", "version", "cpu_s")
"""Names of the columns that every sweep table has in addition to ``seed``. Settings and results cannot use them."""


def sweep(
    function: Callable[..., Any],
    *,
    seeds: int | Iterable[int] = 10,
    file: str | Path | None = None,
    jobs: int | None = None,
    client: Any = None,
    timeout_s: float | None = None,
    progress: bool | None = None,
    allow_failures: bool = False,
    **settings: Any,
) -> pd.DataFrame:
    """Call ``function(seed=..., **settings)`` for every combination of settings and seeds, and return a DataFrame::

        table = gs.sweep(measure, nodes=[3, 5, 7], loss=[0.0, 0.1], seeds=20)

    Each call produces one row. The function returns a single value (the column ``value``) or a dictionary of
    JSON-serializable values (one column each). A value may be a list of many measurements from the run, which
    ``gs.plot`` and ``gs.compare`` treat as its samples. A setting given as a list, tuple, range or array is varied; any
    other value is constant. To pass a list as a constant, write ``[[1, 2]]``.

    - ``seeds``: the number of seeds, counting from 1, or the seeds themselves.
    - ``file``: a file that stores every finished row, so that a repeated call runs only the missing ones.
    - ``jobs``: the number of processes, by default one per CPU.
    - ``client``: a ``dask.distributed.Client`` whose workers run the calls instead.
    - ``timeout_s``: the time limit for one row.
    - ``progress``: whether to show a progress bar, by default only in a notebook or a terminal.

    A call that fails produces a row with its ``error``, and ``gs.rerun(function, row)`` repeats it in this process. A
    call also fails if an error in a user-defined class stops a node of its clusters. ``allow_failures=True`` keeps the
    results of such calls, and describes the failures in the column ``node_failures``.

    An interrupt (Ctrl-C, or a notebook's stop button) stops the sweep and returns the finished rows with an extra
    column ``interrupted``. Raises :class:`BadRequest` or :class:`ConfigError` for invalid arguments.
    """
    pandas = _pandas()
    plan = _Plan(function, settings, _seeds(from_numpy_scalar(seeds)))
    jobs = from_numpy_scalar(jobs)
    if jobs is not None and (not isinstance(jobs, int) or jobs < 1):
        raise ConfigError(f"jobs = {jobs!r}: expected a number of processes, 1 or more")
    with Records(file) as records:
        records.take_over(plan.keys, plan.whole, plan.sources)
        already_interrupted = any(not table.attrs["complete"] for tables in _collected for table in tables)
        todo = [job for job in plan.jobs() if plan.keys[job.number] not in records.rows and not already_interrupted]
        outcomes = _outcomes(plan.parcel, todo + _doubles(todo), jobs, client, timeout_s)
        bar = Progress(len(plan.keys), len(plan.keys) - len(todo), shown=progress)
        lost, second_results, interrupted = _gather(plan, records, outcomes, bar, allow_failures=allow_failures)
        rows = [row for key in plan.keys if (row := records.rows.get(key) or lost.get(key)) is not None]
        unseeded = _differences(
            second_results, {number: records.rows.get(plan.keys[number]) for number in second_results}
        )
    if interrupted or (already_interrupted and len(rows) < len(plan.keys)):
        interrupted = True
        warnings.warn(
            f"the sweep was interrupted: {len(rows)} of {len(plan.keys)} rows are finished"
            + ("; call it again to resume" if file is not None else "; with file=... the next call would resume"),
            stacklevel=2,
        )
    if unseeded:
        warnings.warn(
            f"{plan.name} gave different values for the same seed: {', '.join(unseeded)}. It uses the time, or "
            "randomness that does not come from `seed`, so these columns cannot be reproduced",
            stacklevel=2,
        )
    if others := _other_versions(rows):
        warnings.warn(
            f"{file} has rows of other versions of GoStore or Python, which are in this table: {others}. This is "
            f"{_version()}. If the difference may matter, recompute all rows with another file",
            stacklevel=2,
        )
    table = _table(pandas, rows, list(settings), allow_failures=allow_failures)
    if interrupted and "interrupted" not in table.columns:
        table["interrupted"] = f"after {len(rows)} of {len(plan.keys)} rows"
    table.attrs.update(complete=len(rows) == len(plan.keys), unseeded=unseeded)
    for tables in _collected:
        tables.append(table)
    return table


_collected: list[list[Any]] = []
"""The lists that active :func:`collect_tables` blocks fill with sweep tables. Within a block, one interrupt stops all
sweeps.
"""


@contextlib.contextmanager
def collect_tables(tables: list[Any]) -> Iterator[None]:
    """Append the table of every sweep that finishes inside this block to ``tables``."""
    _collected.append(tables)
    try:
        yield
    finally:
        _collected.remove(tables)


class _Plan:
    """The plan of a parameter sweep: one row (function call) per combination of settings and seed.

    ``keys`` holds the row IDs in order.
    """

    def __init__(self, function: Callable[..., Any], settings: Mapping[str, Any], seeds: Sequence[int]) -> None:
        columns = _columns(settings)
        _check_arguments(function, settings)
        rows = len(seeds) * math.prod(map(len, columns.values()))
        if rows > ROWS_MAX:
            raise BadRequest(f"the sweep has {rows:,} rows; the limit is {ROWS_MAX:,}")
        combinations = [dict(zip(columns, values, strict=True)) for values in itertools.product(*columns.values())]
        self.whole = source_of(function, *filter(_is_code, settings.values()))
        self.name = str(getattr(function, "__qualname__", type(function).__name__))
        self.parcel = pack_function(function, self.whole.used, self.whole.cells)
        self._packed = [pickle_by_value(combination, "a setting") for combination in combinations]
        self._labels = [{name: _label(value) for name, value in combination.items()} for combination in combinations]
        self._rows = [(index, seed) for index in range(len(combinations)) for seed in seeds]
        sources = _sources(function, combinations)
        self.sources = [sources[index] for index, _ in self._rows]
        """The code fingerprint of each row, so that changing one class in the settings invalidates only its own rows.
        """
        self.keys = [
            key_of(self._labels[index], seed, source.digest)
            for (index, seed), source in zip(self._rows, self.sources, strict=True)
        ]
        if len({key[:2] for key in self.keys}) < len(self.keys):
            raise BadRequest(
                "two settings of this sweep are the same, or have the same name; give each value once. If a function "
                "makes the classes, sweep its arguments, and call it in the function that is swept"
            )

    def jobs(self) -> list[Job]:
        return [Job(number, self._packed[index], seed) for number, (index, seed) in enumerate(self._rows)]

    def check_names(self, values: Mapping[str, Any]) -> None:
        """Raise :class:`BadRequest` if a name in the swept function's result clashes with a column of the table."""
        taken = {*self._labels[0], "seed", *RESERVED, NODE_FAILURES}
        if clash := next((name for name in values if name in taken), ""):
            raise BadRequest(f"the function returns {clash!r}, which is already the name of a column; rename it")

    def row(self, number: int, outcome: Outcome) -> Row:
        index, seed = self._rows[number]
        settings, source = self._labels[index], self.sources[number].digest
        return {
            "settings": settings, "seed": seed, "source": source, "values": outcome["values"],
            "error": outcome["error"], "token": _token(self.name, settings, seed, source),
            "version": _version(), "cpu_s": outcome["cpu_s"], "text": self.sources[number].text,
            **({"failures": outcome["failures"]} if "failures" in outcome else {}),
        }  # fmt: skip


def _sources(function: Callable[..., Any], combinations: Iterable[Mapping[str, Any]]) -> list[CodeFingerprint]:
    """Return a code fingerprint per combination of settings, covering ``function`` and any code in the settings."""
    cache: dict[tuple[int, ...], CodeFingerprint] = {}
    codes = [list(filter(_is_code, combination.values())) for combination in combinations]
    for code in codes:
        if (key := tuple(map(id, code))) not in cache:
            cache[key] = source_of(function, *code)
    return [cache[tuple(map(id, code))] for code in codes]


def _gather(
    plan: _Plan,
    records: Records,
    outcomes: Generator[tuple[Job, Outcome | LostJob]],
    bar: Progress,
    *,
    allow_failures: bool,
) -> tuple[dict[Key, Row], dict[int, Outcome], bool]:
    """Record the outcomes of a sweep's jobs as they arrive, and advance the progress bar.

    Returns the rows whose worker process died or timed out (not saved, because a retry may succeed), the second results
    of rows that were run twice, and whether the user interrupted the sweep.
    """
    lost: dict[Key, Row] = {}
    second_results: dict[int, Outcome] = {}
    with bar:
        try:
            for job, result in outcomes:
                outcome = _without_values(result) if isinstance(result, LostJob) else result
                plan.check_names(outcome["values"])
                if job.number < 0:
                    second_results[-1 - job.number] = outcome
                elif isinstance(result, LostJob):
                    lost[plan.keys[job.number]] = plan.row(job.number, outcome)
                else:
                    records.add([plan.row(job.number, outcome)])
                bar.step(failed=bool(_error_of(outcome, allow_failures=allow_failures)))
        except KeyboardInterrupt:
            return lost, second_results, True
        finally:
            outcomes.close()
    return lost, second_results, False


def _without_values(lost: LostJob) -> Outcome:
    return {"values": {}, "error": lost.why, "cpu_s": round(lost.after_s, 6)}


def rerun(function: Callable[..., Any], row: Any, **settings: Any) -> Any:
    """Repeat the call of one sweep row in this process, and return its result or raise its exception.

    ``row`` is the row (``table.loc[3]``) or its ``token`` column, a string that identifies the call. ``settings``
    supplies the values that the token holds only by name, such as classes. Raises :class:`BadRequest` if one of these
    is missing or the token is invalid. Warns if the function has changed since the row was computed.
    """
    text = row if isinstance(row, str) else row["token"]
    name, labels, seed, source = parse_token(str(text))
    unknown = {key: value for key, value in labels.items() if _is_name(value)}
    arguments = {**labels, **settings}
    missing = [key for key in unknown if key not in settings]
    if missing:
        raise BadRequest(
            f"the token stores only the name of this setting, not its value; {missing[0]} was {unknown[missing[0]]}: "
            f"give it again, as {missing[0]}=..."
        )
    now = source_of(function, *filter(_is_code, arguments.values()))
    if source not in (now.digest, now.digest[:FORMER_DIGITS], now.elsewhere):
        warnings.warn(f"{name} has changed since this row was made: the result may differ", stacklevel=2)
    seed_everything(seed)
    return function(seed=seed, **arguments)


def _pandas() -> Any:
    try:
        import pandas
    except ImportError:
        raise NotSupported(f"a sweep returns a pandas DataFrame; {how_to_install('notebook')}") from None
    return pandas


_SEEDS: Final = re.compile(r"\s*(\d{1,100})\s*(?:(?:-|\.\.)\s*(\d{1,100})\s*)?")


def _seeds_in(text: str) -> Iterable[int]:
    """Parse a seed specification: ``"20"`` means seeds 1 to 20; ``"5-9"`` and ``"3, 7, 20-25"`` list the seeds.

    Raises ``ValueError``.
    """
    if text.strip().isdecimal():
        return range(1, int(text) + 1)
    parts = [_SEEDS.fullmatch(part) for part in text.split(",")]
    ranges = [(int(part[1]), int(part[2] or part[1])) for part in parts if part is not None]
    if None in parts or sum(last - first + 1 for first, last in ranges) > ROWS_MAX:
        raise ValueError(text)
    return [seed for first, last in ranges for seed in range(first, last + 1)]


def _seeds(seeds: int | str | Iterable[int]) -> list[int]:
    if isinstance(seeds, int) and not isinstance(seeds, bool):
        if seeds > ROWS_MAX:
            raise ConfigError(
                f"seeds = {seeds:,}: the number of seeds is at most {ROWS_MAX:,}; for one seed, write seeds=[{seeds}]"
            )
        chosen = list(range(1, seeds + 1))
    else:
        try:
            chosen = [int(seed) for seed in (_seeds_in(seeds) if isinstance(seeds, str) else seeds)]  # type: ignore[union-attr]
        except (TypeError, ValueError):
            raise ConfigError(
                f'seeds = {seeds!r:.60}: expected a number of seeds, or the seeds, such as "5-9"'
            ) from None
    if not chosen or min(chosen) < 0:
        raise ConfigError(f"seeds = {seeds!r:.60}: expected at least one seed, none below 0")
    return list(dict.fromkeys(chosen))


def _check_arguments(function: Callable[..., Any], settings: Mapping[str, Any]) -> None:
    """Raise :class:`ConfigError` if ``function`` does not accept the settings, instead of letting every row fail."""
    try:
        signature = inspect.signature(function)
    except (TypeError, ValueError):  # a built-in function without a signature
        return
    sweep_parameters = set(inspect.signature(sweep).parameters) - {"function", "settings", "seeds"}
    clash = [name for name in signature.parameters if name in sweep_parameters and name not in settings]
    if clash:
        raise ConfigError(f"the function takes {clash[0]!r}, an argument of gs.sweep itself: rename that parameter")
    try:
        signature.bind(seed=0, **settings)
    except TypeError as error:
        name, arguments = (
            getattr(function, "__name__", "function"),
            ", ".join(f"{name}=..." for name in ("seed", *settings)),
        )
        raise ConfigError(f"{name}{signature} is called as {name}({arguments}): {error}") from None


def _columns(settings: Mapping[str, Any]) -> dict[str, list[Any]]:
    """Return the list of values to sweep for each setting. Raises :class:`ConfigError` for an invalid setting."""
    taken = [name for name in settings if name in RESERVED]
    if taken:
        raise ConfigError(f"{taken[0]}: every table has a column of this name; call the setting something else")
    columns = {}
    for name, value in settings.items():
        values = list(value) if _is_swept(value) else [value]
        if not values:
            raise ConfigError(f"{name} = {value!r}: expected at least one value")
        columns[name] = list(map(from_numpy_scalar, values))  # use the same number types as `rerun`
    return columns


def _is_swept(value: Any) -> bool:
    return isinstance(value, list | tuple | range) or (
        type(value).__module__ == "numpy" and getattr(value, "ndim", 0) > 0
    )


def _is_code(value: Any) -> bool:
    """Return whether a setting is or contains code that needs a fingerprint: a callable or a user-defined object."""
    if isinstance(value, list | tuple | dict):
        return any(map(_is_code, value.values() if isinstance(value, dict) else value))
    module_name = type(value).__module__
    return callable(value) or module_name == "__main__" or is_own(module_name)


def _label(value: Any) -> Any:
    """Return a setting's value as the table shows it: literals unchanged, and a class or function as ``<name>``."""
    convert = getattr(value, "tolist", None)
    if convert is not None and type(value).__module__ == "numpy":
        return convert()
    if isinstance(value, bool | int | float | str | type(None)):
        return value
    if isinstance(value, list | tuple):
        return [_label(item) for item in value]
    if isinstance(value, dict):
        return {str(key): _label(item) for key, item in value.items()}
    _, name = released_name(getattr(value, "__module__", ""), getattr(value, "__qualname__", None) or repr(value))
    return f"<{name}>"


def _is_name(label: Any) -> bool:
    """Return whether a setting's value in a sweep's table is or contains a ``<name>`` placeholder.

    A placeholder stands for a value that the table cannot store, such as a class.
    """
    if isinstance(label, list | dict):
        return any(map(_is_name, label.values() if isinstance(label, dict) else label))
    return isinstance(label, str) and label.startswith("<")


def _doubles(todo: Sequence[Job]) -> list[Job]:
    """Return duplicates of a few jobs, which run twice to check that the swept function is deterministic.

    The duplicate of job n has the number -1 - n. A very small sweep gets no duplicates.
    """
    if len(todo) < CHECKED_FROM:
        return []
    step = max(1, (len(todo) - 1) // (CHECKED - 1)) if len(todo) >= CHECKED_FROM * CHECKED else len(todo)
    return [Job(-1 - job.number, job.settings, job.seed) for job in todo[::step]]


def _differences(again: Mapping[int, Outcome], rows: Mapping[int, Row | None]) -> list[str]:
    """Return the names of the results that differ between two calls of the swept function with equal arguments."""
    columns: dict[str, None] = {}
    for number, outcome in again.items():
        row = rows[number]
        if row is None or outcome["error"] or row["error"]:
            continue
        names = dict.fromkeys([*row["values"], *outcome["values"]])
        # Compare the reprs, because NaN is not equal to itself.
        columns.update(
            {name: None for name in names if repr(row["values"].get(name)) != repr(outcome["values"].get(name))}
        )
    return list(columns)


def _outcomes(
    parcel: PickledFunction, jobs: Sequence[Job], processes: int | None, client: Any, timeout_s: float | None
) -> Generator[tuple[Job, Outcome | LostJob]]:
    if client is not None:
        from gostore.experiments.sweeps.dask_backend import run_on_dask

        yield from run_on_dask(client, parcel, jobs, timeout_s)
    else:
        with Pool(partial(load_job_runner, parcel), jobs, processes or processors(), timeout_s) as pool:
            yield from pool


def _version() -> str:
    return f"gostore {commit()}, {VERSION}"


def _other_versions(rows: Iterable[Row]) -> str:
    """Describe the versions of GoStore and Python, other than the current ones, that computed rows, with row counts."""
    here = _version()
    counts: Counter[str] = Counter()
    for version, count in Counter(str(row["version"]) for row in rows).items():
        ours = version.partition(",")[0] == here.partition(",")[0]
        python = "" if python_of(version) == python_of(here) else python_of(version)
        counts[" and ".join(filter(None, ("" if ours else version.partition(",")[0], python)))] += count
    del counts[""]
    return ", ".join(f"{version} ({count:,} rows)" for version, count in counts.items())


def _token(name: str, labels: Mapping[str, Any], seed: int, source: str) -> str:
    return replay_token.text_of(msgpack.packb([name, dict(labels), seed, source], default=_pack_large), PREFIX)


def _pack_large(number: int) -> msgpack.ExtType:
    """Encode an integer of more than 64 bits, such as a seed from ``secrets``, as a msgpack extension."""
    return msgpack.ExtType(1, str(number).encode())


def parse_token(text: str) -> tuple[str, dict[str, Any], int, str]:
    """Return the function name, settings, seed and source hash in a row's token. Raises :class:`BadRequest`."""
    text = text.strip()
    replay_token.reject_other_kinds(text, TokenKind.SWEEP_ROW)
    if replay_token.kind_of(text) is None:
        raise BadRequest(
            f"{text[:40]!r} is not the token of a sweep's row; a token starts with {PREFIX!r}. "
            "Copy it from the `token` column of the table that gs.sweep returns"
        )
    try:
        data = replay_token.data_of(text[len(PREFIX) :], "", TOKEN_SIZE_BYTES_MAX)  # Old rows have another prefix.
        name, labels, seed, source = msgpack.unpackb(data, ext_hook=lambda _, digits: int(digits))
    except (ValueError, TypeError) as error:
        raise BadRequest(f"the token {text[:24]}... is damaged ({error}): copy the whole token again") from None
    return name, labels, seed, source


def _error_of(row: Mapping[str, Any], *, allow_failures: bool) -> str:
    """Return the error text of one run of a sweep, including failures of its nodes unless they are allowed.

    Empty means success.

    The results file stores values and node failures separately, because a later call may allow failures.
    """
    failures = "" if allow_failures else row.get("failures", "")
    return "\n".join(filter(None, (row["error"], failures)))


def _table(pandas: Any, rows: Sequence[Row], names: Sequence[str], *, allow_failures: bool) -> pd.DataFrame:
    """Build the sweep's DataFrame from its rows.

    The columns are the settings, ``seed``, the results, ``error``, ``node_failures`` (if allowed), ``token``,
    ``source``, ``version`` and ``cpu_s``.
    """
    results: dict[str, None] = {}
    for row in rows:
        results.update(dict.fromkeys(row["values"]))
    errors = [_error_of(row, allow_failures=allow_failures) for row in rows]
    columns: dict[str, list[Any]] = {name: [row["settings"][name] for row in rows] for name in names}
    columns["seed"] = [row["seed"] for row in rows]
    for name in results:
        columns[name] = [None if error else row["values"].get(name) for row, error in zip(rows, errors, strict=True)]
    columns["error"] = errors
    if allow_failures:
        columns[NODE_FAILURES] = [row.get("failures", "") for row in rows]
    for name in RESERVED[1:]:
        columns[name] = [row[name] for row in rows]
    return pandas.DataFrame(columns)
