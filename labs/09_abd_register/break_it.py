"""The game "Break it" of lab 09: planted bugs, and for each a fault schedule that exposes it."""

import gostore as gs
from gostore.lab import Wrong

NODES = 5
PROMISE = "Reads and writes are linearizable, whatever the network does and whichever nodes crash."

PLANTED = {
    "one copy is enough": [
        (0.0, "isolate", "n1"),
        (0.1, "ask", "n1", "write", "x", 1),
        (1.0, "ask", "n5", "read", "x"),
    ],
    "never saves": [
        (0.0, "ask", "n1", "write", "x", 1),
        *[(1.0, "power_cut", node) for node in ("n1", "n2", "n3", "n4", "n5")],
        *[(2.0, "restart", node) for node in ("n1", "n2", "n3", "n4", "n5")],
        (3.0, "ask", "n2", "read", "x"),
    ],
    "reads don't write back": [
        (0.0, "ask", "n1", "write", "x", "old"),
        (1.0, "delay", 5.0, {"source": "n1", "target": ["n2", "n4", "n5"]}),
        (1.1, "ask", "n1", "write", "x", "new"),
        (7.1, "delay", 9.0, {"source": "n4", "target": ["n1", "n3"]}),
        (7.1, "delay", 9.0, {"source": "n2", "target": ["n1", "n4"]}),
        (7.2, "ask", "n2", "read", "x"),
        (8.0, "ask", "n4", "read", "x"),
        (20.0, "heal"),
    ],
}


def judge(cluster):
    found = gs.check(cluster, "register")
    if found.outcome == "violated":
        raise Wrong(found.violation, time_s=found.time_s)
