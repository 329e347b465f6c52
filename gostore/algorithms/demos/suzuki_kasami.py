"""Suzuki-Kasami lock

Three nodes ask all others for the token. The token carries the queue of those that still wait.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster, compete, lock_phase


def phase(node: Any) -> Any:
    return lock_phase(node) or (node.token and "token")


def figure(node: Any) -> Any:
    none = dict.fromkeys(node.me.nodes(), 0)
    yield gs.figures.Row("Highest request numbers", none | node.requested)
    if node.token:
        yield gs.figures.Row("In the token: numbers served", none | node.token.granted)
        yield gs.figures.Row("In the token: the queue", node.token.queue)


picture = {
    "color": phase,
    "label": False,
    "figure": figure,
    "requests": ["enter", "leave"],
    "fields": {"Request": ["number"], "Privilege": ["queue"]},
}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, 4, latency=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("At most one node may hold the lock: the one with the token. n1 has it.", figure="Highest")
    view.caption("A node that wants it numbers its request, and sends it to all.", figure="Highest")
    view.caption("Everybody keeps each node's highest number.", figure="Highest")
    cluster.run(compete(cluster, "n2", "n3", "n4"))
    view.caption(
        "The token has the number last served for each node.", time_s=0.5, figure=["In the token: numbers", "Highest"]
    )
    view.caption(
        "A request is outstanding if it is one higher, so old requests are recognized.",
        time_s=0.5,
        figure=["In the token: numbers", "Highest"],
    )
    view.caption("An idle holder passes the token at once.", time_s=0.5, figure=["In the token: numbers", "Highest"])
    view.caption("A node that leaves adds all outstanding requests to the token's queue.", time_s=2.5)  # thumbnail
    view.caption("The token goes to the first in that queue.", time_s=3.5)
    assert gs.check(cluster.history, "lock")
    view.caption("All three have entered in turn. The last keeps the token, and could enter again at once.")
