"""The view as it opens: Play at the top, the picture, and few buttons, until the user asks for more."""

from __future__ import annotations

import contextlib

import pytest

import gostore as gs
from tests.browser.served_view import ServedView
from tests.browser.test_protocol_stage import SERIOUS
from tests.support.extras import axe_source

SHOWN = """
return [...document.querySelectorAll(`.gs-view :is(${arguments[0]})`)]
  .filter((e) => e.checkVisibility({ visibilityProperty: true }))
  .map((e) => e.innerText);
"""
BUTTONS = "button.gs-button"
PANELS = ".gs-events h3, .gs-gauges h3, .gs-detail h3, .gs-node-table"


class Wordy:
    def on_start(self):
        for number in range(12):
            setattr(self, f"attribute_{number}", f"{self.me.name} has a long value {number}")


@pytest.fixture
def store(tools, chromium, tmp_path):
    with gs.simulate(3, seed=1, db={"shards": 1}) as cluster, contextlib.closing(cluster.view()) as view:
        view.pause()
        yield ServedView(tools, chromium, view, tmp_path)
        assert tools.errors_of(chromium) == []


def test_the_store_shows_a_control_when_it_is_needed_or_asked_for(store, tools, chromium):
    def shown(query):
        return chromium.execute_script(SHOWN, query)

    assert shown(BUTTONS) == ["More", "Dock", "Lecture", "×", "Play", "Step", "Cluster", "Follow"]
    assert shown(PANELS) == ["Events"]
    assert "epoch" not in shown(".gs-facts")[0]
    play, stage, frame = (store.find(query)[0].rect for query in (".gs-clock-toggle", ".gs-stage", ".gs-frame"))
    assert play["y"] + play["height"] < stage["y"]
    assert stage["width"] + store.find(".gs-table")[0].rect["width"] > frame["width"] - 3
    assert frame["height"] <= 600, "a cell fits above it in JupyterLab at 1366 x 768"

    store.click("[data-node=n2]")
    assert shown(PANELS) == ["n2"]
    store.click("[data-act=cut]")
    store.expect(".gs-story", "partition")
    store.click(".gs-detail .gs-close")
    assert shown(".gs-actions button") == ["Heal"]

    store.find(".gs-more")[0].send_keys("m")
    assert shown(PANELS) == ["Last minute", "Events"]
    store.click(".gs-to-cluster")
    assert shown(PANELS) == ["Cluster", "Last minute"]
    assert {"Less", "Where?", "Follow a write", "Glossary", "Kill"} <= set(shown(BUTTONS))
    assert "epoch" in shown(".gs-facts")[0]


@pytest.mark.slow_except("page")
@pytest.mark.parametrize("layout", ["page", "beside"])
def test_the_folded_view_is_legible_and_accessible(store, tools, chromium, layout):
    if layout == "beside":
        store.click(".gs-to-beside")
    chromium.execute_script(axe_source())
    for is_dark in (False, True):
        store.set_theme(is_dark)
        store.wait("a layout without overlaps", lambda: not chromium.execute_script(tools.OVERLAPS))
        assert chromium.execute_script(tools.OUTSIDE) == []
        assert chromium.execute_script(SERIOUS) == []


def test_the_table_stays_closed_although_labels_do_not_fit(tools, chromium, tmp_path):
    labels = [f"attribute_{number}" for number in range(4)]
    with gs.simulate(Wordy, 30) as cluster, contextlib.closing(cluster.view(label=labels)) as view:
        page = ServedView(tools, chromium, view, tmp_path)
        page.expect(".gs-color-key", "more in the table")
        assert chromium.execute_script(SHOWN, PANELS) == []
        page.click(".gs-to-table")
        assert page.find(".gs-node-table")[0].is_displayed()


def test_jupyterlab_does_not_ask_about_news(lab):
    plugin = lab.api("settings/@jupyterlab/apputils-extension:notification", application="lab/")
    assert plugin["schema"]["properties"]["fetchNews"]["default"] == "false"


@pytest.mark.slow
def test_a_selected_node_leaves_the_logs_in_sight_and_lists_no_settings(tools, chromium, tmp_path):
    with gs.simulate(gs.algorithms.Raft, 5, seed=1) as cluster, contextlib.closing(cluster.view()) as view:
        cluster.ask_sync("n1", "write", "x", 1)
        view.step(0.5)
        page = ServedView(tools, chromium, view, tmp_path)
        page.click("[data-node=n2] .gs-name")
        page.expect(".gs-detail", "term")
        (logs,) = page.find(".gs-logs")
        assert 0 < logs.get_property("scrollHeight") <= logs.get_property("clientHeight") + 1
        assert "request_characters_max" not in page.text(".gs-detail")
