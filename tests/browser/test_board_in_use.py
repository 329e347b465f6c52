"""The board in JupyterLab at 1366 x 768, used with the mouse as a lecturer uses it."""

import shutil
from pathlib import Path

import pytest

from tests.browser.controls import save_screenshot, set_window

pytestmark = pytest.mark.timeout(900)

FIRST_NOTEBOOK = Path(__file__).parents[2] / "notebooks" / "01_first_cluster.ipynb"
PATHS = [f"/{folder}/{number}.txt" for folder in ("notes", "photos", "songs") for number in range(5)]
START = f"""import pathlib, time
import gostore as gs
cluster = await gs.simulate(%s, seed=1, db={{"shards": 2}})
for path in {PATHS}:
    await cluster.fs.write(path, path * 2000)
await cluster.fs.write("/a.txt", "tiny")
await cluster.wait_settled()"""
TWO_CLUSTERS = """import gostore as gs
class Greeter:
    def on_request(self, request):
        self.me.send("n2", "hello")
        return True
    def on_message(self, sender, message):
        self.heard = message
store = await gs.simulate(2, seed=1, db={"shards": 1})
cluster = await gs.simulate(Greeter, 2, seed=1)
await cluster.ask("n1", "greet")
await cluster.sleep(1)"""
BOARD = 'board = cluster.view(["ring", "replicas", "gossip"])\nboard'
SHOWN_IMAGES = """return [...document.querySelectorAll(".jp-OutputArea img")]
  .filter((image) => image.checkVisibility() && image.naturalWidth).map((image) => image.src)"""


class Lecturer:
    """Runs the first two cells of a notebook, which start a cluster and display a view."""

    def __init__(self, tools, lab, driver, name, cells):
        self.tools = tools
        self.driver = driver
        lab.write(name, cells)
        set_window(driver, 1366, 768)
        self.page = tools.Page(driver, lab, name)
        self.page.run_to_end(0)
        self.page.run_to_end(1)
        self.wait("the view", lambda: self.page.find(".gs-view"))

    def wait(self, what, condition):
        return self.tools.wait_for(what, condition, 60)

    def text(self, query):
        """Read in one script, because the view may replace an element between two commands."""
        script = "return [...document.querySelectorAll(arguments[0])].map((one) => one.textContent).join(' ')"
        return self.page.script(script, f".gs-view {query}")

    def expect(self, query, words):
        self.wait(f"{words!r} in {query}", lambda: words in self.text(query))

    def click(self, query):
        self.wait(f"a click on {query}", lambda: any(map(self.page.click, self.page.find(f".gs-view {query}"))))

    def double_click(self, query):
        self.show()
        element = self.wait(query, lambda: self.page.find(f".gs-view {query}"))[0]
        self.tools.ActionChains(self.driver).move_to_element(element).click().pause(0.15).click().perform()

    def select(self, node):
        self.click(f"[data-kind=node][data-node={node}]")
        self.expect(".gs-actions .gs-target", f"{node}: ")

    def show(self):
        self.page.script("document.querySelector('.gs-view').scrollIntoView({ block: 'center' })")

    def run(self, index):
        self.page.run_to_end(index)
        assert self.page.errors() == []
        self.show()


@pytest.fixture
def lecturer(tools, lab, chromium, request):
    name = f"{request.node.name[5:40]}.ipynb"
    yield lambda *cells: Lecturer(tools, lab, chromium, name, list(cells))
    lab.end_kernel(lab.kernel_of(name))


def test_the_board_follows_an_outage_and_the_return_of_each_node(lecturer):
    user = lecturer(START % 3, BOARD, "await cluster.wait_settled()")
    for button, state in (("kill", "down"), ("restart", "")):
        for node in ("n1", "n2", "n3"):
            user.select(node)
            user.click(f"[data-act={button}]")
            user.wait("the action", lambda: "…" not in user.text(".gs-actions .gs-target"))
            user.expect(".gs-actions .gs-target", f"{node}: {state}")
            assert "updated" not in user.text(".gs-status") + user.text(".gs-sketch")
        save_screenshot(user.driver, f"board_after_{button}")
    user.run(2)
    user.expect(".gs-story", "all healthy")


@pytest.mark.slow
def test_a_button_acts_once_on_what_is_shown_also_during_a_cell(lecturer, lab):
    blocking = "while not pathlib.Path('go').exists():\n    time.sleep(0.05)"
    report = "print(len(cluster.nodes), [name for name in cluster.nodes if not cluster.process_state(name).alive])"
    user = lecturer(START % 5, BOARD, blocking, report)
    user.double_click("[data-kind=node][data-node=n3]")
    user.expect(".gs-sketch", "n3 owns")
    user.double_click("[data-act=add]")
    user.expect(".gs-sketch", "n6")
    user.expect(".gs-actions .gs-target", "n3: online")
    user.double_click(".gs-to-vertices")
    user.expect(".gs-to-vertices", "Picture")
    user.page.run(2)
    user.wait("the cell", lambda: user.page.prompt(2) == "[*]:")
    user.select("n5")
    user.click("[data-act=kill]")
    (lab.root / "go").touch()
    user.expect(".gs-actions .gs-target", "n5: down")
    user.run(3)
    assert user.page.output(3) == "6 ['n5']"


@pytest.mark.slow
def test_the_past_is_one_moment_or_is_said_to_be_missing(lecturer):
    seen = "await cluster.sleep(5)\nawait cluster.faults.kill('n1')\nawait cluster.sleep(10)"
    unseen = "from gostore.viz.live.control import refresher\nrefresher.LONG_CELL_S = 600\n" + "\n" * 60
    unseen += "await cluster.faults.kill(['n2', 'n5'])\nawait cluster.sleep(20)"
    user = lecturer(START % "6, zones=3", BOARD, seen, "\n" * 60, unseen)
    user.click(".gs-to-beside")
    user.page.run_to_end(2)
    user.click(".gs-dot[title*='n1 is killed']")
    user.expect(".gs-caption", "n1 is killed")
    assert user.text(".gs-story b") == "n1 is down."
    user.click("[data-kind=pane][data-node=replicas]")
    user.expect(".gs-sketch", "2 of 3")
    assert (user.text(".gs-status"), user.text(".gs-story b")) == ("replay", "n1 is down.")
    save_screenshot(user.driver, "board_past_in_the_dock")
    user.click(".gs-now")
    user.click(".gs-to-beside")
    user.page.script(user.tools.CODE_CELLS + "cells[4].node.scrollIntoView()")
    user.expect(".gs-status", "paused")
    user.run(4)
    user.expect(".gs-labels", "kill zone z2")
    user.click(".gs-dot[title*='n5 is killed']")
    user.expect(".gs-story", "No picture was recorded")
    assert not user.page.find(".gs-sketch svg")[0].is_displayed()
    assert user.text(".gs-caption") == "kill zone z2"
    save_screenshot(user.driver, "board_unrecorded")


@pytest.mark.slow
def test_every_file_is_reached_in_a_partition_which_a_join_leaves_visible(lecturer):
    split = "await cluster.faults.partition(['n1', 'n2'], ['n3', 'n4', 'n5'])\nawait cluster.sleep(8)"
    user = lecturer(START % 5, BOARD, split, "await cluster.sleep(8)")
    user.run(2)
    user.expect(".gs-sketch", "read via")
    user.click(".gs-to-lecture")
    reached = set()
    while True:
        shown = user.wait(
            "rows", lambda: {row.get_attribute("data-node") for row in user.page.find("[data-kind=file]")}
        )
        assert ("/a.txt" in shown) <= ("* A tiny file" in user.text(".gs-sketch"))
        reached |= shown
        if len(reached) > len(PATHS):
            break
        before = user.text(".gs-sketch")
        user.click("[data-kind=rows]:not([width='9'])")
        user.wait("other rows", lambda before=before: user.text(".gs-sketch") != before)
    save_screenshot(user.driver, "board_scrolled")
    user.click(".gs-to-lecture")
    user.click("[data-act=add]")
    user.expect(".gs-sketch", "n6")
    user.run(3)
    user.expect(".gs-story b", "Network partition: four nodes have the membership quorum, two do not.")
    user.expect(".gs-sketch", "partition")


@pytest.mark.slow
def test_a_zone_stands_below_its_nodes_name_on_both_sides_of_a_partition(lecturer):
    split = "await cluster.faults.partition(['n4', 'n5'])\nawait cluster.sleep(1)\ncluster.view()"
    drawn = "import networkx as nx\nnx.display(cluster.graph('replicas'));"
    user = lecturer(START % "5, zones=3", split, drawn)
    user.wait("the wall", lambda: user.page.find(".gs-columns [data-cut=true][data-zone]"))
    ask = "return [...document.querySelectorAll('.gs-columns [data-zone]')].map((e) => getComputedStyle(e, '::after'))"
    assert set(user.page.script(f"{ask}.map((style) => style.position)")) == {"static"}
    save_screenshot(user.driver, "zones_in_a_partition")
    user.page.run_to_end(2)
    assert (
        len(user.wait("networkx's drawing, and no copy of the view's picture", lambda: user.page.script(SHOWN_IMAGES)))
        == 1
    )


@pytest.mark.slow
def test_after_a_reload_the_board_says_that_the_notebook_no_longer_saves_it(lecturer):
    user = lecturer(START % 3, BOARD, "board")
    assert not user.page.find(".gs-unsaved")[0].is_displayed()
    user.page.command("docmanager:save")
    user.wait("the saved notebook", lambda: "gostore-place" in (user.page.lab.root / user.page.name).read_text())
    user.driver.refresh()
    user.wait("the board", lambda: user.page.find(".gs-view"))
    user.show()
    user.wait("the hint", user.page.find(".gs-unsaved")[0].is_displayed)
    save_screenshot(user.driver, "board_reloaded")
    user.page.run_to_end(2)
    user.wait("the end of the hint", lambda: not any(one.is_displayed() for one in user.page.find(".gs-unsaved")))


def export(tools, page, folder):
    """Export a notebook to HTML through JupyterLab's menu and dialog, and open the downloaded page."""
    driver = page.driver
    driver.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": str(folder)})
    for label in ("File", "Save and Export Notebook As", "HTML"):
        item = f"//*[contains(@class, '-itemLabel')][text() = '{label}']"
        tools.wait_for(label, lambda item=item: any(map(page.click, driver.find_elements("xpath", item))), 60)
    assert tools.wait_for("the dialog", lambda: page.find(".jp-Dialog input[type=checkbox]"), 60)[0].is_selected()
    page.click(page.find(".jp-Dialog .jp-mod-accept")[0])
    file = (folder / page.name).with_suffix(".html")
    tools.wait_for("the download", file.exists, 120)
    offline = {"offline": True, "latency": 0, "downloadThroughput": 0, "uploadThroughput": 0}
    driver.execute_cdp_cmd("Network.emulateNetworkConditions", offline)  # The page would load MathJax.
    driver.get(file.as_uri())
    assert "base64" not in page.script("return document.body.innerText")


@pytest.mark.slow
@pytest.mark.parametrize("is_trusted", [False, True], ids=["untrusted", "trusted"])
def test_the_first_notebook_has_each_picture_once_when_reopened_and_when_exported(
    tools, lab, chromium, tmp_path, is_trusted
):
    name = f"reopened_{is_trusted}.ipynb"
    shutil.copy(FIRST_NOTEBOOK, lab.root / name)
    set_window(chromium, 1366, 768)
    page = tools.Page(chromium, lab, name)
    if is_trusted:
        page.script("jupyterapp.commands.execute('notebook:trust');")
        page.click(tools.wait_for("the dialog", lambda: page.find(".jp-Dialog .jp-mod-accept"), 60)[0])
    views, stills = 3, 8
    svgs = views + stills * is_trusted  # An untrusted notebook shows a still as PNG.

    def formats():
        return sorted(source[len("data:image/") :][:3] for source in page.script(SHOWN_IMAGES))

    tools.wait_for("the pictures", lambda: formats() == ["png"] * (views + stills - svgs) + ["svg"] * svgs, 60)
    page.click(page.find(".jp-OutputArea summary")[0])
    tools.wait_for("the first view's film", lambda: formats().count("svg") == svgs + 1, 60)
    export(tools, page, tmp_path)
    assert len(page.script(SHOWN_IMAGES)) == views + stills
    lab.end_kernel(lab.kernel_of(name))


@pytest.mark.slow
def test_an_export_has_the_picture_of_each_kind_of_output(tools, lecturer, tmp_path):
    outputs = [
        "store.view()", "store.view(['ring', 'gossip'])", "store.view().still()", "cluster.view().film()",
        "cluster.space_time()", "cluster.message_diagram()", "gs.play(Greeter, 2, ask={'n1': ['greet']})",
        "gs.lab.bars([('Ann', 'write', 1, 1, 9)])", "gs.lab.practice('paxos', 'next-step', seed=1)",
    ]  # fmt: skip
    user = lecturer(TWO_CLUSTERS, f"display({', '.join(outputs)})")
    assert user.page.errors() == []
    export(tools, user.page, tmp_path)
    save_screenshot(user.driver, "exported_kinds")
    assert len(user.page.script(SHOWN_IMAGES)) == len(outputs) + 1, "the practice has two questions"


@pytest.mark.slow
def test_the_board_shows_each_files_number_and_the_chunks_that_cannot_be_read(lecturer):
    start = """import random
import gostore as gs
cluster = await gs.simulate(5, seed=1, db={"shards": 2}, fs={"chunk_size_bytes": 8192})
for name, replicas in {"/one.csv": 1, "/two.csv": 2, "/five.csv": 5}.items():
    await cluster.fs.write(name, random.Random(2).randbytes(4 * 8192), replicas=replicas)
await cluster.wait_settled()"""
    kill = """await cluster.faults.kill((await cluster.locate_file("/one.csv"))["chunks"][0]["held"])
await cluster.sleep(8)"""
    user = lecturer(start, BOARD, kill)
    user.expect(".gs-sketch", "2 of 2")
    user.show()
    save_screenshot(user.driver, "mixed-copies")
    user.run(2)
    user.expect(".gs-sketch", "no node")
    assert "×1" in user.text(".gs-sketch")
    assert "where they need" in user.text("*")
    save_screenshot(user.driver, "mixed-copies-after-a-crash")
