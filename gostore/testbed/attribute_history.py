"""Records which attributes of the user's protocol objects each callback changed during a simulated run.

The step-by-step replay shows these changes. Only the first :data:`CALLBACKS_MAX` callbacks are recorded, so a long
simulation costs no more than a short one.
"""

from __future__ import annotations

from collections.abc import Mapping
from itertools import islice
from typing import Any, Final, NamedTuple

from gostore.protocol.values import short

CALLBACKS_MAX: Final = 2_000
CHARACTERS: Final = 60
PARTS_MAX: Final = 12
"""Maximum number of items of a collection that the preview of an attribute shows."""

_COLLECTIONS: Final = (list, tuple, set, frozenset, dict)


class AttributeChange(NamedTuple):
    """The attributes of one node's protocol object that one callback changed.

    ``seq`` is the sequence number of the node's latest event when the callback ended. ``values`` maps the name of each
    changed attribute to a short preview of its new value.
    """

    node: str
    time_s: float
    seq: int
    values: dict[str, str]


class AttributeRecorder:
    """Records the attribute changes of all nodes of a cluster by appending them to the list ``changes``."""

    def __init__(self, changes: list[AttributeChange]) -> None:
        self.changes = changes
        self._previous: dict[str, dict[str, str]] = {}

    @property
    def full(self) -> bool:
        """Whether :data:`CALLBACKS_MAX` callbacks have been recorded, so that recording must stop."""
        return len(self.changes) >= CALLBACKS_MAX

    def note(self, node: str, app: Any, time_s: float, seq: int) -> None:
        """Record which attributes of the user's object ``app`` changed in the callback that just ended."""
        previous = self._previous.setdefault(node, {})
        values: Mapping[str, Any] = getattr(app, "__dict__", {})
        changed = {}
        for name, value in values.items():
            if type(value).__name__ != "Me" and previous.get(name) != (text := preview_value(value)):
                changed[name] = previous[name] = text
        self.changes.append(AttributeChange(node, time_s, seq, changed))


def preview_value(value: Any) -> str:
    """Return a short preview of a value. A large collection is shown by its length and its first items."""
    if isinstance(value, _COLLECTIONS) and len(value) > PARTS_MAX:
        first_items = short(
            list(islice(value.items() if isinstance(value, dict) else value, PARTS_MAX)), CHARACTERS - 8
        )
        return f"{len(value)}: {first_items}"
    return short(value, CHARACTERS)
