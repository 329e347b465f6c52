"""The picture and the demonstration of each entry, which the entry names with ``gs.shows``.

A module has the name of its entry's module, so the package is as flat as the library. Its docstring has the title and
the description for the website's gallery. ``picture`` must suit every run of the entry; a ``script`` adds what suits
only its own story with ``view.encode``.

A script's captions state the problem and the roles, then each rule just before the nodes apply it, and last the result.
Each has one idea, and names its figure unless that is the one that changes. The story includes the situation for which
the key rule exists. Steps that teach nothing new, such as the election before a variant of Raft shows its own rule, get
a caption with ``skip=True``. A script asserts what its captions tell, and the comment ``# thumbnail`` marks the caption
under which the gallery takes its thumbnail.
"""

import asyncio
from collections.abc import Hashable
from typing import Any

from gostore.algorithms.state_machines import Command
from gostore.protocol.plain_text import plain_text
from gostore.sim.protocol.cluster import SimProtocolCluster
from gostore.sim.protocol.control import ProtocolControl

Cluster = SimProtocolCluster
"""The type of a demonstration's cluster."""


def send(cluster: Cluster, node: str, kind: str, *args: Any) -> None:
    """Send a request without waiting for its reply, so that a script can tell what happens meanwhile."""
    ProtocolControl(cluster).send_request(node, kind, args)


def expire(cluster: Cluster, node: str, timer: str) -> None:
    """Let a node's timer expire now, where the story depends on which node times out first."""
    ProtocolControl(cluster).expire(node, timer)


def lose(cluster: Cluster, sender: str, receiver: str | None = None) -> None:
    """Lose the messages of a node that are in flight now, or only those to one receiver."""
    control = ProtocolControl(cluster)
    for message in control.in_flight():
        if message.sender == sender and receiver in (None, message.receiver):
            control.drop(message.id)


def majority(size: int) -> int:
    """Return the smallest majority of ``size`` nodes."""
    return size // 2 + 1


def command_text(command: Command | None) -> str | None:
    """Return the text of a command in the picture of a log, or None for a slot without one."""
    return None if command is None else plain_text(command)


def lock_phase(node: Any) -> str | None:
    """Return the colour of a lock's node."""
    if node.is_inside:
        return "inside"
    return "waiting" if node.waiting else None


async def compete(cluster: Cluster, *nodes: Hashable) -> None:
    """Let the nodes ask for a lock at the same time, and hold it for a second each."""

    async def visit(node: Hashable) -> None:
        await cluster.ask(node, "enter", timeout_s=30)
        await cluster.sleep(1)
        await cluster.ask(node, "leave")

    await asyncio.gather(*map(visit, nodes))
