"""The duration of a timer that a random draw has set, which stands for every duration in a range."""

from __future__ import annotations

from typing import Self


class Duration(float):
    """Seconds that may be anything from ``shortest`` to ``longest``. As a float, it is the value that a replay uses."""

    __slots__ = ("longest", "shortest")

    shortest: float
    longest: float

    def __new__(cls, seconds: float, shortest: float, longest: float) -> Self:
        duration = super().__new__(cls, seconds)
        duration.shortest, duration.longest = shortest, longest
        return duration


def shortest(seconds: float) -> float:
    """Return the least time after which a timer that was set to ``seconds`` expires."""
    return seconds.shortest if isinstance(seconds, Duration) else seconds


def longest(seconds: float) -> float:
    """Return the greatest time after which a timer that was set to ``seconds`` expires."""
    return seconds.longest if isinstance(seconds, Duration) else seconds
