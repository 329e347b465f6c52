"""The first notebook and the one on files in a real JupyterLab, from top to bottom."""

from __future__ import annotations

from pathlib import Path
from types import ModuleType
from typing import Any

import nbformat
import psutil
import pytest

from tests.browser.controls import set_window

pytestmark = [pytest.mark.processes, pytest.mark.timeout(600)]

NOTEBOOK = "01_first_cluster.ipynb"


def look(page: Any, node: str) -> str:
    return str(page.find(f".gs-node[data-node={node}]")[0].get_attribute("data-look"))


IN_SIGHT = """
const stage = document.querySelector(".gs-view[data-mode=cluster][data-layout=beside] .gs-stage");
const box = stage.getBoundingClientRect();
const isInside = box.top >= 0 && box.left >= 0 && box.bottom <= innerHeight && box.right <= innerWidth;
const isUncovered = stage.contains(document.elementFromPoint(box.x + box.width / 2, box.y + box.height / 2));
return isInside && isUncovered && box.height >= 240;
"""
SET_SOURCE = "\ncells[arguments[0]].model.sharedModel.setSource(arguments[1]);"
KILL = 'cluster.nodes["n2"].kill()'
RESTART = 'view.show_nothing()\nawait cluster.nodes["n2"].restart()\nawait cluster.wait_settled()'
DOCK_STORY = "[data-layout=beside] .gs-story b"
WATCHED = (".kill()", ".restart()", "faults.partition", "faults.heal", "view.follow_write", "view.follow_rumour")
"""The calls whose effect the reader must see without scrolling."""


def code_of(lab, name):
    return [cell.source for cell in nbformat.read(lab.root / name, as_version=4).cells if cell.cell_type == "code"]


def watch(tools, page, source):
    """Check that the view shows the effect of a cell that has just run, and return the watched calls in that cell."""
    assert page.errors() == [], source
    if "as trial:" in source or "write = view.follow_write" in source:  # These cells use a cluster without a live view.
        return set()
    calls = {call for call in WATCHED if call in source}
    if calls:
        assert page.script(IN_SIGHT), source
    if kind := next((kind for kind in ("write", "rumour") if f"view.follow_{kind}" in source), None):
        tools.wait_for("its steps", lambda: page.find(f".gs-walk[data-kind={kind}]:not([hidden])"))
        tools.wait_for("arrows", lambda: page.find(".gs-arrow"))
        assert page.script(IN_SIGHT), source
    if "gs.predict" in source and "try_write" in source:
        tools.wait_for("the answer to be hidden", lambda: tools.text(page, DOCK_STORY).startswith("Network partition."))
    return calls


@pytest.mark.slow
def test_the_notebook_on_files_shows_a_write_and_a_partition(tools, lab, chromium):
    name = "09_files_under_failure.ipynb"
    set_window(chromium, 1366, 768)
    page = tools.Page(chromium, lab, name)
    watched = set()
    for index, source in enumerate(code_of(lab, name)):
        page.run_to_end(index, 300)
        watched |= watch(tools, page, source)
    assert watched == {"faults.partition", "faults.heal", "view.follow_write"}
    lab.end_kernel(lab.kernel_of(name))


def test_the_first_notebook_from_top_to_bottom(tools: ModuleType, lab: Any, chromium: Any, tmp_path: Path) -> None:
    set_window(chromium, 1366, 768)
    watched = set()
    page = tools.Page(chromium, lab, NOTEBOOK)
    tools.errors_of(chromium)
    processes: list[psutil.Process] = []
    for index, source in enumerate(code_of(lab, NOTEBOOK)):
        if KILL in source:
            tools.wait_for("twenty dots", lambda: len(page.find(".gs-stage .gs-chunk")) == 20)
            tools.wait_for("a ring of five", lambda: tools.owners(page) == ["n1", "n2", "n3", "n4", "n5"])
            processes = lab.processes_of(lab.kernel_of(NOTEBOOK))[1:]
            assert len(processes) >= 6, "a zygote and five nodes"
            page.run_to_end(index, 300)
            tools.wait_for("a ring of four", lambda: tools.owners(page) == ["n1", "n3", "n4", "n5"])
            tools.wait_for("a node that is gone", lambda: look(page, "n2") == "gone")
            tools.wait_for(
                "its event", lambda: "n2 is killed" in tools.text(page, "[data-mode=cluster] .gs-events-list")
            )
        else:
            page.run_to_end(index, 300)
        watched |= watch(tools, page, source)
        if KILL in source:  # the reader reuses this cell to bring the node back
            page.script(tools.CODE_CELLS + SET_SOURCE, index, RESTART)
            page.run_to_end(index, 300)
            tools.wait_for("a ring of five again", lambda: tools.owners(page) == ["n1", "n2", "n3", "n4", "n5"])
            watched |= watch(tools, page, RESTART)
        if "view.follow_rumour" in source:  # the checks below are about the ring
            page.script(tools.CODE_CELLS + SET_SOURCE, index, "view.show_nothing()")
            page.run_to_end(index, 300)
            tools.wait_for("the end of the replay", lambda: not page.find(".gs-walk:not([hidden])"))
    assert watched == {".kill()", ".restart()", "view.follow_rumour"}
    assert page.script(tools.OVERLAPS) == []
    assert page.script(tools.SMALLEST) >= 11
    assert page.script(tools.OUTSIDE) == []
    page.script("jupyterapp.shell.currentWidget.content.scrollToItem(5, 'start')")
    tools.wait_for("the view in its cell", lambda: page.find("[data-mode=cluster][data-layout=page]"))
    page.script("document.querySelector('[data-mode=cluster][data-layout=page] .gs-more').click()")
    count, cut = page.script(tools.EVENTS_CUT)
    assert 10 * len(cut) < count, cut
    tools.wait_for(
        "the view to know of the end", lambda: tools.text(page, "[data-mode=cluster] .gs-status") == "stopped"
    )
    tools.wait_for("every process to end", lambda: tools.all_gone(processes))
    assert tools.errors_of(chromium) == []
    assert tools.foreign(tools.requests_of(chromium)) == []
    lab.end_kernel(lab.kernel_of(NOTEBOOK))
