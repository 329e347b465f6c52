"""The view as a teacher uses it: a lecture, the ring beside the notebook, a rewind, "why?", and a notebook reopened."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest

from gostore.viz.live.film_player import Recording
from tests.support.modules import load

HERE = Path(__file__).parent
front_end = load(HERE / "test_front_end.py")

# The same server, browser and page as the front end's other tests.
site, browser, opened = front_end.site, front_end.browser, front_end.opened
query, emit, put, scene = front_end.query, front_end.emit, front_end.put, front_end.scene

WORDS_SMALLER_THAN = """
return [...document.querySelectorAll(".gs-view *")]
  .filter((e) => [...e.childNodes].some((n) => n.nodeType === 3 && n.textContent.trim()))
  .filter((e) => e.checkVisibility({ visibilityProperty: true }) && e.getBoundingClientRect().width > 2)
  .filter((e) => parseFloat(getComputedStyle(e).fontSize) < arguments[0] - 0.01)
  .map((e) => `${e.className.baseVal ?? e.className}: ${e.textContent} ${getComputedStyle(e).fontSize}`);
"""
SENT = "return window.model.sent.filter((message) => message.type !== 'sight')"


def click(page: Any, selector: str) -> None:
    page.execute_script(
        "document.querySelector(arguments[0]).dispatchEvent(new MouseEvent('click', { bubbles: true }))", selector
    )


@pytest.fixture
def hall(browser: Any) -> Any:
    """A projector: 1920 x 1080 pixels for the page."""
    before = browser.get_window_size()
    browser.set_window_size(1920, 1080)
    inner = browser.execute_script("return [innerWidth, innerHeight]")
    browser.set_window_size(2 * 1920 - inner[0], 2 * 1080 - inner[1])
    yield browser
    browser.set_window_size(before["width"], before["height"])


def test_a_lecture_is_legible_from_the_back_row_and_needs_no_code(
    tools: ModuleType, hall: Any, opened: Callable[..., Any], feed: ModuleType
) -> None:
    page = opened(scene(feed, feed.snapshot(5, gone=("n5",))))
    click(page, ".gs-to-lecture")
    tools.wait_for("the lecture", lambda: query(page, "[data-layout=lecture]"))
    assert page.execute_script(WORDS_SMALLER_THAN, 28) == []
    assert query(page, ".gs-story b")[0].text.endswith("n5 is down.")
    click(page, "[data-node=n2]")
    assert query(page, ".gs-why h3")[0].text == "What is the state of n2?"
    for what in ("kill", "restart", "cut", "heal"):
        query(page, f"[data-act={what}]")[0].click()
    assert page.execute_script(SENT) == [
        {"type": "act", "what": what, "node": "n2"} for what in ("kill", "restart", "cut", "heal")
    ]
    click(page, ".gs-to-lecture")
    assert query(page, "#el [data-layout=page]"), "it is back in its output"


def test_the_ring_stays_on_the_screen_beside_the_notebook(opened: Callable[..., Any], feed: ModuleType) -> None:
    page = opened(scene(feed, feed.snapshot(5)))
    click(page, ".gs-to-beside")
    page.execute_script("document.body.style.height = '5000px'; window.scrollTo(0, 3000)")
    top, bottom, height = page.execute_script(
        "const b = document.querySelector('.gs-stage').getBoundingClientRect(); return [b.top, b.bottom, innerHeight]"
    )
    assert 0 <= top < bottom <= height
    query(page, ".gs-away button")[0].click()
    assert query(page, "#el [data-layout=page]")


SIDEBAR = """
document.body.insertAdjacentHTML("beforeend", `<div id="jp-left-stack" style="width: 700px; height: 9px"></div>
  <ul class="jp-SideBar jp-mod-left"><li class="lm-TabBar-tab lm-mod-current" data-id="files">files</li></ul>`);
const [tab, stack] = [document.querySelector("[data-id=files]"), document.getElementById("jp-left-stack")];
tab.addEventListener("pointerdown", () => {
  stack.style.width = tab.classList.toggle("lm-mod-current") ? "700px" : "0px";
});
"""


def test_a_wide_sidebar_folds_while_the_view_is_beside_the_notebook(
    opened: Callable[..., Any], feed: ModuleType
) -> None:
    page = opened(scene(feed, feed.snapshot(5)))
    page.execute_script(SIDEBAR)
    width = "return document.getElementById('jp-left-stack').offsetWidth"
    click(page, ".gs-to-beside")
    assert page.execute_script(width) == 0
    query(page, ".gs-away button")[0].click()
    assert page.execute_script(width) == 700


def test_the_last_minutes_can_be_dragged_back_and_say_what_happened(
    tools: ModuleType, opened: Callable[..., Any], feed: ModuleType
) -> None:
    page = opened(scene(feed, feed.snapshot(5, time_s=100.0)))
    line = {"id": 1, "ms": 0, "time": "01:41.00", "nodes": ["n4"]}
    killed = {**line, "t": 101.0, "tag": "fault", "text": "n4 is killed", "mark": "kill n4"}
    missed = {**line, "id": 2, "t": 101.7, "tag": "cls", "text": "n4 suspected by 4 nodes", "mark": "n4 suspected"}
    message = {"type": "tick", "pulses": [], "lines": [killed, missed], "time_s": 101.7}
    page.execute_script("window.model.emit(arguments[0])", message)
    put(page, scene(feed, feed.snapshot(5, gone=("n4",), time_s=103.0)))

    def state() -> str:
        return str(query(page, "[data-node=n4]")[0].get_attribute("data-look"))

    assert state() == "gone"
    bar = query(page, ".gs-range")[0]
    bar.send_keys(tools.Keys.PAGE_UP)
    assert state() == "ok", "five seconds ago it lived"
    assert query(page, ".gs-status")[0].text == "replay"
    bar.send_keys(tools.Keys.ARROW_RIGHT * 9)
    assert query(page, ".gs-caption")[0].text == '0.7 s after "kill n4": n4 suspected by 4 nodes'
    query(page, ".gs-play")[0].click()
    tools.wait_for("the film to reach the present", lambda: state() == "gone")


def test_what_came_of_a_click_stays_on_the_screen(opened: Callable[..., Any], feed: ModuleType) -> None:
    page = opened(scene(feed, feed.snapshot(5)))
    click(page, "[data-node=n2]")
    click(page, "[data-act=restart]")
    answer = {"type": "done", "what": "restart", "node": "n2", "error": "restart is not possible: n2 is running"}
    page.execute_script("window.model.emit(arguments[0])", answer)
    put(page, scene(feed, feed.snapshot(5, time_s=135.0)))
    target = query(page, ".gs-target[role=status]")[0]
    assert target.text == answer["error"]
    click(page, "[data-node=n3]")
    assert target.text == "n3: online"


def line_of(number: int, t: float, text: str) -> dict[str, Any]:
    return {
        "id": number,
        "ms": int(1000 * t),
        "t": t,
        "time": "",
        "nodes": [],
        "tag": "fault",
        "text": text,
        "mark": text,
    }


def events(page: Any) -> list[str]:
    return [str(item.text) for item in query(page, ".gs-events-list .gs-text")]


def test_a_rewind_shows_one_moment_also_after_a_pause(
    tools: ModuleType, opened: Callable[..., Any], feed: ModuleType
) -> None:
    found = scene(feed, feed.snapshot(5, time_s=100.0))
    found["picture"]["ticker"] = [line_of(1, 99.0, "heal")]
    page = opened(found)
    found = scene(feed, feed.snapshot(5, gone=("n4",), time_s=103.0))
    found["picture"]["ticker"] = [line_of(i, 101.0, f"kill {i}") for i in range(100, 40, -1)]
    put(page, found)
    assert "heal" not in events(page)
    query(page, ".gs-range")[0].send_keys(tools.Keys.PAGE_UP)
    for _ in range(2):
        assert events(page) == ["heal"]
        assert query(page, "[data-node=n4]")[0].get_attribute("data-look") == "ok"
        assert query(page, ".gs-status")[0].text == "replay"
        click(page, ".gs-pause")
        click(page, ".gs-pause")
    click(page, ".gs-now")
    assert events(page)[0].startswith("kill")


def test_what_happened_last_is_still_on_the_film(
    tools: ModuleType, opened: Callable[..., Any], feed: ModuleType
) -> None:
    page = opened(scene(feed, feed.snapshot(5, time_s=100.0)))
    tick = {"type": "tick", "pulses": [], "lines": [line_of(1, 101.0, "kill n4")], "time_s": 101.0}
    page.execute_script("for (let i = 0; i < 60; i++) window.model.emit({ ...arguments[0] })", tick)
    tools.wait_for("the dot of the kill", lambda: query(page, ".gs-dot"))
    for time_s in (600.0, 650.0):
        found = scene(feed, feed.snapshot(5, time_s=time_s))
        put(page, found)
    tools.wait_for("the film to lose its beginning", lambda: not query(page, ".gs-dot"))
    found["picture"]["ticker"] = tick["lines"]  # in a quiet cluster the list of events goes back further than the film
    put(page, found)
    click(page, ".gs-play")
    assert query(page, ".gs-clock")[0].text.startswith(("10:39", "10:4"))


def test_a_recorded_run_lists_what_has_happened_so_far(
    tools: ModuleType, opened: Callable[..., Any], feed: ModuleType
) -> None:
    source = feed.Feed()
    run = [source.event(node, "node_ready", epoch=1) for node in ("n1", "n2", "n3")]
    for word in ("kill", "restart"):
        source.at_s += 10
        run.append(source.event("testbed", "fault", fault=word, arguments={"node": "n2"}))
    page = opened({name: getattr(Recording(run), name) for name in ("picture", "ring", "playback")})
    bar = query(page, ".gs-range")[0]
    bar.send_keys(tools.Keys.END)
    assert len(events(page)) == 3
    tools.wait_for(
        "the frame before the restart", lambda: bar.send_keys(tools.Keys.ARROW_LEFT) or len(events(page)) < 3
    )
    assert events(page) == ["n2 is killed", "n1, n2 and n3 are ready to serve"]
    bar.send_keys(tools.Keys.HOME)
    assert events(page) == []


def test_every_word_explains_itself_and_the_journal_adds_why(opened: Callable[..., Any], feed: ModuleType) -> None:
    page = opened(front_end.scene_with_shards(feed, feed.groups()))
    query(page, "[data-id='shard 3'] button")[0].send_keys("\n")
    assert page.execute_script(SENT) == [], "the picture has its answers"
    why = page.execute_script("return model.get('picture').answers['group:shard 3'][1]")
    assert why in query(page, ".gs-detail")[0].get_property("textContent")
    query(page, ".gs-detail .gs-word")[0].send_keys("\n")
    assert "The leader proposes entries" in query(page, ".gs-meaning")[0].text
    unknown = page.execute_script(
        "return [...document.querySelectorAll('.gs-word')].filter((e) => !e.textContent || e.tabIndex < 0).length"
    )
    assert unknown == 0, "the keyboard reaches every word"
    click(page, ".gs-all")
    assert len(query(page, ".gs-glossary dt")) > 25


FOCUSED = """
const e = document.activeElement;
if (!e.closest(".gs-view")) return null;
const halo = e.querySelector(".gs-halo");
const shown = halo ? getComputedStyle(halo).stroke !== "none" : getComputedStyle(e).outlineStyle !== "none";
return { shown, element: e };
"""
# What a mouse can use and the keyboard must reach; nodes have one stop and the arrow keys, dots repeat the events.
USABLE = """
return [...document.querySelectorAll(".gs-view :is(button, input, .gs-word, ol[tabindex], [role=button])")]
  .filter((e) => !e.disabled && e.checkVisibility({ visibilityProperty: true }))
  .filter((e) => !e.matches(".gs-node, .gs-dot"));
"""


def test_the_keyboard_alone_reaches_everything_and_all_of_it_has_a_name(
    tools: ModuleType, opened: Callable[..., Any], feed: ModuleType
) -> None:
    page = opened(front_end.scene_with_shards(feed, feed.groups()))
    keys = tools.ActionChains(page)
    reached: list[Any] = []
    page.execute_script("document.activeElement.blur()")
    while True:
        keys.send_keys(tools.Keys.TAB).perform()
        found = page.execute_script(FOCUSED)
        if found is None:
            break
        element = found["element"]
        assert element not in reached, "the keyboard is caught in a circle"
        reached.append(element)
        assert found["shown"], f"nobody sees that {element.accessible_name!r} has the focus"
        assert element.accessible_name, element.get_attribute("outerHTML")[:200]
        assert element.aria_role not in ("generic", "none", ""), element.get_attribute("outerHTML")[:200]
    missed = [element for element in page.execute_script(USABLE) if element not in reached]
    assert [element.get_attribute("outerHTML")[:200] for element in missed] == []

    node = next(element for element in reached if element.get_attribute("data-node"))
    assert node.accessible_name == " ".join(node.text.split()) != ""  # speech input finds it by its visible text
    assert node.get_attribute("aria-description") == "n1, online, master"
    page.execute_script("arguments[0].focus()", node)
    keys.send_keys(tools.Keys.ARROW_RIGHT, tools.Keys.ENTER).perform()
    assert query(page, ".gs-detail h3")[0].text == "n2"
    for _ in reached:
        if page.switch_to.active_element.get_attribute("data-act") == "kill":
            break
        keys.send_keys(tools.Keys.TAB).perform()
    keys.send_keys(tools.Keys.ENTER).perform()
    assert page.execute_script(SENT)[-1] == {"type": "act", "what": "kill", "node": "n2"}

    put(page, scene(feed, feed.snapshot(5, gone=("n2",))))
    spoken = query(page, "[role=status][aria-live=polite]")[0]
    assert spoken.get_property("textContent").endswith(". n2 is down.")


@pytest.mark.slow
def test_a_notebook_that_is_opened_again_has_its_picture(
    tools: ModuleType, lab: Any, chromium: Any, tmp_path: Path
) -> None:
    source = "import gostore as gs, networkx as nx\nview = gs.GraphView(nx.path_graph(3), title='Path')\nview"
    lab.write("saved.ipynb", [source])
    page = tools.Page(chromium, lab, "saved.ipynb")
    page.run_to_end(0)
    tools.wait_for("the live view", lambda: page.find(".gs-view .gs-node"))
    page.command("docmanager:save")
    tools.wait_for("the file", lambda: "gostore-view" in (lab.root / "saved.ipynb").read_text())
    lab.end_kernel(lab.kernel_of("saved.ipynb"))
    with tools.chromium(tmp_path / "another") as browser:
        again = tools.Page(browser, lab, "saved.ipynb")
        image = tools.wait_for("the picture", lambda: again.find(".jp-OutputArea-output img"))[0]
        assert tools.wait_for("its size", lambda: image.get_property("naturalWidth")) > 100
        assert "Path" in image.get_attribute("alt")
        assert "Error" not in again.output(0)


@pytest.mark.slow
def test_the_legend_of_a_users_protocol_has_only_what_can_happen_there(
    opened: Callable[..., Any], feed: ModuleType
) -> None:
    found = scene(feed, feed.snapshot(3))
    shown = ".gs-legend > span"
    page = opened(found)
    assert len([word for word in query(page, shown) if word.is_displayed()]) == 9
    found["picture"]["kind"] = "protocol"
    put(page, found)
    assert [word.text for word in query(page, shown) if word.is_displayed()] == [
        "request", "dropped", "down", "partition"
    ]  # fmt: skip
