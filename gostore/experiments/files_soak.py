"""The file system's workload for :func:`gostore.experiments.soak.soak`, with a command that runs it.

python -m gostore.experiments.files_soak --seeds 1000 --faults disks --tally .soak/files.jsonl
"""

from __future__ import annotations

import sys
import time
from pathlib import Path
from typing import Final, NamedTuple

import click

from gostore.experiments.code_version import code_hash, new_seeds
from gostore.experiments.files_workload import run_files
from gostore.experiments.resumable import Row, read_rows, total_of
from gostore.experiments.soak import soak
from gostore.faults import generators

FIELDS: Final = ("seed", "code", "seconds", "faults", "done", "wrong")
"""The fields that every line of the tally must have."""
PROFILES: Final = ("power", "promised")
"""The fault profiles that seeds alternate between, unless one profile is chosen."""
LARGE: Final = 5
"""Every fifth seed runs five nodes. The others run three, which costs a third, and any two of them are a majority."""


class SoakPlan(NamedTuple):
    """The settings of a soak test of the file system.

    ``seconds`` is the virtual duration of each run. ``faults`` names the fault profile; if it is empty, the seeds
    alternate between the profiles in :data:`PROFILES`.
    """

    seconds: float
    faults: str = ""

    def profile(self, seed: int) -> str:
        return self.faults or PROFILES[seed % len(PROFILES)]

    def run(self, seed: int, *, hashed: bool) -> Row:
        return run_one(seed, self)

    def reusable_rows(self, file: Path) -> list[Row]:
        rows = read_rows(file, FIELDS, "expected a run's result row, as this command writes it")
        same = [row for row in rows if (row["code"], row["seconds"]) == (code_hash(), self.seconds)]
        return [row for row in same if row["faults"] == self.profile(row["seed"])]


def run_one(seed: int, plan: SoakPlan) -> Row:
    """Simulate the file workload with one seed, and return its row for the soak test's result file.

    In that row, ``wrong`` lists the violations and ``done`` counts the acknowledged operations by kind.
    """
    start_s = time.perf_counter()
    seconds = plan.seconds
    profile = plan.profile(seed)
    nodes = 3 if seed % LARGE else 5
    run = run_files(seed, nodes=nodes, seconds=seconds, profile=profile)
    return {
        "code": code_hash(), "seconds": seconds, "seed": seed, "nodes": nodes, "faults": profile,
        "wall_s": round(time.perf_counter() - start_s, 3), "done": run.done, "wrong": run.wrong,
    }  # fmt: skip


def soak_files(first: int, seeds: int, seconds: float, tally: Path, jobs: int = 1, faults: str = "") -> list[Row]:
    """Simulate the file workload with ``seeds`` seeds from ``first`` on, and return one result row per seed.

    New rows are appended to the result file ``tally``. Seeds that it already has for this code and these settings are
    not run again.
    """
    return soak(range(first, first + seeds), SoakPlan(seconds, faults), jobs=jobs, file=tally, progress=_print_failure)


def _print_failure(row: Row) -> None:
    if row["wrong"]:
        print(f"seed {row['seed']}, faults {row['faults']}: {'; '.join(row['wrong'])}", flush=True)


@click.command()
@click.option("--first", default=1, help="The first seed.")
@click.option("--new", is_flag=True, help="Derive the first seed from the Git commit, instead of using --first.")
@click.option("--seeds", default=100)
@click.option("--seconds", default=3.0, help="Virtual seconds per run.")
@click.option("--faults", type=click.Choice(["power", *generators.PROFILES]), help="By default, two alternate.")
@click.option("--jobs", default=1, help="The number of processes.")
@click.option("--tally", type=Path, default=".soak/files.jsonl")
def main(*, first: int, new: bool, seeds: int, seconds: float, faults: str | None, jobs: int, tally: Path) -> None:
    """Run the file system's workload for many seeds."""
    rows = soak_files(new_seeds(seeds).start if new else first, seeds, seconds, tally, jobs, faults or "")
    total = total_of(row["done"] for row in rows)
    failed = [row["seed"] for row in rows if row["wrong"]]
    print(", ".join(f"{what} {count:,}" for what, count in sorted(total.items())))
    print(f"{len(rows):,} seeds, {len(failed)} with a violation{': ' if failed else ''}{failed or ''}")
    sys.exit(bool(failed))


if __name__ == "__main__":
    from gostore.experiments import files_soak  # noqa: PLW0406 - worker processes import it by this name

    files_soak.main()
