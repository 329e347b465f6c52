"""Frames, and what packets are made of: bytes in, bytes out, nothing else.

A *frame* is one message: a header of fixed size, then route (``service.function``), origin (who asked first, when a
request was redirected), a msgpack body and raw data. Any number of them travel in a packet
(:mod:`gostore.comm.packets`), which on TCP is preceded by its length in 4 bytes.

Sizes are checked before memory is taken. Whatever is wrong with what came from outside is one exception,
:class:`ProtocolError`, whose ``reason`` is one of :data:`REASONS`; the endpoint counts it and goes on.
"""

from __future__ import annotations

import struct
from typing import Any, Final

import msgpack

from gostore.core import packing
from gostore.core.address import Address

TAG_SIZE_BYTES: Final = 16
NAME_SIZE_BYTES_MAX: Final = 63
# What a packet needs beside body and data: header, names, route, origin, tag.
PACKET_OVERHEAD_BYTES_MAX: Final = 2048
LENGTH_PREFIX_SIZE_BYTES: Final = 4

HELLO: Final = 1
HELLO_ACK: Final = 2
REQUEST: Final = 3
RESPONSE: Final = 4
ERROR: Final = 5
CAST: Final = 6
WORKING: Final = 7
UNSEEN: Final = 8
REFUSED: Final = 9
KIND_NAMES: Final = (
    "",
    "hello",
    "hello_ack",
    "request",
    "response",
    "error",
    "cast",
    "working",
    "unseen",
    "refused",
)

# A retry on the connection that already carries the request: "have you got it?", without body and data.
POKE: Final = 1
# Of a hello that begins a connection: what is large and for its sender shall come back on this connection, as
# others may be unable to connect to it; with ``ONLY`` the small as well. An earlier release takes it for a plain hello.
BACK: Final = 2
ONLY: Final = 4
# The id of such a hello, whose answer no call waits for.
BACK_ID: Final = 1 << 63

REASONS: Final = ("truncated", "version", "foreign", "tag", "malformed", "oversized")


_IDENTITY = struct.Struct(">QHHB")
_FRAME = struct.Struct(">BBBBHIQQQQIII")
_LENGTH = struct.Struct(">I")
FRAME_HEADER_SIZE_BYTES: Final = _FRAME.size


class ProtocolError(Exception):
    """What arrived is not a packet of ours; ``reason`` is one of :data:`REASONS`."""

    def __init__(self, reason: str) -> None:
        super().__init__(reason)
        self.reason = reason


pack: Final = packing.pack


def unpack(body: bytes | memoryview) -> Any:
    """The value in ``body``. Raises :class:`ProtocolError` (malformed)."""
    try:
        return msgpack.unpackb(body, strict_map_key=False)
    except (ValueError, TypeError, RecursionError, OverflowError, msgpack.UnpackException):
        raise ProtocolError("malformed") from None


class Identity:
    """Who sent a packet: name, incarnation and the address at which it can be answered."""

    __slots__ = ("address", "encoded", "incarnation", "name")

    def __init__(self, name: str, incarnation: int, address: Address) -> None:
        self.name = name
        self.incarnation = incarnation
        self.address = address
        raw, host = name.encode(), address.host.encode()
        size = _IDENTITY.size + len(raw) + len(host)
        if not 0 < len(raw) <= NAME_SIZE_BYTES_MAX or size > 255:
            raise ValueError(f"name {name!r} or host {address.host!r} is empty or too long for a packet")
        self.encoded = _IDENTITY.pack(incarnation, address.tcp_port, address.udp_port, len(raw)) + raw + host

    @classmethod
    def parse(cls, encoded: bytes) -> Identity:
        """Raises :class:`ProtocolError`."""
        try:
            incarnation, tcp_port, udp_port, length = _IDENTITY.unpack_from(encoded)
            name = encoded[_IDENTITY.size : _IDENTITY.size + length]
            if not 0 < length <= NAME_SIZE_BYTES_MAX or len(name) != length:
                raise ProtocolError("malformed")
            host = encoded[_IDENTITY.size + length :]
            return cls(name.decode(), incarnation, Address(host.decode(), tcp_port, udp_port))
        except (struct.error, ValueError):
            raise ProtocolError("malformed") from None


class Origin:
    """Who asked first, in a request that was redirected; the answer goes there, under that request's id."""

    __slots__ = ("address", "id", "incarnation", "name")

    def __init__(self, name: str, incarnation: int, address: Address, request_id: int) -> None:
        self.name = name
        self.incarnation = incarnation
        self.address = address
        self.id = request_id

    def encode(self) -> bytes:
        return pack([self.name, self.incarnation, self.address.to_wire(), self.id])

    @classmethod
    def parse(cls, encoded: bytes) -> Origin:
        """Raises :class:`ProtocolError`."""
        match unpack(encoded):
            case [str(name), int(incarnation), address, int(request_id)] if (
                0 < len(name.encode(errors="replace")) <= NAME_SIZE_BYTES_MAX
                and 0 <= incarnation < 1 << 64
                and 0 <= request_id < 1 << 64
            ):
                try:
                    return cls(name, incarnation, Address.from_wire(address), request_id)
                except ValueError:
                    raise ProtocolError("malformed") from None
        raise ProtocolError("malformed")


class Frame:
    """One message. ``cause`` is its number among all that the sender sends, by which the event of its send is known.

    ``id`` is the request's (in an answer: the request that it answers). ``acknowledged``: the sender awaits no answer
    to a request below it; in a hello_ack and a refusal it is a session. ``remaining_ms``: until the deadline.
    ``parent`` does not travel: the event that made this side send, when the sending is put off. What the frame carries
    stays as it was made: ``size_bytes`` is taken once.
    """

    __slots__ = (
        "acknowledged",
        "body",
        "cause",
        "data",
        "epoch",
        "flags",
        "hops",
        "id",
        "kind",
        "origin",
        "parent",
        "remaining_ms",
        "route",
        "size_bytes",
        "stamp",
    )

    def __init__(
        self,
        kind: int,
        request_id: int = 0,
        route: bytes = b"",
        body: bytes = b"",
        data: bytes | memoryview = b"",
        *,
        flags: int = 0,
        hops: int = 0,
        acknowledged: int = 0,
        epoch: int = 0,
        stamp: int = 0,
        cause: int = 0,
        remaining_ms: int = 0,
        origin: bytes = b"",
    ) -> None:
        self.kind = kind
        self.id = request_id
        self.route = route
        self.body = body
        self.data = data
        self.flags = flags
        self.hops = hops
        self.acknowledged = acknowledged
        self.epoch = epoch
        self.stamp = stamp
        self.cause = cause
        self.remaining_ms = remaining_ms
        self.origin = origin
        self.parent: tuple[str, int] | None = None
        self.size_bytes = FRAME_HEADER_SIZE_BYTES + len(route) + len(origin) + len(body) + len(data)

    def __len__(self) -> int:
        return self.size_bytes

    def copy(self) -> Frame:
        """What this frame is now."""
        new = Frame.__new__(Frame)
        new.kind, new.id, new.flags, new.hops = self.kind, self.id, self.flags, self.hops
        new.route, new.origin, new.body, new.data = self.route, self.origin, self.body, self.data
        new.acknowledged, new.epoch, new.remaining_ms = self.acknowledged, self.epoch, self.remaining_ms
        new.stamp, new.cause, new.parent, new.size_bytes = self.stamp, self.cause, self.parent, self.size_bytes
        return new

    def encode(self) -> bytes:
        """The frame without its data, which follow it as they are (a large block is never copied to send it)."""
        return (
            _FRAME.pack(
                self.kind,
                self.flags,
                self.hops,
                len(self.route),
                len(self.origin),
                self.epoch,
                self.id,
                self.acknowledged,
                self.stamp,
                self.cause,
                self.remaining_ms,
                len(self.body),
                len(self.data),
            )
            + self.route
            + self.origin
            + self.body
        )


def parse_frames(buffer: bytes | memoryview, start: int, end: int) -> list[Frame]:
    """The frames in ``buffer[start:end]``, which they must fill exactly. Raises :class:`ProtocolError` (malformed)."""
    frames = []
    unpack_from, header_size = _FRAME.unpack_from, _FRAME.size
    while start < end:
        at = start + header_size
        if at > end:
            raise ProtocolError("malformed")
        frame = Frame.__new__(Frame)  # __init__ with thirteen keywords costs more than all the rest here
        (
            frame.kind,
            frame.flags,
            frame.hops,
            route_size,
            origin_size,
            frame.epoch,
            frame.id,
            frame.acknowledged,
            frame.stamp,
            frame.cause,
            frame.remaining_ms,
            body_size,
            data_size,
        ) = unpack_from(buffer, start)
        body = at + route_size + origin_size
        data = body + body_size
        frame.size_bytes = data + data_size - start
        start = data + data_size
        if start > end or not HELLO <= frame.kind <= REFUSED:
            raise ProtocolError("malformed")
        frame.route = bytes(buffer[at : at + route_size])
        frame.origin = bytes(buffer[at + route_size : body]) if origin_size else b""
        frame.body = bytes(buffer[body:data])
        frame.data = bytes(buffer[data:start]) if data_size else b""
        frames.append(frame)
    return frames


class Packet:
    """What was found in a packet whose tag was right.

    ``dialect``: in which it came, 0 for the best. ``link``: see :mod:`gostore.comm.packets`.
    """

    __slots__ = ("counter", "dialect", "frames", "incarnation", "link", "receiver", "sender", "session")

    def __init__(
        self,
        receiver: bytes,
        incarnation: int,
        session: int,
        counter: int,
        sender: Identity,
        frames: list[Frame],
        link: int = 0,
    ) -> None:
        self.receiver = receiver
        self.incarnation = incarnation
        self.session = session
        self.counter = counter
        self.sender = sender
        self.frames = frames
        self.dialect = 0
        self.link = link


REFUSALS: Final = ("tag", "foreign", "version")
"""Reasons that a connecting peer gets in plain text, since it could not read a packet."""

_REFUSAL: Final = b"GoStore refuses: "


def refusal(reason: str) -> bytes:
    """What is written to a connection before it is closed, when its first packet could not be opened."""
    return _REFUSAL + reason.encode() + b"\n"


def read_refusal(data: bytes) -> str:
    """The reason in the first bytes that came back on a connection; ``http`` from a web server, empty for a packet."""
    if data.startswith(b"HTTP/"):
        return "http"
    reason = data[len(_REFUSAL) :].partition(b"\n")[0].decode(errors="replace") if data.startswith(_REFUSAL) else ""
    return reason if reason in REFUSALS else ""


def length_prefix(size_bytes: int) -> bytes:
    """What precedes a packet of ``size_bytes`` on a stream."""
    return _LENGTH.pack(size_bytes)
