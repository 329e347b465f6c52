"""Compares what a view says about apps with their processes and with the store's leases, while they fail at random."""

import asyncio
import random
import re
from contextlib import closing

import networkx as nx
import pytest

import gostore as gs
from gostore.store.api.lease_records import LOCKS
from gostore.viz.status.app_words import NAMED_MAX
from tests.support.seeds import in_tiers

TTL_S = 4
FAULTS = ["kill", "pause", "isolate", "heal", "reboot", "reboot"]


@gs.service("contender")
class Contender:
    """Keeps a key alive, and leads from time to time. Its key and its place in the queue name its process."""

    def on_start(self):
        self.process = random.getrandbits(60)
        self.node.start(self.work, restart=True)
        self.node.start(self.announce, restart=True)

    async def announce(self):
        await self.node.db.create_container("alive")
        async with self.node.db.lease(TTL_S) as lease:
            await self.node.db.set("alive", f"p{self.process}", [self.node.name, self.process], lease=lease)
            await lease.wait_lost()

    async def work(self):
        while True:
            election = self.node.db.election("chair", ttl_s=TTL_S)
            await election.campaign([self.node.name, self.process])
            await asyncio.sleep(3)
            await election.resign()


def read_store(cluster):
    """Return the app and the process of each place in the election's queue, and of each key that is kept alive."""
    queue = [value for key, value in cluster.db.scan_sync(LOCKS) if key.startswith("election:chair/")]
    return queue, [value for _, value in cluster.db.scan_sync("alive")]


def strike(cluster, rng, cut_off):
    app = rng.choice(list(cluster.apps))
    state = cluster.state_of(app)
    fault = rng.choice({"killed": ["restart"], "paused": ["resume", "kill"]}.get(state, FAULTS))
    if fault == "heal":
        cluster.faults.heal_sync()
        cut_off.clear()
    elif fault == "reboot":
        cluster.faults.kill_sync(app)
        cluster.faults.restart_sync(app)
    else:
        getattr(cluster.faults, f"{fault}_sync")(app)
        cut_off.update([app] * (fault == "isolate"))


def check_row(row, queue, alive, is_ended):
    """Compare the words of an app's card with its entries in the store."""
    ended = "its ended process still "
    parts = row["holdings"].split("; ")
    places = [(is_ended(*entry), place == 0) for place, entry in enumerate(queue) if entry[0] == row["name"]]
    expected = {ended * is_old + ("leads chair" if leads else "is a candidate for chair") for is_old, leads in places}
    assert {part for part in parts if "chair" in part} == expected
    assert row["is_holder"] == ((False, True) in places)
    for is_old in (False, True):
        keys = {process for name, process in alive if name == row["name"] and is_ended(name, process) == is_old}
        words = " ".join(part for part in parts if part.startswith(ended) == is_old)
        named = set(map(int, re.findall(r"alive/p(\d+)", words)))
        assert named <= keys
        assert len(named) == min(len(keys), NAMED_MAX)


def check_graph(graph, queue, alive, is_ended, living):
    """Compare the edges of the apps' graph with the entries in the store."""

    def vertex(name, process):
        return f"ended process of {name}" if is_ended(name, process) else name

    assert nx.is_directed_acyclic_graph(graph), "one queue allows no deadlock"
    expected = {("election chair", vertex(*first)) for first in queue[:1]}
    expected |= {(name, "election chair") for name, process in queue[1:] if living.get(name) == process}
    assert {edge for edge in graph.edges if "election chair" in edge} == expected
    holders = {key: holder for lease, holder in graph.edges for key in graph.nodes[lease].get("keys", ())}
    assert holders == {f"alive/p{process}": vertex(name, process) for name, process in alive}


@pytest.mark.parametrize("seed", in_tiers({0, 1}, 20, 100))
def test_each_claim_about_an_app_is_true(seed):
    rng = random.Random(seed)
    cut_off, living, compared = set(), {}, 0

    def is_ended(name, process):
        """Return whether a later process has taken the place of this one."""
        return living.get(name, process) != process

    apps = {"app": gs.role(Contender, 3)}
    size = 3 if seed % 5 == 4 else 1
    with gs.simulate(size, seed=seed, apps=apps, db={"shards": size}) as cluster, closing(cluster.view()) as view:
        cluster.sleep_sync(1)
        for _ in range(8):
            strike(cluster, rng, cut_off)
            cluster.sleep_sync(rng.choice([0.3, 1, 5]))
            queue, alive = read_store(cluster)
            view.still()
            picture, graph = view.picture, cluster.graph("apps")
            if (queue, alive) != read_store(cluster):
                continue
            compared += 1
            living = {name: app.process for name, app in cluster.instances("contender").items()}
            check_graph(graph, queue, alive, is_ended, living)
            assert [row["name"] for row in picture["apps"]["rows"]] == list(cluster.apps)
            for row in picture["apps"]["rows"]:
                name, state = row["name"], cluster.state_of(row["name"])
                assert row["state"] == ("cut off" if state == "running" and name in cut_off else state)
                assert graph.nodes[name]["state"] == row["state"]
                assert (name in picture["story"]["head"]) == (row["state"] != "running")
                assert ("restart" in row["can"]) == (name not in living)
                check_row(row, queue, alive, is_ended)
    assert compared >= 4
