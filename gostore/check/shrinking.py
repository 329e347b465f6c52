"""Reduces a failing input to a minimal one by delta debugging (Zeller and Hildebrandt, IEEE TSE 2002)."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TypeVar

T = TypeVar("T")


def minimal_subset(items: Sequence[T], fails: Callable[[list[T]], bool | None]) -> tuple[list[T], bool]:
    """Return a subset of the failing ``items`` that still fails, and whether no single item can be removed from it.

    ``fails`` returns None if it cannot tell, for example because its budget is exhausted; those items are kept. Later
    items are removed first, so that the subset shows the earliest failure.
    """
    kept, size, is_minimal = list(items), len(items), True
    while size > 1:
        size = min((size + 1) // 2, max(len(kept) // 2, 1))
        end, is_minimal = len(kept), True
        while end > 0:
            start = max(end - size, 0)
            fewer = kept[:start] + kept[end:]
            result = fails(fewer) if fewer else False
            if result:
                kept = fewer
            is_minimal &= result is not None
            end = start
    return kept, is_minimal
