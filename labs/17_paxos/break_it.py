"""Break it: classes of lab 17 with a planted bug, and for each a schedule that exposes it."""

import gostore as gs
from gostore.lab import Wrong

NODES = 5
PROMISE = "All nodes that decide deliver the same value, whatever the network does and whichever nodes crash."

PLANTED = {
    "ignores the accepted value": [
        (0.0, "isolate", "n5"),
        (0.1, "ask", "n1", "propose", "apple"),
        (1.0, "heal"),
        (1.1, "ask", "n5", "propose", "pear"),
    ],
    "never saves": [
        (0.0, "ask", "n1", "propose", "apple"),
        *[(1.0, "restart", node) for node in ("n1", "n2", "n3", "n4", "n5")],
        (2.0, "ask", "n2", "propose", "pear"),
    ],
    "counts duplicated acceptances": [
        (0.0, "delay", 0.1),
        (0.0, "duplicate", 1.0),
        (0.1, "ask", "n1", "propose", "apple"),
        (0.35, "partition", ["n1", "n2"], ["n3", "n4", "n5"]),
        (1.0, "ask", "n5", "propose", "pear"),
        (3.0, "heal"),
    ],
}


def judge(cluster):
    result = gs.check(cluster.deliveries, "consensus")
    if result.outcome == "violated":
        raise Wrong(result.violation, time_s=result.time_s, about=result.about)
