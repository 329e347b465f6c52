"""Finds a minimal subset of replies, deliveries or nodes that is enough to violate a property."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Final, TypeVar

T = TypeVar("T")

FACTS_MAX: Final = 200
"""Only this many of the latest facts are considered, because each costs one evaluation of the property."""


def minimal_failing_subset(facts: Sequence[T], breaks: Callable[[list[T]], object]) -> list[T]:
    """Return a subset of ``facts`` that still violates the property; ``breaks`` returns true for a violating list.

    Facts are removed one at a time, earliest first. If ``breaks`` raises an exception without some fact, that fact is
    kept.
    """
    subset = list(facts[-FACTS_MAX:])
    for fact in list(subset):
        fewer = [other for other in subset if other is not fact]
        with suppress(Exception):
            if fewer and breaks(fewer):
                subset = fewer
    return subset
