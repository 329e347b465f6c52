"""Confidence intervals for means, proportions, medians and percentiles."""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from statistics import NormalDist, fmean, stdev
from typing import Final

LEVEL: Final = 0.95

RUNS_MAX: Final = 1_000

SKEW_FACTOR: Final = 4
"""Multiplies a sample's skewness, because the samples that miss a heavy tail also understate it. With 4, ten runs of a
log-normal or a Pareto distribution with a finite variance cover its mean in 90 % of experiments."""


def t_quantile(p: float, freedom: int) -> float:
    """Return the quantile of Student's t distribution for a probability ``p`` above 0.5.

    It is exact for 1 and 2 degrees of freedom. For more, it uses the expansion of Abramowitz and Stegun, 26.7.5, whose
    error at 97.5 % is below half a percent.
    """
    if freedom == 1:
        return math.tan(math.pi * (p - 0.5))
    if freedom == 2:
        return (2 * p - 1) * math.sqrt(2 / (4 * p * (1 - p)))
    z = NormalDist().inv_cdf(p)
    n = float(freedom)
    return (
        z
        + (z**3 + z) / (4 * n)
        + (5 * z**5 + 16 * z**3 + 3 * z) / (96 * n**2)
        + (3 * z**7 + 19 * z**5 + 17 * z**3 - 15 * z) / (384 * n**3)
        + (79 * z**9 + 776 * z**7 + 1482 * z**5 - 1920 * z**3 - 945 * z) / (92160 * n**4)
    )


def mean_interval(
    values: Sequence[float], is_share: bool = False, level: float = LEVEL, others: float = math.inf
) -> tuple[float, float, float]:
    """Return ``(mean, low, high)`` for the mean of the values' distribution. One value gives infinite ends.

    This is Student's t interval or, for shares, :func:`proportion_interval`. Its end on the side of the longer
    tail is moved out by the first term of the Cornish-Fisher expansion (Johnson 1978). No interval allows for an
    outcome so rare that no value hints at it. With a finite ``others``, the result is a prediction interval for the
    mean of that many further values.
    """
    mean = fmean(values)
    count = len(values)
    if count < 2:
        return mean, -math.inf, math.inf
    t = t_quantile((1 + level) / 2, count - 1)
    spread = stdev(values)
    half = t * spread * math.sqrt(1 / count + 1 / others)
    is_binary = is_share and {*values} <= {0, 1}
    is_wilson = is_binary or (is_share and spread)
    _, low, high = proportion_interval(values, level, others) if is_wilson else (mean, mean - half, mean + half)
    if count > 2 and spread and not is_binary:
        skewness = count / ((count - 1) * (count - 2)) * sum(((value - mean) / spread) ** 3 for value in values)
        # The expansion fails for very few values, so the shift is at most t standard deviations.
        shift = max(-t, min(t, SKEW_FACTOR * skewness * (2 * t**2 + 1) / (6 * count))) * spread
        low = min(low, mean - half + shift)
        high = max(high, mean + half + shift)
    return (mean, max(0.0, low), min(1.0, high)) if is_share else (mean, low, high)


def proportion_interval(
    values: Sequence[float], level: float = LEVEL, others: float = math.inf
) -> tuple[float, float, float]:
    """Return ``(mean, low, high)`` for proportions between 0 and 1, using the Wilson score interval.

    The interval stays within 0 and 1, and has a nonzero width at both ends. If all values are 0 or 1, each counts as
    one trial. Otherwise they must differ, and their spread determines the effective sample size (Korn and Graubard
    1998). ``others`` is as in :func:`mean_interval`.
    """
    mean = fmean(values)
    count = float(len(values))
    z = NormalDist().inv_cdf((1 + level) / 2)
    is_binary = {*values} <= {0, 1}
    if not is_binary:
        z = t_quantile((1 + level) / 2, len(values) - 1)
        count = max(count, mean * (1 - mean) * count / stdev(values) ** 2)
    count = 1 / (1 / count + 1 / others)
    middle = (mean + z**2 / (2 * count)) / (1 + z**2 / count)
    half = z / (1 + z**2 / count) * math.sqrt(mean * (1 - mean) / count + z**2 / (4 * count**2))
    # After one or two successes or failures, Wilson's nearer end is too close. Approximately Poisson's replaces it
    # (Brown, Cai and DasGupta 2001).
    rare = {1.0: (1 - level) / count, 2.0: math.sqrt(2 * (1 - level)) / count} if is_binary else {}
    low = min(mean, middle - half, rare.get(sum(values), 1.0))
    high = max(mean, middle + half, 1 - rare.get(len(values) - sum(values), 1.0))
    return mean, max(0.0, low), min(1.0, high)


def median_range(values: Sequence[float], others: float, level: float = 0.99) -> tuple[float, float]:
    """Return a prediction interval, at ``level``, for the median of ``others`` further values from the same source.

    The interval is distribution-free and allows for the spread of both samples: the fraction of a distribution below
    the median of n samples is approximately normal with mean 1/2 and variance 1 / (4 n), and the two variances add. An
    end is infinite if there are too few values.
    """
    ordered = sorted(values)
    count = len(ordered)
    half = NormalDist().inv_cdf((1 + level) / 2) * math.sqrt(1 / count + 1 / others) / 2
    low = math.floor((0.5 - half) * count)
    high = math.ceil((0.5 + half) * count) - 1
    return ordered[low] if low >= 0 else -math.inf, ordered[high] if high < count else math.inf


def runs_needed(others: float, level: float = 0.99) -> int:
    """Return how many values :func:`median_range` needs to give a finite interval; at most :data:`RUNS_MAX`."""
    return next(
        (n for n in range(2, RUNS_MAX) if all(map(math.isfinite, median_range(range(n), others, level)))), RUNS_MAX
    )


def percentile_of(values: Iterable[float], percent: float) -> float:
    """Return the given percentile of the values, interpolating linearly between neighbours as NumPy does."""
    ordered = sorted(values)
    rank = percent / 100 * (len(ordered) - 1)
    low = ordered[math.floor(rank)]
    high = ordered[math.ceil(rank)]
    return low if low == high else low + (high - low) * (rank - math.floor(rank))


def percentile_name(percent: float) -> str:
    """Return the English name of a percentile, such as "99th percentile" for 99 or "median" for 50."""
    text = f"{percent:g}"
    ending = "th" if text[-2:-1] == "1" else {"1": "st", "2": "nd", "3": "rd"}.get(text[-1], "th")
    return "median" if percent == 50 else f"{text}{ending} percentile"


def percentile_range(values: Sequence[float], percent: float, level: float = LEVEL) -> tuple[float, float]:
    """Return a distribution-free confidence interval for a percentile of the values' distribution.

    Its ends are two of the values. The number of values below the percentile is binomial, approximated here as normal.
    An end is infinite if there are too few values.
    """
    ordered = sorted(values)
    share = percent / 100
    middle = share * len(ordered)
    half = NormalDist().inv_cdf((1 + level) / 2) * math.sqrt(middle * (1 - share))
    low = math.floor(middle - half)
    high = math.ceil(middle + half)
    return (ordered[low - 1] if low >= 1 else -math.inf, ordered[high] if high < len(ordered) else math.inf)
