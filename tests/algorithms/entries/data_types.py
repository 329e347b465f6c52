"""Conflict-free replicated data types."""

from random import Random

import gostore as gs
from gostore.algorithms.mistakes import add_wins_set, replicated_counter, rga
from tests.algorithms.entry import Cost, Entry, sent
from tests.algorithms.fault_schedules import failovers, random_faults
from tests.algorithms.networks import connected, size_of

TITLE = "Replicated data types"

COST = "n - 1 messages per update, and at most 4m per period until all have it"


def update_costs(cls, *update):
    with gs.simulate(cls, 5) as cluster:
        cluster.ask_sync("n2", *update)
        cluster.sleep_sync(5)
        yield Cost(sent(cluster, "Updates"), 4, "messages with the update, n = 5")
    graph = connected(Random(0), 10)
    with gs.simulate(cls, graph) as cluster:
        cluster.ask_sync(0, *update)
        cluster.sleep_sync(0.9)
        yield Cost(sent(cluster, "Offer", "Ask"), 4 * graph.size(), f"messages in a period, {size_of(graph)}", True)


class NeverRemoves(gs.algorithms.AddWinsSet):
    """Removals are ignored, although the replicas converge."""

    def surviving_tags(self, change):
        return self.tags.get(change.element, set())


class AlwaysAppends(gs.algorithms.RGA):
    """An insertion skips the older characters too."""

    def skip_later_insertions(self, index, timestamp):
        return len(self.identifiers)


TRIAL = {"faults": (random_faults, failovers), "requests": 30, "think_s": 4.0, "latency_s": 0.2, "sizes": (3, 4)}

ENTRIES = [
    Entry(
        name="ReplicatedCounter",
        guarantee="a counter that converges",
        cost=COST,
        measure=lambda: update_costs(gs.algorithms.ReplicatedCounter, "add", 1),
        planted_bugs=(replicated_counter.ForgetsOnRestart,),
        **TRIAL,
    ),
    Entry(
        name="AddWinsSet",
        guarantee="a set that converges; an addition wins over a concurrent removal",
        cost=COST,
        measure=lambda: update_costs(gs.algorithms.AddWinsSet, "add", "x"),
        planted_bugs=(add_wins_set.RemovesEveryTag, add_wins_set.IgnoresCausalOrder),
        **TRIAL,
    ),
    Entry(
        name="RGA",
        guarantee="a text that converges, and keeps the order of its characters",
        cost=COST,
        measure=lambda: update_costs(gs.algorithms.RGA, "insert", 0, "a"),
        planted_bugs=(rga.InsertsRightAfterAnchor,),
        **TRIAL,
    ),
]
