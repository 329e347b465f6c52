"""Decides when a view is updated: its two threads, whether a page shows it, and its suspension.

While no page is visible, nothing is sent. A page that becomes visible gets the frames that it has missed, so that the
user can rewind through them.

A view is *suspended* when its cell has run again or it has only given a picture, and neither a page nor the program has
it. It then has no threads and no subscriptions. It is not closed, as ``Out`` may have it, and it resumes when used.
"""

from __future__ import annotations

import contextlib
import threading
import time
from typing import TYPE_CHECKING, Any, Final

from gostore.clusters.base import check_number
from gostore.clusters.view_access import last_looks
from gostore.common.errors import ConfigError
from gostore.viz.live.control.cell_tracker import CellTracker
from gostore.viz.live.control.holders import is_held, is_in_function, is_in_variable, is_observed
from gostore.viz.periodic import pump_of_view

if TYPE_CHECKING:
    from gostore.viz.live.control.controller import LiveViewController

SNAPSHOT_REST_S: Final = 0.2
"""A state change triggers a snapshot, but never within this time of the previous one."""
PAGES_MAX: Final = 64
"""Maximum number of displayed copies of a view whose visibility is tracked."""
SIGHT_S: Final = 30.0
"""A page that has not reported its visibility for this many seconds counts as gone, for example because the browser was
closed or the laptop is asleep.
"""
LONG_CELL_S: Final = 3.0
CELL_GAP_S: Final = 0.2
"""Seconds after the start or end of a cell for which a simulation's clock waits. It then rests during "Run all"."""
SEARCHES_MAX: Final = 3
"""How often the heap is searched for the holders of a view after its latest picture. Each search takes about 0.1 s."""

_running: Final[list[LiveViewController]] = []
"""The views that have neither ended nor been suspended, oldest first."""


def running_views() -> list[LiveViewController]:
    return list(_running)


class Refresher:
    """Calls a source's ``tick`` in the thread ``ticks``, and its ``refresh`` in the thread ``snapshots``."""

    def __init__(self, view: LiveViewController) -> None:
        for other in running_views():  # as in a loop of stills
            if other.refresher._searches_left:
                other.refresher._suspend_unless_held(is_within_code=True)
        self._view = view
        self._source = source = view.source
        self.ticks = pump_of_view(source.tick, interval_s=source.tick_s, name="gostore-view-ticks")
        rest_s = min(source.poll_s, SNAPSHOT_REST_S)
        self.snapshots = pump_of_view(
            source.refresh, interval_s=source.poll_s, rest_s=rest_s, name="gostore-view-reads"
        )
        self.cells = CellTracker(self._on_cell)
        self.is_suspended = self.has_output = False
        self._is_abandoned = False
        """Whether the view runs only while a page shows it."""
        self._searches_left: int = 0
        self._last_looks = last_looks(source.cluster)
        self._pages: dict[str, tuple[bool, float]] = {}
        """Maps the id of each displayed copy of the view to (whether it is visible, time of its last report)."""
        self._cell_s = time.monotonic()
        """The time at which a cell last started or finished. Pages cannot report their visibility while a cell runs."""
        self._cell_event_s = -CELL_GAP_S
        self._was_seen = True
        self._unseen_since_s = 0.0
        """The cluster's time at the last update that was sent to a page."""

    # the threads

    def start(self) -> None:
        _running.append(self._view)
        self._last_looks.append(self._source.look_last)
        self._source.watch_moments()
        self._start_threads()

    def _start_threads(self) -> None:
        self.ticks.start()
        self.snapshots.start()

    def stop_threads(self) -> None:
        self.ticks.stop()
        self.snapshots.stop()

    def _stop(self) -> None:
        with contextlib.suppress(ValueError):
            _running.remove(self._view)
            self._last_looks.remove(self._source.look_last)
        self.stop_threads()
        self._source.unsubscribe()

    def close(self) -> None:
        self.cells.close()
        self._stop()

    @property
    def is_running(self) -> bool:
        return self._view in _running

    def poll_soon(self) -> None:
        """End the long interval of an idle cluster."""
        self.snapshots.interval_s = min(self.snapshots.interval_s, self._source.poll_s)

    def siblings(self) -> list[LiveViewController]:
        """Return the other views that show the same cluster, oldest first."""
        cluster = self._source.cluster
        return [view for view in running_views() if view is not self._view and view.source.cluster is cluster]

    def nudge_siblings(self) -> None:
        """Let the other views of a simulation show what this one's clock has done."""
        for view in self.siblings() if self._source.clock is not None else ():
            view.refresher.snapshots.nudge()

    # visibility

    @property
    def is_seen(self) -> bool:
        """Whether a page may show the view. One that was out of sight may have been scrolled to during a cell."""
        if not self._source.rests_out_of_sight:
            return self._may_be_seen()
        return self.is_in_sight or (self.cells.executing and time.monotonic() > self._cell_s + LONG_CELL_S)

    @property
    def is_in_sight(self) -> bool:
        """Whether the pages' last reports say so, even if a cell has begun since."""
        reports = [is_seen for is_seen, _ in list(self._pages.values())]
        return (any(reports) or not reports) and self._may_be_seen()

    def _may_be_seen(self) -> bool:
        if self.cells.running or self.cells.executing:
            return True
        since_s = time.monotonic() - SIGHT_S
        if self._cell_s > since_s and not self._pages:
            return True
        return any(seen and max(reported_s, self._cell_s) > since_s for seen, reported_s in list(self._pages.values()))

    def is_cell_active(self) -> bool:
        return self.cells.executing or time.monotonic() < self._cell_event_s + CELL_GAP_S

    def send_if_seen(self, tick: dict[str, Any], time_s: float) -> None:
        if self.is_seen:
            self._view.front.send(tick)
            self._unseen_since_s = time_s
        else:
            self._was_seen = False

    def note_sight(self, page: str, *, is_seen: bool) -> None:
        if self._pages.pop(page, None) is None and is_seen:  # a page that is opened late has no past yet
            self._source.recorder.send_film(0.0)
        if len(self._pages) < PAGES_MAX:
            self._pages[page] = is_seen, time.monotonic()
        if self._is_abandoned and not any(is_seen for is_seen, _ in self._pages.values()):
            self._suspend()
            return
        if self._is_abandoned:  # A report may have waited for the end of the cell, so it holds only until the next.
            self.resume()
            self._is_abandoned = True
        self._on_visibility_change()

    def forget_reports(self) -> None:
        """Count as seen until a page reports otherwise, which it cannot do before the running cell has ended."""
        self._pages.clear()
        self._on_visibility_change()

    def _on_visibility_change(self) -> None:
        self._source.watch_moments()
        was_seen, self._was_seen = self._was_seen, self.is_seen
        if self._was_seen and not was_seen:
            self._source.recorder.send_film(self._unseen_since_s)
            self._view.front.send_traits()
            self.snapshots.nudge()
        if self.ticks.interval_s != self._source.tick_s:
            self.ticks.nudge()

    def _on_cell(self) -> None:
        if self.cells.has_replaced_outputs or (self._searches_left and not self.cells.running):
            self._suspend_unless_held(is_within_code=False)
        if self.is_suspended and self._view.is_live:
            return
        self.resume()  # The cluster of a suspended view has stopped, which ends the view.
        self._cell_s = self._cell_event_s = time.monotonic()
        with self._source.exclusive():  # the cell begins when the clock's current advance is over
            pass
        if not self.cells.running:
            self._source.note_cell_end()
        self._on_visibility_change()

    # suspension

    def note_output(self) -> None:
        """Take note that the running cell displays the view."""
        self._is_abandoned = False
        self.has_output = True
        self._searches_left = 0
        self.cells.note_output()

    def note_picture(self) -> None:
        """Resume, because the program takes a picture. That may be all that it wants of the view."""
        self.resume()
        if not self.has_output and not self._pages:
            self._searches_left = SEARCHES_MAX

    def resume(self) -> None:
        if self.is_suspended and not self._view.has_ended:
            self.is_suspended = self._is_abandoned = False
            self._source.resume()
            self.start()
            self._view.catch_up()

    def _suspend(self) -> None:
        self._stop()
        self.is_suspended = self._is_abandoned = True

    def _suspend_unless_held(self, *, is_within_code: bool) -> None:
        """Suspend the view unless the program has its widget. The threads, which use it too, rest during the search."""
        widget = self._view.front.widget
        if widget is None or not self.is_running or is_in_variable(widget()):
            return
        # A cell that has run again has registered its observers with its new view.
        if is_observed(widget()) and not self.cells.has_replaced_outputs:
            return
        self._searches_left = max(self._searches_left - 1, 0)
        refreshers = [self, *(view.refresher for view in self.siblings())]
        for refresher in refreshers:
            refresher.stop_threads()
        try:
            if not is_held(widget()) and not (is_within_code and is_in_function(widget)):
                self._suspend()
                self._pages.clear()
        finally:
            for refresher in refreshers:
                if refresher.is_running:
                    refresher._start_threads()


def checked_interval_s(update_s: Any) -> float:
    """Return a view's ``update_s``. Raises :class:`ConfigError` unless a thread can wait for that long."""
    check_number("update_s", update_s)
    if update_s > threading.TIMEOUT_MAX:
        raise ConfigError(f"update_s = {update_s!r:.40}: expected at most {threading.TIMEOUT_MAX:,.0f} seconds")
    return float(update_s)
