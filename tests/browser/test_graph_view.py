"""A graph of one's own, in a real JupyterLab: drawn, changed by a cell, quiet on the network."""

from __future__ import annotations

import re
from functools import partial
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest

from tests.browser.controls import jupyter_theme, save_screenshot, set_window

CELLS = [
    "import networkx as nx\n"
    "from gostore.viz import GraphView\n"
    "graph = nx.cycle_graph(['ann', 'bob', 'cid'])\n"
    "view = GraphView(graph, title='Three')\n"
    "view",
    "graph.add_edge('ann', 'dan')\ngraph.nodes['bob']['look'] = 'gone'\nview.graph = graph",
    "view.pulse('ann', 'bob', 'gossip')",
    "import ipywidgets\nipywidgets.HBox([view, ipywidgets.IntSlider()])",
]


@pytest.mark.slow
def test_a_changed_graph_changes_the_picture(tools: ModuleType, lab: Any, chromium: Any) -> None:
    lab.write("graph.ipynb", CELLS)
    page = tools.Page(chromium, lab, "graph.ipynb")
    tools.errors_of(chromium)  # what JupyterLab itself complains of while it starts is not ours

    page.run_to_end(0)

    def nodes() -> dict[str, str]:
        found = page.find(".gs-view .gs-node")
        return {node.get_attribute("data-node"): node.get_attribute("data-look") for node in found}

    tools.wait_for("three nodes", lambda: nodes() == {"ann": "ok", "bob": "ok", "cid": "ok"})
    assert len(page.find(".gs-view .gs-edge")) == 3
    before = page.find(".gs-view")[0].rect

    page.run_to_end(1)
    tools.wait_for("four nodes", lambda: nodes() == {"ann": "ok", "bob": "gone", "cid": "ok", "dan": "ok"})
    assert len(page.find(".gs-view .gs-edge")) == 4
    after = page.find(".gs-view")[0].rect
    assert (before["width"], before["height"]) == (after["width"], after["height"]), "the panel jumped"

    page.script(
        "window.pulsed = false; const c = document.querySelector('.gs-canvas').getContext('2d');"
        "const fill = c.fill.bind(c); c.fill = (...a) => { window.pulsed = true; fill(...a); };"
    )

    def pulsed() -> Any:
        page.run_to_end(2)  # again, as a busy browser may draw no frame while a pulse lasts
        return page.script("return window.pulsed")

    tools.wait_for("a pulse on the canvas", pulsed)

    tools.wait_for("the panel of a node", lambda: page.click(page.find("[data-node='bob']")[0]))
    tools.wait_for("its name in the panel", lambda: page.find(".gs-detail h3")[0].text == "bob")

    page.run_to_end(3)
    row = tools.wait_for("the view beside a slider", lambda: page.find(".widget-hbox .gs-view"))
    assert row[0].rect["width"] > 400, "a row gives no width to what has none of its own"

    assert tools.errors_of(chromium) == []
    assert tools.foreign(tools.requests_of(chromium)) == []


LEGIBILITY = Path(__file__).with_name("legibility.js").read_text(encoding="utf-8")
VIEW = (
    "return [...document.querySelectorAll('.gs-view')].find((v) => v.querySelector('h2').textContent === arguments[0])"
)
HAS_ARRIVED = "return !arguments[0].getAnimations({ subtree: true }).some((one) => one instanceof CSSTransition)"
REWIND = (
    "Object.assign(arguments[0].querySelector('.gs-range'), {value: arguments[1]}).dispatchEvent(new Event('input'))"
)
START = """import gostore as gs, networkx as nx
from gostore.viz.live.sources import panes
panes.NEWS_S = float("inf")  # The rumour stays on the screen, however long the photographs take.
cluster = await gs.launch({nodes}, timeout_s=120)
for name in ("data", "essay", "film", "notes/hello.txt", "song"):
    await cluster.fs.write("/" + name, name * 5000)
await cluster.wait_settled()

def sharing(cluster):
    replicas = cluster.graph("replicas")
    graph = nx.empty_graph(cluster.nodes)
    graph.name = "sharing"
    for chunk in [part for part in replicas["/film"] if part.startswith("chunk")]:
        holders = [node for node, copy in replicas[chunk].items() if copy["state"] == "held"]
        graph.add_edges_from(nx.complete_graph(holders).edges)
    return graph"""
KILL = """victim = max((await cluster.locate_file("/film"))["chunks"][0]["held"])
await cluster.faults.kill(victim)
await cluster.wait_settled()"""


@pytest.mark.slow
@pytest.mark.processes
@pytest.mark.timeout(900)
@pytest.mark.parametrize("nodes", [3, 5, 12])
def test_live_graphs_are_legible_in_each_layout_and_theme(tools, lab, chromium, request, nodes):
    kinds = {"ring": "'ring'", "replicas": "'replicas'", "gossip": "'gossip'", "sharing": "sharing"}
    cells = [START.format(nodes=nodes), *(f"view = cluster.view({graph}); view" for graph in kinds.values())]
    cells[1] = "view = cluster.view('ring'); view.follow('/film'); ring = view; view"
    cells += [KILL, "ring.show_nothing()\nawait cluster.add_node()\nawait cluster.wait_settled()"]
    cells += ["cluster.view(lambda cluster: {}['<b>'])"]
    lab.write(f"live{nodes}.ipynb", cells)
    set_window(chromium, 1366, 768)
    page = tools.Page(chromium, lab, f"live{nodes}.ipynb")
    kernel = lab.kernel_of(page.name)
    request.addfinalizer(lambda: lab.end_kernel(kernel))
    page.run_to_end(0, 180)
    tools.errors_of(chromium)
    set_theme = jupyter_theme(tools, chromium)
    faults = {}

    def view_of(kind):
        return tools.wait_for(kind, lambda: page.script(VIEW, kind), 90)

    def text_of(view, selector):
        return page.script("return arguments[0].querySelector(arguments[1]).textContent", view, selector)

    def press(view, selector):
        page.script("arguments[0].querySelector(arguments[1]).click()", view, selector)

    def photograph(view, name):
        tools.wait_for("the end of all transitions", lambda: page.script(HAS_ARRIVED, view))
        if found := page.script(LEGIBILITY, None, view):
            faults[name] = found
        save_screenshot(chromium, f"graphs_{nodes}_{name}")

    def has_settled(view, kind, headline):
        story = text_of(view, ".gs-story")
        return re.search(r"(All \d+|Both) running nodes have heard", story) if kind == "gossip" else headline in story

    def look(scene, headline):
        for index, kind in enumerate(kinds, 1):
            page.script("arguments[0].scrollIntoView({block: 'end'})", page.cell(index))
            view = view_of(kind)
            tools.wait_for(f"{headline} in {kind}", partial(has_settled, view, kind, headline), 90)
            for layout in ("inline", "beside", "lecture"):
                if layout != "inline":
                    press(view, f".gs-to-{layout}")
                photograph(view, f"{scene}-{kind}-{layout}")
                if kind == "gossip" and layout == "beside":
                    press(view, ".gs-walk-back")
                    assert text_of(view, ".gs-status") == "replay"
                    photograph(view, f"{scene}-{kind}-replay")
                    press(view, ".gs-walk-next")
                if layout != "inline":
                    press(view, f".gs-to-{layout}")

    set_theme(False)
    for index in range(1, 6):
        page.run_to_end(index)
    look("kill-light", "is down")
    set_theme(True)
    look("kill-dark", "is down")
    page.run_to_end(6)
    look("join-dark", f"n{nodes + 1} has joined")
    set_theme(False)
    look("join-light", f"n{nodes + 1} has joined")

    ring = view_of("ring")
    press(ring, ".gs-to-beside")
    assert f"join n{nodes + 1}" in text_of(ring, ".gs-labels")
    page.script(REWIND, ring, 990)
    assert text_of(ring, ".gs-caption")
    photograph(ring, "caption")
    page.script(REWIND, ring, 0)
    assert "owns the most" in text_of(ring, ".gs-story b")
    photograph(ring, "rewound")
    page.run_to_end(7)
    tools.wait_for("the error", lambda: "KeyError in line 1: '<b>'" in text_of(view_of("Graph"), ".gs-legend"))
    press(ring, ".gs-close-view")
    tools.wait_for("an empty dock", lambda: not page.find("[data-layout=beside]"))
    assert faults == {}
    assert not page.errors()
    assert not tools.errors_of(chromium)

    lab.end_kernel(kernel)

    def looks_disconnected():
        # The closed ring's stored picture appears later, and pushes this cell out of sight.
        page.script("arguments[0].scrollIntoView()", page.cell(3))
        return "no update" in text_of(view_of("gossip"), ".gs-status")

    tools.wait_for("a graph that no longer looks live", looks_disconnected, 60)
