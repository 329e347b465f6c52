"""The debugger as a saved page and in JupyterLab. ``in_a_tab.py`` operates the same controls in the browser course."""

from __future__ import annotations

import json
from pathlib import Path
from types import ModuleType
from typing import Any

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

WAIT = """
cluster = await gs.launch(2, protocol=Count)
await cluster.sleep(1000)
"""


@pytest.mark.slow
def test_every_control_works_in_jupyterlab(tools: ModuleType, lab: Any, chromium: Any, tmp_path: Path) -> None:
    lab.write("debugger.ipynb", [f"{STALE_READ}\nanswer.space_time()", GAME, LONG, WAIT, "await cluster.stop()"])
    notebook = tools.Page(chromium, lab, "debugger.ipynb")

    def show_only(cell: int) -> DebuggerPage:
        notebook.command("notebook:clear-all-cell-outputs")
        notebook.run_to_end(cell)
        return DebuggerPage(tools, chromium)

    try:
        page = show_only(0)
        page.operate_run()
        page.operate_kernel(tmp_path)
        assert len(notebook.cells()) == 5, "no key has reached the notebook"

        _play_by_keyboard(show_only(1))

        def is_kept() -> bool:
            notebook.command("docmanager:save")
            output = json.dumps(json.loads((lab.root / "debugger.ipynb").read_text())["cells"][1]["outputs"])
            return "n1 and n2 are both inside" in output and "data:image/svg+xml" in output

        tools.wait_for("the picture in the file", is_kept)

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

    choose("ask: enter", 1)
    assert page.driver.switch_to.active_element.get_attribute("data-option"), "the focus stays at a choice"
    choose("from n1: enter", 2)
    assert page.texts(".gd-change") == ["heard added enter"]
    page.press("u")
    page.reach(1)
    page.press(Keys.ARROW_RIGHT)
    page.reach(2)
    choose("ask: enter", 3)
    page.wait("the violation", lambda: page.text(".gd-wrong").startswith("n1 and n2 are both inside. You broke it"))
