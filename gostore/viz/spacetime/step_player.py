"""A widget that steps through a run of a user's protocol, showing the attributes that each step changed.

``journal.play()`` creates it. A step is one callback of a node: a message or request arrives or a timer fires, and the
node sends messages, replies and changes its attributes. Attributes are recorded only in simulated runs
(:mod:`gostore.testbed.attribute_history`).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, Any, Final

import traitlets

from gostore.core.errors import BadRequest
from gostore.core.events import Event
from gostore.testbed.attribute_history import CALLBACKS_MAX
from gostore.trace import Causality, Journal
from gostore.trace.export import TESTBED
from gostore.viz.assets import HOME, build_widget_module
from gostore.viz.cluster.view_model import plural
from gostore.viz.spacetime.event_selection import REACTIONS, steps_of
from gostore.viz.spacetime.labels import LEAVE, describe_diagram_event, grants_lock, label_of
from gostore.viz.spacetime.model import natural_sort_key, space_time
from gostore.viz.static_image import live_image
from gostore.viz.widget_base import FallbackWidget

if TYPE_CHECKING:
    from gostore.testbed.attribute_history import AttributeChange

STEPS_MAX: Final = 3_000
"""Maximum number of steps in the player. Of a longer run, the latest steps are shown."""
STILL_ROWS: Final = 40
ABOUT_ROWS: Final = 200
"""Maximum number of events that are selected to explain a failure. The player shows the steps that contain them."""

DOWN: Final = ("kill", "power_cut")


class Steps(FallbackWidget):
    """A widget that plays a protocol run one callback at a time. Raises :class:`BadRequest` if there are no steps."""

    _esm = build_widget_module(HOME / "cards.js", HOME / "steps.js")
    _css = (HOME / "cards.css").read_text(encoding="utf-8")
    title = traitlets.Unicode().tag(sync=True)
    names = traitlets.List(traitlets.Unicode()).tag(sync=True)
    frames: Any = traitlets.List().tag(sync=True)
    first = traitlets.Int(0).tag(sync=True)
    """The index of the step that is shown initially."""

    def __init__(self, journal: Journal, *, title: str = "", about: Sequence[Event] = ()) -> None:
        """Build the widget that steps through the callbacks in a run's event journal.

        If ``about`` is given, show only the steps that led to those events.
        """
        causality = journal.causality()
        changes = journal.attributes
        if about and len(changes) >= CALLBACKS_MAX and max(event.time_s for event in about) > changes[-1].time_s:
            changes = []  # attribute recording had stopped before these events
        frames = list(frames_of(causality, changes))
        if not frames:
            raise BadRequest("this journal has no events of nodes, so there is nothing to play")
        names = sorted({name for frame in frames for name in frame["nodes"]}, key=natural_sort_key)
        # Skip the start-up of the nodes, which shows nothing of interest.
        first_active = next((number for number, frame in enumerate(frames) if frame["kind"] != "node_started"), 0)
        if about:
            explanation = space_time(causality, list(about), events_max=ABOUT_ROWS)
            frames = list(_select_frames(frames, {(row.event.node, row.event.time_s) for row in explanation.rows}))
            first_active = 0
        left_out = max(len(frames) - STEPS_MAX, 0)
        self._diagram = space_time(causality, list(about) or None, events_max=STILL_ROWS)
        super().__init__(
            names=names, frames=frames[left_out:], first=max(first_active - 1 - left_out, 0),
            title=title or f"Recorded run · {plural(len(names), 'node')}, {plural(len(frames), 'step')}",
        )  # fmt: skip

    def __repr__(self) -> str:
        return f"<Steps: {self.title}>"

    def still(self) -> str:
        return live_image(self.place, self._diagram.svg(), f"{self.title}. {self._diagram.note}")


def frames_of(causality: Causality, changes: list[AttributeChange]) -> Iterator[dict[str, Any]]:
    """Yield the step player's display data for each callback or injected fault of a run, in order of time.

    Each item is a dictionary. ``time_s`` and ``node`` say when and where the step happened; ``node`` is None for a
    fault that names no node. ``kind`` is the kind of the step's first event, such as ``recv`` or ``request``, or
    ``timer`` if the step recorded no event. ``words`` is a sentence that describes the step. ``from`` is the sender of
    the incoming message, or None. ``text`` is the label of that message or of the client's request, or "". ``nodes``
    maps node names to their changed ``attributes`` and status label (``state``).
    """
    steps = _steps(causality)
    by_last_event = {(step[-1].node, step[-1].seq, step[-1].time_s): step for step in steps}
    change_of = {
        id(by_last_event[key]): change
        for change in changes
        if (key := (change.node, change.seq, change.time_s)) in by_last_event
    }
    without_events = [change for change in changes if (change.node, change.seq, change.time_s) not in by_last_event]
    frames = [
        (step[0].time_s, number, _frame(causality, step, change_of.get(id(step)))) for number, step in enumerate(steps)
    ]
    frames += [(change.time_s, len(steps), _timer(change)) for change in without_events if change.values]
    for _, _, frame in sorted(frames, key=lambda one: one[:2]):
        yield frame


def _select_frames(frames: Iterable[dict[str, Any]], moments: set[tuple[str, float]]) -> Iterator[dict[str, Any]]:
    """Yield the display data of only the callbacks at these (node, time) pairs.

    The attribute changes of skipped callbacks are merged into the next one that is yielded.
    """
    pending: dict[str, dict[str, Any]] = {}
    for frame in frames:
        for name, change in frame["nodes"].items():
            known = pending.setdefault(name, {})
            attributes = dict(known.get("attributes", ())) | dict(change.get("attributes", ()))
            known |= change | {"attributes": [list(item) for item in attributes.items()]}
        if any((name, frame["time_s"]) in moments for name in (frame["node"], TESTBED)):
            yield frame | {"nodes": pending}
            pending = {}


def _steps(causality: Causality) -> list[list[Event]]:
    """Return a run's events in lists, one for each callback of a node or injected fault, in order of time."""
    nodes: dict[str, list[Event]] = {}
    for event in sorted(causality.events, key=lambda event: event.time_s):
        nodes.setdefault(event.node, []).append(event)
    steps = [[fault] for fault in nodes.pop(TESTBED, ())]
    for events in nodes.values():
        steps += steps_of(events)
    return sorted(steps, key=lambda step: (step[0].time_s, causality.position(step[0])))


def _frame(causality: Causality, step: list[Event], change: AttributeChange | None) -> dict[str, Any]:
    first = step[0]
    send = causality.cause(first) if first.kind == "recv" else None
    frame = {
        "time_s": first.time_s, "kind": first.kind, "node": first.node, "from": None, "text": "",
        "words": _sentence(step, send), "nodes": {},
    }  # fmt: skip
    if first.node == TESTBED:
        node = first.data.get("arguments", {}).get("node")
        if node is not None and first.data["fault"] in (*DOWN, "pause", "resume"):
            frame["nodes"] = {node: {"state": {"pause": "paused", "resume": ""}.get(first.data["fault"], "down")}}
        return {**frame, "node": node}
    state = state_after(step)
    frame["nodes"] = {
        first.node: {"attributes": _changed_attributes(change)} | ({} if state is None else {"state": state})
    }
    if first.kind == "recv":
        frame |= {"from": first.data["from"], "text": label_of(send or first)}
    elif first.kind == "request":
        frame["text"] = " ".join([first.data["name"], *first.data["args"]])
    return frame


def state_after(events: Sequence[Event]) -> str | None:
    """Return a node's status label after these events, or None if they do not change it.

    The label is "inside" while the node's client holds a lock, "down" after the node has failed, and "" otherwise.
    """
    for event in reversed(events):
        if grants_lock(event):
            return "inside"
        if (event.kind == "request" and event.data["name"] in LEAVE) or event.kind == "node_started":
            return ""
        if event.kind == "node_failed":
            return "down"
    return None


def _timer(change: AttributeChange) -> dict[str, Any]:
    return {
        "time_s": change.time_s, "kind": "timer", "node": change.node, "from": None, "text": "",
        "words": f"{change.node}: a timer expires", "nodes": {change.node: {"attributes": _changed_attributes(change)}},
    }  # fmt: skip


def _changed_attributes(change: AttributeChange | None) -> list[list[str]]:
    return [list(item) for item in change.values.items()] if change else []


def _sentence(step: list[Event], send: Event | None) -> str:
    """Describe one callback of a node in a sentence, such as ``n3 gets "may I? 1" from n2, sends "ok" to n2``."""
    first = step[0]
    if first.node == TESTBED:
        return describe_diagram_event(first)
    parts = []
    sent: dict[str, list[str]] = {}
    for event in step:
        if event.kind == "recv":
            parts.append(f'gets "{label_of(send or event)}" from {event.data["from"]}')
        elif event.kind == "send":
            sent.setdefault(label_of(event), []).append(str(event.data["to"]))
        else:
            parts.append(describe_diagram_event(event))
    parts += [f'sends "{text}" to {", ".join(dict.fromkeys(to))}' for text, to in sent.items()]
    begin = f"{first.node}" if first.kind in REACTIONS else f"{first.node}: a timer expires;"
    return f"{begin} {', '.join(parts)}"
