"""Dynamo

A key has three owners on the ring. Two concurrent writes become siblings, which a later write merges, and a read
repairs a stale owner.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster
from gostore.algorithms.dynamo import position
from gostore.protocol.plain_text import plain_text

SIZE = 2**256
KEY = repr("x")


def identifier(name: str) -> int:
    return int.from_bytes(position(name))


def version_text(version: Any) -> Any:
    return f"{plain_text(version.value)} [{' '.join(f'{node}:{count}' for node, count in version.clock.items())}]"


def place(node: Any, keys: dict[str, int] | None = None) -> Any:
    return gs.figures.Ring("The ring, in %", identifier(node.me.name), SIZE, keys=keys)


def stored(node: Any) -> Any:
    return ", ".join(version.value for version in node.versions_of(KEY)) or None


def figure_of_x(node: Any) -> Any:
    yield place(node, {"x": identifier(KEY)})
    if node.me.name in node.replicas(KEY):
        yield gs.figures.Row(
            "Versions of x at its owners", [version_text(version) for version in node.versions_of(KEY)]
        )


picture = {
    "label": False,
    "layout": lambda node: node.ring.index(node.me.name),
    "figure": place,
    "requests": [("write", "x", 1), ("read", "x")],
    "fields": {
        "Put": lambda put: ", ".join(map(version_text, put.versions)),
        "Get reply": lambda versions: ", ".join(plain_text(version.value) for version in versions) or "nothing",
    },
}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, 5, latency=0.1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.encode(color=stored, label=stored, figure=figure_of_x)
    first, second, third = cluster.instances()["n1"].replicas(KEY)
    view.caption("The store shall accept writes even while nodes are down, so it has no leader.", figure="The ring")
    view.caption("Keys and nodes are hashed onto a ring. The next N = 3 nodes own a key.", figure="The ring")
    view.caption("Any node coordinates a write: it sends it to all owners, and waits for W = 2.", figure="Versions")
    cluster.ask_sync(first, "put", "x", "a", None)
    cluster.faults.kill_sync(third)
    view.caption("One owner is down. Another client writes b without having read a.", figure="Versions")
    view.caption("Each version has a vector clock, in brackets.", figure="Versions")
    view.caption("Neither clock includes the other, so the owners keep both as siblings.", figure="Versions")
    cluster.ask_sync(second, "put", "x", "b", None)
    view.caption("A read waits for R = 2 owners, and returns all siblings with their clocks.")  # thumbnail
    values, context = cluster.ask_sync(first, "get", "x")
    assert sorted(values) == ["a", "b"]
    view.caption("The client merges them, and writes with that context.", figure="Versions")
    view.caption("The new clock includes both old ones, so this version replaces them.", figure="Versions")
    cluster.ask_sync(first, "put", "x", "ab", context)
    cluster.faults.restart_sync(third)
    view.caption(f"{third} is back, and stale.", figure="Versions")
    view.caption(
        "Since R + W > N, a read still finds the latest version, and it repairs each stale owner that it sees.",
        figure="Versions",
    )
    assert cluster.ask_sync(third, "read", "x") == "ab"
    cluster.wait_settled_sync()
    assert stored(cluster.instances()[third]) == "ab"
    view.caption("All three owners have the merged version, and no write was lost.", figure="Versions")
