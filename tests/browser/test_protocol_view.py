"""The view of a user's protocol in JupyterLab: its controls, the dock's life cycle, and a reload."""

from __future__ import annotations

import nbformat
import pytest

from tests.browser.controls import Controls, jupyter_theme, set_window
from tests.browser.election import ELECTION, steer_election

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]

VIEWS = """
return [...document.querySelectorAll(".gs-view")].map((v) => [v.dataset.layout, v.querySelectorAll(".gs-node").length]);
"""


def test_an_election_is_steered_in_the_dock_which_the_newest_view_takes_over(tools, lab, chromium):
    lab.write("election.ipynb", [ELECTION])
    set_window(chromium, 1366, 768)
    page = tools.Page(chromium, lab, "election.ipynb")
    tools.errors_of(chromium)
    page.run_to_end(0)
    view = Controls(tools, chromium, "protocol", jupyter_theme(tools, chromium))
    view.wait("the view in the dock", lambda: page.script(VIEWS) == [["beside", 3]])
    assert not page.script("return document.activeElement.closest('.gs-view')"), "Shift+Enter must still work"
    steer_election(view)

    page.run_to_end(0)
    view.wait("the new view in the dock", lambda: page.script(VIEWS) == [["beside", 4]])
    page.command("notebook:clear-all-cell-outputs")
    view.wait("the dock to close with its output", lambda: page.script(VIEWS) == [])
    page.run_to_end(0)
    view.click(".gs-to-beside")
    view.wait("the view in the dock", lambda: page.script(VIEWS) == [["beside", 5]])
    assert page.errors() == []
    assert tools.errors_of(chromium) == []
    kernel = lab.kernel_of("election.ipynb")
    page.script("jupyterapp.shell.currentWidget.dispose()")
    view.wait("the dock to close", lambda: page.script(VIEWS) == [])
    assert not page.find("html.gs-beside")
    lab.end_kernel(kernel)


def test_the_view_resumes_after_a_reload_of_an_untrusted_notebook(tools, lab, chromium):
    stored = nbformat.v4.new_output("display_data", {"text/html": "<b>an output that came with the notebook</b>"})
    book = nbformat.v4.new_notebook()
    book.cells = [nbformat.v4.new_code_cell(ELECTION), nbformat.v4.new_code_cell("cluster", outputs=[stored])]
    book.metadata["kernelspec"] = {"name": "python3", "display_name": "Python 3"}
    nbformat.write(book, lab.root / "untrusted.ipynb")
    page = tools.Page(chromium, lab, "untrusted.ipynb")
    page.run_to_end(0)
    tools.wait_for("the view", lambda: page.find(".gs-view"))
    page.script("return jupyterapp.commands.execute('docmanager:save').then(() => 1)")
    page = tools.Page(chromium, lab, "untrusted.ipynb")
    assert not page.script("return jupyterapp.shell.currentWidget.content.widgets[0].model.trusted")
    tools.wait_for("the view to resume", lambda: page.script(VIEWS) == [["beside", 3]])
    lab.end_kernel(lab.kernel_of("untrusted.ipynb"))
    page = tools.Page(chromium, lab, "untrusted.ipynb")
    tools.wait_for("the notice", lambda: "Not live" in page.output(0))
    lab.end_kernel(lab.kernel_of("untrusted.ipynb"))
