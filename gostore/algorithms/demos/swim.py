"""SWIM

Helpers bridge a broken link, a slow node refutes a suspicion, and a crashed node is declared failed. The table shows
what each node believes about the others.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster
from gostore.protocol.plain_text import plain_text

SIGNS = {"ALIVE": "✓", "SUSPECT": "?", "FAILED": "✗"}


def belief(node: Any) -> Any:
    return node.status_of("n4").health.name.lower()


def figure(node: Any) -> Any:
    statuses = {name: node.status_of(name) for name in node.me.nodes()[:7]}
    cells = {name: f"{SIGNS[status.health.name]} {status.incarnation}" for name, status in statuses.items()}
    doubted = [name for name, status in statuses.items() if status.health]
    return gs.figures.Row(
        "Each row's belief about each column",
        cells,
        marked=doubted,
        note="✓ alive, ? suspect, ✗ failed; incarnation number",
    )


def news(message: Any) -> Any:
    updates = [f"{name} {plain_text(one.health)} {one.incarnation}" for name, one in message.updates.items()]
    return f"news: {updates[0]}" if updates else None


def ping(message: Any) -> Any:
    return news(message) or f"{message.origin} probes {message.target}"


picture = {
    "label": False,
    "edges": {"declared failed": "suspected"},
    "figure": figure,
    "fields": {"Ping": ping, "Ack": news},
}


def simulation(cls: type) -> Cluster:
    swim = gs.role(cls, helpers=2, suspicion_periods=2)
    return gs.simulate(swim, 4, latency=0.02, seed=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.encode(color={"n4 is": belief}, label={"n4 is": belief})
    view.caption("The nodes find out which members have crashed.")
    view.caption(
        "In each period, a node pings just one member, in a random order, so its load does not grow with the group."
    )
    view.caption("The colour of a node shows what it believes about n4.")
    view.caption("Each belief has an incarnation number: a version, which only the member itself can raise.")
    cluster.eventually_sync(lambda nodes: bool(nodes["n1"].unprobed) and nodes["n1"].target is None)
    target = cluster.instances()["n1"].unprobed[-1]
    cluster.faults.loss_sync(1.0, source="n1", target=target)
    view.caption(f"The link from n1 to {target} breaks. Soon, n1 pings {target}.", skip=True)
    cluster.eventually_sync(lambda nodes: nodes["n1"].target == target)
    view.caption("A node without an answer asks k = 2 others to ping for it and relay the answer.")
    cluster.eventually_sync(lambda nodes: nodes["n1"].target is None)
    view.caption("n1 has its answer, so one bad link causes no suspicion.")
    cluster.faults.heal_sync()
    assert all(belief(node) == "alive" for node in cluster.instances().values())
    cluster.faults.pause_sync("n4")
    view.caption("Now n4 stalls. No answer comes by the end of a period, not even through the helpers.", skip=True)
    cluster.eventually_sync(lambda nodes: any(belief(node) == "suspect" for node in nodes.values()))
    view.caption("Such a member becomes a suspect, but is not yet declared failed.")
    cluster.faults.resume_sync("n4")
    view.caption("News travels on the pings and answers, like gossip.")
    view.caption(
        "n4 runs again, learns of the suspicion, and refutes it with a higher incarnation number, which overrides it."
    )
    cluster.eventually_sync(lambda nodes: all(node.status_of("n4") == (1, 0) for node in nodes.values()))
    cluster.faults.kill_sync("n4")
    view.caption("Now n4 really crashes, and becomes a suspect again.", skip=True)
    cluster.eventually_sync(lambda nodes: any(belief(node) == "suspect" for node in nodes.values()))
    view.caption("In one incarnation, suspect overrides alive, and failed overrides both.")  # thumbnail
    view.caption("Each piece of news is repeated O(log n) times.")
    view.caption("A suspect that does not refute within a timeout is declared failed.", skip=True)
    cluster.eventually_sync(lambda nodes: any(node.suspected for node in nodes.values()))
    view.caption("The first timeout has passed. This news spreads like any other.", skip=True)
    cluster.eventually_sync(lambda nodes: all(node.suspected == {"n4"} for node in nodes.values()))
    view.caption("All know that n4 has failed. Neither the bad link nor the stall has removed a member.")
