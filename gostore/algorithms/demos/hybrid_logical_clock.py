"""Hybrid logical clock

One node's clock is ahead. The counters of the other nodes keep the timestamps in causal order until their own clocks
catch up.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster


def text_of(timestamp: Any) -> Any:
    return f"({timestamp.time_s % 100:.1f} s, {timestamp.counter})"


def figure(node: Any) -> Any:
    latest = {"time": f"{node.latest.time_s % 100:.1f} s", "counter": node.latest.counter}
    return gs.figures.Row("Latest timestamps", latest | {"last received": node.received and text_of(node.received)})


picture = {
    "color": False,
    "label": {"at": lambda node: text_of(node.latest)},
    "figure": figure,
    "requests": [("send", "n2", "a")],
    "fields": {"Stamped": lambda message: text_of(message.timestamp)},
}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, 3, latency=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("Timestamps shall stay close to real time, and yet put every cause before its effect.")
    view.caption("So a timestamp is a pair: a physical time, and a counter that breaks ties.")
    cluster.ask_sync("n2", "tick")
    cluster.faults.skew_sync("n1", 5)
    view.caption("While a node's clock is ahead of all that it has seen, an event gets that time and the counter 0.")
    first = cluster.ask_sync("n1", "send", "n2", "a")
    view.step(0.5)
    view.caption("By its own clock, n2 would receive before n1 sent. It keeps the later time instead.")  # thumbnail
    view.step(1)
    view.caption("While the time stands still, each event adds 1 to the highest counter seen with that time.")
    second = cluster.ask_sync("n2", "send", "n3", "b")
    view.step(4.5)
    view.caption("The clock of n3 has caught up, so its counter returns to 0. The counters therefore stay small.")
    third = cluster.ask_sync("n3", "tick")
    assert first < second < third
    assert third.counter == 0
    view.caption("Each effect has a higher timestamp than its cause, despite the wrong clock of n1.")
