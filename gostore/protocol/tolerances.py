"""The number of faulty nodes that a class tolerates, as ``gs.assumes(tolerates=...)`` declares it."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Final

TOLERANCES: Final[Mapping[str, Callable[[int], int]]] = {
    "minority": lambda nodes: (nodes - 1) // 2,
    "third": lambda nodes: (nodes - 1) // 3,
    "quarter": lambda nodes: (nodes - 1) // 4,
    "all but one": lambda nodes: nodes - 1,
}
"""The number of faulty nodes that each value of ``tolerates`` allows in a cluster of a given size."""

BYZANTINE_DEFAULT: Final = "third"


def tolerated_count(tolerance: str | int, nodes: int) -> int:
    """Return how many of ``nodes`` nodes a value of ``tolerates`` allows to be faulty."""
    if isinstance(tolerance, int):
        return min(tolerance, nodes - 1)  # At least one node stays correct.
    return TOLERANCES[tolerance](nodes)
