"""Apps in JupyterLab at 1366 x 768, which a lecturer kills, pauses and restarts with the mouse."""

import pytest

from tests.browser.controls import save_screenshot
from tests.browser.test_board_in_use import BOARD, lecturer  # noqa: F401

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]

START = """import asyncio
import gostore as gs

@gs.service("worker")
class Worker:
    turns = 0

    def on_start(self):
        self.node.start(self.work, restart=True)

    async def work(self):
        async with self.node.db.lock("printer", ttl_s=5):
            while True:
                self.turns += 1
                await asyncio.sleep(1)

cluster = await gs.launch(3, apps={"worker": gs.role(Worker, 5)}, db={"shards": 2})
first_pid = cluster.nodes["worker1"].pid"""
CHECK = """assert cluster.nodes["worker1"].state == "running" and cluster.nodes["worker1"].pid != first_pid
assert cluster.nodes["worker2"].state == "paused"
await cluster.stop()"""
IS_IN_SIGHT = """
const card = document.querySelector(`[data-app=${arguments[0]}]`);
const [own, strip] = [card, card.parentElement].map((element) => element.getBoundingClientRect());
return own.top >= strip.top && own.bottom <= strip.bottom;
"""


def test_the_board_kills_and_restarts_an_app(lecturer):  # noqa: F811
    user = lecturer(START, BOARD, CHECK)
    user.expect(".gs-sketch", "holds the lock printer")
    for app, button, state in (("worker2", "pause", "paused"), ("worker1", "kill", "killed")):
        user.select(app)
        user.click(f"[data-act={button}]")
        user.expect(".gs-actions .gs-target", f"{app}: {state}")
    user.expect(".gs-story", "all healthy")
    user.show()
    save_screenshot(user.driver, "apps_on_the_board")
    user.click("[data-act=restart]")
    user.expect(".gs-actions .gs-target", "worker1: running")
    user.run(2)


def test_the_default_view_kills_and_restarts_an_app(lecturer):  # noqa: F811
    user = lecturer(START, "cluster.view()", CHECK)
    user.expect(".gs-apps", "holds the lock printer")
    for app, button, state in (("worker2", "pause", "paused"), ("worker1", "kill", "killed")):
        user.click(f"[data-app={app}] [data-app-act={button}]")
        user.expect(f"[data-app={app}] .gs-app-state", state)
    user.show()
    save_screenshot(user.driver, "apps_in_the_view")
    user.click(".gs-to-lecture")
    user.expect(".gs-to-lecture", "Back")
    save_screenshot(user.driver, "apps_in_a_lecture")
    user.click(".gs-to-lecture")
    user.click(".gs-to-beside")
    user.expect(".gs-to-beside", "Undock")
    user.wait("the killed app in sight", lambda: user.driver.execute_script(IS_IN_SIGHT, "worker1"))
    user.expect(".gs-app-more", "+ 4 more apps")
    user.expect(".gs-story b", "worker1 was killed")
    save_screenshot(user.driver, "apps_in_the_dock")
    user.click("[data-app=worker1] [data-app-act=restart]")
    user.expect("[data-app=worker1] .gs-app-state", "running")
    user.run(2)
