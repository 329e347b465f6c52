"""Injects network faults into the transports of real nodes through their ``admin`` service, without privileges."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping
from typing import Final, NamedTuple

from gostore.clusters.base import Cluster
from gostore.common.errors import GoStoreError
from gostore.faults import NO_FAULT, Faults, Link, LinkFault
from gostore.store.client.connection import Connection

LINK_TIMEOUT_S: Final = 5.0
"""Seconds that a node has to apply the fault setting of a link."""


class _LinkSetting(NamedTuple):
    """The fault that ``node`` applies to its messages to ``peer`` (direction "out") or from it ("in")."""

    node: str
    peer: str
    direction: str
    effect: LinkFault


class TransportFaults(Faults):
    """Injects link faults into real nodes. Subclasses define which process faults are available."""

    def __init__(self, cluster: Cluster, answers: Callable[[str], bool]) -> None:
        """``answers`` tells whether the node with a given name can answer a request."""
        super().__init__(cluster.runner, lambda: list(cluster.nodes), cluster.publish_fault, cluster.process_state)
        self._connected = cluster.checked_connection
        self._answers = answers

    async def _set_links(self, changed: Mapping[Link, LinkFault]) -> None:
        await send_link_faults(self._connected(), changed, self._answers)


async def send_link_faults(
    connection: Connection,
    links: Mapping[Link, LinkFault],
    answers: Callable[[str], bool],
    *,
    only: str | None = None,
    all_tried: bool = False,
) -> None:
    """Send the fault settings of these links to the nodes at both ends.

    ``only`` restricts this to one node, which was restarted or resumed. If ``all_tried`` is true, nodes that seem to be
    down are contacted too, because the others may have declared a node offline that is merely partitioned from them.

    The sender drops, delays and duplicates messages. A blocked link is also configured at the receiver, which may be
    easier to reach. All nodes are tried before the first error is raised. ``answers`` tells whether a node is up; the
    errors of one that is not are ignored.
    """
    settings: list[_LinkSetting] = []
    for (source, target), effect in links.items():
        at_receiver = LinkFault(drop=1.0) if effect.drop >= 1.0 else NO_FAULT  # NO_FAULT lifts an earlier block
        settings.append(_LinkSetting(source, target, "out", effect))
        settings.append(_LinkSetting(target, source, "in", at_receiver))
    if only is not None:
        settings = [setting for setting in settings if setting.node == only]
    if not all_tried:
        settings = [setting for setting in settings if answers(setting.node)]
    results = await asyncio.gather(*(_set_link(connection, *setting) for setting in settings), return_exceptions=True)
    for setting, result in zip(settings, results, strict=True):
        if isinstance(result, GoStoreError) and not answers(setting.node):
            continue  # only a live node must have applied the setting
        if isinstance(result, BaseException):
            raise result


async def _set_link(connection: Connection, node: str, peer: str, direction: str, effect: LinkFault) -> None:
    await connection.call_node(node, "admin", "set_link", peer, direction, *effect.to_wire(), timeout_s=LINK_TIMEOUT_S)
