"""A graph of one's own, in a real JupyterLab: drawn, changed by a cell, quiet on the network."""

from __future__ import annotations

from types import ModuleType
from typing import Any

import pytest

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


LABELS = """
const view = [...document.querySelectorAll('.gs-view')].find((one) => one.querySelector('h2').textContent === arguments[0]);
if (!view) return null;
const stage = view.querySelector('.gs-stage').getBoundingClientRect();
const texts = [...view.querySelectorAll('.gs-name, .gs-state')].filter((one) => getComputedStyle(one).visibility === 'visible');
const boxes = texts.map((one) => [one, one.getBoundingClientRect()]);
const meet = (a, b) => a.left < b.right - 1 && b.left < a.right - 1 && a.top < b.bottom - 2 && b.top < a.bottom - 2;
const cut = (a) => a.left < stage.left || a.right > stage.right || a.top < stage.top - 1 || a.bottom > stage.bottom + 1;
const bad = boxes.filter(([one, a]) => cut(a) || boxes.some(([other, b]) => one.parentNode !== other.parentNode && meet(a, b)));
return {shown: texts.map((one) => one.textContent), bad: bad.map(([one]) => one.textContent),
        vertices: view.querySelectorAll('.gs-node').length, layout: view.dataset.layout,
        legend: view.querySelector('.gs-legend').innerText};
"""  # noqa: E501


@pytest.mark.slow
@pytest.mark.parametrize("nodes", [3, 5, 12])
def test_live_graphs_are_labelled_inline_and_docked(tools, lab, chromium, tmp_path, nodes):
    kinds = ("ring", "replicas", "gossip")
    start = f"""import gostore as gs
cluster = await gs.launch({nodes}, timeout_s=120)
for name in ("data", "essay", "map", "notes/hello.txt", "photo", "song"):
    await cluster.fs.write("/" + name, name * 5000)"""
    cells = [start, *(f"{kind} = cluster.view('{kind}'); {kind}" for kind in kinds), "await cluster.faults.kill('n2')"]
    cells += [*(f"{kind}.dock()" for kind in kinds), "cluster.view(lambda cluster: {}['<b>'])", "await cluster.stop()"]
    lab.write(f"live{nodes}.ipynb", cells)
    metrics = {"width": 1366, "height": 768, "deviceScaleFactor": 1, "mobile": False}
    chromium.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", metrics)
    page = tools.Page(chromium, lab, f"live{nodes}.ipynb")
    page.run_to_end(0, 180)
    tools.errors_of(chromium)

    def check(kind, layout, condition):
        def is_drawn():
            found = page.script(LABELS, kind)
            return found and found["layout"] == layout and found["legend"] and not found["bad"] and condition(found)

        tools.wait_for(f"{kind} in the layout {layout}", is_drawn, 60)
        chromium.save_screenshot(str(tmp_path / f"{kind}-{layout}.png"))

    for index, kind in enumerate(kinds, 1):
        page.run_to_end(index)
        page.script("arguments[0].scrollIntoView()", page.cell(index))
        check(kind, "page", lambda found: len(found["shown"]) >= min(found["vertices"], 35))
    page.run_to_end(4)
    for index, kind in enumerate(kinds, 5):
        page.run_to_end(index)
        check(kind, "beside", lambda found: "offline" in found["shown"] or "n2" not in found["shown"])
    page.run_to_end(8)
    page.click(page.find("[data-layout=beside] [data-node=n1]")[0])
    check("Graph", "page", lambda found: "KeyError in line 1: '<b>'" in found["legend"])
    page.click(page.find("[data-layout=beside] .gs-close-view")[0])
    tools.wait_for("an empty dock", lambda: not page.find("[data-layout=beside]"))
    page.run_to_end(9)
    assert not page.errors()
    assert not tools.errors_of(chromium)
