"""The palette of the views, in which each colour has one meaning, and no colour alone carries it.

The colours are Okabe and Ito's ("Color Universal Design", 2008). Five of them identify the first nodes. Further nodes
have other colours, which not every eye tells apart, and therefore textures too. Vermilion marks faults: dropped,
partitioned, suspected. Everything else is drawn in the text colour and distinguished by shape and label. If a user's
graph has many groups, they get evenly spaced hues of similar lightness.
"""

from __future__ import annotations

import cmath
import colorsys
import re
import zlib
from collections.abc import Sequence
from typing import Final

OKABE_ITO: Final = ("#0072B2", "#E69F00", "#009E73", "#CC79A7", "#56B4E9", "#D55E00")

INK: Final = "#1f2933"
MUTED: Final = "#5d6975"
LINE: Final = "#d9dfe5"
PAPER: Final = "#ffffff"
GONE: Final = "#9aa5b1"

DROP: Final = "#D55E00"
"""Vermilion, which is reserved for faults such as dropped messages, partitions and suspicions."""

MARKER: Final = "#ffe466"
"""Yellow, which underlays what has changed in a live graph."""
ON_MARKER: Final = "#000000"
"""The colour of text on yellow, which stays dark in a dark theme."""

VIRIDIS: Final = ("#440154", "#472d7b", "#3b528b", "#2c728e", "#21918c", "#28ae80", "#5ec962", "#addc30", "#fde725")
"""Samples of van der Walt and Smith's colour map, whose lightness grows evenly."""

IDENTITIES: Final = OKABE_ITO[:5]
NODE_COLORS: Final = (*IDENTITIES, "#8A5CD6", "#8C9A1E", "#A06A48", "#1FBFB8", "#C23B86", "#9C9CF0", "#62BE55")
TEXTURES: Final = (
    "M0 8L8 0M-2 2L2-2M6 10L10 6", "M0 0L8 8M-2 6L2 10M6-2L10 2", "M4 0V8", "M0 4H8", "M0 8L8 0M0 0L8 8",
    "M4 0V8M0 4H8", "M1 4H5M5 0H8M5 8H8",
)  # fmt: skip
"""SVG paths of the patterns that distinguish nodes of the same colour. They count from 1, as 0 is no texture."""


def _spread_hues(lightness: float) -> list[str]:
    """Return colours whose hues are a golden angle apart, for the message types after the first eight."""
    channels = (colorsys.hls_to_rgb(number * 137.5 / 360 % 1, lightness, 0.55) for number in range(8, 24))
    return ["#" + "".join(f"{round(part * 255):02x}" for part in parts) for parts in channels]


TERM_COLORS: Final = ("#8c6d31", "#667085", "#7a4fd0")
"""Successive terms in a replica's log."""

TYPE_COLORS: Final = {
    "light": [
        "#0072b2", "#00805e", "#a8478a", "#946400", "#6650c8", "#0e7f91", "#5f7a1a", "#66707a", *_spread_hues(0.36),
    ],
    "dark": [
        "#56b4e9", "#2fc79b", "#e79bc6", "#f0b429", "#b3a1f0", "#5fd3e0", "#b7c973", "#a9b4bf", *_spread_hues(0.68),
    ],
}  # fmt: skip
"""The colours of a protocol's message types in each theme, in the order in which the types first occur in the run. The
debugger and the live view share them. Not every eye tells them apart, so the types also have :data:`TYPE_SHAPES`.
"""

_DROP: Final = (13, *(cmath.rect(7.5, cmath.pi * sixth / 6) for sixth in range(2, 11)))
_TRIANGLE: Final = (13, -7 + 9j, -7 - 9j)
_BOX: Final = (12, 7 + 7j, -8 + 7j, -8 - 7j, 7 - 7j)
_CHEVRON: Final = (12, 2 + 9j, -9 + 9j, 1, -9 - 9j, 2 - 9j)
_ARROW: Final = (13, 2 + 9j, 2 + 3j, -10 + 3j, -10 - 3j, 2 - 3j, 2 - 9j)
TYPE_SHAPES: Final = (
    (_DROP, False), (_CHEVRON, False), (_TRIANGLE, True), (_BOX, False),
    (_DROP, True), (_ARROW, False), (_TRIANGLE, False), (_BOX, True),
)  # fmt: skip
"""The outline of each message type, in pixels around 0 and pointing right, and whether it is hollow. They repeat."""


def type_path(number: int, at: complex = 0, turn: complex = 1) -> str:
    """Return the SVG path of a message type's shape at a point. ``turn`` rotates and scales it."""
    outline, is_hollow = TYPE_SHAPES[number % len(TYPE_SHAPES)]
    rings = [outline, [point / 2 for point in reversed(outline)]] if is_hollow else [outline]
    placed = ([at + turn * point for point in ring] for ring in rings)
    return "".join("M" + "L".join(f"{one.real:.1f} {one.imag:.1f}" for one in ring) + "Z" for ring in placed)


def identities(count: int) -> list[tuple[str, int]]:
    """Return (colour, texture) for ``count`` nodes in launch order. The pairs repeat after 40 nodes."""
    slots = (number % (len(IDENTITIES) * (len(TEXTURES) + 1)) for number in range(count))
    return [(NODE_COLORS[slot % len(NODE_COLORS)], slot // len(IDENTITIES)) for slot in slots]


def node_identities(names: Sequence[str], *, by_name: bool = False) -> list[tuple[str, int]]:
    """Return (colour, texture) for each node. ``n1``, ``n2``, ... have the first, second, ... of :func:`identities`.

    The other nodes take the free ones in order. With ``by_name`` they choose by a hash of the name instead, so that
    neither the order of ``names`` matters nor, except for collisions, which other nodes there are.
    """
    pairs = identities(len(IDENTITIES) * (len(TEXTURES) + 1))
    slots = {name: (int(name[1:]) - 1) % len(pairs) for name in names if re.fullmatch(r"n[1-9][0-9]{0,8}", name)}
    taken = set(slots.values())
    in_order_of_choice = sorted(names) if by_name else names
    for name in in_order_of_choice:
        if name not in slots:
            if len(taken) == len(pairs):
                taken.clear()
            first = zlib.crc32(name.encode()) if by_name else 0
            slots[name] = next(slot for i in range(len(pairs)) if (slot := (first + i) % len(pairs)) not in taken)
            taken.add(slots[name])
    return [pairs[slots[name]] for name in names]


def colors(count: int) -> list[str]:
    """Return ``count`` distinct colours as ``#rrggbb``."""
    if count <= len(OKABE_ITO):
        return list(OKABE_ITO[:count])
    return [_hue(i / count) for i in range(count)]


def nth_color(number: int) -> str:
    """Return one of an endless series of colours, in which each differs well from the previous ones."""
    return OKABE_ITO[number] if number < len(OKABE_ITO) else _hue(number * 137.508 / 360 % 1)


def shade(number: float, low: float, high: float) -> str:
    """Return the colour of a number on a continuous scale from ``low`` to ``high``."""
    span = high / 2 - low / 2  # halves cannot overflow
    position = (len(VIRIDIS) - 1) * ((number / 2 - low / 2) / span if span else 0.5)
    index = min(int(position), len(VIRIDIS) - 2)
    first, second = (bytes.fromhex(color[1:]) for color in VIRIDIS[index : index + 2])
    return "#" + bytes(round(a + (b - a) * (position - index)) for a, b in zip(first, second, strict=True)).hex()


def is_dark(color: str) -> bool:
    """Return whether a colour such as "#1f2933" needs light text on it."""
    red, green, blue = (int(color[at : at + 2], 16) for at in (1, 3, 5))
    return 0.3 * red + 0.59 * green + 0.11 * blue < 128


def _hue(hue: float) -> str:
    """Return a colour of this hue (0..1) with about the same luminance as other hues; yellow and green are darkened."""
    value = 0.86
    red, green, blue = colorsys.hsv_to_rgb(hue, 0.78, value)
    luminance = 0.2126 * red**2.2 + 0.7152 * green**2.2 + 0.0722 * blue**2.2
    # Move only halfway towards a luminance of 0.26: exactly equal luminance would turn yellow into brown.
    value *= (0.26 / max(luminance, 0.02)) ** (0.5 / 2.2)
    saturation = 0.78 if value <= 1 else max(0.45, 0.78 / value)
    red, green, blue = colorsys.hsv_to_rgb(hue, saturation, min(value, 1.0))
    return f"#{round(red * 255):02x}{round(green * 255):02x}{round(blue * 255):02x}"
