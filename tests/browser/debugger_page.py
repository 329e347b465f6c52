"""Operates every control of the debugger with mouse and keyboard: in a saved page, in JupyterLab and in the course."""

from __future__ import annotations

from pathlib import Path
from types import ModuleType
from typing import Any

from selenium.webdriver.common.action_chains import ActionChains
from selenium.webdriver.common.keys import Keys

STALE_READ = """
import gostore as gs

class Backup:
    def __init__(self, me):
        self.me, self.log, self.acks = me, [], {}

    def on_request(self, request):
        if request.kind == "read":
            return self.log[-1][1]
        self.log.append((1, request.args[0]))
        for peer in self.me.peers:
            self.me.send(peer, {"type": "append", "log": self.log})
        request.reply()

    def on_message(self, sender, message):
        if message["type"] == "ack":
            self.acks[sender] = message["length"]
        else:
            self.log = message["log"]
            self.me.send(sender, {"type": "ack", "length": len(self.log)})

with gs.simulate(3, protocol=Backup, seed=1) as cluster:
    for value in ("a", "b", "c", "d", "e", "late", "lost"):
        if value == "late":
            cluster.faults.delay_sync(1.0, source="n1", target="n2")
        cluster.ask_sync("n1", "write", value)
        cluster.sleep_sync(0.1)
        if value == "late":
            cluster.faults.heal_sync()
    cluster.sleep_sync(2)
    cluster.ask_sync("n2", "read")
answer = gs.check(cluster, "register")
"""
"""A run of 39 steps. In step 37, a late message removes the last entry of n2's log; step 39 reads the stale value."""


class DebuggerPage:
    """The first debugger of the page that a browser shows."""

    def __init__(self, tools: ModuleType, driver: Any) -> None:
        self.tools, self.driver = tools, driver
        self.wait("the debugger", lambda: self.texts(".gd-row"))

    def wait(self, what: str, condition: Any) -> Any:
        try:
            return self.tools.wait_for(what, condition, 120)
        except AssertionError as error:
            raise AssertionError(f"{error}; the debugger shows {self.texts('')}") from None

    def texts(self, query: str) -> list[str]:
        """The texts of the visible elements that match a selector."""
        script = "return [...document.querySelectorAll(arguments[0])].filter((e) => e.checkVisibility())"
        return list(self.driver.execute_script(f"{script}.map((e) => e.textContent)", f".gd {query}"))

    def text(self, query: str) -> str:
        return "\n".join(self.texts(query))

    def element(self, query: str, text: str = "") -> Any:
        script = "return [...document.querySelectorAll(arguments[0])].find((e) => e.textContent.includes(arguments[1]))"
        return self.driver.execute_script(script, f".gd {query}", text)

    def click(self, query: str, text: str = "") -> None:
        def clicked() -> bool:
            if (element := self.element(query, text)) is not None:
                self.driver.execute_script("arguments[0].scrollIntoView({block: 'nearest'})", element)
                element.click()
            return element is not None

        self.wait(f"a click on {query} {text}", clicked)

    def act(self, name: str, text: str = "") -> None:
        self.click(f"[data-act={name}]", text)

    def shift_click(self, query: str, text: str = "") -> None:
        actions = ActionChains(self.driver, duration=0)
        actions.key_down(Keys.SHIFT).click(self.element(query, text)).key_up(Keys.SHIFT).perform()

    def turn_wheel(self, pixels: int, *, control: bool) -> None:
        """Turn the mouse wheel over the diagram; a positive number of pixels scrolls down."""
        script = "const box = arguments[0].getBoundingClientRect(); return [box.x + 50, box.y + 50]"
        x, y = self.driver.execute_script(script, self.element(".gd-diagram"))
        wheel = {"type": "mouseWheel", "x": x, "y": y, "deltaX": 0, "deltaY": pixels, "modifiers": 2 * control}
        self.driver.execute_cdp_cmd("Input.dispatchMouseEvent", wheel)

    def press(self, *keys: str, shift: bool = False) -> None:
        actions = ActionChains(self.driver, duration=0)
        (
            actions.key_down(Keys.SHIFT).send_keys(*keys).key_up(Keys.SHIFT) if shift else actions.send_keys(*keys)
        ).perform()

    @property
    def step(self) -> int:
        return int(self.element(".gd-step-input").get_property("value"))

    def reach(self, step: int) -> None:
        self.wait(f"step {step}", lambda: self.step == step)

    def operate_run(self) -> None:
        """Use the controls that need no kernel, on the run :data:`STALE_READ`."""
        self.wait("the violation", lambda: self.texts(".gd-places [data-kind=violation]"))
        assert (self.step, self.texts(".gd-row[data-current=true] .gd-flag")[0]) == (39, "Violation")
        assert "34" not in self.texts(".gd-number"), "the explanation omits what n3 has answered"
        self.act("scope")
        assert "34" in self.texts(".gd-number")
        self._find_the_late_message()
        self._move()
        self._search()
        self._filter()

    def _find_the_late_message(self) -> None:
        self.act("late")
        assert self.texts(".gd-says") == ["n2 receives late append from n1, removes 1 from log, sends ack to n1"]
        assert self.texts("[data-list=log] [data-change=removed]") == ["1, lost"]
        assert self.texts(".gd-cell[data-changed=true]") == ["len 6"]
        self.click(".gd-step summary code")
        self.click(".gd-step details details summary", "log:")
        self.wait("the message in full", lambda: "5: (1, 'late')" in self.texts(".gd-step summary"))
        self.click(".gd-name button", "acks")
        assert {"n2", "n3"} <= set(self.texts(".gd-name > :first-child"))
        self.act("code")
        assert any('self.log = message["log"]' in line for line in self.texts(".gd-code [data-ran=true]"))
        assert not any("self.acks[sender]" in line for line in self.texts(".gd-code [data-ran=true]"))
        self.act("state")
        self.click("[data-key=sender]")
        assert self.text(".gd-says").startswith("n1: write(late) → None")
        self.click(".gd-step .gd-link", "step 37")
        self.click("[data-key='log -1']")
        assert self.step < 37
        assert "log[6] added (1, lost)" in self.texts(".gd-change")
        self.act("shrinking")
        assert self.step == 37

    def _move(self) -> None:
        for name, step in (("first", 1), ("next", 2), ("last", 39), ("back", 38)):
            self.act(name)
            assert self.step == step
        for key, step in ((Keys.HOME, 1), (Keys.ARROW_DOWN, 2), (Keys.PAGE_DOWN, 17), (Keys.ARROW_LEFT, 16), ("v", 39)):
            self.press(key)
            assert self.step == step
        self.press(Keys.ARROW_LEFT, shift=True)
        assert self.step == 37, "the previous step of n2"
        self.press("s")
        assert self.step == 29
        self.press("g", "12", Keys.ENTER)
        assert self.step == 12
        self.press("g", "400", Keys.ENTER)
        assert (self.step, self.text(".gd-note")) == (12, "Step 400 does not exist; the last step is 39.")
        self.click(".gd-row[data-row='12'] .gd-words")
        assert self.step == 13
        self.click(".gd-overview")
        assert 19 <= self.step <= 22
        self.act("play")
        self.wait("the run to play", lambda: self.step > 22)
        self.act("play", "Pause")
        self.act("mark", "Violation")
        assert self.text(".gd-banner").count("Violation") == 1
        assert not self.texts("[data-kind=turning]"), "a turning point that equals the violation is omitted"
        self.act("help")
        assert "zoom" in self.text(".gd-help")
        self.press("?")
        assert not self.texts(".gd-help")

    def _search(self) -> None:
        self.press(Keys.HOME, "/", "length: 7")
        assert self.text(".gd-matches") == "1 of 4"
        first = self.step
        self.act("next-match")
        assert self.text(".gd-matches") == "2 of 4"
        self.act("previous-match")
        assert self.step == first
        self.press("n", shift=True)
        assert self.text(".gd-matches") == "4 of 4"

    def _filter(self) -> None:
        self.press(Keys.END)
        self.act("causes")
        assert self.text("[data-act=causes]") == "Causes of 39"
        assert "n1: acks[n2] = 6 receives ack 6 from n2" not in self.texts(".gd-words")
        self.press("c")
        assert "n1: acks[n2] = 6 receives ack 6 from n2" in self.texts(".gd-words")
        self.act("type", "ack")
        assert "receives ack" not in self.text(".gd-words")
        self.act("node", "n3")
        assert "n3" not in self.texts(".gd-lead .gd-node")
        assert [name.strip() for name in self.texts(".gd-head")] == ["", "n1", "n2"]
        self.act("zoom-out")
        self.press("-")
        assert not self.texts(".gd-row"), "rows of 8 pixels have no labels"
        self.act("zoom-in")
        self.press("+", Keys.ESCAPE)
        assert "receives ack" in self.text(".gd-words")
        assert "n3" in self.texts(".gd-lead .gd-node")

    def operate_kernel(self, downloads: Path) -> None:
        """Use the controls that need a kernel: saving, and the game that takes over the run."""
        self.driver.execute_cdp_cmd(
            "Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": str(downloads)}
        )
        self.act("save")
        self.wait("the saved page", (downloads / "run.html").exists)
        self.act("full")
        self.wait("the full screen", lambda: self.driver.execute_script("return document.fullscreenElement"))
        self.press("f")
        self.wait("the notebook", lambda: not self.driver.execute_script("return document.fullscreenElement"))
        self.press("g", "36", Keys.ENTER)
        self.act("take-over")
        self.wait("the game", lambda: self.texts("[data-option]"))
        assert self.step == 36
        self._move_in_game(lambda: self.click("[data-kind=lose]"))
        assert "loses" in self.text(".gd-says")
        self._move_in_game(lambda: self.click("[data-kind=request]", "read"))
        assert self.text(".gd-says") == "n2: read() → lost"
        assert self.texts(".gd-lights [data-holds=true]") == ["register", "no exception"]
        self._move_in_game(lambda: self.press("u"))
        self._move_in_game(lambda: self.act("branch-line", "1"))
        self.wait("the recorded violation", lambda: "had completed" in self.text(".gd-wrong"))
        self._move_in_game(lambda: self.act("again"))
        self.act("search-failure")
        self.wait("a failure", lambda: self.texts(".gd-places [data-kind=violation]"))
        self.act("return")
        self.wait("the run", lambda: self.texts("[data-act=take-over]"))
        assert self.step == 36

    def _move_in_game(self, move: Any) -> None:
        self.wait("an idle game", lambda: self.texts(".gd-moves[data-busy=false]"))
        before = self.step
        move()
        self.wait("the move", lambda: self.step != before and self.texts(".gd-moves[data-busy=false]"))
