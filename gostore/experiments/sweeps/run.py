"""Run a function for many settings and seeds, and return the results as a table (``gs.sweep``).

All combinations of settings use the *same* seeds (common random numbers). The network's random events are then the same
for each combination, so their results can be compared pairwise.
"""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import itertools
import re
import sys
import warnings
from collections.abc import Callable, Generator, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import msgpack

from gostore.clusters.interrupted_script import exit_if_interrupted, note_interrupt
from gostore.common import replay_token
from gostore.common.default_seed import seed_of_row
from gostore.common.errors import BadRequest, ConfigError
from gostore.common.replay_token import TokenKind
from gostore.common.system.files.local_paths import expand_home
from gostore.common.system.process_pool import LostJob, Pool
from gostore.common.system.procfs import processors
from gostore.common.system.progress_line import is_notebook
from gostore.common.user_arguments import from_numpy_scalar, read_signature
from gostore.common.usercode.capture.pickled_function import PickledFunction
from gostore.common.usercode.capture.value_identity import DIGITS
from gostore.experiments.resumable import Row
from gostore.experiments.sweeps.caller_reads import watch_callers
from gostore.experiments.sweeps.columns import NODE_FAILURES, RESERVED, REUSED_FROM, RUN_WARNINGS
from gostore.experiments.sweeps.dask_backend import run_on_dask, states_on_dask
from gostore.experiments.sweeps.external_inputs import states_of
from gostore.experiments.sweeps.named_files import NamedFiles
from gostore.experiments.sweeps.plan import Plan, PlannedRow
from gostore.experiments.sweeps.progress import Progress
from gostore.experiments.sweeps.result_table import error_of, import_pandas, repeat_warnings, table_of
from gostore.experiments.sweeps.results_file import Records
from gostore.experiments.sweeps.reuse import Reuse
from gostore.experiments.sweeps.settings import (
    count_combinations,
    decode,
    is_name,
    size_of,
    warn_of_unswept_collections,
)
from gostore.experiments.sweeps.worker import Job, Outcome, finish, load_job_runner, seed_everything

if TYPE_CHECKING:
    import distributed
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


def sweep(
    function: Callable[..., object],
    *,
    seeds: int | Iterable[int] = 10,
    file: str | Path | None = None,
    jobs: int | None = None,
    client: distributed.Client | None = None,
    timeout_s: float | None = None,
    progress: bool | None = None,
    allow_failures: bool = False,
    reuse_other_releases: bool = False,
    **settings: object,
) -> pd.DataFrame:
    """Call ``function(seed=..., **settings)`` for every combination of settings and seeds, and return a DataFrame.

    Each call produces one row, from a fresh copy of the function and its variables. A call that fails produces a row
    with its ``error``, and ``gs.rerun(function, row)`` repeats it in this process. A call also fails if an error in a
    user-defined class stops a node of its clusters. The warnings and notices of a call are stored with its row, shown
    once for the whole sweep, and listed in the column ``run_warnings``.

    An interrupt (Ctrl-C, or a notebook's stop button) stops the sweep and returns the finished rows with an extra
    column ``interrupted``. A script then exits with status 130, at its next sweep or at its end.

    Example::

        async def measure(seed, nodes):
            async with gs.simulate(gs.algorithms.ABD, nodes, seed=seed) as cluster:
                await cluster.ask("n1", "write", "x", 5)
                return {"messages": (await cluster.totals())["sent"]}

        table = gs.sweep(measure, nodes=[3, 5], seeds=2)
        gs.plot(table, x="nodes", y="messages")

    Args:
        function: The experiment, which may be ``async``. It returns one JSON-serializable value (the column ``value``)
            or named ones (a column each) in a dictionary, named tuple, dataclass, Series or DataFrame. A value may be a
            list of many measurements from the run, which ``gs.plot`` and ``gs.compare`` treat as its samples.
        **settings: The function's arguments. A list, tuple, range or array is varied, and any other value is constant.
            To pass a list as a constant, write ``[[1, 2]]``. Unless the function has a parameter of that name,
            ``inputs`` instead lists the files and folders that compiled packages read, or is ``[]`` if they read none.
            Without it, a stored row that has used a compiled package other than NumPy and pandas is computed again.
        seeds: The number of seeds, counting from 1, or the seeds themselves. A row's seed is also the default of
            ``gs.simulate`` and the other engines within that row.
        file: A file that stores every finished row, so that a repeated call runs only the missing and outdated ones.
            ``table.attrs["reused"]`` counts the others, and ``table.attrs["recomputed"]`` the outdated ones by reason.
        jobs: The number of processes, by default one per CPU.
        client: A ``dask.distributed.Client`` whose workers run the calls instead.
        timeout_s: The time limit for one row.
        progress: Whether to show a progress bar, by default only in a notebook or a terminal.
        allow_failures: If true, a call in which a node has failed keeps its result, and the column ``node_failures``
            describes the failures.
        reuse_other_releases: If true, the rows that another release of GoStore or Python has stored in ``file`` are not
            outdated for that reason, or for the packages that were installed with it. The column ``reused_from`` names
            their release.

    Returns:
        A table with a row for each call, and columns for the settings, the seed and the results.

    Raises:
        ConfigError: The function does not take the settings, ``seeds`` or ``jobs`` is invalid, or the calling code
            goes on to read a variable that only the rows' copies would fill.
        BadRequest: The sweep has too many rows, or a result has the name of another column.
    """
    exit_if_interrupted()
    import_pandas()
    declared = None if _takes(function, "inputs") else settings.pop("inputs", None)
    plan = _plan(function, settings, _seeds(from_numpy_scalar(seeds)))
    jobs = from_numpy_scalar(jobs)
    if jobs is not None and (not isinstance(jobs, int) or jobs < 1):
        raise ConfigError(f"jobs = {jobs!r}: expected a number of processes, 1 or more")
    if reuse_other_releases and file is None:
        raise ConfigError("reuse_other_releases needs file=, the results file that has their rows")
    watch_callers(function)
    read_states = states_of if client is None else partial(states_on_dask, client)
    file = None if file is None else expand_home(file)
    named = NamedFiles(plan, declared, file, read_states)
    with Records(file) as records:
        reuse = Reuse(plan, records.rows, read_states, named, other_releases=reuse_other_releases)
        if records.rows:
            print(f"{Path(str(file)).name}: {reuse}", file=sys.stdout if is_notebook() else sys.stderr)
        already_interrupted = any(not table.attrs["complete"] for tables in _collected for table in tables)
        missing = [number for number in range(len(plan.rows)) if number not in reuse.rows]
        todo = [] if already_interrupted else list(map(plan.job, missing))
        outcomes = _outcomes(plan.parcel, todo + _doubles(todo), jobs, client, timeout_s)
        bar = Progress(len(plan.keys), len(plan.keys) - len(todo), shown=progress)
        computed, second_results, interrupted = _gather(
            plan, named, records, outcomes, bar, allow_failures=allow_failures
        )
    if interrupted and not _collected:
        note_interrupt()
    rows = [row for _, row in sorted((reuse.rows | computed).items())]
    unseeded = _differences(second_results, computed)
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
    repeat_warnings(rows)
    table = table_of(rows, list(settings), allow_failures=allow_failures)
    if any(releases := [reuse.other_release(row) for row in rows]):
        table[REUSED_FROM] = releases
    if interrupted and "interrupted" not in table.columns:
        table["interrupted"] = f"after {len(rows)} of {len(plan.keys)} rows"
    table.attrs.update(complete=len(rows) == len(plan.keys), unseeded=unseeded)
    if file is not None:
        table.attrs.update(reused=len(reuse.rows), recomputed=dict(reuse.reasons))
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


def _takes(function: Callable[..., Any], keyword: str) -> bool:
    try:
        read_signature(function).bind_partial(**{keyword: None})
    except TypeError, ValueError:
        return False
    return True


def _plan(function: Callable[..., Any], settings: Mapping[str, Any], seeds: Sequence[int]) -> Plan:
    """Validate the arguments of a sweep, and return its plan."""
    if taken := [name for name in settings if name in RESERVED]:
        raise ConfigError(f"{taken[0]}: every table has a column of this name; call the setting something else")
    warn_of_unswept_collections(settings)
    rows = len(seeds) * count_combinations(settings)
    _check_arguments(function, settings)
    if rows > ROWS_MAX:
        raise BadRequest(f"the sweep has {rows:,} rows; the limit is {ROWS_MAX:,}. Use fewer values or seeds")
    return Plan(function, settings, seeds)


def _check_names(plan: Plan, values: Mapping[str, Any]) -> None:
    """Raise :class:`BadRequest` if a name in the swept function's result clashes with a column of the table."""
    taken = {*plan.settings, "seed", *RESERVED, NODE_FAILURES, RUN_WARNINGS, REUSED_FROM}
    if clash := next((name for name in values if name in taken), ""):
        raise BadRequest(f"the function returns {clash!r}, which is already the name of a column; rename it")


def _row(plan: Plan, named: NamedFiles, number: int, outcome: Outcome) -> Row:
    planned = plan.rows[number]
    return {
        "settings": planned.labels,
        "seed": planned.seed,
        "source": planned.variant.source,
        **outcome,
        "inputs": named.inputs_of(planned, outcome.get("inputs", {})),
        "token": _token(plan.name, planned),
        "version": plan.version,
        "text": plan.portable_source(planned.variant),
    }


def _gather(
    plan: Plan,
    named: NamedFiles,
    records: Records,
    outcomes: Generator[tuple[Job, Outcome | LostJob]],
    bar: Progress,
    *,
    allow_failures: bool,
) -> tuple[dict[int, Row], dict[int, Outcome], bool]:
    """Record the outcomes of a sweep's jobs as they arrive, and advance the progress bar.

    Returns the rows by number, the second results of rows that were run twice, and whether the user interrupted the
    sweep. A row whose worker process died or timed out is not saved, because a retry may succeed.
    """
    rows: dict[int, Row] = {}
    second_results: dict[int, Outcome] = {}
    with bar:
        try:
            for job, result in outcomes:
                outcome = _without_values(result) if isinstance(result, LostJob) else result
                _check_names(plan, outcome["values"])
                if job.number < 0:
                    second_results[-1 - job.number] = outcome
                else:
                    rows[job.number] = _row(plan, named, job.number, outcome)
                    if not isinstance(result, LostJob):
                        records.add([rows[job.number]])
                bar.step(failed=bool(error_of(outcome, allow_failures=allow_failures)))
        except KeyboardInterrupt:
            return rows, second_results, True
        finally:
            outcomes.close()
    return rows, second_results, False


def _without_values(lost: LostJob) -> Outcome:
    return {"values": {}, "error": lost.why, "cpu_s": round(lost.after_s, 6)}


def rerun(function: Callable[..., object], row: str | pd.Series | Mapping[str, object], **settings: object) -> Any:
    """Repeat the call of one sweep row in this process, and return its result or raise its exception.

    As in the sweep, a copy of the function and its variables is called; imported modules are not copied. A warning says
    if the function has changed since the row was computed.

    Args:
        function: The function of the sweep.
        row: The row, such as ``table.loc[3]``, or its column ``token``, a string that identifies the call.
        **settings: The values that the token holds only by name. These are classes and functions, and in another
            process also objects such as graphs.

    Returns:
        The function's result. For an ``async`` function, await it where an event loop is running, as in a notebook.

    Raises:
        BadRequest: A setting is missing, or the token is invalid.
    """
    name, labels, seed, source, encodings = _read_token(str(row if isinstance(row, str) else row["token"]))
    decoded = {key: decode(key, labels.get(key), how) for key, how in encodings.items() if key not in settings}
    arguments = labels | decoded | settings
    plan = Plan(function, {key: [value] for key, value in arguments.items()}, [seed])
    if source != plan.rows[0].variant.source:
        has_changed = "has changed" if len(source) == DIGITS else "may have changed"  # the oldest rows' hash is shorter
        warnings.warn(f"{name} {has_changed} since this row was made: the result may differ", stacklevel=2)

    async def await_result() -> Any:
        with _call_copy(plan) as coroutine:
            return await coroutine

    is_in_loop = asyncio._get_running_loop() is not None
    if is_in_loop and inspect.iscoroutinefunction(function):
        return await_result()
    with _call_copy(plan) as result:
        return result if is_in_loop else finish(result)


@contextlib.contextmanager
def _call_copy(plan: Plan) -> Iterator[Any]:
    """Call a copy of the function for a plan's only row. Within the block, ``__main__`` is that of the copy."""
    main = sys.modules["__main__"]
    job = plan.job(0)
    try:
        function, arguments = job.load(plan.parcel)
        if hasattr(main, "__file__"):  # the source of a script's classes is found through it
            sys.modules["__main__"].__file__ = main.__file__
        seed_everything(job.seed)
        with seed_of_row(job.seed):
            yield function(seed=job.seed, **arguments)
    finally:
        sys.modules["__main__"] = main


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


def _seeds(seeds: Any) -> Sequence[int]:
    chosen: Sequence[int]
    try:
        given = _seeds_in(seeds) if isinstance(seeds, str) else seeds
        if type(seeds) is int:
            given = range(1, seeds + 1)
        chosen = given if isinstance(given, range) else list(map(int, itertools.islice(given, ROWS_MAX + 1)))
    except TypeError, ValueError:
        raise ConfigError(f'seeds = {seeds!r:.60}: expected a number of seeds, or the seeds, such as "5-9"') from None
    if size_of(chosen) > ROWS_MAX:
        raise ConfigError(
            f"seeds: the number of seeds is at most {ROWS_MAX:,}; for one seed, write seeds=[{chosen[-1]}]"
        )
    if not chosen or min(chosen) < 0:
        raise ConfigError(f"seeds = {seeds!r:.60}: expected at least one seed, none below 0")
    return chosen if isinstance(chosen, range) else list(dict.fromkeys(chosen))


def _check_arguments(function: Callable[..., Any], settings: Mapping[str, Any]) -> None:
    """Raise :class:`ConfigError` if ``function`` does not accept the settings, instead of letting every row fail."""
    try:
        signature = read_signature(function)
    except TypeError, ValueError:  # a built-in function without a signature
        return
    sweep_parameters = set(read_signature(sweep).parameters) - {"function", "settings", "seeds"}
    clash = [name for name in signature.parameters if name in sweep_parameters and name not in settings]
    if clash:
        raise ConfigError(f"the function takes {clash[0]!r}, an argument of gs.sweep itself: rename that parameter")
    try:
        signature.bind(seed=0, **settings)
    except TypeError as error:
        name = getattr(function, "__name__", "function")
        arguments = ", ".join(f"{keyword}=..." for keyword in ("seed", *settings))
        raise ConfigError(f"{name}{signature} is called as {name}({arguments}): {error}") from None


def _doubles(todo: Sequence[Job]) -> list[Job]:
    """Return duplicates of a few jobs, which run twice to check that the swept function is deterministic.

    The duplicate of job n has the number -1 - n. A very small sweep gets no duplicates.
    """
    if len(todo) < CHECKED_FROM:
        return []
    step = max(1, (len(todo) - 1) // (CHECKED - 1)) if len(todo) >= CHECKED_FROM * CHECKED else len(todo)
    return [replace(job, number=-1 - job.number) for job in todo[::step]]


def _differences(again: Mapping[int, Outcome], rows: Mapping[int, Row]) -> list[str]:
    """Return the names of the results that differ between two calls of the swept function with equal arguments."""
    columns: dict[str, None] = {}
    for number, outcome in again.items():
        row = rows.get(number)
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
        yield from run_on_dask(client, parcel, jobs, timeout_s)
    else:
        with Pool(partial(load_job_runner, parcel), jobs, processes or processors(), timeout_s) as pool:
            yield from pool


def _token(name: str, row: PlannedRow) -> str:
    fields = [name, row.labels, row.seed, row.variant.source]
    if row.variant.encodings or is_name(row.labels):
        fields.append(row.variant.encodings)
    return replay_token.text_of(msgpack.packb(fields, default=_pack_large), PREFIX)


def _pack_large(number: int) -> msgpack.ExtType:
    """Encode an integer of more than 64 bits, such as a seed from ``secrets``, as a msgpack extension."""
    return msgpack.ExtType(1, str(number).encode())


def parse_token(text: str) -> tuple[str, dict[str, Any], int, str]:
    """Return the function name, settings, seed and source hash in a row's token. Raises :class:`BadRequest`."""
    return _read_token(text)[:4]


def _read_token(text: str) -> tuple[str, dict[str, Any], int, str, dict[str, Sequence[str]]]:
    """Return the fields of :func:`parse_token`, and the encodings of the settings that differ from their labels."""
    text = text.strip()
    replay_token.reject_other_kinds(text, TokenKind.SWEEP_ROW)
    if replay_token.kind_of(text) is None:
        raise BadRequest(
            f"{text[:40]!r} is not the token of a sweep's row; a token starts with {PREFIX!r}. "
            "Copy it from the `token` column of the table that gs.sweep returns"
        )
    try:
        data = replay_token.data_of(text[len(PREFIX) :], "", TOKEN_SIZE_BYTES_MAX)  # Old rows have another prefix.
        name, labels, seed, source, *rest = msgpack.unpackb(data, ext_hook=lambda _, digits: int(digits))
        labels = dict(labels)
        # The tokens of earlier releases have no encodings, even if a setting is only named.
        encodings = dict(rest[0]) if rest else {key: ("code", "") for key in labels if is_name(labels[key])}
    except (ValueError, TypeError) as error:
        raise BadRequest(f"the token {text[:24]}... is damaged ({error}): copy the whole token again") from None
    return name, labels, seed, source, encodings
