"""The circle of the ring, as a plain band or with named tokens."""

from __future__ import annotations

import cmath
import math
from bisect import bisect_left
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Final, NamedTuple

from gostore.viz.cluster.networkx_graph import NAMED_TOKENS_MAX
from gostore.viz.graphs.sketch import Box, Sketch, box_around, disc_px, point, polyline
from gostore.viz.palette import INK, LINE, MUTED

if TYPE_CHECKING:
    import networkx as nx

BAND_PX: Final = 11
DISC_PX: Final = 24
LABEL_PX: Final = 14
SPREAD_ROUNDS: Final = 200


class Token(NamedTuple):
    """A token at the end of an arc. ``turn`` and ``share`` are fractions of the ring."""

    turn: float
    share: float
    node: str
    color: str
    owners: Sequence[str]


def tokens_of(graph: nx.DiGraph) -> list[Token]:
    return sorted(Token(*(data[field] for field in Token._fields)) for data in graph.nodes.values())


def next_token(tokens: Sequence[Token], turn: float) -> int:
    """Return the index of the first token clockwise from a position."""
    return bisect_left(tokens, turn, key=lambda token: token.turn) % len(tokens)


class Dial(NamedTuple):
    """A circle whose positions are fractions of a turn, clockwise from the top."""

    centre: complex
    radius: float

    def at(self, turn: float, offset: float = 0.0) -> complex:
        return self.centre + cmath.rect(self.radius + offset, math.tau * (turn - 0.25))

    def arc(self, start: float, end: float, offset: float = 0.0, least_px: float = 0.0) -> str:
        """Return the path of an arc, which is drawn at least ``least_px`` long."""
        more = max(least_px / (math.tau * self.radius) - (end - start), 0) / 2
        radii = point(complex(1, 1) * (self.radius + offset))
        # Three parts, because a single arc cannot close a circle, and rounding displaces a half circle.
        third = (end - start) / 3
        turns = [start + third, end - third, end] if end - start > 0.45 else [end + more]
        arcs = "".join(f"A{radii} 0 0 1 {point(self.at(turn, offset))}" for turn in turns)
        return f"M{point(self.at(start - more, offset))}{arcs}"

    def draw_band(self, sketch: Sketch) -> None:
        sketch.dot(self.centre, 2 * self.radius, "none", LINE, stroke_width=BAND_PX)
        top = self.at(0, 19)
        sketch.line(self.at(0, 24), self.at(0, BAND_PX / 2), MUTED)
        sketch.text(top.real - 5, top.imag, "hash 0", MUTED, "end")
        sketch.path(self.arc(0, 0.03, 19), MUTED, 1)
        sketch.tip(self.at(0.035, 19), self.at(0.035) - self.at(0.025), MUTED)

    def disc_width(self, tokens: Sequence[Token]) -> float:
        """Return the width of the discs that name the tokens, or 0 if they lack room."""
        if len(tokens) > NAMED_TOKENS_MAX:
            return 0
        width = max(disc_px(token.node, DISC_PX) for token in tokens)
        room = math.tau * (self.radius - 14 - width / 2) / len(tokens) - 1
        return min(width, room) if room >= width - 6 and width < 0.7 * self.radius else 0

    def draw_tokens(self, sketch: Sketch, tokens: Sequence[Token], faulty: Mapping[str, str]) -> dict[float, Box]:
        """Draw each token as a named disc, and return the discs by the positions of the tokens.

        A disc that lacks room moves along the ring, and keeps a line to its token.
        """
        width = self.disc_width(tokens)
        offset = -14 - width / 2
        gap = (width + 1) / (math.tau * (self.radius + offset))
        places = [token.turn for token in tokens]
        for _ in range(SPREAD_ROUNDS if len(tokens) > 1 else 0):
            for number in range(len(places)):
                lack = max(gap - (places[number] - places[number - 1] + (number == 0)), 0)
                places[number - 1] -= lack / 2
                places[number] += lack / 2
        for token in tokens:
            sketch.path(self.arc(token.turn - token.share, token.turn), token.color, BAND_PX)
        sketch.begin_layer()
        for token, place in zip(tokens, places, strict=True):
            sketch.path(polyline([self.at(token.turn, 7), self.at(token.turn, -7), self.at(place, offset)]), INK, 1.2)
        boxes = [box_around(self.at(place, offset), width, DISC_PX) for place in places]
        for box in boxes:
            sketch.cover(box)
            sketch.reserve(box)
        for token, box in zip(tokens, boxes, strict=True):
            sketch.disc(box, token.node, token.color, is_hollow=token.node in faulty)
            sketch.target("node", token.node, box)
        return {token.turn: box for token, box in zip(tokens, boxes, strict=True)}

    def inner_edge(self, disc: Box) -> complex:
        """Return the place for a badge on the side of a disc that faces the centre."""
        way = cmath.rect(1, cmath.phase(self.centre - disc.middle))
        return disc.middle + complex(way.real * ((disc.right - disc.left) / 2 + 6), way.imag * (DISC_PX / 2 + 6))

    def places_beside(self, disc: Box, discs: Collection[Box], width: float) -> Iterator[complex]:
        """Yield the places inside the ring where a label touches this disc, and is nearer to it than to others."""
        middle = disc.middle
        inwards = cmath.phase(self.centre - middle)
        half = complex(width + disc.right - disc.left, DISC_PX + LABEL_PX) / 2 + complex(2, 0.5)
        for degrees in sorted(range(-90, 91, 10), key=abs):
            way = cmath.rect(1, inwards + math.radians(degrees))
            at = middle + way / max(abs(way.real) / half.real, abs(way.imag) / half.imag)
            is_inside = all(abs(at + side - self.centre) < self.radius - BAND_PX for side in (-width / 2, width / 2))
            if is_inside and min(discs, key=lambda other: abs(other.middle - at)) == disc:
                yield at
