"""The RPC endpoint, which sends and serves calls and one-way messages (casts) over UDP and TCP.

The protocol is defined in :mod:`gostore.store.comm.wire` (encoding) and :mod:`gostore.store.comm.calls` (at-most-once
execution, retries, deadlines). The other modules of this package perform its effects on asyncio's standard transports,
with one timer for all pending calls and no task per call.

The path of a request::

    Endpoint.call -> RpcClient -> Outbox -> packet -> Receiver (tag, incarnation, replay window, faults)
        -> RpcServer (at most once) -> Dispatcher -> handler -> RpcServer -> Outbox -> packet -> Receiver -> RpcClient

The reply goes to the *origin*, the original caller, even if another node redirected the request. A call to the endpoint
itself takes the same path, but without packets.
"""

from __future__ import annotations

import asyncio
import heapq
import math
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Final, cast

from gostore.common.adaptive_timeouts import Pace
from gostore.common.address import Address
from gostore.common.errors import (
    BadRequest,
    ConfigError,
    Forgotten,
    Timeout,
    TooLarge,
    Unauthorized,
    Unavailable,
    Unreachable,
)
from gostore.common.events import EventId, current_cause
from gostore.common.system.env import Env
from gostore.common.system.net_interfaces import ALL
from gostore.store.comm import wire
from gostore.store.comm.asyncio_protocols import Datagrams, Stream
from gostore.store.comm.call_constants import PROBE_AFTER_S
from gostore.store.comm.calls import HELLO_IDLE_S, PROGRESS_ID, CallLimits, Leave
from gostore.store.comm.dispatch import Dispatcher
from gostore.store.comm.failover import PROBE_IDS_FROM, Presence
from gostore.store.comm.link_faults import Links
from gostore.store.comm.pacing import Pacer
from gostore.store.comm.packet_encryption import AES_256_GCM, CHACHA20_POLY1305, Codec, make_salt
from gostore.store.comm.peer_directory import Directory, Resolver
from gostore.store.comm.peers import Peer
from gostore.store.comm.receive_path import Receiver
from gostore.store.comm.rpc_client import RpcClient
from gostore.store.comm.rpc_server import RpcServer
from gostore.store.comm.send_path import RECONNECT_WAIT_S, FrameDescriber, Outbox, look_up
from gostore.store.comm.service_decorators import Reply, current_call
from gostore.store.comm.wire import (
    BACK,
    BACK_ID,
    CAST,
    ERROR,
    HELLO,
    HELLO_ACK,
    KIND_NAMES,
    ONLY,
    REFUSED,
    REQUEST,
    RESPONSE,
    UNSEEN,
    WORKING,
    Frame,
    Identity,
    Packet,
    ProtocolError,
)
from gostore.store.config import CommConfig

# Limits on the caches of encoded function names (routes) and of the names of the peers at given addresses (contacts).
ROUTES_CACHED_MAX: Final = 4096
CONTACTS_CACHED_MAX: Final = 4096
# The number of nodes that receive each probe of the pacer. The first answer counts, so one may be busy or dead.
PROBED_NODES: Final = 2
# A transfer counts as progressing for this many seconds after the latest sign of it.
PROGRESSING_S: Final = 1.0
# A report of progress travels this far: from a follower to its leader, to the node that asked it, and to the client.
PROGRESS_HOPS_MAX: Final = 3


class Endpoint:
    """The RPC endpoint of a node or client: makes calls and serves them, over UDP and TCP.

    The endpoint listens at ``host`` on ``ports``: a TCP port and a UDP port, where 0 means any free one. ``advertise``
    is the host at which others reach it, by default the listening host. A ``client`` endpoint receives replies on the
    connections that it opens, because a firewall may block connections to it.

    ``incarnation`` is at least 1 and must increase with every start under the same name. ``epoch`` is the version
    number of this node's view of the membership. It is sent with every request, and the cluster service keeps it up to
    date. ``online`` returns the online nodes. If it is given, large packets are paced and report progress.
    """

    def __init__(
        self,
        env: Env,
        *,
        cluster: str,
        secret: str,
        host: str,
        ports: tuple[int, int] = (0, 0),
        advertise: str = "",
        client: bool = False,
        incarnation: int,
        resolver: Resolver,
        config: CommConfig,
        online: Callable[[], Sequence[str]] | None = None,
    ) -> None:
        if incarnation < 1:
            raise ConfigError(f"incarnation must be at least 1, got {incarnation}")
        self.env = env
        self.describers: dict[bytes, FrameDescriber] = {}
        """For a route that carries another protocol's messages, the function that names them in events."""
        self.entry_counters: dict[bytes, Callable[[bytes], int]] = {}
        """For a route, the function that reads the field ``entries`` of a ``recv`` event from the frame's body."""
        self.name = env.name
        self.incarnation = incarnation
        self.epoch = 0
        self.config = config
        tcp_port, udp_port = ports
        self.address = Address(host, tcp_port, udp_port)
        self._advertise = advertise
        self._client = client
        self.links = Links()  # the injected network faults
        self._cluster = cluster
        self.pace = Pace()  # lengthens timeouts on a busy machine
        # The codec encrypts and authenticates packets. The environment may supply another class for it.
        self._codec: Codec = (env.codec or Codec)(
            cluster,
            secret,
            make_salt(env.entropy(32), self.name, incarnation),
            cipher=AES_256_GCM if env.aes else CHACHA20_POLY1305,
            former_secret=config.former_secret,
        )
        self._limits = CallLimits(
            config.attempt_timeout_s, config.attempts_max, config.calls_in_flight_max, config.answers_kept_max
        )
        self._directory = Directory(self.name, resolver, config.peers_max, self._on_reborn, self._on_dismissed)
        self._dispatcher = Dispatcher(env, config.message_size_bytes_max, config.udp_size_bytes_max, self.pace)
        self._contacts: dict[Address, str] = {}  # the name that a handshake found at each address
        self._routes: dict[tuple[str, str], bytes] = {}  # (service, function) -> its name on the wire
        self._online = online
        self._closed = False
        self._server: asyncio.Server | None = None
        self._datagrams: Datagrams | None = None
        # Created by start(), on the running loop.
        self._loop: asyncio.AbstractEventLoop
        self._outbox: Outbox
        self._requests: RpcClient  # the caller side
        self._answers: RpcServer  # the callee side
        self._receiver: Receiver
        self.presence: Presence
        self._my_packet: Packet

    # Starting and stopping

    async def start(self) -> None:
        """Bind the sockets and listen. Raises :class:`ConfigError`, naming the host and port, if that fails."""
        self._loop = asyncio.get_running_loop()
        self._assemble()
        transport, datagrams = await self._listen()
        self._datagrams = datagrams
        host = self.address.host
        # A node that listens on all interfaces is answered at the source address of its packets.
        advertised = self._advertise
        if not advertised and host not in ALL:
            advertised = host
        identity = Identity(
            self.name, self.incarnation, Address(advertised, self.address.tcp_port, self.address.udp_port)
        )
        self._outbox.open(transport, datagrams, identity)
        # From now on, ``address`` is where others reach this node, not where it listens.
        if not self._client:
            own_host = self._advertise or self.env.own_address(host)
            self.address = Address(own_host, self.address.tcp_port, self.address.udp_port)
        self._open_local(identity)
        self._receiver.resume()
        # Accept connections only now that requests can be answered.
        assert self._server is not None
        await self._server.start_serving()

    def _assemble(self) -> None:
        """Create the parts of the endpoint that need a running event loop, and connect them to each other."""
        config = self.config
        env = self.env
        self._outbox = Outbox(
            env, self._codec, self.links, config.udp_size_bytes_max, config.udp_remote_size_bytes_max,
            self._directory.address_of, self._on_local, self._on_opened, self.pace, client=self._client,
        )  # fmt: skip
        self._outbox.describers = self.describers
        self._requests = RpcClient(self, self._limits, self._outbox)
        self.presence = Presence(self, self._directory, self._requests, self._outbox)
        self.pace.on_forget.append(self.presence.forget_reply_times)
        self._answers = RpcServer(self, self._limits, self._outbox, self._directory, self._requests, self._dispatcher)
        self._receiver = Receiver(env, config, self._codec, self.links, self._directory, self._outbox, self._on_frame)
        if self._online is not None:
            self._outbox.pacer = Pacer(self._probe)
            self.pace.on_forget.append(self._outbox.pacer.forget)
            self._receiver.on_progress = self._on_progress

    async def _listen(self) -> tuple[asyncio.DatagramTransport, Datagrams]:
        """Bind the TCP and UDP sockets, and record their ports in ``address``. Return the UDP transport and protocol.

        Sockets that the environment provides are used instead of new ones. Raises ``ConfigError`` if binding fails.
        """
        host = self.address.host
        sockets = self.env.sockets
        # The setting that an error message blames.
        setting = "tcp_port"
        port = self.address.tcp_port
        try:
            ip = await look_up(host)  # a name may have several addresses, and both sockets must use the same one
            if "tcp" in sockets:
                where: dict[str, Any] = {"sock": sockets["tcp"]}
            else:
                where = {"host": ip, "port": port}
            server = await self._loop.create_server(self._receiver.make_inbound, start_serving=False, **where)
            self._server = server
            setting = "udp_port"
            port = self.address.udp_port
            transport, datagrams = await self._listen_udp(ip)
        except OSError as error:
            if self._server is not None:
                self._server.close()
                await self._server.wait_closed()
            why = error.strerror or str(error)
            raise ConfigError(f"host = {host!r}, {setting} = {port}: cannot listen there: {why}") from None
        tcp_port = server.sockets[0].getsockname()[1]
        udp_port = transport.get_extra_info("sockname")[1]
        self.address = Address(host, tcp_port, udp_port)
        return transport, datagrams

    async def _listen_udp(self, ip: str) -> tuple[asyncio.DatagramTransport, Datagrams]:
        """Bind the UDP socket. Raises ``OSError`` if its address is not free."""
        bind = partial(self._loop.create_datagram_endpoint, lambda: Datagrams(self._receiver.on_packet))
        if "udp" in self.env.sockets:
            return await bind(sock=self.env.sockets["udp"])
        if self.address.tcp_port and not self.address.udp_port:
            with suppress(OSError):  # Prefer the number of the TCP port, so that one firewall rule covers both.
                return await bind(local_addr=(ip, self.address.tcp_port))
        return await bind(local_addr=(ip, self.address.udp_port))

    def _open_local(self, identity: Identity) -> None:
        """Set up calls from this RPC endpoint to itself, with a session that never needs a handshake."""
        me = self._directory.me
        callee = self._answers.callee
        session_number = callee.hello(self.name, self.incarnation)
        # This endpoint as a caller, seen by its callee side.
        me.address = self.address
        me.incarnation = self.incarnation
        me.session = callee.session(self.name)
        # This endpoint as a callee, seen by its caller side. It is never idle, so no further hello is sent.
        me.conversation.incarnation = self.incarnation
        me.conversation.session = session_number
        me.conversation.heard_s = float("inf")
        # Local frames travel in no packet, so this one stands in for it.
        self._my_packet = Packet(me.encoded, self.incarnation, session_number, 0, identity, [])

    @property
    def founding(self) -> int:
        """The id that distinguishes this node's cluster from others with the same name and secret; 0 if none."""
        return self._outbox.founding

    @founding.setter
    def founding(self, founding: int) -> None:
        self._outbox.founding = founding

    def is_foreign(self, name: str) -> bool:
        """Return whether the peer ``name`` belongs to a different cluster with the same name."""
        peer = self._directory.get(name)
        return peer is not None and self._answers.comes_from_another_cluster(peer)

    async def finish(self) -> None:
        """Reject new requests with ``Unavailable``, and wait until all earlier ones have been answered."""
        await self._dispatcher.finish()

    async def stop(self) -> None:
        """Close all sockets and fail pending calls with ``Unavailable``.

        The node's task owner cancels running handlers.
        """
        if self._closed or self._datagrams is None:  # stopped already, or never started
            return
        self._closed = True
        # A call that was never sent (is not bound) certainly had no effect.
        self._requests.close(lambda call: Unavailable(f"{self.name} has stopped", definite=not call.bound))
        self._outbox.close()
        self._receiver.close()
        if self._server is not None:
            self._server.close()
            await self._server.wait_closed()
        await self._datagrams.closed

    def pause(self) -> None:
        """Stop reading, answering and sending until :meth:`resume`, as if the process were suspended."""
        self._outbox.paused = True
        self._receiver.pause()

    def resume(self) -> None:
        """Continue to read, answer and send after :meth:`pause`."""
        self._outbox.paused = False
        self._receiver.resume()

    def register(self, service: object) -> None:
        """Make a service's remote functions callable.

        Raises ``TypeError`` for an object without @service and ``ValueError`` if the name is taken.
        """
        self._dispatcher.register(service)

    def expect(self, peer: Identity) -> None:
        """Drop the packets of a peer's earlier incarnations from now on, as if this one had been heard."""
        self._directory.meet(peer)

    def forget(self, name: str) -> None:
        """Forget a node that left the cluster. Calls to it fail as ``Forgotten``, or ``Unreachable`` if never sent."""
        peer = self._directory.forget(name)
        if peer is not None:
            for call in tuple(peer.conversation.calls.values()):
                error_class = Forgotten if call.bound else Unreachable
                message = f"{name} has left while {self._requests.describe(call)} was in flight"
                self._requests.fail(call, error_class(message))

    def fail_redirects(self, name: str) -> None:
        """Tell the callers whose requests a user's service has redirected to ``name`` that this node has failed."""
        for call in self._requests.caller.outstanding():
            pending = call.payload
            # Only a redirected request has an origin: the caller that awaits the reply.
            is_redirected_there = pending.origin and pending.peer.name == name
            if is_redirected_there and pending.frame.route in self._dispatcher.acting_routes:
                self._requests.fail(call, Unavailable(f"{name} went offline before it answered", definite=False))

    def heard(self, since_s: float) -> dict[str, Address]:
        """Return the address of every peer that has sent a packet since the loop's time ``since_s``, by name."""
        recent = (peer for peer in self._directory if peer.conversation.heard_s >= since_s)
        return {peer.name: peer.address for peer in recent if peer.address is not None}

    @property
    def has_started(self) -> bool:
        """Whether :meth:`start` has got far enough for :meth:`statistics`."""
        return hasattr(self, "_requests")

    def count_refusal(self) -> None:
        """Count a request that another interface of this node has refused because of overload."""
        self._dispatcher.admission.refusals += 1

    def statistics(self) -> dict[str, int]:
        """Return the counters since startup (``dropped_<reason>``, ``sent_...``) and the current gauges, by name."""
        values = self._outbox.counts.by_name()
        for counter, count in self.env.inquiry_traffic.items():
            values[counter] = values.get(counter, 0) + count
        values["icmp_errors"] = self._datagrams.errors if self._datagrams is not None else 0
        values["overload_refusals"] = self._dispatcher.admission.refusals
        values["casts_failed"] = self._dispatcher.casts_failed
        values.update({f"requests_{name}": count for name, count in self._dispatcher.requests.items()})
        values["calls_in_flight"] = len(self._requests.caller)
        values["handlers_running"] = self._dispatcher.running
        values["peers"] = len(self._directory)
        return values

    # Calling

    async def call(
        self,
        to: str | Address,
        service: str,
        function: str,
        *args: Any,
        data: bytes | memoryview = b"",
        timeout_s: float | None = None,
        attempts: int | None = None,
        patience_s: float | None = None,
        repeatable: bool = False,
        leave: Leave | None = None,
    ) -> Reply:
        """Call a remote function on ``to`` and return its reply. It runs at most once per start of the callee.

        ``timeout_s`` defaults to the time left for the request being handled, or else to the configured timeout.
        ``attempts`` limits how often the request is sent. With ``patience_s``, the call fails with ``Timeout`` if the
        callee is silent for that long before the request could be sent. With ``repeatable`` this also applies after it
        was sent, unless the reply is arriving. With ``leave`` as well, the callee is probed while the call waits, and
        these findings end the call sooner.

        Raises the callee's error, :class:`Timeout` or :class:`Forgotten` (with both, the function may have run),
        :class:`Unreachable` (unknown peer), :class:`TooLarge` or :class:`Unavailable`.
        """
        deadline_s = self._deadline(timeout_s)
        address: Address | None = None
        if isinstance(to, Address):
            # Peers are known by name. A handshake finds the name at an address, unless it is cached.
            address = to
            name = self._contacts.get(to)
            to = name if name and self._directory.get(name) else await self._contact(address, deadline_s)
        route = self._routes.get((service, function)) or self._route(service, function)
        frame = Frame(REQUEST, 0, route, self._pack(service, function, args), data)
        size = frame.size_bytes
        if size > self.config.message_size_bytes_max:
            raise TooLarge(
                f"{service}.{function}: {size} bytes; message_size_bytes_max allows "
                f"{self.config.message_size_bytes_max}: send less at a time"
            )
        peer = self._directory.find(to)
        if leave is not None and peer.conversation.quiet_s and Leave.CUT_LINK in leave and self.is_link_cut(to):
            raise Unreachable(f"the link between {self.name} and {to} is cut", cut_link=True)
        # A client opens its connection first, because replies may have to come back on it.
        if self._client and peer.stream is None and peer is not self._directory.me:
            self._outbox.connect(peer)
        if size > self.config.udp_remote_size_bytes_max:
            # A large request may travel by TCP, so wait until the connection can take it.
            await self._writable(peer, deadline_s, patience_s or math.inf)
            if self._closed:
                raise Unavailable(f"{self.name} has stopped")
            if peer.is_forgotten:
                raise Unreachable(f"{to} has left before {service}.{function} was sent")
        call = self._requests.start(peer, frame, deadline_s, attempts, None, patience_s, repeatable)
        if leave is not None:
            call.leave = leave
            self.presence.arm()
        try:
            reply: Reply = await call.payload.future
            return reply
        except Timeout:
            if address is not None:
                self._contacts.pop(address, None)  # another node may listen there now
            raise
        finally:
            if not call.done:  # the awaiting task was cancelled
                self._requests.end(call)

    def cast(
        self,
        to: str | Address,
        service: str,
        function: str,
        *args: Any,
        data: bytes | memoryview = b"",
        now: bool = False,
    ) -> None:
        """Send a one-way message: there is no reply, no retry, and no error if it is lost.

        With ``now``, the message is sent at once instead of being batched with the others of this event loop iteration.
        ``to`` may be an address only after a call to that address has discovered the peer's name. Raises
        :class:`BadRequest` if an argument cannot be serialized, and :class:`TooLarge`.
        """
        route = self._routes.get((service, function)) or self._route(service, function)
        frame = Frame(CAST, 0, route, self._pack(service, function, args), data)
        if frame.size_bytes > self.config.message_size_bytes_max:
            raise TooLarge(f"{service}.{function}: {frame.size_bytes} bytes are too many for one message")
        peer = self._directory.others.get(to) if type(to) is str else None  # fast path: the name of a known peer
        peer = peer or self._peer_of(to)
        if peer is None or self._closed:
            self._outbox.drop(str(to), "unreachable", frame.size_bytes)
        elif peer.conversation.session:
            frame.epoch = self.epoch
            self._outbox.send(peer, frame, now=now)
        else:  # a handshake must come first
            self._requests.cast_later(peer, frame)

    def _peer_of(self, to: str | Address) -> Peer | None:
        """Return the peer with this name or at this address, or None if it is unknown or unavailable."""
        name = self._contacts.get(to) if isinstance(to, Address) else to
        try:
            return self._directory.find(name) if name is not None else None
        except Unreachable, Unavailable:
            return None

    def flush(self) -> None:
        """Send the batched messages now, instead of at the end of this event loop iteration."""
        self._outbox.flush()

    def _deadline(self, timeout_s: float | None) -> float:
        """Return the deadline of a new call, on the event loop's clock.

        Without ``timeout_s``, a call that a handler makes inherits the deadline of the request being handled. Raises
        ``Unavailable`` if the endpoint has stopped, and ``Timeout`` if no time is left.
        """
        now_s = self._loop.time()
        if self._closed:
            raise Unavailable(f"{self.name} has stopped")
        if timeout_s is None:
            handled = current_call.get()
            if handled is None or handled.finished:
                return now_s + self.config.timeout_s
            deadline_s = handled.deadline_s
        else:
            deadline_s = now_s + timeout_s
        if not deadline_s > now_s:  # also true for NaN
            raise Timeout("no time is left for this call; it was not sent", definite=True)
        return deadline_s

    def _route(self, service: str, function: str) -> bytes:
        """Return a remote function's name on the wire, ``b"service.function"``, and cache it if there is room."""
        route = f"{service}.{function}".encode()
        if len(route) > 255:  # a frame stores this length in one byte
            raise BadRequest(f"{service}.{function}: this name must not be longer than 255 bytes")
        if len(self._routes) < ROUTES_CACHED_MAX:
            self._routes[service, function] = route
        return route

    def connect(self, name: str) -> None:
        """Begin to open the TCP connection to a peer, so that its first large message need not wait."""
        self._outbox.connect(self._directory.find(name))

    def require_handshake(self, name: str) -> None:
        """Send the next request to a peer only after it has answered a hello, unless it has just been heard."""
        peer = self._directory.get(name)
        if peer is not None and self._loop.time() - peer.conversation.heard_s > PROBE_AFTER_S:
            peer.conversation.heard_s = -math.inf

    def _pack(self, service: str, function: str, args: tuple[Any, ...]) -> bytes:
        """Serialize the arguments of a call. ``service`` and ``function`` serve only the error message."""
        try:
            return wire.pack_arguments(args)
        except (TypeError, ValueError, OverflowError) as error:
            raise BadRequest(f"{service}.{function}: an argument cannot be sent: {error}") from None

    async def _writable(self, peer: Peer, deadline_s: float, patience_s: float) -> None:
        """Apply backpressure: wait while the peer's TCP connection is congested.

        Raises ``Timeout`` at ``deadline_s``, or after ``patience_s`` without progress.
        """
        ends_s = min(deadline_s, self._loop.time() + patience_s)
        while peer.stream is not None and peer.stream.congested:
            try:
                async with asyncio.timeout_at(ends_s):
                    await peer.stream.writable()
                return
            except TimeoutError:
                later_s = min(deadline_s, peer.conversation.arriving_s + patience_s)
                if patience_s == math.inf or later_s <= ends_s:
                    raise Timeout(
                        f"{peer.name} is not accepting more data; the request was not sent", definite=True
                    ) from None
                ends_s = later_s

    def is_link_cut(self, name: str) -> bool:
        """Return whether the node ``name`` is known to answer other nodes, but not this one."""
        return self.presence.relay(name) is not None

    def is_transferring(self, name: str) -> bool:
        """Return whether a slow transfer to or from the peer ``name`` is progressing."""
        peer = self._directory.get(name)
        if peer is not None and peer.stream is not None and peer.stream.is_paced:
            return True
        return peer is not None and self._loop.time() - peer.conversation.arriving_s < PROGRESSING_S

    def _on_progress(self, source: str, hops: int = 0) -> None:
        """Note that a slow transfer with ``source`` progresses, and tell the callers whose requests may wait for it.

        ``hops`` is 0 if the packet is arriving here, so that its sender must be told too.
        """
        may_report = self._online is not None and hops < PROGRESS_HOPS_MAX
        for peer in self._directory:
            is_waiting = peer.session is not None and bool(peer.session.running)
            if peer.name == source:
                peer.conversation.arriving_s = self._loop.time()
                is_waiting = not hops
            if may_report and is_waiting and peer.name != self.name:
                self._outbox.send(peer, Frame(WORKING, PROGRESS_ID, acknowledged=hops))

    def _probe(self) -> int:
        """Send the pacer's probe to the nodes that were heard last. Return its id, or 0 if all are silent."""
        assert self._online is not None
        since_s = self._loop.time() - HELLO_IDLE_S
        known = filter(None, map(self._directory.others.get, self._online()))
        heard = [peer for peer in known if peer.conversation.heard_s > since_s]
        if not heard or self._closed:
            return 0
        probe_id = self._requests.caller.new_id()
        for peer in heapq.nlargest(PROBED_NODES, heard, key=lambda peer: peer.conversation.heard_s):
            self._outbox.send(peer, Frame(HELLO, probe_id, remaining_ms=self.founding), now=True)
        return probe_id

    async def _contact(self, address: Address, deadline_s: float) -> str:
        """Handshake with ``address``, and return and cache the name of the RPC endpoint there.

        Uses TCP if the UDP port is 0. Raises ``Timeout`` if no reply arrives before the deadline ``deadline_s``.
        """
        if address == self.address:
            return self.name
        # The peer's name is still unknown, so the handshake uses a temporary peer and connection.
        call = self._requests.start(Peer("", address), Frame(HELLO), deadline_s, None)
        try:
            name = cast(str, await call.payload.future)
        finally:
            self._requests.end(call)
            stream = call.payload.peer.stream
            if stream is not None:
                stream.abort()
        if len(self._contacts) >= CONTACTS_CACHED_MAX:
            self._contacts.clear()
        self._contacts[address] = name
        return name

    def _on_opened(self, peer: Peer, stream: Stream) -> None:
        """Set up a new outgoing connection. A client also asks the peer to send its replies back on it."""
        stream.on_refused = lambda reason: self._on_refused(peer, reason)
        if not self._client:
            return
        stream.reader = self._receiver.make_reader(peer, lambda: self._on_lost(peer))
        stream.only = self._outbox.is_remote(peer)
        flags = BACK
        if stream.only:
            flags |= ONLY
        self._outbox.send(peer, Frame(HELLO, BACK_ID, flags=flags), stream=True)

    def _on_lost(self, peer: Peer) -> None:
        """Reconnect after the loss of a connection that carries replies, if any replies are still awaited."""
        if peer.name and peer.conversation.calls and not self._closed:
            # The outbox refuses to connect for RECONNECT_WAIT_S after a failure, so wait longer than that.
            self._loop.call_later(2 * RECONNECT_WAIT_S, self._outbox.connect, peer)

    def _on_refused(self, peer: Peer, reason: str) -> None:
        """Fail the unsent calls to a peer that reported that it cannot read this endpoint's packets.

        ``reason`` is the peer's code for the cause. A peer without a name is an address that is being contacted.
        """
        explanation = {
            "tag": "the secret is wrong: the cluster at this address has a different one",
            "foreign": f"this address belongs to a cluster with another name than {self._cluster!r}",
            "version": "this address runs an incompatible release of GoStore; use one release on all nodes and clients",
            "http": "this is a web server; give the node's RPC port (tcp_port), not that of its REST interface",
        }[reason]
        # If another program has taken the port of a member, only this member is unreachable.
        error_class = Unreachable if peer.name else Unauthorized
        for call in tuple(peer.conversation.calls.values()):
            if not call.bound:  # a request that was sent earlier may have run
                self._requests.fail(call, error_class(f"{peer.name or peer.address}: {explanation}"))

    # Receiving

    def _on_reborn(self, peer: Peer) -> None:
        """Handle a peer's restart: fail the calls that were sent to its previous process."""
        if peer.conversation.incarnation:  # 0 at the first contact, whose queued messages are still valid
            self._outbox.discard(peer)
        lost_calls = self._requests.caller.met(peer.conversation, peer.incarnation)
        self._requests.lose(lost_calls, peer)

    def _on_dismissed(self, peer: Peer) -> None:
        """Drop the session, the probes and the unsent messages of a peer that was removed from the directory."""
        self._answers.callee.forget(peer.name)
        self.presence.forget(peer.name)
        self._outbox.discard(peer)

    def _on_local(self, frame: Frame) -> None:
        """Receive a frame that this endpoint has sent to itself."""
        if not self._closed:
            self._on_frame(self._directory.me, self._my_packet, frame, False)

    def _on_frame(self, peer: Peer, packet: Packet, frame: Frame, stream: bool) -> None:
        """Receive one frame: advance the hybrid logical clock, publish a ``recv`` event if needed, and handle it.

        ``stream`` is true if the frame came by TCP. The event is published only if somebody subscribes to messages,
        and never for a frame from this endpoint itself.
        """
        env = self.env
        stamp = env.hlc.received(frame.stamp)
        if not env.events.messages or packet is self._my_packet:
            if frame.kind == CAST:  # fast path: most frames are casts
                self._answers.on_cast(peer, packet, frame, None)
            else:
                self._handle(peer, packet, frame, None)
            return
        cause = self._publish(peer, frame, stamp, "tcp" if stream else "udp")
        token = current_cause.set(cause)  # for messages that are sent at once in response
        try:
            self._handle(peer, packet, frame, cause)
        finally:
            current_cause.reset(token)

    def _handle(self, peer: Peer, packet: Packet, frame: Frame, cause: EventId | None) -> None:
        """Pass a frame, by its kind, to the server side or the client side. ``cause`` is its ``recv`` event, if any."""
        kind = frame.kind
        if kind == REQUEST:
            try:
                self._answers.on_request(peer, packet, frame, cause)
            except ProtocolError as error:
                self._outbox.drop(peer.name, error.reason, frame.size_bytes)
        elif kind == CAST:
            self._answers.on_cast(peer, packet, frame, cause)
        elif kind == HELLO:
            self._answers.on_hello(peer, frame)
        elif packet.incarnation != self.incarnation:
            # A reply to an earlier incarnation of this node, whose request ids refer to other calls.
            self._outbox.drop(peer.name, "stale", frame.size_bytes)
        elif kind in (RESPONSE, ERROR):
            peer.conversation.quiet_s = 0.0
            self._requests.on_answer(peer, frame)
        elif kind == HELLO_ACK:
            self._on_hello_ack(peer, frame)
        elif kind == WORKING and frame.id == PROGRESS_ID:
            self._on_progress(peer.name, frame.acknowledged + 1)
        elif kind == WORKING:
            peer.conversation.quiet_s = 0.0
            self._requests.on_working(frame)
        elif kind == UNSEEN:
            self._requests.on_unseen(frame)
        elif kind == REFUSED:
            self._requests.on_refused(peer, frame)

    def _on_hello_ack(self, peer: Peer, frame: Frame) -> None:
        """Handle the answer to a hello, which was a handshake or a probe."""
        peer.conversation.quiet_s = 0.0
        if frame.id >= PROBE_IDS_FROM:
            self.presence.on_probe_answered(peer, frame.id)
            return
        self._requests.on_hello_ack(peer, frame)
        if self._outbox.pacer is not None:
            self._outbox.pacer.answered(frame.id)

    def _publish(self, peer: Peer, frame: Frame, stamp: int, transport: str) -> EventId:
        """Publish the ``recv`` event for a frame, linked to the sender's ``send`` event, and return its id."""
        service, function, _ = self._outbox.describe(frame)
        # A service may have registered a function that counts the entries in its messages.
        count_entries = self.entry_counters.get(frame.route)
        entries = {} if count_entries is None else {"entries": count_entries(frame.body)}
        event_number = self.env.events.publish(
            "recv",
            cause=(peer.name, -frame.cause),  # a ``send`` event's id is the negated number of its frame
            stamp=stamp,
            message=frame.cause,
            service=service,
            function=function,
            frame="redirect" if frame.origin and frame.kind == REQUEST else KIND_NAMES[frame.kind],
            request=frame.id,
            bytes=frame.size_bytes,
            transport=transport,
            **{"from": peer.name, **entries},  # ``from`` is a Python keyword
        )
        return (self.name, event_number)
