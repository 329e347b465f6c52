"""COPS

A client uploads a picture, and then adds it to an album. The album reaches the other data centre first, which hides it
until the picture has arrived.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster


def datacentre(node: Any) -> Any:
    return f"DC {node.datacentre}"


def figure(node: Any) -> Any:
    yield gs.figures.Row("Visible values", node.values)
    hidden = [f"{version.key} needs {min(missing).key}" for version, (_, _, missing) in node.blocked.items() if missing]
    yield gs.figures.Row("Hidden writes", hidden)


def key_of(message: Any) -> str:
    return str(message.version.key)


picture = {
    "color": datacentre,
    "label": False,
    "figure": figure,
    "requests": [("write", "x", 1), ("read", "x")],
    "fields": {"Write": key_of, "DepCheck": key_of, "Committed": key_of, "Get": ["key"], "PutAfter": ["key"]},
}
PICTURE = "picture"
ALBUM = "album"


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, 4, latency=0.04)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    node = cluster.instances()["n1"]
    source, target = (node.owner(repr(PICTURE), datacentre) for datacentre in (0, 1))
    view.caption("Two data centres replicate a store. No reader may see a write before its causes.", figure="Visible")
    view.caption("Each data centre has all keys, spread over its nodes.", figure="Visible")
    view.caption("A write commits in the client's data centre at once, and is replicated later.", figure="Visible")
    cluster.faults.partition_sync([source], [target])
    cluster.ask_sync("n1", "write", PICTURE, "cat")
    view.caption("The picture's link to the other data centre is down.", figure="Visible")
    view.caption("A write carries what its client has read or written, as its dependencies.", figure="Visible")
    view.caption("The client adds the picture to an album, which therefore depends on the picture.", figure="Visible")
    cluster.ask_sync("n1", "write", ALBUM, "[cat]")
    view.caption("The receiver of a write asks the local owners of its dependencies if these are visible.")
    view.step(0.15)
    view.caption("DC 1 hides the album, which would name a missing picture.", figure="Hidden")  # thumbnail
    assert cluster.ask_sync("n3", "read", ALBUM) is None
    cluster.faults.heal_sync()
    view.caption("So the read has returned nothing. Now the link works again.", figure="Messages")
    view.caption("The picture is sent again, and the check returns.", figure="Visible")
    cluster.wait_settled_sync()
    assert [cluster.ask_sync("n3", "read", key) for key in (ALBUM, PICTURE)] == ["[cat]", "cat"]
    view.caption("Of concurrent writes to one key, the highest version would win.", figure="Visible")
    view.caption("The album has become visible only after its cause, the picture.", figure="Visible")
