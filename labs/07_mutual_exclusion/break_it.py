"""The game "Break it" of lab 07: planted bugs, and for each a fault schedule that exposes it."""

import gostore as gs
from gostore.lab import Wrong

NODES = 5
PROMISE = "At most one node is inside. Messages may be slow and come twice; nodes do not fail."

PLANTED = {
    "always says yes": [
        (0.0, "ask", "n1", "enter"),
        (1.0, "ask", "n2", "enter"),
    ],
    "counts answers, not names": [
        (0.0, "ask", "n1", "enter"),
        (1.0, "duplicate", 1.0),
        (1.1, "ask", "n2", "enter"),
    ],
    "the clock doesn't learn": [
        (0.0, "delay", 0.5, {"source": "n3", "target": "n5"}),
        (0.1, "ask", "n5", "enter"),
        (0.2, "ask", "n2", "enter"),
    ],
}


def judge(cluster):
    found = gs.check(cluster, "lock")
    if found.outcome == "violated":
        raise Wrong(found.violation, time_s=found.time_s)
