"""Selects the events of a minimized run that are worth a row in its diagram.

Minimizing cannot remove what the nodes do of their own accord: they start, send heartbeats and retransmit. Such steps
are drawn once. A livelock therefore appears as the steps that lead to it, and one round of its cycle.

Events are identified by ``id()`` here, because ``Event.id`` repeats after a restart.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Sequence
from typing import Final

from gostore.core.events import Event
from gostore.protocol.state_observer import TIMERS
from gostore.viz.spacetime.run import Run
from gostore.viz.spacetime.timeline import Row

CAUSES_MAX: Final = 2
"""The most repeated steps that are drawn to explain one message: a heartbeat, and the reply to it."""

_NUMBERS: Final = frozenset({"message", "operation", "bytes"})
"""The fields in which the events of equal steps may differ."""


def select_events(run: Run, rows_max: int) -> list[Event]:
    """Return the nodes' events up to the run's last fact, without idle nodes and repetitions.

    If more than ``rows_max`` remain, steps that merely resemble earlier ones are left out too.
    """
    end_s = max((fact.time_s for fact in run.facts), default=float("inf"))
    active = _active_nodes(run)
    steps = [row for row in run.rows if row.node in active and row.time_s <= end_s and row.kind != "drop"]
    new = _with_causes(run, _new_steps(run, steps))
    events = [event for step in steps if step in new for event in step.events if event.kind != "node_stopped"]
    events = _without_repeated_losses(run, events)
    if len(events) > rows_max:
        events = _first_of_each_kind(run, events, rows_max)
    drawn = set(map(id, events))
    drops = (event for event in run.causality.events if event.kind == "drop" and event.time_s <= end_s)
    return [*events, *(drop for drop in drops if id(run.causality.cause(drop)) in drawn)]


def sends_with(run: Run, *outcomes: str) -> set[int]:
    """Return the ``id()`` of each send that has caused an event of one of the kinds ``outcomes``."""
    return {id(run.causality.cause(event)) for event in run.causality.events if event.kind in outcomes}


def _active_nodes(run: Run) -> set[str]:
    """Return the nodes that do more than start, and send messages which never arrive."""
    received = sends_with(run, "recv")
    idle = ("node_started", "node_stopped", "send", "drop")
    acts = (event for event in run.causality.events if event.kind not in idle or id(event) in received)
    return {event.node for event in (*acts, *run.facts) if event.kind != "fault"}


def _new_steps(run: Run, steps: Sequence[Row]) -> set[Row]:
    """Return the steps with a fact or a lasting effect, and those that a node has not taken in its present state."""
    changing = {change.input for change in run.history.changes if any(name != TIMERS for name, *_ in change.splices)}
    taken: dict[str, set[Hashable]] = {step.node: set() for step in steps}
    new = {run.rows[run.row_of(fact)] for fact in run.facts}
    for step in steps:
        if step.input in changing or any(event.kind in ("node_started", "saved", "deliver") for event in step.events):
            taken[step.node].clear()
        signature = tuple(_signature(run, event) for event in step.events)
        if signature not in taken[step.node]:
            taken[step.node].add(signature)
            new.add(step)
    return new


def _signature(run: Run, event: Event) -> Hashable:
    source = (run.causality.cause(event) if event.kind == "recv" else None) or event
    return event.kind, source.node, repr([value for name, value in source.data.items() if name not in _NUMBERS])


def _with_causes(run: Run, steps: set[Row]) -> set[Row]:
    for _ in range(CAUSES_MAX):
        sends = [run.causality.cause(event) for step in steps for event in step.events if event.kind == "recv"]
        steps = steps | {run.rows[run.row_of(send)] for send in sends if send is not None}
    return steps


def _without_repeated_losses(run: Run, events: Sequence[Event]) -> list[Event]:
    """Of equal messages whose arrival is not drawn, such as the heartbeats to an isolated node, keep only the first."""
    received = {id(run.causality.cause(event)) for event in events if event.kind == "recv"}
    first: dict[Hashable, Event] = {}
    for event in events:
        is_lost = event.kind == "send" and id(event) not in received
        first.setdefault(_signature(run, event) if is_lost else id(event), event)
    return list(first.values())


def _first_of_each_kind(run: Run, events: Sequence[Event], rows_max: int) -> list[Event]:
    """Keep the facts, the starts, and as many of the first events of each kind as fit, with the sends of messages.

    The kind of an event includes the input that has caused it, so a rare step stays however late it comes.
    """
    inputs: dict[str, Hashable] = {}
    counts: Counter[Hashable] = Counter()
    ranks = {id(fact): 0 for fact in run.facts}
    for event in events:
        data = event.data
        kind = event.kind, data.get("from") or data.get("to"), data.get("function") or data.get("name"), data.get("ok")
        if event.kind in ("recv", "request"):
            inputs[event.node] = kind
        if event.kind == "node_started":
            ranks[id(event)] = 0
        elif event.kind != "send":
            counts[step := (event.node, inputs.get(event.node), kind)] += 1
            rank = ranks.setdefault(id(event), counts[step])
            if event.kind == "recv" and (send := run.causality.cause(event)) is not None:
                ranks[id(send)] = min(rank, ranks.get(id(send), rank))
    limit = max(2, min(sorted(ranks.values())[rows_max:], default=len(events)))
    return [event for event in events if ranks.get(id(event), limit) < limit]
