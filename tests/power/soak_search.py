"""Search for each planted bug with the soak test's own configuration, and stop at its first detection.

    python tests/power/soak_search.py [BUG ...] [--seeds 100] [--budget-s 600] [--again]

Unlike ``hunt.py``, this chooses no schedule, constant or setting for a bug: each run is that of ``make soak`` with the
bug's patch. A seed counts if it violates a property with the bug, and none without it. The bugs take turns, seed by
seed, and ``soak_found.json`` is saved after every run, so an interrupted search continues where it stopped.
"""

from __future__ import annotations

import argparse
import json
import sys
import time
from collections.abc import Sequence
from datetime import UTC, datetime
from functools import cache
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).parent))

import hunt
from bugs import BUGS

from gostore.experiments.code_version import commit
from gostore.experiments.simulation import Run, run_seed
from gostore.experiments.soak import SoakPlan

PLAN = SoakPlan()
SEEDS_MAX = 100


def soak_run(seed: int) -> Run:
    return run_seed(seed, nodes=PLAN.nodes, seconds=PLAN.seconds, faults=PLAN.profile, hashed=False, **PLAN.settings)


@cache
def is_clean(seed: int) -> bool:
    """Return whether the unmodified store passes with this seed."""
    run = soak_run(seed)
    if not run.fine:
        print(f"seed {seed} fails without any planted bug: {[*run.violations, *run.unknown][0]}", flush=True)
    return run.fine


def failed_checks(name: str, seed: int) -> str:
    """Return the names of the checks that the soak's run of a seed violates with the bug, or ""."""
    with BUGS[name].patch():
        run = soak_run(seed)
    hunt.check_patch_fits(name, run)
    return hunt.kinds_of(run)


def search(names: Sequence[str], results: dict[str, Any], seeds: int, budget_s: float) -> None:
    """Try further seeds for the undetected bugs, until each has had ``seeds`` or the CPU time ``budget_s`` is spent."""
    until_s = time.process_time() + budget_s
    for seed in range(1, seeds + 1):
        for name in names:
            earlier = results.get(name, {"seeds": 0, "check": ""})
            if earlier["check"] or earlier["seeds"] >= seed:
                continue
            if time.process_time() > until_s:
                return
            check = failed_checks(name, seed)
            check = check if check and is_clean(seed) else ""
            today = datetime.now(UTC).date().isoformat()
            results[name] = {"seeds": seed, "check": check, "commit": commit(), "date": today}
            ordered = {bug: results[bug] for bug in BUGS if bug in results}
            hunt.SOAK_FOUND.write_text(json.dumps(ordered, indent=1) + "\n")
            print(f"{name}, seed {seed}: {check or 'not detected'}", flush=True)


def main() -> int:
    parser = argparse.ArgumentParser(description="search for planted bugs with the soak test's configuration")
    parser.add_argument("bugs", nargs="*", metavar="BUG", help="default: all")
    parser.add_argument("--seeds", type=int, default=SEEDS_MAX, help="the last seed to try")
    parser.add_argument("--budget-s", type=float, default=float("inf"), help="stop after so many seconds of CPU time")
    parser.add_argument("--again", action="store_true", help="begin at seed 1, as is needed after the store changes")
    options = parser.parse_args()
    if unknown := [name for name in options.bugs if name not in BUGS]:
        parser.error(f"there is no bug {', '.join(unknown)}; there are {', '.join(BUGS)}")
    chosen = options.bugs or list(BUGS)
    results = {name: row for name, row in hunt.load_soak().items() if not (options.again and name in chosen)}
    search(chosen, results, options.seeds, options.budget_s)
    hunt.write_table(*hunt.load())
    missing = [name for name in chosen if not results.get(name, {}).get("check")]
    print(f"detected {len(chosen) - len(missing)} of {len(chosen)}" + f"; not: {', '.join(missing)}" * bool(missing))
    return 1 if missing else 0


if __name__ == "__main__":
    sys.exit(main())
