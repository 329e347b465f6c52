"""Checks of the parameters that several algorithms share."""

from __future__ import annotations

import math


def check_seconds(name: str, seconds: float) -> float:
    """Return the parameter ``seconds``. Raises ``ValueError`` unless it is a positive duration."""
    if not isinstance(seconds, int | float) or not 0 < seconds < math.inf:
        raise ValueError(f"{name} = {seconds!r}: expected a positive number of seconds")
    return seconds


def check_count(name: str, count: int | None, most: int) -> int:
    """Return the parameter ``count``, or for None a majority of ``most``. Raises ``ValueError`` if out of range."""
    if count is None:
        return most // 2 + 1
    if count not in range(1, most + 1):
        raise ValueError(f"{name} = {count!r}: expected a whole number from 1 to {most}")
    return int(count)
