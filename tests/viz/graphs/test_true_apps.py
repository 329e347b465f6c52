"""Compares what a view says about apps with their processes and with the store's leases, while they fail at random."""

import asyncio
import random
from contextlib import closing

import networkx as nx
import pytest

import gostore as gs
from gostore.store.api.lease_records import LOCKS
from tests.support.seeds import in_tiers

TTL_S = 4
FAULTS = ["kill", "pause", "isolate", "heal", "reboot", "reboot"]


@gs.service("contender")
class Contender:
    """Leads for a while, again and again. Its place in the store's queue names its process."""

    def on_start(self):
        self.process = random.getrandbits(60)
        self.node.start(self.work, restart=True)

    async def work(self):
        while True:
            election = self.node.db.election("chair", ttl_s=TTL_S)
            await election.campaign([self.node.name, self.process])
            await asyncio.sleep(3)
            await election.resign()


def read_queue(cluster):
    return [value for key, value in cluster.db.scan_sync(LOCKS) if key.startswith("election:chair/")]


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


@pytest.mark.parametrize("seed", in_tiers({0, 1}, 20, 100))
def test_each_claim_about_an_app_is_true(seed):
    rng = random.Random(seed)
    cut_off, compared = set(), 0
    apps = {"app": gs.role(Contender, 3)}
    with gs.simulate(1, seed=seed, apps=apps, db={"shards": 1}) as cluster, closing(cluster.view()) as view:
        cluster.sleep_sync(1)
        for _ in range(8):
            strike(cluster, rng, cut_off)
            cluster.sleep_sync(rng.choice([0.3, 1, 5]))
            queue = read_queue(cluster)
            view.still()
            picture = view.picture
            assert nx.is_directed_acyclic_graph(cluster.graph("apps")), "one queue allows no deadlock"
            if queue != read_queue(cluster):
                continue
            compared += 1
            processes = {name: app.process for name, app in cluster.instances("contender").items()}
            for row in picture["apps"]["rows"]:
                name, state = row["name"], cluster.state_of(row["name"])
                assert row["state"] == ("cut off" if state == "running" and name in cut_off else state)
                assert (name in picture["story"]["head"]) == (row["state"] != "running")
                expected = {
                    "its ended process still " * (processes.get(name, process) != process)
                    + ("is a candidate for chair" if place else "leads chair")
                    for place, (owner, process) in enumerate(queue)
                    if owner == name
                }
                assert {part for part in row["holdings"].split("; ") if "chair" in part} == expected
    assert compared >= 4
