"""The game "Break it" of lab 12: planted bugs, and for each a fault schedule that exposes it."""

from gostore.check import Outcome
from gostore.lab import Wrong

NODES = 5
POLL = "leader"
PROMISE = "Each term has at most one leader. All nodes are asked for their leader five times a second."

ALL = ("n1", "n2", "n3", "n4", "n5")
PLANTED = {
    "a majority of those that I reach": [
        (0.0, "partition", ["n1", "n2"], ["n3", "n4", "n5"]),
        (3.0, "heal"),
    ],
    "the term isn't saved": [
        (at_s, word, node)
        for at_s, word in ((2.0, "power_cut"), (2.1, "restart"), (4.0, "power_cut"), (4.1, "restart"))
        for node in ALL
    ],
}


def judge(cluster):
    names = {}
    for request in cluster.history:
        if request.outcome is not Outcome.OK:
            continue
        term, name = request.result
        if name is not None and names.setdefault(term, name) != name:
            raise Wrong(f"{names[term]} led term {term}, and {request.process} says that {name} does",
                        time_s=request.returned_s)  # fmt: skip
