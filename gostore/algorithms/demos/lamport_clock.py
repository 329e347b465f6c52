"""Lamport clock

Each node counts its events. A message lifts the receiver's counter above that of its sender, so a cause always has a
smaller timestamp than its effect.
"""

import gostore as gs
from gostore.algorithms.demos import Cluster

picture = {
    "color": False,
    "label": {"clock": "time"},
    "figure": lambda node: gs.figures.Row("Clocks", {"counter": node.time}),
    "requests": [("send", "n2", "a"), "tick"],
    "fields": ["timestamp"],
}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, 3, latency=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("The nodes order events without physical time.")
    view.caption("Each has a counter, and adds 1 for every event of its own.")
    cluster.ask_sync("n1", "tick")
    cluster.ask_sync("n1", "tick")
    view.caption("Sending is an event too, and the message carries its timestamp.")
    cluster.ask_sync("n1", "send", "n2", "a")
    view.step(0.5)
    view.caption("A receiver takes the maximum of its counter and the timestamp, and adds 1.")  # thumbnail
    view.step(0.7)
    view.caption("So timestamps grow along every chain of messages: a cause has a smaller timestamp than its effect.")
    cluster.ask_sync("n2", "send", "n3", "b")
    concurrent = cluster.ask_sync("n3", "tick")
    view.step(1.2)
    view.caption("A message with an old timestamp never sets a counter back.")
    cluster.ask_sync("n1", "send", "n3", "c")
    view.step(1.2)
    view.caption("A smaller timestamp proves nothing: event 1 of n3 and event 3 of n1 are concurrent.")
    view.caption("But every cause has got a smaller timestamp than its effect.")
    assert concurrent == 1
    assert cluster.delivered("n3") == [("n2", "b", 6), ("n1", "c", 7)]
