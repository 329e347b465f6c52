"""When was it too late, and what never happened: the pictures and buttons in JupyterLab."""

from __future__ import annotations

from types import ModuleType
from typing import Any

import pytest

pytestmark = pytest.mark.timeout(600)

FAILURE = """
import gostore as gs

class Door:
    def on_start(self):
        self.request, self.yes = None, set()

    def on_request(self, request):
        if request.kind == "leave":
            return True
        self.request, self.yes = request, set()
        for peer in self.me.peers:
            self.me.send(peer, "may I?")

    def on_message(self, sender, message):
        if message == "may I?":
            self.me.send(sender, "yes")
        else:
            self.yes.add(sender)
            if len(self.yes) == len(self.me.peers) and not self.request.answered:
                self.request.reply()

gs.explore(Door, 3, ask={"n1": ["enter", "leave"], "n2": ["enter", "leave"]}, check="lock").turning_point()
"""

GREEN = """
with gs.simulate(3, protocol=Door) as cluster:
    for node in cluster.nodes:
        cluster.ask_sync(node, "enter")
        cluster.ask_sync(node, "leave")
gs.check(cluster, "lock").coverage()
"""


@pytest.mark.slow
def test_the_diagram_shows_when_it_was_too_late_and_a_button_makes_a_situation_happen(
    tools: ModuleType, lab: Any, chromium: Any
) -> None:
    lab.write("late.ipynb", [FAILURE, GREEN])
    page = tools.Page(chromium, lab, "late.ipynb")
    try:
        page.run_to_end(0)
        page.expect_output(0, "The violation is unavoidable after step 7: n1 receives")
        marks = tools.wait_for("the debugger", lambda: page.find(".gd-places [data-kind=turning]"))
        assert [mark.get_property("textContent") for mark in marks] == ["Turning point 7"]
        page.run_to_end(1)
        buttons = tools.wait_for("the table", lambda: page.find(".gs-passed button"))
        page.click(buttons[1])
        game = tools.wait_for("the game", lambda: page.find(".gs-passed .gd:has(.gd-note:not(:empty))"))
        assert "a client requested the lock while another one held it" in game[0].get_property("textContent")
        assert page.errors() == []
    finally:
        lab.end_kernel(lab.kernel_of("late.ipynb"))
