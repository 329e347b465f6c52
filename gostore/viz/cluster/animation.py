"""A self-contained SVG animation of a cluster's recent states, which needs neither a kernel nor JavaScript.

A saved notebook, an exported page and the web site show a static image of the cluster. The final state alone usually
says "all healthy" and hides what happened earlier. The image therefore holds the last few distinct states and shows
each for two seconds, in a loop driven by SVG animation (SVG 1.1, section 19). A renderer without animation support
shows the final state.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

from gostore.viz.cluster.view_model import Picture

MOMENTS_MAX: Final = 8
SIZE_MAX: Final = 400_000
"""Maximum total size, in characters, of the SVG of all frames. A large cluster therefore gets fewer frames."""
ROLE_NODES_MAX: Final = 40
"""Among more nodes, some role changes all the time."""
SHOWN_S: Final = 2.0
LAST_SHOWN_S: Final = 4.0

Moment = tuple[Picture, dict[str, Any]]
"""One frame of the animation: a picture and its token ring."""


class AnimationFrames:
    """The frames of a cluster's SVG animation: the cluster's first state, and its latest distinct states."""

    def __init__(self) -> None:
        self._kept: list[Moment] = []

    def add(self, picture: Picture, ring: dict[str, Any]) -> None:
        """Append a cluster state to the animation, or replace the latest one if its headline and node states are equal.

        It replaces the latest frame if the headline and the node states have not changed.
        """
        same = bool(self._kept) and frame_signature(self._kept[-1][0]) == frame_signature(picture)
        # Always keep the first frame: without it, the reader cannot see what changed.
        self._kept = [*(self._kept[:-1] if same else self._kept), (picture, ring)]
        if len(self._kept) > MOMENTS_MAX:
            del self._kept[1]

    def latest(self) -> Moment:
        return self._kept[-1]

    def before(self) -> Sequence[Moment]:
        """Return the cluster states kept for the animation, oldest first, without the latest one."""
        return self._kept[:-1]


def frame_signature(picture: Picture) -> list[Any]:
    """Return the headline, node states, roles and master (membership leader) from a cluster's drawing data.

    Consecutive animation frames with equal results are merged.
    """
    has_roles = len(picture["nodes"]) <= ROLE_NODES_MAX
    nodes = ([node["id"], node["state"], node["master"], has_roles and node.get("role")] for node in picture["nodes"])
    # The arrows of an algorithm that has finished are its result.
    motion = picture.get("motion")
    result = picture["arrows"] if motion and not (motion["flights"] or motion["timers"]) else []
    return [picture["story"]["head"], result, *nodes]


def animate_frames(drawn: Sequence[str]) -> str:
    """Combine SVG fragments into a loop that shows one at a time. Renderers without animation show the last one."""
    while len(drawn) > 2 and sum(map(len, drawn)) > SIZE_MAX:
        drawn = [drawn[0], *drawn[2:]]
    if len(drawn) < 2:
        return "".join(drawn)
    total_s = SHOWN_S * (len(drawn) - 1) + LAST_SHOWN_S
    out = []
    for i, frame in enumerate(drawn):
        begin, end = i * SHOWN_S / total_s, (i + 1) * SHOWN_S / total_s
        last = i == len(drawn) - 1
        changes = [(0.0, "none"), (begin, "inline"), (end, "none")][1 if i == 0 else 0 : 2 if last else 3]
        out.append(
            f'<g display="{"inline" if last else "none"}">'
            f'<animate attributeName="display" calcMode="discrete" dur="{total_s:g}s" repeatCount="indefinite" '
            f'values="{";".join(value for _, value in changes)}" '
            f'keyTimes="{";".join(f"{at:.4f}" for at, _ in changes)}"/>{frame}</g>'
        )
    return "".join(out)
