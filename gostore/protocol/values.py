"""Plain values as they travel between nodes: what arrives equals what was sent, and is nobody else's object.

JSON types and bytes, and tuples, which stay tuples. Subclasses of these arrive as the plain value that they equal: an
``IntEnum`` as an integer, a ``Counter`` as a dictionary. Anything else is an error at the line that sends it.
"""

from __future__ import annotations

import dataclasses
import enum
from collections.abc import Callable, Iterable
from functools import partial
from typing import Any, Final

import msgpack

from gostore.protocol.peers import OtherNodes

VALUE_SIZE_BYTES_MAX: Final = 1024 * 1024
"""Of one message, saved value, delivery or reply."""

TUPLES_DEEP_MAX: Final = 100
"""Tuples within tuples. Each takes 40 KB of the receiver's stack, and about 190 of them would crash it."""

_TUPLE: Final = 1
_VALUE: Final = 2

_TUPLES: Final = (tuple, OtherNodes)

_PLAIN: Final[tuple[tuple[Any, Callable[[Any], Any]], ...]] = (
    (int, int.__int__),
    (str, str.__str__),  # str() of an enum's member is its name
    (float, float.__float__),
    ((bytes, bytearray), bytes),
)
"""Type -> makes the plain value that an object of a subclass equals."""


class _Refused(TypeError):
    """Raised inside the packer; its message is complete."""


def pack(value: Any) -> bytes:
    """Raises ``TypeError`` or ``ValueError`` that says what cannot travel, and what to do."""
    try:
        data: bytes = _packer.pack(value)
    except BaseException as error:
        for packer in _packers:
            packer.reset()  # what was packed so far must not stand before the next value
        if isinstance(error, _Refused):
            raise TypeError(str(error)) from None
        if not isinstance(error, _UNFIT):
            raise
        raise ValueError(f"this value cannot be sent: {_why(error)}") from None
    if len(data) > VALUE_SIZE_BYTES_MAX:
        raise ValueError(f"this value takes {len(data):,} bytes; at most {VALUE_SIZE_BYTES_MAX:,} can be sent at once")
    return data


def unpack(data: bytes) -> Any:
    return msgpack.unpackb(data, ext_hook=_extension, strict_map_key=False)


def unpack_foreign(data: bytes, depth: int = 0) -> Any:
    """The same for data that others may have made. Raises ``ValueError`` for tuples that are nested too deeply."""

    def extension(code: int, inner: bytes) -> Any:
        if code != _TUPLE or depth > TUPLES_DEEP_MAX:
            raise ValueError("it is nested too deeply, or of another kind")
        return tuple(unpack_foreign(inner, depth + 1))

    return msgpack.unpackb(data, ext_hook=extension, strict_map_key=False, use_list=True)


def enclosed(data: bytes) -> msgpack.ExtType:
    """What :func:`pack` made, as one value within another message; :func:`disclosed` has the value again."""
    return msgpack.ExtType(_VALUE, data)


def disclosed(value: msgpack.ExtType) -> Any:
    return unpack(value.data)


def _other(depth: int, value: Any) -> Any:
    """What stands for a value that the packer does not know, within so many tuples."""
    if isinstance(value, _TUPLES):
        if depth == TUPLES_DEEP_MAX:
            raise RecursionError
        if depth == len(_packers) - 1:
            _packers.append(_new_packer(depth + 1))
        return msgpack.ExtType._make((_TUPLE, _packers[depth + 1].pack(list(value))))  # without its checks
    if isinstance(value, dict):
        return dict(value)
    if isinstance(value, list):
        return list(value)
    for kind, convert in _PLAIN:
        if isinstance(value, kind):
            plain = convert(value)
            if not plain == value and value == value:  # noqa: PLR0124  # NaN differs from itself
                raise _Refused(f"a {type(value).__name__} would arrive as {short(plain)}, which does not equal it")
            return plain
    if callable(getattr(value, "item", None)) and getattr(value, "shape", None) == ():
        plain = value.item()  # a number of numpy
        if type(plain) in (bool, int, float, str, bytes):
            return plain
    raise _Refused(f"a value of type {type(value).__name__} cannot be sent: {_instead(value)}")


def _instead(value: Any) -> str:
    """What to send."""
    if isinstance(value, set | frozenset):
        return "a set has no order; send sorted(...)"
    if isinstance(value, complex):
        return "send its two parts"
    if isinstance(value, enum.Enum):
        return "send its value, or derive its class from (str, Enum)"
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return "send dataclasses.asdict(...)"
    if hasattr(value, "tolist"):
        return "send its tolist()"
    if hasattr(value, "isoformat"):
        return "send its isoformat()"
    if isinstance(value, Iterable) and not isinstance(value, type):
        return "send list(...)"
    return "send numbers, texts, bytes, None, lists, tuples and dictionaries of these"


def _new_packer(depth: int) -> msgpack.Packer:
    return msgpack.Packer(strict_types=True, default=partial(_other, depth), autoreset=True, buf_size=_BUFFER_BYTES)


_UNFIT: Final = (TypeError, ValueError, OverflowError, RecursionError)
_BUFFER_BYTES: Final = 4096
"""At first; it grows with what is packed."""
_packers: Final = [_new_packer(0)]
"""A packer cannot be used within itself, so there is one for each depth of tuples."""
_packer: Final = _packers[0]


def _extension(code: int, data: bytes) -> Any:
    if code != _TUPLE:
        raise ValueError(f"unknown extension {code}")
    return tuple(unpack(data))


def _why(error: BaseException) -> str:
    if isinstance(error, OverflowError):
        return "an integer needs more than 64 bits; send it as text"
    if isinstance(error, UnicodeEncodeError):
        return f"the text {short(ascii(error.object), 40)} has characters without a code; send it as bytes"
    if isinstance(error, RecursionError) or "recursion" in str(error):
        return "it is nested too deeply, or contains itself"
    return str(error)


def short(value: Any, characters: int = 80) -> str:
    """A value for people, on one line."""
    try:
        text = value if isinstance(value, str) else repr(value)
    except Exception as error:  # a repr of the user's own
        text = f"<{type(value).__name__}: repr raised {type(error).__name__}>"
    text = " ".join(text[: 4 * characters].split())
    return text if len(text) <= characters else text[: characters - 1] + "…"
