"""The picture of a rumour: its tree, beside the curve of its spread and the running nodes that have not heard it."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from gostore.trace.followed_write import format_duration
from gostore.viz.cluster.svg_text import TROUBLE, text_px
from gostore.viz.graphs.rumour_report import CUT_OFF, RumourReport
from gostore.viz.graphs.rumour_tree import draw_tree, tree_of
from gostore.viz.graphs.scene import Scene
from gostore.viz.graphs.sketch import ACCENT, MARGIN, Box, Sketch, disc_px, point, polyline
from gostore.viz.palette import DROP, GONE, INK, MUTED

if TYPE_CHECKING:
    from gostore.trace.rumour import Rumour

PANEL_PX: Final = 168
CURVE_PX_MIN: Final = 118
CURVE_PX_MAX: Final = 230
GUTTER_PX: Final = 10
NAMES_PX: Final = 22
"""The height of a line of names in a box."""
MORE_PX: Final = 34


class GossipPicture:
    """Answers who has heard the latest change of the membership, from whom, and how soon."""

    def __init__(self, scene: Scene, rumour: Rumour) -> None:
        self._scene = scene
        self._report = RumourReport(scene, rumour)
        self.story = self._report.story()

    def draw(self, sketch: Sketch) -> None:
        report = self._report
        is_traced = all(source in report.times for source in list(report.sources.values())[1:])
        legend = "Arrows show who told whom. " + (
            "A hop is one such step." if is_traced else "Dashed: the path is not known."
        )
        bottom = sketch.footnotes([legend, *report.notes()])
        right = sketch.width - MARGIN
        left = right - PANEL_PX
        missed_px = self._draw_missed(Sketch(sketch.width, sketch.height), left, 0)
        top = bottom - max(CURVE_PX_MIN, missed_px)
        tree = tree_of(report)
        is_deep = not tree.is_roomy(left - 3 * GUTTER_PX, bottom) and tree.is_roomy(right - MARGIN, top - GUTTER_PX)
        if sketch.is_narrow or is_deep:
            draw_tree(sketch, Box(MARGIN, 0, right, top - GUTTER_PX), report, self._scene)
            sketch.line(complex(MARGIN, top - 5), complex(right, top - 5))
            self._draw_curve(sketch, Box(MARGIN, top, left - GUTTER_PX if missed_px else right, bottom))
            self._draw_missed(sketch, left, top + 2)
        else:
            draw_tree(sketch, Box(MARGIN, 0, left - 2 * GUTTER_PX, bottom), report, self._scene)
            sketch.line(complex(left - GUTTER_PX, 4), complex(left - GUTTER_PX, bottom))
            curve_px = min(CURVE_PX_MAX, bottom - missed_px - 4)
            top = (bottom - curve_px - missed_px) / 2
            self._draw_curve(sketch, Box(left, top, right, top + curve_px))
            self._draw_missed(sketch, left, top + curve_px + 6)

    def _draw_curve(self, sketch: Sketch, box: Box) -> None:
        total = self._report.total
        times = list(self._report.times.values())
        last = len(times) - 1
        sketch.text(box.left, box.top + 9, "nodes that have heard", bold=True)
        sketch.text((box.left + box.right) / 2 + 4, box.bottom - 7, "time since the decision", MUTED, "middle")
        left, top, right, bottom = box.left + text_px(str(total)) + 5, box.top + 38, box.right - 4, box.bottom - 33
        sketch.line(complex(left, top), complex(right, top), GONE, 0.8, "3 3")
        sketch.path(polyline([complex(left, top), complex(left, bottom), complex(right, bottom)]), MUTED, 0.8)
        sketch.text(left - 5, top, str(total), MUTED, "end")
        sketch.text(left - 5, bottom, "0", MUTED, "end")
        span_s = 1.06 * times[-1] or 1.0
        before = complex(left, bottom)
        for step, time_s in enumerate(times):
            at = complex(left + (right - left) * time_s / span_s, bottom - (bottom - top) * (step + 1) / total)
            with sketch.during(step, last):
                sketch.rect(Box(before.real, before.imag, at.real, bottom), ACCENT, fill_opacity=0.1)
                sketch.path(f"M{point(before)}H{at.real:.1f}V{at.imag:.1f}", ACCENT, 1.8)
            with sketch.during(step, step):
                sketch.dot(at, 7, ACCENT)
                time = format_duration(time_s)
                half_px = text_px(time) / 2
                sketch.text(min(max(at.real, left + half_px), box.right - half_px), bottom + 11, time, INK, "middle")
                # The count stands above its dot, or above the dashed line if that is in the way.
                count = f"{step + 1} of {total}"
                x = min(max(at.real + 8, left + text_px(count, 11, 600) + 6), box.right)
                sketch.text(x, top - 11 if at.imag - top < 22 else at.imag - 12, count, ACCENT, "end", bold=True)
            before = at

    def _draw_missed(self, sketch: Sketch, left: float, top: float) -> float:
        """List the running nodes that have not heard, in a box for each reason. Return the lower edge."""
        missed = self._report.missed
        right = left + PANEL_PX - 6
        for reason, names in missed.items():
            is_fault = all(name in self._scene.faults for name in names)
            color, ink = (DROP, TROUBLE) if is_fault else (GONE, MUTED)
            sketch.text(left + 6, top + 11, reason, ink, bold=True)
            x, y = left + 6, top + 20
            last_y = y + NAMES_PX * (len(missed) < 3)
            for number, name in enumerate(names):
                width = min(disc_px(name, 18), PANEL_PX - MORE_PX - 16)
                if x + width > right and y < last_y:
                    x, y = left + 6, y + NAMES_PX
                if y == last_y and x + width > right - MORE_PX * (number < len(names) - 1):
                    sketch.text(x, y + 9, f"+ {len(names) - number}", ink)
                    break
                sketch.disc(Box(x, y, x + width, y + 18), name, color, is_hollow=True)
                sketch.target("node", name, Box(x, y, x + width, y + 18))
                x += width + 4
            y += NAMES_PX
            if reason == CUT_OFF:
                is_offline = all(self._scene.graph.nodes[name]["state"] == "offline" for name in names)
                sketch.text(
                    left + 6, y + 5, "running; declared offline" if is_offline else "running, but not told", MUTED
                )
                y += 15
            sketch.rect(Box(left, top, left + PANEL_PX, y), "none", color, rx=4)
            top = y + 4
        return top
