"""Messages on a pipe or a socket, between a process and its child: four bytes of length, then so many bytes."""

from __future__ import annotations

import struct
from collections.abc import Callable
from typing import Final

LENGTH: Final = struct.Struct("<I")
_LENGTH_BYTES: Final = LENGTH.size

_AHEAD_BYTES: Final = 1 << 12
"""What :func:`receive_only` asks for at first. Most messages are shorter."""


def send(write: Callable[[bytes | memoryview], int | None], data: bytes) -> None:
    """``write`` takes a part of what it is given, and returns how much: that of a file, ``send`` of a socket."""
    whole = LENGTH.pack(len(data)) + data
    written = write(whole) or 0
    while written < len(whole):
        written += write(memoryview(whole)[written:]) or 0


def receive(read: Callable[[int], bytes], size_bytes_max: int = 1 << 32) -> bytes:
    """The next message. ``read`` returns at most so many bytes, and none at the end.

    Raises ``EOFError`` at the end, and ``ValueError`` for a message that is longer than allowed.
    """
    return _rest(read, _exactly(read, _LENGTH_BYTES), size_bytes_max)


def receive_only(read: Callable[[int], bytes], size_bytes_max: int = 1 << 32) -> bytes:
    """The same where both sides take turns, so that no second message follows: a short one takes a single ``read``.

    Raises ``ValueError``, too, if more has arrived than the message.
    """
    begun = read(_AHEAD_BYTES)
    size = len(begun) - _LENGTH_BYTES
    if size < 0:
        begun += _exactly(read, -size)
    elif size == LENGTH.unpack_from(begun)[0] <= size_bytes_max:
        return begun[_LENGTH_BYTES:]
    return _rest(read, begun, size_bytes_max)


def _rest(read: Callable[[int], bytes], begun: bytes, size_bytes_max: int) -> bytes:
    """The message that begins with these bytes, which include its length."""
    (size,) = LENGTH.unpack_from(begun)
    if size > size_bytes_max:
        raise ValueError(f"a message of {size:,} bytes; at most {size_bytes_max:,} are read")
    data = begun[_LENGTH_BYTES:]
    if len(data) > size:
        raise ValueError(f"a message of {size:,} bytes, and {len(data) - size:,} more after it")
    return data if len(data) == size else data + _exactly(read, size - len(data))


def _exactly(read: Callable[[int], bytes], size: int) -> bytes:
    found = bytearray()
    while len(found) < size:
        piece = read(min(size - len(found), 1 << 20))
        if not piece:
            raise EOFError
        found += piece
    return bytes(found)
