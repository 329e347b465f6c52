"""The view in imitations of other editors, and the outputs, boxes and zoom of JupyterLab."""

from __future__ import annotations

import json

import pytest

import gostore as gs

# A host for a widget, without a kernel: it has the first state, and discards the page's messages.
HOST = """<div id="output"></div><script type="module">
const { state, isEnclosed } = %s;
const ignore = () => {};
const model = { get: (name) => state[name], set: ignore, save_changes: ignore, on: ignore, off: ignore, send: ignore };
const root = isEnclosed ? output.attachShadow({ mode: "open" }) : output;
root.append(Object.assign(document.createElement("style"), { textContent: state._css }));
const el = root.appendChild(document.createElement("div"));
const { default: widget } = await import(URL.createObjectURL(new Blob([state._esm], { type: "text/javascript" })));
await widget.render({ model, el });
window.view = el.firstChild;
</script>"""
VS_CODE = """<html style="--vscode-editor-background: #1f1f1f; --vscode-editor-foreground: #ccc">
<body data-vscode-theme-kind="vscode-dark">"""
TALL_FRAME = '<iframe src="outputs.html" allow="fullscreen \'none\'" style="width: 1000px; height: 12000px"></iframe>'
MARIMO = '<body data-theme="dark" style="width: 700px">'
VOILA = '<body data-jp-theme-light="true"><div id="rendered_cells"></div>'
BUTTONS = "return [...view.querySelectorAll('button')].filter((e) => e.checkVisibility()).map((e) => e.textContent)"
HEIGHT = "return view.offsetHeight"
SCROLLED_PX = "const sketch = view.querySelector('.gs-sketch'); return sketch.scrollHeight - sketch.clientHeight"
NEXT_CELL_PX = 400
"""The README's second cell, and an editor's bars."""


@pytest.fixture(scope="module")
def states():
    with gs.simulate(5, seed=1, db={"shards": 2}) as store, gs.simulate(gs.algorithms.Raft, 3, seed=1) as raft:
        raft.ask_sync("n1", "write", "x", 5)
        views = {"store": store.view(dock=True), "graph": store.view("ring", dock=True), "protocol": raft.view()}
        views["board"] = store.view(["ring", "replicas", "gossip"], dock=True)
        return {kind: view.get_state() for kind, view in views.items()}


@pytest.fixture(scope="module")
def window(tools, tmp_path_factory):
    with tools.chromium(tmp_path_factory.mktemp("profile")) as driver:
        driver.set_window_size(1400, 900)
        yield driver


@pytest.fixture
def show(tools, window, states, tmp_path):
    def show_in(editor, kind):
        host = HOST % json.dumps({"state": states[kind], "isEnclosed": editor == MARIMO}).replace("<", "\\u003c")
        (tmp_path / "outputs.html").write_text(f'<!doctype html><meta charset="utf-8">{editor}{host}', encoding="utf-8")
        (tmp_path / "editor.html").write_text(TALL_FRAME)
        window.get((tmp_path / ("editor.html" if editor == VS_CODE else "outputs.html")).as_uri())
        if editor == VS_CODE:
            window.switch_to.frame(0)
        tools.wait_for("the view", lambda: window.execute_script("return window.view?.offsetHeight"))
        return window

    return show_in


@pytest.mark.parametrize("kind", ["store", "graph", "protocol"])
@pytest.mark.parametrize("editor", [VS_CODE, MARIMO], ids=["VS Code", "marimo"])
def test_without_a_dock_the_view_stays_in_its_cell_and_leaves_room_for_the_next(show, editor, kind):
    page = show(editor, kind)
    assert 400 < page.execute_script(HEIGHT) <= 900 - NEXT_CELL_PX
    assert page.execute_script("return view.querySelector('.gs-main').offsetHeight") >= 200
    assert page.execute_script(SCROLLED_PX) == 0
    offered = {"Dock", "Undock", "Lecture"} & set(page.execute_script(BUTTONS))
    assert offered == ({"Lecture"} if editor == MARIMO else set())


@pytest.mark.parametrize(
    ("editor", "folded"),
    [(VS_CODE, 0), (MARIMO, 1), (VOILA, 0)],
    ids=["VS Code", "marimo", "Voila"],
)
def test_a_board_stays_whole_in_its_cell_and_folds_the_panes_that_lack_room(tools, show, editor, folded):
    page = show(editor, "board")
    count = "return view.querySelectorAll('[data-kind=pane]').length"
    tools.wait_for("the layout for this width", lambda: page.execute_script(count) == folded)
    assert page.execute_script(HEIGHT) <= 650
    assert page.execute_script(SCROLLED_PX) == 0
    assert {"Dock", "Add a node"} & set(page.execute_script(BUTTONS)) == {"Add a node"}


@pytest.mark.parametrize(
    ("editor", "key", "light"), [(VS_CODE, "vscodeThemeKind", "vscode-light"), (MARIMO, "theme", "light")], ids=[1, 2]
)
def test_the_view_follows_the_editors_theme(tools, show, editor, key, light):
    page = show(editor, "store")
    scheme = "return getComputedStyle(view).colorScheme"
    assert page.execute_script(scheme) == "dark"
    page.execute_script("document.body.dataset[arguments[0]] = arguments[1]", key, light)
    tools.wait_for("the light theme", lambda: page.execute_script(scheme) != "dark")


def test_a_lecture_keeps_its_styles_in_marimo(tools, show):
    page = show(MARIMO, "store")
    page.execute_script("view.querySelector('.gs-to-lecture').click()")
    tools.wait_for("the whole window", lambda: page.execute_script("return view.offsetHeight === innerHeight"))


def test_each_type_of_message_has_a_shape_of_its_own(show):
    page = show(MARIMO, "protocol")
    shapes = page.execute_script("return [...view.querySelectorAll('.gs-type path')].map((e) => e.getAttribute('d'))")
    assert len(set(shapes)) == len(shapes) > 3


# JupyterLab

START = 'import gostore as gs, ipywidgets\ncluster = await gs.simulate(3, seed=1, db={"shards": 1})\n'


def count(page, cell, query):
    return sum(element.is_displayed() for element in page.cell(cell).find_elements("css selector", query))


@pytest.mark.slow
def test_an_earlier_output_shows_its_stored_picture_until_it_is_clicked(tools, lab, chromium):
    lab.write("record.ipynb", [START + "view = cluster.view()\nview", "await cluster.faults.kill('n2')\nview"])
    page = tools.Page(chromium, lab, "record.ipynb")
    page.run_to_end(0)
    tools.wait_for("the live view", lambda: count(page, 0, ".gs-view"))
    page.run_to_end(1)
    tools.wait_for("the newer view", lambda: count(page, 1, ".gs-view"))
    tools.wait_for("the stored picture", lambda: count(page, 0, "img") and not count(page, 0, ".gs-view"))
    assert "down" not in page.find(".gs-record ~ * img")[0].get_attribute("alt")
    assert "Not live" not in page.output(0)
    page.click(page.find(".gs-record button")[0])
    tools.wait_for("the present", lambda: count(page, 0, "[data-node=n2][data-look=gone]"))
    assert len(page.find(".gs-view")) == 2


@pytest.mark.slow
def test_views_stay_in_their_box_and_a_reopened_notebook_has_their_pictures(tools, lab, chromium, tmp_path):
    box = (
        "out = ipywidgets.Output()\ndisplay(ipywidgets.HBox([cluster.view(), out]))\nwith out: display(cluster.view())"
    )
    lab.write("box.ipynb", [START + "cluster.view(dock=True)", box])
    page = tools.Page(chromium, lab, "box.ipynb")
    page.run_to_end(0)
    (docked,) = tools.wait_for("the dock", lambda: page.find("[data-layout=beside]"))
    page.run_to_end(1)
    tools.wait_for("both views", lambda: count(page, 1, ".gs-view") == 2 and len(page.find(".gostore-stand-in")) == 2)
    assert (count(page, 1, "img"), page.find("[data-layout=beside]")) == (0, [docked])
    page.command("docmanager:save")
    tools.wait_for("the file", lambda: "gostore-stand-in" in (lab.root / "box.ipynb").read_text())
    lab.end_kernel(lab.kernel_of("box.ipynb"))
    with tools.chromium(tmp_path / "another") as browser:
        again = tools.Page(browser, lab, "box.ipynb")
        tools.wait_for("both pictures", lambda: count(again, 1, "img") == 2)


@pytest.mark.slow
def test_the_dock_gives_way_to_a_zoomed_notebook_and_returns(tools, lab, chromium):
    lab.write("zoom.ipynb", [START + "cluster.view(dock=True)"])
    page = tools.Page(chromium, lab, "zoom.ipynb")
    page.run_to_end(0)
    width = "return document.querySelector('.jp-NotebookPanel').offsetWidth"
    for width_px, layout in ((1440, "beside"), (960, "beside"), (720, "page"), (1440, "beside")):
        size = {"width": width_px, "height": 900, "deviceScaleFactor": 1, "mobile": False}
        chromium.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", size)
        tools.wait_for(layout, lambda layout=layout: page.find(f"[data-layout={layout}]") and page.script(width) >= 350)
