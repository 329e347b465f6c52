"""Covers every order of a few unique IDs, for a protocol that sorts them or breaks ties with them.

A search first tries one value for each ID, and notes which are ordered. If these are ``k``, the next search divides
their range into ``k`` equal parts, called ranks, and gives each of their draws a branch in every part. They thus occur
in every order.
"""

from __future__ import annotations

import uuid
from collections.abc import Hashable
from dataclasses import dataclass, field
from typing import Final

RANKS_MAX: Final = 4
"""The number of IDs whose orders are explored. They have ``RANKS_MAX ** RANKS_MAX`` combinations of ranks."""


@dataclass(slots=True)
class IdOrders:
    """The serial numbers of the IDs that have a branch in each rank, and of those that a search has seen ordered."""

    ranked: frozenset[int] = frozenset()
    ordered: set[int] = field(default_factory=set)
    _values: dict[object, tuple[int, Hashable]] = field(default_factory=dict)
    """Maps each notation of an ID that sorts as its draw does to (serial number, (range, notation))."""

    def ranks_of(self, serial: int) -> int:
        """Return the number of branches that the draw of the ID ``serial`` gets."""
        return len(self.ranked) if serial in self.ranked else 1

    def add(self, serial: int, number: int, possible: range) -> None:
        """Note that the ID ``serial``, which is drawn from ``possible``, is ``number`` in some branch."""
        values: list[object] = [number]
        if possible == range(1 << 128) and number not in self._values:
            # 128 bits are usually drawn by `uuid4()`, and the code may order any notation of the result.
            as_uuid = uuid.UUID(int=number, version=4)
            values += [as_uuid, str(as_uuid), as_uuid.hex, as_uuid.hex[:8], as_uuid.int]
        for value in values:
            # The notations as text differ in their lengths, and the others in their types.
            notation = len(value) if isinstance(value, str) else type(value).__name__
            self._values[value] = serial, (possible, notation)

    def covers(self, one: object, other: object) -> bool:
        """Note that two different values are ordered, and return whether other branches have the opposite order."""
        if not all(type(value) in (int, str, uuid.UUID) and value in self._values for value in (one, other)):
            return False  # At least one of them is not the direct result of a draw.
        serial, form = self._values[one]
        other_serial, other_form = self._values[other]
        if form != other_form:  # Ranks say nothing about IDs from different ranges, or in different notations.
            return False
        self.ordered |= {serial, other_serial}
        return {serial, other_serial} <= self.ranked

    def widened(self) -> IdOrders | None:
        """Return the record for a search that covers the orders seen so far; None if it is needless or too large."""
        ranked = self.ranked | self.ordered
        return IdOrders(ranked) if len(self.ranked) < len(ranked) <= RANKS_MAX else None
