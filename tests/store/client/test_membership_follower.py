"""Every client learns of joins and removals from the cluster itself, whether it is busy, idle or paused."""

from __future__ import annotations

import asyncio

import pytest

import gostore as gs
from gostore.store.admin import known_clients
from gostore.store.admin.known_clients import KnownClients
from gostore.store.client.membership_follower import MembershipFollower
from gostore.store.comm.call_constants import FOLLOW_S

SMALL = {"seed": 1, "db": {"shards": 2}}


@gs.service("front")
class Front:
    @gs.remote
    async def order(self, name):
        await self.node.db.set("orders", name, "open")

    @gs.remote
    async def ask(self, other, service):
        return await self.node.call(other, "name", service=service)

    @gs.remote
    async def name(self):
        return self.node.name


@gs.service("back")
class Back(Front):
    pass


def test_the_launching_client_has_only_the_clusters_word_for_a_join(monkeypatch):
    async def look_nowhere(follower):
        pass

    with gs.simulate(1, **SMALL) as cluster:
        members = cluster._connected().members
        with monkeypatch.context() as patch:
            patch.setattr(MembershipFollower, "_look", look_nowhere)
            cluster.add_node_sync()
            assert list(members) == ["n1"]
            assert cluster.call_sync("n2", "admin", "ping")["name"] == "n2"
        cluster.sleep_sync(FOLLOW_S + 0.1)
        assert list(members) == ["n1", "n2"]
        cluster.add_node_sync()
        cluster.sleep_sync(0.2)  # The nodes announce it, so the client does not wait for its next ping.
        assert list(members) == ["n1", "n2", "n3"]


def test_a_watch_follows_a_leader_that_its_client_does_not_know_yet(monkeypatch):
    async def scenario():
        await cluster.db.create_container("jobs")
        async with cluster.db.watch("jobs", prefix="", timeout_s=5) as watch:
            for _ in range(3):
                await cluster.add_node()
            await cluster.wait_settled()
            assert {shard["primary"] for shard in await cluster.db.shards()} != {"n1"}
            await cluster.db.set_many("jobs", dict.fromkeys("abcdefgh", 1))
            assert sorted([(await anext(watch)).key for _ in range(8)]) == list("abcdefgh")

    monkeypatch.setattr(MembershipFollower, "_look", lambda follower: asyncio.sleep(0))
    with gs.simulate(1, seed=1, db={"shards": 4}) as cluster:
        cluster.run(scenario())


@pytest.mark.parametrize("absence", ["idle", "idle among nodes that announce nothing", "paused", "cut off"])
def test_an_app_reaches_the_store_after_all_nodes_were_replaced(absence, monkeypatch):
    async def scenario():
        await cluster.db.create_container("orders")
        await cluster.sleep(1)
        if absence == "paused":
            await cluster.faults.pause("front")
        elif absence == "cut off":
            await cluster.faults.isolate("front")
        for old in ("n1", "n2"):
            await cluster.add_node(f"new{old}")
            await cluster.sleep(FOLLOW_S)
            await cluster.remove_node(old)
        await cluster.sleep(20)
        await cluster.faults.heal()
        if cluster.process_state("front") == "paused":
            await cluster.faults.resume("front")
        await cluster.call("front", "front", "order", "tea", timeout_s=30)
        assert await cluster.db.get("orders", "tea") == "open"

    if "nothing" in absence:
        monkeypatch.setattr(KnownClients, "on_view", lambda *_: None)
    with gs.simulate(2, apps={"front": Front}, **SMALL) as cluster:
        cluster.run(scenario())


def test_apps_and_later_nodes_call_each_other_also_after_a_restart_of_all_nodes():
    async def call_each_other():
        assert await cluster.call("n2", "back", "ask", "front", "front") == "front"
        assert await cluster.call("front", "front", "ask", "n2", "back") == "n2"

    with gs.simulate(1, services=[Back], apps={"front": Front}, **SMALL) as cluster:
        cluster.add_node_sync()
        cluster.run(call_each_other())
        cluster.faults.kill_sync(["n1", "n2"])
        cluster.faults.restart_sync(["n1", "n2"])
        cluster.wait_settled_sync()
        cluster.sleep_sync(2 * FOLLOW_S)
        cluster.run(call_each_other())


def test_the_nodes_forget_a_stopped_app_at_once_and_a_dead_one_although_they_pass_it_on(monkeypatch):
    def known():
        return [sorted(node.admin.clients.apps) for node in cluster.running().values()]

    monkeypatch.setattr(known_clients, "INTRODUCTION_S_MAX", 10.0)
    with gs.simulate(3, apps={"front": gs.role(Front, 3)}, **SMALL) as cluster:
        cluster.sleep_sync(1)
        cluster.faults.stop_sync("front1")
        cluster.faults.kill_sync("front2")
        cluster.sleep_sync(1)
        assert known() == [["front2", "front3"]] * 3
        for name in ("n1", "n2", "n3", "n1"):
            cluster.faults.restart_sync(name)
            cluster.sleep_sync(4)
        assert known() == [["front3"]] * 3


def test_an_idle_client_or_app_costs_less_than_a_request_per_second():
    def requests():
        return sum(node.endpoint.statistics().get("requests_admin", 0) for node in cluster.running().values())

    with gs.simulate(3, services=[Back], apps={"front": Front}, **SMALL) as cluster:
        cluster.wait_settled_sync()
        cluster.sleep_sync(5)
        before = requests()
        cluster.sleep_sync(20)
        assert 0 < requests() - before <= 2 * (20 / FOLLOW_S + 1)


@pytest.mark.parametrize("ending", ["remove", "kill"])
def test_a_call_leaves_the_only_known_node_once_the_directory_has_led_to_others(ending):
    async def order(db):
        await asyncio.sleep(2)
        await db.set("orders", "tea", "open")

    with gs.simulate(1, **SMALL) as cluster:
        cluster.db.create_container_sync("orders")
        client = cluster.run_connected("shop", order)
        cluster.sleep_sync(1)
        cluster.sim.pause("shop")
        cluster.add_node_sync()
        cluster.add_node_sync()
        cluster.wait_settled_sync()
        (cluster.remove_node_sync if ending == "remove" else cluster.faults.kill_sync)("n1")
        cluster.sleep_sync(10)
        cluster.sim.resume("shop")
        cluster.sleep_sync(10)
        client.result()
        assert cluster.db.get_sync("orders", "tea") == "open"


@pytest.mark.slow
@pytest.mark.processes
def test_a_client_that_has_missed_the_replacement_of_all_nodes_reads_the_directory_again():
    async def scenario():
        async with gs.launch(1, db={"shards": 1}) as cluster, gs.connect(cluster) as client:
            await client.db.create_container("orders")
            client._connected().follower._look = lambda: asyncio.sleep(0)
            await cluster.add_node()
            await cluster.remove_node("n1")
            assert list(client._connected().members) == ["n1"]
            del client._connected().follower._look
            await client.db.set("orders", "tea", "open")
            assert list(client._connected().members) == ["n2"]

    asyncio.run(scenario())
