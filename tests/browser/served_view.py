"""Connects a real ``ClusterView`` to its front end in Chromium, which is much faster than through JupyterLab."""

from __future__ import annotations

import json
from collections import deque
from pathlib import Path
from typing import Any

from gostore.viz.assets import script, style
from gostore.viz.live.control.controller import TRAITS
from tests.browser.controls import Controls, set_window

SYNCED = (*TRAITS, "selected_node")

PAGE = """<!doctype html><html lang="en"><meta charset="utf-8"><title>View</title><style>%s
[data-jp-theme-light=false] { --jp-layout-color0: #111; --jp-ui-font-color0: #fff; background: #111 }</style>
<body data-jp-theme-light="true" style="margin: 63px auto; width: 900px"><main id="view"></main></html>"""
"""At 1366 x 768, the view has the size that it has in JupyterLab."""

MOUNT = """
const [source, state] = [arguments[0], JSON.parse(arguments[1])];
const [handlers, outbox] = [{}, []];
const model = {
  get: (name) => state[name],
  set: (name, value) => outbox.push({ trait: name, value: (state[name] = value) }),
  save_changes: () => {},
  on: (name, handler) => (handlers[name] = handler),
  send: (message) => outbox.push(message),
};
window.exchange = (updates) => {
  for (const [name, value] of JSON.parse(updates)) {
    state[name] = value;
    handlers[name === "message" ? "msg:custom" : `change:${name}`](value);
  }
  return outbox.splice(0);
};
return import(URL.createObjectURL(new Blob([source], { type: "text/javascript" })))
  .then((module) => void module.default.render({ model, el: document.getElementById("view") }));
"""


class ServedView(Controls):
    """A page that shows ``view``. Messages pass in both directions whenever the test waits for something."""

    def __init__(self, tools: Any, driver: Any, view: Any, folder: Path, name: str = "view") -> None:
        self.view = view
        self._updates: deque[tuple[str, Any]] = deque()
        view.send = lambda message: self._updates.append(("message", message))
        synced = [name for name in SYNCED if view.has_trait(name)]
        view.observe(self._pass_on, synced)
        (page := folder / "view.html").write_text(PAGE % style(), encoding="utf-8")
        set_window(driver, 1366, 768)
        driver.get(page.as_uri())
        traits = {name: getattr(view, name) for name in (*synced, "docking")}
        driver.execute_script(MOUNT, script(), json.dumps(traits))
        super().__init__(tools, driver, name, self._set_theme)

    def _pass_on(self, change: Any) -> None:
        if change["name"] not in self.view._property_lock:  # as in ipywidgets, the page's own change does not return
            self._updates.append((change["name"], change["new"]))

    def _set_theme(self, dark: bool) -> None:
        self.driver.execute_script("document.body.dataset.jpThemeLight = !arguments[0]", dark)

    def exchange(self) -> None:
        updates = [self._updates.popleft() for _ in range(len(self._updates))]
        for message in self.driver.execute_script("return exchange(arguments[0])", json.dumps(updates)):
            if "trait" in message:
                self.view.set_state({message["trait"]: message["value"]})
            else:
                self.view._handle_custom_msg(message, [])

    def wait(self, what: str, condition: Any) -> Any:
        return super().wait(what, lambda: self.exchange() or condition())
