"""The game "Break it" of lab 15: planted bugs, and for each a fault schedule that exposes it."""

from gostore.check import Outcome
from gostore.lab import Wrong

NODES = 5
POLL = "totals"
PROMISE = (
    "Each request counts once, so no total is higher than all different requests together. "
    "All nodes are asked for their totals five times a second."
)

ALL = ("n1", "n2", "n3", "n4", "n5")


def everywhere(at_s, number):
    """Ann asks all nodes, as she does not know which one leads."""
    return [(at_s, "ask", node, "add", "ann", number, "money", 5) for node in ALL]


PLANTED = {
    "an old request counts again": [*everywhere(2.0, 1), *everywhere(2.5, 2), *everywhere(3.0, 1)],
    "only the leader knows the clients": [
        *everywhere(2.0, 1),
        *[
            step
            for turn, node in enumerate(ALL)
            for step in (
                (3.0 + 3 * turn, "power_cut", node),
                *((5.0 + 3 * turn, "ask", other, "add", "ann", 1, "money", 5) for other in ALL if other != node),
                (5.5 + 3 * turn, "restart", node),
            )
        ],
    ],
}


def judge(cluster):
    asked = {tuple(request.argument["args"]) for request in cluster.history if request.kind == "add"}
    most = {}
    for _, _, key, amount in asked:
        most[key] = most.get(key, 0) + max(amount, 0)
    for request in cluster.history:
        if request.kind != "totals" or request.outcome is not Outcome.OK:
            continue
        for key, total in request.result.items():
            if total > most.get(key, 0):
                raise Wrong(f"{request.argument['node']} shows {total} for {key!r}, and all different requests "
                            f"together added {most.get(key, 0)}", about=[request])  # fmt: skip
