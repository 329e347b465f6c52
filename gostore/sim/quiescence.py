"""Detects that a simulated protocol is quiescent, without any work in the nodes' callbacks.

Listing the activities takes time in proportion to the nodes and messages. It is therefore done only after an interval
in which the journal has not grown, and not again before the simulation's next event.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Iterator
from typing import TYPE_CHECKING, Final

from gostore.core.plural import plural
from gostore.protocol.activities import activities_of

if TYPE_CHECKING:
    from gostore.sim.protocol_cluster import SimProtocolCluster

INTERVAL_S_MIN: Final = 0.000_4
INTERVAL_SHARE: Final = 0.02
"""The interval between two looks, as a share of the time waited so far. Quiescence is noticed within two intervals."""


async def wait_quiet(cluster: SimProtocolCluster, timeout_s: float, *, timers: bool) -> list[str]:
    """Wait for quiescence and return an empty list, or describe the activities that remain after ``timeout_s``."""
    scheduler = cluster.sim.scheduler
    began_s, position = scheduler.now, -1
    while (waited_s := scheduler.now - began_s) < timeout_s:
        interval_s = max(INTERVAL_S_MIN, INTERVAL_SHARE * waited_s)
        if position == cluster.events.position:
            if not any(_activities(cluster, timers=timers)):
                return []
            interval_s = max(interval_s, scheduler.head_time() - scheduler.now)
        position = cluster.events.position
        await asyncio.sleep(min(interval_s, timeout_s - waited_s + INTERVAL_S_MIN))
    return list(_activities(cluster, timers=timers))


def is_quiet(cluster: SimProtocolCluster) -> bool:
    """Return whether no message, request, save, round or timer is pending."""
    return not any(_activities(cluster, timers=True))


def _activities(cluster: SimProtocolCluster, *, timers: bool) -> Iterator[str]:
    under_way = cluster.under_way()
    examples = {label: f"from {sender} to {to}" for sender, to, label, _ in under_way}
    for label, count in Counter(label for _, _, label, _ in under_way).most_common():
        yield f"{plural(count, f'{label!r} message')} in flight, such as {examples[label]}"
    for name, kind in cluster.unhandled_requests():
        yield f"{name} has yet to handle the request {kind}"
    for name, driver in cluster.drivers().items():
        if cluster.sim.node(name).loop._ready:
            yield f"{name} is {cluster.process_state(name)} and has callbacks to run"
        yield from activities_of(name, driver, timers=timers)
