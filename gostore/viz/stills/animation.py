"""A self-contained SVG animation of a cluster's recent states, which needs neither a kernel nor JavaScript.

A saved notebook, an exported page and the web site show a static image of the cluster. The final state alone usually
says "all healthy" and hides what happened earlier. The image therefore holds a few frames of the view's film, and
shows each for two seconds, in a loop driven by SVG animation (SVG 1.1, section 19). A renderer without animation
support shows the final state.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

SIZE_MAX: Final = 400_000
"""Maximum total size, in characters, of the SVG of all frames. A large cluster therefore gets fewer frames."""
SHOWN_S: Final = 2.0
LAST_SHOWN_S: Final = 4.0


def animate_frames(drawn: Sequence[str]) -> str:
    """Combine SVG fragments into a loop that shows one at a time. Renderers without animation show the last one."""
    while len(drawn) > 2 and sum(map(len, drawn)) > SIZE_MAX:
        drawn = [drawn[0], *drawn[2:]]
    if len(drawn) < 2:
        return "".join(drawn)
    total_s = SHOWN_S * (len(drawn) - 1) + LAST_SHOWN_S
    out = []
    for i, frame in enumerate(drawn):
        begin = i * SHOWN_S / total_s
        end = (i + 1) * SHOWN_S / total_s
        last = i == len(drawn) - 1
        changes = [(0.0, "none"), (begin, "inline"), (end, "none")][1 if i == 0 else 0 : 2 if last else 3]
        out.append(
            f'<g display="{"inline" if last else "none"}">'
            f'<animate attributeName="display" calcMode="discrete" dur="{total_s:g}s" repeatCount="indefinite" '
            f'values="{";".join(value for _, value in changes)}" '
            f'keyTimes="{";".join(f"{at:.4f}" for at, _ in changes)}"/>{frame}</g>'
        )
    return "".join(out)
