"""Maps the values of one attribute to the nodes' colours, and describes that mapping in a key."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Mapping
from itertools import pairwise
from typing import Any, Final

from gostore.protocol.state_outline import Field, compact_text
from gostore.viz.palette import GONE, OKABE_ITO, TYPE_COLORS, VIRIDIS, shade
from gostore.viz.protocol_state.attribute_choice import HOLDS_LOCK, OFFICES, words_in

BLUE, GOLD, GREEN, PINK, SKY, _ = OKABE_ITO
CATEGORY_COLORS: Final = (SKY, GREEN, PINK, GOLD, BLUE, "#F0E442", "#6650c8", "#8c564b", *TYPE_COLORS["dark"][8:])
PROMINENT: Final = frozenset({*OFFICES[:7], HOLDS_LOCK, "inside", "critical", "token", "has token"})
"""Roles that few nodes have at a time. They are gold, and are marked on the time bar."""
RESTING: Final = frozenset(
    {"", "none", "false", "follower", "idle", "released", "init", "initial", "susceptible", "normal", "undecided"}
)
"""Values that are grey, so that the others stand out."""
NAMED_COLORS: Final = {
    "red": "#d62728",
    "green": GREEN,
    "blue": BLUE,
    "yellow": "#F0E442",
    "orange": GOLD,
    "purple": "#6650c8",
    "white": "#ffffff",
    "black": "#222222",
    "grey": "#777777",
    "gray": "#777777",
}
"""Many algorithms call their states by colours, and a "red" node must not be blue."""
SWATCHES_MAX: Final = 8
COLOR_WORDS: Final = frozenset({"color", "colour"})
NOT_NUMBERS: Final = frozenset({"None", "inf", "-inf", "nan"})


class ColorScale:
    """Gives numbers a continuous scale and other values distinct colours.

    The scale covers all numbers seen so far, so values that converge end in one colour. A value keeps its colour.
    """

    def __init__(self, name: str, colors: Mapping[str, str] | None = None) -> None:
        self.name = name
        self._low = math.inf
        self._high = -math.inf
        self._categories = dict(colors or {})

    def paint(self, fields: Mapping[str, Field]) -> tuple[dict[str, str], dict[str, Any]]:
        """Return each node's colour, and the key: ``swatches`` as (text, colour, count), and a ``ramp`` or None."""
        counts = Counter(one.text for one in fields.values())
        numbers = {node: one.number for node, one in fields.items() if one.number is not None}
        others = {one.text for one in fields.values() if one.number is None}
        ramp = None
        # The colours of a graph colouring have no order, and a scale would make neighbours look alike.
        are_integers = all(fields[node].kind == "integer" for node in numbers)
        is_named_color = words_in(self.name) & COLOR_WORDS and not self.name.endswith("()")  # "color()" is a lambda
        is_colouring = is_named_color and are_integers and len(counts) <= len(CATEGORY_COLORS)
        if numbers and others <= NOT_NUMBERS and not is_colouring:
            self._low = min(self._low, *numbers.values())
            self._high = max(self._high, *numbers.values())
            colors = dict.fromkeys(fields, GONE)
            colors |= {node: shade(number, self._low, self._high) for node, number in numbers.items()}
            listed = sorted(others)
            if len(counts) <= SWATCHES_MAX and are_integers:
                listed[:0] = dict.fromkeys(fields[node].text for node in sorted(numbers, key=numbers.__getitem__))
                colors |= self._distinct_shades(numbers)
            else:
                ramp = {"low": compact_text(self._low), "high": compact_text(self._high), "colors": VIRIDIS}
        else:
            self._assign(counts)
            colors = {node: self._categories.get(one.text, GONE) for node, one in fields.items()}
            listed = sorted(text for text, _ in counts.most_common(SWATCHES_MAX) if text)
        color_of = {one.text: colors[node] for node, one in fields.items()}
        return colors, {
            "name": self.name,
            "ramp": ramp,
            "swatches": [[text, color_of[text], counts[text]] for text in listed],
            "unlisted": 0 if ramp else max(len(counts) - SWATCHES_MAX, 0),
        }

    def _distinct_shades(self, numbers: Mapping[str, float]) -> dict[str, str]:
        """Colour a few integers by their rank if they are so close on the scale that the nodes would seem to agree."""
        values = sorted(set(numbers.values()))
        if all(b - a >= (self._high - self._low) / len(VIRIDIS) for a, b in pairwise(values)):
            return {}
        step = (len(VIRIDIS) - 1) / (len(values) - 1)
        return {node: VIRIDIS[round(step * values.index(number))] for node, number in numbers.items()}

    def _assign(self, counts: Counter[str]) -> None:
        """Give the most frequent values a colour each. No two values share one, except grey for those left over."""
        frequent = [text for text, _ in counts.most_common(len(CATEGORY_COLORS))]
        if len({*self._categories, *frequent}) > SWATCHES_MAX:
            self._categories = {text: color for text, color in self._categories.items() if text in frequent}
        for text in frequent:
            if text not in self._categories:
                choices = (*_preferred_colors(text.lower()), *CATEGORY_COLORS)
                free = next((color for color in choices if color not in self._categories.values()), GONE)
                self._categories[text] = free if text else GONE


def _preferred_colors(word: str) -> tuple[str, ...]:
    if word in NAMED_COLORS:
        return (NAMED_COLORS[word],)
    if word in RESTING:
        return (GONE,)
    return (GOLD,) if word in PROMINENT else ()


def ink_on(color: str) -> str:
    """Return black or white, whichever has more contrast on a ``#rrggbb`` background."""
    red, green, blue = ((part / 255) ** 2.2 for part in bytes.fromhex(color[1:]))
    return "#000000" if 0.2126 * red + 0.7152 * green + 0.0722 * blue > 0.18 else "#ffffff"
