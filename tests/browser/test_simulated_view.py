"""The clock, the fault buttons and the walkthroughs of a simulated store's view, in JupyterLab."""

from __future__ import annotations

from types import ModuleType
from typing import Any

import pytest

from tests.browser.controls import Controls, jupyter_theme, set_window

FITS = """
return [".gs-view", ".jp-WindowedPanel-outer"].map((query) => document.querySelector(query).offsetHeight);
"""


@pytest.mark.slow
def test_every_control_works_and_the_view_fits_the_window(tools: ModuleType, lab: Any, chromium: Any) -> None:
    source = (
        "import gostore as gs\ncluster = await gs.simulate(5, seed=7)\nawait cluster.wait_settled()\ncluster.view()"
    )
    lab.write("simulated.ipynb", [source])
    set_window(chromium, 1280, 720)
    page = tools.Page(chromium, lab, "simulated.ipynb")
    page.run_to_end(0)
    Controls(tools, chromium, "lab", jupyter_theme(tools, chromium)).use_all()
    for height in (720, 800):
        set_window(chromium, 1280, height)
        tools.wait_for("the view to fit", lambda: (sizes := page.script(FITS))[0] <= sizes[1], 20)
    assert page.script(tools.OVERLAPS) == []
    assert page.errors() == []
    lab.end_kernel(lab.kernel_of("simulated.ipynb"))
