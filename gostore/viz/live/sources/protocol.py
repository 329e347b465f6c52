"""The source of the view of a user's protocol or service, which adds the nodes' states to the picture."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any, Final

from gostore.clusters.user_code_cluster import UserCodeCluster
from gostore.clusters.view_access import has_stopped
from gostore.common.errors import BadRequest, NotSupported
from gostore.common.view_arguments import Encoding, Layout
from gostore.viz.live.cluster_interface import with_process_states
from gostore.viz.live.control.recorder import NEEDS_PROTOCOL
from gostore.viz.live.control.refresher import running_views
from gostore.viz.live.control.simulation_clock import AUTO, SimulationClock
from gostore.viz.live.protocol.protocol_watch import ProtocolWatch
from gostore.viz.live.protocol.run_navigator import RunNavigator
from gostore.viz.live.sources.run_recorder import RunRecorder
from gostore.viz.live.sources.snapshots import SnapshotSource
from gostore.viz.live.sources.steering import Steering

if TYPE_CHECKING:
    from gostore.common.events import Event
    from gostore.sim.protocol.control import ProtocolControl
    from gostore.sim.protocol.rerun import Rerun
    from gostore.viz.cluster.view_model import Picture
    from gostore.viz.live.control.controller import LiveViewController

AUTO_NODES_MAX: Final = 12
"""Up to this many nodes, a simulated protocol starts at the speed "auto". A larger one does so only without timers,
whose steady messages would let it hardly advance.
"""
FLIGHT_VISIBLE_S: Final = 0.2
"""A message that takes less real time than this is animated after its arrival, and not drawn in flight."""


class ProtocolSource(SnapshotSource):
    """Draws what a ``watch`` reads. The ``navigator`` chooses a protocol's run and step; a service has none."""

    recorder: RunRecorder

    def __init__(
        self, view: LiveViewController, watch: ProtocolWatch, update_s: float, *, has_time_bar: bool = True
    ) -> None:
        cluster = watch.cluster
        super().__init__(view, cluster, update_s)
        self.watch = watch
        self.recorder = RunRecorder(self)
        self.steering = Steering(self)
        self.navigator: RunNavigator | None = None
        self._has_time_bar = has_time_bar
        if isinstance(cluster, UserCodeCluster):
            self.navigator = RunNavigator(cluster, self._attach)
            view.events.ticker.digits = 3

    def runs(self) -> RunNavigator:
        self.view.check_open()
        if self.navigator is None:
            raise NotSupported(NEEDS_PROTOCOL)
        return self.navigator

    def control(self) -> ProtocolControl:
        if (control := self.watch.control) is None:
            raise NotSupported("real processes cannot be steered event by event; use gs.simulate(...)")
        return control

    def changeable_cluster(self) -> Any:
        """Return a cluster that may be changed. An earlier step becomes a new run for that."""
        if self.navigator is not None:
            self.navigator.branch()
        return self.cluster

    def encode(self, /, **encodings: Encoding | Layout) -> None:
        """Change what the open view draws, as in ``view.encode(color="term")``.

        Args:
            **encodings: New values for ``color``, ``label``, ``edges``, ``log``, ``chart``, ``figure`` or ``layout``,
                as for ``cluster.view``.

        Raises:
            BadRequest: An argument is invalid.
        """
        with self.exclusive():
            watch = self.watch
            before = watch.encodings
            watch.encode(before.updated(encodings))
            try:
                watch.snapshot()
                watch.check_encodings()
                self.show_now()
            except BadRequest:
                watch.encode(before)
                self.show_now()
                raise

    def _choose(self, channel: str, names: list[str] | None) -> None:
        """Apply a choice in the menu, which lists the user's functions by their names."""
        known = {name: one for selectors in self.watch.encodings.channels.values() for name, one in selectors.items()}
        selectors = {name: known.get(name, name) for name in names or ()}
        if names is None or channel == "layout":
            self.encode(**{channel: next(iter(selectors.values()), None)})
        else:
            self.encode(**{channel: selectors})

    def handle(self, content: Any) -> None:
        match content:
            case {"type": "encode", "channel": str(channel), "names": list() | None as names}:
                self.view.controls.perform("encode", lambda: self._choose(channel, names))
            case _ if not self.steering.handle(content):
                super().handle(content)

    # the cluster that is shown

    def _attach(self, cluster: UserCodeCluster, rerun: Rerun | None, is_same_run: bool) -> None:
        """Show another cluster from now on."""
        events = self.view.events
        with self.view.drawing:
            before = self.watch
            events.unsubscribe()
            before.close()
            watch = ProtocolWatch(cluster, before.encodings, rerun)
            if is_same_run:
                watch.adopt_style(before)
            self.recorder.switch_film(cluster, is_same_run=is_same_run, is_present=rerun is None)
            if watch.control is None:
                cluster.watch_sync("message")
            self.cluster, self.watch = cluster, watch
            events.clear()
            # The end of a rerun switches the view under the clock's lock, so that must not be the rerun's own.
            self._share_clock(has_own_lock=cluster is not self.runs().original)
            events.ticker.digits = 3
            events.ticker.started_ms = watch.snapshot()["started_ms"]
            self.subscribe()

    def subscribe(self) -> None:
        self.watch.start()
        self.snapshot = self._take_snapshot()
        super().subscribe()

    def unsubscribe(self) -> None:
        super().unsubscribe()
        self.watch.close()
        if self.navigator is not None and self.view.has_ended:
            with self.exclusive():
                self.navigator.close()

    def resume(self) -> None:
        if self.navigator is None:
            super().resume()
        elif not has_stopped(self.cluster):
            self._attach(self.cluster, self.navigator.rerun, is_same_run=True)

    def release(self) -> None:
        super().release()
        self.steering.close()
        self.navigator = None
        del self.watch

    def _on_event(self, event: Event) -> None:
        watch = self.watch
        watch.add(event)
        if not (watch.was_shown_in_flight(event) or watch.encodings.hidden.has_event(event)):
            super()._on_event(event)

    def note_cell_end(self) -> None:
        if self.navigator is not None:
            self.navigator.changes.check()
        super().note_cell_end()

    # time

    def _create_clock(self) -> None:
        if self.watch.control is None:
            super()._create_clock()
            return
        refresher = self.view.refresher
        self.clock = clock = SimulationClock(self._sleep, refresher.is_cell_active, self._advance_in_slow_motion)
        self._share_clock()
        # A graph that was opened earlier could not choose this speed, but its user may have chosen another.
        has_sibling = any(isinstance(view.source, ProtocolSource) for view in refresher.siblings())
        is_chosen = clock.playing or clock.state.speed != 1 or has_sibling
        if not is_chosen and (len(self.snapshot["nodes"]) <= AUTO_NODES_MAX or not self.watch.motion()["timers"]):
            clock.set_speed(AUTO)

    def _sleep(self, seconds: float) -> None:
        rerun = self.runs().rerun
        self._advance(self.cluster.sleep_sync if rerun is None else rerun.advance, seconds)

    def _advance_in_slow_motion(self, real_s: float) -> None:
        # Once nothing is left to happen, more time would only squeeze the run into a corner of the time bar.
        heap = self.cluster.sim.scheduler.heap
        if self.runs().rerun is not None or not all(getattr(entry[3], "cancelled_timer", False) for entry in heap):
            self._advance(self.control().advance_in_slow_motion, real_s)

    def _advance(self, advance: Callable[[float], None], seconds: float) -> None:
        """Let time pass. The clock pauses when a rerun has reached the present."""
        advance(seconds)
        if (rerun := self.runs().rerun) is not None and rerun.now_s >= rerun.end_s:
            self.steering.go_to(None)

    def tick(self) -> None:
        view = self.view
        if self.navigator is not None and self.cluster is not self.navigator.original:
            with self.exclusive():
                if view.has_ended:  # stopping a rerun advances it, which would look like the start of a new run
                    return
                self.navigator.follow_user()
        has_advanced = self._advance_clock()
        motion = None
        if self.watch.control is not None and has_advanced:
            if self.watch.read():
                self._update()
            motion = self._motion()
        elif self.watch.is_behind and not view.refresher.is_cell_active():
            view.refresher.snapshots.nudge()
        view.send_tick(at_once=has_advanced, motion=motion)

    def _motion(self) -> dict[str, Any]:
        clock = self.clock
        is_timed = clock is not None and clock.playing and not clock.state.is_auto
        return self.watch.motion(FLIGHT_VISIBLE_S * clock.state.speed if clock is not None and is_timed else 0.0)

    # reading and drawing

    def show_now(self) -> None:
        self.recorder.note_drawing()
        super().show_now()

    def _take_first_snapshot(self) -> dict[str, Any]:
        snapshot = self._take_snapshot()
        self.watch.check_encodings()
        return snapshot

    def _take_snapshot(self, age_s_max: float = 0.0) -> dict[str, Any]:
        return with_process_states(self.watch.snapshot(), self.cluster)

    def _begin_film(self) -> None:
        if (simulation := self.recorder.simulation) is None:
            super()._begin_film()
        else:
            self.recorder.begin_with_steps(simulation, has_time_bar=self._has_time_bar)

    def _draw_nodes(self) -> tuple[Picture, dict[str, Any]]:
        picture, ring = super()._draw_nodes()
        watch, events = self.watch, self.view.events
        watch.decorate(picture, self.snapshot)
        picture["motion"] = self._motion()
        changes = watch.take_changes()
        ring |= watch.links()
        self._add_navigation(picture, self.snapshot)
        with events.lock:
            for change in changes:
                events.ticker.add_change(*change)
        if changes and self.clock is None:  # Real processes are polled, and one change is usually followed by others.
            self.view.refresher.snapshots.nudge()
        return picture, ring

    def _add_navigation(self, picture: Picture, snapshot: Mapping[str, Any]) -> None:
        """Add the cursor and the notices to a picture."""
        picture["notices"] = self.watch.error_notices(snapshot)
        picture["cursor"] = None
        if self.navigator is not None and snapshot["running"]:
            picture["notices"] += self.steering.notices()
            if cursor := self.navigator.cursor():
                picture["cursor"] = cursor
                picture["facts"].append(f"step {cursor['step']}")


def protocol_views() -> list[ProtocolSource]:
    """Return the sources of the running views of protocols, which a lab tells about each new grade."""
    return [view.source for view in running_views() if isinstance(view.source, ProtocolSource)]
