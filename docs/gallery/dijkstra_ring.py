"""Dijkstra's token ring

The nodes' values are corrupted, and the ring returns to a single privilege. Each change of colour along the ring marks
a privileged node.
"""

import gostore as gs
from gostore.algorithms.dijkstra_ring import one_is_privileged

ring = gs.role(gs.algorithms.DijkstraRing, period_s=1)

with gs.simulate(ring, 6, latency=0.5) as cluster:
    view = cluster.view(color="value", label="value")
    view.caption("The values are corrupted, so several nodes are privileged.")  # thumbnail
    for node, value in {"n2": 7, "n3": 3, "n4": 11, "n5": 5}.items():
        cluster.ask_sync(node, "corrupt", value)
    view.step(1.2)
    view.caption("Each node copies its predecessor. n1 counts up when its value returns.")
    cluster.eventually_sync(one_is_privileged)
    view.caption("One privilege is left, and it circulates for ever.")
    view.step(3)
    assert one_is_privileged(cluster.instances())
    view.save("dijkstra_ring.html")
