"""Serialization of protocol messages: the receiver gets a value equal to the one sent, but never the same object.

The serializable ("plain") values are the JSON types, bytes, and tuples, which stay tuples. An instance of a subclass
arrives as the equal plain value: an ``IntEnum`` as an integer, a ``Counter`` as a dictionary. Any other value raises an
error at the line that sends it.
"""

from __future__ import annotations

import dataclasses
import enum
from collections.abc import Callable, Iterable
from functools import partial
from typing import Any, Final

import msgpack

from gostore.protocol.peer_names import OtherNodes

VALUE_SIZE_BYTES_MAX: Final = 1024 * 1024
"""The maximum serialized size of one message, saved value, delivery or reply."""

TUPLES_DEEP_MAX: Final = 100
"""The maximum nesting depth of tuples. Each level takes 40 KB of the receiver's stack; about 190 would crash it."""

_TUPLE: Final = 1
_VALUE: Final = 2

_TUPLES: Final = (tuple, OtherNodes)

_PLAIN: Final[tuple[tuple[Any, Callable[[Any], Any]], ...]] = (
    (int, int.__int__),
    (str, str.__str__),  # str() of an enum member would return its name
    (float, float.__float__),
    ((bytes, bytearray), bytes),
)
"""Pairs of a base type and the function that converts an instance of a subclass to the equal plain value."""


class _UnsupportedValue(TypeError):
    """Raised inside the packer for a value that cannot be serialized. Its message is ready to show to the user."""


def pack(value: Any) -> bytes:
    """Serialize a value made of JSON types, bytes and tuples.

    Raises a ``TypeError`` or ``ValueError`` that names the unsupported part and a remedy.
    """
    try:
        data: bytes = _packer.pack(value)
    except BaseException as error:
        for packer in _packers:
            packer.reset()  # discard partial output, which would otherwise precede the next value
        if isinstance(error, _UnsupportedValue):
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
    """Deserialize untrusted data that :func:`pack` may not have produced.

    Raises ``ValueError`` if tuples are nested too deeply.
    """

    def extension(code: int, inner: bytes) -> Any:
        if code != _TUPLE or depth > TUPLES_DEEP_MAX:
            raise ValueError("it is nested too deeply, or of another kind")
        return tuple(unpack_foreign(inner, depth + 1))

    return msgpack.unpackb(data, ext_hook=extension, strict_map_key=False, use_list=True)


def embed_packed(data: bytes) -> msgpack.ExtType:
    """Wrap the output of :func:`pack` so that it can be embedded in another message. :func:`unpack_embedded` decodes
    it.
    """
    return msgpack.ExtType(_VALUE, data)


def unpack_embedded(value: msgpack.ExtType) -> Any:
    return unpack(value.data)


def _other(depth: int, value: Any) -> Any:
    """Convert a value that msgpack does not support into one that it does, or raise :class:`_UnsupportedValue`.

    ``depth`` is the number of tuples that enclose the value.
    """
    if isinstance(value, _TUPLES):
        if depth == TUPLES_DEEP_MAX:
            raise RecursionError
        if depth == len(_packers) - 1:
            _packers.append(_new_packer(depth + 1))
        return msgpack.ExtType._make((_TUPLE, _packers[depth + 1].pack(list(value))))  # _make skips validation
    if isinstance(value, dict):
        return dict(value)
    if isinstance(value, list):
        return list(value)
    for kind, convert in _PLAIN:
        if isinstance(value, kind):
            plain = convert(value)
            if not plain == value and value == value:  # noqa: PLR0124  # NaN differs from itself
                raise _UnsupportedValue(
                    f"a {type(value).__name__} would arrive as {short(plain)}, which does not equal it"
                )
            return plain
    if callable(getattr(value, "item", None)) and getattr(value, "shape", None) == ():
        plain = value.item()  # a numpy scalar
        if type(plain) in (bool, int, float, str, bytes):
            return plain
    raise _UnsupportedValue(f"a value of type {type(value).__name__} cannot be sent: {_instead(value)}")


def _instead(value: Any) -> str:
    """Return advice on what to send instead of a value that cannot be serialized."""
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
"""The initial size of a packer's buffer, which grows as needed."""
_packers: Final = [_new_packer(0)]
"""One msgpack packer for each nesting depth of tuples, because a packer is not reentrant."""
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
    """Format a value for display on one line of at most ``characters`` characters."""
    try:
        text = value if isinstance(value, str) else repr(value)
    except Exception as error:  # a user-defined __repr__ may raise anything
        text = f"<{type(value).__name__}: repr raised {type(error).__name__}>"
    text = " ".join(text[: 4 * characters].split())
    return text if len(text) <= characters else text[: characters - 1] + "…"
