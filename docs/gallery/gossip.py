"""Gossip in the store

A node of the store crashes, and the news spreads from the master to all members. The film ends with the tree of who
told whom.
"""

import gostore as gs

with gs.simulate(12, seed=4, ring={"tokens_per_node": 1}, db={"shards": 2}) as cluster:
    view = cluster.view()
    view.caption("n9 crashes, and the master declares it offline.")
    cluster.faults.kill_sync("n9")
    cluster.wait_state_sync("n9", "offline")
    view.step(0.5)
    view.caption("Each node that hears the news tells a few others.")  # thumbnail
    rumour = view.follow_rumour("n9", "offline")
    assert not rumour.uninformed
    view.save("gossip.html")
