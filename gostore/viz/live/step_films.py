"""Films a simulated protocol step by step.

A simulation is repeated for that (:mod:`gostore.sim.rerun`). Its film therefore has every step, however fast the run
was, and whether or not a view was open.
"""

from __future__ import annotations

import contextlib
import math
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from gostore.core.events import Event
from gostore.sim.protocol_cluster import SimProtocolCluster
from gostore.sim.protocol_control import InFlight
from gostore.sim.rerun import Rerun, StepIndex, discard
from gostore.viz.cluster.networkx_graph import ClusterGraph
from gostore.viz.cluster.recent_events import KINDS, RecentEvents, format_clock
from gostore.viz.cluster.view_model import Picture, cluster_picture
from gostore.viz.film.captions import Position
from gostore.viz.film.frames import Film, FilmedStep, Setting
from gostore.viz.live.cluster_interface import with_process_states
from gostore.viz.live.event_ticker import Ticker
from gostore.viz.live.protocol_watch import ProtocolWatch
from gostore.viz.protocol_state.step_narrator import Step, describe_step, is_routine

LINES_MAX: Final = 24
"""The length of the list of events in each frame."""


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

    def draw(self, watch: ProtocolWatch, step: int, step_s: float | None = None) -> Picture:
        """Return the picture after a step. ``step_s`` is the step's time, if the cluster has advanced since."""
        snapshot = with_process_states(watch.snapshot(), watch.cluster)
        past = RecentEvents(self._faults, started_ms=snapshot["started_ms"])
        picture = cluster_picture(ClusterGraph(snapshot), past)
        watch.decorate(picture, snapshot)
        for change in watch.take_changes():
            self._ticker.add_change(change.node, step_s or change.time_s, change.text, change.mark)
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
    count = sum(first <= step <= last for step in index.steps)
    room = max(frames_max - index.count_faults() - 2, frames_max // 2)
    return StepRange(first, last, 1 if count <= room else math.ceil((last - first) / room))


def film_steps(index: StepIndex, steps: StepRange, style: ProtocolWatch) -> tuple[Film, ProtocolWatch]:
    """Return the film of a run that is drawn like ``style``, and the watch that has followed the run."""
    film = Film(is_stepwise=True)
    with _rerun(index) as rerun:
        cluster = rerun.cluster
        rerun.run_to_step(steps.first)
        watch = ProtocolWatch(cluster, style.encodings, rerun)
        camera = Camera()
        watch.adopt_choices(style)
        camera.begin(watch)
        cluster.events.subscribe(watch.add)
        cluster.events.subscribe(camera.add)

        def add_frame(earlier: Sequence[InFlight] | None) -> None:
            """``earlier`` has the messages in flight before the frame's step, unless it is a fault or several steps."""
            picture = camera.draw(watch, rerun.steps)
            step = None
            if earlier is not None and watch.told is not None:
                step = _filmed_step(*watch.told, [*earlier, *watch.flights])
            may_be_hidden = film.frames and style.encodings.hidden.classes
            if not (may_be_hidden and _looks_alike(film.frames[-1].picture, picture)):
                film.add_picture(position_of(cluster), picture, watch.links(), step)

        add_frame(None)
        is_whole = steps.last == index.last  # only then do the faults after the last step belong to the film
        while rerun.steps < steps.last or (is_whole and rerun.has_interventions):
            before = rerun.steps
            earlier = watch.flights
            if not rerun.run_to_fault_or_step(min(rerun.steps + steps.stride, steps.last)):
                break
            if rerun.steps == before and cluster.interventions.entries[-1].kind == "expire":
                continue  # the timer's step has the next frame
            add_frame(earlier if steps.stride == 1 and rerun.steps > before else None)
    return film, watch


def _filmed_step(step: Step, reason: str, setting: Setting, flights: Sequence[InFlight]) -> FilmedStep | None:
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
    released = step._replace(events=step.events[1:])
    return FilmedStep(
        node=step.node,
        reason=reason.removeprefix(step.node),
        actions=describe_step(step).removeprefix(step.node),
        setting=setting,
        is_routine=is_routine(step, reason),
        latency_s=min(latencies, default=math.inf),
        is_save=is_save,
        released=describe_step(released).removeprefix(step.node) if is_save and released.events else "",
    )


def _looks_alike(before: Picture, after: Picture) -> bool:
    """Return whether a step has left the headline and the nodes as they were, as one of a hidden layer does."""
    old_values, new_values = ([node["values"] for node in one["nodes"]] for one in (before, after))
    return before["story"]["head"] == after["story"]["head"] and old_values == new_values


@contextlib.contextmanager
def _rerun(index: StepIndex) -> Iterator[Rerun]:
    rerun = index.rerun()
    try:
        yield rerun
    finally:
        discard(rerun.cluster)
