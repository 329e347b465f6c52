"""Merges the elements of all nodes into figures: one for each class of element and title."""

from __future__ import annotations

from collections.abc import Callable, Container, Mapping, Sequence
from typing import Any, Final

from gostore.figures import Element, Ring, Row, Tally, Tree
from gostore.viz.state_figures.ring import draw_ring
from gostore.viz.state_figures.shapes import WIDE_PX, WIDTH_PX, Drawing, Part
from gostore.viz.state_figures.tables import draw_table, draw_tallies
from gostore.viz.state_figures.tree import draw_tree

FIGURES_MAX: Final = 8

_LAYOUTS: Final[dict[type, Callable[[Drawing, Any, Mapping[str, str]], None]]] = {
    Ring: draw_ring,
    Tree: draw_tree,
    Row: draw_table,
    Tally: draw_tallies,
}
"""In the order of the figures. Tallies come and go, so they are last, where they move no other figure."""


def figures_of(
    elements: Mapping[str, Sequence[Element]], down: Container[str], labels: Mapping[str, str]
) -> list[dict[str, Any]]:
    """Return the figures for a picture. ``elements`` has those of each node, and ``labels`` the nodes' shown names.

    A node that is ``down`` keeps its last row, tree and place, but collects no votes. A figure whose texts do not
    fit also has a ``wide`` layout.
    """
    groups: dict[type, dict[str, list[Part[Element]]]] = {kind: {} for kind in _LAYOUTS}
    for node, own in elements.items():
        for element in own:
            kind = next(kind for kind in _LAYOUTS if isinstance(element, kind))
            if kind is not Tally or node not in down:
                groups[kind].setdefault(element.title, []).append(Part(node, element, node in down))
    listed = [(kind, title, parts) for kind, titles in groups.items() for title, parts in titles.items()]
    figures = []
    for number, (kind, title, parts) in enumerate(listed[:FIGURES_MAX], 1):
        layouts = []
        for width in (WIDTH_PX, *WIDE_PX):
            drawing = Drawing(title, width)
            _LAYOUTS[kind](drawing, parts, labels)
            drawing.paragraph(next((part.element.note for part in parts if part.element.note), ""), "muted")
            if number == FIGURES_MAX < len(listed):
                drawing.paragraph(f"figures not drawn: {len(listed) - FIGURES_MAX:,}", "muted")
            layouts.append(drawing.to_picture())
            if not drawing.is_cut:
                break
        figures.append(layouts[0] | {"wide": layouts[-1]} if len(layouts) > 1 else layouts[0])
    return figures
