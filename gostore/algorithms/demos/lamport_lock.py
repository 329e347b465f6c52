"""Lamport's lock

Two nodes want the lock at the same time. Every node queues both requests in the order of their timestamps, and the
first in the queue enters.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster, lock_phase, send


def figure(node: Any) -> Any:
    queue = [f"({time}, {name})" for time, name in sorted((time, name) for name, time in node.queue.items())]
    yield gs.figures.Row(
        "Queues of requests", queue, marked=[0] if node.is_inside else [], note="filled: holds the lock"
    )
    if own := node.queue.get(node.me.name):
        later = [name for name, time in node.heard.items() if time > own]
        yield gs.figures.Tally("Later messages: all are needed", later, len(node.heard))


picture = {
    "color": {"phase": lock_phase},
    "label": "clock",
    "figure": figure,
    "requests": ["enter", "leave"],
    "fields": ["timestamp"],
}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, 3, latency=0.1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("At most one node may hold the lock. There is no coordinator, and channels are FIFO.")
    view.caption("A node stamps its request with its logical clock, queues it, and sends it to all.")
    view.caption("n1 and n3 do so at the same time.", figure="Queues")
    send(cluster, "n1", "enter")
    send(cluster, "n3", "enter")
    view.step(0.05)
    view.caption("Each is first in its own queue, but an earlier request may still be on its way.", figure="Queues")
    view.caption("A receiver queues a request by timestamp and name, and acknowledges it.", figure="Queues")
    view.step(0.1)
    view.caption("A node enters when it is first, and has a later message from every other node.")  # thumbnail
    view.step(0.1)
    assert [node.is_inside for node in cluster.instances().values()] == [True, False, False]
    view.caption("A node that leaves tells all, and they remove its request. n3 is then first.", figure="Queues")
    cluster.ask_sync("n1", "leave")
    view.step(0.15)
    assert cluster.instances()["n3"].is_inside
    view.caption("n1 and n3 have entered in the order of the queue, for 3(n − 1) messages each.", figure="Queues")
