"""Cyclon

All nodes begin with the same contact, and shuffling turns this star into a random graph. The arrows are the entries of
each node's view.
"""

import gostore as gs

cyclon = gs.role(gs.algorithms.Cyclon, view_size=3, shuffle_length=2)

with gs.simulate(cyclon, 10, latency=0.05, seed=1) as cluster:
    view = cluster.view(color={"view size": lambda node: len(node.view)}, edges="view", label=False)
    view.caption("At first, every node knows only n1.")
    view.step(0.35)
    view.caption("In each period, a node swaps entries with its oldest neighbour.")
    view.step(0.6)
    view.caption("Each node now knows a few random others.")  # thumbnail
    assert all(node.view for node in cluster.instances().values())
    view.save("cyclon.html")
