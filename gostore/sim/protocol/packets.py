"""The packets in which the simulated network carries a protocol's messages."""

from __future__ import annotations

from typing import Final

import msgpack

PORT: Final = 7_000

pack_parts: Final = msgpack.Packer(autoreset=True).pack

Parts = tuple[int, int, float, str, bytes]


class SimProtocolMessage(bytes):
    """The bytes of a protocol message together with its decoded fields, so that the receiver need not unpack them.

    ``parts`` holds the sender's message number, the timestamp, the send time, the label and the packed value.
    """

    parts: Parts


def packet_of(parts: Parts) -> SimProtocolMessage:
    """Return the packet that has these fields."""
    packet = SimProtocolMessage(pack_parts(parts))
    packet.parts = parts
    return packet
