"""The messages in flight, in the form in which an invariant receives them from every engine."""

from __future__ import annotations

from collections.abc import Iterable
from operator import itemgetter
from typing import Any, NamedTuple

from gostore.protocol.call_messages import CALL, REPLY, is_call_message
from gostore.protocol.layer_messages import payload_of
from gostore.protocol.value_classes import ClassTable
from gostore.protocol.values import unpack


class MessageInFlight(NamedTuple):
    """A message that was sent, and has been neither delivered nor lost.

    ``value`` is what the protocol or a layer has passed to ``me.send``, ``me.call`` or ``me.quorum``, or returned
    from ``on_call``. The attribute ``kind`` says which: it is ``"send"``, ``"call"`` or ``"reply"``.
    """

    sender: str
    receiver: str
    value: Any

    @property
    def kind(self) -> str:
        return "send"


class _Call(MessageInFlight):
    __slots__ = ()
    kind = "call"


class _Reply(MessageInFlight):
    __slots__ = ()
    kind = "reply"


def describe_in_flight(
    packed: Iterable[tuple[str, str, bytes]], classes: ClassTable, *, is_fifo: bool
) -> list[MessageInFlight]:
    """Decode messages, given as (sender, receiver, packed value), and sort them by sender and receiver.

    The messages of a FIFO channel keep their order. The order of other messages is no part of a global state, so they
    are sorted by content.
    """
    ordered = sorted(packed, key=itemgetter(0, 1) if is_fifo else None)
    return [_without_envelope(sender, receiver, unpack(data, classes)) for sender, receiver, data in ordered]


def _without_envelope(sender: str, receiver: str, message: Any) -> MessageInFlight:
    value = payload_of(message)
    if not is_call_message(message):
        return MessageInFlight(sender, receiver, value)
    if message[0] == CALL:
        return _Call(sender, receiver, value)
    return _Reply(sender, receiver, value if message[0] == REPLY else None)
