"""A saved demonstration plays beside its message diagram, which follows the film, in both themes."""

from pathlib import Path
from types import ModuleType
from typing import Any

import pytest

import gostore as gs
from tests.browser.test_protocol_stage import SERIOUS
from tests.support.extras import axe_source

FIGURE = """
[...document.querySelectorAll(".gs-other-figures button")].find((one) => one.textContent === "Messages").click();
const figure = document.querySelector(".gs-figure");
return [figure.querySelectorAll("[data-future=true]").length, figure.querySelector("header span").textContent];
"""


@pytest.fixture(scope="module")
def pbft(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The saved demonstration of PBFT, without the films of its mistakes."""
    played = gs.demo(gs.algorithms.PBFT)
    played._other_films.clear()
    return played.save(tmp_path_factory.mktemp("film") / "pbft.html")


def open_film(tools: ModuleType, chromium: Any, page: Path, theme: str = "light") -> Any:
    """Open the page, and return its button for the next frame."""
    window = {"width": 1366, "height": 768, "deviceScaleFactor": 1, "mobile": False}
    chromium.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", window)
    features = [{"name": "prefers-color-scheme", "value": theme}]
    chromium.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": features})
    chromium.get(page.as_uri())
    return tools.wait_for("the player", lambda: chromium.find_elements("css selector", ".gs-film-next"))[0]


@pytest.mark.slow
def test_the_diagram_follows_the_film(tools: ModuleType, chromium: Any, pbft: Path) -> None:
    next_frame = open_film(tools, chromium, pbft)
    faded, row = chromium.execute_script(FIGURE)
    assert row.startswith("1 / ")
    headlines = []
    for _ in range(10):  # the first frames are captions
        next_frame.click()
        headlines.append(chromium.find_element("css selector", ".gs-story b").text)
    assert any("sequence number 1" in headline for headline in headlines)
    assert chromium.execute_script(FIGURE)[0] < faded
    next_frame.send_keys(tools.Keys.END)
    last = row.removeprefix("1 / ")
    assert chromium.execute_script(FIGURE) == [0, f"{last} / {last}"]
    assert tools.errors_of(chromium) == []


def test_a_slow_message_does_not_turn_the_diagram_ahead(tools: ModuleType, chromium: Any, tmp_path: Path) -> None:
    played = gs.demo(gs.algorithms.FifoBroadcast)
    played._other_films.clear()
    next_frame = open_film(tools, chromium, played.save(tmp_path / "fifo.html"))
    for _ in range(played.headlines.index("The message to n3 is slow.")):
        next_frame.click()
    assert chromium.execute_script(FIGURE)[1].startswith("1 / ")


@pytest.mark.slow
def test_the_switch_plays_a_mistake_and_returns(tools: ModuleType, chromium: Any, tmp_path: Path) -> None:
    def is_broken() -> bool:
        return bool(chromium.find_elements("css selector", ".gs-mistakes[data-broken=true]"))

    page = gs.demo(gs.algorithms.TwoPhaseCommit).save(tmp_path / "commit.html")
    chromium.get(f"{page.as_uri()}#ForgetsDecision")
    tools.wait_for("the film of the mistake", is_broken)
    chromium.find_element("css selector", ".gs-film-next").send_keys(tools.Keys.END)
    assert chromium.find_element("css selector", ".gs-story b").text.startswith("Violation: ")
    chromium.find_element("css selector", ".gs-mistakes summary").click()
    assert "saves the decision" in chromium.find_element("css selector", ".gs-mistakes li[data-broken=true]").text
    chromium.find_element("css selector", '.gs-mistakes option[value=""]').click()
    tools.wait_for("the correct film", lambda: not is_broken())
    chromium.execute_script(FIGURE)
    assert len(chromium.find_elements("css selector", ".gs-figure")) == 1
    assert chromium.find_elements("css selector", ".gs-mistakes li[data-broken=true]") == []
    assert tools.errors_of(chromium) == []


@pytest.mark.slow
def test_a_notebook_takes_over_and_gets_the_films_of_mistakes(tools: ModuleType, chromium: Any, lab: Any) -> None:
    lab.write("switch.ipynb", ["import gostore as gs\ngs.demo(gs.algorithms.TwoPhaseCommit)"])
    page = tools.Page(chromium, lab, "switch.ipynb")
    try:
        page.run_to_end(0)
        page.click(tools.wait_for("the button", lambda: page.find(".gs-take-over"))[0])
        live = ".gs-taken-over + gostore-view"
        page.click(tools.wait_for("the live view", lambda: page.find(f"{live} [data-node=n2] .gs-name"))[0])
        tools.wait_for("the crash", lambda: page.click(page.find(f"{live} [data-act=kill]")[0]))
        tools.wait_for("its effect", lambda: page.find(f"{live} [data-node=n2][data-state=down]"))
        page.click(page.find(".gs-back-to-film")[0])
        tools.wait_for("the switch", lambda: page.find('.gs-mistakes option[value="ForgetsDecision"]'))[0].click()
        tools.wait_for("the film of the mistake", lambda: page.find(".gs-mistakes[data-broken=true]"))
        page.expect_output(0, "is broken. The decision is not saved.")
        assert page.errors() == []
    finally:
        lab.end_kernel(lab.kernel_of("switch.ipynb"))


@gs.shows(requests=["greet"])
class Greeter:
    def on_request(self, request: gs.Request) -> str:
        return "hello"


def test_a_class_without_rules_plays_without_a_switch(tools: ModuleType, chromium: Any, tmp_path: Path) -> None:
    chromium.get(gs.demo(Greeter).save(tmp_path / "greeter.html").as_uri())
    tools.wait_for("the player", lambda: chromium.find_elements("css selector", ".gs-film-next"))
    assert chromium.find_elements("css selector", ".gs-mistakes") == []
    assert tools.errors_of(chromium) == []


@pytest.mark.slow
@pytest.mark.parametrize("theme", ["light", "dark"])
def test_it_has_no_serious_fault_of_accessibility(tools: ModuleType, chromium: Any, pbft: Path, theme: str) -> None:
    open_film(tools, chromium, pbft, theme).click()
    chromium.execute_script(axe_source())
    assert chromium.execute_script(SERIOUS) == []
