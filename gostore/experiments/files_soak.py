"""Many seeds of :mod:`.files_workload`, resumable: each finished run is one line of a file.

    python -m gostore.experiments.files_soak --seeds 1000 --faults disks --tally .soak/files.jsonl

Lines of another state of the package do not count, and their seeds are run again.
"""

from __future__ import annotations

import argparse
import sys
import time
from pathlib import Path
from typing import Final, NamedTuple

from gostore.experiments.files_workload import run_files
from gostore.experiments.revision import code, new_seeds
from gostore.experiments.row_file import Row, read_rows
from gostore.experiments.rows import run_missing, total_of
from gostore.faults import generators

PROFILES: Final = ("power", "promised")
"""By turns, unless one is chosen."""
LARGE: Final = 5
"""Every so many seeds a cluster has five nodes, else three: a third of the work, and any two are a majority."""


class SoakPlan(NamedTuple):
    """``seconds``: virtual, of each run. ``faults``: a profile; empty for :data:`PROFILES`."""

    seconds: float
    faults: str = ""

    def profile(self, seed: int) -> str:
        return self.faults or PROFILES[seed % len(PROFILES)]


def run_one(seed: int, plan: SoakPlan) -> Row:
    """One line of a tally: ``seed``, ``wrong``, ``done``, ``wall_s``, ..."""
    begun_s = time.perf_counter()
    seconds, profile, nodes = plan.seconds, plan.profile(seed), 3 if seed % LARGE else 5
    run = run_files(seed, nodes=nodes, seconds=seconds, profile=profile)
    return {
        "code": code(), "seconds": seconds, "seed": seed, "nodes": nodes, "faults": profile,
        "wall_s": round(time.perf_counter() - begun_s, 3), "done": run.done, "wrong": run.wrong,
    }  # fmt: skip


def soak_files(first: int, seeds: int, seconds: float, tally: Path, jobs: int = 1, faults: str = "") -> list[Row]:
    """Run the seeds that the tally lacks; the rows of all, by seed. ``faults``: see :class:`SoakPlan`."""
    plan = SoakPlan(seconds, faults)
    rows = read_rows(
        tally, ("seed", "code", "seconds", "faults", "done", "wrong"), "expected a run as this command writes it"
    )
    same = [row for row in rows if (row["code"], row["seconds"]) == (code(), seconds)]
    known = [row for row in same if row["faults"] == plan.profile(row["seed"])]
    return run_missing(run_one, range(first, first + seeds), plan, jobs, known=known, file=tally, progress=_tell)


def _tell(row: Row) -> None:
    if row["wrong"]:
        print(f"seed {row['seed']}, faults {row['faults']}: {'; '.join(row['wrong'])}", flush=True)


def main() -> int:
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--first", type=int, default=1, help="the first seed")
    parser.add_argument("--new", action="store_true", help="seeds that depend on the commit, instead of --first")
    parser.add_argument("--seeds", type=int, default=100)
    parser.add_argument("--seconds", type=float, default=3.0, help="virtual, of each run")
    parser.add_argument("--faults", choices=["power", *generators.PROFILES], help="default: alternate power, promised")
    parser.add_argument("--jobs", type=int, default=1, help="processes")
    parser.add_argument("--tally", type=Path, default=Path(".soak/files.jsonl"))
    given = parser.parse_args()
    first = new_seeds(given.seeds).start if given.new else given.first
    rows = soak_files(first, given.seeds, given.seconds, given.tally, given.jobs, given.faults or "")
    total = total_of(row["done"] for row in rows)
    failed = [row["seed"] for row in rows if row["wrong"]]
    print(", ".join(f"{what} {count:,}" for what, count in sorted(total.items())))
    print(f"{len(rows):,} seeds, {len(failed)} with a broken promise{': ' if failed else ''}{failed or ''}")
    return bool(failed)


if __name__ == "__main__":
    from gostore.experiments import files_soak  # noqa: PLW0406 - other processes find its functions by this name

    sys.exit(files_soak.main())
