"""Plots the timeline of a background load: throughput, latency and failures, with the faults marked."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Final, cast

import matplotlib.pyplot as plt

from gostore.viz.plot_legibility import LITERAL
from gostore.viz.savable_axes import SavableAxes

if TYPE_CHECKING:
    import pandas as pd
    from matplotlib.axes import Axes

PANELS: Final = {
    "throughput\n(requests/s)": {"throughput": "successful"},
    "latency\n(ms)": {"median_ms": "median", "p99_ms": "99th percentile"},
    "unsuccessful\n(requests/s)": {"conflicts": "conflicts", "failures": "failures"},
}
"""The label of each panel, with its columns and their names in the legend."""


def plot_timeline(
    timeline: pd.DataFrame, every_s: float, faults: Sequence[tuple[float, str]], sent_until_s: float | None = None
) -> Axes:
    """Draw one panel for each of :data:`PANELS`, with a vertical line for each fault, given as (seconds, text)."""
    _, panels = plt.subplots(
        len(PANELS), sharex=True, figsize=(7.5, 5.5), layout="constrained", subplot_kw={"axes_class": SavableAxes}
    )
    edges = [number * every_s for number in range(len(timeline) + 1)]
    for axes, (label, columns) in zip(panels, PANELS.items(), strict=True):
        for column, name in columns.items():
            if len(timeline):
                axes.stairs(timeline[column], edges, baseline=None, label=name, linewidth=1.6)
                axes.legend(loc="upper left", bbox_to_anchor=(1, 1), frameon=False)
        for time_s, _ in faults:
            axes.axvline(time_s, color=plt.rcParams["axes.edgecolor"], alpha=0.7, linestyle="--", linewidth=1)
        axes.set_ylabel(label)
    throughput, latency, failures = panels
    if (timeline["median_ms"] > 0).any():
        latency.set_yscale("log")
    for axes in (throughput, failures):
        top = max(1.0, axes.get_ylim()[1])
        axes.set_ylim(-0.04 * top, 1.05 * top)
    if sent_until_s is not None:
        for axes in panels:
            span = (sent_until_s, max(sent_until_s, edges[-1]))
            axes.axvspan(*span, facecolor=("0.5", 0.16), edgecolor="0.6", zorder=0, label="sending has ended")
        throughput.legend(loc="upper left", bbox_to_anchor=(1, 1), frameon=False)
    labels: dict[float, list[str]] = {}
    for time_s, text in faults:  # Faults within one interval share a label, which would otherwise overlap.
        latest_s = next(reversed(labels), time_s)
        labels.setdefault(latest_s if time_s - latest_s < every_s else time_s, []).append(text)
    for time_s, texts in labels.items():
        above = throughput.get_xaxis_transform()
        throughput.text(time_s, 1.03, "\n".join(texts), transform=above, ha="center", **LITERAL)
    failures.set_xlabel("time since the start of the load (s)")
    return cast("Axes", throughput)
