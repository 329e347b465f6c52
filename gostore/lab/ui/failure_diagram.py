"""Draws the run of a failed check, with the values that its nodes saved and the state that they lost."""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Sequence
from dataclasses import replace
from typing import Any, Final

from gostore.core.events import Event
from gostore.core.plural import plural
from gostore.lab.checks import Wrong
from gostore.lab.restart_losses import restart_losses
from gostore.recordings.recorder import SAVED
from gostore.viz.spacetime.bands import effective_faults
from gostore.viz.spacetime.model import EVENTS_MAX, SpaceTime, space_time
from gostore.viz.spacetime.violation import events_of

WHOLE_ROWS_MAX: Final = 2 * EVENTS_MAX
"""A minimized run with more events is drawn without the later repetitions of its steps."""

_SELECTING: Final = frozenset({"since_s", "until_s", "nodes", "categories", "events_max"})


def draw_failure(cluster: Any, wrong: Wrong, **options: Any) -> SpaceTime:
    """Return the diagram of a failure. A minimized run is drawn whole, unless ``options`` select a part of it."""
    diagram = None
    if wrong.is_minimized and _SELECTING.isdisjoint(options):
        diagram = _draw_whole(cluster, wrong, options)
        options["events_max"] = EVENTS_MAX
    return _with_states(cluster, diagram or cluster.explain(wrong.text, wrong.time_s, about=wrong.about, **options))


def _draw_whole(cluster: Any, wrong: Wrong, options: dict[str, Any]) -> SpaceTime | None:
    facts = events_of(cluster, wrong.about)
    end_s = max((fact.time_s for fact in facts), default=cluster.sim.now)
    events = [event for event in cluster.events if event.time_s <= end_s and event.kind != "node_stopped"]
    faults = effective_faults(event for event in events if event.kind == "fault")
    shown = [event for event in _without_repeated_losses(events) if event.kind != "fault" or event in faults]
    count = len(shown)
    if count > WHOLE_ROWS_MAX:
        shown = _without_repeated_steps(shown, facts)
    if not 0 < len(shown) <= WHOLE_ROWS_MAX:
        return None
    options = {"title": wrong.text, "violation": facts, "events_max": len(shown), **options}
    diagram = space_time(cluster.events, shown, **options)
    note = f"the minimized run, 0 to {end_s:.3f} s"
    drawn = {id(row.event) for row in diagram.rows}
    if len(shown) < count:
        note += f", without {plural(len(events) - len(shown), 'event')} like earlier ones"
    elif omitted := sum(event.kind == "send" and id(event) not in drawn for event in events):
        note += f", without {plural(omitted, 'repeated message')} that never arrived"
    return replace(diagram, note=note)


def _without_repeated_losses(events: list[Event]) -> list[Event]:
    """Of equal messages that never arrive, such as the heartbeats to an isolated node, keep only the first."""
    received = {event.cause for event in events if event.kind == "recv"}
    seen, omitted = set(), set()
    for event in events:
        if event.kind == "send" and event.id not in received:
            message = event.node, event.data["to"], event.data.get("content")
            if message in seen:
                omitted.add(event.id)
            seen.add(message)
    return [event for event in events if (event.cause if event.kind == "drop" else event.id) not in omitted]


def _without_repeated_steps(events: list[Event], facts: Sequence[Event]) -> list[Event]:
    """Keep the facts, the faults, and as many of the first events of each kind as fit, with the sends of messages.

    The kind of an event includes the input that has caused it, so a rare step stays however late it comes.
    """
    inputs: dict[str, Hashable] = {}
    counts: Counter[Hashable] = Counter()
    ranks = {fact.id: 0 for fact in facts}
    for event in events:
        data = event.data
        kind = event.kind, data.get("from") or data.get("to"), data.get("function") or data.get("name"), data.get("ok")
        if event.kind in ("recv", "request"):
            inputs[event.node] = kind
        if event.kind in ("fault", "node_started"):
            ranks[event.id] = 0
        elif event.kind not in ("send", "drop"):
            counts[step := (event.node, inputs.get(event.node), kind)] += 1
            rank = ranks.setdefault(event.id, counts[step])
            if event.kind == "recv" and event.cause is not None:
                ranks[event.cause] = min(rank, ranks.get(event.cause, rank))
    limit = max(2, min(sorted(ranks.values())[WHOLE_ROWS_MAX:], default=len(events)))
    return [event for event in events if ranks.get(event.id, limit) < limit]


def _with_states(cluster: Any, diagram: SpaceTime) -> SpaceTime:
    history = diagram.whole_run().history
    history.advance(len(history.inputs))
    words = {
        (change.node, change.time_s, "saved"): f"persists {change.timer}"
        for change in history.changes
        if change.timer and change.input >= 0 and history.inputs[change.input].kind == SAVED
    }
    for loss in restart_losses(cluster):
        words[loss.node, loss.time_s, "node_started"] = f"restarts, and has lost {loss.text}"
    rows = (
        replace(row, words=words.get((row.event.node, row.event.time_s, row.event.kind), row.words))
        for row in diagram.rows
    )
    return replace(diagram, rows=tuple(rows))
