"""A graceful stop gives an app's tasks a bounded time to clean up, during which they can use the store."""

import asyncio
from contextlib import suppress

import pytest

import gostore as gs
from gostore.store.app_node import CLEAN_UP_S
from tests.support.apps import wait_for

SMALL = {"db": {"shards": 1}}
REAL = pytest.param(gs.launch, id="real", marks=[pytest.mark.processes, pytest.mark.slow])
both = pytest.mark.parametrize("start", [pytest.param(gs.simulate, id="simulated"), REAL])
WAYS = ["bare", "call", "group", "on_start", "restarted", "started", "survivor"]


@gs.service("keeper")
class Keeper:
    """Holds one lock in each kind of task, for far longer than any test waits."""

    async def on_start(self):
        self.node.start(self.hold("started"))
        self.node.start(self.hold_and_fail, restart=True)
        self.node.start(self.hold_in_group())
        self.task = asyncio.create_task(self.hold("bare"))
        self.node.start(self.hold_after_cancellation())

    async def hold_after_cancellation(self):
        asyncio.current_task().cancel()
        with suppress(asyncio.CancelledError):
            await asyncio.sleep(0)
        await self.hold("survivor")

    async def hold_and_fail(self):
        try:
            await self.hold("restarted")
        finally:
            raise gs.Unavailable("this must not restart the task")

    async def hold_in_group(self):
        async with asyncio.TaskGroup() as group:
            group.create_task(self.hold("group"))

    @gs.remote
    async def hold(self, name):
        async with self.node.db.lock(name, ttl_s=600):
            await self.node.db.set("log", name, "held")
            try:
                await asyncio.Event().wait()
            finally:
                await self.node.db.set("log", name, "cleaned up")


@gs.service("starter")
class Starter(Keeper):
    async def on_start(self):
        await self.hold("on_start")


async def read_log(cluster):
    return dict(await cluster.db.scan("log"))


@both
@pytest.mark.parametrize("ending", ["stop", "remove", "kill"])
def test_only_a_graceful_stop_releases_the_locks_of_all_tasks(start, ending):
    async def scenario():
        await cluster.db.create_container("log")
        apps = [(await cluster.add_node(role=role)).name for role in ("keeper", "starter")]
        call = asyncio.ensure_future(cluster.call(apps[0], "keeper", "hold", "call"))
        await wait_for(cluster, read_log, dict.fromkeys(WAYS, "held"))
        for app in apps:
            await {"stop": cluster.faults.stop, "remove": cluster.remove_node, "kill": cluster.faults.kill}[ending](app)
        with pytest.raises(gs.GoStoreError):
            await call
        assert await read_log(cluster) == dict.fromkeys(WAYS, "held" if ending == "kill" else "cleaned up")
        for name in WAYS:
            assert await is_free(name) == (ending != "kill"), name
        assert not cluster.node_failures()

    async def is_free(name):
        try:
            await cluster.db.lock(name).acquire(timeout_s=0)
        except gs.Timeout:
            return False
        return True

    with start(1, apps={"keeper": gs.role(Keeper, 0), "starter": gs.role(Starter, 0)}, **SMALL) as cluster:
        cluster.run(scenario())


@gs.service("last")
class Last:
    def on_start(self):
        self.node.start(self.work())

    async def work(self):
        try:
            await asyncio.Event().wait()
        finally:
            print("the store has", len(await self.node.db.containers()) > 0)


@both
def test_the_end_of_a_cluster_stops_its_apps_gracefully_before_the_store(start):
    with start(1, apps={"last": Last}, **SMALL) as cluster:
        cluster.db.create_container_sync("log")
    assert [event.data["text"] for event in cluster.events.of_kind("note")] == ["the store has True"]


@gs.service("stubborn")
class Stubborn(Last):
    async def work(self):
        try:
            await asyncio.Event().wait()
        finally:
            await asyncio.Event().wait()

    @gs.remote
    async def serve(self):
        pass


def test_a_cleanup_that_never_ends_is_cut_short_and_no_call_begins_meanwhile():
    async def scenario():
        stop = asyncio.ensure_future(cluster.faults.stop("stubborn"))
        await asyncio.sleep(CLEAN_UP_S / 2)
        with pytest.raises(gs.Unavailable, match="is stopping"):
            await cluster.call("stubborn", "stubborn", "serve")
        await asyncio.wait_for(stop, CLEAN_UP_S)
        assert "is cut short" in cluster.events.of_kind("note")[-1].data["text"]

    with gs.simulate(1, apps={"stubborn": Stubborn}, **SMALL) as cluster:
        cluster.run(scenario())
