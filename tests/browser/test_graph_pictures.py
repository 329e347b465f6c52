"""The pictures of the ring, the replicas and the gossip in a browser: legible, and usable with mouse and keyboard."""

import base64
import re
from contextlib import closing
from pathlib import Path

import pytest
from nbconvert import HTMLExporter

import gostore as gs
from tests.browser.controls import save_screenshot, set_window
from tests.browser.served_view import ServedView

LEGIBILITY = Path(__file__).with_name("legibility.js").read_text(encoding="utf-8")
IS_FITTED = """const [stage, picture] = [".gs-sketch", ".gs-sketch svg"].map((one) => document.querySelector(one));
const { width, height } = picture.getBoundingClientRect();
return Math.min(stage.offsetWidth - width, stage.offsetHeight - height) < 3 && width <= stage.offsetWidth"""

BOARD = ["ring", "replicas", "gossip"]
NOTEBOOK_PX = 647
"""The height that JupyterLab offers at 1366 x 768. With the file browser open, the width is that of ServedView."""
SIZES = """const [view, stage] = [".gs-view", ".gs-sketch"].map((one) => document.querySelector(one));
const scrolling = [view, ...view.querySelectorAll("p, section, div")].filter(
  (one) => /auto|scroll/.test(getComputedStyle(one).overflowY) && one.scrollHeight > one.clientHeight + 1);
return [view.offsetHeight, stage.getBoundingClientRect().height, scrolling.map((one) => one.className)]"""

ANSWERS = """return [...document.querySelectorAll(".gs-sketch text[font-weight]")]
  .filter((one) => one.getAttribute("y") < 66).flatMap((one) => one.textContent.split(" "))"""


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


def pictures_in(html):
    return [base64.b64decode(data).decode() for data in re.findall(r"svg\+xml;base64,([\w+/=]+)", html)]


def board_scenes(cluster):
    """Yield the names of scenes, after bringing each about. The last has a long headline."""
    names = list(cluster.nodes)
    yield "rest"
    cluster.add_node_sync()
    cluster.wait_settled_sync()
    yield "join"
    cluster.faults.kill_sync("n1")
    cluster.sleep_sync(7)
    yield "crash"
    cluster.faults.partition_sync(list(cluster.nodes)[:-2], list(cluster.nodes)[-2:])
    cluster.faults.skew_sync(names[1], 5)
    cluster.faults.delay_sync(0.01)
    cluster.sleep_sync(7)
    yield "faults"


@pytest.mark.slow
@pytest.mark.parametrize("nodes", [3, 5, 12, 30])
def test_a_board_fits_a_laptop_keeps_its_height_and_is_legible(tools, chromium, tmp_path, nodes):
    faults = {}
    sizes = {"inline": set(), "beside": set(), "lecture": set()}

    def look(layout, name):
        for theme in ("light", "dark"):
            page.set_theme(theme == "dark")
            page.wait("a picture that fills the stage", lambda: chromium.execute_script(IS_FITTED))
            found = chromium.execute_script(LEGIBILITY, None)
            height, stage_height, scrolling = chromium.execute_script(SIZES)
            sizes[layout].add((height, round(stage_height)))
            faults[f"{name}_{theme}"] = found + scrolling
            save_screenshot(chromium, f"board_{nodes}_{name}_{theme}")

    with gs.simulate(nodes, seed=1, latency=0.005, db={"shards": 4}) as cluster:
        write_files(cluster)
        with closing(cluster.view(BOARD, update_s=3600)) as view:
            page = ServedView(tools, chromium, view, tmp_path)
            view.follow("n2")
            for scene in board_scenes(cluster):
                view.refresh()
                page.expect(".gs-story", view.picture["story"]["head"])
                look("inline", f"{scene}_inline")
                page.click(".gs-to-lecture")
                look("lecture", f"{scene}_lecture")
                page.click(".gs-to-lecture")
                page.click(".gs-to-beside")
                for title in reversed(BOARD):
                    page.click(f"[data-kind=pane][data-node={title}]")
                    page.wait("the pane", lambda title=title: not page.find(f"[data-kind=pane][data-node={title}]"))
                    look("beside", f"{scene}_beside_{title}")
                page.click(".gs-to-beside")
    assert not {fault: name for name, found in faults.items() for fault in found}
    assert [len(found) for found in sizes.values()] == [1, 1, 1], sizes
    assert max(sizes["inline"])[0] <= NOTEBOOK_PX


@pytest.mark.slow
def test_a_board_is_operated_by_mouse_and_keyboard_and_rewinds(tools, chromium, tmp_path):
    def buttons():
        return [button.text for button in page.find(".gs-actions button") if button.is_displayed()]

    with gs.simulate(5, seed=1, db={"shards": 2}) as cluster:
        write_files(cluster)
        with closing(cluster.view(BOARD)) as view:
            page = ServedView(tools, chromium, view, tmp_path)
            assert buttons() == ["Add a node"]
            cluster.sleep_sync(2)
            page.click("[data-kind=node][data-node=n4]")
            page.wait("the buttons", lambda: buttons() == ["Kill", "Stop", "Isolate", "Pause", "Add a node"])
            other = page.find("[data-kind=node][data-node=n5]")[0]
            tools.ActionChains(chromium).key_down(tools.Keys.SHIFT).click(other).key_up(tools.Keys.SHIFT).perform()
            page.expect(".gs-actions", "n4 and n5")
            save_screenshot(chromium, "board_group")
            chromium.switch_to.active_element.send_keys("c")
            page.expect(".gs-story", "Network partition")
            assert cluster.faults.active[0].arguments["groups"][0] == ["n4", "n5"]
            page.click(".gs-clock-step")
            page.click(".gs-to-vertices")
            page.expect(".gs-sketch", "160 vertices")
            save_screenshot(chromium, "board_vertices")
            page.find(".gs-range")[0].send_keys(tools.Keys.HOME)
            page.expect(".gs-story", "all healthy")
            assert "160 vertices" not in page.text(".gs-sketch")
    assert tools.errors_of(chromium) == []


@pytest.mark.slow
@pytest.mark.processes
@pytest.mark.timeout(600)
def test_a_click_kills_a_real_node_and_the_exported_notebook_has_the_board(tools, lab, chromium):
    start = """import gostore as gs
cluster = await gs.launch(5)
for path in ("/essay", "/map", "/memo", "/photo", "/quiz", "/song"):
    await cluster.fs.write(path, path * 8000)
await cluster.wait_settled()"""
    lab.write("board.ipynb", [start, 'cluster.view(["ring", "replicas", "gossip"])'])
    set_window(chromium, 1366, 768)
    page = tools.Page(chromium, lab, "board.ipynb")
    page.run_to_end(0)
    page.run_to_end(1)
    tools.wait_for("a click on n4", lambda: any(map(page.click, page.find("[data-kind=node][data-node=n4]"))))
    height = page.script(SIZES)[0]
    tools.wait_for("a click on Kill", lambda: page.click(page.find("[data-act=kill]")[0]))
    tools.wait_for("the repair", lambda: "all files are fully replicated" in tools.text(page, ".gs-story"))
    page.script("document.querySelector('.gs-view').scrollIntoView({ block: 'end' })")
    save_screenshot(chromium, "board_jupyterlab")
    assert page.find("#filebrowser")[0].is_displayed()
    assert page.script(SIZES)[::2] == [height, []]
    assert height <= page.script("return document.querySelector('.jp-WindowedPanel-outer').clientHeight")
    assert not page.find("[data-kind=pane]")
    assert page.script(LEGIBILITY, None) == []
    answers = page.script(ANSWERS)
    assert "n4 is offline" in " ".join(answers)

    def is_exported():
        page.command("docmanager:save")
        html, _ = HTMLExporter(template_name="basic").from_filename(lab.root / "board.ipynb")
        return any(all(answer in picture for answer in answers) for picture in pictures_in(html))

    tools.wait_for("the same picture in the exported notebook", is_exported)
    page.click(page.find(".gs-to-beside")[0])
    tools.wait_for("the dock", lambda: len(page.find("[data-layout=beside] [data-kind=pane]")) == 2)
    save_screenshot(chromium, "board_jupyterlab_dock")
    assert (page.script(SIZES)[2], page.script(LEGIBILITY, None)) == ([], [])
    assert tools.errors_of(chromium) == []
    lab.end_kernel(lab.kernel_of("board.ipynb"))
