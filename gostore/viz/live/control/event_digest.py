"""Counts a cluster's events in the client thread, and keeps those that explain its present state."""

from __future__ import annotations

import contextlib
import threading
from collections import deque
from collections.abc import Callable, Mapping
from typing import Any, Final, NamedTuple

from gostore.clusters.journal.event_clock import EventClock, clock_of
from gostore.common.events import Event
from gostore.viz.live.cluster_interface import EventSource
from gostore.viz.live.event_downsampling import Sampler
from gostore.viz.live.event_ticker import LINES_MAX, SHOWN, Ticker
from gostore.viz.status.recent_events import EVENTS_MAX, KINDS, RecentEvents
from gostore.viz.status.state import zones_of

QUIET_UPDATE_S: Final = 1.0
"""Seconds between two updates to the front end while the only traffic is failure detection."""


class Tick(NamedTuple):
    """The events since the last update: messages, lines of the ticker, and changes of the nodes' states."""

    pulses: list[list[Any]]
    lines: list[Any]
    states: list[Event]
    time_s: float
    is_quiet: bool


class EventDigest:
    """What a view knows of its cluster's events. Hold ``lock`` to use the lines of the ``ticker``."""

    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.past = RecentEvents()
        """The latest result of :meth:`renew_past`."""
        self._sampler = Sampler()
        self._effects: deque[Event] = deque(maxlen=EVENTS_MAX)
        self._faults: deque[Event] = deque(maxlen=EVENTS_MAX)
        """Kept apart, so that their many effects do not push out the faults that are still in force."""
        self._is_past_outdated = True
        self._quiet_s = 0.0
        self._subscription = contextlib.ExitStack()

    @property
    def ticker(self) -> Ticker:
        return self._sampler.ticker

    def set_origin(self, journal: EventSource, snapshot: Mapping[str, Any]) -> None:
        """Tell the ticker from when a cluster's times count."""
        self.ticker.started_ms = snapshot.get("started_ms")
        self.ticker.clock = clock_of(journal, snapshot.get("started_ms"))
        self.ticker.zones = zones_of(snapshot)

    def subscribe(self, journal: EventSource, listen: Callable[[], Callable[[], None]]) -> None:
        """Begin with a journal's recent events. ``listen`` has further ones added, and returns what cancels that."""
        with self.lock:  # New events wait. The ticker merges an event that is both replayed and delivered.
            self._subscription.callback(listen())
            for event in journal.recent(LINES_MAX, kinds=SHOWN, wait=False):
                self.ticker.add(event)
            effects = [kind for kind in KINDS if kind != "fault"]
            self._effects.extend(journal.recent(EVENTS_MAX, kinds=effects, wait=False))
            self._faults.extend(journal.recent(EVENTS_MAX, kinds=["fault"], wait=False))
            self._is_past_outdated = True

    def unsubscribe(self) -> None:
        self._subscription.close()

    def clear(self) -> None:
        with self.lock:
            self._sampler = Sampler()
            self._effects.clear()
            self._faults.clear()

    def add(self, event: Event) -> None:
        with self.lock:
            self._sampler.add(event)
            if event.kind in KINDS:
                (self._faults if event.kind == "fault" else self._effects).append(event)
                self._is_past_outdated = True

    def take_tick(self, passed_s: float, *, at_once: bool) -> Tick | None:
        """Return the events since the last tick, or None if a quiet cluster's next tick is not due."""
        with self.lock:
            sampler = self._sampler
            self._quiet_s += passed_s
            if sampler.quiet and self._quiet_s < QUIET_UPDATE_S and not at_once:
                return None
            self._quiet_s = 0.0
            time_s, is_quiet = sampler.time_s, sampler.quiet
            return Tick(*sampler.take(), time_s, is_quiet)

    def renew_past(self, clock: Callable[[], EventClock]) -> RecentEvents:
        """Return the events that explain the present."""
        if self._is_past_outdated:
            with self.lock:
                events = [*self._faults, *self._effects]
                self._is_past_outdated = False
            self.past = RecentEvents(events, clock=clock())
            self.ticker.clock = self.past.clock  # A node with another clock may have joined.
        return self.past
