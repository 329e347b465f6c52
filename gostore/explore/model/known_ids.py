"""Recognizes the unique IDs of a search by their values, wherever the user's code has stored or sent them.

An ID is the number that was drawn or one close to it, a ``UUID``, or text that contains its first digits. A value that
is derived from an ID, such as a digest, a long slice or a sum, becomes an ID too.
"""

from __future__ import annotations

import math
import re
import uuid
from typing import Final

DIGITS: Final = 5
"""The number of first digits by which an ID is recognized in text."""

DIGITS_MIN: Final = 4
"""The length of the shortest text that counts as an ID, such as a group of a UUID. It has 65,536 values."""

NEAR_BITS: Final = 6
"""A number that differs from an ID by less than 2 to this power counts as that ID plus a counter."""

SMALL_MAX: Final = 1 << 12
"""A number below this is likely to be a counter or a constant, so it is never taken for a value derived from an ID."""

ANY_ID: Final = range(1, 1 << 1024)
"""The possible values of an ID whose range is not known."""

_POSITIONS_MAX: Final = 10_000
"""The number of texts whose results are cached. A full cache is emptied."""

_MANY_DIGITS: Final = re.compile(f"[0-9a-f]{{{DIGITS}}}")
"""Matches :data:`DIGITS` hexadecimal digits in a row."""


class KnownIds:
    """The IDs that a search has drawn or derived. It is false while there are none."""

    def __init__(self) -> None:
        self._ranges: dict[int, range] = {}
        """The values that each ID stands for."""
        self.smallest = math.inf
        """The smallest magnitude of an ID."""
        self._near: set[int] = set()
        """The IDs without their lowest ``NEAR_BITS`` bits, and the neighbours of these numbers."""
        self._prefixes: set[str] = set()
        """The first digits of each ID, in each of its notations."""
        self._positions: dict[str, int | None] = {}
        """The cached results of :meth:`position_in`."""

    def __bool__(self) -> bool:
        return bool(self._ranges)

    def add(self, number: int, possible: range = ANY_ID) -> None:
        """Note that ``number`` stands for each of the values ``possible``."""
        if number >= 0 and number not in self._ranges:
            data = number.to_bytes((number.bit_length() + 7) // 8, "big")  # in as few bytes as possible
            # Decimal, hexadecimal, padded as in a UUID, and as bytes in both orders. The remainder is taken because
            # Python refuses to convert very long integers to decimal.
            notations = (str(number % 10**1000), f"{number:x}", f"{number:032x}", data.hex(), data[::-1].hex())
            for text in notations:
                if text[:DIGITS].strip("0"):  # Zeros alone would match too many other texts.
                    self.add_text(text)
            if number >= SMALL_MAX:
                # The ID plus or minus a counter may carry into the high bits, so their neighbours count too.
                high_bits = number >> NEAR_BITS
                self._near |= {high_bits - 1, high_bits, high_bits + 1}
        self._ranges[number] = possible
        self.smallest = min(self.smallest, abs(number))

    def add_text(self, text: str) -> None:
        """Note an ID that begins with ``text``. A text of fewer than ``DIGITS_MIN`` characters is ignored."""
        if len(text) >= DIGITS_MIN and text[:DIGITS] not in self._prefixes:
            self._prefixes.add(text[:DIGITS])
            self._positions.clear()  # A text that was searched before may contain the new ID.

    def __contains__(self, value: object) -> bool:
        """Return whether ``value`` is an ID, or text that contains one."""
        if type(value) is int:
            # A UUID replaces some bits in the middle of its draw, so a number of more than 64 bits is also recognized
            # by the beginning of its 32 hexadecimal digits.
            is_uuid = value >> 64 > 0 and f"{value:032x}"[:DIGITS] in self._prefixes
            return is_uuid or value in self._ranges or value >> NEAR_BITS in self._near
        if isinstance(value, str):
            return len(value) >= DIGITS_MIN and self.position_in(value) is not None
        if type(value) is bytes:
            # The bytes may be the number itself, or encoded text. Latin-1 can decode any bytes.
            return value.hex() in self or value.decode("latin-1") in self
        return type(value) is uuid.UUID and value.int in self

    def range_of(self, number: int) -> range:
        """Return the values for which the ID ``number`` stands."""
        return self._ranges.get(number, ANY_ID)

    def position_in(self, text: str) -> int | None:
        """Return the index at which the first ID in ``text`` begins, or None."""
        if text not in self._positions:
            if len(self._positions) >= _POSITIONS_MAX:
                self._positions.clear()
            starts = (start for start in range(len(text)) if self._begins_at(text, start))
            self._positions[text] = next(starts, None)
        return self._positions[text]

    def _begins_at(self, text: str, start: int) -> bool:
        """Return whether the first digits of an ID are at the index ``start`` of ``text``."""
        # A prefix has DIGITS characters, unless the whole ID has only DIGITS_MIN.
        return text[start : start + DIGITS] in self._prefixes or text[start : start + DIGITS_MIN] in self._prefixes


class PossibleIds(KnownIds):
    """The same for a class in a sandbox, whose draws are not known here: any large number may be an ID."""

    def __bool__(self) -> bool:
        return True

    def __contains__(self, value: object) -> bool:
        """Return whether ``value`` is a large number, or text that may contain an ID."""
        return abs(value) >= SMALL_MAX if type(value) is int else super().__contains__(value)

    def _begins_at(self, text: str, start: int) -> bool:
        """Return whether several hexadecimal digits, or a known ID, begin at the index ``start`` of ``text``."""
        return bool(_MANY_DIGITS.match(text, start)) or super()._begins_at(text, start)
