"""A real cluster in a real JupyterLab: its view, and who lives and dies with the kernel."""

from __future__ import annotations

import signal
from collections.abc import Iterator
from types import ModuleType
from typing import Any

import pytest

pytestmark = [pytest.mark.processes, pytest.mark.timeout(600)]

LAUNCH = "import gostore as gs\ncluster = await gs.launch(5)\nview = cluster.view()\nview"
BLOCK = "import time\nfor _ in range(3000):\n    time.sleep(0.1)"
USE = "await cluster.fs.write('/x', b'y')\nprint('pids', *sorted(cluster.pids()))"

# Counts what the canvas draws.
COUNT_PULSES = """
window.pulses = 0;
for (const canvas of document.querySelectorAll(".gs-canvas")) {
  const pen = canvas.getContext("2d");
  const fill = pen.fill.bind(pen);
  pen.fill = (...arguments_) => { window.pulses++; return fill(...arguments_); };
}
"""


@pytest.fixture
def page(tools: ModuleType, lab: Any, chromium: Any) -> Iterator[Any]:
    """A small notebook with a cluster that is ready and a view that shows it."""
    lab.write("small.ipynb", [LAUNCH, BLOCK, USE])
    page = tools.Page(chromium, lab, "small.ipynb")
    page.run_to_end(0)
    tools.wait_for("five nodes", lambda: tools.owners(page) == ["n1", "n2", "n3", "n4", "n5"])
    kernel = lab.kernel_of("small.ipynb")
    yield page
    lab.end_kernel(kernel)


def test_the_view_moves_while_a_cell_blocks_and_an_interrupt_leaves_the_cluster(
    tools: ModuleType, lab: Any, page: Any
) -> None:
    kernel = lab.kernel_of("small.ipynb")
    before = [process.pid for process in lab.processes_of(kernel)]
    page.run(1)
    tools.wait_for("a cell that runs", lambda: page.prompt(1) == "[*]:")
    page.script(COUNT_PULSES)
    facts = tools.text(page, ".gs-facts")
    tools.wait_for("the clock to go on", lambda: tools.text(page, ".gs-facts") != facts)
    facts = tools.text(page, ".gs-facts")
    tools.wait_for("the clock to go on again", lambda: tools.text(page, ".gs-facts") != facts)
    tools.wait_for("pulses", lambda: page.script("return window.pulses") > 3)
    assert page.prompt(1) == "[*]:", "the cell was meant to block all the while"

    lab.api(f"kernels/{kernel}/interrupt", "POST")
    tools.wait_for("the interrupt", lambda: "KeyboardInterrupt" in page.output(1))
    page.run_to_end(2)
    page.expect_output(2, "pids ")
    assert [process.pid for process in lab.processes_of(kernel)] == before
    tools.wait_for("a live view", lambda: tools.text(page, ".gs-status") == "live")


def test_restarting_the_kernel_leaves_no_process(tools: ModuleType, lab: Any, page: Any) -> None:
    kernel = lab.kernel_of("small.ipynb")
    processes = lab.processes_of(kernel)[1:]
    assert len(processes) >= 6
    lab.api(f"kernels/{kernel}/restart", "POST")
    tools.wait_for("every process to end", lambda: tools.all_gone(processes))
    tools.wait_for("the view to miss its kernel", lambda: tools.text(page, ".gs-status").startswith("no update"))


def test_killing_the_kernel_leaves_no_process(tools: ModuleType, lab: Any, page: Any) -> None:
    kernel, *processes = lab.processes_of(lab.kernel_of("small.ipynb"))
    assert len(processes) >= 6
    kernel.send_signal(signal.SIGKILL)
    tools.wait_for("every process to end", lambda: tools.all_gone(processes))
