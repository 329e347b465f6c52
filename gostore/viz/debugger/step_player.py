"""The debugger for a whole run of a user's protocol, which ``journal.play()`` opens at its first step."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import cached_property
from typing import Any, Final

from gostore.core.errors import BadRequest
from gostore.core.events import Event
from gostore.core.plural import plural
from gostore.system.gc_tuning import collection_paused
from gostore.testbed.attribute_history import AttributeChange
from gostore.trace import Causality, Journal
from gostore.trace.export import TESTBED
from gostore.viz.debugger.widget import Debugger
from gostore.viz.spacetime.labels import describe_diagram_event, label_of, state_after
from gostore.viz.spacetime.model import natural_sort_key, space_time
from gostore.viz.spacetime.timeline import Row

STEPS_MAX: Final = 3_000
"""Maximum number of steps in :attr:`Steps.frames`, which holds the latest. The debugger itself shows all steps."""
STILL_ROWS: Final = 40
ABOUT_ROWS: Final = 200
"""Maximum number of events that are selected to explain a failure."""

DOWN: Final = ("kill", "power_cut")


class Steps(Debugger):
    """The debugger for the run in a journal. Raises :class:`BadRequest` if no node has an event.

    If ``about`` names the events that show a violation, it opens with the steps that explain them. ``options`` are
    passed to :func:`gostore.viz.space_time`.
    """

    @collection_paused()
    def __init__(self, journal: Journal, *, title: str = "", about: Sequence[Event] = (), **options: Any) -> None:
        diagram = space_time(journal, list(about) or None, events_max=STILL_ROWS, violation=about, **options)
        run = diagram.whole_run()
        if about:
            run.selection = space_time(run.causality, list(about), events_max=ABOUT_ROWS).whole_run().selection
        self.names = sorted({row.node for row in run.rows} - {TESTBED}, key=natural_sort_key)
        if not self.names:
            raise BadRequest("this journal has no events of nodes, so there is nothing to play")
        steps = plural(max(row.step for row in run.rows), "step")
        diagram = replace(diagram, title=title or f"Recorded run · {plural(len(self.names), 'node')}, {steps}")
        self._journal: Journal | None = journal
        # Skip the start-up of the nodes, which shows nothing of interest.
        self.first = max(next((index for index, row in enumerate(run.rows) if row.kind != "node_started"), 0) - 1, 0)
        """The index of the row that is shown initially."""
        super().__init__(diagram, start=None if about else self.first)

    @cached_property
    def frames(self) -> list[dict[str, Any]]:
        """The latest :data:`STEPS_MAX` steps as plain data; see :func:`frames_of`."""
        changes = [] if self._journal is None else self._journal.attributes
        return list(frames_of(self._run.causality, changes, self._run.rows))[-STEPS_MAX:]

    def close(self) -> None:
        self._journal = None
        super().close()

    def __repr__(self) -> str:
        return f"<Steps: {self.title}>"


def frames_of(
    causality: Causality, changes: Sequence[AttributeChange], rows: Sequence[Row]
) -> Iterator[dict[str, Any]]:
    """Yield a dictionary for each callback or injected fault of a run, in order of time.

    ``time_s`` and ``node`` say when and where the step happened; ``node`` is None for a fault that names no node.
    ``kind`` is the kind of the step's first event, such as ``recv``, or ``timer``. ``words`` is a sentence that
    describes the step. ``from`` is the sender of the incoming message, or None, and ``text`` describes that message or
    the client's request. ``nodes`` maps node names to their changed ``attributes`` and status label (``state``).
    """
    changed = {(change.node, change.time_s): change.values for change in changes}
    for row in rows:
        first = row.events[0] if row.events else None
        parts = [describe_diagram_event(event, causality.cause(event)) for event in row.events]
        frame = {"time_s": row.time_s, "kind": row.kind, "node": row.node, "from": None, "text": "", "nodes": {}}
        if first is not None and row.node == TESTBED:
            node = first.data.get("arguments", {}).get("node")
            fault = first.data.get("fault")
            state = "down" if fault in DOWN else {"pause": "paused", "resume": ""}.get(str(fault))
            nodes = {} if node is None or state is None else {node: {"state": state}}
            yield frame | {"node": node, "words": parts[0], "nodes": nodes}
            continue
        if first is not None and first.kind == "recv":
            frame |= {"from": first.data["from"], "text": label_of(causality.cause(first) or first)}
        elif first is not None and first.kind == "request":
            frame["text"] = " ".join([first.data["name"], *first.data["args"]])
        words = ", ".join(parts)
        words = f": a timer expires{words and '; '}{words}" if row.kind == "timer" else f" {words}"
        attributes = [list(item) for item in changed.get((row.node, row.time_s), {}).items()]
        status = {} if (state := state_after(row.events)) is None else {"state": state}
        yield frame | {"words": row.node + words, "nodes": {row.node: {"attributes": attributes, **status}}}
