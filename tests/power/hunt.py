"""Hunt planted bugs with seeded simulated runs, and publish what it took.

    .venv/bin/python tests/power/hunt.py [BUG ...] [--seeds 500] [--again] [--budget-s 600]
    .venv/bin/python tests/power/hunt.py [BUG ...] --refresh
    .venv/bin/python tests/power/hunt.py [BUG ...] --shrink
    .venv/bin/python tests/power/hunt.py BUG --replay

For each bug: seeds from 0 on until one fails with the bug and is clean without it; then its schedule of faults and its
duration are made smaller while it still fails, and it is run again, which must give the same trace. What is found goes
into ``found.json`` after each bug, so that a hunt can be interrupted and goes on where it was; ``--again`` begins anew,
and ``--refresh`` runs what was found again after the product has changed. ``--tries 0`` makes nothing smaller, which
``--shrink`` can do later. ``build/reports/test-power.md`` is written from that file at the end. ``--replay`` runs a
found one again and prints what breaks.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import random
import re
import sys
import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import asdict, dataclass, field, replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Any
from unittest.mock import patch

sys.path.insert(0, str(Path(__file__).parent))

from bugs import BUGS, Bug
from schedules import more_faults

from gostore.experiments import simulation
from gostore.experiments.code_version import commit
from gostore.experiments.run_checks import AFTER_RECOVERY
from gostore.experiments.simulation import Run, minimise, run_seed
from gostore.faults import Step

FOUND = Path(__file__).with_name("found.json")
SOAK_FOUND = Path(__file__).with_name("soak_found.json")
TABLE = Path(__file__).parents[2] / "build" / "reports" / "test-power.md"

SEEDS_MAX = 500
SHRINK_RUNS_MAX = 12
KINDS_MAX = 3
VIOLATION_MAX = 400
BROKEN_PATCH = re.compile(r"NameError|AttributeError|TypeError: .*argument")
SHORTER = (0.5, 0.75)
"""Parts of the duration that are tried when the schedule is as small as it gets."""


@dataclass
class Found:
    """``seeds``: how many were needed. ``check``: what saw it first. ``events``: callbacks of the smallest run."""

    bug: str
    seed: int
    seeds: int
    seconds: float
    check: str
    violation: str
    faults_before: int
    events_before: int
    events: int
    trace_sha256: str
    schedule: list[dict[str, Any]] = field(default_factory=list)
    commit: str = ""
    date: str = ""


def steps_of(found: Found) -> list[Step]:
    return [Step(**step) for step in found.schedule]


@contextmanager
def planted(bug: Bug, *, present: bool = True) -> Iterator[None]:
    """The world of a hunt, with the bug or without it."""
    with more_faults(), bug.tune(), bug.patch() if present else contextlib.nullcontext():
        yield


def run_with(bug: Bug, seed: int, seconds: float, schedule: Sequence[Step], *, present: bool = True) -> Run:
    with planted(bug, present=present):
        run = run_seed(seed, seconds=seconds, faults="none", schedule=schedule, **bug.settings)
    check_patch_fits(bug.name, run)
    return run


def check_patch_fits(name: str, run: Run) -> None:
    broken = [violation for violation in run.violations if BROKEN_PATCH.search(violation)]
    assert not broken, f"the patch {name} no longer fits the product, so its failure proves nothing: {broken[0]}"


def schedule_of(bug: Bug, seed: int) -> list[Step]:
    return bug.schedule(random.Random(f"hunt {bug.name} {seed}"), bug.seconds)


def hunt(bug: Bug, first: int, seeds: int, until_s: float, tries: int) -> tuple[Found | None, int]:
    """The first seed that finds it, and how many were tried."""
    for seed in range(first, seeds):
        if time.monotonic() > until_s:
            return None, seed
        schedule = schedule_of(bug, seed)
        run = run_with(bug, seed, bug.seconds, schedule)
        if not run.violations:
            continue
        if not run_with(bug, seed, bug.seconds, schedule, present=False).fine:
            continue  # the product itself fails here: that proves nothing
        return shrink(bug, run, tries), seed + 1
    return None, seeds


def shrink(bug: Bug, run: Run, tries: int) -> Found:
    """Fewer faults, then less time; what it ends with still fails with the bug and is clean without it."""
    seconds, before = run.seconds, run

    with planted(bug), patch.object(simulation, "run_seed", partial(run_seed, **bug.settings)):
        schedule = minimise(run, tries_max=tries)
    if len(schedule) < len(run.schedule) and not run_with(bug, run.seed, seconds, schedule, present=False).fine:
        schedule = list(run.schedule)
    for part in SHORTER if tries else ():
        shorter = round(max(part * seconds, 2.0, *(step.until_s for step in schedule)), 3)
        if (
            shorter < seconds
            and run_with(bug, run.seed, shorter, schedule).violations
            and run_with(bug, run.seed, shorter, schedule, present=False).fine
        ):
            seconds = shorter
            break
    first = Found(bug.name, run.seed, 0, seconds, "", "", len(before.schedule), before.events, 0, "", [])
    first.schedule = [asdict(step) for step in schedule]
    whole = seconds == run.seconds and len(schedule) == len(run.schedule)
    return replayed(bug, first, run if whole else None)


def shrunk(bug: Bug, found: Found, tries: int) -> Found:
    """Smaller than it was, if possible; its figures of before stay."""
    smaller = shrink(bug, run_with(bug, found.seed, found.seconds, steps_of(found)), tries)
    return replace(smaller, seeds=found.seeds, faults_before=found.faults_before, events_before=found.events_before)


def replayed(bug: Bug, found: Found, once: Run | None = None) -> Found:
    """Run it twice: the same trace, and the same is broken. Its figures are those of these runs."""
    once = once or run_with(bug, found.seed, found.seconds, steps_of(found))
    twice = run_with(bug, found.seed, found.seconds, steps_of(found))
    assert once.trace_sha256 == twice.trace_sha256, f"{bug.name}: two runs of seed {found.seed} differ"
    assert once.violations == twice.violations
    return replace(
        found,
        check=kinds_of(once),
        violation="\n".join(once.violations).replace(f"{TABLE.parents[2]}/", "")[:VIOLATION_MAX],
        events=once.events,
        trace_sha256=once.trace_sha256,
        commit=commit(),
        date=datetime.now(UTC).date().isoformat(),
    )


def refresh(found: dict[str, Found], names: Sequence[str]) -> None:
    """The figures of the product as it is now; what it does not find any more is to be hunted again."""
    for name in [name for name in names if name in found]:
        one = replayed(BUGS[name], found[name])
        if one.check and run_with(BUGS[name], one.seed, one.seconds, steps_of(one), present=False).fine:
            found[name] = one
        else:
            del found[name]
            print(f"{name}: not found on seed {one.seed} any more", flush=True)


KINDS = {
    "registers": "linearizability of registers",
    "files": "linearizability of files",
    "transactions": "serializability",
    "counters": "value of a counter",
    "at most once": "at-most-once calls",
    "locks": "no leaked locks",
    "two-phase commit": "no unfinished transactions",
    "replicas are equal": "replica convergence",
    "membership": "membership convergence",
    "chunks": "chunk integrity",
    "liveness": "liveness",
    "false failure detection": "accuracy of the failure detector",
}
"""Maps the first words of a violation to the name of the check that reports it."""

PHRASES = {
    "a scan of ": "consistent scans",
    "saw the balances": "constant sum of accounts",
    " tokens in a transaction ": "exactly one token",
    " shut down after an error ": "no unexpected shutdown",
    " ended with status ": "no unexpected shutdown",
    "cannot be applied": "no unexpected shutdown",
    "did not restart": "every node restarts",
    "did not start": "every node restarts",
    " failed: ": "no internal error",
}
"""Maps a phrase in a violation to the name of the check that reports it."""


def kinds_of(run: Run) -> str:
    """Return the names of the first checks that the run violates."""
    return ", ".join(list(dict.fromkeys(map(kind_of, run.violations)))[:KINDS_MAX])


def kind_of(violation: str) -> str:
    """Return the name of the check that has reported ``violation``."""
    head = violation.partition(":")[0]
    if head == "files" and AFTER_RECOVERY in violation:
        return "consistency of files and chunks"
    if head in KINDS:
        return KINDS[head]
    if name := next((name for phrase, name in PHRASES.items() if phrase in violation), ""):
        return name
    if re.fullmatch(r"[a-z -]+", head):  # an invariant of the journal
        return head
    return "liveness" if head in ("Timeout", "Unavailable") else "no internal error"


# the file of what was found, and the table


def load() -> tuple[dict[str, Found], dict[str, int]]:
    """What was found, and of the others how many seeds were tried."""
    if not FOUND.exists():
        return {}, {}
    data = json.loads(FOUND.read_text())
    return {name: Found(**one) for name, one in data["found"].items()}, data["tried"]


def load_soak() -> dict[str, dict[str, Any]]:
    """Return the results of ``soak_search.py``: for each bug the seeds tried, and the failed checks if it was found."""
    return json.loads(SOAK_FOUND.read_text()) if SOAK_FOUND.exists() else {}


def save(found: dict[str, Found], tried: dict[str, int]) -> None:
    data = {
        "found": {name: asdict(found[name]) for name in BUGS if name in found},
        "tried": {name: tried[name] for name in BUGS if name in tried and name not in found},
    }
    FOUND.write_text(json.dumps(data, indent=1) + "\n")


INTRODUCTION = """\
# Planted bugs

Well-known bugs are planted in the store one at a time (`tests/power/bugs.py`), and searched for in two ways. A seed
counts if its run violates a property with the bug, and none without it. Each search stops at its first detection.

| search | detected | command | last run |
|---|--:|---|---|
| **soak**: the unchanged soak test, from seed 1 | **{soak} of {bugs}** \
| `python tests/power/soak_search.py` | {soak_runs} |
| **targeted**: a fault schedule chosen for the bug, for some with changed constants or faults that only tests have \
| {targeted} of {bugs} | `python tests/power/hunt.py --refresh` | {targeted_runs} |

Only the first row measures the soak test. The second shows that the checks can see each bug.

The last two columns give the number of seeds until the detection; "> 6" means none in the 6 seeds tried. The failed
checks are those of the soak, or else of the targeted search.

| bug | module | defect | checks that fail | soak | targeted |
|---|---|---|---|--:|--:|"""


def table(found: dict[str, Found], tried: dict[str, int]) -> str:
    """Return the page ``build/reports/test-power.md``, which also has the results of ``soak_search.py``."""
    soak = load_soak()

    def runs(rows: Iterable[dict[str, Any]]) -> str:
        dates = {row["commit"]: row["date"] for row in sorted(rows, key=lambda row: row["date"])}
        return "; ".join(f"{date}, `{commit}`" for commit, date in dates.items())

    lines = [
        INTRODUCTION.format(
            bugs=len(BUGS), soak=sum(bool(row["check"]) for row in soak.values()), soak_runs=runs(soak.values()),
            targeted=len(found), targeted_runs=runs(map(asdict, found.values())),
        )
    ]  # fmt: skip
    for name, bug in BUGS.items():
        row, one = soak.get(name, {"seeds": 0, "check": ""}), found.get(name)
        by_soak = row["seeds"] if row["check"] else f"> {row['seeds']}" if row["seeds"] else "not run"
        targeted = one.seeds if one else f"> {tried.get(name, 0)}"
        checks = row["check"] or (one.check if one else "")
        lines.append(f"| `{name}` | {bug.where} | {bug.what} | {checks} | {by_soak} | {targeted} |")
    return "\n".join([*lines, ""])


def write_table(found: dict[str, Found], tried: dict[str, int]) -> None:
    TABLE.parent.mkdir(parents=True, exist_ok=True)
    TABLE.write_text(table(found, tried))


def main() -> int:
    parser = argparse.ArgumentParser(description="hunt planted bugs")
    parser.add_argument("bugs", nargs="*", metavar="BUG", help=f"default: all of {', '.join(BUGS)}")
    parser.add_argument("--seeds", type=int, default=SEEDS_MAX)
    parser.add_argument("--again", action="store_true", help="hunt also what was found")
    parser.add_argument("--refresh", action="store_true", help="first run what was found again, for its figures")
    parser.add_argument("--budget-s", type=float, default=float("inf"), help="end after so many seconds")
    parser.add_argument("--tries", type=int, default=SHRINK_RUNS_MAX, help="runs to make one smaller that was found")
    parser.add_argument("--shrink", action="store_true", help="make what was found smaller")
    parser.add_argument("--replay", action="store_true", help="run what was found again and print what breaks")
    options = parser.parse_args()
    if unknown := [name for name in options.bugs if name not in BUGS]:
        parser.error(f"there is no bug {', '.join(unknown)}; there are {', '.join(BUGS)}")
    chosen = options.bugs or list(BUGS)
    found, tried = load()
    if options.replay:
        return replay([found[name] for name in chosen if name in found])
    until_s = time.monotonic() + options.budget_s
    if options.again:
        for name in chosen:
            found.pop(name, None)
            tried.pop(name, None)
    if options.refresh:
        refresh(found, chosen)
        save(found, tried)
    for name in chosen:
        if name in found:
            if options.shrink and time.monotonic() < until_s:
                found[name] = shrunk(BUGS[name], found[name], options.tries)
                save(found, tried)
            continue
        one, seeds = hunt(BUGS[name], tried.get(name, 0), options.seeds, until_s, options.tries)
        tried[name] = seeds
        if one is not None:
            one.seeds = seeds
            found[name] = one
        save(found, tried)
        print(f"{name}: {f'{one.check} ({seeds} seeds)' if one else f'not found in {seeds} seeds'}", flush=True)
    write_table(found, tried)
    missing = [name for name in BUGS if name not in found]
    print(f"found {len(found)} of {len(BUGS)}" + (f"; not: {', '.join(missing)}" if missing else ""))
    return 1 if missing else 0


def replay(some: Sequence[Found]) -> int:
    for one in some:
        run = run_with(BUGS[one.bug], one.seed, one.seconds, steps_of(one))
        print(f"{one.bug}: seed {one.seed}, {one.seconds:g} s, {run.events:,} events, trace {run.trace_sha256[:16]}")
        for step in steps_of(one):
            print(f"  {step}")
        for violation in run.violations:
            print(f"  breaks: {violation}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
