"""The serialized forms of the numbers that MessagePack lacks: integers beyond 64 bits, and numeric NumPy arrays.

NumPy is imported only when an array arrives, so a node that uses no arrays never loads it.
"""

from __future__ import annotations

import re
import sys
from typing import Any, Final

from gostore.protocol.value_classes import UnsupportedValue

NATIVE_INTEGERS: Final = range(-(1 << 63), 1 << 64)
"""The integers that MessagePack encodes by itself."""

_ELEMENT_TYPE: Final = re.compile(r"[<>|](b1|[iu][1248]|f[248]|c8|c16)")
"""Matches ``dtype.str`` for the booleans and numbers that have the same bytes on every platform."""

_DECIMAL_BITS_MAX: Final = 14_000
"""By default, Python refuses to convert between an integer and more than 4,300 decimal digits."""


def has_decimal_text(number: int) -> bool:
    """Return whether ``repr`` and JSON can write an integer."""
    return number.bit_length() <= _DECIMAL_BITS_MAX


def integer_to_parts(number: int) -> list[Any]:
    """Return the parts of an integer of any size: its bytes in two's complement, most significant first."""
    size_bytes = int.bit_length(number) // 8 + 1
    return [int.to_bytes(number, size_bytes, "big", signed=True)]


def integer_from_parts(parts: list[Any]) -> int:
    """Undo :func:`integer_to_parts`. Raises ``ValueError`` if the parts are malformed."""
    match parts:
        case [bytes(digits)]:
            return int.from_bytes(digits, "big", signed=True)
    raise ValueError("an encoded integer is malformed")


def is_array(value: Any) -> bool:
    """Return whether ``value`` is a NumPy array with at least one dimension. A subclass, such as a matrix, is not."""
    numpy = sys.modules.get("numpy")
    return numpy is not None and type(value) is numpy.ndarray and value.ndim > 0


def array_to_parts(array: Any, size_bytes_max: int) -> list[Any]:
    """Return the element type, the shape and the content of an array, in row-major order.

    Raises :class:`UnsupportedValue` unless it holds numbers, and ``ValueError`` if it exceeds ``size_bytes_max``.
    """
    if not _ELEMENT_TYPE.fullmatch(array.dtype.str):
        raise UnsupportedValue(f"an array of {array.dtype} cannot be sent: use a numeric dtype, or send its tolist()")
    if array.nbytes > size_bytes_max:  # tested before the copy, because a broadcast view can stand for terabytes
        raise ValueError(f"it takes {array.nbytes:,} bytes or more; at most {size_bytes_max:,} can be sent at once")
    return [array.dtype.str, list(array.shape), array.tobytes()]


def array_from_parts(parts: list[Any]) -> Any:
    """Return a new, writable array. Raises ``ValueError`` or ``TypeError`` if the parts are malformed."""
    match parts:
        case [str(element_type), list(shape), bytes(content)] if _ELEMENT_TYPE.fullmatch(element_type):
            try:
                import numpy
            except ImportError:
                raise ValueError("a NumPy array has arrived, but NumPy is not installed here; install it") from None
            elements = numpy.frombuffer(content, element_type)
            if all(type(length) is int and length >= 0 for length in shape):
                return elements.reshape(shape).copy()
    raise ValueError("an encoded array is malformed")
