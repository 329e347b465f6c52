"""Reliable FIFO channels between simulated hosts, for protocols that assume them.

Link faults only delay these messages: a lost message is retransmitted after ``NetConfig.retransmit_s``, and a cut link
holds up the whole queue. A message is lost only if its receiver is down when it arrives, as with a broken connection.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable

from gostore.sim.net import Host, Network
from gostore.sim.tie_breaking import TieBreaker


class FifoChannels:
    """Reliable FIFO channels, with one queue per ordered pair of hosts.

    ``deliver(target, source, data)`` is called for each message that arrives.
    """

    own = False

    def __init__(self, net: Network, deliver: Callable[[Host, Host, bytes], None]) -> None:
        self._net = net
        self._deliver = deliver
        self._queues: dict[tuple[str, str], deque[tuple[float, bytes]]] = {}
        self._ties = TieBreaker(net.scheduler, self._arrive)

    def send(self, source: Host, target: Host, data: bytes) -> None:
        net, now = self._net, self._net.scheduler.now
        link, rng = net.links.get(source.name, target.name), source.rng
        arrives = now + net.draw_s(link, source, target, data)
        if link.loss < 1:
            while link.loss and rng.random() < link.loss:
                arrives += net.config.retransmit_s
        queue = self._queues.setdefault((source.name, target.name), deque())
        if queue:
            arrives = max(arrives, queue[-1][0])
        queue.append((arrives, data))
        if len(queue) == 1:
            self._ties.add(arrives, arrives, (source, target))

    def waiting(self) -> list[tuple[Host, Host, bytes]]:
        """Return (source, target, data) for each message in flight, in sending order within each channel."""
        hosts = self._net.hosts
        return [(hosts[a], hosts[b], data) for (a, b), queue in self._queues.items() for _, data in queue]

    def _arrive(self, pair: tuple[Host, Host]) -> None:
        """Deliver the first message of a channel, which is now due. If the link is cut, try again later."""
        source, target = pair
        net, now = self._net, self._net.scheduler.now
        queue = self._queues[source.name, target.name]
        if net.links.get(source.name, target.name).cut:
            due = now + net.config.retransmit_s
            self._ties.add(due, due, pair)
            return
        _, data = queue.popleft()
        if queue:
            due = max(now, queue[0][0])
            self._ties.add(due, due, pair)
        net.scheduler.trace.message(now, b"O", source.index, target.index, data)
        self._deliver(target, source, data)
