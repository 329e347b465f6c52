"""A lecture needs no code: scenes, one consensus group, the code of a class, and words that the back row can read."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest

from gostore.viz.live.event_ticker import Ticker
from tests.support.modules import load

HERE = Path(__file__).parent
front_end = load(HERE / "test_front_end.py")

site, browser, opened = front_end.site, front_end.browser, front_end.opened
query, put, scene = front_end.query, front_end.put, front_end.scene

SENT = "return window.model.sent.filter((message) => message.type === 'scene')"
CLICK = "document.querySelector(arguments[0]).dispatchEvent(new MouseEvent('click', { bubbles: true }))"

# What the back row must read, and is too small: headline, names and states below a fortieth of the screen's height.
TOO_SMALL = """
return [...document.querySelectorAll(".gs-story b, .gs-node text")]
  .filter((e) => e.textContent && e.checkVisibility({ visibilityProperty: true }) && !e.closest(".gs-rank"))
  .filter((e) => parseFloat(getComputedStyle(e).fontSize) < innerHeight / 40 - 0.01)
  .map((e) => `${e.textContent} ${getComputedStyle(e).fontSize}`);
"""
UPSIDE_DOWN = """
return [...document.querySelectorAll(".gs-node text")].filter((e) => {
  const turn = e.getScreenCTM();
  return turn && e.checkVisibility({ visibilityProperty: true }) && turn.a < -0.01;
}).map((e) => e.textContent);
"""
OUT_OF_SIGHT = """
const words = ".gs-view :is(.gs-story b, .gs-story span, .gs-node text, .gs-button, h3, p, dt, dd)";
return [...document.querySelectorAll(words)]
  .filter((e) => e.textContent && e.checkVisibility({ visibilityProperty: true }))
  .filter((e) => { const b = e.getBoundingClientRect(); return b.width > 2 && (b.left < -1 || b.right > innerWidth + 1
    || b.top < -1 || b.bottom > innerHeight + 1); })
  .map((e) => e.textContent);
"""
SCREENS = [(1024, 700), (1024, 768), (1366, 768), (1920, 1080)]


def lecture(page: Any, width: int, height: int) -> None:
    page.execute_cdp_cmd(
        "Emulation.setDeviceMetricsOverride",
        {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": False},
    )
    page.execute_script("window.dispatchEvent(new Event('resize'))")
    page.execute_script(CLICK, ".gs-to-lecture")


@pytest.fixture
def screen(browser: Any) -> Any:
    yield browser
    browser.execute_cdp_cmd("Emulation.clearDeviceMetricsOverride", {})


def troubled(feed: ModuleType, count: int, what: str) -> dict[str, Any]:
    snapshot = feed.snapshot(count, groups=feed.groups(count), below=7)
    names = [node["name"] for node in snapshot["nodes"]]
    if what == "cut":
        side = names[: max(1, count * 2 // 5)]
        snapshot["links"] = [
            {"from": a, "to": b, "blocked": True} for a in names for b in names if (a in side) != (b in side)
        ]
    else:
        snapshot["nodes"][1].update(alive=False, life="killed", state="offline")
        snapshot["nodes"][-1].update(paused=True)
    return snapshot


@pytest.mark.parametrize(
    ("width", "height"), [(1024, 700), *(pytest.param(*size, marks=pytest.mark.slow) for size in SCREENS[1:])]
)
@pytest.mark.parametrize("theme", ["light", pytest.param("dark", marks=pytest.mark.slow)])
@pytest.mark.parametrize("count", [*(pytest.param(count, marks=pytest.mark.slow) for count in (3, 5, 12)), 25])
def test_the_back_row_reads_it(
    tools: ModuleType,
    screen: Any,
    opened: Callable[..., Any],
    feed: ModuleType,
    count: int,
    theme: str,
    width: int,
    height: int,
) -> None:
    for what in ("cut", "dead"):
        page = opened(scene(feed, troubled(feed, count, what)), theme=theme)
        lecture(page, width, height)
        tools.wait_for("the lecture", lambda page=page: query(page, "[data-layout=lecture]"))
        page.execute_script(CLICK, "[data-node=n2]")
        assert page.execute_script(TOO_SMALL) == [], what
        assert page.execute_script(UPSIDE_DOWN) == [], what
        assert page.execute_script(tools.OVERLAPS) == [], what
        assert page.execute_script(OUT_OF_SIGHT) == [], what


FIRST_NAMES = ("maximilian", "maria", "bo", "emma-lou", "mohammed", "konstantin", "ida", "anna-lena")
STUDENTS = [*(f"{name}{letter}" for letter in "bhmsw" for name in FIRST_NAMES), "wolfeschlegelsteinhausen"]


@pytest.mark.parametrize("what", ["cut", pytest.param("dead", marks=pytest.mark.slow)])
def test_a_class_of_forty_finds_its_names(
    tools: ModuleType, screen: Any, opened: Callable[..., Any], feed: ModuleType, what: str
) -> None:
    found = scene(feed, troubled(feed, 3 + len(STUDENTS), what))
    for node, name in zip(found["picture"]["nodes"][3:], STUDENTS, strict=True):
        node["label"] = name
    page = opened(found)
    lecture(page, 1280, 720)
    tools.wait_for("the lecture", lambda: query(page, "[data-layout=lecture]"))
    page.execute_script("window.model.emit({ type: 'tick', pulses: [['client-1', 'n3', 'call', 5]] })")
    tools.wait_for("the clients", lambda: query(page, ".gs-client[visibility=visible]"))
    names = [name.text for name in query(page, ".gs-node .gs-name")]
    assert names[3:-1] == STUDENTS[:-1]
    assert names[-1].startswith("wolfesch")
    for trouble in (TOO_SMALL, UPSIDE_DOWN, tools.OVERLAPS, OUT_OF_SIGHT):
        assert page.execute_script(trouble) == []


def told(**scene: Any) -> dict[str, Any]:
    found = {"title": "A node dies", "step": "ask", "text": "", "question": "What becomes of its files?", "t": None}
    return {**found, "choices": ["lost", "readable"], "chosen": -1, "right": -1, **scene}


def test_a_scene_is_played_with_the_keyboard(
    tools: ModuleType, screen: Any, opened: Callable[..., Any], feed: ModuleType
) -> None:
    found = scene(feed, feed.snapshot(5, time_s=100.0))
    found["picture"] |= {"scenes": ["A node dies", "Two at once"], "scene": None}
    page = opened(found)
    keys = tools.ActionChains(page)
    page.execute_script("document.querySelector('[data-node=n1]').focus()")
    keys.send_keys("s", "1").perform()
    assert page.execute_script(SENT) == [{"type": "scene", "do": "start", "title": "A node dies"}]

    def show(time_s: float, **news: Any) -> None:
        found = scene(feed, feed.snapshot(5, time_s=time_s))
        found["picture"] |= {"scenes": ["A node dies"], "scene": told(**news)}
        put(page, found)

    show(101.0)
    keys.send_keys("2").perform()
    assert page.execute_script(SENT)[-1] == {"type": "scene", "do": "choose", "choice": 1}
    show(103.0, step="pause", text="Is it dead?", chosen=1, t=101.0)
    assert query(page, ".gs-clock")[0].text == "01:41.0", "the picture is held at the decisive moment"
    keys.send_keys(tools.Keys.PAGE_DOWN).perform()
    assert page.execute_script(SENT)[-1] == {"type": "scene", "do": "next"}
    show(104.0, step="end", text="All could be read.", chosen=1, right=1)
    tools.wait_for("the film to end", lambda: query(page, ".gs-clock")[0].text == "now")
    assert "as predicted" in query(page, "[data-mark=right]")[0].text


def test_the_headline_does_not_answer_the_question_of_a_scene(opened: Callable[..., Any], feed: ModuleType) -> None:
    def show(time_s: float, step: str, **news: Any) -> str:
        cut = {} if step == "ask" else {"links": [{"from": a, "to": b, "blocked": True} for a, b in ends]}
        found = scene(feed, feed.snapshot(5, time_s=time_s, **cut), ticker)
        found["picture"]["scene"] = told(question="Does n5 write?", step=step, **news)
        put(page, found)
        return headline()

    def headline() -> str:
        return str(query(page, ".gs-story")[0].text)

    source, ticker = feed.Feed(), Ticker()
    ticker.started_ms = feed.STARTED_MS
    ends = [pair for name in ("n1", "n2", "n3", "n4") for pair in ((name, "n5"), ("n5", name))]
    page = opened(scene(feed, feed.snapshot(5, time_s=100.0)))
    show(101.0, "ask")
    assert show(102.0, "act", chosen=1) == "Network partition."
    source.at_s = 108.0
    ticker.add(source.event("n1", "fault", fault="isolate", arguments={"node": "n5"}))
    assert show(109.0, "pause", chosen=1, t=102.0) == "Network partition."
    page.execute_script(CLICK, ".gs-scene > .gs-button")
    assert query(page, ".gs-speed")[0].text == "1/2 speed", "the room does not wait for a minute"
    assert show(110.0, "end", chosen=1, right=1) == "Network partition.", "the film runs"
    assert not query(page, ".gs-news-now")[0].text
    query(page, ".gs-now")[0].click()
    assert headline().endswith("n5 rejects them, which prevents split brain.")


def test_a_class_sees_its_code_and_one_group_in_large_letters(
    screen: Any, opened: Callable[..., Any], feed: ModuleType
) -> None:
    found = scene(feed, feed.snapshot(5, groups=feed.groups()))
    found["picture"]["join"] = "40123-k7q2"
    page = opened(found)
    lecture(page, 1366, 768)
    assert query(page, ".gs-join code")[0].text == 'gs.join("40123-k7q2")'
    page.execute_script(CLICK, ".gs-to-election")
    assert query(page, ".gs-election-head b")[0].text == "term 1 · leader n1"
    assert len(query(page, ".gs-election [data-entry=committed]")) == 30
    assert "idle" in query(page, ".gs-election-note")[0].text
    dead = feed.snapshot(5, groups=feed.groups())
    dead["nodes"][0]["alive"] = False
    put(page, scene(feed, dead))
    assert "no leader" in query(page, ".gs-election-note")[0].text
    assert page.execute_script(OUT_OF_SIGHT) == []


@pytest.mark.slow
def test_a_row_takes_the_place_of_the_join_code(screen: Any, opened: Callable[..., Any], feed: ModuleType) -> None:
    found = front_end.scene_with_shards(feed, feed.groups())
    found["picture"]["join"] = "40123-k7q2"
    page = opened(found)
    lecture(page, 1366, 768)
    assert [one.is_displayed() for one in query(page, ".gs-table, .gs-join")] == [False, True]
    page.switch_to.active_element.send_keys("1")
    put(page, found)
    assert [one.is_displayed() for one in query(page, ".gs-table, .gs-join")] == [True, False]


def test_the_replay_returns_to_the_present_and_says_what_happens_meanwhile(
    tools: ModuleType, opened: Callable[..., Any], feed: ModuleType
) -> None:
    page = opened(scene(feed, feed.snapshot(5, time_s=100.0)))
    put(page, scene(feed, feed.snapshot(5, time_s=110.0)))
    query(page, ".gs-range")[0].send_keys(tools.Keys.PAGE_UP)
    assert not query(page, ".gs-show-now")[0].is_displayed()
    put(page, scene(feed, feed.snapshot(5, gone=("n2",), time_s=400.0)))
    assert query(page, ".gs-news-now")[0].text == "Meanwhile: n2 is down."
    query(page, ".gs-play")[0].click()  # at a tenth of the speed it would take half an hour to the present
    tools.wait_for("the present", lambda: query(page, ".gs-clock")[0].text == "now", 60)
    assert not query(page, ".gs-show-now")[0].is_displayed()
