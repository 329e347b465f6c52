"""Turns the stored counterexample of a classic mistake into a lesson on the rule that it breaks."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from gostore.explore.demonstration.rules import ClassicMistake, rules
from gostore.protocol.values import short
from gostore.viz.film.captions import CHARACTERS_MAX, PAUSE_S, Caption
from gostore.viz.film.frames import Film, Frame
from gostore.viz.live.protocol.counterexample_films import FilmColors, film_counterexample
from gostore.viz.protocol_state.encodings import Encodings

if TYPE_CHECKING:
    from gostore.explore.replay.counterexample import CounterexampleReplay


def film_mistake(mistake: ClassicMistake, replay: CounterexampleReplay, colors: FilmColors) -> Film:
    """Return the film of a mistake's counterexample, in the ``colors`` of the correct algorithm's film.

    It opens with the mistake, stops at each step that breaks the rule, quotes the rule after the first of these, and
    ends with the consequence.
    """
    # The film of a script loads no model checker.
    from gostore.explore.diagnosis.step_listing import film_notes
    from gostore.explore.replay.counterexample import step_log_of

    entry_rules = rules(mistake.cls)
    entry = entry_rules.entry.__name__
    log = step_log_of(replay)
    log.correct_reasons(replay.space_time(too_late=None).whole_run().history)  # for the diagram beside the film
    notes = film_notes(log.reports, has_changes=False)  # The entry's picture shows those that matter.
    film = film_counterexample(replay, Encodings.for_replay(replay), notes, colors, name=entry, too_late=None)
    frames = film.frames
    marked = [index for index, frame in enumerate(frames) if frame.picture.get("is_marked")]
    for index in marked:
        head = frames[index].picture["story"]["head"]
        frames[index] = _retold(frames[index], head=f"Against rule {mistake.rule}, {head}")
    if marked:
        rule = entry_rules.texts[mistake.rule - 1]
        frames.insert(marked[0] + 1, _retold(frames[marked[0]], head=f"Rule {mistake.rule} of {entry}", more=rule))
    frames[-1] = _retold(frames[-1], more=mistake.consequence)

    opening = f"Rule {mistake.rule} is broken. {mistake.summary}"
    for text, frame in ((opening, frames[0]), (short(mistake.consequence, CHARACTERS_MAX), frames[-2])):
        film.captions.add(Caption(text, frame.position, PAUSE_S, waits=False))
        film.captions.add(Caption("", frame.position, PAUSE_S, waits=False))  # The steps need its line.
    return film


def _retold(frame: Frame, **story: str) -> Frame:
    return replace(frame, picture=frame.picture | {"story": frame.picture["story"] | story})
