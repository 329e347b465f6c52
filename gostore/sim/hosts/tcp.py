"""The kernel's side of a host's TCP sockets, with the behaviour of Linux.

Retransmission, flow control and the handshake are those of every simulated node
(:mod:`gostore.sim.machines.tcp_streams`). A socket accepts only the bytes that fit into the window, so the rest stays
in the process and dies with it.
"""

from __future__ import annotations

import errno
import os
import socket
from collections import deque
from typing import TYPE_CHECKING, Any, Final, cast

from gostore.sim.machines.sockets import SocketAddress
from gostore.sim.machines.tcp_connect import ConnectAttempt
from gostore.sim.machines.tcp_flow import Flow, Segment

if TYPE_CHECKING:
    from gostore.sim.hosts.sockets import Endpoint

_KEEPALIVE_DEFAULTS: Final = {
    getattr(socket, "TCP_KEEPIDLE", getattr(socket, "TCP_KEEPALIVE", -1)): 7200,
    getattr(socket, "TCP_KEEPINTVL", -2): 75,
    getattr(socket, "TCP_KEEPCNT", -3): 9,
}

_TLS_HELLO: Final = (b"\x16\x03\x01", b"\x16\x03\x03")
_TLS_FLIGHTS: Final = 2
_TLS_FLIGHT_BYTES: Final = 1024
"""OpenSSL's randomness is not seeded. The network therefore carries placeholders for encrypted bytes, and each side's
handshake messages count with this size, because the length of a signature varies."""


def os_error(number: int) -> OSError:
    return OSError(number, os.strerror(number))


class _KernelFlow(Flow):
    __slots__ = ()
    dead: bool

    def reset(self) -> None:
        # The segments that are in flight still arrive before the reset.
        was_dead = self.dead
        super().reset()
        self.dead = was_dead

    def _depart(self, segment: Segment) -> bool:
        self.dead |= self.source.host.down  # a closed socket retransmits only while its machine has power
        return not self.dead and super()._depart(segment)


class TcpEnd:
    """One end of an established connection. The network calls it as it calls a ``SimStream``."""

    outgoing: Flow
    incoming: Flow
    peer: TcpEnd

    def __init__(self, endpoint: Endpoint) -> None:
        self.endpoint = endpoint
        self.host = endpoint.process.host
        self.gone = False
        self.consumed_bytes = 0
        self.is_broken = False
        self.has_received_fin = False
        self.has_sent_fin = False
        self._in_flight: deque[bytes] = deque()
        self._received: deque[tuple[bytes, bytes]] = deque()
        """The unread bytes, each piece with the packet that reading it completes. An empty piece ends a read."""
        self._tls_writes = 0
        self._heard_at = self.host.net.scheduler.now
        self._keepalive_timer = 0
        self.host.streams[self] = None

    @staticmethod
    def pair(one: Endpoint, other: Endpoint) -> tuple[TcpEnd, TcpEnd]:
        ends = TcpEnd(one), TcpEnd(other)
        for end, peer in (ends, ends[::-1]):
            end.peer = peer
            end.outgoing = peer.incoming = _KernelFlow(end.host.net, cast(Any, end), cast(Any, peer))
            end.restart_keepalive()
        return ends

    def get_extra_info(self, name: str) -> Endpoint:
        """Return the holder of the socket options, which is all that a flow asks for."""
        return self.endpoint

    # system calls

    @property
    def is_readable(self) -> bool:
        return bool(self._received) or self.has_received_fin or self.is_broken

    @property
    def is_writable(self) -> bool:
        return self.outgoing.room() > 0 or self.is_broken or self.has_sent_fin

    def send(self, data: memoryview) -> int:
        self.endpoint.raise_pending_error()
        if self.is_broken or self.has_sent_fin:
            raise os_error(errno.EPIPE)
        size = min(len(data), self.outgoing.room())
        step = self.host.net.config.segment_bytes_max
        if self._tls_writes or bytes(data[:3]) in _TLS_HELLO:
            self._tls_writes += 1
        for start in range(0, size, step):
            packet = payload = bytes(data[start : min(start + step, size)])
            if self._tls_writes:
                length = _TLS_FLIGHT_BYTES if self._tls_writes <= _TLS_FLIGHTS else len(payload)
                packet = b"TLS".ljust(length)[:length]
            self._in_flight.append(payload)
            self.outgoing.send(self.endpoint.sent(self.peer.host.name, packet))
        if self.outgoing.room() <= 0:
            self.outgoing.wait_for_room()
        return size

    def receive(self, size: int, *, peek: bool) -> bytes:
        if not self._received and not self.has_received_fin:
            self.endpoint.raise_pending_error()
        if peek:
            return b"".join(piece for piece, _ in self._received)[:size]
        pieces: list[bytes] = []
        while self._received and size:
            piece, packet = self._received.popleft()
            if not piece and pieces:
                break
            if len(piece) > size:
                self._received.appendleft((piece[size:], packet))
                piece = piece[:size]
            elif packet:
                self.consumed_bytes += len(packet)
                self.endpoint.received(packet)
            pieces.append(piece)
            size -= len(piece)
        if pieces and not self.is_broken:
            self.incoming.read()
        return b"".join(pieces)

    def send_fin(self) -> None:
        if not self.has_sent_fin:
            self.has_sent_fin = True
            self.outgoing.send(b"", fin=True)

    def close(self, *, reset: bool = False) -> None:
        if not self.gone and not self.is_broken:
            if reset or self._received:
                self.outgoing.reset()
            else:
                self.send_fin()
        self.gone = True
        self.host.streams.pop(self, None)

    # called by the network

    process_died = close

    def vanish(self) -> None:
        self.gone = self.outgoing.dead = True

    def arrived(self, packet: bytes, fin: bool) -> None:
        self._heard_at = self.host.net.scheduler.now
        self.has_received_fin |= fin
        if packet:
            payload = self.peer._in_flight.popleft()
            rng = self.host.rng
            if not self.peer._tls_writes and len(payload) > 1 and rng.random() < self.host.net.config.split:
                cut = rng.randrange(1, len(payload))
                self._received += [(payload[:cut], b""), (b"", b"")]
                payload = payload[cut:]
            self._received.append((payload, packet))
        self.endpoint.changed()

    def window_opened(self, _: None) -> None:
        self.endpoint.changed()

    def broken(self, error: OSError) -> None:
        if self.is_broken:
            return
        # After a timeout the peer knows nothing, and its next segment is answered by a reset.
        self.is_broken = self.gone = self.outgoing.dead = True
        is_reset = error.errno == errno.ECONNRESET
        self.incoming.dead |= is_reset
        if is_reset and self.has_received_fin:
            self.endpoint.fail(errno.EPIPE)
        else:
            self.endpoint.fail(error.errno or errno.EIO)

    # keepalive (RFC 1122, section 4.2.3.6)

    def restart_keepalive(self) -> None:
        self._keepalive_timer += 1
        if self.endpoint.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE):
            self.host.net.scheduler.after(0.0, self._keep_alive, (self._keepalive_timer, 0))

    def _keep_alive(self, state: tuple[int, int]) -> None:
        timer, unanswered = state
        if timer != self._keepalive_timer or self.gone:
            return
        scheduler = self.host.net.scheduler
        option = self.endpoint.getsockopt
        idle_s, interval_s, probes = (
            option(socket.IPPROTO_TCP, name) or default for name, default in _KEEPALIVE_DEFAULTS.items()
        )
        if scheduler.now < self._heard_at + idle_s:
            scheduler.at(self._heard_at + idle_s, self._keep_alive, (timer, 0))
        elif unanswered >= probes:
            self.broken(os_error(errno.ETIMEDOUT))
        elif not (self.outgoing._passes() and self.incoming._passes()):
            scheduler.after(interval_s, self._keep_alive, (timer, unanswered + 1))
        elif self.peer.gone:
            self.broken(os_error(errno.ECONNRESET))
        else:
            scheduler.after(idle_s, self._keep_alive, (timer, 0))


class SocketAttempt(ConnectAttempt):
    """The handshake of a socket that is connecting."""

    def __init__(self, endpoint: Endpoint, target: SocketAddress) -> None:
        super().__init__(endpoint.process, endpoint.name, target)
        self._endpoint = endpoint

    def accepted(self, server: Endpoint, reply_s: float) -> None:
        accepted = server.new_connection(self.target, self.near)
        near, accepted.tcp = TcpEnd.pair(self._endpoint, accepted)
        self.loop.scheduler.after(reply_s, self._established, near)
        server.changed()

    def _established(self, end: TcpEnd) -> None:
        if self.given_up:
            end.close(reset=True)
        else:
            self._endpoint.attempt = None
            self._endpoint.tcp = end
            self._endpoint.peer = self.target
            self._endpoint.changed()

    def failed(self, error: OSError) -> None:
        self._endpoint.attempt = None
        self._endpoint.fail(error.errno or errno.EIO)
