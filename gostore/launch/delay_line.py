"""Holds the messages that arrive at a node process back for the latency that ``gs.launch`` was given.

The receiver does this, so that a message is in flight as on a real network: it survives the crash of its sender, and
the acknowledgements of a FIFO channel add no round trips.
"""

from __future__ import annotations

import time
from collections import defaultdict, deque
from collections.abc import Callable, Hashable
from random import Random
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from gostore.launch.protocol_node import Take


class DelayLine:
    """Passes each message to ``take`` after its latency. ``call_later`` starts a timer that is never early."""

    def __init__(
        self, take: Callable[[Take], None], call_later: Callable[[float, Callable[[Hashable], None], Hashable], object]
    ) -> None:
        self.samples: dict[str, list[float]] = {}
        """Samples of the latency from each sender. Other senders' messages pass at once."""
        self.keeps_order = False
        self.held = 0
        self._take = take
        self._call_later = call_later
        self._rng = Random()
        self._queues: defaultdict[Hashable, deque[tuple[float, Take]]] = defaultdict(deque)
        """If the order is kept, the held messages of each sender, with the times at which they are due."""

    def add(self, message: Take) -> None:
        """Accept a message from the machine's own network."""
        sender = message[0]
        if sender not in self.samples:
            self._take(message)
            return
        self.held += 1
        delay_s = self._rng.choice(self.samples[sender])
        if self.keeps_order:
            self._queues[sender].append((time.monotonic() + delay_s, message))
            self._call_later(delay_s, self._release_due, sender)
        else:
            self._call_later(delay_s, lambda _: self._release(message), sender)

    def _release_due(self, sender: Hashable) -> None:
        queue = self._queues[sender]
        while queue and queue[0][0] <= time.monotonic():
            self._release(queue.popleft()[1])

    def _release(self, message: Take) -> None:
        self.held -= 1
        self._take(message)
