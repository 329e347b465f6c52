"""What a live view costs: processor time of the browser, and of the kernel with its nodes, as parts of one core.

``python tests/browser/cost.py [--nodes 5] [--seconds 20] [--json]`` starts a JupyterLab with an idle cluster and its
view, looks at it with headless Chromium without a GPU, and measures what each group of processes uses: the view in
sight, paused, scrolled out of sight, and the cluster without a view. On a busy machine the figures of one run differ by
a fifth; take the least of several. With ``--load``, the kernel writes keys and files at a fixed rate meanwhile.
"""

from __future__ import annotations

import argparse
import asyncio
import contextlib
import json
import os
import queue
import tempfile
import threading
import time
from collections.abc import Iterable
from pathlib import Path
from typing import Any, Final

import driver
import psutil

import gostore as gs
from gostore.viz.live.web_page import LiveViewServer

SETTLE_S: Final = 6.0
"""The election and the first repair are over, and the page has its fonts."""

LOAD: Final = """
import asyncio, itertools, time
async def write():
    begun_s = time.monotonic()
    for number in itertools.count():
        await asyncio.sleep(begun_s + number / 10 - time.monotonic())
        writes = [cluster.db.set("table", f"{number % 50} {key}", number) for key in range(5)]
        await asyncio.gather(*writes, cluster.fs.write(f"/files/{number}", f"{number:9}" * 1000))
await cluster.db.create_container("table")
writer = asyncio.create_task(write())
"""
"""Writes 50 keys and 10 files per second, with calls that every release has."""

OLDEST_PICTURE: Final = """
const done = arguments[0];
let sent_s, oldest_s = 0;
jupyterapp.shell.currentWidget.sessionContext.session.kernel.iopubMessage.connect((_, { content }) => {
  if (sent_s) oldest_s = Math.max(oldest_s, Date.now() / 1000 - sent_s);
  sent_s = Number(JSON.stringify(content).match(/"sent_s":([0-9.]+)/)?.[1] ?? sent_s);
});
setTimeout(() => done(oldest_s), 5000);
"""
"""Returns the greatest age, within five seconds, of the newest update that the page has received."""


def used_s(processes: Iterable[psutil.Process]) -> float:
    """Processor seconds of these processes so far; one that has ended counts nothing."""
    total = 0.0
    for process in processes:
        with contextlib.suppress(psutil.Error):
            times = process.cpu_times()
            total += times.user + times.system
    return total


def family(pid: int) -> list[psutil.Process]:
    process = psutil.Process(pid)
    return [process, *process.children(recursive=True)]


class Meter:
    """Percent of a core per group of processes, over ``seconds``."""

    def __init__(self, groups: dict[str, list[psutil.Process]], seconds: float) -> None:
        self.groups, self.seconds = groups, seconds

    def __call__(self) -> dict[str, float]:
        before, began = {name: used_s(group) for name, group in self.groups.items()}, time.monotonic()
        time.sleep(self.seconds)
        took = time.monotonic() - began
        return {name: round(100 * (used_s(group) - before[name]) / took, 1) for name, group in self.groups.items()}


def measure(
    nodes: int, seconds: float, picture: Path | None = None, *, only_in_sight: bool = False, load: bool = False
) -> dict[str, dict[str, float]]:
    """``{situation: {group: percent of a core}}`` of a cluster that is idle, or has a ``load``."""
    if reason := driver.missing():
        raise SystemExit(reason)
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as base:
        lab = driver.Lab(Path(base))
        try:
            launch = f"import gostore as gs\ncluster = await gs.launch({nodes})\nawait cluster.wait_settled()"
            launch += LOAD if load else ""
            lab.write("cost.ipynb", [launch, "view = cluster.view()\nview", *["print(1)\n" * 40] * 4])
            with driver.chromium(Path(base) / "profile", logs=False) as browser:
                page = driver.Page(browser, lab, "cost.ipynb")
                page.run_to_end(0, 300)
                kernel = lab.processes_of(lab.kernel_of("cost.ipynb"))
                groups = {
                    "browser": family(browser.service.process.pid)[1:],
                    "server": [psutil.Process(lab.process.pid)],
                    "kernel": kernel[:1],
                    "nodes": kernel[1:],
                }
                meter = Meter(groups, seconds)
                found = {}
                if not only_in_sight:
                    time.sleep(SETTLE_S)
                    found["no view"] = meter()
                page.run_to_end(1, 300)
                view = driver.wait_for("the view", lambda: page.find(".gs-view"))[0]
                page.script("arguments[0].scrollIntoView({block: 'start'})", view)
                time.sleep(SETTLE_S)
                groups["browser"] = family(browser.service.process.pid)[1:]
                found["in sight"] = meter()
                if picture is not None:
                    browser.save_screenshot(str(picture))
                if load:
                    print(f"oldest picture: {browser.execute_async_script(OLDEST_PICTURE):.2f} s")
                if only_in_sight:
                    return found
                page.find(".gs-more")[0].click()
                pause = page.find(".gs-pause")[0]
                pause.click()
                time.sleep(2)
                found["paused"] = meter()
                pause.click()
                page.script("arguments[0].scrollIntoView({block: 'end'})", page.cells()[-1])
                time.sleep(2)
                found["out of sight"] = meter()
                return found
        finally:
            lab.stop()


def measure_page(nodes: int, seconds: float) -> dict[str, dict[str, float]]:
    """The same for the page of ``gostore up``, without JupyterLab; this process is the kernel."""
    cluster = gs.launch(nodes)
    address: queue.Queue[Any] = queue.Queue()

    async def serve() -> None:
        stop = asyncio.Event()
        async with LiveViewServer(cluster) as page:
            address.put((page.url, asyncio.get_running_loop(), stop))
            await stop.wait()

    with cluster, tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as base:
        cluster.wait_settled_sync()
        thread = threading.Thread(target=asyncio.run, args=(serve(),))
        thread.start()
        url, loop, stop = address.get(timeout=500)
        try:
            with driver.chromium(Path(base), logs=False) as browser:
                browser.get(url)
                driver.wait_for("all nodes", lambda: len(browser.find_elements("css selector", ".gs-node")) == nodes)
                time.sleep(SETTLE_S)
                groups = {
                    "browser": family(browser.service.process.pid)[1:],
                    "kernel": [psutil.Process()],
                    "nodes": [psutil.Process(pid) for pid in cluster.pids()],
                }
                meter = Meter(groups, seconds)
                found = {"in sight": meter()}
                browser.find_element("css selector", ".gs-more").click()
                browser.find_element("css selector", ".gs-pause").click()
                time.sleep(2)
                return found | {"paused": meter()}
        finally:
            loop.call_soon_threadsafe(stop.set)
            thread.join(60)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--nodes", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=20.0)
    parser.add_argument("--json", action="store_true")
    parser.add_argument("--page", action="store_true", help="the page of `gostore up` instead of a notebook")
    parser.add_argument("--in-sight", action="store_true", help="in a notebook, measure only the visible view")
    parser.add_argument("--load", action="store_true", help="in a notebook, write 50 keys and 10 files per second")
    parser.add_argument("--picture", type=Path, help="save a screenshot of the view in sight")
    options = parser.parse_args()
    if options.page:
        found = measure_page(options.nodes, options.seconds)
    else:
        found = measure(
            options.nodes, options.seconds, options.picture, only_in_sight=options.in_sight, load=options.load
        )
    load = os.getloadavg()[0]
    if options.json:
        result: dict[str, Any] = {"nodes": options.nodes, "load": round(load, 1), "percent_of_a_core": found}
        print(json.dumps(result))
        return
    print(f"{options.nodes} nodes; percent of a core (load of the machine: {load:.1f})")
    for situation, groups in found.items():
        both = groups["kernel"] + groups["nodes"]
        print(f"  {situation:13}", *(f"{k} {v:5.1f}" for k, v in groups.items()), f"kernel + nodes {both:5.1f}")


if __name__ == "__main__":
    main()
