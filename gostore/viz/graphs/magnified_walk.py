"""The part of the ring between a key and its last replica, magnified for the centre of the default view's ring."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final

from gostore.protocol.values import short
from gostore.viz.graphs.sketch import Box, Sketch
from gostore.viz.palette import GONE, INK, LINE, MUTED, PAPER

WIDTHS_PX: Final = (202, 152)
"""A page draws the first of these that fits between the nodes."""
HEIGHT_PX: Final = 76
MARGIN_PX: Final = 16


def magnify_walk(strip: Sequence[Sequence[Any]], colors: Mapping[str, str], width: int) -> dict[str, Any]:
    """Return the sketch of a walk's ``strip`` (:func:`gostore.viz.cluster.ring_annotations.clockwise_walk`)."""
    sketch = Sketch(width, HEIGHT_PX)
    sketch.rect(Box(0, 0, width, HEIGHT_PX), PAPER, LINE, rx=8)
    sketch.text(width / 2, 11, "clockwise, magnified →", MUTED, "middle")
    sketch.text(MARGIN_PX, 30, "key", INK, "middle")
    left = float(MARGIN_PX)
    for fraction, node, rank in strip:
        right = MARGIN_PX + fraction * (width - 2 * MARGIN_PX)
        sketch.rect(Box(left, 40, right - 1, 50), colors.get(node, GONE))
        sketch.text(right, 30, short(node, 4), INK if rank else MUTED, "middle")
        if rank:
            sketch.dot(complex(right, 62), 16, INK)
            sketch.text(right, 62, str(rank), PAPER, "middle", bold=True)
        left = right
    sketch.begin_layer()
    sketch.rect(Box(MARGIN_PX - 1.5, 37, MARGIN_PX + 1.5, 54), INK)
    return sketch.to_picture() | {"steps": 0}
