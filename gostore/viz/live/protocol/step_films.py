"""Films a simulated protocol step by step.

A simulation is repeated for that (:mod:`gostore.sim.protocol.rerun`). Its film therefore has every step, however fast
the run was, and whether or not a view was open.

The player shows only the last picture of each wave of steps (:mod:`gostore.viz.film.waves`), and a picture takes far
longer than a step. A first repetition therefore only *plans* the frames, and a second draws those that end a wave. If
a caption is later added inside a wave, a third draws them all.
"""

from __future__ import annotations

import contextlib
import functools
import math
from bisect import bisect_right
from collections.abc import Callable, Container, Iterator, Sequence
from dataclasses import replace
from itertools import count, groupby
from typing import Final, NamedTuple

from gostore.common.events import Event
from gostore.common.system.gc_tuning import fewer_collections
from gostore.common.system.progress_line import delayed_status
from gostore.sim.protocol.cluster import SimProtocolCluster
from gostore.sim.protocol.control import InFlight
from gostore.sim.protocol.rerun import Rerun, StepIndex, discard
from gostore.viz.cluster.networkx_graph import ClusterGraph
from gostore.viz.cluster.view_model import Picture, cluster_picture
from gostore.viz.film.captions import Captions, Position
from gostore.viz.film.frames import Film, FilmedStep, Frame, frames_max_for, next_frame
from gostore.viz.film.waves import CROWD_NODES, ends_of_waves
from gostore.viz.live.cluster_interface import with_process_states
from gostore.viz.live.event_ticker import Ticker
from gostore.viz.live.protocol.protocol_watch import ProtocolWatch
from gostore.viz.live.protocol.rerun_watch import RerunWatch
from gostore.viz.protocol_state.step_narrator import Step, describe_actions, is_routine, tell_step
from gostore.viz.status.recent_events import KINDS, RecentEvents, format_clock

LINES_MAX: Final = 24
"""The length of the list of events in each frame."""
PLANNED_STRIDE_MAX: Final = 8
"""A run with up to this many times more steps than a film has frames may still fit, once its waves are merged."""


def position_of(cluster: SimProtocolCluster) -> Position:
    """Return the present moment of a simulated protocol. A rerun has the same positions."""
    log = cluster.interventions
    return Position(cluster.sim.now, log.count_steps() + len(log.entries))


class Camera:
    """Draws the pictures of a simulated protocol without a view, and remembers its events for their lists."""

    def __init__(self) -> None:
        self._ticker = Ticker(LINES_MAX)
        self._ticker.digits = 3
        self._faults: list[Event] = []

    def add(self, event: Event) -> None:
        self._ticker.add(event)
        if event.kind in KINDS:
            self._faults.append(event)

    def begin(self, watch: ProtocolWatch) -> None:
        """Take note of the events that the watch's cluster has had so far."""
        watch.catch_up()
        self._ticker.started_ms = watch.snapshot()["started_ms"]
        for event in watch.cluster.events:
            self.add(event)

    def list_changes(self, watch: ProtocolWatch, step_s: float | None = None) -> None:
        """Add the changes of the nodes' states to the list of events."""
        for change in watch.take_changes():
            self._ticker.add_change(change.node, step_s or change.time_s, change.text, change.mark)

    def draw(self, watch: ProtocolWatch, step: int, step_s: float | None = None) -> Picture:
        """Return the picture after a step. ``step_s`` is the step's time, if the cluster has advanced since."""
        snapshot = with_process_states(watch.snapshot(), watch.cluster)
        past = RecentEvents(self._faults, started_ms=snapshot["started_ms"])
        picture = cluster_picture(ClusterGraph(snapshot), past)
        watch.decorate(picture, snapshot)
        self.list_changes(watch, step_s)
        picture["facts"].append(f"step {step}")
        return picture | {
            "step": step,
            "uptime": format_clock(picture["time_s"] + 1e-9, digits=3),
            "motion": watch.motion(),
            "notices": watch.error_notices(snapshot),
            "ticker": self._ticker.lines()[::-1],
        }


class StepRange(NamedTuple):
    """The steps that get a frame: every ``stride``-th from ``first`` to ``last``."""

    first: int
    last: int
    stride: int


def steps_to_film(index: StepIndex, frames_max: int, since_s: float = 0.0, until_s: float = math.inf) -> StepRange:
    """Return the steps between two times, with a stride at which they and the faults fit into ``frames_max`` frames."""
    first = index.step_at(math.nextafter(since_s, -math.inf))
    last = index.step_at(until_s)
    total = sum(first <= step <= last for step in index.steps)
    room = max(frames_max - index.count_faults() - 2, frames_max // 2)
    return StepRange(first, last, 1 if total <= room else math.ceil((last - first) / room))


def film_steps(index: StepIndex, steps: StepRange, style: ProtocolWatch) -> tuple[Film, ProtocolWatch]:
    """Return a film with a picture for each of these steps, drawn like ``style``, and the watch that has drawn it."""
    film = Film(is_stepwise=True)
    with delayed_status() as show_status, _watched_rerun(index, steps, style) as (rerun, watch):
        camera = _camera_for(watch)
        may_be_hidden = bool(style.encodings.hidden.classes)
        for _ in _stops(index, steps, rerun, watch):
            show_status(_progress("Drawing", steps, rerun))
            picture = camera.draw(watch, rerun.steps)
            if not (may_be_hidden and film.frames and _looks_alike(film.frames[-1].picture, picture)):
                film.add_picture(position_of(rerun.cluster), picture, watch.links())
    return film, watch


def film_waves(index: StepIndex, steps: StepRange, style: ProtocolWatch, captions: Captions) -> Film | None:
    """Return a film of every step in the range, whose simultaneous steps share a picture. None if it has too many."""
    if steps.stride > PLANNED_STRIDE_MAX:
        return None
    steps = steps._replace(stride=1)
    with delayed_status() as show_status:
        plan = _FilmPlan(index, steps, style, show_status)
        shown = plan.shown_stops(captions)
        if len(shown) > frames_max_for(len(style.cluster.nodes)):
            return None
        film = Film(is_stepwise=True)
        film.frames = list(plan.draw(shown, show_status).values())
    return film


class _Stop(NamedTuple):
    """A moment of a rerun, by the number of its steps and of its interventions so far."""

    steps: int
    interventions: int


class _FilmPlan:
    """The frames of a run without their pictures, each under the stop at which a rerun reaches it."""

    def __init__(
        self, index: StepIndex, steps: StepRange, style: ProtocolWatch, show_status: Callable[[str], None]
    ) -> None:
        self._index = index
        self._steps = steps
        self._frames: dict[_Stop, Frame] = {}
        with _watched_rerun(index, steps, style) as (rerun, watch):
            self._style = watch  # Unlike the view's own, it stays as it is.
            watch.catch_up()
            shown = None
            for stop, is_step in _stops(index, steps, rerun, watch):
                show_status(_progress("Planning", steps, rerun))
                earlier = watch.flights
                told = watch.skim()
                if style.encodings.hidden.classes:
                    appearance = told and tell_step(*told)[0], watch.has_outcome, watch.shown_values()
                    if appearance == shown:  # a step of a hidden layer
                        continue
                    shown = appearance
                step = _filmed_step(told[0], watch, [*earlier, *watch.flights]) if told and is_step else None
                sketch = {
                    "nodes": [{"id": name} for name in rerun.cluster.nodes],
                    "invariants": watch.verdicts(),
                    "is_routine": step is not None and step.is_routine and not watch.has_outcome,
                }
                self._frames[stop] = Frame(position_of(rerun.cluster), sketch, {}, step=step)

    def shown_stops(self, captions: Captions) -> set[_Stop]:
        """Return the stops whose pictures a player with these captions shows."""
        stops = list(self._frames)
        frames = list(self._frames.values())
        positions = [frame.position for frame in frames]
        captioned = {max(bisect_right(positions, caption.position) - 1, 0) for caption in captions.entries}
        return {stops[index] for index in ends_of_waves(frames, captioned)}

    def draw(self, shown: Container[_Stop], show_status: Callable[[str], None]) -> dict[_Stop, Frame]:
        """Return all frames. Those of the ``shown`` stops are drawn, and the others draw themselves on demand."""
        drawn = dict(self._draw_shown(shown, show_status))
        last = next(iter(drawn.values()))
        frames = {}
        for stop, planned in self._frames.items():
            if stop in drawn:
                last = frames[stop] = drawn[stop]
            else:
                picture = last.picture | {"step": stop.steps, "is_routine": planned.picture["is_routine"]}
                draw = functools.partial(self._drawn_frame, stop)
                frames[stop] = replace(planned, picture=picture, ring=last.ring, draw=draw)
        return frames

    def _draw_shown(self, shown: Container[_Stop], show_status: Callable[[str], None]) -> Iterator[tuple[_Stop, Frame]]:
        last = None
        with _watched_rerun(self._index, self._steps, self._style) as (rerun, watch):
            camera = _camera_for(watch)
            # Few nodes are read after each step, so that the list of events has each of their changes.
            is_crowd = len(rerun.cluster.nodes) >= CROWD_NODES
            passed = {stop.steps for stop in self._frames if is_crowd and stop not in shown}
            for stop, _ in _stops(self._index, self._steps, rerun, watch, passed):
                show_status(_progress("Drawing", self._steps, rerun))
                if stop not in shown:
                    watch.follow()
                    camera.list_changes(watch)
                    continue
                planned = self._frames[stop]
                picture = camera.draw(watch, rerun.steps)
                step = planned.step and planned.step._replace(setting=watch.setting)
                last = next_frame(last, planned.position, picture, watch.links(), step)
                yield stop, last

    def _drawn_frame(self, stop: _Stop) -> Frame:
        return self._all_drawn[stop]

    @functools.cached_property
    def _all_drawn(self) -> dict[_Stop, Frame]:
        with delayed_status() as show_status:
            return self.draw(self._frames, show_status)


def _stops(
    index: StepIndex, steps: StepRange, rerun: Rerun, watch: RerunWatch, passed: Container[int] = ()
) -> Iterator[tuple[_Stop, bool]]:
    """Advance ``rerun`` from frame to frame, without stopping at the ``passed`` steps.

    Yield each stop, and whether the nodes have taken a step since the previous one.
    """
    is_whole = steps.last == index.last  # only then do the faults after the last step belong to the film
    interventions = rerun.cluster.interventions.entries
    yield _Stop(rerun.steps, len(interventions)), False
    while rerun.steps < steps.last or (is_whole and rerun.has_interventions):
        before = rerun.steps
        known = len(interventions)
        target = next(step for step in count(before + steps.stride) if step not in passed)
        if not rerun.run_to_fault_or_step(min(target, steps.last)):
            return
        if any(intervention.kind != "ask" for intervention in interventions[known:]):
            watch.forget_states()
        if rerun.steps > before or interventions[-1].kind != "expire":  # the timer's step has the next frame
            yield _Stop(rerun.steps, len(interventions)), rerun.steps > before


def _camera_for(watch: ProtocolWatch) -> Camera:
    camera = Camera()
    camera.begin(watch)
    watch.cluster.events.subscribe(camera.add)
    return camera


def _progress(activity: str, steps: StepRange, rerun: Rerun) -> str:
    return f"{activity} the film: step {rerun.steps:,} of {steps.last:,}"


def _filmed_step(step: Step, watch: RerunWatch, flights: Sequence[InFlight]) -> FilmedStep | None:
    """Describe a callback, given the messages in flight around it. Return None for a fault, a failure or a round."""
    kinds = [event.kind for event in step.events]
    if {"fault", "round", "node_failed"}.intersection(kinds):
        return None
    messages = {(event.data["from"], event.data["message"]) for event in step.events if event.kind == "recv"}
    messages |= {(event.node, event.data["message"]) for event in step.events if event.kind == "send"}
    latencies = [
        flight.arrives_s - flight.sent_s
        for flight in flights
        if (flight.sender, flight.number) in messages and flight.sender != flight.receiver
    ]
    is_save = kinds[:1] == ["saved"]
    released = {
        issuer: describe_actions(step._replace(events=list(events)))
        for issuer, events in groupby(step.events[1:] if is_save else (), lambda event: event.callback)
    }
    reason = watch.own_reason(step)
    return FilmedStep(
        node=step.node,
        reason=reason and f" {reason}",
        actions=describe_actions(step),
        setting=watch.setting,
        is_routine=is_routine(step, reason),
        latency_s=min(latencies, default=math.inf),
        is_save=is_save,
        released=released,
        callback=step.callback,
    )


def _looks_alike(before: Picture, after: Picture) -> bool:
    """Return whether a step has left the headline and the nodes as they were, as one of a hidden layer does."""
    old_values, new_values = ([node["values"] for node in one["nodes"]] for one in (before, after))
    return before["story"]["head"] == after["story"]["head"] and old_values == new_values


@contextlib.contextmanager
def _watched_rerun(index: StepIndex, steps: StepRange, style: ProtocolWatch) -> Iterator[tuple[Rerun, RerunWatch]]:
    """Repeat a run up to the first of these steps. The watch gets the later events, and must catch up with the rest."""
    rerun = index.rerun()
    try:
        with fewer_collections():
            rerun.run_to_step(steps.first)
            watch = RerunWatch(rerun, style)
            rerun.cluster.events.subscribe(watch.add)
            yield rerun, watch
    finally:
        discard(rerun.cluster)
