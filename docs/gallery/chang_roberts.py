"""Chang-Roberts election

Every label starts round the ring, and only the largest returns.
"""

import networkx as nx

import gostore as gs

ring = nx.cycle_graph([3, 7, 1, 5, 8, 2, 6, 4], nx.DiGraph)

with gs.simulate(gs.algorithms.ChangRoberts, ring, latency=1) as cluster:
    view = cluster.view(color="leader", label=False)
    view.caption("Each node sends its label, and passes on only larger ones.")
    view.step(7.5)
    view.caption("Only 8 comes all the way round, so n8 announces itself.")  # thumbnail
    view.step(5)
    view.caption("The announcement reaches every node.")
    cluster.wait_settled_sync()
    assert all(cluster.delivered(node) == ["n8"] for node in ring)
    view.save("chang_roberts.html")
