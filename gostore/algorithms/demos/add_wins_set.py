"""Add-wins set

In a partition, one replica removes milk and tea while another adds milk again. The removal has not observed that
addition, so the milk stays.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster
from gostore.protocol.plain_text import plain_text


def elements(node: Any) -> Any:
    return ", ".join(sorted(map(str, node.tags))) or "empty"


def tags_text(tags: Any) -> Any:
    return " ".join(f"{number}·{origin}" for number, origin in sorted(tags))


def figure(node: Any) -> Any:
    return gs.figures.Row("Tags of each element", {element: tags_text(tags) for element, tags in node.tags.items()})


def change(message: Any) -> Any:
    effect = message.updates[0].effect
    return f"{'add' if effect.is_addition else 'remove'} {plain_text(effect.element)}"


picture = {
    "color": elements,
    "label": {"set": elements},
    "log": False,
    "figure": figure,
    "requests": [("add", "milk"), "read"],
    "fields": {"Updates": change},
}


def simulation(cls: type) -> Cluster:
    return gs.simulate(gs.role(cls, period_s=1), 3, latency=0.1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("The replicas share a set, and must end up equal without ever waiting for each other.")
    view.caption("An element is present while it has a tag, such as 1·n1: a logical time and a replica.")
    view.caption("A replica adds an element at once, with a new tag, and sends the update to the others.")
    cluster.ask_sync("n1", "add", "milk")
    cluster.ask_sync("n1", "add", "tea")
    view.step(0.3)
    view.caption("Each ◆ shows a replica's count of updates by origin, and its set.", figure="Messages")
    view.caption("n3 is cut off, and adds milk again, with a new tag.")
    cluster.faults.partition_sync(["n3"])
    cluster.ask_sync("n3", "add", "milk")
    view.caption("n1 removes both. A removal names the tags that its replica has observed.")  # thumbnail
    cluster.ask_sync("n1", "remove", "milk")
    cluster.ask_sync("n1", "remove", "tea")
    view.step(0.3)
    cluster.faults.heal_sync()
    view.caption("The replicas exchange the missing updates, and apply them in causal order.")
    view.caption("The removal of milk has not observed the new tag 3·n3, which therefore stays.")
    view.step(0.8)
    view.caption("All agree without coordination: the concurrent addition has won, and the tea is gone.")
    assert all(node.value == {"milk"} for node in cluster.instances().values())
