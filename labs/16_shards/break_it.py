"""The game "Break it" of lab 16: planted bugs, and for each a fault schedule that exposes it."""

from gostore.check import Outcome
from gostore.lab import Wrong

NODES = 6
POLL = "totals"
PROMISE = (
    "Each request counts once. So different requests for a key get different totals, and no total is higher than all "
    "requests together. All nodes are asked for their totals five times a second."
)

ALL = ("n1", "n2", "n3", "n4", "n5", "n6")


def everywhere(at_s, *request):
    """All nodes are asked, as clients do not know which one answers."""
    return [(at_s, "ask", node, *request) for node in ALL]


PLANTED = {
    "the clients stay behind": [
        *everywhere(2.0, "add", "ann", 1, "apples", 5),
        *everywhere(2.5, "move", 1, "a", 2),
        *everywhere(4.0, "add", "ann", 1, "apples", 5),
    ],
    "serves the shard until it has arrived": [
        *everywhere(2.0, "add", "ann", 1, "apples", 5),
        (2.4, "delay", 0.5, {"source": list(ALL[:3]), "target": list(ALL[3:])}),
        *everywhere(2.5, "move", 1, "a", 2),
        *everywhere(2.7, "add", "bob", 1, "apples", 5),
        *everywhere(5.0, "add", "cleo", 1, "apples", 5),
    ],
}


def judge(cluster):
    most, answers = {}, {}
    for _, _, key, amount in {tuple(one.argument["args"]) for one in cluster.history if one.kind == "add"}:
        most[key] = most.get(key, 0) + max(amount, 0)
    for one in cluster.history:
        if one.outcome is not Outcome.OK or one.kind == "move":
            continue
        if one.kind == "totals":
            shown = one.result
        else:
            client, number, key, amount = one.argument["args"]
            shown = {key: one.result}
            first = answers.setdefault((key, one.result), one)
            if amount > 0 and first.argument["args"][:2] != [client, number]:
                raise Wrong(f"requests of {first.argument['args'][0]!r} and {client!r} both set {key!r} to "
                            f"{one.result}", about=[first, one])  # fmt: skip
        for key, total in shown.items():
            if total > most.get(key, 0):
                raise Wrong(f"{one.argument['node']} says {total} for {key!r}, and all different requests together "
                            f"added {most.get(key, 0)}", about=[one])  # fmt: skip
