"""Gossip under loss. One dictionary has both the settings and a counter for debugging."""

import collections

import gostore as gs

CONFIG = {"period_s": 0.1, "rumour": "hello", "ticks": 0}
TRAFFIC = collections.Counter()


class Gossip:
    def on_start(self):
        self.known = {CONFIG["rumour"]} if self.me.name == "n1" else set()
        self.me.timer("tick", CONFIG["period_s"])

    def on_timer(self, name):
        CONFIG["ticks"] += 1
        self.me.send(self.me.random.choice(self.me.peers), sorted(self.known))
        self.me.timer("tick", CONFIG["period_s"])

    def on_message(self, sender, message):
        TRAFFIC[sender] += 1
        self.known.update(message)


def everybody_knows(nodes):
    return all(CONFIG.get("rumour") in node.known for node in nodes.values())


with gs.simulate(Gossip, 8, seed=2) as cluster:
    cluster.faults.loss_sync(0.2)
    verdict = cluster.eventually_sync(everybody_knows, within_s=20)
    print(sum(TRAFFIC.values()), "messages")
    assert verdict.outcome == "holds", verdict
