"""Operates the view of a real store in JupyterLab, in a window of a laptop's size."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from tests.browser.controls import Controls, jupyter_theme, set_window

LEGIBILITY = (Path(__file__).parent / "legibility.js").read_text(encoding="utf-8")

EXECUTE = """
const { kernel } = jupyterapp.shell.currentWidget.sessionContext.session;
return kernel.requestExecute({ code: arguments[0] }).done.then(({ content }) => content.traceback?.join("\\n") ?? "");
"""
FILL = """
import random
for number in range({files}):
    await cluster.fs.write(f"/photos/{{number}}.jpg", random.Random(number).randbytes(20_000))
await cluster.fs.write("/video/talk.mp4", random.Random(-1).randbytes(2_900_000))
await cluster.db.create_container("bank")
"""
TRANSFER = """
async with cluster.db.transaction() as transaction:
    transaction.set("bank", "alice", 90)
    transaction.set("bank", "bob", 110)
"""


class StoreNotebook(Controls):
    """A notebook whose only cell launches a store, and docks its view."""

    def __init__(self, tools: Any, lab: Any, driver: Any, nodes: int, **settings: Any) -> None:
        name = f"store_{nodes}"
        launch = f"cluster = await gs.launch({nodes}, **{settings})"
        cell = f"import gostore as gs\n{launch}\nview = cluster.view(dock=True)\nview"
        lab.write(f"{name}.ipynb", [cell])
        set_window(driver, 1366, 768)
        self.page = tools.Page(driver, lab, f"{name}.ipynb")
        self.page.run_to_end(0)
        super().__init__(tools, driver, name, jupyter_theme(tools, driver))

    def execute(self, code: str) -> None:
        error = self.driver.execute_script(EXECUTE, code)
        assert not error, error

    def follow(self, text: str) -> None:
        field = self.find(".gs-ask input")[0]
        field.clear()
        field.send_keys(f"{text}\n")

    def select(self, node: str) -> None:
        """Select a node by the head of its column."""
        self.click(f".gs-columns [title='{node}']")
        self.expect(".gs-send", f"Send to {node}")

    def go_to_step(self, number: int) -> None:
        self.wait("a replay", lambda: self.find(".gs-frame > .gs-walk:not([hidden])"))
        self.driver.execute_script("arguments[0].click()", self.find(".gs-walk-steps li")[number])

    def toggle_dock(self) -> None:
        self.click(".gs-to-beside")
        self.show()

    def illegible(self) -> list[str]:
        self.show()
        return list(self.driver.execute_script(LEGIBILITY, None))

    def close(self) -> None:
        self.page.lab.end_kernel(self.page.lab.kernel_of(self.page.name))
