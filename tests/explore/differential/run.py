"""Compares the model checker with the reference explorer on any number of random protocols.

    python -m tests.explore.differential.run --protocols 5000

It takes seeds in order until that many protocols have been compared; those with too many states are counted as skipped.
The exit status is 1 if there was a disagreement.
"""

from __future__ import annotations

import argparse
import gc
import sys
import time
from collections import Counter

from tests.explore.differential.comparison import Report, compare
from tests.explore.differential.generator import FAMILIES, family_of, generate
from tests.explore.differential.minimizer import minimize

SEEDS_PER_PROTOCOL_MAX = 10


def describe(seed: int, report: Report) -> str:
    """Describe the disagreement of ``seed`` by a minimized table."""
    table = minimize(generate(seed), lambda smaller: compare(smaller, seed).kind == report.kind)
    return f"seed {seed}: {report.kind}\n{table}\n{compare(table, seed).details}"


def main(arguments: list[str] | None = None) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--protocols", type=int, default=500, help="the number of protocols to compare")
    parser.add_argument("--seed", type=int, default=0, help="the first seed")
    parser.add_argument("--minimize", type=int, default=1, help="the number of disagreements of each kind to minimize")
    options = parser.parse_args(arguments)
    if options.protocols < 1:
        parser.error("--protocols must be at least 1")
    outcomes: dict[str, Counter[str]] = {family: Counter() for family in FAMILIES}
    counts: Counter[str] = Counter()
    kinds: Counter[str] = Counter()
    compared = 0
    for seed in range(options.seed, options.seed + options.protocols * SEEDS_PER_PROTOCOL_MAX):
        report = compare(generate(seed), seed)
        outcomes[family_of(seed)][report.outcome] += 1
        counts += report.counts
        if report.kind:
            kinds[report.kind] += 1
            is_minimized = kinds[report.kind] <= options.minimize
            print(describe(seed, report) if is_minimized else f"seed {seed}: {report.kind}", flush=True)
        compared += report.outcome != "skipped"
        if compared == options.protocols:
            break
    for label, counter in (*outcomes.items(), ("in all", counts), ("disagreements", kinds)):
        print(f"{label}: {', '.join(f'{count} {name}' for name, count in sorted(counter.items())) or 'none'}")
    print(
        f"seeds {options.seed} to {seed}: {compared} compared, {seed + 1 - options.seed - compared} skipped, "
        f"{kinds.total()} disagreements, {time.process_time():.0f} s of CPU"
    )
    return int(bool(kinds) or compared < options.protocols)


if __name__ == "__main__":
    gc.set_threshold(100_000)  # with the default, collections take a fifth of the time
    sys.exit(main())
