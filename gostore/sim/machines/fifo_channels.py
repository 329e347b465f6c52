"""Reliable channels between simulated hosts, for protocols that assume them: FIFO, or in any order.

Link faults only delay these messages: a lost message is retransmitted after ``NetConfig.retransmit_s``, and a cut link
holds up the whole queue. As with a broken connection, a message is lost if its receiver is down when it arrives, and
may be lost if its sender dies first. Lossy FIFO channels are the same queues without retransmission: a link fault
loses the message.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final

from gostore.sim.machines.net import Host, Network
from gostore.sim.machines.tie_breaking import TieBreaker

CERTAIN: Final = 1 - 1e-12
"""The loss from which a link counts as cut. A partition of a link that also loses messages may be rounded to just
below 1, and retransmitting until a copy gets through would then never end.
"""

NEGLIGIBLE_S: Final = 10e-6
"""At the default bandwidth, a shorter transmission takes no time. Messages with equal latencies thus stay simultaneous,
so that the seed decides their order.
"""


@dataclass(slots=True, eq=False)
class _Queue:
    """Messages from ``source`` to ``target`` that arrive in order, each with the time at which it is due."""

    source: Host
    target: Host
    messages: deque[tuple[float, bytes]] = field(default_factory=deque)


class ReliableChannels:
    """Delivers each message exactly once, with one queue for each pair of hosts if the channels are ``ordered``.

    ``deliver(target, source, data)`` is called for each message that arrives.
    """

    own = False

    def __init__(
        self,
        net: Network,
        deliver: Callable[[Host, Host, bytes], None],
        *,
        ordered: bool = True,
        retransmits: bool = True,
    ) -> None:
        self._retransmits = retransmits
        self._net = net
        self._deliver = deliver
        self._is_ordered = ordered
        self._queues: dict[_Queue, None] = {}
        """The queues that hold a message. Without order, each message has its own."""
        self._by_source: defaultdict[Host, dict[_Queue, None]] = defaultdict(dict)
        self._latest: dict[tuple[Host, Host], _Queue] = {}
        self._ties = TieBreaker(net.scheduler, self._arrive)

    def send(self, source: Host, target: Host, data: bytes) -> None:
        net = self._net
        now = self._net.scheduler.now
        link = net.links.get(source.name, target.name)
        if not self._retransmits and (link.cut or net.loses(link, source, target, data)):
            net.dropped("cut" if link.cut else "loss", source.index, target.index, data)
            return
        departs, latency_s = net.transit(link, source, target, data)
        if departs - now < NEGLIGIBLE_S and not net.is_limited(link, source):
            departs = now
        arrives = departs + latency_s
        while self._retransmits and link.loss < CERTAIN and net.loses(link, source, target, data):
            arrives += net.config.retransmit_s
        queue = self._latest.get((source, target))
        if queue is not None and queue.messages and self._is_ordered:
            arrives = max(arrives, queue.messages[-1][0])
        else:
            queue = self._latest[source, target] = _Queue(source, target)
            self._queues[queue] = self._by_source[source][queue] = None
            self._ties.add(arrives, arrives, queue)
        queue.messages.append((arrives, data))

    def waiting(self) -> list[tuple[Host, Host, bytes]]:
        """Return (source, target, data) for each message in flight, in sending order within each channel."""
        return [(queue.source, queue.target, data) for queue in self._queues for _, data in queue.messages]

    def busy_until_s(self) -> float | None:
        """Return a time before which some message stays in flight, or None if there is no message."""
        return next((queue.messages[-1][0] for queue in reversed(self._queues) if queue.messages), None)

    def sender_died(self, source: Host) -> None:
        """Lose the messages that were still in the memory of the process on ``source``.

        These are all messages behind a cut link, and a random suffix of each other queue.
        """
        for queue in self._by_source.get(source, ()):
            kept = 0 if self._is_cut(queue) else source.rng.randint(0, len(queue.messages))
            while len(queue.messages) > kept:
                queue.messages.pop()
                self._net.discarded["sender crashed"] += 1

    def _forget(self, queue: _Queue) -> None:
        del self._queues[queue], self._by_source[queue.source][queue]
        if self._latest.get((queue.source, queue.target)) is queue:
            del self._latest[queue.source, queue.target]

    def _is_cut(self, queue: _Queue) -> bool:
        link = self._net.links.get(queue.source.name, queue.target.name)
        return link.cut or link.loss >= CERTAIN

    def _arrive(self, queue: _Queue) -> None:
        """Deliver the first message of a queue, which is now due. If the link is cut, try again later."""
        net = self._net
        now = self._net.scheduler.now
        if not queue.messages:  # they were lost with their sender
            self._forget(queue)
            return
        if self._retransmits and self._is_cut(queue):
            due = now + net.config.retransmit_s
            self._ties.add(due, due, queue)
            return
        _, data = queue.messages.popleft()
        if queue.messages:
            due = max(now, queue.messages[0][0])
            self._ties.add(due, due, queue)
        else:
            self._forget(queue)
        if self._is_cut(queue):
            net.dropped("cut", queue.source.index, queue.target.index, data)
            return
        net.scheduler.trace.message(now, b"O", queue.source.index, queue.target.index, data)
        self._deliver(queue.target, queue.source, data)
