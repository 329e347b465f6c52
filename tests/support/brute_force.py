"""Random small histories, and a search through all their orders that shares no code with the checkers."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from random import Random
from typing import Any

import pytest

case_counts = pytest.mark.parametrize("cases", [300, pytest.param(5_000, marks=pytest.mark.sweep)])
"""Runs a differential test on the first 300 seeds, and as a sweep on the first 5,000."""

FATES = ("ok", "ok", "ok", "ok", "ok", "late", "never", "fail")
"""What happens to an operation. The client of a `late` or `never` one does not learn whether it took effect."""


@dataclass(frozen=True)
class Span:
    """The atomic steps of an operation, and its interval. Without an ``end``, any prefix of the steps may happen."""

    begin: int
    end: int | None
    steps: tuple[Any, ...]


def has_order(
    spans: Sequence[Span], start: Any, successors: Callable[[Any, Any], Iterable[Any]], *, real_time: bool = True
) -> bool:
    """Return whether the steps can run in some order. ``successors(state, step)`` lists the possible next states."""
    tried: set[str] = set()

    def extend(state: Any, done: tuple[int, ...]) -> bool:
        if repr((state, done)) in tried:
            return False
        tried.add(repr((state, done)))
        ends = [span.end for span, n in zip(spans, done, strict=True) if span.end is not None and n < len(span.steps)]
        return not ends or any(
            extend(after, (*done[:index], done[index] + 1, *done[index + 1 :]))
            for index, span in enumerate(spans)
            if done[index] < len(span.steps) and (not real_time or span.begin < min(ends))
            for after in successors(state, span.steps[done[index]])
        )

    return extend(start, (0,) * len(spans))


def schedule(rng: Random, count: int) -> Iterator[tuple[int, str]]:
    """Interleave ``count`` operations: yield (number, event), where an event is invoke, effect, ok, fail or info."""
    scripts = {
        "ok": ["invoke", "effect", "ok"],
        "late": ["invoke", "info", "effect"],
        "never": ["invoke", "info"],
        "fail": ["invoke", "fail"],
    }
    waiting = [(number, scripts[rng.choice(FATES)].copy()) for number in range(count)]
    concurrency = rng.choice([1, 2, 3, count])
    while waiting:
        number, events = rng.choice(waiting[:concurrency])
        yield number, events.pop(0)
        waiting = [entry for entry in waiting if entry[1]]


def compare(cases: int, outcomes: Callable[[Random], tuple[str, str]]) -> None:
    """Assert that the checker's outcome equals the expected one for each seed, and that the cases are varied."""
    counts: Counter[str] = Counter()
    for seed in range(cases):
        found, expected = outcomes(Random(seed))
        assert found == expected, f"seed {seed}"
        counts[found] += 1
    print(dict(sorted(counts.items())))
    assert min(counts["holds"], counts["violated"]) >= cases // 20, counts
