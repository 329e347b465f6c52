"""A protocol that keeps every queue occupied, and random changes to its cluster."""

import contextlib
import random
from dataclasses import dataclass

import networkx as nx

import gostore as gs
from gostore.sim.machines.net import NetConfig


@dataclass(frozen=True)
class Hop:
    left: int
    padding: str


class Chatter:
    def on_start(self):
        self.me.timer("talk", 0.001 * self.me.random.random())

    def on_timer(self, name):
        for node in (*self.me.peers, self.me.name):
            self.me.send(node, Hop(1, "x" * self.me.random.randrange(600)))
        self.me.timer("talk", 0.002)
        self.me.timer("never", 0.003)

    def on_message(self, sender, message):
        chance = self.me.random.random()
        if chance < 0.002:
            raise RuntimeError("planted")
        if chance < 0.05:
            self.me.save(self.me.now())
        if message.left == 1:
            self.me.send(sender, Hop(0, ""))


def busy_cluster(seed, **options):
    nodes = nx.complete_graph(range(1, 5)) if seed % 2 else 4
    return gs.simulate(Chatter, nodes, seed=seed, net=NetConfig(receive_buffer_bytes=8_000), **options)


def disturb(cluster, count=30):
    """Apply random faults and changes of membership, and yield shortly after each."""
    rng, faults = random.Random(cluster.seed), cluster.faults
    of_nodes = [faults.kill_sync, faults.power_cut_sync, faults.pause_sync, faults.resume_sync, faults.isolate_sync]
    of_nodes += [faults.restart_sync] * 4 + [cluster.remove_node_sync]
    for _ in range(count):
        node, other = rng.choices(list(cluster.nodes), k=2)
        changes = [(function, node) for function in of_nodes]
        changes += [(getattr(faults, f"{kind}_sync"), 0.2) for kind in ("loss", "duplicate", "reorder", "alter")]
        changes += [(faults.heal_sync,)] * 4 + [(cluster.add_node_sync,), (faults.delay_sync, 0.001, 0.001)]
        changes += [(faults.busy_sync, node, 0.001), (faults.skew_sync, node, 1.0)]
        changes += [(cluster.fail_link_sync, node, other), (cluster.add_link_sync, node, other)]
        function, *arguments = rng.choice(changes)
        with contextlib.suppress(gs.GoStoreError):  # the node's state may rule the change out
            function(*arguments)
        cluster.sleep_sync(0.003 * rng.random())
        yield
    assert all("planted" in failure.error for failure in cluster.failures)
