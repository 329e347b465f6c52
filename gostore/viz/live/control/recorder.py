"""Records the film of a live view, and takes the author's captions."""

from __future__ import annotations

import math
import warnings
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, Final

from gostore.common.errors import BadRequest, NotSupported
from gostore.viz.film.captions import PAUSE_S, Caption, Position, check_seconds, figure_names
from gostore.viz.film.focus import describe_missing_figure, figure_contents, titles_named
from gostore.viz.film.frames import Film, frames_max_for
from gostore.viz.film.playback import excerpt, rewind_data

if TYPE_CHECKING:
    from gostore.viz.cluster.view_model import Picture
    from gostore.viz.live.control.source import Source

REWIND_S: Final = 300.0
REWIND_FRAMES_MAX: Final = 600
"""A page that was not visible gets at most this many of the frames that it has missed."""
REWIND_NODES_MAX: Final = 100
"""The pictures of more nodes are too large to be sent for the time bar."""
NEEDS_PROTOCOL: Final = "this needs a cluster that runs your own class: gs.simulate(MyClass, 3)"
NOTHING_HAPPENED: Final = "nothing has happened yet; let time pass, as with view.step(1)"


class Recorder:
    """Keeps the :class:`~gostore.viz.film.frames.Film` of the pictures that a source has drawn."""

    def __init__(self, source: Source) -> None:
        self._source = source
        self._view = source.view
        self.film = Film()
        self.shows_past = False
        """Whether the picture is of an earlier step, which the film has already."""
        self._drawings = 0

    def caption(
        self,
        text: str,
        *,
        pause_s: float = PAUSE_S,
        wait: bool = False,
        step: int | None = None,
        time_s: float | None = None,
        figure: str | Sequence[str] | None = None,
        skip: bool = False,
    ) -> None:
        """Make a text the headline, from the moment that is shown until the next caption. A saved film pauses there.

        Args:
            text: Up to 200 characters. Its first line is the title of a still. "" ends the previous caption.
            pause_s: The time for which a film holds this moment.
            wait: Whether a saved page stops here until its reader presses Play.
            step: Attach the caption to this earlier step of a simulated protocol instead.
            time_s: Attach the caption to this earlier time instead.
            figure: The title of the figure that the text is about, or its beginning; or a list of these. The default
                is the figure that has changed last. "Messages" is the message diagram of a demonstration.
            skip: Whether the text sums up the steps until the next caption, so that a film leaves them out.

        Raises:
            BadRequest: An argument is invalid, or the run has not reached that step or time.
            NotSupported: ``step`` is given, and the run has no steps to return to.
        """
        view = self._view
        view.check_open()
        is_scripted = self._draw_for_caption()
        if step is not None and time_s is not None:
            raise BadRequest("a caption belongs either to a step or to a time; pass one of step= and time_s=")
        position = self._position(view.picture) if step is None else self._position_of_step(step)
        if time_s is not None:
            check_seconds("time_s", time_s, self._present_s())
            position = Position(time_s, math.inf)
        with view.drawing:
            self.film.captions.add(Caption(text, position, pause_s, wait, figure_names(figure), skip))
            if is_scripted:  # The nodes need not be read or drawn again.
                picture = {name: part for name, part in view.picture.items() if name != "focus"}
                self.write_caption(picture)
                self.add_picture(picture)
                view.publish("picture", picture)
                return
        self._source.show_now()

    def _draw_for_caption(self) -> bool:
        """Draw the present. Return whether only a script uses the view."""
        self._source.show_now()
        return False

    def write_caption(self, picture: Picture) -> None:
        caption = self.film.captions.at(self._position(picture))
        picture["caption"] = caption.text
        picture["caption_lines"] = list(caption.lines)
        if caption.figures:
            picture["focus"] = titles_named(caption.figures, list(figure_contents(picture)))

    def _present_s(self) -> float:
        return float(self._view.picture["time_s"])

    def _position(self, picture: Picture) -> Position:
        return Position(picture["time_s"], self._drawings)

    def _position_of_step(self, step: int) -> Position:
        raise NotSupported(NEEDS_PROTOCOL)

    def add_picture(self, picture: Picture) -> None:
        if not self.shows_past:
            self._drawings += 1
            self.film.add_picture(self._position(picture), picture, self._view.ring)

    def add_pulses(self, time_s: float, pulses: list[list[Any]]) -> None:
        with self._view.drawing:
            if pulses and self.film.frames:
                self._drawings += 1
                self.film.add_pulses(Position(time_s, self._drawings), pulses)

    def send_film(self, since_s: float) -> None:
        """Send the pages the frames from a time on, for their time bars."""
        picture = self._view.picture
        with self._view.drawing:
            frames = self.film.frames[-REWIND_FRAMES_MAX:]
        since_s = max(since_s, picture["time_s"] - REWIND_S)
        frames = [frame for frame in frames if frame.position.time_s >= since_s]
        is_small = len(picture["nodes"]) <= REWIND_NODES_MAX or picture["mode"] == "graph"  # few frames
        if len(frames) > 1 and is_small:
            self._view.front.send({"type": "film", "frames": rewind_data(frames)})

    def final_film(
        self, since_s: float | None, until_s: float | None, *, every_step: bool = False, checks_figures: bool = True
    ) -> Film:
        """Return the film between two times. Warn if it leaves out steps or frames, or lacks a caption's figure."""
        if not isinstance(every_step, bool):
            raise BadRequest(f"every_step must be True or False, got {every_step!r:.40}")
        view = self._view
        view.refresher.note_picture()
        if not view.is_closed:
            self._source.show_now()
        if since_s is not None:
            check_seconds("since_s", since_s, self._present_s())
        if until_s is not None:
            check_seconds("until_s", until_s, math.inf)
        since_s = since_s or 0.0
        until_s = math.inf if until_s is None else until_s
        if since_s > until_s:
            raise BadRequest(f"since_s = {since_s:g} is after until_s = {until_s:g}; swap them")
        problems: list[str] = []
        film, why_still = self._best_film(since_s, until_s, every_step, problems)
        with view.drawing:
            film = excerpt(film, since_s, until_s)
        if every_step:
            film.captions.entries = [caption._replace(skips=False) for caption in film.captions.entries]
        if since_s < (thinned_until_s := film.thinned_until_s):
            problems.append(
                f"this run is too long for a film of {frames_max_for(len(view.picture['nodes'])):,} frames, so the "
                f"film leaves out some of those up to {thinned_until_s:.1f} s. The part from "
                f"since_s={math.ceil(thinned_until_s)} on is complete; in a long run, save each part soon after it ends"
            )
        if checks_figures and (since_s, until_s) == (0, math.inf):
            problems.append(describe_missing_figure(film.captions.entries, (frame.picture for frame in film.frames)))
        if len(film.frames) == 1:
            problems.append(f"this film has one frame, because {why_still}")
        for problem in filter(None, problems):
            warnings.warn(problem, RuntimeWarning, stacklevel=3)
        return film

    def _best_film(self, since_s: float, until_s: float, every_step: bool, problems: list[str]) -> tuple[Film, str]:
        """Return a film that covers two times, and why it may have a single frame. Add to the ``problems``."""
        return self.film, NOTHING_HAPPENED
