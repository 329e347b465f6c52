"""Primary-backup

The primary crashes. The view service promotes the backup, and an idle server becomes the next backup.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster, command_text


def role(node: Any) -> Any:
    roles = {node.views.service: "service", node.view.primary: "primary", node.view.backup: "backup"}
    return roles.get(node.me.name, "idle")


def log(node: Any) -> Any:
    return [command_text(command) for command in node.log]


def figure(node: Any) -> Any:
    view = node.view
    return gs.figures.Row("Views", {"number": view.number, "primary": view.primary, "backup": view.backup})


picture = {
    "color": role,
    "label": {"view": "view.number"},
    "log": log,
    "figure": figure,
    "requests": [("write", 1), "read"],
    "fields": ["view"],
}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, 4, latency=0.02)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("A service shall survive the crash of its server, and lose no answered write.", figure="Views")
    view.caption("A view service, n1, names one primary and one backup in numbered views.", figure="Views")
    view.caption("The primary forwards each request, and answers when the backup has stored it.", figure="log")
    cluster.ask_sync("n2", "write", 1)
    cluster.faults.kill_sync("n2")
    view.caption(
        "The primary crashes. The servers ping the view service, which takes a silent one for crashed.", figure="Views"
    )
    view.caption("Only the backup may succeed, since only it has every answered write.", figure="Views")
    cluster.eventually_sync(lambda nodes: nodes["n3"].is_leader)
    view.caption("In view 2, n3 is the primary, and sends its log to the new backup n4.")  # thumbnail
    cluster.eventually_sync(lambda nodes: len(nodes["n4"].log) > 0)
    view.caption("The view cannot change again until the primary acknowledges it.", figure="Views")
    view.caption("An old primary could not answer, because a backup rejects other views.", figure="Views")
    view.caption("A client asks the new primary to replace 1 by 2.", figure="log")
    assert cluster.ask_sync("n3", "cas", 1, 2)
    view.step(0.05)
    view.caption("That has succeeded, so the first write has survived the crash.", figure="log")
