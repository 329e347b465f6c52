"""Space-time diagrams: a line for each node, time downwards, an arrow for each message that arrives (Lamport, 1978).

    space_time(journal, event)                   the causal past of an event: everything that may have caused it
    space_time(journal, since_s=4, until_s=5)    a window of time

The result displays itself in a notebook. ``svg()`` renders it as an image, and ``text()`` for a terminal. Every event
has its own row, in an order consistent with happened-before, so nothing overlaps and arrows always point down. Times
are shown at the left. Faults that the testbed injects have no cause and no node. They are shown if they fall within the
diagram's time range, and as a band on the affected nodes for as long as they last.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from gostore.core.errors import BadRequest
from gostore.core.events import CATEGORIES, Event
from gostore.trace import Causality, Journal
from gostore.trace.export import TESTBED
from gostore.trace.journal import select_indexes
from gostore.viz.cluster.view_model import plural
from gostore.viz.spacetime.bands import BOTH, Band, bands_of, effective_faults
from gostore.viz.spacetime.event_selection import PAUSE_S, select_explanation
from gostore.viz.spacetime.labels import describe_diagram_event

EVENTS_MAX: Final = 120
"""Default maximum number of events (rows) in a diagram; about four screens."""
EVENTS_LIMIT: Final = 2_000
"""The largest value that a caller may pass as ``events_max``."""
NODES_MAX: Final = 16
"""Maximum number of node lines in a diagram. If there are more nodes, the most recently active ones are shown."""
NAMES_EVERY: Final = 30
"""The node names are repeated after this many rows, so that they stay visible when a long diagram is scrolled."""
WIDTH_PX: Final = 720
WIDTH_PX_MIN: Final = 480
WIDTH_PX_MAX: Final = 2_400


@dataclass(frozen=True, slots=True)
class DiagramRow:
    """One row of a space-time diagram, which shows one event.

    ``words`` describes the event, without the node's name. For a receive, ``source`` is the row of the matching send.
    """

    event: Event
    words: str
    source: int | None = None


@dataclass(frozen=True, slots=True)
class SpaceTime:
    """A space-time diagram that is ready to render; :func:`space_time` builds it.

    ``nodes`` are in the order of their lines. ``marked`` are the rows of the events that the diagram explains, and
    ``focus`` is the last of them.
    """

    title: str
    note: str
    nodes: tuple[str, ...]
    rows: tuple[DiagramRow, ...]
    bands: tuple[Band, ...]
    focus: int | None = None
    width_px: int = WIDTH_PX
    marked: tuple[int, ...] = ()
    pasts: tuple[tuple[int, ...], ...] = ()
    """For each row, the indexes of the rows in its causal past."""
    clock: str = "seconds"
    """The label of the time axis. With any label other than ``seconds``, times are step numbers, shown as integers."""
    names_every: int = NAMES_EVERY
    too_late: int | None = None
    """The row of the turning point, after which every interleaving violates the property; None if it is unknown."""

    def svg(self) -> str:
        """Return the diagram as a self-contained SVG document that follows the reader's light or dark theme."""
        from gostore.viz.spacetime.svg import svg_of

        return svg_of(self)

    def save(self, path: str | Path) -> Path:
        """Write the diagram to a ``.pdf``, ``.svg`` or ``.png`` file, in the light colour scheme."""
        from gostore.viz.saving import save
        from gostore.viz.spacetime.svg import svg_of

        return save(svg_of(self, follows_reader=False), path)

    def text(self) -> str:
        """Return the space-time diagram as plain text; see :func:`gostore.viz.spacetime.text.text_diagram`."""
        from gostore.viz.spacetime.text import text_diagram

        return text_diagram(self)

    def _ipython_display_(self) -> None:
        from gostore.viz.spacetime.widget import SpaceTimeWidget

        SpaceTimeWidget(self)._ipython_display_()

    def _repr_html_(self) -> str:
        # Use an <img> element: JupyterLab hides inline SVG in an untrusted notebook.
        from gostore.viz.static_image import image

        return image(self.svg(), f"{self.title}. {self.note}")

    def __repr__(self) -> str:
        return f"<{self.title}: {plural(len(self.rows), 'event')} of {plural(len(self.nodes), 'node')}>"


def space_time(
    source: Journal | Causality | Iterable[Event],
    event: Event | Sequence[Event] | None = None,
    *,
    since_s: float | None = None,
    until_s: float | None = None,
    nodes: Iterable[str] | None = None,
    categories: Iterable[str] | None = None,
    title: str = "",
    events_max: int = EVENTS_MAX,
    width_px: int = WIDTH_PX,
    too_late: Event | None = None,
) -> SpaceTime:
    """Build a space-time diagram of the causal past of ``event``, or of a time window if no event is given.

    For a sequence of events, the diagram shows what led to all of them, preferring the nearest causes
    (:mod:`gostore.viz.spacetime.event_selection`).

    ``since_s`` and ``until_s`` (event loop time), ``nodes`` and ``categories`` filter the events. If a journal holds
    every message, a time window is mostly gossip, so ``categories=("db", "cls", "fault")`` may be more informative. If
    more than ``events_max`` events match, the latest are shown, which are those nearest to ``event``; the diagram
    states how many it omits.

    ``too_late`` is the event whose step made the failure unavoidable (``found.turning_point()``).

    Raises :class:`BadRequest` for an event that is not in the journal and for values out of range.
    """
    _within("events_max", events_max, 1, EVENTS_LIMIT)
    _within("width_px", width_px, WIDTH_PX_MIN, WIDTH_PX_MAX)
    wanted = tuple(CATEGORIES if categories is None else categories)
    causality = _causality(source)
    fitting = frozenset(select_indexes(causality, (), nodes, wanted, since_s, until_s))
    targets = [] if event is None else [event] if isinstance(event, Event) else list(event)
    turning_point = [] if too_late is None else [too_late]
    low = float("-inf") if since_s is None else since_s
    high = float("inf") if until_s is None else until_s

    def fits(e: Event) -> bool:
        return e.kind != "fault" and causality.position(e) in fitting

    # Faults are external and have no causal past. They are added below, with all other faults in the time range.
    node_targets = [e for e in targets if e.kind != "fault"]
    required = [*targets, *turning_point]
    past = (
        causality.events if event is None else [*causality.past(*node_targets), *node_targets] if node_targets else []
    )
    chosen = [e for e in past if e in required or fits(e)]
    if event is None or isinstance(event, Event):
        shown = chosen[-events_max:]
    else:
        explained = select_explanation(causality, node_targets, events_max) if node_targets else []
        shown = [e for e in explained if e in targets or fits(e)]
    shown += [e for e in turning_point if e.kind != "fault" and e not in shown]
    faults = _injected_faults(causality) if "fault" in wanted else []
    visible: list[Event] = []
    if shown or targets:
        # For a causal past or a truncated window, show the faults in the time range of the events shown. Otherwise show
        # those of the whole window.
        whole = event is None and len(shown) == len(chosen)
        times = [e.time_s for e in (*shown, *targets)]
        begin_s = low if whole or since_s is not None else min(times)
        end_s = high if event is None or until_s is not None else max(times)
        visible = [e for e in faults if begin_s <= e.time_s <= end_s][-events_max:]
        visible += [e for e in required if e.kind == "fault" and e not in visible]
    shown_nodes = _nodes(shown, visible)
    shown = [e for e in shown if e.node in shown_nodes]
    note = _note(shown, len(chosen), nearest=isinstance(event, Sequence))
    shown = _sort_by_time(causality, sorted([*shown, *visible], key=causality.position))
    rows = _rows(causality, shown)
    marked = tuple(index for index, row in enumerate(rows) if row.event in targets)
    bands = bands_of(causality, faults, [row.event for row in rows], shown_nodes)
    if marked:  # if mutual exclusion was violated several times, highlight only the violation being explained
        bands = tuple(band for band in bands if band.look != BOTH or band.first <= marked[-1] <= band.last)
    return SpaceTime(
        title
        or (
            f"What led to {targets[-1].kind.replace('_', ' ')} on {targets[-1].node}"
            if targets
            else "Space-time diagram"
        ),
        note,
        shown_nodes,
        rows,
        bands,
        marked[-1] if marked else None,
        width_px,
        marked,
        _pasts(causality, rows),
        too_late=_last_of_step(rows, too_late) if too_late is not None else None,
    )


# selecting the events to show


def _within(name: str, value: int, low: int, high: int) -> None:
    if not low <= value <= high:
        raise BadRequest(f"{name} = {value}: allowed are {low} to {high}")


def _causality(source: Journal | Causality | Iterable[Event]) -> Causality:
    if isinstance(source, Causality):
        return source
    return source.causality() if isinstance(source, Journal) else Causality(source)


def _injected_faults(causality: Causality) -> list[Event]:
    """Return the faults that the testbed injected, without the duplicates that the affected nodes reported."""
    faults = effective_faults(event for event in causality.events if event.kind == "fault")
    return [fault for fault in faults if fault.node == TESTBED] or faults


def _nodes(events: Sequence[Event], faults: Sequence[Event]) -> tuple[str, ...]:
    """Return the nodes that get a line in a space-time diagram, at most ``NODES_MAX``, sorted by name.

    The most recently active nodes are preferred, then those that a fault names.
    """
    active = [event.node for event in reversed(events) if event.node != TESTBED]
    named = [node for fault in reversed(faults) if (node := fault.data["arguments"].get("node")) is not None]
    return tuple(sorted(list(dict.fromkeys([*active, *named]))[:NODES_MAX], key=natural_sort_key))


def natural_sort_key(name: str) -> list[Any]:
    """Return a key for natural sorting, in which n10 comes after n9."""
    return [(1, int(part)) if part.isdigit() else (0, part) for part in re.split(r"(\d+)", name)]


def _sort_by_time(causality: Causality, events: list[Event]) -> list[Event]:
    """Sort events by event loop time, which is finer than their timestamps, unless that would violate causality."""
    restarted_s: dict[str, float] = {}  # node -> time of its latest restart
    # events at the instant of a restart, which must follow the fault that ended the previous incarnation
    late: set[int] = set()
    for event in events:
        if event.kind == "node_started" and event.data["incarnation"] > 1:
            restarted_s[event.node] = event.time_s
        if restarted_s.get(event.node) == event.time_s:
            late.add(id(event))
    by_time = sorted(events, key=lambda event: (event.time_s, id(event) in late))
    row_of = {id(event): row for row, event in enumerate(by_time)}
    for row, event in enumerate(by_time):
        cause = causality.cause(event)
        if cause is not None and row_of.get(id(cause), row - 1) >= row:
            return events
    return by_time


def _rows(causality: Causality, events: Sequence[Event]) -> tuple[DiagramRow, ...]:
    row_of = {causality.position(event): row for row, event in enumerate(events)}
    rows = []
    for event in events:
        send = causality.cause(event) if event.kind == "recv" else None
        source = None if send is None else row_of.get(causality.position(send))
        rows.append(DiagramRow(event, describe_diagram_event(event, send), source))
    return tuple(rows)


def _last_of_step(rows: Sequence[DiagramRow], first: Event) -> int | None:
    """Return the index of the last diagram row of the node's callback that begins with the event ``first``, or None."""
    last = None
    for index, row in enumerate(rows):
        event = row.event
        if event is first or (event.node == first.node and 0 <= event.time_s - first.time_s <= PAUSE_S):
            last = index
    return last


def _pasts(causality: Causality, rows: Sequence[DiagramRow]) -> tuple[tuple[int, ...], ...]:
    """Return, for each row (event) of a space-time diagram, the rows in its causal past.

    One pass propagates bit sets along the causal edges.
    """
    row_of = {causality.position(row.event): index for index, row in enumerate(rows)}
    if not row_of:
        return ()
    past_bits: dict[int, int] = {}  # position -> bit set of the rows in the event's causal past, including its own row
    for position in range(min(row_of), max(row_of) + 1):
        event = causality.events[position]
        bits = 0
        for before in (causality.before(event), causality.cause(event)):
            if before is not None:
                bits |= past_bits.get(causality.position(before), 0)
        past_bits[position] = bits | (1 << row_of[position] if position in row_of else 0)
    bits_of = {index: past_bits[position] for position, index in row_of.items()}
    return tuple(
        tuple(other for other in range(len(rows)) if other != index and bits_of[index] >> other & 1)
        for index in range(len(rows))
    )


def _note(shown: Sequence[Event], total: int, *, nearest: bool) -> str:
    if not shown:
        return "no events"
    times = [event.time_s for event in shown]
    span = f"{min(times):.3f} to {max(times):.3f} s"
    if len(shown) >= total:
        return f"{plural(len(shown), 'event')}, {span}"
    if nearest:
        return f"the {len(shown):,} events that explain it, of {total:,} before it, {span}"
    return f"the latest {len(shown):,} of {plural(total, 'event')}, {span}; {total - len(shown):,} are left out"
