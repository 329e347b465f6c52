"""Lays out the merged trees of the nodes, with the root at the top and a lane for each branch."""

from __future__ import annotations

from collections.abc import Hashable, Mapping, Sequence
from typing import Final

from gostore.figures import Tree
from gostore.viz.state_figures.shapes import BOX_PX, LINE_PX, Drawing, Part
from gostore.viz.svg_text import text_px

LEVELS_MAX: Final = 10
LANES_MAX: Final = 4
LANE_SHARE_MAX: Final = 0.62
LINK_PX: Final = 10
"""The space between a vertex and its children."""

Branch = list[Hashable]
"""The vertices from a root to a leaf."""


def draw_tree(drawing: Drawing, parts: Sequence[Part[Tree]], labels: Mapping[str, str]) -> None:
    """Draw the last levels of the longest branches. A vertex has the names of the nodes whose tip it is."""
    trees = [part.element for part in parts]
    parents = {vertex: parent for tree in trees for vertex, parent in tree.parents.items()}
    texts = {vertex: text for tree in trees for vertex, text in tree.labels.items()}
    marked = {vertex for tree in trees for vertex in tree.marked}
    tips: dict[Hashable, list[str]] = {}
    for node, tree, is_down in parts:
        if tree.tip is not None and not is_down:
            tips.setdefault(tree.tip, []).append(labels.get(node, node))
    levels, lanes = _levels_of(parents, texts)
    pitch = min(drawing.width / max(lanes, 1), LANE_SHARE_MAX * drawing.width)
    width = pitch - 8
    feet: dict[Hashable, complex] = {}
    for level in levels:
        top = drawing.bottom + LINK_PX * bool(feet)
        for vertex, lane in level.items():
            lines = [texts[vertex], *([_names(tips[vertex], width)] if vertex in tips else [])]
            head = complex(pitch * lane + width / 2, top)
            if parents[vertex] in feet:
                drawing.line([feet[parents[vertex]], head], "bar")
            drawing.box(head - width / 2, width, "full" if vertex in marked else "open", lines)
            feet[vertex] = head + 1j * (BOX_PX + LINE_PX * (len(lines) - 1))
            drawing.bottom = max(drawing.bottom, feet[vertex].imag)
            origin = f" after {texts[parents[vertex]]}" if parents[vertex] in texts else ""
            drawing.sentences.append(" ".join([lines[0] + origin, *lines[1:]]) + " (filled)" * (vertex in marked))
    drawing.bottom += 3
    if len(feet) < len(parents):
        drawing.paragraph("older vertices or short branches are not drawn", "muted")


def _names(nodes: Sequence[str], width: float) -> str:
    text = f"▲ {' '.join(nodes)}"
    return text if text_px(text) <= width or len(nodes) == 1 else f"▲ {len(nodes):,} nodes"


def _levels_of(
    parents: Mapping[Hashable, Hashable], texts: Mapping[Hashable, str]
) -> tuple[list[dict[Hashable, int]], int]:
    """Return the lane of each drawn vertex, level by level, and the number of lanes."""
    inner = {parent for vertex, parent in parents.items() if parent != vertex}
    branches = [_branch_to(leaf, parents) for leaf in parents if leaf not in inner]
    branches.sort(key=len, reverse=True)
    depth = len(branches[0]) if branches else 0
    first = max(depth - LEVELS_MAX, 0)
    drawn = [branch for branch in branches[:LANES_MAX] if len(branch) > first]
    # In this order, no links cross, and a branch keeps its lane when it overtakes another.
    drawn.sort(key=lambda branch: [(texts[vertex], repr(vertex)) for vertex in branch])
    levels: list[dict[Hashable, int]] = [{} for _ in range(first, depth)]
    for lane, branch in enumerate(drawn):
        for level, vertex in zip(levels, branch[first:], strict=False):
            level.setdefault(vertex, lane)
    return levels, len(drawn)


def _branch_to(leaf: Hashable, parents: Mapping[Hashable, Hashable]) -> Branch:
    visited: dict[Hashable, None] = {}
    vertex = leaf
    while vertex in parents and vertex not in visited:  # a root may be its own parent
        visited[vertex] = None
        vertex = parents[vertex]
    return list(reversed(visited))
