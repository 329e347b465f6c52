"""The hash ring

The ring maps a key to the next three nodes clockwise. When a node joins, only the keys before its token get a new
first owner.
"""

import gostore as gs

with gs.simulate(4, seed=4, ring={"tokens_per_node": 1}, db={"shards": 2}) as cluster:
    cluster.wait_settled_sync()
    view = cluster.view()
    view.caption("Each node has a token on the ring, and owns the arc before it.")
    view.step(1)
    view.show_key("file 612")
    view.caption("A key's owners are the next three nodes clockwise.")  # thumbnail
    view.step(1)
    view.caption("n5 joins, and takes over a part of one arc.")
    cluster.add_node_sync()
    view.step(2)
    view.caption("Only the keys on that part have a new first owner.")
    view.save("ring.html")
