"""Shortest paths on a multigraph whose attributes are for the class, for the network, and for a drawing."""

import networkx as nx

import gostore as gs

ROADS = nx.MultiGraph(name="roads")
ROADS.add_node("Bern", pos=(7.4, 46.9), population=134_000, is_capital=True)
ROADS.add_node("Basel", pos=(7.6, 47.6), color="red")
ROADS.add_edge("Bern", "Basel", km=95, latency_ms=4, label="A2")
ROADS.add_edge("Bern", "Basel", km=95, latency_ms=4, label="A2")
ROADS.add_edge("Bern", "Zürich", km=125, latency_ms=5, speed_limit=120)
ROADS.add_edge("Basel", "Zürich", km=20, latency_ms=3, delay_cost=2, capacity=4)
EXPECTED = nx.single_source_dijkstra_path_length(ROADS, "Bern", weight="km")
relaxations = {}


@gs.assumes(channels="reliable")
class Distance:
    km = float("inf")

    def on_start(self):
        if self.me.data.get("is_capital"):
            self.improve(0)

    def on_message(self, sender, km):
        self.improve(km + self.me.edge(sender)["km"])

    def improve(self, km):
        if km < self.km:
            relaxations[self.me.label] = relaxations.get(self.me.label, 0) + 1
            self.km = km
            for peer in self.me.peers:
                self.me.send(peer, km)


def distances_are_shortest(nodes):
    return all(node.km == EXPECTED[node.me.label] for node in nodes.values())


with gs.simulate(Distance, ROADS) as cluster:
    cluster.wait_settled_sync()
    assert dict(cluster.graph().nodes(data="km")) == EXPECTED
    verdict = gs.check(cluster, distances_are_shortest)
    assert verdict.outcome == "holds", verdict
result = gs.explore(Distance, ROADS, eventually=distances_are_shortest)
assert result.outcome == "holds", result
assert gs.run(gs.algorithms.BellmanFord, ROADS, root="Bern", weight="km").result.distances == EXPECTED
