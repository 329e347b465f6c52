"""``python -m tests.browser.frame_rate`` plays push-sum on a 6-regular graph, and prints the live view's rates.

A *frame* is one that the browser paints. An *update* is a new state of all nodes; messages move in between. On a busy
machine, only the CPU times are meaningful.
"""

from __future__ import annotations

import os
import tempfile
import time
from contextlib import closing
from pathlib import Path

import networkx as nx

import gostore as gs
from tests.browser import driver as tools
from tests.browser.served_view import ServedView
from tests.support.view_gallery import PushSum

SECONDS = 8
COUNT_FRAMES = "window.painted = 0; (function count() { painted++; requestAnimationFrame(count); })()"


def measure(driver, folder: Path, nodes: int) -> str:
    graph, times = nx.random_regular_graph(6, nodes, seed=1), set()
    with gs.simulate(PushSum, graph) as cluster, closing(cluster.view(color="estimate")) as view:
        page = ServedView(tools, driver, view, folder)
        view.observe(lambda change: times.add(change["new"]["time_s"]), "picture")
        driver.execute_script(COUNT_FRAMES)
        started_s, cpu_s = time.monotonic(), time.process_time()
        view.play()
        page.wait("the end of the measurement", lambda: time.monotonic() > started_s + SECONDS)
        frames, seconds = driver.execute_script("return painted"), time.monotonic() - started_s
        return (
            f"{nodes} nodes: {frames / seconds:.0f} frames/s, {len(times) / seconds:.1f} updates/s, "
            f"{1000 * (time.process_time() - cpu_s) / len(times):.0f} ms of kernel CPU each, "
            f"load {os.getloadavg()[0]:.1f}"
        )


if __name__ == "__main__":
    with (
        tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as profile,
        tools.chromium(Path(profile), logs=False) as chromium,
    ):
        for count in (100, 1000):
            print(measure(chromium, Path(profile), count))
