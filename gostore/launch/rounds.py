"""Synchronous rounds and the detection of quiescence on real processes.

The launching process is the synchronizer, and the protocol's messages go directly from node to node. A round has three
phases, each of which ends when all running nodes have answered:

1. ``close``: a node completes its saves, closes its outbox, and defers its timers and requests.
2. ``flush``: it sends the closed outbox, until each receiver has acknowledged it, is down or is cut off.
3. ``turn``: it handles what it has received, as :mod:`gostore.protocol.rounds` describes, and then what it deferred.

If ``set_graph`` has a function, the next graph applies between ``flush`` and ``turn``. Before that, a phase ``accept``
lets each node check its messages against the old graph.

A paused node holds up the round, and the receivers of a node that is killed in phase 2 are a subset of its neighbours.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Hashable
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from gostore.common.errors import GoStoreError
from gostore.protocol import DATAGRAM_CHANNELS
from gostore.protocol.driver import Timer
from gostore.protocol.rounds import ROUND_S, ROUND_TIMER, HeldTimer
from gostore.store.comm.peers import CASTS_WAITING_S_MAX

if TYPE_CHECKING:
    from gostore.launch.protocol_cluster import ProtocolProcesses
    from gostore.launch.protocol_node import ProtocolNode, Take

Fields = tuple[int, int, float, str, bytes]
"""A message's number, timestamp, send time, label and value."""

TIMER_S_MIN: Final = 0.001
"""The shortest timer. The handle that uvloop returns for a shorter one cannot tell when it is due."""


POLL_TIMEOUT_S: Final = 1.0

LOSS_S: Final = CASTS_WAITING_S_MAX + 0.5
"""The time without any activity after which a datagram that has not arrived counts as lost, beyond injected delays."""

IDLE_S: Final = 0.05
"""The time between two polls of nodes that need no round."""


class NodeRounds:
    """One node's side of the rounds. Each phase may be repeated, and returns whether the node has completed it."""

    def __init__(self, node: ProtocolNode) -> None:
        self.outbox: list[tuple[str, Fields]] = []
        self.inbox: list[Take] = []
        self._accepted: list[Take] = []
        """The messages of the round that is ending whose links are known to have worked."""
        self.turns = 0
        self._node = node
        self._closed: list[tuple[str, Fields]] | None = None
        """The messages of the round that is ending, as far as they have not been passed to the channels."""
        self._deferred: list[Callable[[], None]] = []

    @property
    def has_messages(self) -> bool:
        """Whether this node holds messages that only the end of a round delivers."""
        return bool(self.outbox or self.inbox or self._accepted or self._closed)

    def call_later(self, seconds: float, function: Callable[[Hashable], None], name: Hashable) -> Timer:
        """Start a timer of the protocol, which expires between two rounds unless it is the round timer."""
        loop = asyncio.get_running_loop()
        if name == ROUND_TIMER:
            return HeldTimer(loop.time() + seconds)

        def expire() -> None:
            if not timer.cancelled():  # by the turn for which it has waited
                function(name)

        timer = loop.call_later(max(seconds, TIMER_S_MIN), self.between_rounds, expire)
        return timer

    def between_rounds(self, callback: Callable[[], None]) -> None:
        """Run ``callback`` now or, if a round is ending, after this node's turn."""
        if self._closed is None:
            callback()
        else:
            self._deferred.append(callback)

    def close(self, running: list[str]) -> bool:
        if self._closed is None and self._node.driver is not None and not self._node.driver.saves:
            self._closed = self.outbox
            self.outbox = []
        return self._closed is not None

    def flush(self, running: list[str]) -> bool:
        node = self._node
        for to, message in self._closed or ():
            if to == node.env.name:
                self.inbox.append((to, *message))
            elif to in running and node.env.rng.random() >= node.fault(to).drop:
                node.ordered.send(to, message)
            else:
                node.env.events.publish("drop", peer=to, reason="fault", bytes=len(message[-1]))
        self._closed = self._closed and []
        for to in node.ordered.receivers():
            if to not in running or node.fault(to).drop >= 1:
                node.ordered.discard(to)
        return not node.ordered.receivers()

    def accept(self, running: list[str]) -> bool:
        arrived = self.inbox
        self.inbox = []
        if self._closed is not None and self._node.driver is not None:
            self._accepted += filter(self._node.accepts, arrived)
        return True

    def turn(self, nodes: list[str]) -> bool:
        driver = self._node.driver
        self.accept(nodes)
        inbox = self._accepted
        self._accepted = []
        if self._closed is None or driver is None:  # the call is a repetition, or the node has just restarted
            return True
        self.turns += 1
        places = {name: place for place, name in enumerate(nodes)}
        for message in sorted(inbox, key=lambda message: places.get(message[0], -1)):
            self._node.deliver(message)
        if any(name == ROUND_TIMER for name, _ in driver.timers_left()):
            driver.fire(ROUND_TIMER)
        deferred = self._deferred
        self._deferred = []
        self._closed = None
        for callback in deferred:
            callback()
        return True


async def call_nodes(cluster: ProtocolProcesses, names: list[str], function: str, *args: Any) -> dict[str, Any]:
    """Return each node's result of a function of its protocol service, or None if it has not answered."""

    async def call(name: str) -> Any:
        try:
            connection = cluster.checked_connection()
            reply = await connection.call_node(name, "protocol", function, *args, timeout_s=POLL_TIMEOUT_S)
        except GoStoreError:
            return None
        return reply.value

    return dict(zip(names, await asyncio.gather(*map(call, names)), strict=True))


async def run_rounds(cluster: ProtocolProcesses) -> None:
    """End one round after another whenever a node needs it, until the task is cancelled."""
    while True:
        await asyncio.sleep(ROUND_S)
        reports = await call_nodes(cluster, cluster.begun_nodes(), "activity", False)
        if not any(report and report["needs_round"] for report in reports.values()):
            await asyncio.sleep(IDLE_S)
            continue
        await _complete(cluster, "close")
        await _complete(cluster, "flush")
        cluster.note_round(has_ended=False)
        order = list(cluster.nodes)
        if cluster.has_graph_per_round:
            await _complete(cluster, "accept")
            await cluster.enter_next_graph(partial(_complete, cluster, "turn", order=order))
        await _complete(cluster, "turn", order=order)
        cluster.note_round(has_ended=True)


async def _complete(
    cluster: ProtocolProcesses, phase: str, only: Collection[str] | None = None, *, order: list[str] | None = None
) -> None:
    """Repeat a phase on each node, or ``only`` on some, until it has completed it or is down.

    ``order`` has all senders of the round, for the phase ``turn``.
    """
    waiting = [name for name in cluster.begun_nodes() if only is None or name in only]
    while waiting:
        names = order or cluster.begun_nodes()
        results = await call_nodes(cluster, waiting, "round", phase, names)
        if waiting := [name for name in cluster.begun_nodes() if name in results and not results[name]]:
            await asyncio.sleep(ROUND_S / 5)


async def wait_quiet(cluster: ProtocolProcesses, timeout_s: float, *, timers: bool) -> list[str]:
    """Wait for quiescence and return an empty list, or describe the activities that remain after ``timeout_s``.

    Two polls in a row must find the same counts of sent and received messages (the four-counter method of Mattern,
    "Algorithms for distributed termination detection", 1987).
    """
    now = asyncio.get_running_loop().time
    deadline_s = now() + timeout_s
    changed_s = now()
    before = None
    while True:
        reports = await call_nodes(cluster, cluster.begun_nodes(), "activity", timers)
        activities = [f"{name} does not answer" for name, report in reports.items() if report is None]
        answers = {name: report for name, report in reports.items() if report is not None}
        for name, report in answers.items():
            activities += report["activities"]
            activities += [f"{name} has messages for {to}" for to in report["receivers"] if to in reports]
        missing = sum(report["sent"] - report["received"] for report in answers.values())
        if reports != before or cluster.is_within_round:
            before = reports
            changed_s = now()
            activities.append("the nodes are still running callbacks")
        elif cluster.channels in DATAGRAM_CHANNELS and now() - changed_s < _datagram_lifetime_s(cluster, missing):
            activities.append("messages may be in flight")
        if not activities or now() >= deadline_s:
            return activities
        await asyncio.sleep(ROUND_S)


def _datagram_lifetime_s(cluster: ProtocolProcesses, missing: int) -> float:
    """Return how long a datagram may still arrive if the nodes have sent ``missing`` more than they received."""
    if not missing and not cluster.fault_log.recent:  # duplicates and restarts can balance the counts by chance
        return 0.0
    delays = [fault.arguments for fault in cluster.fault_log.recent if fault.kind == "delay"]
    return LOSS_S + sum(float(one["delay_s"] + one.get("jitter_s", 0.0)) for one in delays)
