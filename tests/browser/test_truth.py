"""The live view of real processes, driven by random clicks: what it says agrees with itself, and with the processes.

The processes are asked themselves: whether they run is known to the operating system, and whether a message reaches a
node to the node. The view's own model is not used.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import queue
import random
import threading
from collections.abc import Iterator
from functools import partial
from types import ModuleType
from typing import Any

import psutil
import pytest

import gostore as gs
from gostore.common.errors import GoStoreError
from gostore.viz.live.web_page import LiveViewServer
from tests.support.truth import READ, contradictions, seconds

ACTIONS = int(os.environ.get("TRUTH_ACTIONS", "200"))
SEED = int(os.environ.get("TRUTH_SEED", "1"))
LATE_S = 1.5
"""A rewind this close to an action may show the moment before or after it."""


@contextlib.contextmanager
def paged(cluster: Any) -> Iterator[str]:
    """The address of the cluster's page, served from a loop of its own."""
    said: queue.Queue[Any] = queue.Queue()

    async def serve() -> None:
        stop = asyncio.Event()
        async with LiveViewServer(cluster) as page:
            said.put((page.url, asyncio.get_running_loop(), stop))
            await stop.wait()

    thread = threading.Thread(target=asyncio.run, args=(serve(),))
    thread.start()
    url, loop, stop = said.get(timeout=300)
    try:
        yield url
    finally:
        loop.call_soon_threadsafe(stop.set)
        thread.join(60)


class Truth:
    """What is so, without the view: processes by their numbers, and the network by what was done to it."""

    def __init__(self, cluster: Any) -> None:
        self.cluster = cluster
        self.cut: set[str] = set()
        self.log: list[tuple[float, dict[str, str]]] = []

    def states(self) -> dict[str, str]:
        """``down``, ``cut off`` or ``online`` for each node."""
        found = {}
        for name, node in self.cluster.nodes.items():
            runs = False
            with contextlib.suppress(psutil.Error):
                runs = node.pid is not None and psutil.Process(node.pid).status() != psutil.STATUS_ZOMBIE
            found[name] = "down" if not runs else "cut off" if name in self.cut else "online"
        return found

    def runs(self, name: str, expected: bool) -> bool:
        """Whether a node's process exists, or has ended, as expected."""
        return (self.states()[name] != "down") == expected

    def confirmed(self, names: list[str]) -> bool:
        """Whether these nodes say of themselves that they are online."""
        with contextlib.suppress(GoStoreError):  # one that was just restarted forgets a question
            return all(self.cluster.nodes[name].status_sync()["state"] == "online" for name in names)
        return False


@pytest.mark.slow
@pytest.mark.processes
@pytest.mark.timeout(1700)
def test_whatever_is_clicked_the_screen_tells_one_truth(tools: ModuleType, chromium: Any) -> None:
    rng, wrong = random.Random(SEED), []
    with gs.launch(5) as cluster:
        cluster.wait_settled_sync()
        for number in range(20):
            cluster.fs.write_sync(f"/data/{number}", os.urandom(20_000))
        truth = Truth(cluster)
        with paged(cluster) as url:
            chromium.get(url)
            tools.wait_for("all nodes", lambda: len(chromium.find_elements("css selector", ".gs-node")) == 5)

            def read() -> dict[str, Any]:
                seen: dict[str, Any] = chromium.execute_script(READ)
                wrong.extend(f"after {done}: {one}" for one in contradictions(seen))
                return seen

            def click(selector: str) -> None:
                script = (
                    "document.querySelector(arguments[0]).dispatchEvent(new MouseEvent('click', { bubbles: true }))"
                )
                chromium.execute_script(script, selector)

            def shown() -> dict[str, str]:
                return {name: state for name, state, _ in read()["nodes"]}

            def agrees() -> bool:
                return shown() == truth.states()

            done = "the start"
            tools.wait_for("the view to show the processes", agrees)
            truth.log.append((0.0, truth.states()))
            click(".gs-ask-why")
            for number in range(ACTIONS):
                states = truth.states()
                down = [name for name, state in states.items() if state == "down"]
                up = [name for name, state in states.items() if state == "online"]
                choices = ["select", "rewind"]
                choices += ["kill", "cut"] if len(up) > 3 else []
                choices += ["restart"] * bool(down) * 2 + ["heal"] * bool(truth.cut) * 2
                what = rng.choice(choices)
                node = rng.choice(down if what == "restart" else up)
                done = f"action {number}, {what} {node}"
                click(f"[data-row={('database', 'members', 'files')[number % 3]}]")
                assert read()["leads"], "each row has a group"
                if what == "rewind":
                    rewind(chromium, tools, truth, rng, read, wrong, done)
                    continue
                if chromium.execute_script("return document.querySelector('.gs-selected')?.dataset.node") != node:
                    click(f"[data-node={node}]")
                read()
                if what == "select":
                    click(".gs-ask-why")
                    read()
                    continue
                began_s = now(cluster)
                if what == "cut":
                    truth.cut.add(node)
                elif what == "heal":
                    truth.cut.clear()
                click(f"[data-act={what}]")
                # Until then, screen and processes agree on what was before.
                tools.wait_for(f"the effect of {done}", partial(truth.runs, node, what != "kill"), 120)
                tools.wait_for(f"the processes to be on the screen after {done}", agrees, 120)
                online = [name for name, state in truth.states().items() if state == "online"]
                tools.wait_for(f"{online} to say the same after {done}", lambda: truth.confirmed(online), 60)  # noqa: B023
                print(done, len(wrong), wrong[-1:], flush=True)
                truth.log += [(began_s, {}), (now(cluster), truth.states())]
    assert not wrong, f"{len(wrong)} contradictions, the first: " + "\n".join(wrong[:20])


def now(cluster: Any) -> float:
    return float(cluster.clock_reading()[0])


def rewind(
    chromium: Any, tools: ModuleType, truth: Truth, rng: random.Random, read: Any, wrong: list[str], done: str
) -> None:
    """Go back to some moment, and compare it with what the processes did then."""
    script = """
      const bar = document.querySelector(".gs-range");
      bar.value = arguments[0];
      bar.dispatchEvent(new Event("input", { bubbles: true }));
    """
    for _ in range(2):
        chromium.execute_script(script, rng.randrange(1000))
        seen = read()
        at_s = seconds(seen["clock"])
        before = [entry for entry in truth.log if entry[0] <= at_s]
        after = [entry[0] for entry in truth.log if entry[0] > at_s]
        if before and before[-1][1] and at_s - before[-1][0] > LATE_S and (not after or after[0] - at_s > LATE_S):
            shown = {name: state for name, state, _ in seen["nodes"]}
            if shown != before[-1][1]:
                wrong.append(f"{done}: at {seen['clock']} the nodes were {before[-1][1]}, and are shown as {shown}")
    chromium.execute_script("document.querySelector('.gs-now').click()")
    tools.wait_for("the present", lambda: read()["clock"] == "now")
