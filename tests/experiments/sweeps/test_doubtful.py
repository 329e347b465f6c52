"""All ways in which a row can be missing, partial or doubtful: what the table, the figure and ``gs.compare`` say of it.

docs/reference/api-sweep.md describes the same cases for users.
"""

from __future__ import annotations

import json
import math
import os
import signal
import warnings

import matplotlib as mpl
import matplotlib.pyplot as plt
import pandas as pd
import pytest

import gostore as gs
from gostore.common.errors import BadRequest
from gostore.common.system.notices import give_notice
from gostore.experiments.sweeps import run
from gostore.experiments.sweeps.compare import Agreement
from gostore.protocol.assumptions import AssumptionWarning

mpl.use("agg")


@pytest.fixture(autouse=True)
def closed():
    yield
    plt.close("all")


def sweep(function, **settings):
    return gs.sweep(function, jobs=1, progress=False, **{"seeds": 8, **settings})


def said(table, y="value", x="n", **options):
    """(the caption of a mean, that of a cumulative distribution and where it ends, the note of a comparison)."""
    caption = gs.plot(table, x=x, y=y, **options).caption
    cdf = gs.plot(table, x=y, kind="cdf")
    compared = gs.compare(table, x, y, dict.fromkeys(table[x], 1.0))
    note = compared["note"][0] if "note" in compared else ""
    ends = max([line.get_ydata()[-1] for line in cdf.lines])
    return caption, cdf.caption, ends, note


class Careless:
    def on_request(self, request):
        request.reply()
        for peer in self.me.peers:
            self.me.send(peer, "news")

    def on_message(self, sender, message):
        if self.me.name == "n3" and self.me.random.random() < 0.5:
            raise KeyError(message)


def reached(seed, n):
    with gs.simulate(3, protocol=Careless, seed=seed) as cluster:
        cluster.ask_sync("n1", "tell")
        cluster.sleep_sync(1)
        return sum(cluster.process_state(name).alive for name in cluster.nodes)


def test_an_error():
    def fails(seed, n):
        return 1 / (seed - 1)

    table = sweep(fails, n=3)
    assert "ZeroDivisionError" in table["error"][0]
    assert math.isnan(table["value"][0])
    caption, cdf, ends, note = said(table)
    assert "n = 7, 1 failed" in caption
    assert "n = 7, 1 failed" in cdf
    assert ends == 1
    assert "1 failed" in note


@pytest.mark.slow
def test_a_node_that_an_error_of_its_class_ends(tmp_path):
    file = tmp_path / "rows.jsonl"
    table = sweep(reached, n=3, file=file)
    failed = table["error"] != ""
    assert 0 < failed.sum() < 8
    assert "n3 failed in on_message" in table["error"][failed].iloc[0]
    assert "raise KeyError(message)" in table["error"][failed].iloc[0], "with the line"
    assert table["value"][failed].isna().all(), "a mean of the column leaves them out"
    assert f"{failed.sum()} failed" in said(table)[0]
    before = file.read_bytes()
    allowed = sweep(reached, n=3, file=file, allow_failures=True)
    assert file.read_bytes() == before, "no row is computed again"
    assert set(allowed["value"]) == {2, 3}
    assert not allowed["error"].any()
    assert ((allowed["node_failures"] != "") == failed).all()
    caption, _, _, note = said(allowed)
    assert f"nodes failed in {failed.sum()} runs" in caption
    assert f"nodes failed in {failed.sum()} runs" in note


@pytest.mark.slow
def test_what_judges_a_class_reports_its_failures_itself():
    class Wrong(Careless):
        def on_message(self, sender, message):
            raise KeyError(message)

    def searched(seed):
        return bool(gs.explore(Wrong, 2, ask={"n1": ["tell"]}))

    table = sweep(searched, seeds=1)
    assert (table["error"][0], table["value"][0]) == ("", False)


@pytest.mark.parametrize("nothing", [None, math.nan])
def test_a_run_without_a_value(nothing):
    def half(seed, n):
        return {"value": 1.0 + seed if seed % 2 else nothing}

    table = sweep(half, n=3)
    assert table["value"].isna().sum() == 4
    caption, cdf, ends, note = said(table)
    assert "n = 4, 4 of 8 runs without a value" in caption
    assert "n = 8, 4 of 8 runs without a value" in cdf
    assert ends == 0.5
    assert "4 of 8 runs without a value" in note


@pytest.mark.slow
def test_an_infinite_value():
    def late(seed, n):
        return {"value": math.inf if seed == 1 else 1.0 + seed}

    table = sweep(late, n=3, seeds=20)
    with pytest.raises(BadRequest, match="value is infinite in 1 of 20 runs, and so is its mean"):
        gs.plot(table, x="n", y="value")
    with pytest.raises(BadRequest, match="infinite in 1 of 20 runs"):
        gs.compare(table, "n", "value", {3: 1.0}, statistic="mean")
    cdf = gs.plot(table, x="value", kind="cdf")
    assert "n = 20, 1 infinite" in cdf.caption
    assert cdf.lines[0].get_ydata()[-1] == 0.95
    for options in ({"kind": "distribution"}, {"kind": "box"}, {"percentile": 50}):
        assert "1 infinite" in gs.plot(table, x="n", y="value", **options).caption
    assert "1 infinite" in gs.compare(table, "n", "value", {3: 1.0})["note"][0]
    settings = sweep(lambda seed, patience: seed, patience=[1, math.inf])
    labels = gs.plot(settings, x="patience", y="value").get_xticklabels()
    assert [label.get_text() for label in labels] == ["1.0", "inf"]


def test_an_interrupted_sweep(monkeypatch):
    class Interrupting(run.Progress):
        def step(self, *, failed):
            super().step(failed=failed)
            raise KeyboardInterrupt

    monkeypatch.setattr(run, "Progress", Interrupting)
    with pytest.warns(UserWarning, match="interrupted"):
        table = sweep(lambda seed, n: seed, n=3, seeds=100)
    mark = f"interrupted after {len(table)} of 100 rows"
    assert mark in gs.plot(table, x="n", y="value").caption
    assert mark in gs.compare(table, "n", "value", {3: 1.0})["note"][0]


@pytest.mark.slow
def test_a_run_that_takes_too_long():
    def endless(seed, n):
        while seed == 1:
            pass
        return seed

    table = sweep(endless, n=3, timeout_s=1.5, seeds=4)
    assert "Timeout: still running after 1.5 s" in table["error"][0]
    caption, cdf, _, note = said(table)
    assert "n = 3, 1 timed out" in caption
    assert "1 timed out" in cdf
    assert "1 timed out" in note


def test_a_run_whose_process_dies():
    def dies(seed, n):
        if seed == 1:
            os.kill(os.getpid(), signal.SIGKILL)
        return seed

    table = gs.sweep(dies, n=3, seeds=4, jobs=2, progress=False)
    assert "SIGKILL" in table["error"][0]
    caption, cdf, _, note = said(table)
    assert "n = 3, 1 failed" in caption
    assert "1 failed" in cdf
    assert "1 failed" in note


def test_rows_of_another_version(tmp_path):
    file = tmp_path / "rows.jsonl"

    def plain(seed, n):
        return seed

    sweep(plain, n=3, file=file)
    first, *others = file.read_text().splitlines()
    older = {**json.loads(first), "version": "gostore 0123456789ab, python 3.11.7"}
    file.write_text("\n".join([json.dumps(older), *others, ""]))
    table = sweep(plain, n=3, file=file, reuse_other_releases=True)
    assert table["version"].nunique() == 2
    caption, _, _, note = said(table)
    assert "rows of 2 versions" in caption
    assert "1 run reused from gostore 0123456789ab, python 3.11; rows of 2 versions" in note


def test_warnings_and_notices_are_stored_with_their_rows_and_shown_once(tmp_path, capsys):
    def doubtful(seed, n):
        for _ in range(2 * (seed > 5)):
            warnings.warn("the chain is partitioned", AssumptionWarning, stacklevel=1)
            give_notice("a setting had no effect")
        return [seed, seed]

    file = tmp_path / "rows.jsonl"
    for load in 2 * [lambda: sweep(doubtful, n=3, file=file)] + [lambda: gs.read_sweep(file)]:
        with pytest.warns(AssumptionWarning) as caught:
            table = load()
        assert [str(each.message) for each in caught] == ["in 3 of 8 rows: the chain is partitioned"]
        assert capsys.readouterr().err.count("in 3 of 8 rows: a setting had no effect") == 1
        assert list(table.run_warnings != "") == list(table.seed > 5)
    caption, cdf, _, note = said(table.explode("value"))
    for text in (caption, cdf, note):
        assert "warnings in 3 runs (AssumptionWarning: the chain is partitioned, and 1 other text)" in text


def test_the_rows_of_a_file_that_were_computed_again_are_not_mixed_with_the_later_ones(tmp_path):
    file = tmp_path / "rows.jsonl"
    sweep(lambda seed, n: 100 + seed, n=3, file=file)
    sweep(lambda seed, n: 500 + seed, n=3, file=file)
    older = {"version": "gostore 0123456789ab, python 3.11.7", "values": {"value": 7}}
    lines = file.read_text().splitlines(keepends=True)
    file.write_text("".join([f"{json.dumps(json.loads(line) | older)}\n" for line in lines[8:]] + lines))
    found = gs.compare(gs.read_sweep(file), "n", "value", {3: 504.5})
    assert sorted(zip(found.ours, found.superseded, strict=True)) == [(7, False), (104.5, True), (504.5, False)]


@pytest.mark.parametrize("damage", [{"settings": 1}, {"values": []}, {"warnings": ["text"]}, {"version": None}])
def test_a_missing_or_damaged_file_is_refused(tmp_path, damage):
    file = tmp_path / "rows.jsonl"
    with pytest.raises(gs.NotFound):
        gs.read_sweep(file)
    row = {"settings": {}, "seed": 1, "source": "", "values": {}, "error": "", "token": "", "version": "", "cpu_s": 0}
    file.write_text(f"{json.dumps(row | damage)}\n")
    with pytest.raises(BadRequest, match=f"`{next(iter(damage))}` of a row is damaged"):
        gs.read_sweep(file)


@pytest.mark.slow
def test_a_setting_that_is_left_out():
    def messages(seed, n, loss, retry):
        return n * (1 + 10 * loss) + seed % 2

    table = sweep(messages, n=[3, 5], loss=[0, 0.9], retry=1)
    axes = gs.plot(table, x="n", y="value")
    assert "a line for each loss" in axes.caption
    assert [text.get_text() for text in axes.get_legend().get_texts()] == ["loss = 0.0", "loss = 0.9"]
    found = gs.compare(table, "n", "value", {3: 3.5, 5: 5.5}, statistic="mean")
    assert list(found["loss"]) == [0, 0.9, 0, 0.9]
    assert list(found["agrees"]) == [True, False, True, False]
    assert "a line for each n" in gs.plot(table, x="value", by="loss", kind="cdf").caption
    many = sweep(lambda seed, n, k: n * k, n=[1, 2], k=range(20), seeds=1)
    with pytest.raises(BadRequest, match=r"also varies k, .* 20 lines: choose one value, such as table\[table\['k'\]"):
        gs.plot(many, x="n", y="value")
    assert "n = 20" in gs.plot(many.drop(columns="k"), x="n", y="value").caption, "mixed on purpose"


def test_samples_of_a_run_are_no_runs():
    def latencies(seed, n):
        return {"ms": [seed + place / 100 for place in range(50)] + [None]}

    table = sweep(latencies, n=3, seeds=4)
    exploded = table.explode("ms")
    for rows in (table, exploded):
        axes = gs.plot(rows, x="n", y="ms")
        assert "n = 4 runs with 50 samples each, 4 samples without a value" in axes.caption
        ((_, low), (_, high)) = axes.containers[0].lines[2][0].get_segments()[0]
        assert high - low == pytest.approx(2 * 3.182 * 1.291 / 2, rel=0.01), "Student's interval of four runs"
        assert gs.compare(rows, "n", "ms", {3: 2.745}, statistic="mean")["rows"][0] == 4
    axes = gs.plot(table, x="n", y="ms", percentile=[50, 99])
    assert [text.get_text() for text in axes.get_legend().get_texts()] == ["median", "99th percentile"]
    assert axes.containers[1].lines[0].get_ydata()[0] == pytest.approx(2.5 + 0.4851)
    cdf = gs.plot(table, x="ms", kind="cdf").lines[0]
    assert cdf.get_ydata()[-1] == pytest.approx(50 / 51)


@pytest.mark.slow
def test_too_few_runs():
    for seeds in (1, 2, 6):
        found = gs.compare(sweep(lambda seed, n: seed, n=1, seeds=seeds), "n", "value", {1: 1e6})
        assert found["agrees"][0] is Agreement.UNDECIDED
        assert found["note"][0] == f"too few runs: {seeds} of 7"
    assert not gs.compare(sweep(lambda seed, n: seed, n=1, seeds=7), "n", "value", {1: 1e6})["agrees"][0]


def test_published_figures_are_rounded_and_found_by_their_value():
    table = sweep(lambda seed, loss: 1.74 + seed / 1e6, loss=[0.1 + 0.2, 0.5])
    assert list(gs.compare(table, "loss", "value", {0.3: 1.7, 0.5: "1.70"})["agrees"]) == [True, False]
    found = gs.compare(table, "loss", "value", {0.3: 1.7, 0.7: 1.7})
    assert (list(found.loss), list(found.agrees)) == ([0.3, 0.7], [True, Agreement.UNDECIDED])


def test_a_table_from_a_csv_file_says_the_same(tmp_path):
    def measured(seed, n, loss):
        return {"value": None if seed == 2 else seed, "ms": [1.0, 2.0 + seed]}

    table = sweep(measured, n=[3, 5], loss=[0, 0.1])
    table.to_csv(tmp_path / "rows.csv")
    again = pd.read_csv(tmp_path / "rows.csv")
    for y in ("value", "ms"):
        assert gs.plot(again, x="n", y=y).caption == gs.plot(table, x="n", y=y).caption


def test_a_column_that_is_taken_is_refused_at_once(tmp_path):
    file, begun = tmp_path / "rows.jsonl", tmp_path / "begun"

    def taken(seed, path):
        with open(path, "a") as runs:
            runs.write("x")
        sum(range(300_000))  # without any work, the workers could finish many runs before the first row is looked at
        return {"token": seed}

    with pytest.raises(BadRequest, match="'token', which is already the name of a column"):
        sweep(taken, path=str(begun), seeds=500, file=file)
    assert len(begun.read_text()) < 100
    assert not file.read_text()


def test_seeds_of_128_bits():
    seed = 2**127 + 1

    def told(seed):
        return str(seed)

    with warnings.catch_warnings():
        warnings.simplefilter("error")
        table = sweep(told, seeds=[seed])
        assert table["value"][0] == gs.rerun(told, table.loc[0]) == str(seed)
    with pytest.raises(gs.GoStoreError, match=r"for one seed, write seeds=\["):
        sweep(lambda seed: seed, seeds=seed)
