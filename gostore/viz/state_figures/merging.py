"""Merges the elements of all nodes into figures: one for each class of element and title."""

from __future__ import annotations

from collections.abc import Callable, Container, Mapping, Sequence
from typing import Any, Final

from gostore.figures import Element, Ring, Row, Tally, Tree
from gostore.viz.state_figures.ring import draw_ring
from gostore.viz.state_figures.shapes import Drawing, Part
from gostore.viz.state_figures.tables import draw_table, draw_tallies
from gostore.viz.state_figures.tree import draw_tree

FIGURES_MAX: Final = 8
STRIP_ROWS_MAX: Final = 5
"""A figure with more rows is tall: it needs a column beside the message diagram, instead of a strip above it."""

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

    A node that is ``down`` keeps its last row, tree and place, but collects no votes.
    """
    groups: dict[type, dict[str, list[Part[Element]]]] = {kind: {} for kind in _LAYOUTS}
    for node, own in elements.items():
        for element in own:
            kind = next(kind for kind in _LAYOUTS if isinstance(element, kind))
            if kind is not Tally or node not in down:
                groups[kind].setdefault(element.title, []).append(Part(node, element, node in down))
    listed = [(kind, title, parts) for kind, titles in groups.items() for title, parts in titles.items()]
    drawings = []
    for kind, title, parts in listed[:FIGURES_MAX]:
        drawing = Drawing(title)
        _LAYOUTS[kind](drawing, parts, labels)
        drawing.paragraph(next((part.element.note for part in parts if part.element.note), ""), "muted")
        drawings.append(drawing)
    if len(listed) > FIGURES_MAX:
        drawings[-1].paragraph(f"figures not drawn: {len(listed) - FIGURES_MAX:,}", "muted")
    are_tall = (kind in (Ring, Tree) or len(parts) > STRIP_ROWS_MAX for kind, _, parts in listed)
    return [drawing.to_picture() | {"is_tall": is_tall} for drawing, is_tall in zip(drawings, are_tall, strict=False)]
