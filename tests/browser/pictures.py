"""Pictures of the live view, to be looked at: ``python tests/browser/pictures.py DIRECTORY [--only WORD]``.

A simulated cluster of each size feeds the page that ``gostore up`` serves, on the screen of a laptop at 150 %, on a
narrow one and on a projector, in both themes; then with a dead node, a partition, and the past.
"""

from __future__ import annotations

import argparse
import asyncio
import queue
import tempfile
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final, NamedTuple

import driver

import gostore as gs
from gostore.viz.live.web_page import LiveViewServer

SCREENS: Final = {"laptop150": (1280, 720, 1.5), "narrow": (900, 1000, 1.0), "hall": (1920, 1080, 1.0)}
"""Name -> CSS pixels, and device pixels for each of them."""


class Shot(NamedTuple):
    nodes: int
    screen: str
    theme: str = "light"
    scene: str = "idle"
    layout: str = "page"


SHOTS: Final = (
    *(Shot(nodes, "laptop150", theme) for nodes in (3, 5, 12, 20, 40) for theme in ("light", "dark")),
    *(Shot(nodes, "narrow") for nodes in (5, 40)),
    *(Shot(nodes, "laptop150", "light", "idle", "beside") for nodes in (5, 20)),
    *(Shot(5, "laptop150", "light", scene) for scene in ("kill", "partition", "rewind")),
    *(Shot(5, "hall", "light", scene, "lecture") for scene in ("kill", "partition", "rewind")),
    *(Shot(20, "hall", "dark", scene, "lecture") for scene in ("kill", "partition")),
)


@contextmanager
def served(nodes: int) -> Iterator[tuple[Any, str]]:
    """A simulated cluster with some load behind it, and the address of its page."""
    cluster = gs.simulate(nodes, seed=7)
    cluster.start_sync()
    cluster.wait_settled_sync()
    for number in range(12):
        cluster.fs.write_sync(f"/notes/{number}.md", b"x" * 40_000)
    said: queue.Queue[Any] = queue.Queue()

    async def main() -> None:
        stop = asyncio.Event()
        async with LiveViewServer(cluster) as page:
            said.put((page.url, asyncio.get_running_loop(), stop))
            await stop.wait()

    thread = threading.Thread(target=asyncio.run, args=(main(),))
    thread.start()
    url, loop, stop = said.get(timeout=500)
    try:
        yield cluster, url
    finally:
        loop.call_soon_threadsafe(stop.set)
        thread.join(60)
        cluster.stop_sync()


def _kill(cluster: Any) -> None:
    cluster.faults.kill_sync(list(cluster.nodes)[1])
    cluster.wait_state_sync(list(cluster.nodes)[1], "offline")


def _partition(cluster: Any) -> None:
    names = list(cluster.nodes)
    cluster.faults.partition_sync(names[: len(names) * 2 // 5])
    cluster.sleep_sync(3.0)


SCENES: Final[dict[str, Callable[[Any], None]]] = {
    "idle": lambda cluster: None, "kill": _kill, "partition": _partition, "rewind": _kill
}  # fmt: skip


def take(browser: Any, shot: Shot, directory: Path) -> Path:
    width, height, scale = SCREENS[shot.screen]
    browser.execute_cdp_cmd(
        "Emulation.setDeviceMetricsOverride",
        {"width": width, "height": height, "deviceScaleFactor": scale, "mobile": False},
    )
    browser.execute_cdp_cmd(
        "Emulation.setEmulatedMedia", {"features": [{"name": "prefers-color-scheme", "value": shot.theme}]}
    )
    with served(shot.nodes) as (cluster, url):
        browser.get(url)
        driver.wait_for("all nodes", lambda: len(browser.find_elements("css selector", ".gs-node")) == shot.nodes)
        SCENES[shot.scene](cluster)
        if shot.scene != "idle":
            driver.wait_for("the fault", lambda: browser.find_elements("css selector", ".gs-node:not([data-look=ok])"))
        if shot.layout != "page":
            browser.execute_script(f"document.querySelector('.gs-to-{shot.layout}').click()")
        if shot.scene == "rewind":
            browser.find_element("css selector", ".gs-range").send_keys(driver.Keys.PAGE_UP)
        path = directory / f"{'-'.join(str(part) for part in shot)}.png"
        browser.execute_async_script("setTimeout(arguments[0], 700)")  # what moves has arrived
        browser.save_screenshot(str(path))
        return path


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("directory", type=Path)
    parser.add_argument("--only", default="", help="pictures whose file name contains this")
    options = parser.parse_args()
    options.directory.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as base, driver.chromium(Path(base)) as browser:
        for shot in SHOTS:
            if options.only in "-".join(str(part) for part in shot):
                print(take(browser, shot, options.directory), flush=True)


if __name__ == "__main__":
    main()
