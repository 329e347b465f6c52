"""The registry of policy slots: the extension points where a user's class can replace a part of a node.

A slot is declared by the module that defines its interface and its default; for example, :mod:`gostore.store.ring.ring`
declares ``placement``. A policy arrives as a :class:`PolicySource` (source code and class name) and is compiled by
:mod:`gostore.common.usercode.runtime.loader`. Callers must ensure that code is accepted only on the authenticated
control channel.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

MECHANISM_SLOTS = ("detector", "gossip", "repair", "reads")
"""The slots whose class only answers the questions of one of the store's mechanisms."""

SERVICE_PREFIX = "service:"
"""Precedes the name of a user's service in the name of its slot, and in the task of its ``task_failed`` events."""


@dataclass(frozen=True, slots=True)
class Slot:
    """An extension point of a node: its name, and the requirements for a replacement.

    ``methods`` lists the methods that a policy class must define. ``check`` is a conformance test that runs on the
    class before it is installed, and raises ``AssertionError`` or ``PolicyError`` with a message for the student.
    """

    name: str
    methods: tuple[str, ...]
    check: Callable[..., None]


SLOTS: dict[str, Slot] = {}


def declare_slot(slot: Slot) -> Slot:
    """Register and return a slot, an extension point where a user's class can replace a part of a node.

    Raises ``ValueError`` if a different slot has the same name.
    """
    if slot.name in SLOTS and SLOTS[slot.name] != slot:
        raise ValueError(f"slot {slot.name!r} is declared twice")
    SLOTS[slot.name] = slot
    return slot


@dataclass(frozen=True, slots=True)
class PolicySource:
    """A user's class in the form sent to nodes: its name, and source code that includes its dependencies.

    The other fields let errors name the line that the user sees. ``prelude`` is the number of source lines before the
    class, and ``first_line`` the line in the user's cell or file where the class begins, or 0 for generated source. For
    source collected from several notebook cells, ``places`` has one (source line, cell number or 0, line in that cell)
    for the start of each excerpt.
    """

    name: str
    source: str
    prelude: int = 0
    first_line: int = 1
    places: tuple[tuple[int, int, int], ...] = field(default=(), compare=False)

    def to_wire(self) -> dict[str, Any]:
        wire = {"name": self.name, "source": self.source, "prelude": self.prelude, "first_line": self.first_line}
        return wire | ({"places": [list(excerpt) for excerpt in self.places]} if self.places else {})

    @classmethod
    def from_wire(cls, wire: Mapping[str, Any]) -> PolicySource:
        match wire:
            case {"name": str(name), "source": str(source), "prelude": int(prelude), "first_line": int(first_line)}:
                places = tuple((int(line), int(cell), int(first)) for line, cell, first in wire.get("places", ()))
                return cls(name, source, prelude, first_line, places)
            case {"name": str(name), "source": str(source)}:
                return cls(name, source)
        raise ValueError(f"not a policy: {wire!r:.200}; expected name and source")

    @property
    def filename(self) -> str:
        return f"<policy {self.name}>"

    def place_of(self, line: int) -> tuple[int, int]:
        """Map a line of the source sent to nodes to the user's (notebook cell, line).

        The cell is 0 if there is only one cell or file.

        Return (0, 0) if the origin is unknown, as for the dependencies that precede the user's class.
        """
        places = self.places or ((1, 0, 0), (self.prelude + 1, 0, self.first_line))
        begin, cell, first = places[max(0, bisect_right(places, line, key=lambda excerpt: excerpt[0]) - 1)]
        return (cell, first + line - begin) if first and line >= begin else (0, 0)

    def place(self, line: int) -> str:
        """Return where the user wrote a line of the source sent to nodes, like "cell 3, line 7", or "" if unknown."""
        cell, number = self.place_of(line)
        if not number:
            return ""
        return f"cell {cell}, line {number}" if cell else f"line {number}"

    def place_like(self, number: int, text: str) -> str:
        """Find the notebook cell whose line ``number`` reads ``text``, and return a location such as "cell 3, line 7".

        If no single cell matches, return only the line number.
        """
        lines = enumerate(self.source.split("\n"), 1)
        locations = {
            self.place(line) for line, content in lines if content.strip() == text and self.place_of(line)[1] == number
        }
        if len(locations) == 1:
            return locations.pop()
        return f"line {number}" if number else ""
