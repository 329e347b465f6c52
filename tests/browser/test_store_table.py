"""The store's table in a browser: legible with real nodes in JupyterLab, and usable without its kernel."""

from __future__ import annotations

from contextlib import closing

import pytest

import gostore as gs
from tests.browser.served_view import ServedView
from tests.browser.store_scenes import FILL, LEGIBILITY, TRANSFER, StoreNotebook
from tests.browser.test_protocol_stage import SERIOUS
from tests.support.extras import axe_source

pytestmark = pytest.mark.timeout(900)


def scenes(store, nodes):
    """Put the view into each of its states in turn, and yield that state's name."""
    store.execute(FILL.format(files=30))
    store.follow("/video/talk.mp4")
    store.expect(".gs-lines", "chunk C")
    yield "file"
    store.execute(TRANSFER)
    store.follow("bob")
    store.expect(".gs-lines", "bob → shard 1")
    yield "key"
    store.click(".gs-replay-row")
    store.go_to_step(2)
    store.expect(".gs-story", "bob stays locked")
    yield "transaction"
    store.follow("/video/talk.mp4")
    store.expect(".gs-lines", "chunk C")
    store.click("[data-node=n3]")
    store.click("[data-act=kill]")
    store.wait("the dead node's copies", lambda: store.find(".gs-line [data-state=down]"))
    store.execute("await cluster.wait_state('n3', 'offline')\nawait cluster.wait_settled()")
    yield "kill"
    store.click(".gs-detail .gs-close")
    if nodes > 3:
        store.click(".gs-replay-row")
        store.go_to_step(0)
        assert store.find(".gs-line [data-state=missing]")
        yield "repair"
    store.follow("n3")
    store.expect(".gs-lines", "News: n3 is down")
    yield "members"
    store.click(".gs-replay-row")
    store.go_to_step(0)
    assert store.text(".gs-status") == "replay"
    yield "rumour"
    store.click(".gs-walk-close")
    store.unfold()
    store.set_theme(True)
    assert store.find(".gs-events-list")[0].is_displayed()
    yield "more"
    store.set_theme(False)


@pytest.mark.processes
@pytest.mark.parametrize("nodes", [3, 5, 12])
@pytest.mark.slow
def test_real_nodes_are_legible_and_accessible_docked_and_inline(tools, lab, chromium, nodes):
    faults = {}
    with closing(StoreNotebook(tools, lab, chromium, nodes)) as store:
        chromium.execute_script(axe_source())
        for scene in scenes(store, nodes):
            for layout in ("docked", "inline"):
                if found := store.illegible() + chromium.execute_script(SERIOUS):
                    faults[scene, layout] = found
                store.toggle_dock()
    assert faults == {}


@pytest.mark.processes
@pytest.mark.slow
def test_a_click_gives_the_view_the_keys_except_the_one_that_saves(tools, lab, chromium):
    with closing(StoreNotebook(tools, lab, chromium, 1)) as store:
        store.toggle_dock()
        store.click(".gs-story")
        tools.ActionChains(chromium).send_keys("m", "3").perform()
        store.expect(".gs-more", "Less")
        store.expect(".gs-lines", "about n1")
        assert store.page.find(".jp-MarkdownCell") == []
        saved = lab.root / store.page.name
        saved_ns = saved.stat().st_mtime_ns
        tools.ActionChains(chromium).key_down(tools.Keys.CONTROL).send_keys("s").key_up(tools.Keys.CONTROL).perform()
        tools.wait_for("a save, before the automatic one", lambda: saved.stat().st_mtime_ns > saved_ns, 45)

        store.click("[data-node=n1]")
        store.execute("assert (view.open_row, view.selected_node) == ('members', 'n1')\nview.selected_node = None")
        store.wait("no selection", lambda: not store.find(".gs-selected"))


@pytest.mark.slow
def test_a_skipped_question_no_longer_hides_the_explanation(tools, lab, chromium):
    start = "import gostore as gs\nstore = await gs.simulate(3)\nawait store.wait_settled()\nstore.view(dock=True)"
    lab.write("skipped.ipynb", [start, "gs.predict('Who leads?', ['n1', 'n2'])", "pass"])
    page = tools.Page(chromium, lab, "skipped.ipynb")
    for cell, is_told in enumerate([True, False, True]):
        page.run_to_end(cell)
        tools.wait_for("the view", lambda: page.find(".gs-story"))
        tools.wait_for("the headline", lambda is_told=is_told: ("master" in tools.text(page, ".gs-story")) == is_told)
    lab.end_kernel(lab.kernel_of("skipped.ipynb"))


@pytest.mark.parametrize(("nodes", "tokens"), [(5, 1), (20, 32)])
@pytest.mark.slow_except("5-1")
def test_a_textbook_ring_and_a_summary_are_legible_with_any_path(tools, chromium, tmp_path, nodes, tokens):
    with gs.simulate(nodes, seed=1, ring={"tokens_per_node": tokens}, db={"shards": 2}) as cluster:
        for path in ("/<img src=x>", "/" + "a long name/" * 12 + "W" * 60, "/" + "W" * 200):
            cluster.fs.write_sync(path, path * 2000)
        with closing(cluster.view()) as view:
            page = ServedView(tools, chromium, view, tmp_path)
            page.expect(".gs-lines", "/<img src=x>")
            for layout in ("beside", "lecture", "lecture", "beside"):
                page.click(f".gs-to-{layout}")
                for row in ("database", "members", "files"):
                    page.click(f"[data-row={row}]")
                    # The browser enters and leaves the full screen some time after the click.
                    tools.wait_for(f"legible {row} in {layout}", lambda: not chromium.execute_script(LEGIBILITY, None))
                tools.wait_for("a large ring", lambda: page.find(".gs-stage")[0].rect["height"] > 330)


@pytest.mark.slow
@pytest.mark.parametrize(("nodes", "prefix"), [(6, "z"), (9, "127.0.0.1:4012"), (12, "10.77.7.")])
def test_each_column_names_its_nodes_zone(tools, chromium, tmp_path, nodes, prefix):
    zones = [f"{prefix}{number}" for number in (1, 2, 3)]
    with gs.simulate(nodes, seed=1, zones=zones, db={"shards": 2}) as cluster, closing(cluster.view()) as view:
        page = ServedView(tools, chromium, view, tmp_path)
        cluster.faults.kill_sync(cluster.nodes_in(zones[0]))
        view.step(5)
        page.expect(".gs-story", f"Zone {zones[0]} is down.")
        shown = {cell.text: cell.get_attribute("data-zone") for cell in page.find(".gs-columns .gs-slot")}
        assert all(label and cluster.zones[name].endswith(label.lstrip("…")) for name, label in shown.items())
        for layout in ("beside", "beside"):
            page.click(f".gs-to-{layout}")
            tools.wait_for(f"a legible {layout}", lambda: not chromium.execute_script(LEGIBILITY, None))


@gs.service("jobs")
class FailingJobs:
    @gs.remote
    async def submit(self):
        self.node.start(self.node.fs.read("/<img src=x>"))


@pytest.mark.slow
def test_a_service_has_a_legible_row_with_its_calls_and_failed_tasks(tools, chromium, tmp_path):
    with gs.simulate(5, seed=1, services=[FailingJobs], db={"shards": 2}) as cluster, closing(cluster.view()) as view:
        page = ServedView(tools, chromium, view, tmp_path)
        cluster.call_sync("n2", "jobs", "submit")
        view.step(1)
        assert cluster.node_failures()
        page.expect(".gs-service-row", "\u00d71")
        assert [cell.text[0] for cell in page.find(".gs-service-row .gs-slot")] == list("01000")
        for layout in ("lecture", "lecture", "beside"):
            page.click(f".gs-to-{layout}")
            tools.wait_for(f"a legible {layout}", lambda: not chromium.execute_script(LEGIBILITY, None))


@pytest.mark.slow
def test_a_saved_film_has_the_table_and_its_replays(tools, chromium, tmp_path):
    with gs.simulate(5, seed=1, db={"shards": 2}) as cluster, closing(cluster.view()) as view:
        cluster.fs.write_sync("/a", b"a" * 20_000)
        view.step(1)
        cluster.faults.kill_sync(cluster.locate_file_sync("/a")["chunks"][0]["held"][0])
        cluster.wait_settled_sync()
        view.follow_repair()
        film = view.film()
    chromium.get(film.save(tmp_path / "film.html").as_uri())
    tools.wait_for("the table", lambda: chromium.find_elements("css selector", ".gs-line"))
    chromium.find_element("css selector", "[data-row=database]").click()
    assert "shard 1" in chromium.find_element("css selector", ".gs-lines").text
    headlines = []
    for _ in film.headlines:
        chromium.find_element("css selector", ".gs-film-next").click()
        headlines.append(chromium.find_element("css selector", ".gs-story b").text)
        assert chromium.execute_script(LEGIBILITY, None) == []
    assert "Repair: 0 of 1 copy made." in headlines
    assert tools.errors_of(chromium) == []
