"""Replication in the store

A file's write is followed hop by hop. One of its replicas then crashes, and another node gets a copy.
"""

import gostore as gs

with gs.simulate(5, seed=4, ring={"tokens_per_node": 1}, db={"shards": 2}) as cluster:
    cluster.wait_settled_sync()
    view = cluster.view()
    write = view.follow_write("/a.txt", b"x" * 20_000)
    assert write.outcome == "acknowledged"
    view.step(1)
    view.show_nothing()
    view.show_file("/a.txt")
    view.caption("Three nodes hold a copy of the file.")
    view.step(1)
    [chunk] = cluster.locate_file_sync("/a.txt")["chunks"]
    cluster.faults.kill_sync(chunk["owners"][0])
    view.caption("One of them crashes. The others notice it, and restore the third copy.")  # thumbnail
    for _ in range(12):
        view.step(0.5)
    cluster.wait_settled_sync()
    view.caption("The file has three copies again.")
    assert len(cluster.locate_file_sync("/a.txt")["chunks"][0]["held"]) == 3
    view.save("replication.html")
