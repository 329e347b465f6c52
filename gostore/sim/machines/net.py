"""The simulated network: hosts, addresses and UDP datagrams. TCP streams are in ``sim/machines/tcp_streams.py``.

Every node is a host with its own address (10.0.0.1, 10.0.0.2, ...). ``127.0.0.1`` and ``localhost`` mean the host
itself, and ``0.0.0.0`` means all its addresses. After the latency of its link, a datagram is put into the socket's
receive buffer. The buffer is bounded, so a paused or overloaded node loses datagrams, as a real one does. The
:class:`~gostore.sim.machines.links.Link` determines loss, duplication, reordering and partitions. Cutting a link also
drops the packets in flight on it.

:meth:`Network.transit` computes when a packet arrives, for datagrams, reliable channels and TCP alike.
"""

from __future__ import annotations

import asyncio
import errno
import ipaddress
import os
import socket
from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from contextvars import copy_context
from dataclasses import dataclass, field
from heapq import heappush
from random import Random
from typing import TYPE_CHECKING, Any, cast

from gostore.clusters.network.placement import NodePlacement, checked_bandwidth
from gostore.common.errors import BadRequest, ConfigError
from gostore.sim.machines.duration_log import DurationLog
from gostore.sim.machines.handles import SimHandle
from gostore.sim.machines.links import Link, Links
from gostore.sim.machines.scheduler import Scheduler
from gostore.sim.machines.sockets import SimSocket, SocketAddress
from gostore.sim.machines.tie_breaking import TieBreaker
from gostore.sim.machines.unused_generator import UnusedGenerator

if TYPE_CHECKING:
    from gostore.common.durations import Draw
    from gostore.sim.machines.loop import SimLoop

CLIENT = "client"
"""The name of the simulated host on which clients run."""
OUTSIDE_CLIENT = "the caller"
"""Its name if a node or a role is called ``client``."""

LOOPBACK = "127.0.0.1"
ANY = ("0.0.0.0", "", "::")  # noqa: S104  (no real socket is bound)

# The largest payload of a UDP datagram over IPv4.
DATAGRAM_BYTES_MAX = 65_507
# The size of one Ethernet frame. The network card sends it in about a microsecond, so datagrams up to this size count
# as simultaneous if they are due together, and may be reordered (see gostore.sim.machines.tie_breaking).
FRAME_BYTES = 1_500
# The kernel's overhead per datagram in a receive buffer. Because of it, empty datagrams also fill the buffer.
DATAGRAM_OVERHEAD_BYTES = 512
# The range of ports for sockets that do not choose one (RFC 6335, section 6).
EPHEMERAL_PORT_MIN = 49_152
EPHEMERAL_PORT_MAX = 65_535
# The default bandwidth of a network interface in bytes per second, 10 Gbit/s.
DEFAULT_BANDWIDTH = 1.25e9
# The number of addresses in 10.0.0.0/8.
HOSTS_MAX = (1 << 24) - 1
_DATAGRAM = int(socket.SOCK_DGRAM)


@dataclass(frozen=True, slots=True)
class NetConfig:
    """The fixed parameters of a simulated network, with times in seconds and sizes in bytes.

    The parameters that faults change are in :class:`~gostore.sim.machines.links.Link`.
    """

    link: Link = field(default_factory=Link)
    loopback_latency_s: float = 20e-6
    bandwidth_bytes_per_s: float = DEFAULT_BANDWIDTH
    """The outgoing bandwidth of each host's network interface. The default is 10 Gbit/s."""
    receive_buffer_bytes: int = 212_992
    """The size of a UDP socket's receive buffer. The default is that of Linux."""
    window_bytes: int = 262_144
    """The TCP window per direction: the most bytes that may be in flight or not yet read by the receiver."""
    segment_bytes_max: int = 65_536
    split: float = 0.05
    """The probability that a TCP segment is read in two parts. This exposes code that assumes message boundaries."""
    retransmit_s: float = 0.2
    """The initial retransmission timeout. It doubles with each retry, up to ``retransmit_s_max``."""
    retransmit_s_max: float = 2.0
    connect_retry_s: float = 1.0
    tcp_timeout_s: float = 20.0
    """A connection fails if data stays unacknowledged for this long. The option TCP_USER_TIMEOUT overrides it."""

    def __post_init__(self) -> None:
        if isinstance(self.bandwidth_bytes_per_s, Mapping):
            raise ConfigError("bandwidth_bytes_per_s is one number; for several, use gs.simulate(..., bandwidth={...})")
        checked_bandwidth(self.bandwidth_bytes_per_s, "bandwidth_bytes_per_s")


class Host:
    """One machine in the simulated network, with its address and sockets. A restarted node keeps its host."""

    __slots__ = (
        "_next_port", "address", "bandwidth", "direct", "down", "index", "name", "net", "nic_free_at",
        "rng", "sockets", "streams",
    )  # fmt: skip

    def __init__(self, net: Network, name: str, index: int, address: str) -> None:
        self.net = net
        self.name = name
        self.index = index
        self.address = address
        self.down = False
        self.direct: Any = None
        """The driver of the protocol node that runs here, if ``sim/protocol/direct_driver.py`` can deliver to it."""
        self.bandwidth = net.placement.bandwidths.get(name, net.config.bandwidth_bytes_per_s)
        self.nic_free_at = 0.0
        """The time at which the network interface has transmitted all packets that are queued."""
        self.rng = cast(Random, UnusedGenerator(self)) if net.defers_generators else self.new_rng()
        self.sockets: dict[tuple[int, str, int], Any] = {}  # (kind, address, port) -> endpoint or listener
        self.streams: dict[Any, None] = {}  # open connections, used as an ordered set
        self._next_port = EPHEMERAL_PORT_MIN

    def new_rng(self) -> Random:
        """Return the generator for this host's latencies and losses, at the beginning of its stream."""
        return self.net.scheduler.rng(f"net:{self.name}")

    def local_addresses(self, wanted: str | None) -> tuple[str, ...]:
        """Return the addresses that binding to ``wanted`` claims. Raises ``OSError`` if it is not a local address."""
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
        """Bind ``endpoint`` to an address and return that address. Port 0 selects a free port.

        Raises ``OSError`` (EADDRINUSE or EADDRNOTAVAIL).

        ``kind`` is the socket type, and ``wanted`` is as for :meth:`local_addresses`. With ``shared``, ``endpoint`` may
        take over a port that is in use.
        """
        addresses = self.local_addresses(wanted)
        port = port or self.free_port(kind)
        taken = [address for address in addresses if (kind, address, port) in self.sockets]
        if taken and not shared:
            raise OSError(
                errno.EADDRINUSE, f"{taken[0]}:{port} on {self.name}: {os.strerror(errno.EADDRINUSE).lower()}"
            )
        for address in addresses:
            self.sockets[kind, address, port] = endpoint
        if wanted is None or wanted in ANY:
            return self.address, port
        return addresses[0], port

    def free_port(self, kind: int) -> int:
        """Return the next ephemeral port that no socket of this ``kind`` uses. Raises ``OSError`` if there is none."""
        for _ in range(EPHEMERAL_PORT_MAX - EPHEMERAL_PORT_MIN + 1):
            port = self._next_port
            self._next_port = port + 1 if port < EPHEMERAL_PORT_MAX else EPHEMERAL_PORT_MIN
            if (kind, self.address, port) not in self.sockets and (kind, LOOPBACK, port) not in self.sockets:
                return port
        raise OSError(errno.EADDRINUSE, f"{self.name} has no free port left")

    def unbind(self, endpoint: Any) -> None:
        """Release all addresses to which ``endpoint`` is bound."""
        keys = [key for key, bound in self.sockets.items() if bound is endpoint]
        for key in keys:
            del self.sockets[key]


class Network:
    """The simulated network, which holds all hosts and delivers datagrams between them.

    ``links`` holds the latencies and the injected faults. ``drops`` counts lost datagrams by reason.
    """

    def __init__(self, scheduler: Scheduler, config: NetConfig | None = None) -> None:
        from gostore.sim.machines.tcp_connect import TcpConnector

        self.scheduler = scheduler
        self.config = config if config is not None else NetConfig()
        self.links = Links(self.config.link)
        self.placement = NodePlacement()
        self.durations = DurationLog()
        self._link_free_at: dict[tuple[Host, Host], float] = {}
        """The time at which each link that has a bandwidth of its own has transmitted its queue."""
        self.hosts: dict[str, Host] = {}
        self.by_address: dict[str, Host] = {}
        self.in_order: list[Host] = []
        """The hosts in the order of their indexes, which count from 1."""
        self.drops: dict[str, int] = {}
        self.discarded: Counter[str] = Counter()
        """The messages that were lost together with a process, by reason. Unlike ``drops``, they are not traced."""
        self.duplicated = 0
        """The number of extra copies of datagrams."""
        self.on_drop: Callable[[str, int, int, bytes], None] | None = None
        """Called for every lost datagram with the reason, the sender's index, the target's (0: none) and the data."""
        self.client = CLIENT
        """The name of the host that runs the user's calls."""
        self.latency: Draw | None = None
        """The user-defined latency model for messages between nodes, if any. It does not apply to clients."""
        self.message_of: Callable[[bytes], Any] | None = None
        """Decodes a packet to its message value for :attr:`latency`. It is None in a cluster that runs the store."""
        self.ties: TieBreaker | None = None
        """Randomizes the order of datagrams that are due at the same time. If None, they arrive in sending order."""
        self.defers_generators = False
        """Whether a host's generator is seeded only on first use. Synchronous rounds seldom use it."""
        self.streams = TcpConnector(self)

    def shuffle_ties(self) -> None:
        """Deliver datagrams that are due at the same time in a seeded random order from now on."""
        self.ties = TieBreaker(self.scheduler, self._arrive)

    def add_host(self, name: str) -> Host:
        """Add a host with the next free address and return it. Raises ``ValueError`` if the name is taken."""
        if name in self.hosts:
            raise ValueError(f"there is a host {name!r} already")
        index = len(self.hosts) + 1
        if index > HOSTS_MAX:
            raise ValueError(f"the network is full: it has {HOSTS_MAX:,} addresses")
        if name != self.client:
            self.placement.place(name)
        address = f"10.{index >> 16}.{index >> 8 & 255}.{index & 255}"  # the three bytes of the index
        host = Host(self, name, index, address)
        self.hosts[name] = self.by_address[host.address] = host
        self.in_order.append(host)
        return host

    # -- name resolution

    def find(self, source: Host, address: str) -> Host | None:
        """Return the host that ``source`` reaches at ``address``, or None. A loopback address is ``source`` itself."""
        if address.startswith("127.") or address in ANY:
            return source
        return self.by_address.get(address)

    def name_of(self, address: str) -> str:
        """Return the name of the host at ``address``, or the address itself if there is none."""
        host = self.by_address.get(address)
        return address if host is None else host.name

    def resolve(self, source: Host, name: str) -> str:
        """Resolve a literal address, ``localhost`` or a node name to an IPv4 address. Raises ``socket.gaierror``."""
        if name in ("localhost", "::1"):
            return LOOPBACK
        host = self.hosts.get(name)
        if host is not None:
            return host.address
        try:
            return str(ipaddress.IPv4Address(name))
        except ValueError:
            raise socket.gaierror(
                socket.EAI_NONAME, f"{name!r}: Name or service not known in this simulation"
            ) from None

    def getaddrinfo(
        self, source: Host, host: Any, port: Any, family: int = 0, kind: int = 0, proto: int = 0
    ) -> list[tuple[Any, ...]]:
        """Resolve a host and port like ``socket.getaddrinfo``, but only among the simulated hosts."""
        name = host.decode("ascii") if isinstance(host, bytes) else host
        if family not in (0, socket.AF_INET):
            raise socket.gaierror(getattr(socket, "EAI_ADDRFAMILY", socket.EAI_FAMILY), "only IPv4 is simulated")
        if name is None:
            address = LOOPBACK
        elif name in ANY:
            address = "0.0.0.0"  # noqa: S104  # no real socket is bound
        else:
            address = self.resolve(source, name)
        try:
            number = int(port or 0)
        except ValueError:
            raise socket.gaierror(socket.EAI_SERVICE, f"{port!r}: Servname not supported") from None
        kinds = ((socket.SOCK_STREAM, socket.IPPROTO_TCP), (socket.SOCK_DGRAM, socket.IPPROTO_UDP))
        return [
            (socket.AF_INET, socket.SocketKind(offered_kind), offered_proto, "", (address, number))
            for offered_kind, offered_proto in kinds
            if kind in (0, offered_kind) and proto in (0, offered_proto)  # 0 accepts any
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
        """Create a UDP endpoint, like asyncio's method of this name. ``sock`` may be a bound :class:`SimSocket`."""
        host = loop.host
        if sock is not None:
            local_addr = sock.name
            remote_addr = sock.peer
        wanted: str | None = None  # by default, all addresses and a free port
        port = 0
        if local_addr is not None:
            wanted = local_addr[0]
            port = int(local_addr[1])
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
        """Count and trace a lost datagram. ``source`` and ``target`` are the indexes of the hosts."""
        self.drops[reason] = self.drops.get(reason, 0) + 1
        self.scheduler.trace.message(self.scheduler.now, b"d", source, target, data)
        if self.on_drop is not None:
            self.on_drop(reason, source, target, data)

    def send_to(self, host: Host, source: Host, name: SocketAddress, target: SocketAddress, data: bytes) -> None:
        """Send a datagram to ``target``, an address of ``host``. As with UDP, delivery is not confirmed.

        ``name`` is the address of the sending socket on the host ``source``.
        """
        scheduler = self.scheduler
        if host is source:
            when = scheduler.now + self.config.loopback_latency_s
            # A loopback datagram has no link, and comes from the sender's port at the loopback address.
            scheduler.at(when, self._arrive, (source, host, None, (LOOPBACK, name[1]), target, data))
            return
        links = self.links
        link = links.default if links.is_uniform else links.get(source.name, host.name)
        if link.loss or not link.only_loses or self.latency is not None:
            self._send_over(link, host, source, name, target, data)
        elif not scheduler.dead:
            # Most messages take this path, so Scheduler.at is inlined here.
            departs, latency_s = self.transit(link, source, host, data)
            scheduler.seq = seq = scheduler.seq + 1
            heappush(scheduler.heap, (departs + latency_s, seq, self._arrive, (source, host, link, name, target, data)))

    def _send_over(
        self, link: Link, host: Host, source: Host, name: SocketAddress, target: SocketAddress, data: bytes
    ) -> None:
        """Send a datagram on the slow path, which applies loss, duplication, reordering and user-defined latencies."""
        scheduler = self.scheduler
        rng = source.rng
        if link.cut or self.loses(link, source, host, data):
            self.dropped("cut" if link.cut else "loss", source.index, host.index, data)
            return
        packet = (source, host, link, name, target, data)
        departs, latency_s = self.transit(link, source, host, data)
        if link.reorder:
            latency_s = self._reordered_s(link, source, latency_s)
        # Datagrams with the link's own random latency are shuffled already, so they need no tie breaker. A user's
        # latency may be constant, so it does not count as random; nor does that of a link that reorders.
        has_random_latency = self.latency is None and link.latency is None and link.sigma and not link.reorder
        if has_random_latency or self.ties is None or len(data) > FRAME_BYTES:
            scheduler.at(departs + latency_s, self._arrive, packet)
        else:
            # A datagram that has waited for a slow link must not change places with one that has not.
            moment = departs if self.is_limited(link, source) else scheduler.now
            self.ties.add(slot=departs + latency_s, moment=moment + latency_s, message=packet)
        # A duplicate leaves together with the original, but has a latency of its own.
        if link.duplicate and rng.random() < link.duplicate:
            self.duplicated += 1
            latency_s = self._reordered_s(link, source, self.draw_s(link, source, host, data))
            scheduler.at(departs + latency_s, self._arrive, packet)

    # -- arrival times

    def transit(self, link: Link, source: Host, target: Host, data: bytes) -> tuple[float, float]:
        """Transmit a packet. Return the time at which its last byte leaves, and its latency; it arrives at their sum.

        The packet waits for the earlier ones at the sender's interface, and on its link if that has a bandwidth. Its
        bytes pass through both at once, so the slower one determines the transmission time.
        """
        start = self.scheduler.now
        if source.nic_free_at > start:  # noqa: PLR1730  # max() is slower
            start = source.nic_free_at
        source.nic_free_at = departs = start + len(data) / source.bandwidth
        if link.bandwidth is not None:
            start = max(start, self._link_free_at.get((source, target), 0.0))
            self._link_free_at[source, target] = departs = max(departs, start + len(data) / link.bandwidth)
        if self.latency is None and link.latency is None:
            return departs, link.draw_s(source.rng)
        return departs, self.draw_s(link, source, target, data)

    def is_limited(self, link: Link, source: Host) -> bool:
        """Return whether the user has set the bandwidth of the link or its sender."""
        return link.bandwidth is not None or source.bandwidth != DEFAULT_BANDWIDTH

    def loses(self, link: Link, source: Host, target: Host, data: bytes) -> bool:
        """Decide whether one transmission of a packet is lost. It then has used its share of a limited bandwidth."""
        if not link.loss or source.rng.random() >= link.loss:
            return False
        if self.is_limited(link, source):
            self.transit(link, source, target, data)
        return True

    def waiting(self, port: int) -> list[tuple[Host, Host, bytes]]:
        """Return (source, target, data) for each datagram in flight to ``port``, in order of arrival."""
        scheduled = self.scheduler.waiting_for(self._arrive)
        packets = scheduled if self.ties is None else scheduled + self.ties.waiting()
        return [(source, host, data) for source, host, _, _, target, data in packets if target[1] == port]

    def draw_s(self, link: Link, source: Host, target: Host, data: bytes = b"") -> float:
        """Sample the latency of one packet from ``source`` to ``target``, in seconds."""
        # A link's own latency function takes precedence over the cluster's. Neither applies to the client.
        sample = link.latency or self.latency
        if sample is None or self.client in (source.name, target.name):
            return link.draw_s(source.rng)
        try:
            latency_s = sample(source.rng, source.name, target.name, lambda: self._value_of(data))
        except Exception as error:  # a bug in the user's latency function, so fail the run and not the node
            self.scheduler.fail(error)
            return 0.0
        return latency_s + link.draw_fault_s(source.rng)

    def _value_of(self, data: bytes) -> Any:
        """Return the message in a packet, for a user's latency function that asks for it."""
        if self.message_of is None:
            raise BadRequest(
                "this latency function takes 'message', which is known only for a protocol, or if the store's "
                "whole argument latency= is a function that names this parameter"
            )
        return self.message_of(data)

    def _reordered_s(self, link: Link, source: Host, latency_s: float) -> float:
        """Return a packet's latency. With the probability ``link.reorder``, it grows so that others overtake it."""
        if link.reorder and source.rng.random() < link.reorder:
            typical_s = latency_s if link.latency or self.latency else link.latency_s
            # The extra delay is uniform, and up to ten times the typical latency.
            latency_s += 10 * typical_s * source.rng.random()
        return latency_s

    def _arrive(self, packet: tuple[Host, Host, Link | None, SocketAddress, SocketAddress, bytes]) -> None:
        """Put a datagram into the receive buffer of its socket, or drop it if it cannot get there.

        ``packet`` has the sending and the receiving host, the link (None for loopback), the addresses of the sending
        and the receiving socket, and the data. The link is looked up again, because it may have been cut in the
        meantime.
        """
        source, host, link, name, target, data = packet
        links = self.links
        address = host.address
        if link is None:  # a loopback datagram
            # A datagram to the host's own address also appears to come from that address.
            if target[0] == address:
                name = (address, name[1])
            else:
                address = LOOPBACK
        elif host.down or (links.default if links.is_uniform else links.get(source.name, host.name)).cut:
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

    # -- network faults, addressed by node name

    def cut(self, sources: Iterable[str], targets: Iterable[str]) -> None:
        """Drop all packets from each source host to each target host from now on.

        The opposite direction still works.
        """
        targets = list(targets)
        for source in sources:
            for target in targets:
                if source != target:
                    self.links.set(source, target, cut=True)

    def partition(self, *groups: Iterable[str]) -> None:
        """Cut all links between different groups, in both directions. Hosts that are in no group reach every host."""
        sides = [list(group) for group in groups]
        for index, side in enumerate(sides):
            for other in sides[index + 1 :]:
                self.cut(side, other)
                self.cut(other, side)

    def heal(self) -> None:
        """Reset every simulated link to its default parameters, which removes all network faults."""
        self.links.clear()
        self.links.set_rules(())

    def reset(self, one: str, other: str) -> int:
        """Reset both ends of every TCP connection between two nodes, and return the number of connections."""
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
        """Close all sockets and connections of a host whose process has died, as its kernel would."""
        host.sockets.clear()
        host.direct = None
        for stream in list(host.streams):
            stream.process_died()
        host.streams.clear()

    def power_cut(self, host: Host) -> None:
        """Take a host down without closing its connections. Its peers are not notified and must detect the failure."""
        host.down = True
        host.sockets.clear()
        host.direct = None
        for stream in list(host.streams):
            stream.vanish()
        host.streams.clear()


class DatagramTransport(asyncio.DatagramTransport):
    """The asyncio transport of a simulated UDP socket, with a bounded receive buffer."""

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
        """Bind the socket as :meth:`Host.bind` does, and record its addresses for ``get_extra_info``."""
        self._name = self._host.bind(socket.SOCK_DGRAM, wanted, port, self, shared=shared)
        described = SimSocket.named(socket.SOCK_DGRAM, self._name, self._remote)
        self._extra = {"sockname": self._name, "peername": self._remote, "socket": described}

    def sendto(self, data: Any, addr: Any = None) -> None:
        """Send a datagram. As in asyncio, the protocol's ``error_received`` learns of a bad size or host name."""
        if self._closing or self._loop.dead:
            return
        target = addr if addr is not None else self._remote
        if target is None:
            raise ValueError("sendto() needs an address: this endpoint is not connected to one")
        # do not copy subclasses of bytes, which carry the parsed packet (see gostore.sim.machines.packet_codec)
        if not isinstance(data, bytes):
            data = bytes(data)
        size = len(data)
        if size > DATAGRAM_BYTES_MAX:
            error = OSError(errno.EMSGSIZE, os.strerror(errno.EMSGSIZE))
            self._loop.call_soon(self._protocol.error_received, error)
            return
        self._loop.debt_s += size * self._byte_s
        net = self._host.net
        # Most targets are the address of a host. Only a name or a loopback address needs to be resolved.
        host = net.by_address.get(target[0])
        if host is None:
            try:
                target = (net.resolve(self._host, target[0] or LOOPBACK), target[1])
            except socket.gaierror as error:
                self._loop.call_soon(self._protocol.error_received, error)
                return
            host = net.find(self._host, target[0])
        if host is None:
            # The index 0 belongs to no host.
            net.dropped("no such host", self._host.index, 0, data)
        else:
            net.send_to(host, self._host, self._name, target, data)

    def has_room(self, data: bytes) -> bool:
        """Return whether ``data`` fits in the receive buffer. The network skips this check if the buffer is empty."""
        size = self.queued_bytes + len(data) + DATAGRAM_OVERHEAD_BYTES
        return size <= self._host.net.config.receive_buffer_bytes

    def receive(self, data: bytes, source: SocketAddress) -> None:
        """Put an arriving datagram into the receive buffer and schedule its delivery to the protocol."""
        if self._remote is not None and source != self._remote:
            return  # a connected socket only receives from its peer
        size = len(data)
        self.queued_bytes += size + DATAGRAM_OVERHEAD_BYTES
        self._loop.post(SimHandle((self._deliver, data, source, size), self._context))

    def _deliver(self, data: bytes, source: SocketAddress, size: int) -> None:
        """Pass a datagram from the receive buffer to the protocol, and charge the node for its processing time."""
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
