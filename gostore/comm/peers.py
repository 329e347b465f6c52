"""What an endpoint remembers of each peer, and the bounded table of peers."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Sized
from typing import Final

from gostore.comm.calls import Conversation, Session
from gostore.comm.packets import PACKET_HEADER_SIZE_BYTES, STREAM_BIT, ReplayWindow
from gostore.comm.transport import Stream
from gostore.comm.wire import TAG_SIZE_BYTES, Frame, Identity
from gostore.core.address import Address

# Casts that wait for the peer's hello; older ones, and more of them, are dropped. A single one may be larger.
CASTS_WAITING_MAX: Final = 1024
CASTS_WAITING_BYTES_MAX: Final = 1024 * 1024
CASTS_WAITING_S_MAX: Final = 1.0
# Links on which a peer has greeted without our name that are remembered; older ones are refused.
GREETING_LINKS_MAX: Final = 256

NOWHERE: Final = Address("", 0, 0)


class WaitingCasts:
    """Messages to a peer that must say hello first, in order."""

    __slots__ = ("_frames", "_size_bytes")

    def __init__(self) -> None:
        self._frames: deque[tuple[float, Frame]] = deque()
        self._size_bytes = 0

    def __len__(self) -> int:
        return len(self._frames)

    def add(self, frame: Frame, now_s: float) -> list[Frame]:
        """Returns those that must make room."""
        self._frames.append((now_s, frame))
        self._size_bytes += frame.size_bytes
        dropped = []
        while len(self) > CASTS_WAITING_MAX or (self._size_bytes > CASTS_WAITING_BYTES_MAX and len(self) > 1):
            dropped.append(self._pop())
        return dropped

    def expired(self, now_s: float) -> list[Frame]:
        """Takes out those that have waited for too long."""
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


class Peer:
    """One peer, by name. ``incarnation`` is the highest it was met in, 0 before.

    ``dialect``: the best in which it has sent anything in this incarnation, None before. ``link``: its number among all
    that the sender has sent to, 0 before; see :mod:`gostore.comm.packets` for both.
    """

    __slots__ = (
        "_datagrams",
        "_greeted",
        "_on_streams",
        "_windows",
        "address",
        "casts",
        "conversation",
        "dialect",
        "encoded",
        "founding",
        "incarnation",
        "link",
        "measured",
        "name",
        "outbox",
        "resolved",
        "room",
        "session",
        "stream",
        "stream_failed_s",
        "target",
    )

    def __init__(self, name: str, address: Address | None = None, counters: tuple[int, int] = (0, 0)) -> None:
        self.name = name
        self.encoded = name.encode()
        self.address = address
        self.resolved: Address | None = None  # what the resolver said last
        self.measured: Address | None = NOWHERE  # the address of which the next two speak
        self.room = 0  # for the frames of a datagram, in bytes
        self.target: tuple[str, int] | None = None  # of datagrams, if no name has to be looked up
        self.incarnation = 0
        self.founding = 0  # what its last hello said, see Outbox.founding
        self.dialect: int | None = None
        self.link = 0
        self.conversation = Conversation(name)
        self.session: Session | None = None
        self.outbox: list[Sized] = []  # frames of this turn of the loop, from Codec.enclose
        self.casts = WaitingCasts()
        self.stream: Stream | None = None
        self.stream_failed_s = float("-inf")
        self._datagrams, self._on_streams = counters
        self._windows = (ReplayWindow(), ReplayWindow())
        self._greeted: dict[tuple[int, int], int] = {}  # (link, whether by stream) -> the last counter

    def next_datagram(self) -> int:
        """The counter of the next datagram."""
        self._datagrams = counter = self._datagrams + 1
        return counter

    def next_on_stream(self) -> int:
        """The counter of the next packet on a stream."""
        self._on_streams += 1
        return self._on_streams | STREAM_BIT

    def overhead(self, sender: Identity) -> int:
        """What a packet from ``sender`` to this peer needs beside its frames, in bytes."""
        return PACKET_HEADER_SIZE_BYTES + len(self.encoded) + len(sender.encoded) + TAG_SIZE_BYTES

    @property
    def counters(self) -> tuple[int, int]:
        """The last ones used, for packets and on streams."""
        return self._datagrams, self._on_streams

    def accept(self, counter: int) -> bool:
        """Whether a packet with this counter is new."""
        if counter >= STREAM_BIT:
            return self._windows[1].accept(counter ^ STREAM_BIT)
        return self._windows[0].accept(counter)

    def accept_greeting(self, link: int, counter: int) -> bool:
        """Whether a packet without a receiver's name is new."""
        if not link:
            return True  # format 1 has none
        greeted, key = self._greeted, (link, counter & STREAM_BIT)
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
        """It lives in a later incarnation: its counters start again, and it must say hello."""
        self.incarnation = incarnation
        self.session = None
        self.dialect = None
        self._windows = (ReplayWindow(), ReplayWindow())
        self._greeted = {}

    @property
    def idle(self) -> bool:
        """Whether it can be forgotten: no call to it or from it is under way."""
        busy = self.conversation.calls or self.outbox or (self.session is not None and self.session.running)
        return not busy


class PeerTable:
    """At most ``peers_max`` peers; the idle one that was unheard longest makes room."""

    def __init__(self, peers_max: int) -> None:
        self._max = peers_max
        self.by_name: dict[str, Peer] = {}
        self._counters = (0, 0)
        self.evicted: list[Peer] = []
        """Peers that had to go since the driver last emptied this list."""

    def add(self, name: str, address: Address | None) -> Peer | None:
        """A new peer; None when the table is full of busy ones."""
        if len(self.by_name) >= self._max:
            idle = [peer for peer in self.by_name.values() if peer.idle]
            if not idle:
                return None
            oldest = min(idle, key=lambda peer: peer.conversation.heard_s)
            self.remove(oldest.name)
            self.evicted.append(oldest)
        peer = self.by_name[name] = Peer(name, address, self._counters)
        return peer

    def remove(self, name: str) -> Peer | None:
        peer = self.by_name.pop(name, None)
        if peer is not None:
            # Who comes back here must not start below what its replay window has seen.
            self._counters = (max(self._counters[0], peer.counters[0]), max(self._counters[1], peer.counters[1]))
        return peer

    def __iter__(self) -> Iterator[Peer]:
        return iter(tuple(self.by_name.values()))

    def __len__(self) -> int:
        return len(self.by_name)
