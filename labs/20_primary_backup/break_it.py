"""Break it: classes of lab 20 with one planted bug each, and for each a schedule that exposes it."""

import gostore as gs
from gostore.lab import Wrong

NODES = {"view": None, "server": gs.role(None, 3), "client": gs.role(None, 2)}
PROMISE = (
    "The gets, puts and appends at client1 and client2 are linearizable, whatever happens to view and to server1, "
    "server2 and server3. After two seconds, server1 is the primary and server2 the backup."
)

PLANTED = {
    "serves a get without the backup": [
        (2.0, "ask", "client1", "put", "k", "old"),
        (3.0, "partition", ["server1", "client1"]),
        (7.0, "ask", "client2", "put", "k", "new"),
        (9.0, "ask", "client1", "get", "k"),
        (10.0, "heal"),
    ],
    "the state transfer omits the duplicate table": [
        (2.0, "ask", "client1", "get", "k"),
        (3.0, "isolate", "client1", {"direction": "in"}),
        (3.1, "ask", "client1", "append", "k", "a"),
        (4.0, "kill", "server2"),
        (9.0, "kill", "server1"),
        (13.0, "heal"),
        (15.0, "ask", "client2", "get", "k"),
    ],
    "promotes the backup of an unacknowledged view": [
        (2.0, "ask", "client1", "put", "k", "old"),
        (3.0, "partition", ["server1"], ["server3"]),
        (3.0, "kill", "server2"),
        (7.0, "isolate", "server1"),
        (11.0, "ask", "client2", "get", "k"),
        (13.0, "heal"),
    ],
}


def judge(cluster):
    found = gs.check(cluster, "key_value", initial="", kinds={"view": None})
    if found.outcome == "violated":
        raise Wrong(found.violation, time_s=found.time_s, about=found.about)
