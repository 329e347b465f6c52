"""A reader runs the store's tutorials with Shift+Enter alone, beside the open file browser at 1366 x 768."""

from pathlib import Path

import nbformat
import pytest
from selenium.webdriver import ActionChains, Keys

from tests.browser.controls import save_screenshot, set_window

pytestmark = [pytest.mark.slow, pytest.mark.processes, pytest.mark.timeout(1800)]

NOTEBOOKS = Path(__file__).parents[2] / "notebooks"
TUTORIALS = sorted(file.name for pattern in ("0[1-7]_*", "13_*") for file in NOTEBOOKS.glob(pattern))
NOTEBOOK = "const notebook = window.jupyterapp.shell.currentWidget.content;"
HAS_FOCUS = f"{NOTEBOOK} return notebook.node.contains(document.activeElement)"
PAINTED = "return new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(() => setTimeout(done))))"


def run_with_keys(tools, driver, lab, name):
    set_window(driver, 1366, 768)
    page = tools.Page(driver, lab, name)
    page.script(f"{NOTEBOOK} notebook.activeCellIndex = 0; notebook.activate()")
    for index, cell in enumerate(nbformat.read(lab.root / name, as_version=4).cells):
        page.script(PAINTED)
        tools.wait_for(f"the notebook to have the focus at cell {index}", lambda: page.script(HAS_FOCUS), 20)
        assert page.script(f"{NOTEBOOK} return notebook.activeCellIndex") == index
        model = f"{NOTEBOOK} const model = notebook.widgets[{index}].model;"
        page.script(f"{model} if (model.type === 'code') model.executionCount = null")
        ActionChains(driver).key_down(Keys.SHIFT).send_keys(Keys.ENTER).key_up(Keys.SHIFT).perform()
        if cell.cell_type == "code":
            tools.wait_for(
                f"cell {index}", lambda model=model: page.script(f"{model} return model.executionCount"), 300
            )
            if "dock=True" in cell.source:
                tools.wait_for("the dock", lambda: page.find("[data-layout=beside]"))
            assert page.errors() == [], cell.source
            save_screenshot(driver, f"keys_{name[:2]}_{index:02}")
    lab.end_kernel(lab.kernel_of(name))


def test_the_notebook_keeps_the_focus_when_one_docked_view_follows_another(tools, lab, chromium):
    def dock(arguments):
        return f"cluster = await gs.simulate({arguments})\nview = cluster.view(dock=True)\nview"

    protocol = dock("gs.algorithms.Raft, 3")  # Its dock is so wide that the file browser is folded.
    cells = ["import gostore as gs", protocol, f"view.close()\n{dock('1')}", protocol, "await cluster.stop()", "1"]
    lab.write("docks.ipynb", cells)
    run_with_keys(tools, chromium, lab, "docks.ipynb")


@pytest.mark.sweep
@pytest.mark.parametrize("name", TUTORIALS)
def test_shift_enter_runs_a_tutorial_to_its_end(tools, lab, chromium, name):
    run_with_keys(tools, chromium, lab, name)
