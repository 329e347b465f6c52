"""The messages in flight, in the form in which an invariant receives them from every engine."""

from __future__ import annotations

from collections.abc import Iterable
from operator import itemgetter
from typing import Any, NamedTuple

from gostore.protocol.value_classes import ClassTable
from gostore.protocol.values import unpack


class MessageInFlight(NamedTuple):
    """A message that was sent, and has been neither delivered nor lost."""

    sender: str
    receiver: str
    value: Any


def describe_in_flight(
    packed: Iterable[tuple[str, str, bytes]], classes: ClassTable, *, is_fifo: bool
) -> list[MessageInFlight]:
    """Decode messages, given as (sender, receiver, packed value), and sort them by sender and receiver.

    The messages of a FIFO channel keep their order. The order of other messages is no part of a global state, so they
    are sorted by content.
    """
    ordered = sorted(packed, key=itemgetter(0, 1) if is_fifo else None)
    return [MessageInFlight(sender, receiver, unpack(data, classes)) for sender, receiver, data in ordered]
