"""Each 95 % interval covers the true value in at least 90 % of 1,000 experiments. ``pytest -s`` prints how often."""

import math
import random

import pytest

from gostore.common.confidence_intervals import mean_interval, percentile_range

EXPERIMENTS = 1_000

# A draw, the mean, the median, and whether the values are shares.
DISTRIBUTIONS = {
    "normal": (lambda rng: rng.gauss(10, 1), 10, 10, False),
    "exponential": (lambda rng: rng.expovariate(1), 1, math.log(2), False),
    "log-normal": (lambda rng: rng.lognormvariate(0, 1), math.exp(0.5), 1, False),
    "Pareto": (lambda rng: rng.paretovariate(2.5), 5 / 3, 2**0.4, False),
    "all or nothing": (lambda rng: float(rng.random() < 0.9), 0.9, 1, True),
    "skewed share": (lambda rng: rng.betavariate(8, 0.5), 8 / 8.5, 0.97108, True),
}


@pytest.mark.parametrize("runs", [10, *(pytest.param(runs, marks=pytest.mark.slow) for runs in (20, 100))])
@pytest.mark.parametrize("name", DISTRIBUTIONS)
def test_an_interval_covers_the_truth(name, runs):
    draw, mean, median, is_share = DISTRIBUTIONS[name]
    rng = random.Random(1)
    samples = [[draw(rng) for _ in range(runs)] for _ in range(EXPERIMENTS)]
    means = sum(low <= mean <= high for _, low, high in (mean_interval(one, is_share) for one in samples))
    medians = sum(low <= median <= high for low, high in (percentile_range(one, 50) for one in samples))
    print(f"{name}, {runs} runs: mean {means / EXPERIMENTS:.1%}, median {medians / EXPERIMENTS:.1%}")
    assert min(means, medians) >= 0.9 * EXPERIMENTS
    assert means < EXPERIMENTS, "an interval that never misses says too little"


@pytest.mark.parametrize("runs", [3, 5, 8, 10, 20])
def test_runs_of_all_or_nothing_are_covered_at_every_probability(runs):
    intervals = [mean_interval([1.0] * ones + [0.0] * (runs - ones), is_share=True)[1:] for ones in range(runs + 1)]
    for p in (thousandths / 1000 for thousandths in range(1001)):
        covered = [ones for ones, (low, high) in enumerate(intervals) if low <= p <= high]
        assert sum(math.comb(runs, ones) * p**ones * (1 - p) ** (runs - ones) for ones in covered) >= 0.9
