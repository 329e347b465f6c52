"""The fast path of synchronous rounds: a node hands over, and receives, all its messages of a round together.

A round lasts at least 10 ms. On a network without faults or limits, a small message that is sent early arrives before
that, whatever its latency, so the latency is not even drawn. Each function first tests whether it applies, and
otherwise hands over to the general code of :class:`~gostore.protocol.driver.Driver`.

**The fast path changes nothing in a run**: not its times, its journal, its recording or its hash. A ``trace_sink``
turns it off, and ``tests/sim/protocol/test_round_driver.py`` compares the two.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain
from operator import itemgetter
from typing import TYPE_CHECKING, Final

from gostore.protocol.driver import Driver, fields_received, fields_sent
from gostore.protocol.message_labels import LARGE_BYTES
from gostore.protocol.node import Action, Core, Send, SetTimer
from gostore.protocol.rounds import ROUND_TIMER
from gostore.sim.protocol.rounds import RoundMessage, SynchronousChannels

if TYPE_CHECKING:
    from gostore.sim.machines.clock import SimStamps
    from gostore.sim.protocol.process import NodeWire, _Events

_sender_and_data: Final = itemgetter(0, 6)
"""Selects the sender and the serialized value of a :data:`~gostore.sim.protocol.rounds.RoundMessage`."""


class RoundDriver(Driver):
    """A driver for synchronous channels that treats the messages of one callback, or of one round, as a batch."""

    _wire: NodeWire
    _postmark: _Events

    def _do(self, actions: list[Action]) -> None:
        """Perform the actions of one callback in order. Consecutive messages that arrive in time leave as a batch."""
        wire = self._wire
        rounds = wire._mail.rounds
        assert rounds is not None
        # Another carrier has taken over the messages, and must see each of them.
        if wire._mail.carrier is not rounds:
            super()._do(actions)
            return
        self.figures.callbacks += 1
        remaining = iter(actions)
        for action in remaining:
            unbatched: Action | None = action
            if type(action) is Send and rounds.arrives_in_time(wire._host, len(actions)):
                # The batch takes its messages out of `remaining`, and returns the action that has ended it.
                unbatched = self._send_batch(chain((action,), remaining), rounds)
            if type(unbatched) is SetTimer and unbatched.name == ROUND_TIMER:
                self._timers.pop(ROUND_TIMER, None)  # the timers are listed in the order in which they were set
                self._timers[ROUND_TIMER] = rounds.set_timer(wire._host, unbatched.seconds)
            elif type(unbatched) is Send:
                self._send(unbatched)
            elif unbatched is not None:
                self._do_other(unbatched)
        self._actions_left = actions_left = self._actions_left - len(actions)
        if actions_left < 0:
            self._check_flood()
        if self.after_callback is not None:
            self.after_callback()

    def _send_batch(self, actions: Iterator[Action], rounds: SynchronousChannels) -> Action | None:
        """Send the first actions for as long as they are small messages to other nodes. Return the next one, if any."""
        # This loop runs for every message, so its counters are local variables, which are written back at the end.
        figures = self.figures
        bus = self._postmark
        source = self._wire._host
        hosts = source.net.hosts
        sent_to = figures.sent_to
        is_on_graph = self._is_on_graph
        sender = bus.node
        now = bus._scheduler.now
        record = bus._journal.append_message
        number = self.sent
        event_seq = bus._seq
        stamp = bus._clock.sent() - 1  # at one instant, the clock only counts
        callback = bus.issuer or figures.callbacks
        letters: list[RoundMessage] = []
        next_action = None
        for action in actions:
            if type(action) is not Send:
                next_action = action
                break
            to, label, data = action
            size = len(data)
            # A sandbox may name any receiver, and the general path ignores one that does not exist.
            if size > LARGE_BYTES or to == sender or to not in hosts:
                next_action = action
                break
            number += 1
            stamp += 1
            event_seq += 1
            row = figures.messages[label]
            row.sent += 1
            row.sent_bytes += size
            if size > figures.bytes_max:  # noqa: PLR1730  # max() is slower
                figures.bytes_max = size
            if is_on_graph:
                sent_to[to] = sent_to.get(to, 0) + 1
            record((sender, event_seq, "send", stamp, now, fields_sent, to, number, label, size, data, callback))
            letters.append((sender, to, number, stamp, now, label, data))
        self.sent = number
        bus._seq = event_seq
        bus._clock.last = stamp
        if letters:
            rounds.send_in_time(source, letters)
        return next_action

    def take_all(self, letters: list[RoundMessage]) -> bool:
        """Receive a round's messages together, and return True.

        Return False, without any effect, if each message must be handled separately, as when it runs a callback.
        """
        # A recorder, a grader's sandbox or a subclass has its own ``message``, which must see each.
        if getattr(self.core.message, "__func__", None) is not Core.message:
            return False
        if not self.core.collect(tuple(map(_sender_and_data, letters))):
            return False
        bus = self._postmark
        rows = self.figures.messages
        receiver = bus.node
        now = bus._scheduler.now
        record = bus._journal.append_message
        clock: SimStamps = bus._clock  # type: ignore[assignment]  # cast() would take time
        event_seq = bus._seq
        last_stamp = clock.sent() - 1  # the wall clock is read once, as it is the same for all
        first_ignored_stamp = clock.first_ignored()
        callback = self.figures.callbacks
        for sender, _, number, stamp, sent_s, label, data in letters:
            row = rows[label]
            row.received += 1
            row.delay_s += now - sent_s
            if last_stamp < stamp < first_ignored_stamp:  # the logical clock ignores a timestamp that is too far ahead
                last_stamp = stamp
            last_stamp += 1
            event_seq += 1
            callback += 1
            record((
                receiver, event_seq, "recv", last_stamp, now, fields_received, sender, number, label, len(data), None,
                callback,
            ))  # fmt: skip
        bus._seq = event_seq
        clock.last = last_stamp
        self.figures.callbacks = callback
        return True
