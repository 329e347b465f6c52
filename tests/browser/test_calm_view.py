"""On a laptop's screen, the store's view shortens no word, names every node, and keeps its geometry."""

import re
from contextlib import closing, contextmanager, suppress

import pytest

import gostore as gs
from gostore.common.errors import GoStoreError
from tests.browser.controls import save_screenshot
from tests.browser.served_view import ServedView
from tests.browser.store_scenes import LEGIBILITY

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]

VISIBLE = """
const isVisible = (element) => element.checkVisibility({ visibilityProperty: true, opacityProperty: true });
return [...document.querySelectorAll(arguments[0])].filter(isVisible).map((element) => element.textContent);
"""
BOXES = """
const parts = document.querySelectorAll(arguments[0]);
return [...parts].map((part) => part.getBoundingClientRect()).map(({ x, y, height }) => [x, y, height].map(Math.round));
"""
IS_LAID_OUT = """
const isFull = Boolean(document.fullscreenElement);
return new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(() => done(isFull === arguments[0]))));
"""


class CalmPage(ServedView):
    def visible(self, query):
        return self.driver.execute_script(VISIBLE, query)

    def settle(self, layout="docked"):
        self.wait(f"the layout {layout}", lambda: self.driver.execute_script(IS_LAID_OUT, layout == "lecture"))

    def shortened(self):
        texts = self.visible(".gs-story, .gs-slot, .gs-line button")
        return [f"shortened: {text}" for text in texts if re.search("…(?! waits)|pre-vote", text)]


@contextmanager
def docked(tools, chromium, folder, nodes, **settings):
    with gs.simulate(nodes, seed=1, **settings) as cluster:
        cluster.db.create_container_sync("bank")
        for value in (80, 90, 100):
            cluster.db.set_sync("bank", "shared", value)
        cluster.wait_settled_sync()
        with closing(cluster.view()) as view:
            view.follow("shared")
            page = CalmPage(tools, chromium, view, folder)
            page.click(".gs-to-beside")
            yield cluster, view, page


def scenes(cluster, view, page):
    """Put the view into each scene. Yield its name, and words of its bold headline."""
    db = cluster.db
    yield "key", "shared is 100."
    db.set_sync("bank", "shared", 100)
    balances = [db.get_sync("bank", "shared", via=node) for node in list(cluster.nodes)[-2:]]
    for balance, amount in zip(balances, (30, 80), strict=True):
        db.set_sync("bank", "shared", balance - amount)
    db.get_sync("bank", "shared")
    view.step(0.5)
    yield "key_overwritten", '"set 20" overwrote "set 70"'
    place = cluster.locate_sync("shared", container="bank")
    old = place["leader"]
    cluster.faults.isolate_sync(old)
    with suppress(GoStoreError):
        db.set_sync("bank", "shared", 8, via=old)
    db.set_sync("bank", "shared", 3, via=next(node for node in place["holders"] if node != old))
    view.step(0.5)
    yield "key_partitioned", "a majority has committed another entry"
    cluster.faults.heal_sync()
    cluster.wait_settled_sync()
    places = {key: cluster.locate_sync(key, container="bank") for key in ("bob", "eve", "ann", "joe", "tom", "alice")}
    payee = max(places, key=lambda key: len({*places[key]["holders"], *places["alice"]["holders"]}))  # the most columns
    view.follow(f"alice, {payee}")
    with db.transaction() as transaction:
        transaction.set("bank", "alice", {"balance": 70})
        transaction.set("bank", payee, {"balance": 130})
    view.step(0.5)
    yield "transaction", "Transaction on"
    view.follow_transaction()
    page.expect(".gs-status", "replay")
    page.driver.execute_script("arguments[0].click()", page.find(".gs-walk-steps li")[2])
    yield "replay", "decided: commit"
    cluster.fs.write_sync("/notes/7.txt", b"7" * 20_000)
    view.follow("/notes/7.txt")
    yield "file", "/notes/7.txt is on"
    cluster.faults.kill_sync("n2")
    cluster.wait_state_sync("n2", "offline")
    view.step(1)
    view.follow("n2")
    yield "rumour", "know that n2 is down"
    view.follow_rumour("n2")
    page.wait("the tree without the table", lambda: not page.visible(".gs-table"))
    page.driver.execute_script("arguments[0].click()", page.find(".gs-walk-steps li")[-1])
    yield "tree", "Which nodes know that n2 is offline?"


@pytest.mark.parametrize("tokens", [32, 1])
@pytest.mark.parametrize("nodes", [3, 5, 12])
def test_no_role_operation_or_name_is_shortened_and_a_key_stays_in_place(tools, chromium, tmp_path, nodes, tokens):
    faults = {}
    boxes = {}
    # On a textbook ring, the nodes leave their tokens while the wall of a partition stands between them.
    fixed = ".gs-stage, [data-kind=value], [data-kind=role]" + (", .gs-disc" if tokens > 1 else "")
    settings = {"ring": {"tokens_per_node": tokens}, "db": {"shards": 4}}
    with docked(tools, chromium, tmp_path, nodes, **settings) as (cluster, view, page):
        for scene, news in scenes(cluster, view, page):
            page.expect(".gs-story b", news)
            for layout in ("docked", "lecture"):
                page.settle(layout)
                found = chromium.execute_script(LEGIBILITY, None) + page.shortened()
                found += [f"unnamed: {node}" for node in set(cluster.nodes) - set(page.visible(".gs-name"))]
                if scene.startswith("key"):
                    now = chromium.execute_script(BOXES, fixed)
                    claims = {
                        "moved": now == boxes.setdefault(layout, now),
                        "few entries": len(page.visible("[data-kind=entry]")) >= 3,
                        "few requests": scene == "key" or len(page.visible("[data-kind=request]")) >= 6,
                        "scrolled": not page.visible(".gs-scroll"),
                        "empty column": all(page.visible("[data-kind=value] .gs-slot")),
                    }
                    found += [fault for fault, holds in claims.items() if not holds]
                if found:
                    faults[scene, layout] = found
                save_screenshot(chromium, f"calm_{nodes}_{tokens}_{scene}_{layout}")
                page.click(".gs-to-lecture")
    assert faults == {}


def test_what_the_picture_omits_is_one_click_away(tools, chromium, tmp_path):
    details = [".gs-services", ".gs-totals b", ".gs-shard", "[data-kind=shard]"]
    with docked(tools, chromium, tmp_path, 3, db={"shards": 4}) as (_, view, page):
        page.settle()
        assert [query for query in details if page.visible(query)] == []
        assert page.visible("[data-kind=entry] .gs-slot")[-1] == "= 100"
        for control in (".gs-more", ".gs-to-cluster", "[data-kind=heading] button"):
            page.click(control)
            page.wait("the details", lambda: all(map(page.visible, details)))
            page.expect("[data-kind=entry]", "term 1")
            page.click(control)
        view.follow_rumour()
        page.wait("the tree without the table", lambda: not page.visible(".gs-table"))
        page.unfold()
        assert page.visible(".gs-table")


def test_a_lecture_shows_its_buttons_for_the_pointer_and_the_keyboard(tools, chromium, tmp_path):
    with docked(tools, chromium, tmp_path, 3, db={"shards": 1}) as (_, _, page):
        page.click(".gs-to-lecture")
        page.wait("two buttons", lambda: page.visible(".gs-button, input[type=text]") == ["Back", "Play"])
        save_screenshot(chromium, "calm_lecture")
        for _ in range(20):
            tools.ActionChains(chromium).send_keys(tools.Keys.TAB).perform()
            assert len(page.visible(".gs-view :focus")) == len(page.find(":focus"))
        page.click(".gs-story")
        page.wait("no buttons for faults", lambda: not page.visible("[data-act]"))
        page.wait(
            "the buttons for faults",
            lambda: tools.ActionChains(chromium).move_by_offset(1, 0).perform() or page.visible("[data-act]"),
        )
