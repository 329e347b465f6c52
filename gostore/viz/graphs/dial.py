"""The circle of the ring, as a plain band or with named tokens."""

from __future__ import annotations

import cmath
import math
from bisect import bisect_left
from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import starmap
from operator import itemgetter
from typing import TYPE_CHECKING, Final, NamedTuple

from gostore.viz.cluster.networkx_graph import NAMED_TOKENS_MAX
from gostore.viz.graphs.sketch import Box, Sketch, box_around, disc_px, point, polyline
from gostore.viz.graphs.wording import fit
from gostore.viz.palette import INK, LINE, MUTED

if TYPE_CHECKING:
    import networkx as nx

BAND_PX: Final = 11
DISC_PX: Final = 24
LABEL_PX: Final = 14
SPREAD_ROUNDS: Final = 200
NAME_PX: Final = 16
NAME_WIDTH_PX_MAX: Final = 58
"""The size of a node's name outside the ring."""
TICKS_MAX: Final = 400
"""More tokens would merge into a band."""
FREE_TURNS: Final = (0.07, 0.9)
"""The part of the circle that the mark of hash 0 leaves free."""
GOLDEN_TURN: Final = 0.382
"""Places that follow each other at this distance spread evenly, however many there are."""


class Token(NamedTuple):
    """A token at the end of an arc. ``turn`` and ``share`` are fractions of the ring."""

    turn: float
    share: float
    node: str
    color: str
    owners: Sequence[str]


class RingNode(NamedTuple):
    """A node with the positions of its tokens. ``number`` is its place in the order of the launch."""

    name: str
    number: int
    turns: Sequence[float]
    color: str
    is_faulty: bool


def tokens_of(graph: nx.DiGraph) -> list[Token]:
    return sorted(starmap(Token, map(itemgetter(*Token._fields), graph.nodes.values())))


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

    def draw_ticks(self, sketch: Sketch, nodes: Sequence[RingNode]) -> None:
        """Draw each token as a tick inside the band, in its node's colour."""
        if sum(len(node.turns) for node in nodes) <= TICKS_MAX:
            for node in nodes:
                ticks = (polyline([self.at(turn, -BAND_PX / 2), self.at(turn, -BAND_PX)]) for turn in node.turns)
                sketch.path("".join(ticks), node.color, 1.3)

    def draw_names(self, sketch: Sketch, nodes: Sequence[RingNode], bottom: float = math.inf) -> None:
        """Name each node outside the ring, at one of its tokens. The last nodes are left out if they find no room.

        A node prefers the token nearest to a place that depends only on its number, so it stays when others change.
        """
        top = self.at(0, 19)
        taken = [Box(top.real - 46, top.imag - 8, self.at(0.04, 19).real, top.imag + 14)]  # the mark of hash 0
        for node in nodes:
            width = min(disc_px(node.name, NAME_PX), NAME_WIDTH_PX_MAX)
            wanted = FREE_TURNS[0] + (FREE_TURNS[1] - FREE_TURNS[0]) * ((0.1 + GOLDEN_TURN * node.number) % 1)
            for turn in sorted(node.turns, key=lambda turn: abs((turn - wanted + 0.5) % 1 - 0.5)):
                reach = NAME_PX / 2 + (width - NAME_PX) / 2 * abs(math.sin(math.tau * turn))
                box = box_around(self.at(turn, BAND_PX / 2 + 4 + reach), width, NAME_PX)
                is_inside = box.left >= 0 and box.right <= sketch.width and box.top >= 0 and box.bottom <= bottom
                if is_inside and not any(map(box.overlaps, taken)):
                    taken.append(box)
                    sketch.line(self.at(turn, -BAND_PX), self.at(turn, BAND_PX / 2 + 4), INK, 1.1)
                    sketch.disc(box, fit(node.name, width - 6), node.color, is_hollow=node.is_faulty)
                    sketch.reserve(box)
                    sketch.target("node", node.name, box)
                    break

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
