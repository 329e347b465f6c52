"""What differs between the kinds of live view: how one reads its cluster, draws it, and handles clicks."""

from __future__ import annotations

import contextlib
import dataclasses
import threading
from abc import ABC, abstractmethod
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, ClassVar, Final

from gostore.clusters.journal.event_clock import EventClock, clock_of
from gostore.clusters.view_access import has_index
from gostore.sim.clusters.base import SimulatedCluster
from gostore.sim.protocol.outside_reader import OutsideReader
from gostore.viz.live.cluster_interface import with_process_states
from gostore.viz.live.control.recorder import Recorder
from gostore.viz.live.control.replays import Replays
from gostore.viz.live.control.simulation_clock import AUTO, SimulationClock
from gostore.viz.live.control.subject import Subject
from gostore.viz.status.recent_events import RecentEvents, format_clock

if TYPE_CHECKING:
    from gostore.clusters.index import StoreIndex
    from gostore.clusters.index.reader import ClusterIndex
    from gostore.clusters.journal.rumour import Rumour
    from gostore.common.events import Event
    from gostore.viz.cluster.view_model import Picture
    from gostore.viz.live.control.controller import LiveViewController
    from gostore.viz.live.control.simulated_moments import SimulatedMoments
    from gostore.viz.live.key_markers import Mark
    from gostore.viz.live.walkthrough import Walkthrough
    from gostore.viz.store_table.table import Selection

SLOW: Final = 0.1
"""Below this speed, a simulation's time is displayed in milliseconds."""


class Source(ABC):
    """The source of a view's pictures. ``tick_s`` and ``poll_s`` are the intervals of the view's two threads."""

    rests_out_of_sight: ClassVar[bool] = False
    """Whether reading costs so much that it stops while no page shows the view, even during a short cell."""
    shows_values = False
    """Whether the nodes are asked for the values of followed keys."""

    def __init__(self, view: LiveViewController, cluster: Any, *, tick_s: float, poll_s: float) -> None:
        self.view = view
        self.cluster = cluster
        self.tick_s = tick_s
        self.poll_s = poll_s
        self.store: ClusterIndex | None = None
        """The index of a store's cluster, whose polls all its views share."""
        if has_index(cluster):
            from gostore.clusters.index import cluster_index  # the view of a protocol loads no store

            self.store = cluster_index(cluster)
        self.index: StoreIndex | None = None
        """Where files and keys are looked up, if the picture can show them."""
        self.snapshot: dict[str, Any] = {}
        self.asked_s: float | None = None
        """Since when the view has been waiting for a snapshot."""
        self.clock: SimulationClock | None = None
        self.moments: SimulatedMoments | None = None
        self.recorder = Recorder(self)
        self.subject = Subject(self)
        self.replays = Replays(self)
        self._polled: object = None
        self._navigating = threading.RLock()

    # reading and drawing

    @abstractmethod
    def open(self) -> None:
        """Subscribe to the cluster's events, and publish the first picture."""

    @abstractmethod
    def read(self, age_s_max: float = 0.0) -> None:
        """Read the cluster, and publish its picture. A store's poll that is at most so old is used again."""

    @abstractmethod
    def draw(self) -> tuple[Picture, dict[str, Any]]:
        """Return the picture and the ring of what was last read."""

    @abstractmethod
    def redraw(self) -> None:
        """Publish the picture again after a change to the view itself. Do not hold ``drawing``."""

    @abstractmethod
    def show_now(self) -> None:
        """Update the view at once. A simulation answers without delay, so this need not be left to the threads."""

    @abstractmethod
    def one_moment(self) -> contextlib.AbstractContextManager[Any]:
        """Keep other threads from reading for this view, or advancing its simulation, within a block."""

    # when to read

    @abstractmethod
    def tick(self) -> None:
        """Advance the clock, and send the latest events."""

    @abstractmethod
    def refresh(self) -> None:
        """Read if that is due, store the picture in the notebook, and end the view once the cluster has stopped."""

    @abstractmethod
    def look_last(self) -> None:
        """Read the nodes before the cluster stops them, because the latest picture may lack the last writes."""

    @abstractmethod
    def _listen(self) -> Callable[[], None]:
        """Pass the cluster's events to the view's digest, and return a function that cancels this."""

    @abstractmethod
    def _wants_moments(self) -> bool:
        """Return whether a simulation should pause for pictures while a call advances it."""

    @abstractmethod
    def _create_moments(self) -> SimulatedMoments: ...

    # what the user asks for

    @abstractmethod
    def handle(self, content: Any) -> None:
        """Handle a message from the page. Unknown ones are ignored."""

    @abstractmethod
    def select(self, selection: Selection) -> None:
        """Follow a file, keys or a node from now on."""

    @abstractmethod
    def show_mark(self, mark: Mark | None) -> None:
        """Mark a key or a file on the ring."""

    def selectable_names(self) -> list[str]:
        return [node["id"] for node in self.view.picture["nodes"]]

    def changeable_cluster(self) -> Any:
        """Return the cluster to which a fault or a request goes."""
        return self.cluster

    def show_walkthrough(self, walkthrough: Walkthrough) -> None:
        self.replays.publish(walkthrough)

    def show_rumour(self, rumour: Rumour) -> None:
        self.replays.play_rumour(rumour)

    def close_walkthrough(self) -> None:
        self.replays.rumour = None
        with self.view.drawing:
            self.view.publish("walkthrough", {})

    # the cluster's events

    def subscribe(self) -> None:
        self.view.events.subscribe(self.cluster.journal, self._listen)

    def unsubscribe(self) -> None:
        """Stop listening to the cluster. Calling it again has no effect."""
        self.view.events.unsubscribe()
        self.watch_moments()

    def resume(self) -> None:
        self._share_clock()
        self.subscribe()

    def release(self) -> None:
        """Drop all references to the cluster."""
        self.cluster = self.clock = self.store = self.index = self.subject.locator = None

    def wait_for_events(self) -> None:
        """Wait for the events that the nodes still hold."""
        self.cluster.journal.recent(1, kinds=["member"])

    def note_changes(self, events: list[Event]) -> None:
        """React to events that have changed the nodes' states."""
        self.view.refresher.snapshots.nudge()
        is_shown = not self.rests_out_of_sight or self.view.refresher.is_seen
        if is_shown and any(event.kind == "member" for event in events):
            self.replays.extend_rumour()

    def note_cell_end(self) -> None:
        self.view.refresher.snapshots.nudge()

    def recent_past(self) -> RecentEvents:
        return self.view.events.renew_past(self._event_clock)

    def _event_clock(self) -> EventClock:
        return clock_of(self.cluster.journal, self.snapshot.get("started_ms"))

    def _take_snapshot(self, age_s_max: float = 0.0) -> dict[str, Any]:
        """Return a cluster snapshot with each node's process state (stopped, killed, ...)."""
        if self.store is None:
            return with_process_states(dict(self.cluster.snapshot_sync()), self.cluster)
        self._polled = snapshot = self.store.poll(age_s_max)
        if self.store.has_more:
            self.view.refresher.snapshots.nudge()
        return with_process_states(snapshot, self.cluster)

    # a simulation

    def watch_moments(self) -> None:
        """Begin or end the simulation's pauses for this view."""

        def is_outdated() -> bool:
            return (self.view.refresher.is_running and self._wants_moments()) != (self.moments is not None)

        if is_outdated():
            with self.one_moment():
                if not is_outdated():
                    return
                if self.moments is not None:
                    self.moments.close()
                self.moments = self._create_moments() if self.moments is None else None

    def exclusive(self) -> contextlib.AbstractContextManager[Any]:
        """Keep the clock from advancing a simulation, and other threads from changing the run, within a block."""
        return self._navigating if self.clock is None else self.clock.lock

    def _create_clock(self) -> None:
        if self.snapshot.get("world") == "simulation" and hasattr(self.cluster, "sleep_sync"):
            self.clock = SimulationClock(self.cluster.sleep_sync, self.view.refresher.is_cell_active)
            if self.store is not None:
                self.clock.lock = self.store.polling  # An observer of the picture holds this, and may pause the clock.
            self._share_clock()

    def _share_clock(self, *, has_own_lock: bool = False) -> None:
        """Adopt the clock of the other views of the shown simulation. The first view keeps its own settings."""
        if self.clock is not None and isinstance(self.cluster, SimulatedCluster):
            lock = threading.RLock() if has_own_lock else OutsideReader(self.cluster).lock
            others = (clock.state for view in self.view.refresher.siblings() if (clock := view.source.clock))
            self.clock.state = next(others, dataclasses.replace(self.clock.state, lock=lock))

    def _is_clock_outdated(self) -> bool:
        return self.clock is not None and self.view.picture["clock"] not in (None, self.clock.shown())

    def _add_clock(self, picture: Picture) -> None:
        is_running = picture["status"] == "live"
        picture["clock"] = clock = self.clock.shown() if is_running and self.clock is not None else None
        if clock is not None:
            picture["status"] = "live" if clock["playing"] else "paused"
            is_slow = clock["speed"] == AUTO or clock["speed"] < SLOW
            picture["uptime"] = format_clock(picture["time_s"] + 1e-9, digits=3 if is_slow else 2)
