"""Bully election

The leader crashes, and the next highest node takes over. The failure detector is an oracle here, so the
film has no heartbeats.
"""

import gostore as gs

bully = gs.role(gs.algorithms.Bully, detector=gs.algorithms.PerfectDetector)

with gs.simulate(bully, 5, latency=0.04) as cluster:
    view = cluster.view(edges="leader", label="leader")
    view.caption("Each node asks the higher ones. n5 has none, and takes over.")
    view.step(0.5)
    cluster.faults.kill_sync("n5")
    view.caption("n5 crashes. The others ask again, and only n4 gets no answer.")
    cluster.wait_settled_sync()
    view.caption("n4 has announced itself as the coordinator.")  # thumbnail
    assert cluster.ask_sync("n1", "leader") == "n4"
    view.save("bully.html")
