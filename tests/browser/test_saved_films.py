"""Saved films, opened from the file system with the network off."""

from contextlib import closing

import networkx as nx
import pytest

import gostore as gs
from docs.pictures.screenshots import leaders_in, reference_of
from tests.browser.test_protocol_stage import SERIOUS
from tests.support.extras import axe_source
from tests.support.film_gallery import Wave, lost_update
from tests.support.view_gallery import Echo, PushSum


def ring_under_a_crash(path):
    with gs.simulate(5, seed=4, ring={"tokens_per_node": 1}, db={"shards": 2}) as cluster:
        cluster.fs.write_sync("/a.txt", b"x" * 20_000)
        with closing(cluster.view()) as view:
            view.show_file("/a.txt")
            cluster.faults.kill_sync("n2")
            view.step(5)
            view.follow_rumour("n2")
            view.save(path)
    return "n2 was killed."


def gossip(path):
    with gs.simulate(PushSum, 12, seed=1) as cluster, closing(cluster.view(color="estimate")) as view:
        view.step(0.5)
        view.save(path)
    return "receives share from"


def raft(path):
    with gs.simulate(5, protocol=reference_of("13", "Log"), seed=1) as cluster, closing(cluster.view()) as view:
        view.step(1.2)
        (leader,) = leaders_in(view)
        cluster.faults.kill_sync(leader)
        view.save(path)
    return f"{leader} is killed."


def graph_algorithm(path):
    with gs.simulate(Echo, nx.petersen_graph(), seed=1) as cluster, closing(cluster.view(edges="parent")) as view:
        view.step(1)
        view.save(path)
    return "Finished."


def counterexample(path):
    lost_update().film().save(path)
    return "Violation: an increment was lost"


class FilmPage:
    def __init__(self, tools, driver, path):
        self.tools = tools
        self.driver = driver
        offline = {"offline": True, "latency": 0, "downloadThroughput": 0, "uploadThroughput": 0}
        driver.execute_cdp_cmd("Network.emulateNetworkConditions", offline)
        driver.get(path.as_uri())

    def find(self, selector):
        return self.tools.wait_for(selector, lambda: self.driver.find_elements("css selector", selector))[0]

    def expect(self, selector, words):
        self.tools.wait_for(f"{words!r} in {selector}", lambda: words in self.find(selector).text)


@pytest.mark.slow
@pytest.mark.parametrize("save", [ring_under_a_crash, gossip, raft, graph_algorithm, counterexample])
def test_a_saved_page_steps_scrubs_and_shows_a_node(tools, chromium, tmp_path, save):
    ending = save(tmp_path / "film.html")
    page = FilmPage(tools, chromium, tmp_path / "film.html")
    page.expect(".gs-clock", "1 / ")
    page.find(".gs-film-next").click()
    page.expect(".gs-clock", "2 / ")
    node = page.find(".gs-node")
    node.send_keys(tools.Keys.ENTER)
    page.expect(".gs-detail h3", node.get_attribute("data-node"))
    page.find(".gs-range").send_keys(tools.Keys.END)
    page.expect(".gs-story", ending)
    page.expect(".gs-play", "Replay")
    assert tools.errors_of(chromium) == []
    assert [url for url in tools.requests_of(chromium) if url.startswith(("http", "ws"))] == []
    for theme in ("light", "dark"):
        media = {"features": [{"name": "prefers-color-scheme", "value": theme}]}
        chromium.execute_cdp_cmd("Emulation.setEmulatedMedia", media)
        chromium.refresh()
        page.find(".gs-film-next").click()
        chromium.execute_script(axe_source())
        assert chromium.execute_script(SERIOUS) == []


def test_a_film_in_a_frame_plays_until_a_caption_that_waits(tools, chromium, tmp_path):
    with gs.simulate(Wave, nx.path_graph(3), latency=1) as cluster, closing(cluster.view()) as view:
        view.step(1.5)
        view.caption("Which node is next?", wait=True, pause_s=0)
        view.caption("")
        view.step(5)
        view.save(tmp_path / "film.html")
    frame = '<iframe src="film.html?play" sandbox="allow-scripts" width="900" height="600"></iframe>'
    (tmp_path / "course.html").write_text(frame)
    page = FilmPage(tools, chromium, tmp_path / "course.html")
    chromium.switch_to.frame(page.find("iframe"))
    page.expect(".gs-story b", "Which node is next?")
    page.expect(".gs-play", "Play")
    page.find(".gs-play").click()
    page.expect(".gs-story b", "Finished.")
