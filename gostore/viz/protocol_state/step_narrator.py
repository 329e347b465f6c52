"""Says what the latest step of a protocol did, in the debugger's words: "n2 receives Vote from n1, sends Ack to n1"."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from gostore.core.events import Event
from gostore.protocol.layer_messages import own_label
from gostore.protocol.values import short
from gostore.viz.cluster.fault_labels import fault_words
from gostore.viz.spacetime.labels import describe_diagram_event

RECEIVERS_MAX: Final = 6
"""The receivers of a message are counted if there are more."""
CLAUSE_CHARACTERS_MAX: Final = 90
SENTENCE_CHARACTERS_MAX: Final = 240

_TRIGGERS: Final = frozenset({"recv", "request", "node_started", "saved", "fault", "round"})
_EFFECTS: Final = frozenset({"send", "reply", "deliver", "note", "node_failed"})


class Step(NamedTuple):
    """One callback of a node, or one fault. ``timer`` is the name of the timer that has caused it, if that is known."""

    node: str
    events: list[Event]
    timer: str = ""


class Expiry(NamedTuple):
    """A timer that was due, and is no longer pending for that time."""

    time_s: float
    timer: str


class StepNarrator:
    """Groups a run's events into steps, and keeps the latest. Events more than ``gap_s`` apart are of two steps."""

    def __init__(self, gap_s: float) -> None:
        self.latest: Step | None = None
        self.has_acted = False
        """Whether more has happened than the first start of the nodes."""
        self._gap_s = gap_s
        self._is_open = False

    def add(self, event: Event) -> None:
        if event.kind in _EFFECTS and (step := self._open_step_of(event)) is not None:
            step.events.append(event)
        elif event.kind in _EFFECTS or event.kind in _TRIGGERS:
            if event.kind == "fault" and event.data["fault"] == "link":
                return  # each real node reports its part of a network fault
            self.latest = Step(event.node, [event])
            self._is_open = True
            self.has_acted |= event.kind != "node_started"

    def _open_step_of(self, event: Event) -> Step | None:
        step = self.latest
        if step is None or not self._is_open or step.node != event.node:
            return None
        return step if event.time_s - step.events[-1].time_s <= self._gap_s else None

    def end_step(self, expiries: Mapping[str, Expiry | None], *, tells_silent: bool) -> None:
        """Note that a simulation has stopped between two callbacks.

        A timer publishes no event. ``expiries`` therefore has the nodes that have run a callback since the previous
        stop, each with the latest of its timers that were due. With ``tells_silent``, a step without events
        is told too.
        """
        step = self.latest
        if self._is_open and step is not None:
            first = step.events[0]
            expiry = expiries.get(step.node)
            if first.kind in _EFFECTS and expiry is not None and abs(expiry.time_s - first.time_s) <= self._gap_s:
                self.latest = step._replace(timer=expiry.timer)
        elif expiries and tells_silent:
            due = {node: expiry for node, expiry in expiries.items() if expiry is not None}
            node = max(due, key=due.__getitem__, default=next(iter(expiries)))
            self.latest = Step(node, [], due[node].timer if due else "")
            self.has_acted = True
        self._is_open = False


def describe_step(step: Step) -> str:
    """Return the sentence of a step, without a full stop."""
    first = step.events[0] if step.events else None
    if first is not None and first.kind == "fault":
        words = fault_words(first.data)
        starts_with_name = words.partition(" ")[0] in first.data["arguments"].values()
        return words if starts_with_name else words[0].upper() + words[1:]
    if first is not None and first.kind == "round":
        return f"Round {first.data['number']} {'ends' if first.data['has_ended'] else 'begins'}"
    clauses = [_clause(event) for event in step.events if event.kind != "send"]
    clauses += _sends([event for event in step.events if event.kind == "send"])
    if step.timer:
        sentence = ", ".join([f"{step.node}: timer {step.timer} expires", *clauses])
    else:
        sentence = f"{step.node} {', '.join(clauses) or 'runs a callback, and sends nothing'}"
    return short(sentence, SENTENCE_CHARACTERS_MAX)


def _clause(event: Event) -> str:
    if event.kind == "recv":
        return f"receives {event.data['function']} from {event.data['from']}"
    return short(describe_diagram_event(event), CLAUSE_CHARACTERS_MAX)


def _sends(events: Sequence[Event]) -> list[str]:
    receivers: dict[str, dict[str, None]] = {}
    for event in events:
        receivers.setdefault(own_label(event.data["function"]), {})[event.data["to"]] = None
    clauses = []
    for label, names in receivers.items():
        whom = " ".join(names) if len(names) <= RECEIVERS_MAX else f"{len(names):,} nodes"
        clauses.append(f"sends {label} to {whom}")
    return clauses
