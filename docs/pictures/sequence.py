"""A sequence diagram whose rows are events of a simulated run of the store.

Each row is looked up after the event that it must follow, and a missing event is an error. The picture has roles
instead of node names, no times, and a fixed order for concurrent steps. It therefore depends on the protocol, but not
on the seed or the timing.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any, Final, NamedTuple

from docs.pictures.sketch import Sketch
from gostore.common.events import CATEGORIES, Event

WIDTH_PX: Final = 880
LEFT_PX: Final = 90
RIGHT_PX: Final = 170
TOP_PX: Final = 100
ROW_PX: Final = 31


class Row(NamedTuple):
    """A message between two roles, or a local event if they are the same."""

    step: int
    source: str
    target: str
    label: str
    color: str


class SequenceDiagram:
    """Records a cluster's events from now on. ``nodes`` maps each role, from left to right, to its node.

    ``step`` is the number of the chapter's step to which the next rows belong.
    """

    def __init__(self, cluster: Any, title: str, nodes: dict[str, str]) -> None:
        self.nodes = nodes
        self.step = 1
        self._title = title
        self._rows: list[Row] = []
        self._events: list[Event] = []
        for bus in (cluster._connected().env.events, *cluster.queries.event_buses().values()):
            bus.subscribe(self._events.append, [*CATEGORIES, "write", "transaction"])

    def _matches(self, after: Event | None, kind: str, fields: dict[str, Any]) -> Iterator[Event]:
        start = 0 if after is None else self._events.index(after) + 1
        for event in self._events[start:]:
            if event.kind == kind and fields.items() <= {"node": event.node, **event.data}.items():
                yield event

    def find(self, after: Event | None, kind: str, where: Callable[[Event], Any] = bool, **fields: Any) -> Event:
        """Return the first matching event after ``after``. Raises ``LookupError`` if the run has none."""
        for event in filter(where, self._matches(after, kind, fields)):
            return event
        raise LookupError(f"{self._title}, step {self.step}: the run has no {kind} {fields}; update the chapter")

    def arrival(self, sent: Event) -> Event | None:
        """Return the arrival of a message, or None if it was lost."""
        return next(self._matches(sent, "recv", {"from": sent.node, "message": sent.data["message"]}), None)

    def local(self, after: Event | None, role: str, label: str, kind: str, **fields: Any) -> Event:
        """Draw an event at one node, and return it."""
        self._rows.append(Row(self.step, role, role, label, "ink"))
        return self.find(after, kind, node=self.nodes[role], **fields)

    def message(self, after: Event | None, source: str, target: str, label: str, **fields: Any) -> Event:
        """Draw a message, which is crossed out if it was lost. Return its arrival, or else its sending."""
        sent = self.find(after, "send", node=self.nodes[source], to=self.nodes[target], **fields)
        arrival = self.arrival(sent)
        if sent.data["frame"] == "request":
            label = f"{sent.data['service']}.{sent.data['function']}: {label}"
        color = "message" if sent.data["frame"] in ("request", "cast", "hello") else "cls"
        self._rows.append(Row(self.step, source, target, label, color if arrival else "drop"))
        return arrival or sent

    def reply(self, after: Event, request: Event, source: str, target: str, label: str) -> Event:
        """Draw the reply to a request, like :meth:`message`."""
        return self.message(after, source, target, label, frame="response", request=request.data["request"])

    def svg(self) -> str:
        height = TOP_PX + ROW_PX * len(self._rows)
        sketch = Sketch(self._title, WIDTH_PX, height)
        gap = (WIDTH_PX - LEFT_PX - RIGHT_PX) / (len(self.nodes) - 1)
        lanes = {role: LEFT_PX + gap * number for number, role in enumerate(self.nodes)}
        for role, x in lanes.items():
            sketch.text((x, TOP_PX - 40), role, "name")
            sketch.line((x, TOP_PX - 32), (x, height - 12), "line")
        step = 0
        for number, row in enumerate(self._rows):
            y = TOP_PX + ROW_PX * number
            if row.step != step:
                step = row.step
                sketch.circle((28, y - 4), 11)
                sketch.text((28, y), str(step), "name")
            _draw_row(sketch, row, lanes[row.source], lanes[row.target], y)
        return sketch.svg()


def _draw_row(sketch: Sketch, row: Row, start: float, end: float, y: float) -> None:
    if start == end:
        sketch.dot((start, y - 4), radius=4)
        sketch.text((start + 12, y), row.label, anchor="start")
        return
    sketch.text((min(start, end) + 12, y - 7), row.label, row.color, "start")
    if row.color == "drop":
        sketch.arrow((start, y), (end, y), row.color, gap=9)
        sketch.line((end - 5, y - 5), (end + 5, y + 5), row.color)
        sketch.line((end - 5, y + 5), (end + 5, y - 5), row.color)
    else:
        sketch.arrow((start, y), (end, y), row.color, gap=0)
