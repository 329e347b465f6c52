"""Sweeps and their plots with the usual tools of a notebook: pandas, subplots and nbval."""

import itertools
import re
from typing import Any

import matplotlib.pyplot as plt
import pandas as pd
import pytest

import gostore as gs
from gostore.viz.nbval_plugin import PATTERNS


@pytest.mark.parametrize("values", [{1, 2}, pd.Series([1, 2]), pd.Series(["a", "b"], dtype="string").unique()])
def test_a_collection_that_is_not_swept_warns(values: Any) -> None:
    with pytest.warns(RuntimeWarning, match=r"values=list\("):
        table = gs.sweep(lambda values, seed: {"size": len(values)}, values=values, seeds=1, jobs=1)
    assert list(table["size"]) == [2]


@pytest.mark.parametrize("shape", [(1, 2), (2, 2)])
def test_plain_subplots_do_not_overlap(shape: tuple[int, int]) -> None:
    table = pd.DataFrame({"nodes": [3, 3, 5, 5], "seed": [1, 2, 1, 2], "messages": [11, 13, 19, 22]})
    figure, _ = plt.subplots(*shape)
    for ax in figure.axes:
        gs.plot(table, "nodes", "messages", theory=lambda nodes: 4 * nodes, ax=ax)
    figure.canvas.draw()
    boxes: list[Any] = [ax.get_tightbbox() for ax in figure.axes]
    plt.close(figure)
    assert not any(one.overlaps(other) for one, other in itertools.combinations(boxes, 2))
    assert all(figure.bbox.contains(*corner) for box in boxes for corner in box.corners())


@pytest.mark.parametrize("show", [repr, pd.DataFrame.to_html])
def test_nbval_compares_a_table_without_its_cpu_times(show: Any) -> None:
    def compared(messages: int, cpu_s: float) -> str:
        text: str = show(pd.DataFrame({"messages": [messages, 7], "cpu_s": [cpu_s, 0.5]}))
        for pattern, replacement in PATTERNS.items():
            text = re.sub(pattern, replacement, text)
        return text

    assert compared(1, 0.25) == compared(1, 12.123456) != compared(2, 0.25)


@pytest.mark.parametrize(
    "arrange",
    [
        lambda ax: ax.figure.subplots_adjust(bottom=0.35),
        lambda ax: ax.set_position([0.1, 0.35, 0.3, 0.3]),
        lambda ax: ax.get_gridspec().update(bottom=0.35),
    ],
)
def test_a_later_arrangement_of_the_figure_stays(arrange):
    figure, ax = plt.subplots()
    gs.plot(pd.DataFrame({"x": [1, 1], "seed": [1, 2], "y": [1, 2]}), "x", "y", ax=ax)
    figure.canvas.draw()
    arrange(ax)
    figure.canvas.draw()
    plt.close(figure)
    assert ax.get_position().y0 == pytest.approx(0.35)
