"""Publishes the datagrams and TCP segments of an ordinary program as ``send`` and ``recv`` events."""

from __future__ import annotations

import re
from typing import Final

from gostore.env import Env
from gostore.protocol.driver import fields_received, fields_sent
from gostore.protocol.values import pack

SHOWN_BYTES: Final = 120
"""The number of bytes at the start of a packet that its event keeps."""

_LABEL: Final = re.compile(rb"[A-Za-z][\w/.-]{0,23}")
"""A packet's first word, such as ``GET``, names it in diagrams."""


class _StampedPacket(bytes):
    """The bytes of a packet, with the sender's name, the packet's number, its label and its timestamp."""

    origin: tuple[str, int, str, int]


class PacketEvents:
    """Observes the packets of one process (:class:`gostore.sim.net.PacketObserver`), without changing the run."""

    def __init__(self, env: Env) -> None:
        self._env = env
        self._sent = 0

    def sent(self, to: str, transport: str, data: bytes) -> bytes:
        env, head = self._env, bytes(data[:SHOWN_BYTES])
        self._sent += 1
        label = word[0].decode() if (word := _LABEL.match(head)) else transport
        packet, stamp = _StampedPacket(data), env.hlc.sent()
        packet.origin = env.name, self._sent, label, stamp
        fields = fields_sent(to, self._sent, label, len(data), pack(repr(head)[2:-1]))
        fields["transport"] = transport
        env.events.publish("send", stamp=stamp, **fields)
        return packet

    def received(self, transport: str, data: bytes) -> bytes:
        if isinstance(data, _StampedPacket):
            sender, number, label, stamp = data.origin
            fields = fields_received(sender, number, label, len(data)) | {"transport": transport}
            self._env.events.publish("recv", cause=(sender, -number), stamp=self._env.hlc.received(stamp), **fields)
        return bytes(data)
