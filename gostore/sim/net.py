"""The in-memory network: hosts, addresses, datagrams. Byte streams are in :mod:`gostore.sim.streams`.

Every node is a host with an address of its own (10.0.0.1, 10.0.0.2, ...). ``127.0.0.1`` and ``localhost`` mean the
host itself, ``0.0.0.0`` all its addresses. A datagram is delivered after the latency of its link into the receive
buffer of the socket, which is bounded: a node that is paused or overloaded loses datagrams, as a real one does. Loss,
duplication, reordering and cuts are those of the :class:`~gostore.sim.links.Link`; a cut takes packets that are under
way, too.
"""

from __future__ import annotations

import asyncio
import errno
import ipaddress
import os
import socket
from collections.abc import Callable, Iterable
from contextvars import copy_context
from dataclasses import dataclass, field
from heapq import heappush
from typing import TYPE_CHECKING, Any

from gostore.core.errors import BadRequest
from gostore.sim.handles import SimHandle
from gostore.sim.links import Link, Links
from gostore.sim.scheduler import Scheduler
from gostore.sim.sockets import SimSocket, SocketAddress
from gostore.sim.ties import Ties

if TYPE_CHECKING:
    from gostore.sim.latency import Draw
    from gostore.sim.loop import SimLoop

CLIENT = "client"
"""The host of clients."""

LOOPBACK = "127.0.0.1"
ANY = ("0.0.0.0", "", "::")  # noqa: S104  (nothing is bound for real)

# Largest datagram of UDP over IPv4.
DATAGRAM_BYTES_MAX = 65_507
# One frame of Ethernet. The network card needs about a microsecond for it, so that smaller datagrams of one moment
# may change places.
FRAME_BYTES = 1_500
# Bookkeeping of the kernel for each datagram in a receive buffer, so that many empty ones fill it as well.
DATAGRAM_OVERHEAD_BYTES = 512
# Ports for sockets that name none, as in RFC 6335, section 6.
EPHEMERAL_PORT_MIN, EPHEMERAL_PORT_MAX = 49_152, 65_535
_DATAGRAM = int(socket.SOCK_DGRAM)


@dataclass(frozen=True, slots=True)
class NetConfig:
    """Constants of the network; times in seconds, sizes in bytes. What faults change is in ``Link``."""

    link: Link = field(default_factory=Link)
    loopback_latency_s: float = 20e-6
    bandwidth_bytes_per_s: float = 1.25e9
    """Of each host's interface, outgoing: 10 Gbit/s."""
    receive_buffer_bytes: int = 212_992
    """Of a UDP socket: Linux's default."""
    window_bytes: int = 262_144
    """Of a TCP connection, each direction: bytes under way or not yet read by the receiver."""
    segment_bytes_max: int = 65_536
    split: float = 0.05
    """Chance that a segment arrives in two pieces: streams have no message boundaries, and this shows who thinks so."""
    retransmit_s: float = 0.2
    """First wait before lost bytes are sent again; doubles up to ``retransmit_s_max``."""
    retransmit_s_max: float = 2.0
    connect_retry_s: float = 1.0
    tcp_timeout_s: float = 20.0
    """Bytes unacknowledged for so long reset the connection, unless its socket has the option TCP_USER_TIMEOUT."""


class Host:
    """One machine's place in the network. It outlives its processes: a restarted node has the same address."""

    __slots__ = ("_next_port", "address", "down", "index", "name", "net", "nic_free_at", "rng", "sockets", "streams")

    def __init__(self, net: Network, name: str, index: int, address: str) -> None:
        self.net = net
        self.name = name
        self.index = index
        self.address = address
        self.down = False
        self.nic_free_at = 0.0
        self.rng = net.scheduler.rng(f"net:{name}")
        self.sockets: dict[tuple[int, str, int], Any] = {}  # (kind, address, port) -> endpoint or listener
        self.streams: dict[Any, None] = {}  # open connections, in order
        self._next_port = EPHEMERAL_PORT_MIN

    def local_addresses(self, wanted: str | None) -> tuple[str, ...]:
        """The addresses that binding to ``wanted`` claims. Raises ``OSError`` when it is not this host's."""
        if wanted is None or wanted in ANY:
            return (self.address, LOOPBACK)
        if wanted in ("localhost", "::1") or wanted.startswith("127."):
            return (LOOPBACK,)
        if wanted in (self.address, self.name):
            return (self.address,)
        raise OSError(
            errno.EADDRNOTAVAIL, f"{wanted} is not an address of {self.name}; it has {self.address} and {LOOPBACK}"
        )

    def bind(self, kind: int, wanted: str | None, port: int, endpoint: Any, *, shared: bool = False) -> SocketAddress:
        """Claim an address; port 0 takes a free one. Raises ``OSError`` (EADDRINUSE, EADDRNOTAVAIL)."""
        addresses = self.local_addresses(wanted)
        port = port or self.free_port(kind)
        taken = [a for a in addresses if (kind, a, port) in self.sockets]
        if taken and not shared:
            raise OSError(
                errno.EADDRINUSE, f"{taken[0]}:{port} on {self.name}: {os.strerror(errno.EADDRINUSE).lower()}"
            )
        for address in addresses:
            self.sockets[kind, address, port] = endpoint
        return (self.address if wanted is None or wanted in ANY else addresses[0], port)

    def free_port(self, kind: int) -> int:
        for _ in range(EPHEMERAL_PORT_MAX - EPHEMERAL_PORT_MIN + 1):
            port = self._next_port
            self._next_port = port + 1 if port < EPHEMERAL_PORT_MAX else EPHEMERAL_PORT_MIN
            if (kind, self.address, port) not in self.sockets and (kind, LOOPBACK, port) not in self.sockets:
                return port
        raise OSError(errno.EADDRINUSE, f"{self.name} has no free port left")

    def unbind(self, endpoint: Any) -> None:
        for key in [key for key, value in self.sockets.items() if value is endpoint]:
            del self.sockets[key]

    def departs_at(self, now: float, size: int) -> float:
        """When a packet handed to the interface now has left it."""
        start = self.nic_free_at if self.nic_free_at > now else now
        self.nic_free_at = start = start + size / self.net.config.bandwidth_bytes_per_s
        return start


class Network:
    """All hosts and what is between them; ``links`` holds the faults, ``drops`` counts lost datagrams by reason."""

    def __init__(self, scheduler: Scheduler, config: NetConfig | None = None) -> None:
        from gostore.sim.connect import Streams

        self.scheduler = scheduler
        self.config = config if config is not None else NetConfig()
        self.links = Links(self.config.link)
        self.hosts: dict[str, Host] = {}
        self.by_address: dict[str, Host] = {}
        self.in_order: list[Host] = []
        self.drops: dict[str, int] = {}
        self.on_drop: Callable[[str, int, int, bytes], None] | None = None
        """Told of every lost datagram: reason, index of the sender and of the target (0: none), data."""
        self.latency: Draw | None = None
        """What a study has given for messages between nodes. It has no effect on those of clients."""
        self.message_of: Callable[[bytes], Any] | None = None
        """The value of a packet, for :attr:`latency`; None for the store's packets."""
        self.ties: Ties | None = None
        """Decides between datagrams of the same moment, where the order of sending is not to."""
        self.streams = Streams(self)

    def shuffle_ties(self) -> None:
        """Datagrams that arrive at the same moment arrive in a random order from now on."""
        self.ties = Ties(self.scheduler, self._arrive)

    def add_host(self, name: str) -> Host:
        """A new machine with the next address. Raises ``ValueError`` for a name that is taken."""
        if name in self.hosts:
            raise ValueError(f"there is a host {name!r} already")
        index = len(self.hosts) + 1
        if index >= 1 << 16:
            raise ValueError("the network is full: it has 65,535 addresses")
        host = Host(self, name, index, f"10.0.{index >> 8}.{index & 255}")
        self.hosts[name] = self.by_address[host.address] = host
        self.in_order.append(host)
        return host

    # -- names

    def find(self, source: Host, address: str) -> Host | None:
        """The host behind an address as ``source`` sees it."""
        if address.startswith("127.") or address in ANY:
            return source
        return self.by_address.get(address)

    def name_of(self, address: str) -> str:
        host = self.by_address.get(address)
        return address if host is None else host.name

    def resolve(self, source: Host, name: str) -> str:
        """A literal address, ``localhost`` or the name of a node, as an address. Raises ``socket.gaierror``."""
        if name in ("localhost", "::1"):
            return LOOPBACK
        host = self.hosts.get(name)
        if host is not None:
            return host.address
        try:
            return str(ipaddress.IPv4Address(name))
        except ValueError:
            raise socket.gaierror(socket.EAI_NONAME, f"{name!r}: Name or service not known in this world") from None

    def getaddrinfo(
        self, source: Host, host: Any, port: Any, family: int = 0, kind: int = 0, proto: int = 0
    ) -> list[tuple[Any, ...]]:
        """As ``socket.getaddrinfo``, without a query to a server."""
        name = host.decode("ascii") if isinstance(host, bytes) else host
        if family not in (0, socket.AF_INET):
            raise socket.gaierror(socket.EAI_ADDRFAMILY, "only IPv4 is simulated")
        address = LOOPBACK if name is None else "0.0.0.0" if name in ANY else self.resolve(source, name)  # noqa: S104
        try:
            number = int(port or 0)
        except ValueError:
            raise socket.gaierror(socket.EAI_SERVICE, f"{port!r}: Servname not supported") from None
        kinds = ((socket.SOCK_STREAM, socket.IPPROTO_TCP), (socket.SOCK_DGRAM, socket.IPPROTO_UDP))
        return [
            (socket.AF_INET, socket.SocketKind(k), p, "", (address, number))
            for k, p in kinds
            if kind in (0, k) and proto in (0, p)
        ]

    # -- datagrams

    async def create_datagram_endpoint(
        self,
        loop: SimLoop,
        protocol_factory: Any,
        local_addr: Any,
        remote_addr: Any,
        *,
        sock: Any = None,
        **options: Any,
    ) -> tuple[DatagramTransport, Any]:
        """As asyncio's. ``sock`` is a ``SimSocket`` that was bound."""
        host = loop.host
        if sock is not None:
            local_addr, remote_addr = sock.name, sock.peer
        wanted, port = (None, 0) if local_addr is None else (local_addr[0], int(local_addr[1]))
        remote = None
        if remote_addr is not None:
            remote = (self.resolve(host, remote_addr[0]), int(remote_addr[1]))
        transport = DatagramTransport(loop, host, remote)
        transport.bind(wanted, port, shared=bool(options.get("reuse_port")))
        protocol = protocol_factory()
        transport.set_protocol(protocol)
        protocol.connection_made(transport)
        return transport, protocol

    def dropped(self, reason: str, source: int, target: int, data: bytes) -> None:
        self.drops[reason] = self.drops.get(reason, 0) + 1
        self.scheduler.trace.message(self.scheduler.now, b"d", source, target, data)
        if self.on_drop is not None:
            self.on_drop(reason, source, target, data)

    def send_to(self, host: Host, source: Host, name: SocketAddress, target: SocketAddress, data: bytes) -> None:
        """Send a datagram to ``target``, an address of ``host``. As with UDP, there is no report of success."""
        scheduler = self.scheduler
        if host is source:
            when = scheduler.now + self.config.loopback_latency_s
            scheduler.at(when, self._arrive, (source, host, None, (LOOPBACK, name[1]), target, data))
            return
        links = self.links
        link = links.special.get((source.name, host.name), links.default) if links.special else links.default
        if not link.plain or self.latency is not None:
            self._send_over(link, host, source, name, target, data)
        elif not scheduler.dead:
            # Most messages of a simulation come here. So this is Host.departs_at and Scheduler.at without their calls.
            now = scheduler.now
            departs = source.nic_free_at if source.nic_free_at > now else now
            source.nic_free_at = departs = departs + len(data) / self.config.bandwidth_bytes_per_s
            scheduler.seq = seq = scheduler.seq + 1
            arrives = departs + link.draw_s(source.rng)
            heappush(scheduler.heap, (arrives, seq, self._arrive, (source, host, link, name, target, data)))

    def _send_over(
        self, link: Link, host: Host, source: Host, name: SocketAddress, target: SocketAddress, data: bytes
    ) -> None:
        """Over a link that may lose, double or reorder datagrams, or with the latencies of a study."""
        scheduler, rng = self.scheduler, source.rng
        if link.cut or (link.loss and rng.random() < link.loss):
            self.dropped("cut" if link.cut else "loss", source.index, host.index, data)
            return
        departs = source.departs_at(scheduler.now, len(data))
        packet = (source, host, link, name, target, data)
        seconds = self._datagram_s(link, source, host, data)
        if (self.latency is None and link.sigma and not link.reorder) or self.ties is None or len(data) > FRAME_BYTES:
            scheduler.at(departs + seconds, self._arrive, packet)
        else:
            self.ties.add(departs + seconds, scheduler.now + seconds, packet)
        if link.duplicate and rng.random() < link.duplicate:
            scheduler.at(departs + self._datagram_s(link, source, host, data), self._arrive, packet)

    def waiting(self, port: int) -> list[tuple[Host, Host, bytes]]:
        """Datagrams to this port that are under way, in the order of their arrival."""
        packets = self.scheduler.waiting_for(self._arrive) + (self.ties.waiting() if self.ties is not None else [])
        return [(source, host, data) for source, host, _, _, target, data in packets if target[1] == port]

    def draw_s(self, link: Link, source: Host, target: Host, data: bytes = b"") -> float:
        """How long a packet takes on its way from one host to another."""
        if self.latency is None or CLIENT in (source.name, target.name):
            return link.draw_s(source.rng)
        try:
            latency_s = self.latency(source.rng, source.name, target.name, lambda: self._value_of(data))
        except Exception as error:  # the study's mistake, not the node's
            self.scheduler.fail(error)
            return 0.0
        return latency_s + link.draw_fault_s(source.rng)

    def _value_of(self, data: bytes) -> Any:
        if self.message_of is None:
            raise BadRequest("latency takes 'message', which is known only with protocol=...; leave it out")
        return self.message_of(data)

    def _datagram_s(self, link: Link, source: Host, target: Host, data: bytes) -> float:
        latency_s = self.draw_s(link, source, target, data)
        if link.reorder and source.rng.random() < link.reorder:
            latency_s += 10 * (link.latency_s if self.latency is None else latency_s) * source.rng.random()
        return latency_s

    def _arrive(self, packet: tuple[Host, Host, Link | None, SocketAddress, SocketAddress, bytes]) -> None:
        source, host, link, name, target, data = packet
        links, default, address = self.links, self.links.default, host.address
        if link is None:  # it was sent by this host
            if target[0] == address:
                name = (address, name[1])
            else:
                address = LOOPBACK
        elif host.down or (links.special.get((source.name, host.name), default) if links.special else default).cut:
            self.dropped("down" if host.down else "cut", source.index, host.index, data)
            return
        endpoint = host.sockets.get((_DATAGRAM, address, target[1]))
        if endpoint is None:
            self.dropped("no such port", source.index, host.index, data)
            return
        if endpoint.queued_bytes and not endpoint.has_room(data):
            self.dropped("buffer full", source.index, host.index, data)
            return
        trace = self.scheduler.trace
        if trace.is_read:
            trace.message(self.scheduler.now, b"D", source.index, host.index, data)
        else:
            trace.messages += 1
        endpoint.receive(data, name)

    # -- faults, by the names of nodes

    def cut(self, sources: Iterable[str], targets: Iterable[str]) -> None:
        """Lose everything from each of the sources to each of the targets: one way."""
        targets = list(targets)
        for source in sources:
            for target in targets:
                if source != target:
                    self.links.set(source, target, cut=True)

    def partition(self, *groups: Iterable[str]) -> None:
        """Cut every connection between different groups, both ways. Hosts that are in no group reach everybody."""
        sides = [list(group) for group in groups]
        for i, side in enumerate(sides):
            for other in sides[i + 1 :]:
                self.cut(side, other)
                self.cut(other, side)

    def heal(self) -> None:
        """Put every link back to the default."""
        self.links.clear()

    def reset(self, one: str, other: str) -> int:
        """Reset every connection between two nodes, seen by both; returns how many there were."""
        count = 0
        for stream in list(self.hosts[one].streams):
            peer = stream.outgoing.target
            if peer.host.name == other:
                count += 1
                error = ConnectionResetError(errno.ECONNRESET, os.strerror(errno.ECONNRESET))
                for end in (stream, peer):
                    self.scheduler.at(self.scheduler.now, end.broken, error)
        return count

    def process_died(self, host: Host) -> None:
        """A process was killed: the kernel closes its sockets."""
        host.sockets.clear()
        for stream in list(host.streams):
            stream.process_died()
        host.streams.clear()

    def power_cut(self, host: Host) -> None:
        """The machine lost power: its peers get no message and must detect the failure."""
        host.down = True
        host.sockets.clear()
        for stream in list(host.streams):
            stream.vanish()
        host.streams.clear()


class DatagramTransport(asyncio.DatagramTransport):
    """A UDP socket of a node."""

    def __init__(self, loop: SimLoop, host: Host, remote: SocketAddress | None) -> None:
        super().__init__()
        self._loop = loop
        self._host = host
        self._remote = remote
        self._protocol: Any = None
        self._context = copy_context()
        self._byte_s = loop.processor.byte_s
        self._closing = False
        self.queued_bytes = 0
        self._name: SocketAddress = ("", 0)

    def bind(self, wanted: str | None, port: int, *, shared: bool) -> None:
        self._name = self._host.bind(socket.SOCK_DGRAM, wanted, port, self, shared=shared)
        described = SimSocket.named(socket.SOCK_DGRAM, self._name, self._remote)
        self._extra = {"sockname": self._name, "peername": self._remote, "socket": described}

    def sendto(self, data: Any, addr: Any = None) -> None:
        """Send a datagram; one that is too large is reported to ``error_received``, as by asyncio."""
        if self._closing or self._loop.dead:
            return
        target = addr if addr is not None else self._remote
        if target is None:
            raise ValueError("sendto() needs an address: this endpoint is not connected to one")
        if not isinstance(data, bytes):  # an endpoint's packets are more than their bytes: see gostore.sim.packets
            data = bytes(data)
        size = len(data)
        if size > DATAGRAM_BYTES_MAX:
            error = OSError(errno.EMSGSIZE, os.strerror(errno.EMSGSIZE))
            self._loop.call_soon(self._protocol.error_received, error)
            return
        self._loop.debt_s += size * self._byte_s
        net = self._host.net
        host = net.by_address.get(target[0]) or net.find(self._host, target[0])
        if host is None:
            net.dropped("no such host", self._host.index, 0, data)
        else:
            net.send_to(host, self._host, self._name, target, data)

    def has_room(self, data: bytes) -> bool:
        """Whether the receive buffer takes another datagram; an empty one takes any."""
        size = self.queued_bytes + len(data) + DATAGRAM_OVERHEAD_BYTES
        return size <= self._host.net.config.receive_buffer_bytes

    def receive(self, data: bytes, source: SocketAddress) -> None:
        """A datagram has arrived."""
        if self._remote is not None and source != self._remote:
            return  # a connected socket only receives from its peer
        size = len(data)
        self.queued_bytes += size + DATAGRAM_OVERHEAD_BYTES
        self._loop.post(SimHandle((self._deliver, data, source, size), self._context))

    def _deliver(self, data: bytes, source: SocketAddress, size: int) -> None:
        self.queued_bytes -= size + DATAGRAM_OVERHEAD_BYTES
        if not self._closing:
            self._loop.debt_s += size * self._byte_s
            self._protocol.datagram_received(data, source)

    def set_protocol(self, protocol: Any) -> None:
        self._protocol = protocol

    def get_protocol(self) -> Any:
        return self._protocol

    def get_write_buffer_size(self) -> int:
        return 0

    def is_closing(self) -> bool:
        return self._closing

    def close(self) -> None:
        if not self._closing and not self._loop.dead:
            self._closing = True
            self._host.unbind(self)
            self._loop.call_soon(self._protocol.connection_lost, None)

    def abort(self) -> None:
        self.close()
