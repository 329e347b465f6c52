"""The drawing of protocols at 1366 x 768: what can be read, the mouse, the keyboard, and accessibility."""

from __future__ import annotations

import contextlib

import networkx as nx
import pytest
from selenium.webdriver.support.select import Select

import gostore as gs
from tests.browser.served_view import ServedView
from tests.support.extras import axe_source
from tests.support.view_gallery import GALLERY, Echo

SERIOUS = """
return axe.run(".gs-view", { iframes: false }).then(({ violations }) => violations
  .filter(({ impact }) => ["serious", "critical"].includes(impact))
  .map(({ id, nodes }) => [id, nodes.slice(0, 3).map(({ html }) => html)]));
"""

FACTS = {
    "echo": {".gs-color-key": "finishedFalseTrue→ parent", "[data-node=n16] .gs-value": "2"},
    "push_sum": {".gs-color-key": "estimate1100", ".gs-chart": "median 5"},
    "ring": {"[data-node=n3] .gs-node-labels": "ident 35data {17: fig, 30: oat}", ".gs-color-key": "→ successor"},
    "fork": {"[data-conflict=true]": "≠ 3", ".gs-color-key": "tipannbob", "[data-node=n5]": "height 4"},
    "colouring": {".gs-color-key": "shadeabc", "[data-node=n0] .gs-value": "0"},
    "deadlock": {".gs-color-key": "deadlockedFalseTrue→ waits_for", "[data-node=n4]": "resource row 4"},
    "sandpile": {".gs-color-key": "topplings0", "[data-node=n7_0] .gs-value": "0"},
    "stealing": {"[data-node=n9] .gs-exception": "!", "[data-node=n4] .gs-value": "6", ".gs-color-key": "→ victim"},
}


@pytest.fixture
def show(tools, chromium, tmp_path):
    @contextlib.contextmanager
    def show(cluster, name="view", **options):
        with cluster, contextlib.closing(cluster.view(**options)) as view:
            yield ServedView(tools, chromium, view, tmp_path, name)
            assert tools.errors_of(chromium) == []

    return show


@pytest.mark.slow
def test_eight_unfamiliar_protocols_are_readable_and_accessible(show, chromium):
    violations = []
    for number, (name, exhibit) in enumerate(GALLERY.items()):
        with show(exhibit.simulate(), name, **exhibit.encodings) as page:
            page.view.step(exhibit.seconds)
            assert len(page.view.cluster.failures) == (name == "stealing")
            for query, words in FACTS[name].items():
                page.expect(query, words)
            page.photograph("facts")
            page.set_theme(number % 2 == 1)
            page.unfold()
            page.click(".gs-to-encodings")
            chromium.execute_script(axe_source())
            violations += chromium.execute_script(SERIOUS)
    assert not violations, str(violations)


def test_the_mouse_cuts_a_link_chooses_an_encoding_and_sorts_the_table(show, tools, chromium):
    cluster = gs.simulate(Echo, nx.path_graph(4), latency=1)
    with show(cluster) as page:
        assert [name.text for name in page.find(".gs-flight text") if name.is_displayed()] == ["explore"]
        a, b = (page.find(f"[data-node={name}] .gs-body")[0] for name in ("n2", "n3"))
        halfway = [round((b.rect[axis] - a.rect[axis]) / 2) for axis in "xy"]
        tools.ActionChains(chromium).move_to_element_with_offset(a, *halfway).click().perform()
        page.wait("the cut link", lambda: page.find(".gs-blocked[data-count='1']"))
        assert ("n2", "n3") in cluster.topology.failed
        page.view.step(5)
        page.wait("two arrows", lambda: page.find(".gs-pointers[data-name=parent][data-count='2']"))
        page.unfold()
        page.click(".gs-to-encodings")
        Select(page.find("[data-channel=color]")[0]).select_by_visible_text("depth")
        page.expect(".gs-color-key", "depth012None")
        page.click(".gs-to-table")
        for _ in range(2):
            page.click(".gs-node-table th:nth-child(3) button")
        assert page.text("[data-row] th").split() == ["n3", "n2", "n1", "n0"]
        page.click(".gs-range")
        page.wait("an earlier step", lambda: page.find("[data-notice=past]") and not page.find(".gs-send:disabled"))
        page.click(".gs-now")
        page.wait("the present", lambda: not page.find("[data-notice]"))


@pytest.mark.slow
def test_a_keyboard_tour(show, tools, chromium):
    keys = tools.Keys

    def press(*pressed):
        tools.ActionChains(chromium).send_keys(*pressed).perform()

    def has_focus(query):
        return chromium.execute_script("return document.activeElement.matches(arguments[0])", query)

    def tab_to(query):
        for _ in range(60):
            if has_focus(query):
                return
            press(keys.TAB)
        pytest.fail(f"Tab does not reach {query}")

    with show(gs.simulate(Echo, nx.cycle_graph(4), seed=1)) as page:
        tab_to(".gs-more")
        press(keys.ENTER)
        tab_to(".gs-to-encodings")
        press(keys.ENTER, keys.TAB, "h", keys.ESCAPE)
        page.expect(".gs-color-key", "heard")
        press("nnb")
        page.expect("[data-notice=past]", "Step 5 of 6")
        tab_to(".gs-flight")
        press(keys.ENTER)
        tab_to(".gs-drop")
        press(keys.ENTER)
        page.wait("a new run", lambda: page.find("[data-notice=other]") and len(page.find(".gs-flight")) == 1)
        assert has_focus(".gs-view *")
        tab_to(".gs-debug")
        press(keys.ENTER)
        frame = page.wait("the debugger", lambda: page.find("dialog[open] iframe"))[0]
        chromium.switch_to.frame(frame)
        debugger = tools.wait_for("its steps", lambda: chromium.find_elements("css selector", ".gd[data-step]"))[0]
        debugger.send_keys(keys.HOME)
        chromium.switch_to.default_content()
        press(keys.ESCAPE)
        page.expect("[data-notice=past]", "Step 4 of 5")
        tab_to(".gs-node")
        press(keys.ARROW_RIGHT, keys.ENTER)
        tab_to(".gs-toggle-link")
        press(keys.ENTER, "k")
        page.expect(".gs-toggle-link", "Restore n0")
        page.wait("the kill", lambda: page.find("[data-node=n1][data-state=down]"))
