"""Films a counterexample step by step."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from typing import Any, Final, NamedTuple

from gostore.clusters.state_history import StateChange
from gostore.common.errors import BadRequest
from gostore.protocol.byzantine import is_byzantine
from gostore.protocol.layer_messages import timer_label
from gostore.protocol.recordings.recorder import timer_of
from gostore.protocol.rounds import ROUND_TIMER
from gostore.protocol.state_outline import compact_text
from gostore.protocol.values import short
from gostore.viz.cluster.view_model import Picture, title_of
from gostore.viz.film.captions import Position
from gostore.viz.film.frames import Film
from gostore.viz.live.protocol.protocol_watch import FLIGHTS_MAX, ProtocolWatch
from gostore.viz.live.protocol.step_films import Camera
from gostore.viz.protocol_state.encodings import Encodings
from gostore.viz.protocol_state.step_narrator import Step, tell_step
from gostore.viz.spacetime.labels import describe_diagram_event, label_of
from gostore.viz.spacetime.model import LATE
from gostore.viz.spacetime.run import Run
from gostore.viz.spacetime.timeline import Row
from gostore.viz.status.node_names import labelled_story

COUNTEREXAMPLE_STEPS_MAX: Final = 300
"""A counterexample is replayed once for each step, so the time grows with the square of its length."""
FADED_STEPS: Final = 2
"""A message that never arrives is drawn for this many steps."""
BEFORE_NEXT_STEP_S: Final = 1e-7
"""A replay rests at the very time of its next step, which the diagram beside the film must not show yet."""
HEADLINE_CHARACTERS_MAX: Final = 150
DETAILS_CHARACTERS_MAX: Final = 220

StepNotes = Mapping[int, Mapping[str, str]]
"""Texts for the steps that get a frame. A ``head`` replaces the headline, an ``event`` stands in for a missing one, and
the ``changes`` go below it. If a ``node`` deviates from its library entry, ``does`` and ``would`` say how.
"""


class FilmColors(NamedTuple):
    """The colours of a film: its types of message in order, and those of the values of the nodes' ``attribute``."""

    types: list[str]
    attribute: str
    values: dict[str, str]

    @classmethod
    def of(cls, film: Film) -> FilmColors:
        keys = [key for frame in film.frames if (key := frame.picture.get("key"))]
        values = {text: color for key in keys for text, color, _ in key["swatches"]}
        if "none" in values:  # the key's word for None
            values["None"] = values["none"]
        return cls([label for label, _ in film.frames[-1].picture["types"]], keys[-1]["name"] if keys else "", values)


def film_counterexample(
    replay: Any,
    encodings: Encodings,
    notes: StepNotes,
    colors: FilmColors | None = None,
    name: str = "",
    **options: Any,
) -> Film:
    """Return the film of a :class:`~gostore.explore.replay.counterexample.CounterexampleReplay`.

    It takes the ``colors`` of another film, if given. Its title has ``name``, or else that of a correct node's class.
    ``options`` are those of its ``space_time``. With ``too_late=None``, no search looks for the turning point.
    """
    if replay.step > COUNTEREXAMPLE_STEPS_MAX:
        raise BadRequest(
            f"a film of a counterexample has at most {COUNTEREXAMPLE_STEPS_MAX} steps, and this one has "
            f'{replay.step:,}; use space_time().save("run.html") for the debugger'
        )
    diagram = replay.space_time(**options)
    run = diagram.whole_run()
    changes = run.changes_until(math.inf)
    style = ProtocolWatch(replay.cluster, encodings)
    if colors is not None:
        style.adopt_colors(*colors)
    programs = replay.cluster.original_programs().values()
    name = name or min(programs, key=is_byzantine).name
    style.catch_up()
    style.snapshot()
    style.check_encodings()
    film = Film(is_stepwise=True)
    camera = Camera()
    previous = None
    for step, cluster in enumerate(replay.clusters_by_step()):
        watch = ProtocolWatch(cluster, encodings)
        watch.adopt_choices(style)
        rows = [row for row in run.rows if row.step == step]
        if previous is None:
            camera.begin(watch)
        else:
            watch.catch_up()
            watch.adopt_states(previous)
            for event in (event for row in rows for event in row.events):
                camera.add(event)
        if step not in notes:
            continue
        picture = camera.draw(watch, step, rows[-1].time_s if rows else None)
        # The model checker has no clock and no latencies. It holds each message back until a step delivers it.
        flights = [flight for flight in _flights(run, step) if not encodings.hidden.has_label(flight["type"])]
        picture["motion"] = picture["motion"] | {"flights": flights, "dots": [], "timers": {}}
        picture["motion"]["time_s"] -= BEFORE_NEXT_STEP_S
        picture |= {
            "title": title_of(name, picture["nodes"]),
            "uptime": "",
            "is_finished": False,
            "is_routine": False,
            "actor": next((row.node for row in rows), ""),
        }
        note = notes[step]
        picture["story"] = (
            _noted(_story(run, rows, changes), note) if step else {"head": "The nodes start.", "more": ""}
        )
        picture["story"] = labelled_story(picture)
        if step and step == run.turning_step():
            picture["story"]["more"] = LATE
        if "would" not in note or not step:
            film.add_picture(Position(step), picture, watch.links())
        if "would" in note:
            film.add_picture(Position(step, 0 if step else 0.5), _marked(picture, note), watch.links())
        previous = watch
    if run.is_violation or replay.token.what:
        last = film.frames[-1]
        story = {"head": f"Violation: {diagram.title}", "more": last.picture["story"]["head"]}
        ending = {"story": story, "actor": "", "is_routine": False, "is_marked": False}
        film.add_picture(Position(replay.step, 1), last.picture | ending, last.ring)
    return film


def _noted(story: dict[str, str], note: Mapping[str, str]) -> dict[str, str]:
    """Complete the story that a step's events tell with its ``note``."""
    if "head" in note:
        return {"head": short(f"{note['head']}.", HEADLINE_CHARACTERS_MAX), "more": ""}
    head = story["head"] or short(f"{note['event']}.", HEADLINE_CHARACTERS_MAX)
    return {"head": head, "more": short(f"{story['more']} {note['changes']}", DETAILS_CHARACTERS_MAX)}


def _marked(picture: Picture, note: Mapping[str, str]) -> Picture:
    """Return the picture of a step in which a node deviates from its library entry. The player stops there."""
    head = short(f"{note['node']} {note['does']}.", HEADLINE_CHARACTERS_MAX)
    story = labelled_story(picture | {"story": {"head": head, "more": short(note["would"], DETAILS_CHARACTERS_MAX)}})
    return picture | {"story": story, "actor": note["node"], "is_marked": True, "is_routine": False}


def _story(run: Run, rows: Sequence[Row], changes: Mapping[Row, StateChange]) -> dict[str, str]:
    """Return the headline of a step and the line below it. The step's reasons push the mere events into that line."""
    sentences = []
    reasons = []
    for row in rows:
        if row.kind == "drop":
            drop = row.events[0]
            sentences.append(f"{row.node} {describe_diagram_event(drop, run.causality.cause(drop))}")
            continue
        timer = ""
        if row.kind == "timer" and row.input >= 0:
            timer = timer_label(timer_of(run.history.inputs[row.input].what[0]), compact_text)
        reason = f"{row.node} {changes[row].reason}" if row in changes and changes[row].reason else ""
        if timer == compact_text(ROUND_TIMER) and not (row.events or reason):
            continue
        head, details = tell_step(Step(row.node, row.events, timer), reason)
        if reason:
            reasons.append(head)
            sentences += [details] if details else []
        elif row.events or timer:
            sentences.append(head)
    if reasons:
        return {"head": _joined(reasons), "more": _joined(sentences)}
    return {"head": _joined(sentences), "more": ""}


def _joined(sentences: Sequence[str]) -> str:
    return "; ".join(sentence.removesuffix(".") for sentence in dict.fromkeys(sentences)) + "." if sentences else ""


def _flights(run: Run, step: int) -> list[dict[str, Any]]:
    """Return the messages that are in flight after a step. One that never arrives is faded, and soon left out."""
    events = run.causality.events
    ends = {id(run.causality.cause(end)): run.step_of(end) for end in events if end.kind == "recv"}
    flights = []
    for number, send in enumerate(events):
        if send.kind != "send" or (sent := run.step_of(send) or 0) > step:
            continue
        end = ends.get(id(send))
        if step >= (sent + FADED_STEPS if end is None else end):
            continue
        waited = step - sent + 0.5
        flights.append(
            {
                "id": str(number),
                "from": send.node,
                "to": send.data["to"],
                "type": send.data["function"],
                "content": label_of(send),
                "left_s": None,
                "progress": waited / (2 * waited + 2) if end is None else waited / (end - sent + 0.5),
                "losable": False,
                "is_lost": end is None,
            }
        )
    return flights[:FLIGHTS_MAX]
