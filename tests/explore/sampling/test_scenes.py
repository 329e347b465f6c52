"""The scenes for Byzantine nodes cut the links that they describe."""

from collections import Counter
from random import Random

import pytest

import gostore as gs
from gostore.explore.model.fixed_random import SAMPLING
from gostore.explore.model.global_state import Budget
from gostore.explore.model.network import Network
from gostore.explore.sampling import scenes
from gostore.explore.sampling.execution import System
from gostore.explore.sampling.live_nodes import LiveNodes
from gostore.explore.sampling.phases import Mixture, Scene, Style
from gostore.explore.sampling.scheduler import Scheduler, first_starts
from gostore.explore.search_config import setup_for


class Voting:
    """Every node proposes to all, and a node sends all a vote for each proposal."""

    def on_start(self):
        self.heard = set()
        self.broadcast("propose")

    def broadcast(self, kind):
        for peer in self.me.peers:
            self.me.send(peer, (kind,))

    def on_message(self, sender, message):
        self.heard.add((sender, message[0]))
        if message[0] == "propose":
            self.broadcast("vote")


def after(monkeypatch, seed, *played):
    """Return the nodes after these scenes, in which n1 has twins, n4 is the witness, and votes are diverted."""
    config = setup_for(gs.Specification(Voting, 4, channels="reliable", byzantine={"n1": "twins"}))
    rules = config.rules(Network.of(config.channels), Budget(), SAMPLING)
    system = System(rules, LiveNodes(config, rules.nodes, lambda: None), config.names, config.invariants, byzantine=[0])
    rng = Random(seed)
    mixture = Mixture.drawn(rng, Style.SCENES)
    execution = system.begin(first_starts(rng, 4, mixture))
    scheduler = Scheduler(execution, mixture, rng, Counter())
    scheduler.phases.cast = scheduler.phases.cast._replace(order=(0, 1, 2, 3), diverted="vote")
    for scene in played:
        monkeypatch.setattr(scenes, "NEXT_SCENES", dict.fromkeys([None, *Scene], {scene: 1}))  # noqa: RUF024
        scheduler.run_phase()
    return system.nodes.objects()


def senders_to(node, kind):
    return {sender for sender, heard in node.heard if heard == kind}


def test_a_split_follows_the_sides_of_the_twins(monkeypatch):
    splits = [after(monkeypatch, seed, Scene.SPLIT) for seed in range(6)]
    splits = [nodes for nodes in splits if len(set(nodes["n1"].sides.values())) == 2]
    assert splits
    for nodes in splits:
        sides = nodes["n1"].sides
        for name, side in sides.items():
            same_side = {other for other in sides if sides[other] == side and other != name}
            assert senders_to(nodes[name], "propose") == {"n1", *same_side}


@pytest.mark.parametrize("seed", range(3))
def test_only_the_witness_ever_gets_the_diverted_messages(monkeypatch, seed):
    nodes = after(monkeypatch, seed, Scene.LONE_WITNESS, Scene.WITHOUT_WITNESS)
    assert senders_to(nodes["n4"], "vote") >= {"n2", "n3"}
    assert nodes["n2"].heard == {("n1", "propose"), ("n3", "propose")}
