"""Draws a cluster's nodes and ring from its snapshots.

A picture of a store shows one moment: it is drawn from one whole poll of the index, and events only trigger the next
poll. A simulated store stands still meanwhile, and pauses for pictures while a call advances it
(:mod:`gostore.viz.live.control.simulated_moments`).
"""

from __future__ import annotations

import contextlib
import math
import time
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any, Final

from gostore.clusters.view_access import has_stopped
from gostore.sim.clusters.base import SimulatedCluster
from gostore.viz.cluster.networkx_graph import ClusterGraph, first_tokens
from gostore.viz.cluster.ring_annotations import joined_keys
from gostore.viz.cluster.view_model import Picture, cluster_picture, ring_of
from gostore.viz.film.frames import frame_signature
from gostore.viz.live.control.replays import SAMPLE_PATH
from gostore.viz.live.control.simulated_moments import SimulatedMoments
from gostore.viz.live.control.source import Source
from gostore.viz.live.event_downsampling import Gauges, apply_states, with_traffic
from gostore.viz.live.journal_film import film_before_view
from gostore.viz.live.key_markers import Mark, shown_mark
from gostore.viz.live.lecture_demos import DemoRunner
from gostore.viz.live.load_strip import load_strip
from gostore.viz.status.state import zones_of

if TYPE_CHECKING:
    from gostore.common.events import Event
    from gostore.viz.live.control.controller import LiveViewController
    from gostore.viz.store_table.table import Selection

SNAPSHOT_S: Final = 1.0
QUIET_SNAPSHOT_S: Final = 6.0
"""Seconds between two snapshots while the cluster is idle."""
KEEP_REST_S: Final = 2.0
"""The least time between two stored images of real processes. Each is large, and makes the page rebuild an output."""
POLL_WAIT_S: Final = 10.0
"""How long a redrawing waits for a poll to end. That poll may itself be waiting for the caller's thread."""
TYPED_TEXT_MAX: Final = 1024
"""Maximum length, in characters, of a key or path that the front end may ask to locate or write."""
ACTIONS: Final = ("kill", "restart", "pause", "resume", "cut", "heal")
"""The faults that the front end may request. They require a cluster that has ``faults``."""


class SnapshotSource(Source):
    """The source of any :class:`~gostore.viz.live.cluster_interface.ViewSource`."""

    def __init__(self, view: LiveViewController, cluster: Any, update_s: float) -> None:
        super().__init__(view, cluster, tick_s=update_s, poll_s=SNAPSHOT_S)
        self._demos = DemoRunner(cluster, self.redraw)
        self._gauges = Gauges()
        self._note = ""
        self._former_tokens: dict[str, float] = {}
        self._last_ring: dict[str, Any] = {"owners": [], "arcs": []}
        self._snapshot_s = self._next_keep_s = -math.inf
        """When the snapshot that is drawn was requested, and from when the notebook's image may be stored again."""
        self._has_last_look = False
        self._kept: object = None

    def open(self) -> None:
        with self.one_moment():
            self.snapshot = self._take_first_snapshot()
        self.view.events.set_origin(self.cluster.journal, self.snapshot)
        self._gauges.add(self.snapshot)
        self._create_clock()
        self.view.picture, ring = self.draw()
        self.view.publish("ring", ring)
        self._begin_film()
        self.subscribe()
        self.redraw()
        self._kept = frame_signature(self.view.picture)

    def _take_first_snapshot(self) -> dict[str, Any]:
        return self._take_snapshot()

    def _begin_film(self) -> None:
        """Start the film with what has happened before the view was opened."""
        self.recorder.film = film_before_view(self.cluster.journal, self.snapshot, self.view.picture, self.view.ring)

    def release(self) -> None:
        self._demos.close()
        self._demos = DemoRunner(None, self.redraw)
        super().release()

    def _listen(self) -> Callable[[], None]:
        cancel: Callable[[], None] = self.cluster.journal.subscribe(self._on_event)
        return cancel

    def _on_event(self, event: Event) -> None:
        self.view.events.add(event)

    # when to read

    def tick(self) -> None:
        self.view.send_tick(at_once=self._advance_clock())

    def _advance_clock(self) -> bool:
        """Let a simulation's time pass, and return whether it has. Ask for the snapshot that no event would."""
        refresher = self.view.refresher
        has_advanced = self.clock is not None and self.clock.advance(visible=refresher.is_seen)
        if self._is_clock_outdated():
            refresher.snapshots.nudge()
        if self._changes_silently():
            refresher.poll_soon()
        return has_advanced

    def _changes_silently(self) -> bool:
        return bool(self.snapshot.get("load", {}).get("running")) or "apps" in self.snapshot

    def note_changes(self, events: list[Event]) -> None:
        """Draw the changes of a protocol's cluster, or of a user's source, before the next snapshot confirms them."""
        if self.store is None:
            with self.view.drawing:
                before = self.snapshot
                if (snapshot := apply_states(before, events)) is not before:
                    time_s = self._event_clock().seconds(events[-1]) if before.get("started_ms") else 0.0
                    self.snapshot = {**snapshot, "time_s": max(before.get("time_s", 0.0), time_s)}
                    self.view.publish_picture()
        super().note_changes(events)

    def refresh(self) -> None:
        self.view.refresher.snapshots.interval_s = QUIET_SNAPSHOT_S  # until something happens
        self._update()
        if not self.snapshot.get("running", True):
            self.view.end()

    def _update(self) -> None:
        """Read and draw. The notebook's stored image follows."""
        self.asked_s = time.monotonic()
        with self.one_moment():
            self.read()
        with self.view.drawing:
            if not self.view.has_ended:
                self._keep_if_changed()

    def _keep_if_changed(self) -> None:
        summary = frame_signature(self.view.picture)
        if summary == self._kept:
            self.view.front.keep_at_rest()
        elif self.clock is None and time.monotonic() < self._next_keep_s:
            self.view.refresher.poll_soon()
        else:
            self._next_keep_s = time.monotonic() + KEEP_REST_S
            self._kept = summary
            self.view.front.keep()

    def show_now(self) -> None:
        refresher = self.view.refresher
        refresher.resume()
        self.view.send_tick(at_once=True)
        self.refresh()
        refresher.snapshots.nudge()  # in case the thread is about to draw an older snapshot
        refresher.nudge_siblings()

    def look_last(self) -> None:
        self.view.catch_up()
        self._has_last_look = not has_stopped(self.cluster)

    def _wants_moments(self) -> bool:
        return self.store is not None and isinstance(self.cluster, SimulatedCluster)

    def _create_moments(self) -> SimulatedMoments:
        return SimulatedMoments(self.cluster, self._draw_moment, lambda: self.subject.selection.places)

    def _draw_moment(self) -> None:
        self.view.send_tick(at_once=True)  # the messages that have led to this moment precede it in the film
        self.read(math.inf)

    # reading and drawing

    def one_moment(self) -> contextlib.AbstractContextManager[Any]:
        store = self.store
        return contextlib.nullcontext() if store is None else store.polling

    def read(self, age_s_max: float = 0.0) -> None:
        view = self.view
        cluster, asked_s = self.cluster, time.monotonic()
        try:
            snapshot = self._take_snapshot(age_s_max)
            note = ""
        except Exception as error:  # show any error in the view, and retry at the next refresh
            with view.drawing:
                snapshot = self.snapshot
                note = f"no answer: {str(error) or type(error).__name__}"
        self.asked_s = None
        if self.subject.locator and (self.store or _data_placement(snapshot) != _data_placement(self.snapshot)):
            self.subject.renew_mark()
        with view.drawing:
            # Another thread may have switched to another cluster, or drawn a newer snapshot.
            if view.has_ended or cluster is not self.cluster or (asked_s < self._snapshot_s and self.store is None):
                return
            self._snapshot_s = asked_s
            self._gauges.add(snapshot)
            self.snapshot = snapshot
            self._note = note
            view.publish_picture()

    def redraw(self) -> None:
        store = self.store
        if store is None or self.view.has_ended:
            self.view.publish_picture()
        elif store.polling.acquire(timeout=POLL_WAIT_S):
            try:
                if store.is_latest(self._polled):
                    self.view.publish_picture()
                else:  # The store has moved on.
                    self.read(math.inf)
            finally:
                store.polling.release()
        else:
            self.view.refresher.snapshots.nudge()

    def draw(self) -> tuple[Picture, dict[str, Any]]:
        picture, ring = self._draw_cluster()
        self.recorder.write_caption(picture)
        return picture, ring

    def _draw_cluster(self) -> tuple[Picture, dict[str, Any]]:
        cluster, events = self.cluster, self.view.events
        events.ticker.zones = zones_of(self.snapshot)
        picture, ring = self._draw_nodes()
        with events.lock:
            picture = with_traffic(picture, self._gauges, events.ticker)
        if not hasattr(cluster, "faults"):
            picture["can"] = []
        is_class = self.snapshot.get("world") == "classroom"
        picture["join"] = str(getattr(cluster, "short_code", "") or getattr(cluster, "code", "")) if is_class else ""
        picture["scenes"] = DemoRunner.titles(cluster) if picture["can"] else []
        picture["scene"] = self._demos.shown
        picture["follows"] = picture["status"] == "live" and hasattr(cluster, "follow_write_sync")
        self._add_clock(picture)
        return picture, ring

    def _draw_nodes(self) -> tuple[Picture, dict[str, Any]]:
        self._former_tokens |= first_tokens(self.snapshot)
        graph = ClusterGraph({**self.snapshot, "below": self._gauges.below, "former_tokens": self._former_tokens})
        picture = cluster_picture(graph, self.recent_past())
        ring = self._with_joined_keys(ring_of(graph))
        picture["mark"] = shown_mark(self.subject.mark, picture, ring)
        picture["note"] = self._note
        if strip := load_strip(self.snapshot):
            picture["load"] = strip
        return picture, ring

    def _with_joined_keys(self, ring: dict[str, Any]) -> dict[str, Any]:
        """Add the keys that have moved to a new node. They stay marked until the ring changes again."""
        if ring["arcs"] != self._last_ring["arcs"]:
            joined = joined_keys(self._last_ring, ring)
            self._last_ring = ring if joined is None else ring | {"joined": joined}
        return self._last_ring | ring

    # what the user asks for

    def select(self, selection: Selection) -> None:
        self.subject.selection = selection

    def show_mark(self, mark: Mark | None) -> None:
        with self.view.drawing:
            self.subject.mark = mark
        self.redraw()

    def handle(self, content: Any) -> None:
        controls = self.view.controls
        match content:
            case {"type": "locate"}:
                self.subject.locate(_typed_text(content))
            case {"type": "follow", "what": "write"}:
                controls.perform("write", lambda: self.replays.follow_write(_typed_text(content) or SAMPLE_PATH))
            case {"type": "act", "what": what} if what in ACTIONS and hasattr(self.cluster, "faults"):
                node = str(content.get("node"))
                controls.perform(what, lambda: controls.inject(what, [node]), node)
            case {"type": "scene", "do": "start"}:
                self._demos.start(str(content.get("title")))
            case {"type": "scene", "do": "choose"}:
                self._demos.choose(content.get("choice"))
            case {"type": "scene", "do": "next"}:
                self._demos.go_on()
            case {"type": "scene", "do": "close"}:
                self._demos.close()


def _typed_text(message: Mapping[str, Any]) -> str:
    return str(message.get("text", "")).strip()[:TYPED_TEXT_MAX]


def _data_placement(snapshot: Mapping[str, Any]) -> list[Any]:
    """Return the parts of a cluster snapshot that change when data moves: token ring, repair status, chunk counts."""
    nodes = [[node["name"], node.get("alive"), node.get("chunks")] for node in snapshot["nodes"]]
    return [snapshot.get("arcs"), snapshot.get("repair"), snapshot.get("health"), nodes]
