"""Widgets come alive on a page that loads them slowly, and say "Disconnected" only when they are."""

import re

import nbformat
import pytest

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]

WIDGETS = """
import pathlib, time
import ipywidgets, networkx as nx
import gostore as gs
from gostore.lab.ui.grade_table import Table
from gostore.explore.play.situation_table import SituationTable

class Turn:
    def on_request(self, request):
        return True

store = await gs.simulate(2, seed=1, db={"shards": 1})
cluster = await gs.simulate(Turn, 2, seed=1)
await cluster.ask("n1", "enter")
names = ["none"]
marks = gs.lab("07").grade(Turn, seeds=1)
coverage = gs.explore(Turn, 2, ask={"n1": ["enter"]}, always=lambda nodes: nodes is not None).coverage()

def change(word):
    view.caption(word)
    boxed.caption(word)
    protocol.caption(word)
    film._film.captions.entries.clear()
    film.caption(word)
    names[:] = [word]
    live_graph.refresh()
    board.refresh()
    graph.graph = nx.path_graph(names)
    game.begin([], word)
    question.outcome = word
    bars.drawn = [[word, *bars.drawn[0][1:]]]
    grade.shown = {"check": next(row["name"] for row in grade.rows if row["call"]), "what": "see", "html": word}
    situations.shown = {"row": 0, "html": word}

def block():
    while not pathlib.Path("go on").exists():
        time.sleep(0.1)
    pathlib.Path("go on").unlink()
"""
OPEN = """
display(view := store.view(), ipywidgets.HBox([boxed := store.view()]), protocol := cluster.view())
display(film := protocol.film(), live_graph := store.view(lambda _: nx.path_graph(names)))
display(graph := gs.GraphView(nx.path_graph(1)), game := gs.play(Turn, 2, ask={"n1": ["enter"]}))
display(question := gs.predict("Which?", ["a", "b"]), bars := gs.lab.bars([("Ann", "write", 1, 1, 9)]))
display(grade := Table(marks), situations := SituationTable(coverage))
display(board := store.view(["ring", lambda _: nx.path_graph(names)]))
change("alpha")
block()
"""
KINDS = ("store", "box", "protocol", "film", "live graph", "graph", "game", "question", "bars", "grade", "situations")
KINDS += ("board",)
TEXT = """
const cell = jupyterapp.shell.currentWidget.content.widgets[1];
const outputs = cell.node.querySelectorAll(".jp-OutputArea-child:not(:has(.gostore-stand-in, > .jp-RenderedSVG))");
const output = outputs[arguments[0]];
output?.scrollIntoView();
return output?.querySelector(".gs-view, .gd, .gs-predict, .gs-bars, .gs-graded, .gs-passed")?.textContent ?? "";
"""


@pytest.fixture
def open_slowly(tools, lab, chromium):
    def open_slowly(cells, application="lab/tree"):
        chromium.execute_cdp_cmd("Page.addScriptToEvaluateOnNewDocument", {"source": tools.SLOW_LOADING})
        lab.write("slow.ipynb", cells)
        return tools.Page(chromium, lab, "slow.ipynb", application)

    yield open_slowly
    lab.end_kernel(lab.kernel_of("slow.ipynb"))


def start(tools, page, index):
    run = "notebook.activeCellIndex = arguments[0]; jupyterapp.commands.execute('notebook:run-cell');"
    page.script(tools.CODE_CELLS + run, index)


@pytest.mark.parametrize("application", ["lab/tree", "notebooks"])
def test_every_kind_shows_the_present_while_a_cell_blocks_and_after_a_reload(tools, lab, open_slowly, application):
    page = open_slowly([WIDGETS, OPEN, "change('beta'); block()", "change('gamma')"], application)

    def expect(word):
        for index, kind in enumerate(KINDS):
            tools.wait_for(f"{word!r} in the {kind}", lambda index=index: word in page.script(TEXT, index))

    def wait_until_loaded():
        page.wait_idle()
        tools.wait_for("the widgets", lambda: page.script("return window.slowLoads") >= len(KINDS))

    start(tools, page, 0)
    start(tools, page, 1)
    expect("alpha")
    (lab.root / "go on").touch()
    page.wait_idle()
    page.script(tools.CODE_CELLS + "for (const cell of cells) cell.model.trusted = true;")  # as an HBox needs
    page.command("docmanager:save")
    page.driver.refresh()
    wait_until_loaded()
    start(tools, page, 2)
    expect("beta")

    page.command("docmanager:save")
    page.driver.refresh()  # while the cell blocks
    page.cell(0)
    (lab.root / "go on").touch()
    wait_until_loaded()
    start(tools, page, 3)
    expect("gamma")


LATE_LOOK = """
const [setTimer, makeUrl] = [setTimeout, URL.createObjectURL];
const restored = Promise.withResolvers();
URL.createObjectURL = (blob) => (restored.resolve(), makeUrl(blob));
window.setTimeout = (action, ...rest) =>
  new Error().stack.includes("get_model")
    ? restored.promise.then(() => setTimer(action, 2000))
    : setTimer(action, ...rest);
new MutationObserver(() => {
  window.wasNotFound ||= document.body?.textContent.includes("model not found");
}).observe(document, { childList: true, subtree: true });
"""
"""Lets the models arrive just after an output has looked for them for the last time, as on a busy page."""


def test_a_box_comes_alive_although_ipywidgets_has_given_up_on_it(tools, chromium, open_slowly):
    view = "gs.GraphView(networkx.path_graph(['boxed']))"
    page = open_slowly(["import gostore as gs, networkx; from ipywidgets import HBox, VBox", f"VBox([HBox([{view}])])"])
    start(tools, page, 0)
    start(tools, page, 1)
    tools.wait_for("the graph", lambda: "boxed" in page.script(TEXT, 0))
    page.command("docmanager:save")
    chromium.execute_cdp_cmd("Page.addScriptToEvaluateOnNewDocument", {"source": LATE_LOOK})
    page.driver.refresh()
    tools.wait_for("the error", lambda: page.script("return window.wasNotFound"))
    tools.wait_for("the graph again", lambda: "boxed" in page.script(TEXT, 0))
    assert len(page.find(".gs-view")) == 1


@pytest.mark.processes
def test_run_all_shows_the_kill_of_the_readme_and_saves_it(tools, lab, open_slowly, pytestconfig):
    readme = (pytestconfig.rootpath / "README.md").read_text(encoding="utf-8")
    _, launch, kill, *_ = re.findall(r"```python\n(.*?)```", readme, re.DOTALL)
    block = "import os, time\nwhile not os.path.exists('seen'):\n    time.sleep(0.1)"
    page = open_slowly([launch, kill, block])
    page.script("jupyterapp.commands.execute('notebook:run-all-cells');")
    tools.wait_for("the kill", lambda: page.find(".gs-story") and "n2 is down" in tools.text(page, ".gs-story"))
    (lab.root / "seen").touch()
    page.wait_idle()

    def saved_picture():
        page.command("docmanager:save")
        return nbformat.read(lab.root / "slow.ipynb", 4).cells[0].outputs[-1].data["image/svg+xml"]

    tools.wait_for("the saved kill", lambda: "n2 is down" in saved_picture())
    assert "all healthy" in saved_picture()


def test_a_silent_kernel_is_not_disconnected_but_one_that_has_ended_is(tools, lab, open_slowly):
    page = open_slowly(["import gostore as gs\n(await gs.simulate(2, db={'shards': 1})).view(dock=True)"])
    start(tools, page, 0)
    tools.wait_for("the view", lambda: page.find(".gs-status[data-status=paused]"))
    kernel = lab.processes_of(lab.kernel_of("slow.ipynb"))[0]
    kernel.suspend()
    try:
        tools.wait_for("the silence", lambda: "no update for" in tools.text(page, ".gs-status"))
        assert "Disconnected" not in tools.text(page, ".gs-story")
    finally:
        kernel.resume()
    page.script("return jupyterapp.shell.currentWidget.sessionContext.restartKernel()")
    tools.wait_for("the remedy", lambda: "Disconnected. The kernel has ended; run" in tools.text(page, ".gs-story"))
