"""The fast path of synchronous rounds: a node hands over, and receives, all its messages of a round together.

A round lasts at least 10 ms. On a network without faults or limits, a small message that is sent early arrives before
that, whatever its latency, so the latency is not even drawn. Each function first tests whether it applies, and
otherwise hands over to the general code of :class:`~gostore.protocol.driver.Driver`.

**The fast path changes nothing in a run**: not its times, its journal, its recording or its hash. A ``trace_sink``
turns it off, and ``tests/sim/test_round_driver.py`` compares the two.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, cast

from gostore.protocol.driver import Driver, fields_received, fields_sent
from gostore.protocol.message_labels import LARGE_BYTES
from gostore.protocol.node import Action, Core, Send, SetTimer
from gostore.protocol.rounds import ROUND_TIMER
from gostore.sim.rounds import RoundMessage

if TYPE_CHECKING:
    from gostore.sim.clock import SimStamps
    from gostore.sim.protocol_process import NodeWire, _Events


class RoundDriver(Driver):
    """A driver for synchronous channels that treats the messages of one callback, or of one round, as a batch."""

    _wire: NodeWire
    _postmark: _Events

    def _do(self, actions: list[Action]) -> None:
        figures = self.figures
        rounds = self._wire._mail.rounds
        source = self._wire._host
        assert rounds is not None
        if not actions or self._wire._mail.carrier is not rounds or not rounds.arrives_in_time(source, len(actions)):
            super()._do(actions)
            return
        figures.callbacks += 1
        hosts = source.net.hosts
        start = 0
        for end, action in enumerate(actions):
            # A sandbox may name any receiver, and the general path ignores one that does not exist.
            if type(action) is Send and len(action[2]) <= LARGE_BYTES and hosts.get(action[0], source) is not source:
                continue
            if start < end:
                self._send_all(actions[start:end])  # type: ignore[arg-type]
            start = end + 1
            if type(action) is SetTimer and action[0] == ROUND_TIMER:
                self._timers.pop(ROUND_TIMER, None)  # the timers are listed in the order in which they were set
                self._timers[ROUND_TIMER] = rounds.set_timer(source, action[1])
            elif type(action) is SetTimer:
                self._set_timer(action)
            elif type(action) is Send:
                self._send(action)
            else:
                self._do_other(action)
        if start < len(actions):
            self._send_all(actions[start:])  # type: ignore[arg-type]
        self._actions_left = left = self._actions_left - len(actions)
        if left < 0:
            self._check_flood()
        if self.after_callback is not None:
            self.after_callback()

    def _send_all(self, sends: list[Send]) -> None:
        figures = self.figures
        bus = self._postmark
        wire = self._wire
        rows = figures.messages
        sent_to = figures.sent_to
        is_on_graph = self._is_on_graph
        sender = bus.node
        now = bus._scheduler.now
        record = bus._journal.append_message
        number = self.sent
        event = bus._seq
        stamp = bus._clock.sent() - 1  # at one instant, the clock only counts
        letters: list[RoundMessage] = []
        for to, label, data in sends:
            number += 1
            stamp += 1
            event += 1
            size = len(data)
            row = rows[label]
            row[0] += 1
            row[2] += size
            if size > figures.bytes_max:  # noqa: PLR1730  # max() is slower
                figures.bytes_max = size
            if is_on_graph:
                sent_to[to] = sent_to.get(to, 0) + 1
            record((sender, event, "send", stamp, now, fields_sent, to, number, label, size, data))
            letters.append((sender, to, number, stamp, now, label, data))
        self.sent = number
        bus._seq = event
        bus._clock.last = stamp
        assert wire._mail.rounds is not None
        wire._mail.rounds.send_in_time(wire._host, letters)

    def take_all(self, letters: list[RoundMessage]) -> bool:
        """Receive a round's messages together and return True, unless the protocol has a callback for each."""
        # A recorder, a grader's sandbox or a subclass has its own ``message``, which must see each.
        if getattr(self.core.message, "__func__", None) is not Core.message:
            return False
        if not self.core.collect([(letter[0], letter[6]) for letter in letters]):
            return False
        bus = self._postmark
        rows = self.figures.messages
        receiver = bus.node
        now = bus._scheduler.now
        record = bus._journal.append_message
        clock = cast("SimStamps", bus._clock)
        event = bus._seq
        last = clock.sent() - 1  # the wall clock is read once, as it is the same for all
        too_late = clock.first_ignored()
        for sender, _, number, stamp, sent_s, label, data in letters:
            row = rows[label]
            row[1] += 1
            row[3] += now - sent_s
            last = (stamp if last < stamp < too_late else last) + 1
            event += 1
            record((receiver, event, "recv", last, now, fields_received, sender, number, label, len(data), None))
        bus._seq = event
        clock.last = last
        self.figures.callbacks += len(letters)
        return True
