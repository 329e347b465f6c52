"""Every frame of a demonstration is legible in the room that JupyterLab gives it on a laptop."""

from pathlib import Path
from types import ModuleType
from typing import Any

import pytest

import gostore as gs
from tests.algorithms.test_demonstrations import CLASSES

MEASURE = (Path(__file__).parent / "legibility.js").read_text(encoding="utf-8")
PLAYER = {"width": 898, "height": 642, "deviceScaleFactor": 1, "mobile": False}
SAMPLE = ("Paxos", "Raft", "Kademlia", "BellmanFord", "Nakamoto")
"""Together, they have each kind of figure and label. The other entries are a sweep."""

pytestmark = pytest.mark.slow


def open_demonstration(tools: ModuleType, chromium: Any, folder: Path, cls: type, query: str = "") -> list[str]:
    """Open the page without the films of the mistakes, and return its headlines."""
    played = gs.demo(cls)
    played._other_films.clear()
    chromium.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", PLAYER)
    chromium.get(played.save(folder / "film.html").as_uri() + query)
    tools.wait_for("the player", lambda: chromium.find_elements("css selector", ".gs-film-next"))
    return played.headlines


@pytest.mark.parametrize(
    "cls",
    [pytest.param(cls, id=cls.__name__, marks=() if cls.__name__ in SAMPLE else pytest.mark.sweep) for cls in CLASSES],
)
def test_no_text_is_clipped_covered_or_small(tools: ModuleType, chromium: Any, tmp_path: Path, cls: type) -> None:
    headlines = open_demonstration(tools, chromium, tmp_path, cls)
    assert chromium.execute_script(MEASURE, list(range(len(headlines)))) == {}
    assert tools.errors_of(chromium) == []


@gs.shows(
    label="turns",
    log="orders",
    figure=lambda node: gs.figures.Tally("Confirmations of the latest order", node.confirmed, needed=3, among=5),
    requests=[("order", "carol", "green tea"), ("order", "bartholomew", "espresso")],
)
class Cafe:
    """A user's class, with a declared picture, long values and no script."""

    def __init__(self, me: gs.Me) -> None:
        self.me = me
        self.turns = 0
        self.orders: list[Any] = []
        self.confirmed: set[str] = set()

    def on_request(self, request: gs.Request) -> None:
        self.request = request
        self.confirmed = set()
        self.me.explain("tells all that {} wants {}", *request.args)
        for node in self.me.nodes():
            self.me.send(node, ("note", *request.args))

    def on_message(self, sender: str, message: Any) -> None:
        if message[0] == "note":
            self.turns += 1
            self.orders.append(message[1:])
            self.me.explain("notes the order of {}", message[1])
            self.me.send(sender, ("noted",))
            return
        self.confirmed.add(sender)
        if len(self.confirmed) == len(self.me.nodes()):
            self.me.explain("has all confirmations")
            self.request.reply("ordered")


@pytest.mark.parametrize("cls", [gs.algorithms.Paxos, Cafe])
def test_each_layout_is_legible(tools: ModuleType, chromium: Any, tmp_path: Path, cls: type) -> None:
    frames = list(range(len(open_demonstration(tools, chromium, tmp_path, cls))))
    for layout, width, height in (("page", 898, 642), ("narrow", 580, 1078), ("lecture", 1366, 768)):
        chromium.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", PLAYER | {"width": width, "height": height})
        if layout == "lecture":
            chromium.execute_script('document.querySelector(".gs-to-lecture").click()')
        assert chromium.execute_script(MEASURE, frames) == {}, layout
        chromium.execute_script('document.querySelector(".gs-now").click()')


@pytest.mark.parametrize("width", [786, 898])
def test_a_long_name_leaves_room_for_the_switch(tools: ModuleType, chromium: Any, tmp_path: Path, width: int) -> None:
    chromium.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", PLAYER | {"width": width})
    chromium.get(gs.demo(gs.algorithms.EagerReliableBroadcast).save(tmp_path / "film.html").as_uri())
    tools.wait_for("the switch", lambda: chromium.find_elements("css selector", ".gs-mistakes select"))
    assert chromium.execute_script(MEASURE, [0, 12]) == {}


def test_the_measurement_finds_planted_faults(tools: ModuleType, chromium: Any, tmp_path: Path) -> None:
    open_demonstration(tools, chromium, tmp_path, gs.algorithms.LamportClock)
    for fault, rule in {
        "small": ".gsm { width: 300px !important }",
        "clipped": ".gs-story { height: 12px !important }",
        "covers a node": ".gs-node-labels { transform: translateY(28px) }",
        "overlap": ".gs-title h2 { margin-right: -60px !important }",
        "scrolls": ".gs-frame { width: 1000px }",
    }.items():
        chromium.execute_script("document.styleSheets[0].insertRule(arguments[0])", rule)
        assert any(found.startswith(fault) for found in chromium.execute_script(MEASURE, [0])), fault
        chromium.execute_script("document.styleSheets[0].deleteRule(0)")


def test_it_waits_at_each_caption_unless_it_is_continuous(tools: ModuleType, chromium: Any, tmp_path: Path) -> None:
    def find(selector: str) -> Any:
        return chromium.find_element("css selector", selector)

    headlines = open_demonstration(tools, chromium, tmp_path, gs.algorithms.LamportClock)
    assert chromium.find_elements("css selector", ".gs-take-over") == []
    for _ in range(3):
        find(".gs-speed").click()
    for beginning in ("Each has a counter", "Sending is an event"):
        find(".gs-play").click()
        tools.wait_for("the next caption", lambda: find(".gs-play").text == "Continue")
        assert find(".gs-story b").text.startswith(beginning)
    find(".gs-continuous").click()
    find(".gs-play").click()
    tools.wait_for("the end", lambda: find(".gs-story b").text == headlines[-1])
    open_demonstration(tools, chromium, tmp_path, gs.algorithms.LamportClock, "?play")
    assert find(".gs-continuous input").is_selected()
