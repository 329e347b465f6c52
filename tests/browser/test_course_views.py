"""Every notebook with a live view keeps it in sight on a laptop's screen, while Shift+Enter moves on."""

from __future__ import annotations

import os
import re
from pathlib import Path

import nbformat
import pytest

from tests.browser.controls import set_window

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]

OPENS_VIEW = re.compile(r"(?s)\.view\((?!.*\.still\()|dock=True|\nboard$")
"""A view that a cell opens only for a still is never displayed. A board may have been opened in an earlier cell."""
ROOT = Path(__file__).parents[2]
PATHS = {path.name: path for path in (*ROOT.glob("notebooks/*.ipynb"), *ROOT.glob("labs/*/*.ipynb"))}
NOTEBOOKS = {name: nbformat.read(path, 4).cells for name, path in PATHS.items()}


def shows_view(cell):
    if cell.cell_type != "code" or not OPENS_VIEW.search(cell.source):
        return False
    formats = {name for output in cell.outputs for name in output.get("data", ["text/plain"])}
    return "dock=True" in cell.source or formats != {"text/plain"}  # With only text, it keeps a view for a later cell.


VIEW_CELLS = {
    name: [index for index, cell in enumerate(cells) if shows_view(cell)] for name, cells in sorted(NOTEBOOKS.items())
}

NEW_STAGE_IN_SIGHT = """
// A single graph in the page is only a figure.
const live = ".gs-view:is([data-mode=cluster], [data-board=true], :not([data-layout=page]))";
const fresh = `${live}:not([data-checked])`;
const stage = document.querySelector(`${fresh}[data-sketched=true] .gs-sketch:has(text)`)
  ?? document.querySelector(`${fresh} .gs-stage:has(.gs-node)`);
if (!stage) return false;
const { left, right, top, bottom } = stage.getBoundingClientRect();
const corners = [[left + 9, top + 9], [right - 9, bottom - 9]];
const isInSight = bottom - top > 200 && corners.every((corner) => stage.contains(document.elementFromPoint(...corner)));
if (isInSight) stage.closest(".gs-view").dataset.checked = true;
return isInSight;
"""


OPEN = """
jupyterapp.shell.currentWidget.dispose();
return jupyterapp.commands.execute("docmanager:open", { path: arguments[0] }).then((panel) => panel.revealed);
"""


@pytest.fixture(scope="module")
def page(tools, lab, tmp_path_factory):
    """One window for all notebooks, because loading JupyterLab takes longer than most of them."""
    lab.write("empty.ipynb", [""])
    with tools.chromium(tmp_path_factory.mktemp("profile"), logs=False) as chromium:
        set_window(chromium, 1366, 768)
        page = tools.Page(chromium, lab, "empty.ipynb")
        lab.end_kernel(lab.kernel_of("empty.ipynb"))
        yield page


@pytest.mark.parametrize("name", [name for name, indexes in VIEW_CELLS.items() if indexes])
def test_the_view_is_in_sight_when_it_plays(tools, lab, page, name):
    if not (lab.root / name).exists():
        lab.copy(PATHS[name].parent)
    page.script(OPEN, name)
    page.wait_idle()
    tools.wait_for("the previous view to close", lambda: not page.find(".gs-view"), 120)
    try:
        for index in range(VIEW_CELLS[name][-1] + 1):
            page.command("notebook:run-cell-and-select-next")
            if index in VIEW_CELLS[name]:
                tools.wait_for(f"the view of cell {index}", lambda: page.script(NEW_STAGE_IN_SIGHT), 120)
        assert page.errors() == []
        if folder := os.environ.get("SCREENSHOTS"):
            page.driver.save_screenshot(str(Path(folder, f"{name}.png")))
    finally:
        lab.end_kernel(lab.kernel_of(name))
