"""The random fault generators inject the same faults for a seed as they did in the last release."""

import hashlib
import random

import pytest

import gostore as gs
from gostore.faults import Nemesis, draw
from gostore.faults.generators import ALTERNATING_KINDS, AlternatingFaults
from gostore.lab.adversary import Adversary, FaultModel


class Heartbeats:
    def __init__(self, me):
        self.me = me

    def on_start(self):
        self.me.timer("beat", 0.5)

    def on_timer(self, name):
        self.on_start()
        self.me.send(self.me.peers[0], "beat")

    def on_message(self, sender, message):
        pass


async def scheduled(cluster, rng):
    await Nemesis(cluster, draw(rng, list(cluster.nodes), 15, "busy")).run(15)


async def alternating(cluster, rng):
    await AlternatingFaults(cluster, ALTERNATING_KINDS, 1.5, rng).run(10)


async def stepwise(cluster, rng):
    allowed = FaultModel(
        loss=[0, 0.1], duplicate=[0.2], delay_s=[0, 0.01], outlier_delay_s=[3.0], max_down=2, max_partitioned=2
    )
    adversary = Adversary(cluster, rng, allowed)
    await adversary.start()
    for _ in range(12):
        await cluster.sleep(rng.random())
        await adversary.inject_fault()
    await adversary.heal()


RELEASED = {scheduled: "2cbaa1cc06d43f9f", alternating: "02b6fde42c28e925", stepwise: "cc108413f07c0d44"}
"""Digests of the fault events of seeds 1 to 8, computed with commit e26c4e0."""


@pytest.mark.parametrize("generator", RELEASED)
def test_a_recorded_seed_injects_the_same_faults_at_the_same_times(generator):
    faults = []
    for seed in range(1, 9):
        with gs.simulate(5, protocol=Heartbeats, seed=seed) as cluster:
            cluster.run(generator(cluster, random.Random(seed)))
            faults += [(round(event.time_s, 6), event.data) for event in cluster.events.of_kind("fault")]
            assert not cluster.faults.active
    assert len(faults) > 50
    assert hashlib.sha256(repr(faults).encode()).hexdigest()[:16] == RELEASED[generator]
