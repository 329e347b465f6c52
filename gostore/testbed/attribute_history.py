"""The attribute changes of the first callbacks of a run as plain values, which ``cluster.events.attributes`` returns.

The debugger does not use them; it reads the complete :mod:`gostore.testbed.state_history`.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable
from itertools import islice
from typing import Any, Final, NamedTuple

from gostore.core.events import Event
from gostore.protocol.state_observer import AWAITING, SAVED, TIMERS
from gostore.protocol.values import short
from gostore.testbed.state_history import StateHistory, apply_splices

CALLBACKS_MAX: Final = 2_000
CHARACTERS: Final = 60
PARTS_MAX: Final = 12
"""Maximum number of items of a collection that the preview of a value shows."""

_COLLECTIONS: Final = (list, tuple, set, frozenset, dict)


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
    history.advance(CALLBACKS_MAX - history.replayed)
    by_node: dict[str, list[Event]] = {}
    for event in events:
        by_node.setdefault(event.node, []).append(event)
    texts: dict[str, dict[str, str]] = {}
    changes = []
    for change in history.changes[:CALLBACKS_MAX]:
        apply_splices(own := texts.setdefault(change.node, {}), change.splices)
        values = {
            name: own[name] for name, *_ in change.splices if name in own and name not in (SAVED, TIMERS, AWAITING)
        }
        earlier = bisect_right(by_node.get(change.node, ()), change.time_s, key=lambda event: event.time_s)
        seq = by_node[change.node][earlier - 1].seq if earlier else 0
        changes.append(AttributeChange(change.node, change.time_s, seq, values))
    return changes


def preview_value(value: Any) -> str:
    """Return a short preview of a value. A large collection is shown by its length and its first items."""
    if isinstance(value, _COLLECTIONS) and len(value) > PARTS_MAX:
        first_items = short(
            list(islice(value.items() if isinstance(value, dict) else value, PARTS_MAX)), CHARACTERS - 8
        )
        return f"{len(value)}: {first_items}"
    return short(value, CHARACTERS)
