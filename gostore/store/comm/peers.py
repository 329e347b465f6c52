"""An RPC endpoint's state for each peer."""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Sized
from dataclasses import dataclass, field
from typing import Final

from gostore.common.address import Address
from gostore.store.comm.asyncio_protocols import Stream
from gostore.store.comm.calls import CalleeState, Session
from gostore.store.comm.packet_encryption import PACKET_HEADER_SIZE_BYTES, STREAM_BIT, ReplayWindow
from gostore.store.comm.wire import TAG_SIZE_BYTES, Frame, Identity

# Limits on the number, total size and age of casts that await a peer's reply to a hello. Above a limit, the oldest are
# dropped. A single cast may exceed the size limit.
CASTS_WAITING_MAX: Final = 1024
CASTS_WAITING_BYTES_MAX: Final = 1024 * 1024
CASTS_WAITING_S_MAX: Final = 1.0
# For replay protection, remember this many links on which a peer sent a hello without our name. Older ones are
# rejected.
GREETING_LINKS_MAX: Final = 256

NOWHERE: Final = Address("", 0, 0)


class WaitingCasts:
    """A bounded FIFO queue of one-way messages (casts) that wait for the session handshake with a peer to complete."""

    __slots__ = ("_frames", "_size_bytes")

    def __init__(self) -> None:
        self._frames: deque[tuple[float, Frame]] = deque()
        self._size_bytes = 0

    def __len__(self) -> int:
        return len(self._frames)

    def add(self, frame: Frame, now_s: float) -> list[Frame]:
        """Queue a one-way message, and return the older ones that were dropped to make room."""
        self._frames.append((now_s, frame))
        self._size_bytes += frame.size_bytes
        dropped = []
        while len(self) > CASTS_WAITING_MAX or (self._size_bytes > CASTS_WAITING_BYTES_MAX and len(self) > 1):
            dropped.append(self._pop())
        return dropped

    def expired(self, now_s: float) -> list[Frame]:
        """Remove and return the one-way messages whose wait for a handshake exceeds ``CASTS_WAITING_S_MAX``."""
        late = []
        while self._frames and now_s - self._frames[0][0] > CASTS_WAITING_S_MAX:
            late.append(self._pop())
        return late

    def take(self) -> list[Frame]:
        return [self._pop() for _ in range(len(self))]

    def _pop(self) -> Frame:
        _, frame = self._frames.popleft()
        self._size_bytes -= frame.size_bytes
        return frame


@dataclass(slots=True, eq=False, repr=False)
class Peer:
    """An RPC endpoint's state for one peer: address, sessions, TCP connection, packet counters and replay windows.

    ``incarnation`` is the highest one seen, or 0. ``dialect`` is the newest secret that the peer has used in this
    incarnation, or None. ``link`` is the number assigned to the peer with its first packet, or 0.
    :mod:`gostore.store.comm.packet_encryption` explains both.
    """

    name: str
    address: Address | None = None
    datagrams: int = 0  # the number of the last UDP packet that was sent to it
    on_streams: int = 0  # the same for TCP
    encoded: bytes = field(init=False)
    conversation: CalleeState = field(init=False)
    resolved: Address | None = None  # the address that the resolver returned last
    measured: Address | None = NOWHERE  # the address for which `room` and `target` were computed
    room: int = 0  # bytes available for frames in one datagram
    target: tuple[str, int] | None = None  # UDP destination, if the host is an IP address
    incarnation: int = 0
    has_stopped: bool = False  # whether this incarnation has announced its graceful stop
    # Whether the directory has dropped this record. Nothing is then sent or delivered through it, because a new record
    # of the same name continues its packet counters.
    is_forgotten: bool = False
    founding: int = 0  # the founding id in its last hello; see Outbox.founding
    dialect: int | None = None
    link: int = 0
    session: Session | None = None
    outbox: list[Sized] = field(default_factory=list)  # frames batched in this event loop iteration, from Codec.enclose
    casts: WaitingCasts = field(default_factory=WaitingCasts)
    stream: Stream | None = None
    stream_failed_s: float = -math.inf
    _windows: tuple[ReplayWindow, ReplayWindow] = field(default_factory=lambda: (ReplayWindow(), ReplayWindow()))
    _greeted: dict[tuple[int, int], int] = field(default_factory=dict)  # (link, stream bit) -> the last counter

    def __post_init__(self) -> None:
        self.encoded = self.name.encode()
        self.conversation = CalleeState(self.name)

    def next_datagram(self) -> int:
        """Increment and return the counter that numbers the UDP packets sent to this peer."""
        self.datagrams = counter = self.datagrams + 1
        return counter

    def next_on_stream(self) -> int:
        """Increment and return the packet counter for TCP, with the bit set that distinguishes it from UDP counters."""
        self.on_streams += 1
        return self.on_streams | STREAM_BIT

    def overhead(self, sender: Identity) -> int:
        """Return the bytes that a packet from ``sender`` to this peer needs in addition to its RPC messages."""
        return PACKET_HEADER_SIZE_BYTES + len(self.encoded) + len(sender.encoded) + TAG_SIZE_BYTES

    def accept(self, counter: int) -> bool:
        """Record a received packet's number in the anti-replay window.

        Return False if the packet is a replay or too old.
        """
        if counter >= STREAM_BIT:
            return self._windows[1].accept(counter ^ STREAM_BIT)
        return self._windows[0].accept(counter)

    def accept_greeting(self, link: int, counter: int) -> bool:
        """Check a handshake packet from a sender that knows only this endpoint's address for replay, and record it.

        The sender uses a new ``link`` number for each such handshake. Return False if the packet is a replay, or if its
        link number is too old to be remembered.
        """
        if not link:
            return True  # wire format 1 has no link numbers
        greeted = self._greeted
        key = (link, counter & STREAM_BIT)
        if counter <= greeted.get(key, -1):
            return False
        if key not in greeted and len(greeted) >= GREETING_LINKS_MAX:
            oldest = min(greeted)
            if key < oldest:
                return False
            del greeted[oldest]
        greeted[key] = counter
        return True

    def reborn(self, incarnation: int) -> None:
        """Reset a peer's duplicate-detection state and anti-replay windows, because the peer has restarted."""
        self.incarnation = incarnation
        self.has_stopped = False
        self.session = None
        self.dialect = None
        self._windows = (ReplayWindow(), ReplayWindow())
        self._greeted = {}

    @property
    def idle(self) -> bool:
        """Whether the peer can be evicted: no call to or from it is in flight."""
        busy = self.conversation.calls or self.outbox or (self.session is not None and self.session.running)
        return not busy
