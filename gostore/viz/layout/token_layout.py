"""Places each node of a ring with one token per node at that token, as textbooks do.

The nodes' discs stand just inside the ring. A disc that would cover that of an earlier node moves towards the centre,
but keeps its angle. A node therefore stays in place when another one joins.
"""

from __future__ import annotations

import cmath
import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

LARGE_DISCS_MAX: Final = 12
"""Up to this many nodes get large discs."""
LARGE_DISC: Final = 0.125
SMALL_DISC: Final = 0.08
"""The radius of a disc, as a fraction of the distance from the ring's centre to the outermost discs."""
SPACING: Final = 2.1
"""The least distance between the centres of two discs, in radii."""
ROWS_AT_CENTRE: Final = 3
"""Nodes without a token stand in up to this many circles around the centre."""


class TokenLayout(NamedTuple):
    """The (x, y) of each node in -1..1, with y downwards, and the radius of the discs in the same unit."""

    positions: dict[str, tuple[float, float]]
    disc: float


def layout_at_tokens(names: Sequence[str], turns: Mapping[str, float]) -> TokenLayout | None:
    """Place the nodes, given in the order of their joining, or return None if one of them finds no room.

    ``turns`` has each token as a fraction of a clockwise turn from the top. A node without a token stands near the
    centre.
    """
    disc = LARGE_DISC if len(names) <= LARGE_DISCS_MAX else SMALL_DISC
    gap = SPACING * disc
    placed: dict[str, complex] = {}
    for name in sorted(names, key=lambda name: name not in turns):
        spots = _below_token(turns[name], gap) if name in turns else _around_centre(gap)
        spot = _first_free(spots, list(placed.values()), gap)
        if spot is None:
            return None
        placed[name] = spot
    return TokenLayout({name: (spot.real, spot.imag) for name, spot in placed.items()}, disc)


def _below_token(turn: float, gap: float) -> Iterator[complex]:
    """Yield the spots on the line from a token to the centre, the outermost first."""
    for row in range(math.floor(1 / gap) + 1):
        yield cmath.rect(1 - row * gap, math.tau * (turn - 0.25))


def _around_centre(gap: float) -> Iterator[complex]:
    yield 0j
    for row in range(1, ROWS_AT_CENTRE):
        for place in range(6 * row):
            yield cmath.rect(row * gap, math.tau * place / (6 * row))


def _first_free(spots: Iterable[complex], taken: Sequence[complex], gap: float) -> complex | None:
    least = gap * (1 - 1e-9)  # Neighbouring spots are exactly one gap apart, but for rounding.
    return next((spot for spot in spots if all(abs(spot - other) >= least for other in taken)), None)
