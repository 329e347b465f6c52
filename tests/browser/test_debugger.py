"""The debugger as a saved page and in JupyterLab. ``in_a_tab.py`` operates the same controls in the browser course."""

from __future__ import annotations

import json
from pathlib import Path
from types import ModuleType
from typing import Any

import networkx as nx
import pytest
from selenium.webdriver.common.keys import Keys

import gostore as gs
from gostore.viz.debugger.widget import PORTION
from tests.browser.debugger_page import STALE_READ, DebuggerPage
from tests.support.modules import load

pytestmark = pytest.mark.timeout(600)

MARKUP = "</script><img src=x onerror=\"document.title='run'\"> 🙂"


class Echo:
    def __init__(self, me: Any) -> None:
        self.me = me
        self.heard: list[str] = []

    def on_request(self, request: Any) -> None:
        self.me.send("n2", {"type": request.args[0], "text": request.args[0]})
        request.reply()

    def on_message(self, sender: str, message: Any) -> None:
        print(message["text"])
        self.heard.append(message["text"])


@pytest.mark.slow
def test_every_control_works_in_a_saved_page(tools: ModuleType, chromium: Any, tmp_path: Path) -> None:
    (tmp_path / "stale_read.py").write_text(STALE_READ)
    answer = load(tmp_path / "stale_read.py").answer
    chromium.get(answer.space_time().save(tmp_path / "run.html").as_uri())
    DebuggerPage(tools, chromium).operate_run()
    assert tools.errors_of(chromium) == []


class Lease:
    def on_request(self, request: Any) -> None:
        self.me.send("n2", {"type": "grant", "holder_of_the_lease": request.args[0], "epoch": 1})
        request.reply()

    def on_message(self, sender: str, message: Any) -> None:
        self.holder = message["holder_of_the_lease"] if message["epoch"] > 0 and sender in self.me.peers else "nobody"
        self.me.save(self.holder)
        self.me.deliver(self.holder)


def test_rows_and_code_show_the_values_at_laptop_width(tools: ModuleType, chromium: Any, tmp_path: Path) -> None:
    with gs.simulate(Lease, 5, seed=1) as cluster:
        cluster.ask_sync("n1", "grant", "alice")
        cluster.sleep_sync(1)
    chromium.set_window_size(900, 700)  # the width of an output in JupyterLab on a screen of 1366 pixels
    chromium.get(cluster.space_time().save(tmp_path / "run.html").as_uri())
    page = DebuggerPage(tools, chromium)
    assert page.texts(".gd-lead")[-3:] == ["n1: grant(alice) → None", "n2: holder = alice", "n2 delivers 'alice'"]
    assert page.texts(".gd-rest")[-2:] == ["receives grant alice 1 from n1", "persists alice"]
    page.act("back")
    page.act("code")
    cut = "return [...document.querySelectorAll(arguments[0])].filter((e) => e.scrollWidth > e.clientWidth).length"
    assert 'else "nobody"' in page.text(".gd-code")
    assert chromium.execute_script(cut, ".gd-lead, .gd-rest, .gd-panel") == 0


class Greeter:
    def on_start(self) -> None:
        self.links = self.me.use(gs.algorithms.BestEffortBroadcast, on_deliver=self.take)
        self.links.broadcast("hello")

    def take(self, *delivery: Any) -> None:
        pass


def test_rows_have_labels_and_no_path_of_layers(tools: ModuleType, chromium: Any, tmp_path: Path) -> None:
    with gs.simulate(Greeter, nx.path_graph(["10.0.0.1", "10.0.0.2"]), seed=1) as cluster:
        cluster.sleep_sync(1)
    chromium.get(cluster.space_time().save(tmp_path / "run.html").as_uri())
    page = DebuggerPage(tools, chromium)
    told = " ".join(page.texts(".gd-lead, .gd-rest, .gd-says"))
    assert "receives Data 0 hello from 10.0.0.1" in told
    assert "/" not in told
    assert "links." not in " ".join(page.texts(".gd-lead"))
    assert "n10_" not in f"{told} {page.texts('[data-act=node]')}"


def test_a_saved_page_works_alone_and_keeps_text_as_text(tools: ModuleType, chromium: Any, tmp_path: Path) -> None:
    with gs.simulate(2, protocol=Echo, seed=1) as cluster:
        for text in (MARKUP, MARKUP, "last"):
            cluster.ask_sync("n1", "say", text)
            cluster.sleep_sync(0.1)
    chromium.get(cluster.space_time(title=MARKUP).save(tmp_path / "text.html").as_uri())
    page = DebuggerPage(tools, chromium)
    assert (chromium.title, page.text(".gd-title")) == (MARKUP, MARKUP)
    assert page.element("[data-list=heard] code:nth-of-type(2)").get_attribute("title") == repr(MARKUP)
    assert page.texts(".gd-change") == ["heard[2] added last"], "a character outside the BMP shifts no offset"
    assert not chromium.find_elements("css selector", "img")
    for theme, paper in (("dark", "rgba(20, 25, 31, 1)"), ("light", "rgba(255, 255, 255, 1)")):
        feature = {"name": "prefers-color-scheme", "value": theme}
        chromium.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": [feature]})
        page.wait(theme, lambda paper=paper: page.element("").value_of_css_property("background-color") == paper)
    assert tools.errors_of(chromium) == []
    assert [url for url in tools.requests_of(chromium) if url.startswith(("http", "ws"))] == []


class Window:
    """Keeps the same log on every node. A client fills it, and drops entries from its front."""

    me: Any

    def on_start(self) -> None:
        self.peers = list(self.me.peers)
        self.log: list[int] = []
        self.alias = self.log

    def on_request(self, request: Any) -> None:
        for peer in ("n1", *self.peers):
            self.me.send(peer, {"type": request.kind, "count": request.args[0]})
        request.reply()

    def on_message(self, sender: str, message: Any) -> None:
        if message["type"] == "fill":
            self.log.extend(range(100, 100 + message["count"]))
        else:
            self.log[: message["count"]] = []
        assert all(entry >= 100 for entry in self.log)


@pytest.mark.slow
def test_long_lists_filters_and_folded_code_work_in_a_saved_page(
    tools: ModuleType, chromium: Any, tmp_path: Path
) -> None:
    with gs.simulate(3, protocol=Window, seed=1) as cluster:
        for kind, count in (("fill", 60), ("drop", 2), *[("drop", 0)] * 10):
            cluster.ask_sync("n1", kind, count)
            cluster.sleep_sync(0.1)
    chromium.get(cluster.space_time().save(tmp_path / "run.html").as_uri())
    page = DebuggerPage(tools, chromium)
    _page_through_a_list(page)
    _follow_a_value_to_its_line(page)
    _show_only_one_node_or_type(page)
    _zoom_with_the_wheel(page)
    assert tools.errors_of(chromium) == []


def _page_through_a_list(page: DebuggerPage) -> None:
    def shown() -> tuple[str, str]:
        entries = page.texts("[data-list=log] code")
        return entries[0], entries[-1]

    assert not page.texts("[data-list=peers]"), "a constant list takes one row"
    assert page.text("[data-of='n1 peers']") == "[n2, n3]"
    assert (shown(), page.element("[data-key='log later']")) == (("136", "159"), None)
    page.click("[data-key='log earlier']")
    assert shown() == ("112", "135")
    page.click("[data-key='log earlier']")
    assert (shown(), page.element("[data-key='log earlier']")) == (("102", "125"), None)
    page.click("[data-key='log later']")
    assert shown() == ("126", "149")
    page.act("back")
    assert shown() == ("136", "159"), "another step returns to the place of interest"


def _follow_a_value_to_its_line(page: DebuggerPage) -> None:
    page.click("[data-of='n2 log']")
    assert page.text(".gd-says").startswith("n2 receives drop")
    assert page.texts(".gd-change") == ["log[:2] removed [100, 101]", "alias[:2] removed [100, 101]"]
    dropped = page.step
    page.click("[data-of='n2 log']")
    assert page.text(".gd-says").startswith("n2 receives fill")
    assert len(page.texts(".gd-change")) == 6
    page.click(".gd-step .gd-link", "more changes")
    assert "log[59] added 159" in page.texts(".gd-change")
    page.shift_click("[data-of='n2 log']")
    assert page.step == dropped
    page.shift_click("[data-of='n2 log']")
    assert (page.step, page.text(".gd-note")) == (dropped, "log of n2 does not change after this step.")

    page.click(".gd-change button", "log")
    assert [line.split()[1] for line in page.texts("[data-uses=true]")] == ["self.log[:", "assert"]
    assert "def on_message" in page.text(".gd-code")
    assert "def on_request" not in page.text(".gd-code")
    page.click(".gd-code button", "lines that did not run")
    assert "def on_request" in page.text(".gd-code")
    page.click(".gd-change button", "alias")
    assert page.text(".gd-notice").startswith("No line of this step names alias.")
    page.act("state")


def _show_only_one_node_or_type(page: DebuggerPage) -> None:
    page.shift_click("[data-act=node]", "n3")
    assert {words[:2] for words in page.texts(".gd-words")} == {"n3"}
    page.shift_click("[data-act=node]", "n3")
    assert {words[:2] for words in page.texts(".gd-words")} == {"n1", "n2", "n3"}
    page.shift_click("[data-act=type]", "fill")
    assert "receives fill" in page.text(".gd-words")
    assert "receives drop" not in page.text(".gd-words")
    page.shift_click("[data-act=type]", "fill")
    assert "receives drop" in page.text(".gd-words")


def _zoom_with_the_wheel(page: DebuggerPage) -> None:
    def row_height() -> int:
        return int(page.driver.execute_script("return document.querySelector('.gd-row').offsetHeight"))

    page.act("first")
    full = row_height()
    assert full in (22, 32)  # one or two lines, depending on the width
    for pixels, height in ((100, 16), (-100, full)):
        page.turn_wheel(pixels, control=True)
        page.wait(f"rows of {height} pixels", lambda height=height: row_height() == height)
    page.turn_wheel(100, control=False)
    page.wait("the diagram to scroll", lambda: page.element(".gd-diagram").get_property("scrollTop"))
    assert row_height() == full


GAME = """
class Turn:
    def on_request(self, request):
        for peer in self.me.peers:
            self.me.send(peer, request.kind)
        request.reply()

    def on_message(self, sender, message):
        self.heard = message

gs.play(Turn, 2, ask={"n1": ["enter"], "n2": ["enter"]}, check="lock")
"""

LONG = f"""
class Count:
    def on_start(self):
        self.count = 0
        self.me.send("n1", "tick")

    def on_message(self, sender, message):
        self.count += 1
        if self.count < {2 * PORTION + 500}:
            self.me.send("n1", "tick")

with gs.simulate(1, protocol=Count, seed=1) as cluster:
    cluster.sleep_sync(10)
cluster.events.play()
"""

LONG_STALE_READ = STALE_READ.replace('"a", "b", "c", "d", "e"', "*range(60)") + "answer.space_time()"
"""A violation after 314 steps, which are too many for the turning point to be found without a request."""

WAIT = """
cluster = await gs.launch(2, protocol=Count)
await cluster.sleep(1000)
"""


@pytest.mark.slow
def test_every_control_works_in_jupyterlab(tools: ModuleType, lab: Any, chromium: Any, tmp_path: Path) -> None:
    cells = [f"{STALE_READ}\nanswer.space_time()", GAME, LONG, WAIT, "await cluster.stop()", LONG_STALE_READ]
    lab.write("debugger.ipynb", cells)
    notebook = tools.Page(chromium, lab, "debugger.ipynb")

    def show_only(cell: int) -> DebuggerPage:
        notebook.command("notebook:clear-all-cell-outputs")
        notebook.run_to_end(cell)
        return DebuggerPage(tools, chromium)

    try:
        page = show_only(0)
        page.operate_run()
        page.operate_kernel(tmp_path)
        assert len(notebook.cells()) == len(cells), "no key has reached the notebook"

        _play_by_keyboard(show_only(1))

        def is_kept() -> bool:
            notebook.command("docmanager:save")
            output = json.dumps(json.loads((lab.root / "debugger.ipynb").read_text())["cells"][1]["outputs"])
            return "n1 and n2 both hold the lock" in output and "data:image/svg+xml" in output

        tools.wait_for("the picture in the file", is_kept)

        page = show_only(5)
        assert not page.texts("[data-kind=turning]")
        page.act("analyse")
        page.wait("the analysis", lambda: "step 314 only reveals the violation" in page.text(".gd-note"))
        assert not page.texts("[data-kind=turning]")
        assert not page.texts("[data-act=analyse]")

        page = show_only(2)
        page.act("last")
        page.wait("the states of a long run", lambda: page.texts(".gd-cell") == [str(2 * PORTION + 500)])
        assert notebook.errors() == []

        notebook.run(3)
        tools.wait_for("the cluster to run", lambda: len(lab.processes_of(lab.kernel_of("debugger.ipynb"))) > 1)
        notebook.command("notebook:interrupt-kernel")
        tools.wait_for("the stop button to end an await", lambda: "was interrupted; " in notebook.output(3), 100)
        notebook.run_to_end(4)
    finally:
        lab.end_kernel(lab.kernel_of("debugger.ipynb"))


def _play_by_keyboard(page: DebuggerPage) -> None:
    def choose(words: str, step: int) -> None:
        idle = ".gd-moves[data-busy=false] [data-option]"
        page.wait(words, lambda: page.element(idle, words) and not page.element(idle, words).send_keys(Keys.ENTER))
        page.reach(step)

    choose("request: enter", 1)
    is_at_a_choice = "return document.activeElement.matches('[data-option]')"
    page.wait("the focus at a choice", lambda: page.driver.execute_script(is_at_a_choice))
    choose("from n1: enter", 2)
    assert page.texts(".gd-change") == ["heard added enter"]
    page.press("u")
    page.reach(1)
    page.press(Keys.ARROW_RIGHT)
    page.reach(2)
    choose("request: enter", 3)
    page.wait("the violation", lambda: page.text(".gd-wrong").startswith("n1 and n2 both hold the lock. You reached"))
