"""Operates the controls of a simulated store's live view by mouse and keyboard, wherever the view is displayed.

The tests of JupyterLab and of the browser course share these steps. If ``SCREENSHOTS`` names a directory, pictures of
the page in both themes are saved there.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path
from types import ModuleType
from typing import Any

from selenium.webdriver.support.select import Select

AT_REST = """
const running = document.querySelector(".gs-view").getAnimations({ subtree: true });
return running.every((animation) => animation.animationName === "gs-moved");
"""


class Controls:
    """The only live view of the page in ``driver``. ``set_theme(dark)`` switches the page's theme."""

    def __init__(self, tools: ModuleType, driver: Any, name: str, set_theme: Callable[[bool], None]) -> None:
        self.tools, self.driver, self.name, self.set_theme = tools, driver, name, set_theme
        self.wait("the view", lambda: self.find(":is(.gs-node[transform], .gs-sketch text)"))

    def wait(self, what: str, condition: Callable[[], Any]) -> Any:
        return self.tools.wait_for(what, condition, 120)

    def find(self, query: str) -> list[Any]:
        return list(self.driver.find_elements("css selector", f".gs-view {query}"))

    def text(self, query: str) -> str:
        script = "return [...document.querySelectorAll(arguments[0])].map((e) => e.textContent).join('\\n')"
        return str(self.driver.execute_script(script, f".gs-view {query}"))

    def expect(self, query: str, words: str) -> None:
        try:
            self.wait(f"{words!r} in {query}", lambda: words in self.text(query))
        except AssertionError as error:
            raise AssertionError(f"{error}; it shows {self.text(query)!r}") from None

    def click(self, query: str) -> None:
        self.wait(f"a click on {query}", lambda: self.find(query) and self.find(query)[0].click() is None)

    def unfold(self) -> None:
        self.click(".gs-more[aria-expanded=false]")

    def time_s(self) -> float:
        minutes, seconds = self.text(".gs-facts").rpartition("time ")[2].split(":")
        return 60 * int(minutes) + float(seconds)

    def show(self) -> None:
        self.driver.execute_script("document.querySelector('.gs-view').scrollIntoView({ block: 'nearest' })")

    def photograph(self, scene: str) -> None:
        if not os.environ.get("SCREENSHOTS"):
            return
        for theme in ("dark", "light"):
            self.set_theme(theme == "dark")
            self.come_to_rest()
            save_screenshot(self.driver, f"{self.name}_{scene}_{theme}")

    def come_to_rest(self) -> None:
        self.show()
        self.wait("the end of all animations", lambda: self.driver.execute_script(AT_REST))

    def pause(self) -> None:
        self.click(".gs-clock-toggle[data-playing=true]")
        self.expect(".gs-status", "paused")

    def step(self, speed: int) -> None:
        Select(self.find(".gs-clock-speed")[0]).select_by_value(str(speed))
        self.wait("the speed", lambda: f"by {speed / 10} s" in self.find(".gs-clock-step")[0].get_attribute("title"))
        before_s = self.time_s()
        self.click(".gs-clock-step")
        self.wait("the step", lambda: self.time_s() > before_s)
        assert abs(self.time_s() - before_s - speed / 10) < 0.011

    def use_clock(self) -> None:
        """Step at two speeds, kill n2, and play until the others have declared it offline."""
        self.expect(".gs-status", "paused")
        self.expect(".gs-story", "Press Play")
        self.step(1)
        self.step(5)
        self.click("[data-node=n2]")
        self.click("[data-act=kill]")
        self.expect(".gs-story", "n2 is down.")
        self.click(".gs-clock-toggle[data-playing=false]")
        self.expect(".gs-events-list", "n2 is declared offline")
        self.pause()
        self.photograph("clock")

    def follow_rumour(self) -> None:
        """Follow the news of n2's death, and then an earlier change."""
        self.click(".gs-follow-rumour")
        self.expect(".gs-walk h3", "Which nodes know that n2 is offline?")
        self.click(".gs-walk-steps li")
        assert len(self.find("[data-walk=informed]")) == 1
        self.click(".gs-walk-next")
        self.click(".gs-walk-next")
        assert (len(self.find("[data-walk=informed]")), len(self.find(".gs-arrow"))) == (3, 2)
        assert self.text(".gs-walk-count").startswith("3 of ")
        self.photograph("rumour")
        self.click(".gs-walk-toggle")
        self.expect(".gs-walk-toggle", "Replay")
        assert [node.get_attribute("data-node") for node in self.find("[data-walk=idle]")] == ["n2"]
        Select(self.find(".gs-walk-choice")[0]).select_by_index(1)
        self.expect(".gs-walk h3", "is online?")
        self.click(".gs-walk-close")
        assert not self.find(".gs-arrow, [data-walk]")

    def follow_write(self) -> None:
        """Follow a write hop by hop, mark the file, and try a path that cannot be written."""
        self.find(".gs-ask input")[0].send_keys("/a.txt")
        self.click(".gs-follow-write")
        self.expect(".gs-walk h3", "Writing /a.txt")
        self.expect(".gs-walk-note", "Acknowledged after")
        labels = self.text(".gs-walk-steps b").split("\n")
        self.click(".gs-walk-steps li")
        assert [arrow.get_attribute("data-from") for arrow in self.find(".gs-arrow")] == ["client"]
        for _ in range(labels.index("Majority: 2 of 3")):
            self.find(".gs-walk-next")[0].send_keys(self.tools.Keys.ARROW_RIGHT)
        self.expect("[data-when=now] p", "is a majority, so it is committed")
        self.click(".gs-walk-back")
        assert sorted(self.text(".gs-role").split("\n")) == ["follower", "follower", "leader"]
        self.photograph("write")
        self.find(".gs-walk-next")[0].send_keys(self.tools.Keys.ESCAPE)
        assert not self.find(".gs-arrow")
        self.click(".gs-where")
        self.expect(".gs-answer", "/a.txt is on")
        self.photograph("mark")
        self.expect(".gs-lines", "/a.txt")
        self.find(".gs-ask input")[0].clear()
        self.click(".gs-follow")
        self.wait("the mark to go", lambda: not self.find(".gs-asked"))
        self.wait("the answer", lambda: "looking" not in self.text(".gs-target"))
        self.find(".gs-ask input")[0].send_keys("/")
        self.click(".gs-follow-write")
        self.expect(".gs-why", "is a directory")
        self.click(".gs-why .gs-close")

    def use_faults(self) -> None:
        """Restart the selected n2, cut it off, and heal the network."""
        self.click("[data-act=restart]")
        self.expect(".gs-events-list", "n2 has started again")
        self.click("[data-act=cut]")
        self.expect(".gs-story", "Network partition")
        self.click("[data-act=heal]")
        self.expect(".gs-events-list", "the network has healed")

    def use_all(self) -> None:
        self.show()
        self.use_clock()
        self.unfold()
        self.follow_rumour()
        self.follow_write()
        self.use_faults()
        self.click("[data-row=database]")
        self.click(".gs-line[data-id='shard 0']")
        self.expect(".gs-detail", "committed")
        self.click(".gs-detail .gs-close")


def save_screenshot(driver: Any, name: str) -> None:
    """Save a picture of the page, if ``SCREENSHOTS`` names a directory."""
    if folder := os.environ.get("SCREENSHOTS"):
        driver.save_screenshot(str(Path(folder) / f"{name}.png"))


def set_window(driver: Any, width: int, height: int) -> None:
    """Give the page itself this size."""
    size = {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": False}
    driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", size)


def jupyter_theme(tools: ModuleType, driver: Any) -> Callable[[bool], None]:
    def set_theme(dark: bool) -> None:
        name = f"JupyterLab {'Dark' if dark else 'Light'}"
        driver.execute_script("jupyterapp.commands.execute('apputils:change-theme', { theme: arguments[0] })", name)
        ask = (
            "return document.body.dataset.jpThemeName === arguments[0] && !document.getElementById('jupyterlab-splash')"
        )
        tools.wait_for("the theme", lambda: driver.execute_script(ask, name))

    return set_theme
