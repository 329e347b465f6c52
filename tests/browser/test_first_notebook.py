"""The first notebook in a real JupyterLab, from top to bottom."""

from __future__ import annotations

from pathlib import Path
from types import ModuleType
from typing import Any

import nbformat
import psutil
import pytest

pytestmark = [pytest.mark.processes, pytest.mark.timeout(600)]

NOTEBOOK = "01_first_cluster.ipynb"


def look(page: Any, node: str) -> str:
    return str(page.find(f".gs-node[data-node={node}]")[0].get_attribute("data-look"))


def scroll_to_the_view(page: Any) -> None:
    """Out of sight a view follows the cluster only while a cell runs; it is up to date as soon as somebody looks."""
    page.script("document.querySelector('.gs-view').scrollIntoView()")


def test_the_first_notebook_from_top_to_bottom(tools: ModuleType, lab: Any, chromium: Any, tmp_path: Path) -> None:
    notebook = nbformat.read(lab.root / NOTEBOOK, as_version=4)
    sources = [cell.source for cell in notebook.cells if cell.cell_type == "code"]
    page = tools.Page(chromium, lab, NOTEBOOK)
    tools.errors_of(chromium)
    processes: list[psutil.Process] = []
    for index, source in enumerate(sources):
        if ".kill()" in source:
            tools.wait_for("a ring of five", lambda: tools.owners(page) == ["n1", "n2", "n3", "n4", "n5"])
            processes = lab.processes_of(lab.kernel_of(NOTEBOOK))[1:]
            assert len(processes) >= 6, "a zygote and five nodes"
            page.run_to_end(index, 300)
            scroll_to_the_view(page)
            tools.wait_for("a ring of four", lambda: tools.owners(page) == ["n1", "n3", "n4", "n5"])
            tools.wait_for("a node that is gone", lambda: look(page, "n2") == "gone")
            assert "n2" in tools.text(page, ".gs-events-list")
        elif ".restart()" in source:
            page.run_to_end(index, 300)
            scroll_to_the_view(page)
            tools.wait_for("a ring of five again", lambda: tools.owners(page) == ["n1", "n2", "n3", "n4", "n5"])
        else:
            page.run_to_end(index, 300)
        assert page.errors() == [], f"cell {index}: {source}"
    assert page.script(tools.OVERLAPS) == []
    assert page.script(tools.SMALLEST) >= 11
    assert page.script(tools.OUTSIDE) == []
    count, cut = page.script(tools.EVENTS_CUT)
    assert 10 * len(cut) < count, cut
    scroll_to_the_view(page)
    tools.wait_for("the view to know of the end", lambda: tools.text(page, ".gs-status") == "stopped")
    tools.wait_for("every process to end", lambda: tools.all_gone(processes))
    assert tools.errors_of(chromium) == []
    assert tools.foreign(tools.requests_of(chromium)) == []
    lab.end_kernel(lab.kernel_of(NOTEBOOK))
