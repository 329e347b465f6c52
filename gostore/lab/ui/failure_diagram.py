"""Draws the run of a failed check, with its timers, the values that its nodes saved and the state that they lost."""

from __future__ import annotations

from bisect import bisect
from dataclasses import replace
from itertools import pairwise
from typing import Any, Final

from gostore.core.plural import plural
from gostore.lab.checks import Wrong
from gostore.lab.restart_losses import restart_losses
from gostore.lab.ui.repeated_steps import select_events, sends_with
from gostore.protocol.state_observer import TIMERS
from gostore.viz.spacetime.model import EVENTS_MAX, SpaceTime, space_time
from gostore.viz.spacetime.svg import width_for_labels
from gostore.viz.spacetime.violation import events_of

WHOLE_ROWS_MAX: Final = 2 * EVENTS_MAX
"""The number of events to which a minimized run is reduced. If twice as many remain, only nearest causes are drawn."""

MARKED_GAP: Final = 20
"""If at least this many successive steps are left out, a line in the diagram says so."""

WIDTH_PX_MAX: Final = 1_200
"""The width up to which a diagram grows, so that the fields of its messages stay visible."""

_SELECTING: Final = frozenset({"since_s", "until_s", "nodes", "categories", "events_max"})


def draw_failure(cluster: Any, wrong: Wrong, **options: Any) -> SpaceTime:
    """Return the diagram of a failure. A minimized run is drawn whole, unless ``options`` select a part of it."""
    diagram = None
    if wrong.is_minimized and _SELECTING.isdisjoint(options):
        diagram = _draw_whole(cluster, wrong, options)
        options["events_max"] = EVENTS_MAX
    diagram = _with_states(cluster, diagram or cluster.explain(wrong.text, wrong.time_s, about=wrong.about, **options))
    if "width_px" in options or not wrong.is_minimized:
        return diagram
    return replace(diagram, width_px=min(width_for_labels(diagram), WIDTH_PX_MAX))


def _draw_whole(cluster: Any, wrong: Wrong, options: dict[str, Any]) -> SpaceTime | None:
    facts = events_of(cluster, wrong.about)
    run = space_time(cluster.events, violation=facts).whole_run()
    run.history.advance(len(run.history.inputs))
    shown = select_events(run, WHOLE_ROWS_MAX)
    if not 0 < len(shown) <= 2 * WHOLE_ROWS_MAX:
        return None
    options = {"title": wrong.text, "violation": facts, "events_max": len(shown), **options}
    # Without categories to choose from, it adds no causes of its own to the selection.
    diagram = space_time(cluster.events, shown, categories=["fault"], **options)
    run = diagram.whole_run()
    timers = _silent_timers(diagram)
    run.silent_rows = list(timers)
    steps = sorted({*filter(None, diagram.steps()), *(run.rows[index].step for index in timers)})
    note = f"the minimized run, 0 to {diagram.rows[-1].event.time_s:.3f} s"
    if omitted := max(steps, default=0) - len(steps):
        note += f", without {plural(omitted, 'idle or repeated step')}"
    labels = {run.rows[index].step: label for index, label in timers.items()}
    for previous, step in pairwise(steps):
        if step - previous > MARKED_GAP:
            labels[previous + 1] = f"{step - previous - 1:,} idle or repeated steps"
    return replace(_with_fates(diagram), note=note, landmarks=_landmarks(diagram, labels))


def _silent_timers(diagram: SpaceTime) -> dict[int, str]:
    """Describe the timers that only change their node's state, and so have no event. Keys index the run's rows.

    Between two drawn steps, a timer that changes the same attributes again is left out.
    """
    run = diagram.whole_run()
    run.history.advance(len(run.history.inputs))
    changes = {change.input: change for change in run.history.changes if change.input >= 0}
    drawn = sorted(filter(None, diagram.steps()))
    first: dict[tuple[int, str], int] = {}
    for index, row in enumerate(run.rows):
        if row.kind != "timer" or row.events or row.node not in diagram.nodes or row.input not in changes:
            continue
        change, gap = changes[row.input], bisect(drawn, row.step)
        names = [f"`{name}`" for name, *_ in change.splices if name != TIMERS]
        if names and gap < len(drawn):
            first.setdefault((gap, f"{row.node} on timer {change.timer} changes {', '.join(names)}"), index)
    return {index: f"step {run.rows[index].step}: {text}" for (_, text), index in first.items()}


def _landmarks(diagram: SpaceTime, labels: dict[int, str]) -> tuple[tuple[int, str], ...]:
    """Return a diagram's landmarks, and a line for each of ``labels``, which describe steps that have no row."""
    run = diagram.whole_run()
    places = {row.step: index for index, row in enumerate(run.rows)}
    drawn = sorted(run.row_of(row.event) for row in diagram.rows)
    lines = {index: [label] for index, label in diagram.landmarks}
    for step in sorted(labels.keys() & places.keys()):
        lines.setdefault(max(0, bisect(drawn, places[step]) - 1), []).append(labels[step])
    return tuple((index, "; ".join(parts)) for index, parts in lines.items())


def _with_fates(diagram: SpaceTime) -> SpaceTime:
    """Say which messages the adversary has held back until the end."""
    ended = sends_with(diagram.whole_run(), "recv", "drop")
    rows = list(diagram.rows)
    for index, row in enumerate(rows):
        if row.event.kind == "send" and id(row.event) not in ended:
            rows[index] = replace(row, words=f"{row.words} (never arrives)")
    return replace(diagram, rows=tuple(rows))


def _with_states(cluster: Any, diagram: SpaceTime) -> SpaceTime:
    run = diagram.whole_run()
    run.history.advance(len(run.history.inputs))
    details = {change.input: change.timer for change in run.history.changes if change.input >= 0}
    losses = {(loss.node, loss.time_s): loss.text for loss in restart_losses(cluster)}
    rows = []
    for row in diagram.rows:
        event, words = row.event, row.words
        step = run.rows[run.row_of(event)]
        if event.kind == "node_started" and (lost := losses.get((event.node, event.time_s))):
            words = f"restarts, and has lost {lost}"
            run.words = {**run.words, id(event): words}  # the debugger knows the timers and saved values itself
        elif event.kind == "saved" and (value := details.get(step.input)):
            words = f"persists {value}"
        elif step.kind == "timer" and (name := details.pop(step.input, "")):
            words = f"on timer {name}: {words}"
        rows.append(replace(row, words=words))
    return replace(diagram, rows=tuple(rows))
