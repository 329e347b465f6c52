"""An RPC endpoint's receive path: decrypt packets, drop stale and replayed ones, inject faults, deliver messages."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final

from gostore.common.system.env import Env
from gostore.store.comm.asyncio_protocols import InboundConnection, Stream
from gostore.store.comm.link_faults import DELAYED_FRAMES_MAX, Links
from gostore.store.comm.packet_encryption import VERSION, Codec
from gostore.store.comm.peer_directory import Directory
from gostore.store.comm.peers import Peer
from gostore.store.comm.send_path import Outbox
from gostore.store.comm.stream_framing import Buffers
from gostore.store.comm.wire import (
    BACK,
    HELLO,
    ONLY,
    PACKET_OVERHEAD_BYTES_MAX,
    REFUSALS,
    Frame,
    Packet,
    ProtocolError,
)
from gostore.store.config import CommConfig

# The progress of a packet that takes longer than this to arrive is reported at this interval, in seconds.
PROGRESS_S: Final = 0.2


class Receiver:
    """Decrypts and filters incoming packets from the UDP socket and from TCP connections, and delivers their messages.

    ``deliver(peer, packet, frame, stream)`` is called for each frame (RPC message) that is new and addressed to this
    endpoint. Everything else is dropped and counted by reason.
    """

    def __init__(
        self,
        env: Env,
        config: CommConfig,
        codec: Codec,
        links: Links,
        directory: Directory,
        outbox: Outbox,
        deliver: Callable[[Peer, Packet, Frame, bool], None],
    ) -> None:
        self._env = env
        self._codec = codec
        self._links = links
        self._directory = directory
        self._outbox = outbox
        self._by_udp = outbox.counts.received_udp
        self._by_tcp = outbox.counts.received_tcp
        self._deliver = deliver
        self._size_max = config.message_size_bytes_max + PACKET_OVERHEAD_BYTES_MAX
        self._connections_max = min(config.peers_max, env.connections_max // 2)  # The REST server gets the other half.
        self._loop = asyncio.get_running_loop()
        self._inbound: dict[InboundConnection, None] = {}
        self._buffers = Buffers()
        self._delayed = 0
        self._last_serial = 0  # counts down, so that it never collides with the outbox's serials
        # Paused until `resume`, because datagrams may arrive before the endpoint can reply.
        self._paused = True
        self._closed = False
        self.on_progress: Callable[[str], None] = lambda sender: None
        self._warned = False  # whether a packet with another format version has been logged

    def pause(self) -> None:
        if not self._paused:
            self._paused = True
            for inbound in self._inbound:
                inbound.pause()

    def resume(self) -> None:
        if self._paused:
            self._paused = False
            for inbound in tuple(self._inbound):
                inbound.resume()

    def close(self) -> None:
        self._closed = True
        for inbound in tuple(self._inbound):
            inbound.abort()

    def make_inbound(self) -> InboundConnection:
        """Create the asyncio protocol object for a connection that is about to be accepted."""

        def arriving() -> None:
            now_s = self._loop.time()
            if inbound.report_due_s is None:
                inbound.report_due_s = now_s + PROGRESS_S
            elif now_s >= inbound.report_due_s:
                inbound.report_due_s = now_s + PROGRESS_S
                self.on_progress(inbound.sender)

        inbound = InboundConnection(
            self.on_packet,
            self._on_accepted,
            self._forget,
            lambda reason, size: self._outbox.drop("", reason, size),
            self._size_max,
            self._buffers,
            arriving=arriving,
        )
        return inbound

    def make_reader(self, peer: Peer, lost: Callable[[], None]) -> InboundConnection:
        """Create the protocol object that reads replies on a connection that this endpoint opened to ``peer``."""

        def arriving() -> None:
            peer.conversation.arriving_s = self._loop.time()

        return InboundConnection(
            self.on_packet,
            lambda _: not self._closed,
            lambda _: lost(),
            lambda reason, size: self._outbox.drop("", reason, size),
            self._size_max,
            self._buffers,
            proven=True,
            arriving=arriving,
        )

    def _forget(self, inbound: InboundConnection) -> None:
        self._inbound.pop(inbound, None)

    def _on_accepted(self, inbound: InboundConnection) -> bool:
        if self._closed:
            return False
        if len(self._inbound) >= self._connections_max:
            # Close an unauthenticated connection, or else the one that has been silent longest. Its peer reconnects
            # when it has something to send.
            victim = next((other for other in self._inbound if not other.proven), next(iter(self._inbound)))
            self._outbox.drop("", "connections", 0)
            self._forget(victim)
            victim.abort()
        self._inbound[inbound] = None
        if self._paused:
            inbound.pause()
        return True

    def on_packet(self, data: bytes | memoryview, host: str, inbound: InboundConnection | None, port: int = 0) -> bool:
        """Process one packet from ``host`` (and the UDP ``port``). Return False if it was dropped."""
        size = len(data)
        if self._closed:
            return False
        if self._paused and inbound is None:
            self._outbox.drop("", "paused", size)
            return False
        try:
            packet = self._codec.open(data)
        except ProtocolError as error:
            self._unreadable(error.reason, data, host, inbound)
            return False
        sender = packet.sender
        directory = self._directory
        peer = directory.others.get(sender.name)
        if peer is not None and peer.incarnation == sender.incarnation and packet.receiver == directory.me.encoded:
            reason = "" if peer.accept(packet.counter) else "replayed"
        else:
            peer = directory.meet(sender)
            reason = self._objection(peer, packet)
        if reason or peer is None:
            self._outbox.drop(sender.name, reason, size)
            return False
        directory.heard(peer, packet, host, port, self._loop.time())
        (self._by_udp if inbound is None else self._by_tcp).add(size, len(packet.frames))
        if inbound is not None and inbound in self._inbound:  # keep the connections in least-recently-used order
            self._inbound[inbound] = self._inbound.pop(inbound)
            inbound.sender = sender.name
            inbound.report_due_s = None
        faulty = sender.name in self._links.incoming
        for frame in packet.frames:
            if inbound is not None and frame.flags & BACK and frame.kind == HELLO:
                self._answer_on(inbound, peer, only=bool(frame.flags & ONLY))
            elif faulty:
                self._damage(peer, packet, frame, inbound)
            else:
                self._deliver(peer, packet, frame, inbound is not None)
        return True

    def _unreadable(self, reason: str, data: bytes | memoryview, host: str, inbound: InboundConnection | None) -> None:
        self._outbox.drop("", reason, len(data))
        if reason == "version" and not self._warned:
            self._warned = True
            self._env.log.warning(
                "a packet from %s has wire format %d, and this release speaks %d: it is dropped, as all such will "
                "be; run the same release on all nodes and clients",
                host, data[0], VERSION,
            )  # fmt: skip
        if inbound is not None and reason in REFUSALS:
            inbound.refuse(reason)

    def _answer_on(self, inbound: InboundConnection, peer: Peer, *, only: bool) -> None:
        """Send to ``peer`` over the TCP connection that it opened, as it requested in its session handshake."""

        def closed(stream: Stream) -> None:
            if peer.stream is stream:
                peer.stream = None
                peer.stream_failed_s = self._loop.time()

        self._last_serial -= 1
        previous = peer.stream
        stream = peer.stream = Stream(self._last_serial, [], closed, self._outbox.pacer, self._outbox.counts.sent_tcp)
        stream.only = only
        inbound.answer_here(stream)
        if previous is not None:
            # The previous stream may still be trying to connect and never succeed, so take over its queue.
            stream.take_over(previous.take_queue())
            previous.abort()

    def _objection(self, peer: Peer | None, packet: Packet) -> str:
        """Return the reason for dropping a received packet, such as "replayed", or "" if it is accepted."""
        me = self._directory.me
        if peer is not None and peer is not me and packet.receiver == me.encoded:
            return "" if peer.accept(packet.counter) else "replayed"
        if peer is me:
            self._env.log.warning("another endpoint calls itself %r too; its packets are dropped", me.name)
            return "namesake"
        if not packet.receiver:
            # A sender that does not know our name yet may only send hellos.
            if not all(frame.kind == HELLO for frame in packet.frames):
                return "misdirected"
            if peer is None:
                return "stale"
            return "" if peer.accept_greeting(packet.link, packet.counter) else "replayed"
        return "misdirected" if packet.receiver != me.encoded else "stale"

    def _damage(self, peer: Peer, packet: Packet, frame: Frame, inbound: InboundConnection | None) -> None:
        delays = self._links.incoming[peer.name].plan(self._env.rng) if peer.name in self._links.incoming else [0.0]
        if not delays:
            self._outbox.drop(peer.name, "fault", frame.size_bytes)
            if inbound is not None:
                inbound.abort()
        for delay_s in delays:
            if delay_s <= 0.0:
                self._deliver(peer, packet, frame, inbound is not None)
            elif self._delayed >= DELAYED_FRAMES_MAX:
                self._outbox.drop(peer.name, "overflow", frame.size_bytes)
            else:
                self._delayed += 1
                self._loop.call_later(delay_s, self._release, peer, packet, frame, inbound is not None)

    def _release(self, peer: Peer, packet: Packet, frame: Frame, stream: bool) -> None:
        self._delayed -= 1
        if self._closed or self._paused or peer.is_forgotten or packet.sender.incarnation != peer.incarnation:
            self._outbox.drop(peer.name, "stale", frame.size_bytes)
        else:
            self._deliver(peer, packet, frame, stream)
