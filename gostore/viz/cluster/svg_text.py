"""Text elements of the static SVG pictures."""

from __future__ import annotations

from xml.sax.saxutils import escape

from gostore.viz.palette import INK, PAPER


def text_at(
    x: float,
    y: float,
    text: str,
    *,
    size: int = 12,
    weight: int = 400,
    color: str = INK,
    anchor: str = "start",
    halo: bool = False,
) -> str:
    attributes = f'x="{x:.1f}" y="{y:.1f}" font-size="{size}" font-weight="{weight}" text-anchor="{anchor}"'
    # Draw the halo as a separate text element, because not every renderer supports paint-order.
    below = (
        f'<text {attributes} fill="{PAPER}" stroke="{PAPER}" stroke-width="3" aria-hidden="true">{escape(text)}</text>'
    )
    return f'{below if halo else ""}<text {attributes} fill="{color}">{escape(text)}</text>'
