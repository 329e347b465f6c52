"""The adversary that the labs share."""

from __future__ import annotations

from typing import Any

import pytest

from gostore.lab.adversary import CLOCKS_S, Adversary, FaultModel, crash_after_vote
from gostore.lab.checks import Draws
from gostore.lab.class_under_test import ProtocolSubject
from gostore.lab.submissions import extract_class_source

BEATS = """
class Beats:
    def __init__(self, me):
        self.me = me
        self.began = me.now()

    def on_start(self):
        self.me.timer("beat", 0.1)

    def on_timer(self, name):
        self.on_start()
        self.me.save(self.me.now())
        for peer in self.me.peers:
            self.me.send(peer, "beat")

    def on_request(self, request):
        return self.began
"""
ALL = FaultModel(loss=[0.1], duplicate=[0.2], delay_s=[0.01], outlier_delay_s=[3.0], max_down=2, max_partitioned=2)


@pytest.mark.slow
def test_a_seed_determines_the_trouble_and_nothing_is_left_of_it() -> None:
    subject = ProtocolSubject(extract_class_source(BEATS, "Beats"))
    subject.hashed = True

    def run(number: int) -> tuple[str, list[str], dict[str, float]]:
        rng = Draws(number)
        with subject.simulate(5, rng, clocks_differ=True) as cluster:

            async def play() -> dict[str, float]:
                began: dict[str, Any] = {node: await cluster.ask(node, "began") for node in cluster.nodes}
                adversary = Adversary(cluster, rng, ALL)
                await adversary.start()
                for _ in range(12):
                    await cluster.sleep(rng.random())
                    await adversary.inject_fault()
                    assert len(adversary.dead) <= ALL.max_down
                await adversary.heal()
                assert not cluster.faults.active
                assert all(cluster.process_state(node).alive for node in cluster.nodes)
                return began

            began = cluster.run(play())
            faults = [event.data["fault"] for event in cluster.events.of_kind("fault")]
            return cluster.sim.trace.sha256, faults, began

    try:
        first, again, other = run(1), run(1), run(2)
    finally:
        subject.close()
    assert first == again
    assert first[0] != other[0]
    assert {"loss", "duplicate", "power_cut", "restart", "partition"} <= set(first[1])
    assert 1.0 < max(first[2].values()) - min(first[2].values()) <= CLOCKS_S


def test_a_voter_crashes_after_its_message_to_the_candidate() -> None:
    """No built-in lab uses this schedule any more, but a teacher's lab may."""
    subject = ProtocolSubject(extract_class_source(BEATS, "Beats"), trusted=True)
    with subject.simulate(5, 1) as cluster:
        assert cluster.run(crash_after_vote(cluster, "n1", 1)) == ["n2", "n3", "n4", "n5", "n1"]
        starts = [len(cluster.events.of_kind("node_started", node=node)) for node in cluster.nodes]
    assert starts == [1, 2, 2, 3, 1]
