"""``gs.plot``: what is drawn are the means, their intervals, and the theory."""

from __future__ import annotations

import math
import os
import subprocess
import sys

import matplotlib as mpl
import matplotlib.pyplot as plt
import pandas as pd
import pytest

import gostore as gs
from gostore.common.confidence_intervals import mean_interval, t_quantile
from gostore.common.errors import BadRequest

mpl.use("agg")


@pytest.fixture(autouse=True)
def closed():
    yield
    plt.close("all")


ROWS = [
    {"nodes": nodes, "loss": loss, "seed": seed, "messages": 4 * nodes + seed + 10 * loss, "error": ""}
    for nodes in (3, 5)
    for loss in (0.0, 0.1)
    for seed in (1, 2, 3)
]


@pytest.mark.parametrize(
    ("freedom", "value"),
    # 97.5 % points from the usual tables
    [(1, 12.706), (2, 4.303), (3, 3.182), (4, 2.776), (5, 2.571), (9, 2.262), (19, 2.093), (99, 1.984)],
)
def test_quantiles_of_t(freedom, value):
    assert t_quantile(0.975, freedom) == pytest.approx(value, rel=0.005)


def test_an_interval():
    assert mean_interval([1.0, 2.0, 3.0]) == pytest.approx((2, 2 - 2.484, 2 + 2.484), abs=1e-3)
    assert mean_interval([1.0]) == (1, -math.inf, math.inf)


def test_a_line_for_each_group_with_theory():
    axes = gs.plot(pd.DataFrame(ROWS), x="nodes", y="messages", by="loss", theory=lambda nodes: 4 * nodes)
    means = [list(container.lines[0].get_ydata()) for container in axes.containers]
    assert means == [[14.0, 22.0], [15.0, 23.0]]
    dashed = [line for line in axes.lines if line.get_linestyle() == "--"]
    assert {tuple(line.get_ydata()) for line in dashed} == {(12, 20)}
    assert [text.get_text() for text in axes.get_legend().get_texts()] == ["theory", "loss = 0.0", "loss = 0.1"]
    assert "n = 3" in axes.get_title(loc="left")
    own = gs.plot(pd.DataFrame(ROWS), "nodes", "messages", by="loss", theory=lambda nodes, loss: nodes / (1 - loss))
    assert len({line.get_color() for line in own.lines if line.get_linestyle() == "--"}) == 2, "whose theory is it?"


def test_failed_rows_are_left_out_and_counted():
    failed = {**ROWS[0], "seed": 9, "messages": None, "error": "ValueError: no"}
    axes = gs.plot(pd.DataFrame([*ROWS, failed]), x="loss", y="messages", kind="distribution")
    assert "1 failed" in axes.get_title(loc="left")
    assert sum(len(line.get_ydata()) for line in axes.lines if line.get_linestyle() == "None") == len(ROWS)


def test_none_is_a_group_and_a_place_on_the_axis():
    table = pd.DataFrame([{"cache": cache, "y": y} for cache, y in ((None, 1.0), (None, 3.0), (8, 5.0), (8, 6.0))])
    lines = gs.plot(table, x="cache", y="y", kind="distribution", theory=lambda cache: 4 * cache).lines
    assert next(line for line in lines if line.get_label() == "theory").get_ydata()[1] == 32
    assert [2.0, 5.5] in [list(line.get_ydata()) for line in lines]
    grouped = gs.plot(table.assign(x=1), x="x", y="y", by="cache")
    assert [text.get_text() for text in grouped.get_legend().get_texts()] == ["cache = None", "cache = 8.0"]
    assert [text.get_text() for text in lines[0].axes.get_xticklabels()] == ["None", "8.0"]


def test_names_on_the_axis():
    axes = gs.plot(pd.DataFrame([{"kind": "ring", "y": 1.0}, {"kind": "hash", "y": 2.0}]), x="kind", y="y")
    assert [text.get_text() for text in axes.get_xticklabels()] == ["ring", "hash"]


@pytest.mark.parametrize(
    ("arguments", "says"),
    [
        ({"x": "node", "y": "messages"}, "no column 'node'; it has nodes"),
        ({"x": "nodes", "y": "messages", "kind": "bars"}, "expected 'mean'"),
        ({"x": "nodes", "y": "messages", "theory": lambda n: n}, "theory takes 'n'"),
    ],
)
def test_mistakes_are_named(arguments, says):
    with pytest.raises(BadRequest, match=says):
        gs.plot(pd.DataFrame(ROWS), **arguments)


def shares(*values):
    return pd.DataFrame([{"nodes": 3, "seed": seed, "answered": value} for seed, value in enumerate(values)])


def ends(axes):
    """The ends of the first error bar."""
    ((_, low), (_, high)) = axes.containers[0].lines[2][0].get_segments()[0]
    return low, high


def test_the_interval_of_a_share_stays_within_0_and_1():
    table = pd.concat([shares(*[0] * 10), shares(*[1] * 10).assign(nodes=5)])
    low, high = ends(gs.plot(table, x="nodes", y="answered"))
    assert (low, high) == (0, pytest.approx(0.2775, abs=1e-4))  # Wilson 1927: z^2 / (n + z^2)
    low, high = ends(gs.plot(shares(0.9, 1.0, 1.0), x="nodes", y="answered"))
    assert 0.5 < low < 0.97 < high <= 1


@pytest.mark.parametrize("served", [[0] * 10, [0, 0, 1, 1, 1, 0, 1, 1]])
def test_runs_that_serve_all_or_nothing_count_once_whatever_other_settings_show(served):
    alone, beside = (pd.concat([shares(*served), shares(*other).assign(nodes=5)]) for other in ([0, 1], [0.13, 0.3]))
    assert ends(gs.plot(beside, x="nodes", y="answered")) == ends(gs.plot(alone, x="nodes", y="answered"))
    assert gs.compare(beside, "nodes", "answered", {3: 0.3}, statistic="mean").high[0] > 0.35


def test_a_share_far_from_both_ends_has_the_usual_interval():
    values = [0.4, 0.5, 0.6, 0.5, 0.45, 0.55] * 5
    _, low, high = mean_interval(values)
    assert ends(gs.plot(shares(*values), x="nodes", y="answered")) == pytest.approx((low, high), rel=0.01)


def test_seconds_below_one_are_no_share():
    table = pd.DataFrame(
        [{"nodes": nodes, "seed": seed, "wait_s": nodes * seed / 10} for nodes in (0, 1) for seed in (1, 2)]
    )
    assert ends(gs.plot(table, x="nodes", y="wait_s")) == (0, 0)


@pytest.mark.parametrize(
    ("column", "label"),
    [
        ("latency_ms", "latency (ms)"),
        ("locked_s", "locked (s)"),
        ("sent_bytes", "sent (bytes)"),
        ("calls_per_s", "calls per s"),
        ("s", "s"),
        ("stale_share", "stale share"),
    ],
)
def test_units_are_in_brackets(column, label):
    table = pd.DataFrame([{"nodes": 3, column: 1.0}, {"nodes": 4, column: 2.0}])
    axes = gs.plot(table, x="nodes", y=column)
    assert axes.get_ylabel() == label
    assert all(tick == int(tick) for tick in axes.get_xticks())


def test_a_cumulative_distribution():
    axes = gs.plot(pd.DataFrame(ROWS), x="messages", by="loss", kind="cdf", theory=lambda messages: messages / 30)
    first = axes.lines[0]
    assert list(first.get_xdata()) == [13, 13, 14, 15, 21, 22, 23]
    assert list(first.get_ydata()) == pytest.approx([0, 1 / 6, 2 / 6, 3 / 6, 4 / 6, 5 / 6, 1])
    with pytest.raises(BadRequest, match="leave y out"):
        gs.plot(pd.DataFrame(ROWS), x="messages", y="nodes", kind="cdf")


def test_theory_is_called_once_for_each_point_and_may_have_defaults():
    called = []

    def theory(nodes, factor=4):
        called.append(nodes)
        return factor * nodes

    gs.plot(pd.DataFrame(ROWS), x="nodes", y="messages", theory=theory)
    assert called == [3, 5]


def test_a_column_of_a_page():
    axes = gs.plot(pd.DataFrame(ROWS), x="nodes", y="messages", width="column")
    assert axes.figure.get_size_inches()[0] == pytest.approx(3.33)
    assert axes.get_title(loc="left") == ""
    assert axes.caption == "Mean with 95 % confidence interval, n = 6."
    stopped = pd.DataFrame(ROWS).assign(interrupted="after 12 of 40 rows")
    axes = gs.plot(stopped, x="nodes", y="messages", width="column")
    assert axes.get_title(loc="left") == "interrupted after 12 of 40 rows"


STUDY = """
import matplotlib
matplotlib.use("agg")
import matplotlib.pyplot as plt
import gostore as gs

class Rumour:
    def on_start(self):
        self.me.send(self.me.random.choice(self.me.peers), "news")
    def on_message(self, sender, message):
        self.on_start()

def passed_on(seed, nodes, loss):
    with gs.simulate(nodes, protocol=Rumour, seed=seed) as cluster:
        cluster.run(cluster.faults.loss(loss))
        cluster.sleep_sync(0.05)
        return {"messages": cluster.totals_sync()["sent"], "names": " ".join(set(cluster.nodes))}

if __name__ == "__main__":
    table = gs.sweep(passed_on, nodes=[3, 4], loss=[0.0, 0.1], seeds=2, jobs=1)
    assert not table.error.any(), table.error[0]
    table.drop(columns="cpu_s").to_csv("rows.csv")
    axes = gs.plot(table, "nodes", "messages", "loss")
    for kind in ("png", "pdf", "svg"):
        axes.save(f"figure.{kind}")
    plt.savefig("plain.pdf")
"""


@pytest.mark.slow
def test_rows_and_figures_have_the_same_bytes_in_another_folder_time_zone_and_hash_seed(tmp_path):
    here, there = tmp_path / "here", tmp_path / "there"
    for folder, zone, seed in ((here, "UTC", "1"), (there, "Asia/Tokyo", "2")):
        folder.mkdir()
        (folder / "study.py").write_text(STUDY)
        environment = {**os.environ, "TZ": zone, "PYTHONHASHSEED": seed}
        subprocess.run([sys.executable, "study.py"], cwd=folder, env=environment, check=True)
    for file in sorted(here.iterdir()):
        assert file.read_bytes() == (there / file.name).read_bytes(), file.name
        assert b"/Type3" not in file.read_bytes()
    assert len(list(here.iterdir())) == 6


@pytest.mark.slow
def test_what_belongs_to_a_bar_stands_at_it():
    table = gs.sweep(lambda seed, n, loss: n + loss, n=[3, 5], loss=[0, 1], seeds=3, jobs=1, progress=False)
    axes = gs.plot(
        table, x="n", y="value", by="loss", kind="bar",
        published={(3, 0): 3, (5, 1): 6, 5: 5}, theory=lambda n, loss: n + loss,
    )  # fmt: skip
    bars = [(bar.get_center()[0], bar.get_height()) for bar in axes.patches]
    crosses = [(line.get_xdata()[0], line.get_ydata()[0]) for line in axes.lines if line.get_marker() == "x"][::2]
    assert crosses == [pytest.approx(bars[0]), pytest.approx(bars[3]), (1, 5)]
    levels = [line for line in axes.lines if line.get_linestyle() == "--"]
    centres = [(sum(line.get_xdata()[at : at + 2]) / 2, line.get_ydata()[at]) for line in levels for at in (0, 3)]
    assert centres == [pytest.approx(bar) for bar in bars]
