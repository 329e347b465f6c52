"""The messages that carry calls and their replies, and their descriptions for diagrams and statistics.

They are ordinary messages, so every transport, recording and fault treats them like any other. Each is a list that
starts with a reserved marker:

========== ======================================================================================
``CALL``   life, number, the caller's message
``REPLY``  life, number, the label of the call, the value that ``on_call`` returned
``REFUSE`` life, number, the label of the call, the name of the receiver's class, which has no ``on_call``
========== ======================================================================================

``life`` is the caller's incarnation, and ``number`` counts its calls to this receiver. Together they identify a call,
so that a late or duplicated reply never answers another one. Counting for each receiver makes the numbers independent
of the order of calls to different nodes, which would otherwise multiply the model checker's states.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final, NamedTuple

import msgpack

CALL: Final = b"\xffgs:c"
REPLY: Final = b"\xffgs:r"
REFUSE: Final = b"\xffgs:x"

PREFIXES: Final = (b"\x94\xc4\x05" + CALL, b"\x95\xc4\x05" + REPLY, b"\x95\xc4\x05" + REFUSE)
"""The first bytes of the serialized messages: the msgpack headers of the list and of its marker, and the marker."""

_TWO_INTEGERS_BYTES: Final = 18
"""The longest encoding of two integers in msgpack: a type byte and eight bytes for each."""
_LABEL_CHARACTERS_MAX: Final = 200
_LENGTHS: Final = {CALL: 4, REPLY: 5, REFUSE: 5}
"""The number of items in the list that begins with each marker."""


def is_call_message(message: Any) -> bool:
    """Return whether a deserialized message is a call or a reply. Its last item is then the user's value."""
    return (
        type(message) is list
        and len(message) > 3
        and type(message[0]) is bytes
        and _LENGTHS.get(message[0]) == len(message)
    )


class CallId(NamedTuple):
    """The call to which a message belongs."""

    life: int
    number: int
    is_reply: bool


def call_id(data: bytes) -> CallId | None:
    """Return the call to which a serialized message belongs, or None if it is neither a call nor a reply."""
    if not data.startswith(PREFIXES):
        return None
    unpacker = msgpack.Unpacker(read_size=_TWO_INTEGERS_BYTES)
    # Only the two integers after the prefix are decoded. All prefixes are equally long.
    call_prefix = PREFIXES[0]
    start = len(call_prefix)
    unpacker.feed(data[start : start + _TWO_INTEGERS_BYTES])
    life = unpacker.unpack()
    number = unpacker.unpack()
    return CallId(life, number, is_reply=not data.startswith(call_prefix))


def answered_call(data: bytes) -> tuple[int, int] | None:
    """Return the life and the number of the call that a serialized message answers, or None if it is no reply."""
    call = call_id(data)
    return (call.life, call.number) if call is not None and call.is_reply else None


def with_call_number(data: bytes, number: int) -> bytes:
    """Return a serialized call or reply with another number."""
    call = call_id(data)
    assert call is not None, "the message belongs to a call"
    # The number follows the prefix and the life. Only its bytes are replaced, so the value is never decoded.
    start = len(PREFIXES[0]) + len(msgpack.packb(call.life))
    end = start + len(msgpack.packb(call.number))
    return data[:start] + bytes(msgpack.packb(number)) + data[end:]


def call_label(message: list[Any], label_of: Callable[[Any], str]) -> str:
    """Return the label of a call or reply in statistics, such as ``Get`` or ``Get reply``."""
    if message[0] == CALL:
        return label_of(message[-1])
    label_of_call = message[3]
    return f"{label_of_call!s:.{_LABEL_CHARACTERS_MAX}} reply"


def call_text(message: list[Any], text_of: Callable[[Any], str]) -> str:
    """Describe a call or reply: ``call 1: Get()``, or ``reply 1 to Get: 7``."""
    marker = message[0]
    number = message[2]
    if marker == CALL:
        return f"call {number}: {text_of(message[-1])}"
    label_of_call = message[3]
    value = text_of(message[-1]) if marker == REPLY else "no on_call"
    return f"reply {number} to {label_of_call}: {value}"
