"""The page of a cluster without a notebook (``gostore up``): the same view, fed by server-sent events."""

from __future__ import annotations

import asyncio
import queue
import threading
from collections.abc import Iterator
from types import ModuleType
from typing import Any

import pytest

import gostore as gs
from gostore.viz.live.web_page import LiveViewServer

pytestmark = [pytest.mark.processes, pytest.mark.timeout(300)]


@pytest.fixture
def served() -> Iterator[tuple[Any, str]]:
    """(a cluster of three, the address of its page); both live in a thread, as the browser's driver blocks."""
    said: queue.Queue[Any] = queue.Queue()
    over: list[Any] = []

    async def main() -> None:
        stop = asyncio.Event()
        over.extend([asyncio.get_running_loop(), stop])
        async with gs.launch(3) as cluster:
            await cluster.watch("message", "db", "fs")
            async with LiveViewServer(cluster) as page:
                said.put((cluster, page.url))
                await stop.wait()

    def run() -> None:
        try:
            asyncio.run(main())
        except BaseException as error:
            said.put(error)
            raise

    thread = threading.Thread(target=run)
    thread.start()
    found = said.get(timeout=500)
    assert not isinstance(found, BaseException), found
    yield found
    loop, stop = over
    loop.call_soon_threadsafe(stop.set)
    thread.join(60)
    assert not thread.is_alive()


def test_the_page_shows_a_living_cluster(tools: ModuleType, chromium: Any, served: tuple[Any, str]) -> None:
    cluster, url = served
    chromium.get(url)

    def nodes() -> dict[str, str]:
        found = chromium.find_elements("css selector", ".gs-node")
        return {node.get_attribute("data-node"): node.get_attribute("data-look") for node in found}

    def text(query: str) -> str:
        return str(chromium.find_element("css selector", query).get_property("textContent"))

    tools.wait_for("three nodes", lambda: nodes() == {"n1": "ok", "n2": "ok", "n3": "ok"})
    up = text(".gs-facts")
    tools.wait_for("the clock to go on", lambda: text(".gs-facts") != up)

    chromium.find_element("css selector", ".gs-more").click()
    chromium.find_element("css selector", ".gs-ask input").send_keys("user:7", tools.Keys.ENTER)
    tools.wait_for("the table", lambda: "user:7" in text(".gs-lines"))
    chromium.find_element("css selector", ".gs-where").click()
    tools.wait_for("the answer", lambda: text(".gs-answer").startswith("The ring maps user:7 to "))
    tools.wait_for("three replicas", lambda: len(chromium.find_elements("css selector", ".gs-asked")) == 3)

    cluster.nodes["n3"].kill_sync()
    tools.wait_for("a node that is gone", lambda: nodes()["n3"] == "gone")
    assert tools.errors_of(chromium) == []
    assert tools.foreign(tools.requests_of(chromium)) == []


@pytest.mark.slow
def test_a_slow_page_comes_alive_and_names_the_remedy_when_its_server_ends(tools: ModuleType, chromium: Any) -> None:
    def expect(words: str) -> None:
        headline = "return document.querySelector('.gs-story')?.textContent ?? ''"
        tools.wait_for(repr(words), lambda: words in chromium.execute_script(headline))

    async def main() -> None:
        async with gs.launch(3, db={"shards": 1}) as cluster, LiveViewServer(cluster) as page:
            chromium.set_network_conditions(latency=2500, throughput=10**7)
            await asyncio.gather(asyncio.to_thread(chromium.get, page.url), cluster.nodes["n2"].kill())
            await asyncio.to_thread(expect, "n2 is down")

    asyncio.run(main())
    expect("Disconnected. Check that gostore up is running")
