"""The attribute changes of the first callbacks of a run as plain values, which ``cluster.events.attributes`` returns.

The debugger does not use them; it reads the complete :mod:`gostore.testbed.state_history`.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable
from typing import Final, NamedTuple

from gostore.core.events import Event
from gostore.protocol.state_observer import AWAITING, SAVED, TIMERS
from gostore.testbed.state_history import StateHistory, apply_splices

CALLBACKS_MAX: Final = 2_000
"""The number of callbacks, from the start of a run, whose changes are listed."""

_PSEUDO_ATTRIBUTES: Final = (SAVED, TIMERS, AWAITING)
"""The parts of a node's state that the observer reports like attributes, although its object does not have them."""


class AttributeChange(NamedTuple):
    """The attributes of one node's protocol object that one callback changed.

    ``seq`` is the sequence number of the node's latest event when the callback ended. ``values`` maps the name of each
    changed attribute to the complete text of its new value.
    """

    node: str
    time_s: float
    seq: int
    values: dict[str, str]


def attribute_changes(history: StateHistory, events: Iterable[Event]) -> list[AttributeChange]:
    """Return what each of the first :data:`CALLBACKS_MAX` callbacks of a run has changed."""
    history.advance(CALLBACKS_MAX - history.replayed)  # an earlier reader may have replayed some or all
    events_by_node: dict[str, list[Event]] = {}
    for event in events:
        events_by_node.setdefault(event.node, []).append(event)
    texts_by_node: dict[str, dict[str, str]] = {}
    changes = []
    for change in history.changes[:CALLBACKS_MAX]:
        # A change holds only splices, so the complete texts are rebuilt one change after another.
        texts = texts_by_node.setdefault(change.node, {})
        apply_splices(texts, change.splices)
        changed_names = [name for name, _, _, _ in change.splices if name not in _PSEUDO_ATTRIBUTES]
        values = {name: texts[name] for name in changed_names if name in texts}  # a deleted attribute has no text
        seq = _latest_seq(events_by_node.get(change.node, []), change.time_s)
        changes.append(AttributeChange(change.node, change.time_s, seq, values))
    return changes


def _latest_seq(events: list[Event], time_s: float) -> int:
    """Return the sequence number of the last of a node's events up to ``time_s``, or 0 if there is none."""
    earlier_count = bisect_right(events, time_s, key=lambda event: event.time_s)
    return events[earlier_count - 1].seq if earlier_count else 0
