"""The fast path of a simulated protocol: the most frequent messages and timers go from the heap straight to the driver.

A message normally passes through a dozen layers (driver, event bus, clock, wire, network, socket and event loop), whose
calls take more time than their work. :class:`DirectDriver` does the same work in a few functions, for small datagrams
over links that at most lose them. Each function first tests whether it applies, and otherwise hands over to the layers.

**The fast path changes nothing in a run**: not its times, its journal, its recording or its hash. A ``trace_sink``
turns it off, and ``tests/sim/test_direct_driver.py`` compares the two.
"""

from __future__ import annotations

from collections.abc import Hashable
from heapq import heappush
from math import floor
from typing import TYPE_CHECKING, Any

from gostore.protocol.driver import Driver, fields_received, fields_sent
from gostore.protocol.message_labels import LARGE_BYTES
from gostore.protocol.node import Action, Send, SetTimer
from gostore.recordings.recorder import MESSAGE, TIMER, RecordingProtocol
from gostore.sim.handles import PlainTimer, SimTimer
from gostore.sim.links import QUANTILE_SCALE, Link
from gostore.sim.net import Host, Network
from gostore.sim.protocol_packets import PORT, Parts, pack_parts, packet_of
from gostore.sim.scheduler import Entry
from gostore.sim.trace import message_mark

if TYPE_CHECKING:
    from gostore.sim.protocol_process import NodeWire, _Events

_InFlight = tuple[Host, Host, Link, bytes, Parts]
"""A message in the heap: its source, target, link, bytes and fields."""


class DirectDriver(Driver):
    """A driver that sends and receives through the scheduler's heap whenever nothing but loss stands in the way."""

    _wire: NodeWire
    _postmark: _Events
    _program: RecordingProtocol

    def _do(self, actions: list[Action], is_stamped: bool = False) -> None:  # noqa: PLR0912, PLR0915  # inlined for speed
        """Perform the actions. ``is_stamped`` says that the logical clock already has the present time."""
        figures, wire = self.figures, self._wire
        scheduler = wire._scheduler
        figures.callbacks += 1
        for action in actions:
            if type(action) is Send:
                to, label, data = action
                net, source, size = wire._net, wire._host, len(data)
                target, links = net.hosts.get(to, source), net.links
                link = links.default if links.is_uniform else links.get(source.name, to)
                if target is source or size > LARGE_BYTES or not link.only_loses or wire._mail.carrier is not None:
                    self._send(action)
                    continue
                self.sent = number = self.sent + 1
                row = figures.messages[label]
                row[0] += 1
                row[2] += size
                if size > figures.bytes_max:  # noqa: PLR1730  # max() is slower
                    figures.bytes_max = size
                if self._is_on_graph:
                    figures.sent_to[to] = figures.sent_to.get(to, 0) + 1
                bus, now = self._postmark, scheduler.now
                if is_stamped:
                    bus._clock.last = stamp = bus._clock.last + 1
                else:
                    stamp, is_stamped = bus._clock.sent(), True
                record = bus._journal.append_message
                bus._seq = event = bus._seq + 1
                record((source.name, event, "send", stamp, now, fields_sent, to, number, label, size, data))
                packet = pack_parts(parts := (number, stamp, now, label, data))
                if link.loss and net.loses(link, source, target, packet):
                    net.dropped("loss", source.index, target.index, packet_of(parts))
                    continue
                if link.bandwidth is None and not link.jitter_s:  # Network.transit and Link.draw_s, inlined
                    start = source.nic_free_at if source.nic_free_at > now else now
                    source.nic_free_at = departs = start + len(packet) / source.bandwidth
                    factor = link.quantiles[floor(source.rng.random() * QUANTILE_SCALE)]
                    latency_s = link.latency_s * factor + link.delay_s
                else:
                    departs, latency_s = net.transit(link, source, target, packet)
                scheduler.seq = seq = scheduler.seq + 1
                heappush(scheduler.heap, (departs + latency_s, seq, _arrive, (source, target, link, packet, parts)))
            elif type(action) is SetTimer and not wire._node.is_clock_read:
                name, seconds = action
                if name in self._timers:
                    self._cancel(name)
                when = scheduler.now + seconds
                self._timers[name] = timer = PlainTimer(when, (_expire, self, name), wire._context, scheduler)
                scheduler.seq = seq = scheduler.seq + 1
                heappush(scheduler.heap, (when, seq, _fire, timer))
            else:
                self._do_other(action)
        self._actions_left = left = self._actions_left - len(actions)
        if left < 0:
            self._check_flood()
        if self.after_callback is not None:
            self.after_callback()

    def _receive(self, message: _InFlight) -> None:
        number, stamp, sent_s, label, data = message[4]
        bus, sender = self._postmark, message[0].name
        now, record = bus._scheduler.now, bus._journal.append_message
        row = self.figures.messages[label]
        row[1] += 1
        row[3] += now - sent_s
        stamp = bus._clock.received(stamp)
        bus._seq = event = bus._seq + 1
        record((bus.node, event, "recv", stamp, now, fields_received, sender, number, label, len(data), None))
        if (log := self._program.inline) is None:
            self._program.number = number
            actions = self.core.message(sender, data)
        else:
            add, handle, _, did = log
            add((MESSAGE, now, sender, number, data))
            actions = did(handle(sender, data))
        if actions or self.after_callback is not None:
            self._do(actions, True)
        else:
            self.figures.callbacks += 1


def _fire(timer: SimTimer) -> None:
    scheduler, timer._scheduler = timer._scheduler, None
    if not timer._cancelled:
        _, driver, name = timer.call
        loop = driver._wire._loop
        if not loop.run_if_idle(timer._context, _expire, driver, name):
            loop.post(timer)
    elif scheduler is not None:
        scheduler.cancelled -= 1


def _expire(driver: DirectDriver, name: Hashable) -> None:
    driver._timers.pop(name, None)
    if (log := driver._program.inline) is None or type(name) is not str:
        driver._do(driver.core.timer(name))
    else:
        add, _, handle, did = log
        add((TIMER, driver._wire._scheduler.now, name))
        driver._do(did(handle(name)))


def _arrive(message: _InFlight) -> None:
    source, target, _, packet, _ = message
    net, wire = target.net, target.direct
    links = net.links
    link = links.default if links.is_uniform else links.get(source.name, target.name)
    if wire is None or link.cut or wire.queued_bytes or wire._mail.link_history is not None:
        net._arrive(_datagram(message))
        return
    scheduler = net.scheduler
    trace = scheduler.trace
    trace.messages += 1
    if (buffer := trace.buffer) is not None:
        buffer += message_mark(scheduler.now, b"D", source.index, target.index, len(packet))
        buffer += packet
    if not wire._loop.run_if_idle(wire._context, _receive, wire._driver, message):
        wire.receive(packet_of(message[-1]), (source.address, PORT))


_receive = DirectDriver._receive


def _datagram(message: _InFlight) -> Any:
    source, target, link, _, parts = message
    return source, target, link, (source.address, PORT), (target.address, PORT), packet_of(parts)


def is_direct_message(entry: Entry) -> bool:
    """Return whether an entry of the scheduler's heap is the arrival of a message on the fast path."""
    return entry[2] is _arrive


def owner_of_direct_timer(entry: Entry) -> str | None:
    """Return the name of the node whose pending timer on the fast path an entry of the heap is, or None."""
    if entry[2] is not _fire or entry[3].cancelled():
        return None
    driver: DirectDriver = entry[3].call[1]
    return driver._wire._host.name


def expose_datagrams(net: Network) -> None:
    """Turn the messages on the fast path into ordinary datagrams, before the network's contents are inspected."""
    heap = net.scheduler.heap
    for index, (when, seq, function, message) in enumerate(heap):
        if function is _arrive:
            heap[index] = when, seq, net._arrive, _datagram(message)
