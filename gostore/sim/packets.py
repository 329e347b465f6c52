"""Packets between the endpoints of one process: nobody else reads them, so they are neither parsed nor decrypted.

A simulated node seals its datagrams with :class:`SharedCodec`. What travels is :class:`Enclosed`: as many bytes as the
packet has, and beside them what a receiver with the same secret finds in them. What comes over a stream, which cuts it
in pieces, and from anything but an endpoint is taken apart as in a real cluster.

Packets are encrypted only if the trace is hashed (:class:`~gostore.sim.trace.Trace`), because the hash covers their
bytes. Otherwise a datagram consists of zeros, and a stream is not encrypted (:class:`_Plain`).

What arrives is independent of what the sender keeps: a frame consists of bytes and numbers. Only requests are changed
after they were sent, to send them again, and those are copied.
"""

from __future__ import annotations

from copy import copy
from hashlib import blake2b
from typing import Any

from gostore.comm.packets import PACKET_HEADER_SIZE_BYTES, Codec
from gostore.comm.wire import REQUEST, TAG_SIZE_BYTES, Frame, Identity, Packet, ProtocolError


class Enclosed(bytes):
    """A datagram with its content, for endpoints that have the cluster's id and the secret."""

    content: tuple[bytes, bytes, Packet]
    """The cluster's id, the secret, and the packet."""


class _Plain:
    """In place of a cipher: the content as it is, and a tag that only depends on the key."""

    def __init__(self, head: bytes, secret: bytes) -> None:
        self.made_of = head, secret
        self.tag = blake2b(head + secret, digest_size=TAG_SIZE_BYTES).digest()

    def encrypt(self, nonce: bytes, plain: bytes, _: None) -> bytes:
        return plain + self.tag


class SharedCodec(Codec):
    """The packets of one endpoint in a simulated world. ``encrypts``: whether anybody reads their bytes."""

    def __init__(self, *arguments: Any, encrypts: bool, **options: Any) -> None:
        self._encrypts = encrypts
        super().__init__(*arguments, **options)
        if not encrypts:
            self._in_parts = []

    def _key(self, head: bytes, secret: bytes) -> Any:
        return super()._key(head, secret) if self._encrypts else _Plain(head, secret)

    def _decrypt(self, key: Any, nonce: bytes | memoryview, sealed: bytes | memoryview) -> bytes | memoryview:
        if type(key) is _Plain:
            if sealed[-TAG_SIZE_BYTES:] == key.tag:
                return sealed[:-TAG_SIZE_BYTES]
            key = super()._key(*key.made_of)  # its sender encrypts, or has another secret
        return super()._decrypt(key, nonce, sealed)

    def enclose(self, frame: Frame) -> Frame:
        if type(frame.data) is not bytes:
            frame.data = bytes(frame.data)
        return frame.copy() if frame.kind == REQUEST else frame

    def datagram(
        self,
        sender: Identity,
        receiver: bytes,
        incarnation: int,
        session: int,
        counter: int,
        frames: Any,
        link: int = 0,
        dialect: int = 0,
    ) -> bytes:
        if self._encrypts:
            parts = [part for frame in frames for part in (frame.encode(), frame.data)]
            data = Enclosed(
                super().datagram(sender, receiver, incarnation, session, counter, parts, link=link, dialect=dialect)
            )
        else:
            size = PACKET_HEADER_SIZE_BYTES + len(receiver) + len(sender.encoded) + TAG_SIZE_BYTES
            for frame in frames:
                size += frame.size_bytes
            data = Enclosed(size)
        packet = Packet(receiver, incarnation, session, counter, sender, frames, link)
        data.content = self._cluster_id, self._secrets[dialect], packet
        return data

    def open(self, packet: bytes | memoryview) -> Packet:
        if not isinstance(packet, Enclosed):
            return super().open(packet)
        cluster_id, secret, found = packet.content
        if cluster_id != self._cluster_id:
            raise ProtocolError("foreign")
        if secret != self._secrets[0]:
            if secret not in self._secrets:
                raise ProtocolError("tag")
            found = copy(found)
            found.dialect = self._secrets.index(secret)
        return found
