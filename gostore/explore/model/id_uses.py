"""Verifies that a protocol uses its large random numbers only as unique IDs.

The search gives each such draw one value, which stands for all as long as the protocol only tests IDs for equality.
An ID may be stored or sent long before it is ordered or computed with, so it is recognized by its value: as the number
that was drawn, as a ``UUID``, or as text that contains its first digits. A digest of an ID is not recognized.
"""

from __future__ import annotations

import bisect
import dataclasses
import heapq
import operator
import sys
import uuid
from collections.abc import Callable
from typing import Any, Final

from gostore.usercode.runtime.operand_hooks import CALLED, COMPARED, COMPUTED

DIGITS: Final = 5
"""The number of first digits by which an ID is recognized in text."""

NOT_AN_ID: Final = (
    "a large random number is ordered or computed with, but it was explored with one value, as a unique ID; draw from "
    "a small range, or break ties by node name"
)


class IdUses:
    """The IDs that a search has drawn, and the ``hooks`` that call ``on_misuse`` if the value of one matters."""

    def __init__(self, on_misuse: Callable[[], None]) -> None:
        self._on_misuse = on_misuse
        self._numbers: set[int] = set()
        self._prefixes: set[str] = set()
        self.hooks: dict[str, Any] = {COMPARED: self._compared, COMPUTED: self._computed, CALLED: self._called}

    def add(self, number: int) -> None:
        """Note that ``number`` was drawn as an ID."""
        if number >= 0 and number not in self._numbers:
            self._numbers.add(number)
            data = number.to_bytes((number.bit_length() + 7) // 8, "big")
            texts = str(number % 10**1000), f"{number:x}", f"{number:032x}", data.hex(), data[::-1].hex()
            self._prefixes |= {text[:DIGITS] for text in texts if text[:DIGITS].strip("0")}

    def _is_id(self, value: Any) -> bool:
        kind = type(value)
        if kind is int:  # a UUID replaces some bits in the middle of its draw
            return value in self._numbers or (value >> 64 > 0 and f"{value:032x}"[:DIGITS] in self._prefixes)
        if kind is str:
            return any(value[start : start + DIGITS] in self._prefixes for start in range(len(value) - DIGITS + 1))
        if kind is bytes:
            return self._is_id(value.hex())
        return kind is uuid.UUID and self._is_id(value.int)

    def _has_id(self, value: Any) -> bool:
        return self._is_id(value) or any(map(self._has_id, _parts_of(value)))

    def note_order(self, one: Any, other: Any) -> None:
        """Report a misuse if an ID decides the order of two values."""
        pairs = zip(_parts_of(one), _parts_of(other), strict=False)
        if (differing := next((pair for pair in pairs if pair[0] != pair[1]), None)) is not None:
            self.note_order(*differing)
        elif (self._is_id(one) or self._is_id(other)) and one != other and not _is_floor(one, other):
            self._on_misuse()

    def _compared(self, value: Any) -> Any:
        return _Ordered(value, self) if self._has_id(value) else value

    def _computed(self, value: Any) -> Any:
        if self._is_id(value):
            self._on_misuse()
        return value

    def _called(self, function: Any) -> Any:
        def ordering(*args: Any, key: Any = None, **options: Any) -> Any:
            return function(*args, key=lambda item: self._compared(item if key is None else key(item)), **options)

        def inserting(items: Any, item: Any, **options: Any) -> Any:
            for other in () if options else items:
                self.note_order(item, other)
            return function(items, item, **options)

        def computing(*args: Any) -> Any:
            if self._has_id(args):
                self._on_misuse()
            return function(*args)

        # `hash` is no misuse in a `__hash__` method, which only places the ID in a set or a dictionary.
        if sys._getframe(1).f_code.co_name == "__hash__":
            return function
        if function in (sorted, min, max) or type(getattr(function, "__self__", None)) is list:
            return ordering
        if function in (heapq.heappush, bisect.insort):
            return inserting
        return computing if function in (hash, divmod) else function


def _parts_of(value: Any) -> Any:
    """Return the items or fields by which a value is ordered."""
    if isinstance(value, tuple | list):
        return value
    if getattr(getattr(type(value), "__dataclass_params__", None), "order", False):
        return [getattr(value, field.name) for field in dataclasses.fields(value) if field.compare]
    return ()


def _is_floor(*values: Any) -> bool:
    """Return whether one of ``values`` is an initial value that is less than every ID, such as -1 or ""."""
    return any(value == "" or (type(value) is int and value <= 0) for value in values)


def _comparison(operation: Callable[[Any, Any], Any]) -> Any:
    def method(self: _Ordered, other: Any) -> Any:
        other = other.value if type(other) is _Ordered else other
        self.uses.note_order(self.value, other)
        return operation(self.value, other)

    return method


@dataclasses.dataclass(slots=True, eq=False)
class _Ordered:
    """Stands for a value that contains an ID in one comparison."""

    value: Any
    uses: IdUses

    __lt__, __le__ = _comparison(operator.lt), _comparison(operator.le)
    __gt__, __ge__ = _comparison(operator.gt), _comparison(operator.ge)
