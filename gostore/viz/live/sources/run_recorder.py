"""Records a protocol's runs. The film of a simulated one is made by repeating its steps."""

from __future__ import annotations

import contextlib
from functools import partial
from typing import TYPE_CHECKING, Any, Final, cast

from gostore.common.errors import GoStoreError, NotSupported
from gostore.protocol.class_loading import Program
from gostore.sim.protocol.cluster import SimProtocolCluster
from gostore.sim.protocol.rerun import StepIndex, discard
from gostore.viz.film.captions import Position
from gostore.viz.film.frames import FRAMES_MIN, Film, frames_max_for
from gostore.viz.live.control.recorder import NOTHING_HAPPENED, Recorder
from gostore.viz.live.control.refresher import running_views
from gostore.viz.live.protocol.protocol_watch import ProtocolWatch
from gostore.viz.live.protocol.step_films import film_steps, film_waves, position_of, steps_to_film

if TYPE_CHECKING:
    from gostore.clusters.user_code_cluster import UserCodeCluster
    from gostore.viz.cluster.view_model import Picture
    from gostore.viz.live.sources.protocol import ProtocolSource

PAST_STEPS_MAX: Final = 20_000
"""A view that is opened after more steps does not repeat them for its past, because that would delay it."""
PAST_FRAMES_MAX: Final = 40
PAST_DRAWN_NODES_MAX: Final = 1_000


class RunRecorder(Recorder):
    """A recorder whose positions are steps while the view shows a simulated protocol."""

    _source: ProtocolSource
    is_scripted = False
    """Whether only the script of a demonstration uses the view, which nobody sees."""
    _shown_moment: object = None
    _original_film: Film | None = None
    _had_steps = False

    @property
    def simulation(self) -> SimProtocolCluster | None:
        present = self._source.navigator and self._source.navigator.present
        return present if isinstance(present, SimProtocolCluster) else None

    def begin_with_steps(self, simulation: SimProtocolCluster, *, has_time_bar: bool) -> None:
        """Start the film with the steps before the view was opened."""
        self._had_steps = True
        nodes = len(simulation.nodes)
        is_cheap = nodes < simulation.interventions.count_steps() <= PAST_STEPS_MAX and all(
            isinstance(program, Program) for program in simulation.programs().values()
        )
        if not (is_cheap and has_time_bar):
            return
        frames_max = max(FRAMES_MIN, min(PAST_FRAMES_MAX, PAST_DRAWN_NODES_MAX // nodes))
        # A run that does not repeat has no past here. The user is told on going back, or on saving its film.
        with contextlib.suppress(GoStoreError):
            index = self._source.runs().index()
            past, watch = film_steps(index, steps_to_film(index, frames_max), self._source.watch)
            self.film.frames = past.frames
            self._source.watch.adopt_past(watch)

    def switch_film(self, cluster: UserCodeCluster, *, is_same_run: bool, is_present: bool) -> None:
        """Continue with the film of another cluster. That of the user's own is kept, because the view may return."""
        self.shows_past = not is_present
        self._original_film = self._original_film or self.film
        if cluster is self._source.runs().original:
            self.film = self._original_film
        elif not is_same_run:
            self.film = Film()
        elif is_present and isinstance(cluster, SimProtocolCluster):  # a branch leaves its old future behind
            self.film = self.film.until(position_of(cluster))

    def note_drawing(self) -> None:
        self._shown_moment = self._script_moment()

    def _script_moment(self) -> object:
        """Return a value that changes whenever a script's simulation does, or None if the view has no script."""
        if not self.is_scripted or (control := self._source.watch.control) is None:
            return None
        return self._position(self._view.picture), control.progress

    def _draw_for_caption(self) -> bool:
        moment = self._script_moment()
        if moment is None or moment != self._shown_moment:
            # Even an unseen view draws each moment once, because that decides the film's colours.
            self._source.show_now()
        return moment is not None

    def _present_s(self) -> float:
        return super()._present_s() if self.simulation is None else self.simulation.sim.now

    def _position(self, picture: Picture) -> Position:
        return super()._position(picture) if self.simulation is None else position_of(self._source.cluster)

    def _position_of_step(self, step: int) -> Position:
        with self._source.exclusive():
            return Position(*self._source.runs().index().position_of(step))

    def add_pulses(self, time_s: float, pulses: list[list[Any]]) -> None:
        if self.simulation is None:
            super().add_pulses(time_s, pulses)

    def _best_film(self, since_s: float, until_s: float, every_step: bool, problems: list[str]) -> tuple[Film, str]:
        try:
            film = self._film_of_steps(since_s, until_s, every_step, problems) if self._had_steps else self.film
        except GoStoreError as error:
            problems.append(
                f"this film has only the moments that the view has drawn, and not every step: {error.message}"
            )
            return self.film, "no view has drawn the run; open cluster.view() before the run, and call its film()"
        return film, NOTHING_HAPPENED

    def _film_of_steps(self, since_s: float, until_s: float, every_step: bool, problems: list[str]) -> Film:
        if self._view.is_closed:
            raise NotSupported("the view is closed, so save the film before you close it")
        with self._source.exclusive():
            index = self._source.runs().index()
            watch = self._source.watch
            steps = steps_to_film(index, frames_max_for(len(self._view.picture["nodes"])), since_s, until_s)
            waves = None if every_step else film_waves(index, steps, watch, self.film.captions)
            film = waves or film_steps(index, steps, watch)[0]
        film.captions = self.film.captions
        film.resume = partial(_resume, index, watch)
        if waves is None and steps.stride > 1:
            problems.append(
                f"this run is too long for a film of every step, so the film shows one in {steps.stride:,} of its "
                f"{steps.last - steps.first:,} steps. To show all of them, choose a part with since_s= and until_s="
            )
        return film


def _resume(index: StepIndex, style: ProtocolWatch, position: Position) -> Any:
    """Repeat a run up to a position, and return a live view of it. The caller must stop the view's cluster."""
    rerun = index.rerun()
    watch = ProtocolWatch(rerun.cluster, style.encodings, rerun)
    watch.adopt_choices(style)
    fault_steps = index.fault_steps()
    try:
        while position_of(rerun.cluster).order < position.order:
            if rerun.steps in fault_steps:  # a node that is down shows its last state
                watch.snapshot()
            if not rerun.run_to_fault_or_step(rerun.steps + 1):
                break
        rerun.begin_branch()
        widget = rerun.cluster.view()
    except BaseException:
        discard(rerun.cluster)
        raise
    (source,) = (
        cast("ProtocolSource", view.source) for view in running_views() if view.source.cluster is rerun.cluster
    )
    with source.exclusive():
        source.watch.encode(style.encodings)
        source.watch.adopt_choices(style)
        source.watch.adopt_states(watch)
    source.show_now()
    return widget
