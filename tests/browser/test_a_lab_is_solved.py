"""What a student does in JupyterLab: solves a lab, and moves the operations of a history."""

from __future__ import annotations

import shutil
from pathlib import Path
from types import ModuleType
from typing import Any

import nbformat
import pytest
from selenium.webdriver.common.action_chains import ActionChains

from gostore.lab import skeleton

pytestmark = pytest.mark.timeout(600)

LAB = Path(__file__).parents[2] / "labs" / "07_mutual_exclusion"

WRITE = """
const cells = window.jupyterapp.shell.currentWidget.content.widgets.filter((cell) => cell.model.type === "code");
cells[arguments[0]].model.sharedModel.setSource(arguments[1]);
"""

# How much wider than its place the table of marks is, with all that is open in it.
TOO_WIDE = """
const table = document.querySelector(".gs-graded");
return table.scrollWidth - table.clientWidth;
"""

DRAWING = """
import gostore as gs
gs.lab.bars([("Ann", "write", 1, 4, 6), ("Bob", "read", 1, 8, 10)])
"""


def test_a_lab_is_solved_from_its_stub_to_full_marks(tools: ModuleType, lab: Any, chromium: Any) -> None:
    lab.copy(LAB)
    codes = [
        cell.source
        for cell in nbformat.read(LAB / "07_mutual_exclusion.ipynb", as_version=4).cells
        if cell.cell_type == "code"
    ]
    stub, check, marks = (
        next(index for index, code in enumerate(codes) if word in code)
        for word in ("class Turn", "holder_excludes_others", ".grade(Turn)")
    )
    shutil.copy(LAB / "README.md", lab.root)
    page = tools.Page(chromium, lab, "07_mutual_exclusion.ipynb")
    try:
        page.click(page.find(".jp-NotebookPanel a[href*='README.md']")[0])
        tools.wait_for("the task as a page, not as its source", lambda: page.find(".jp-MarkdownViewer table"))
        page.command("application:close")
        page.run_to_end(stub)
        page.run_to_end(stub + 1)  # imports gostore, and shows two clients inside
        page.expect_output(stub + 1, "both hold the lock")
        page.run_to_end(check, 300)
        page.expect_output(check, "hint: Which nodes has n2 asked for permission?")
        page.run_to_end(marks, 300)
        chromium.set_window_size(1024, 700)
        tools.wait_for("the marks", lambda: page.click(page.find(".gs-graded button[title^='Choose']")[0]))
        tools.wait_for("a game among the marks", lambda: page.find(".gs-graded .gd .gd-row"))
        assert page.script(TOO_WIDE) <= 0, "the sentences beside a game can be read in a small window"
        chromium.set_window_size(1400, 1000)
        page.script(WRITE, stub, (LAB / "reference.py").read_text(encoding="utf-8"))
        page.run_to_end(stub)
        page.run_to_end(check, 300)
        page.expect_output(check, "Holds:")
        assert page.output(check) == 'Holds: "The lock holder excludes all others" (1 of 1 point).'
        page.run_to_end(marks, 300)
        page.expect_output(marks, "13 of 13")
        assert page.errors() == []
    finally:
        lab.end_kernel(lab.kernel_of("07_mutual_exclusion.ipynb"))


@pytest.mark.slow
@pytest.mark.timeout(900)
def test_a_lab_on_the_store_is_solved_from_its_starter_to_full_marks(
    tools: ModuleType, lab: Any, chromium: Any, tmp_path: Path
) -> None:
    folder = LAB.with_name("24_orders_and_payments")
    name = f"{folder.name}.ipynb"
    lab.copy(folder)
    cells = [cell.id for cell in nbformat.read(folder / name, as_version=4).cells if cell.cell_type == "code"]
    page = tools.Page(chromium, lab, name)

    def run(cell: str, expected: str = "") -> None:
        page.run_to_end(cells.index(cell), 400)
        if expected:
            page.expect_output(cells.index(cell), expected)

    try:
        chromium.set_window_size(1366, 768)
        run("starter")
        run("launch")
        tools.wait_for("the board", lambda: page.find(".gs-view[data-board=true]"))
        run("twice", "Ann has paid 50, and her balance is 100")
        chromium.save_screenshot(str(tmp_path / "board.png"))
        run("stop")
        run("check", "hint: A request came again")
        run("grade", "0 of 19")
        assert page.script(TOO_WIDE) <= 0
        chromium.save_screenshot(str(tmp_path / "starter.png"))
        page.script(WRITE, cells.index("starter"), (folder / "reference.py").read_text(encoding="utf-8"))
        run("starter")
        run("check", "Holds:")
        run("grade", "19 of 19")
        run("measure", "unknown receipt")
        chromium.save_screenshot(str(tmp_path / "solved.png"))
        assert page.errors() == []
    finally:
        lab.end_kernel(lab.kernel_of(name))


@pytest.mark.slow
def test_an_operation_is_moved_and_the_verdict_follows(tools: ModuleType, lab: Any, chromium: Any) -> None:
    lab.write("drawing.ipynb", [DRAWING])
    page = tools.Page(chromium, lab, "drawing.ipynb")
    try:
        page.run_to_end(0)

        def verdict() -> str:
            return "".join(found.get_attribute("data-verdict") for found in page.find(".gs-bars [data-verdict]"))

        def drag(offset: int) -> bool:
            """The cell's output is written anew when the bar is let go, and then again when the cell has ended."""
            bars = page.find('.gs-bars rect[data-bar="1"]')
            if bars:
                ActionChains(chromium).drag_and_drop_by_offset(bars[0], offset, 0).perform()
            return bool(bars)

        tools.wait_for("the drawing", lambda: verdict() == "yes")
        tools.wait_for("the bar", lambda: drag(-400))
        tools.wait_for("a read before the write to be wrong", lambda: verdict() == "no")
        tools.wait_for("the drawing to be alive still", lambda: drag(400))
        tools.wait_for("it to be right again", lambda: verdict() == "yes")
    finally:
        lab.end_kernel(lab.kernel_of("drawing.ipynb"))


@pytest.mark.slow
def test_an_inconclusive_check_has_a_label_and_no_run_to_show(tools: ModuleType, lab: Any, chromium: Any) -> None:
    source = (LAB.with_name("09_abd_register") / "reference.py").read_text(encoding="utf-8")
    cells = [
        f'import gostore as gs\nsource = {source!r}\nlab = gs.lab("09")',
        "lab.grade(source, seeds=1)",
        'lab.grade(source.replace("self.me = me", "self.me, self.ids = me, memoryview(bytes(3))"), seeds=1)',
        "lab.model_checking_finds_no_violation(source)",
    ]
    lab.write("inconclusive.ipynb", cells)
    page = tools.Page(chromium, lab, "inconclusive.ipynb")
    try:
        for index in range(len(cells)):
            page.run_to_end(index, 300)
        tools.wait_for("two labels", lambda: len(page.find(".gs-graded .gs-outcome")) == 2)
        rows = page.find(".gs-graded tr[data-outcome='inconclusive']")
        assert [row.get_attribute("data-passed") for row in rows] == ["true", "false"]
        assert not page.find(".gs-graded button")
        page.expect_output(3, "Inconclusive:")
        assert page.output(3).lower().count("inconclusive") == 1, "a single check prints its result once"
        assert page.errors() == []
    finally:
        lab.end_kernel(lab.kernel_of("inconclusive.ipynb"))


@pytest.mark.slow
def test_a_failure_on_the_store_tells_its_story_and_replays(tools: ModuleType, lab: Any, chromium: Any) -> None:
    folder = skeleton(lab.root / "own" / "30_rain", service=True)
    right = (folder / "reference.py").read_text(encoding="utf-8")
    opening = 'import gostore as gs\nlab = gs.lab("30", "own")'
    lab.write(
        "rain.ipynb", [opening, right.replace("if not await", "if True or await"), "lab.grade(Rain)", "lab.watch(Rain)"]
    )
    page = tools.Page(chromium, lab, "rain.ipynb")
    try:
        chromium.set_window_size(1366, 768)
        for index in range(3):
            page.run_to_end(index, 300)
        page.expect_output(2, "n1 reports 20")
        tools.wait_for("the button", lambda: page.click(page.find(".gs-graded button")[0]))
        tools.wait_for("the story", lambda: "cell 2, line 13" in tools.text(page, ".gs-shown"))
        assert page.script(TOO_WIDE) <= 0
        tools.wait_for("the button", lambda: page.click(page.find(".gs-graded button")[1]))
        tools.wait_for("the board", lambda: "This run lasts" in tools.text(page, ".gs-shown"), 100)
        page.run_to_end(3, 300)
        page.expect_output(3, "1 of 2 points")
        page.script(WRITE, 1, right)
        page.run_to_end(1, 300)
        page.expect_output(3, "2 of 2 points")
        assert page.errors() == []
    finally:
        lab.end_kernel(lab.kernel_of("rain.ipynb"))
