"""What the user's objects held in a simulated run: after each callback, the attributes that it has changed.

For the replay of a run step by step. Only the first :data:`CALLBACKS_MAX` callbacks are noted: a long simulation costs
no more than a short one.
"""

from __future__ import annotations

from collections.abc import Mapping
from itertools import islice
from typing import Any, Final, NamedTuple

from gostore.protocol.values import short

CALLBACKS_MAX: Final = 2_000
CHARACTERS: Final = 60
PARTS_MAX: Final = 12
"""Of a collection."""

_COLLECTIONS: Final = (list, tuple, set, frozenset, dict)


class AttributeChange(NamedTuple):
    """``seq``: of the node's latest event at the end of the callback. ``values``: attribute -> text."""

    node: str
    time_s: float
    seq: int
    values: dict[str, str]


class Attributes:
    """Takes notes for all nodes of a cluster into ``changes``."""

    def __init__(self, changes: list[AttributeChange]) -> None:
        self.changes = changes
        self._held: dict[str, dict[str, str]] = {}

    @property
    def full(self) -> bool:
        """Whether no more is noted."""
        return len(self.changes) >= CALLBACKS_MAX

    def note(self, node: str, app: Any, time_s: float, seq: int) -> None:
        """``app``: the user's object after a callback."""
        held = self._held.setdefault(node, {})
        values: Mapping[str, Any] = getattr(app, "__dict__", {})
        changed = {}
        for name, value in values.items():
            if type(value).__name__ != "Me" and held.get(name) != (text := glimpse(value)):
                changed[name] = held[name] = text
        self.changes.append(AttributeChange(node, time_s, seq, changed))


def glimpse(value: Any) -> str:
    """A short text of a value; of a large collection its beginning and its length."""
    if isinstance(value, _COLLECTIONS) and len(value) > PARTS_MAX:
        some = short(list(islice(value.items() if isinstance(value, dict) else value, PARTS_MAX)), CHARACTERS - 8)
        return f"{len(value)}: {some}"
    return short(value, CHARACTERS)
