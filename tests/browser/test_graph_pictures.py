"""The pictures of the ring, the replicas and the gossip in a browser: legible, and usable with mouse and keyboard."""

from contextlib import closing
from pathlib import Path

import pytest

import gostore as gs
from tests.browser.controls import save_screenshot
from tests.browser.served_view import ServedView

LEGIBILITY = Path(__file__).with_name("legibility.js").read_text(encoding="utf-8")
IS_FITTED = """const [stage, picture] = [".gs-sketch", ".gs-sketch svg"].map((one) => document.querySelector(one));
const { width, height } = picture.getBoundingClientRect();
return Math.min(stage.offsetWidth - width, stage.offsetHeight - height) < 3 && width <= stage.offsetWidth"""


def write_files(cluster):
    for name in [
        "essay",
        "index",
        "letter",
        "memo",
        "novel",
        "poem",
        "report",
        "song",
        "chart",
        "diary",
        "grades",
        "manual",
        "photo",
        "quiz",
    ]:
        cluster.fs.write_sync(f"/{name}", name * 6000)
    cluster.fs.write_sync("/todo", "buy milk")
    cluster.wait_settled_sync()


@pytest.mark.slow
@pytest.mark.parametrize("nodes", [3, 5, 12, 30])
def test_no_text_overlaps_is_cut_or_is_small_in_any_layout_or_theme(tools, chromium, tmp_path, nodes):
    faults = {}
    with gs.simulate(nodes, seed=1, latency=0.005, db={"shards": 4}) as cluster:
        write_files(cluster)
        views = {kind: cluster.view(kind, update_s=3600) for kind in ("ring", "replicas", "gossip")}
        cluster.faults.partition_sync(list(cluster.nodes)[:-1], [f"n{nodes}"])
        cluster.sleep_sync(7)
        for kind, view in views.items():
            view.refresh()
            with closing(view):
                page = ServedView(tools, chromium, view, tmp_path)
                if kind == "gossip":
                    for _ in view.walkthrough["steps"]:
                        chromium.execute_script("document.querySelector('.gs-walk-next').click()")
                for layout in ("inline", "beside", "lecture"):
                    if layout != "inline":
                        page.click(f".gs-to-{layout}")
                    for theme in ("light", "dark"):
                        page.set_theme(theme == "dark")
                        page.wait("a picture that fills the stage", lambda: chromium.execute_script(IS_FITTED))
                        name = f"sketch_{nodes}_{kind}_{layout}_{theme}"
                        faults[name] = chromium.execute_script(LEGIBILITY, None)
                        save_screenshot(chromium, name)
    assert {name: found for name, found in faults.items() if found} == {}


@pytest.mark.slow
def test_a_click_or_the_keyboard_selects_and_a_button_shows_the_vertices(tools, chromium, tmp_path):
    with gs.simulate(5, seed=1, db={"shards": 2}) as cluster:
        write_files(cluster)
        with closing(cluster.view("replicas")) as view:
            page = ServedView(tools, chromium, view, tmp_path)
            page.click("[data-node='/diary']")
            page.expect(".gs-story b", "/diary is on")
            for key in (tools.Keys.ARROW_DOWN, tools.Keys.ENTER):
                chromium.switch_to.active_element.send_keys(key)
            page.expect(".gs-story b", "/essay is on")
            chromium.switch_to.active_element.send_keys(tools.Keys.ESCAPE)
            page.expect(".gs-story b", "All 15 files have 3 copies.")
            page.click(".gs-to-vertices")
            page.click(".gs-node[data-node='n2']")
            page.expect(".gs-detail", "layer")
            page.click(".gs-to-vertices")
            page.wait("the picture", page.find(".gs-sketch")[0].is_displayed)
        with closing(cluster.view("gossip")) as view:
            page = ServedView(tools, chromium, view, tmp_path)
            page.expect(".gs-story b", "All 5 running nodes")
            for button, heard in ((".gs-walk-back", 4), (".gs-walk-back", 3), (".gs-walk-next", 4)):
                page.click(button)
                page.expect(".gs-story b", f"{heard} of 5 running nodes")
                assert len(page.find(".gs-sketch rect[stroke-dasharray][display=inline]")) == 5 - heard
    assert tools.errors_of(chromium) == []
