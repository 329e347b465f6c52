"""ABD register

A write reaches only a majority, and a read at another node finds and spreads it. The colour is the value on a node's
disk.
"""

import gostore as gs


def stored(node):
    return next((version.value for version in node.me.storage.values()), None)


with gs.simulate(gs.algorithms.ABD, 5, latency=0.1) as cluster:
    view = cluster.view(color=stored, label=False)
    view.caption("n4 and n5 are cut off. A write queries a majority, and then stores there.")
    cluster.faults.partition_sync(["n4", "n5"])
    cluster.ask_sync("n1", "write", "a")
    cluster.faults.heal_sync()
    cluster.faults.kill_sync("n1")
    view.caption("n5 reads. Its majority overlaps with that of the write.")  # thumbnail
    assert cluster.ask_sync("n5", "read") == "a"
    view.caption("The read has written the value back before it returned.")
    view.save("abd.html")
