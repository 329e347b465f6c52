"""The latest events of a journal, in the order of their arrival.

Most messages of a long simulation are never read. So a message arrives as plain values, and becomes an event when it
is read. Until then the values of all messages share one flat list: with an object for each, Python's
garbage collector would take a tenth of a simulation's time.

One thread adds events, and any thread may read them. Adding takes no lock, as a list or deque is extended in one step.
"""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Callable, Iterable
from itertools import chain, islice
from typing import Any, Final

from gostore.core.events import Event, Fields

Message = tuple[str, int, str, int, float, Fields, str, int, str, int, bytes | None]
"""A ``send`` or ``recv``: the arguments of :func:`event_of`."""

_WIDTH: Final = 11
"""Values for each entry of the flat list."""
_PADDING: Final = (None,) * (_WIDTH - 1)

SLACK: Final = 1.25
"""Unread entries are dropped when there are so many times the limit. Smaller: the list is moved more often."""

_lock: Final = threading.RLock()
"""For taking entries from a flat list. All journals share it, so that one that was read from a file can be pickled."""


class KeptEvents:
    """At most ``size_max`` events; the oldest are dropped. Whoever adds messages calls :meth:`trim` now and then."""

    def __init__(self, size_max: int) -> None:
        self.size_max = size_max
        self._events: deque[Event] = deque(maxlen=size_max)
        self._unread: list[Any] = []
        """What came after ``_events``: messages, and events, of which the other values are None."""
        self._added = 0
        """How many went straight into ``_events``."""
        self._taken = 0
        """How many have left ``_unread``."""
        self.add_message: Callable[[Message], None] = self._unread.extend

    def restore(self, events: Iterable[Event], arrived: int) -> None:
        """Begin with the latest of so many events."""
        self._events += events
        self._added = arrived

    def add(self, event: Event) -> None:
        if self._unread:
            self._unread += (event, *_PADDING)
        else:
            self._events.append(event)
            self._added += 1

    def trim(self) -> None:
        """Free the memory of unread entries beyond the limit."""
        if len(self._unread) > SLACK * self.size_max * _WIDTH:
            with _lock:
                self._take(len(self._unread) - self.size_max * _WIDTH, ())

    @property
    def arrived(self) -> int:
        """How many there were so far, the dropped ones included."""
        with _lock:
            return self._added + self._taken + len(self._unread) // _WIDTH

    def read(self) -> tuple[Event, ...]:
        """All of them, oldest first."""
        with _lock:
            if end := len(self._unread):
                values = iter(self._unread[max(0, end - self.size_max * _WIDTH) : end])
                entries = zip(*(values,) * _WIDTH, strict=True)
                self._take(end, [entry[0] if entry[1] is None else event_of(*entry) for entry in entries])
            return tuple(self._events)

    def latest(self, count: int, fits: Callable[[Event], bool]) -> list[Event]:
        """The last ``count`` that fit, oldest first. Earlier messages remain unread."""
        found: list[Event] = []
        with _lock:
            unread = map(self._read_at, reversed(range(0, len(self._unread), _WIDTH)))
            for event in islice(chain(unread, reversed(tuple(self._events))), self.size_max):
                if len(found) >= count:
                    break
                if fits(event):
                    found.append(event)
        return found[::-1]

    def _read_at(self, place: int) -> Event:
        """The entry that begins at this place of the flat list."""
        entry = self._unread[place : place + _WIDTH]
        event: Event = entry[0] if entry[1] is None else event_of(*entry)
        self._unread[place : place + _WIDTH] = (event, *_PADDING)
        return event

    def _take(self, end: int, events: Iterable[Event]) -> None:
        """The unread values before ``end`` have become these events."""
        if end > 0:
            self._events += events  # first: an event that is added meanwhile must follow them
            self._taken += end // _WIDTH
            del self._unread[:end]


def event_of(node: str, seq: int, kind: str, stamp: int, time_s: float, fields: Fields, *parts: Any) -> Event:
    """The values of an :class:`Event`, but for its fields, which ``fields`` makes of ``parts``.

    ``parts``: the other node, the number of the message, its label, its size, and its content, which only a ``send``
    has.
    """
    if kind == "recv":
        return Event(node, seq, kind, stamp, time_s, (parts[0], -parts[1]), fields(*parts[:-1]))
    return Event(node, seq, kind, stamp, time_s, None, fields(*parts))
