"""Detects the instant at which a simulated protocol becomes quiescent, without any work in the nodes' callbacks.

Theory of operation. Listing all activities takes time in proportion to the nodes and messages, but one activity is
enough to know that the protocol is busy. A *look* therefore searches the scheduler's heap for such a witness. A message
in flight is one until it arrives, so the next look is due then. A timer may be cancelled by any callback, so the next
look follows the next event. Only if there is no witness are all activities listed, which normally happens once.

A look is an entry of the heap that runs no callback of a node, so it does not change the run.
"""

from __future__ import annotations

import asyncio
import math
from collections import Counter
from collections.abc import Iterator
from itertools import chain
from typing import TYPE_CHECKING, Final

from gostore.common.plural import plural
from gostore.protocol.activities import activities_of
from gostore.sim.machines.fifo_channels import ReliableChannels
from gostore.sim.machines.loop import SimLoop
from gostore.sim.machines.scheduler import Entry
from gostore.sim.protocol.direct_driver import is_direct_message, owner_of_direct_timer
from gostore.store.client.nodes import ProcessState

if TYPE_CHECKING:
    from gostore.sim.protocol.cluster import SimProtocolCluster
    from gostore.sim.protocol.process import ProtocolNodeRecord

LATE_ENTRIES: Final = 4
"""The number of entries at the end of the heap that are tried first. They tend to be due late, which saves looks."""


async def wait_quiet(cluster: SimProtocolCluster, timeout_s: float, *, timers: bool) -> list[str]:
    """Wait for quiescence and return an empty list, or describe the activities that remain after ``timeout_s``."""
    wait = _QuietWait(cluster, cluster.sim.now + timeout_s, timers=timers)
    cluster.sim.scheduler.after(0.0, _look, wait)
    return await wait.result


def is_quiet(cluster: SimProtocolCluster) -> bool:
    """Return whether no message, request, save, round or timer is pending."""
    return not any(_activities(cluster, timers=True))


def _look(wait: _QuietWait) -> None:
    if not wait.result.done():  # otherwise the wait was cancelled
        wait.look()


class _QuietWait:
    """One call of :func:`wait_quiet`."""

    def __init__(self, cluster: SimProtocolCluster, deadline_s: float, *, timers: bool) -> None:
        self.result: asyncio.Future[list[str]] = asyncio.get_running_loop().create_future()
        self._cluster = cluster
        self._scheduler = cluster.sim.scheduler
        self._net = cluster.sim.net
        self._deadline_s = deadline_s
        self._counts_timers = timers

    def look(self) -> None:
        now_s = self._scheduler.now
        next_event_s = self._next_event_s(0)
        busy_until_s = self._find_witness()
        # Whatever else is due at this instant, such as the caller's next request, may still make the nodes busy.
        is_instant_over = next_event_s > now_s
        activities = _activities(self._cluster, timers=self._counts_timers)
        if is_instant_over and now_s >= self._deadline_s:
            self.result.set_result(list(activities))
        elif is_instant_over and busy_until_s is None and not any(activities):
            self.result.set_result([])
        else:
            next_look_s = max(next_event_s, busy_until_s or now_s)
            self._scheduler.at(min(next_look_s, self._deadline_s), _look, self)

    def _next_event_s(self, index: int) -> float:
        """Return the earliest time in the part of the heap from ``index`` down, without the looks of other waits."""
        heap = self._scheduler.heap
        if index >= len(heap):
            return math.inf
        if heap[index][2] is not _look:
            return heap[index][0]
        return min(self._next_event_s(2 * index + 1), self._next_event_s(2 * index + 2))

    def _find_witness(self) -> float | None:
        """Return a time until which the protocol is busy, at least the present, or None if there is no witness."""
        cluster = self._cluster
        now_s = self._scheduler.now
        if cluster.mail.rounds is not None and cluster.mail.rounds.is_busy:
            return now_s if cluster.is_within_round else cluster.mail.rounds.ends_s
        carrier = cluster.mail.carrier
        if isinstance(carrier, ReliableChannels) and (until_s := carrier.busy_until_s()) is not None:
            return until_s
        if self._net.ties is not None and (until_s := self._net.ties.latest_moment()) is not None:
            return until_s
        heap = self._scheduler.heap
        for entry in chain(heap[-LATE_ENTRIES:], heap):
            if is_direct_message(entry) or entry[2] == self._net._arrive:
                return entry[0]
            if self._keeps_node_busy(entry):
                return now_s
        shared = cluster.node_context
        return now_s if shared.requests.is_under_way() or shared.unready.has(self._is_working) else None

    def _keeps_node_busy(self, entry: Entry) -> bool:
        """Return whether an entry of the heap belongs to a node that has callbacks to run, or a timer that counts."""
        loop = getattr(entry[2], "__self__", None)
        name = loop.name if isinstance(loop, SimLoop) else owner_of_direct_timer(entry)
        record = self._cluster.node_context.places.get(name or "")
        if record is None or record.driver is None:
            return False
        if self._counts_timers and record.driver.has_timer():
            return True
        return bool(self._cluster.sim.nodes[record.name].loop._ready)

    def _is_working(self, record: ProtocolNodeRecord) -> bool:
        """Return whether an unready node will run a callback. One that is merely paused is at rest."""
        return record.life is not ProcessState.PAUSED or bool(self._cluster.sim.nodes[record.name].loop._ready)


def _activities(cluster: SimProtocolCluster, *, timers: bool) -> Iterator[str]:
    under_way = cluster.under_way()
    examples = {label: f"from {sender} to {to}" for sender, to, label, _ in under_way}
    for label, count in Counter(label for _, _, label, _ in under_way).most_common():
        yield f"{plural(count, f'{label!r} message')} in flight, such as {examples[label]}"
    for name, kind in cluster.unhandled_requests():
        yield f"{name} has yet to handle the request {kind}"
    for name, _ in cluster.replies_in_flight():
        yield f"a reply of {name} is on its way"
    for name, driver in cluster.drivers().items():
        if cluster.sim.node(name).loop._ready:
            yield f"{name} is {cluster.process_state(name)} and has callbacks to run"
        yield from activities_of(name, driver, timers=timers)
