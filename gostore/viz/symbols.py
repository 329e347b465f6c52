"""The shape, the colours and the word of each symbol of a cluster's picture.

A still (:func:`draw_symbol`, :func:`draw_line`) and a page only place these symbols. :mod:`gostore.viz.assets` gives
the page their outlines, and a CSS class ``gs-NAME`` with the colours of each.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, NamedTuple

from gostore.viz.palette import DROP, GONE, INK, MUTED, PAPER

OWN: Final = "currentColor"
"""Stands for the colour of the node to which a symbol belongs."""


class Symbol(NamedTuple):
    """``outline`` is an SVG path with relative coordinates, in pixels from the symbol's centre. A line has none."""

    outline: str = ""
    fill: str = "none"
    stroke: str = "none"
    width: float = 1.5
    dashes: str = ""

    def attributes(self, color: str = INK) -> str:
        """Return the SVG attributes of its look, for a node of this colour."""
        look = f'fill="{self.fill}" stroke="{self.stroke}" stroke-width="{self.width:g}"'.replace(OWN, color)
        return f'{look} stroke-dasharray="{self.dashes}"' if self.dashes else look


def _circle(radius: float) -> str:
    half = f"a{radius:g} {radius:g} 0 0 0"
    return f"m{-radius:g} 0{half} {2 * radius:g} 0{half} {-2 * radius:g} 0z"


_SQUARE: Final = "m-4-4h8v8h-8z"
_CROSS: Final = "m-4-4l8 8m0-8l-8 8"
_OF_SERVICE: Final = {"fs": _circle(4), "db": _SQUARE, "cls": "m0-5l5 5l-5 5l-5-5z", "other": "m0-4l5 7h-10z"}

SYMBOLS: Final = {
    # on the ring
    "chunk": Symbol(_circle(3.5), PAPER, INK),
    "lacks-copy": Symbol(_circle(7), PAPER, DROP, 2),
    "stacked-chunk": Symbol(_circle(2), MUTED),
    "short-chunk": Symbol(_circle(2), DROP),
    "shard": Symbol(_SQUARE, GONE),
    "short-shard": Symbol(_SQUARE, DROP),
    "chosen-shard": Symbol(_SQUARE, INK),
    "badge": Symbol(_circle(8.5), INK),
    "short-badge": Symbol(_circle(8.5), DROP),
    "token": Symbol(_circle(7), OWN, INK),
    "stem": Symbol(stroke=OWN, width=4),
    "tick": Symbol(stroke=INK, width=3),
    "minor-tick": Symbol(stroke=INK),
    "thread": Symbol(stroke=INK, width=1, dashes="2 4"),
    "crown": Symbol(stroke=OWN, width=1.6, dashes="2 3"),
    # the faults of the network
    "cross": Symbol(_CROSS, stroke=DROP, width=2),
    "wall": Symbol(stroke=DROP, width=4, dashes="12 7"),
    "blocked": Symbol(stroke=DROP, dashes="2 4"),
    "slow": Symbol(stroke=DROP, dashes="6 4"),
}

COPIES: Final = {
    "chunk": (Symbol(_circle(5), OWN), "●", "copy"),
    "shard": (Symbol(_SQUARE, OWN), "■", "follower"),
    "lagging": (Symbol(_SQUARE, stroke=OWN, width=2), "□", "follower"),
    "leader": (Symbol("m0-7l4 13l-11-8h14l-11 8z", OWN), "★", "leader"),
    "missing": (Symbol(_circle(5), stroke=DROP, width=2, dashes="2 2"), "◌", "missing"),
    "down": (Symbol(_CROSS, stroke=MUTED, width=1.8), "\u00d7", "down"),
}
"""The symbol of a copy in the store's table, the character that stands for it in a text, and its word."""

MESSAGES: Final = {
    f"{kind} {service}": symbol
    for service, outline in _OF_SERVICE.items()
    for kind, symbol in {
        "call": Symbol(outline, PAPER, INK),
        "copy": Symbol(outline, INK),
        "chunk": Symbol(outline, INK),
        "gossip": Symbol(outline, GONE),
    }.items()
}
"""The symbol of a message, by its kind and its service. A request is hollow, data is solid, and a heartbeat is grey."""
MESSAGES.update({
    "call ": MESSAGES["copy fs"], "copy ": MESSAGES["copy db"], "gossip ": MESSAGES["gossip cls"],
    "drop ": SYMBOLS["cross"],
})  # fmt: skip

NODE_DASHES: Final = {"suspect": "6 5", "paused": "6 5", "cut": "6 5", "arriving": "2 3", "departing": "2 3"}
"""The rim of a node's disc, by the node's look."""

LEGEND: Final = {
    "call": MESSAGES["call fs"],
    "copy": MESSAGES["copy db"],
    "chunk": MESSAGES["chunk fs"],
    "gossip": MESSAGES["gossip cls"],
    "dropped": SYMBOLS["cross"],
    "suspected": Symbol(_circle(6), stroke=DROP, width=2, dashes="4 3"),
    "down": Symbol(_circle(6), stroke=GONE, width=1.8),
    "master": SYMBOLS["crown"]._replace(outline=_circle(7), stroke=INK),
    "timer": Symbol("m0-6a6 6 0 1 1-6 6", stroke=MUTED, width=2.2),
    "wall": Symbol("m0-9v18", stroke=DROP, width=2.5, dashes="4 2.5"),
}
"""The symbols below the live view, by their terms (:mod:`gostore.viz.status.terms`)."""

STATE_SYMBOLS: Final = {
    "up": "✓", "suspect": "!", "suspected": "!", "unknown": "?", "down": "\u00d7", "paused": "‖", "starting": "↑",
    "joining": "+", "leaving": "\u2212", "stopped": "off", "not yet": "no", "decided": "self",
    "former replica": "former",
}  # fmt: skip
"""What the store's table has in place of a word that is wider than its column."""

WORDS: Final = {
    "clients": "clients", "services": "messages\n○ fs\n□ db\n◇ cls", "calls": "calls", "failures": "failed tasks",
    "diagram": "Messages", "unexplained": "No information about it is available.",
}  # fmt: skip
"""The fixed labels of a picture. ``services`` is the key to the shapes of the messages."""


def draw_symbol(symbol: Symbol, *points: complex, color: str = INK) -> str:
    """Return one SVG element that has the symbol at each point."""
    path = "".join(f"M{at.real:.1f} {at.imag:.1f}{symbol.outline}" for at in points)
    return path and f'<path d="{path}" {symbol.attributes(color)}/>'


def draw_line(symbol: Symbol, *lines: Iterable[complex], color: str = INK) -> str:
    """Return one SVG element that has these polylines, with the look of a symbol."""
    path = "".join("M" + "L".join(f"{at.real:.1f} {at.imag:.1f}" for at in line) for line in lines)
    return path and f'<path d="{path}" {symbol.attributes(color)}/>'
