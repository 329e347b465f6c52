"""Listening and the connection handshake of simulated TCP. ``sim/machines/tcp_streams.py`` describes the model."""

from __future__ import annotations

import asyncio
import errno
import os
import socket
from abc import ABC, abstractmethod
from contextvars import copy_context
from typing import Any

from gostore.sim.machines.handles import SimHandle
from gostore.sim.machines.loop import SimLoop
from gostore.sim.machines.net import ANY, LOOPBACK, Host, Network
from gostore.sim.machines.sockets import SimSocket, SocketAddress
from gostore.sim.machines.tcp_streams import SimServer, SimStream


def _os_error(number: int, what: str) -> OSError:
    return OSError(number, f"{os.strerror(number)}: {what}")


class ConnectAttempt(ABC):
    """The state of one connection attempt: its addresses, its start time and its current retry delay."""

    def __init__(self, loop: SimLoop, near: SocketAddress, target: SocketAddress) -> None:
        self.loop = loop
        self.near = near
        self.target = target
        self.since = loop.time()
        self.retry_s = loop.host.net.config.connect_retry_s
        self.given_up = False

    @abstractmethod
    def accepted(self, server: Any, reply_s: float) -> None:
        """Create both ends of the connection. The connecting side learns of it after ``reply_s``."""

    @abstractmethod
    def failed(self, error: OSError) -> None:
        """Tell the connecting side that the connection was refused or has timed out."""


class _StreamAttempt(ConnectAttempt):
    """An attempt whose outcome is a :class:`SimStream` in ``future``."""

    future: asyncio.Future[Any]

    def accepted(self, server: SimServer, reply_s: float) -> None:
        near = SimStream.pair(self.loop.host.net, (self.loop, self.near), (server.get_loop(), self.target))
        self.loop.scheduler.after(reply_s, self._established, near)
        server.connected(near.outgoing.target)

    def _established(self, stream: SimStream) -> None:
        if self.given_up:
            stream.abort()
        else:
            self.loop.post(SimHandle((_set_outcome, self, stream, None), copy_context()))

    def failed(self, error: OSError) -> None:
        self.loop.post(SimHandle((_set_outcome, self, None, error), copy_context()))


class TcpConnector:
    """Opens simulated TCP connections and listening sockets for all hosts of a network."""

    def __init__(self, net: Network) -> None:
        self._net = net

    async def create_server(
        self,
        loop: SimLoop,
        protocol_factory: Any,
        host: Any,
        port: Any,
        *,
        sock: SimSocket | None = None,
        backlog: int = 100,
        ssl: Any = None,
        start_serving: bool = True,
        reuse_port: bool | None = None,
        **options: Any,
    ) -> SimServer:
        """Create a listening server, like asyncio's ``loop.create_server``.

        Raises ``OSError`` if the address is in use, and ``NotImplementedError`` for TLS.
        """
        _refuse_tls(ssl)
        server = SimServer(loop, protocol_factory, backlog)
        if sock is not None:
            host, port = sock.getsockname()
        wanted = [host] if host is None or isinstance(host, str) else list(host)
        number = int(port or 0)
        for name in wanted:
            local = name if name is None or name in ANY else self._net.resolve(loop.host, name)
            bound = loop.host.bind(socket.SOCK_STREAM, local, number, server, shared=bool(reuse_port))
            server.names.append(bound)
        if sock is not None:
            sock.name = server.names[0]
        if start_serving:
            await server.start_serving()
        return server

    async def create_connection(
        self,
        loop: SimLoop,
        protocol_factory: Any,
        host: Any,
        port: Any,
        *,
        sock: SimSocket | None = None,
        ssl: Any = None,
        local_addr: SocketAddress | None = None,
        **options: Any,
    ) -> tuple[SimStream, Any]:
        """Open a connection and return its transport and protocol, like asyncio's ``loop.create_connection``.

        Raises ``OSError`` if the connection is refused or times out or the host is unknown, and ``NotImplementedError``
        for TLS.
        """
        _refuse_tls(ssl)
        if sock is None:
            stream = await self.connect(loop, host, int(port), local_addr)
        elif sock.stream is not None:
            stream = sock.stream
        else:
            raise ValueError(f"{sock!r} is not connected; await loop.sock_connect(sock, address) first")
        if stream.gone:
            raise ConnectionResetError(errno.ECONNRESET, os.strerror(errno.ECONNRESET))
        protocol = protocol_factory()
        stream.start(protocol)
        return stream, protocol

    async def sock_connect(self, loop: SimLoop, sock: SimSocket, address: SocketAddress) -> None:
        """Connect a socket that the caller has created, like asyncio's ``loop.sock_connect``."""
        stream = await self.connect(loop, address[0], int(address[1]), sock.name)
        sock.stream = stream
        sock.name = stream.get_extra_info("sockname")
        sock.peer = stream.get_extra_info("peername")

    async def connect(self, loop: SimLoop, host: Any, port: int, local: SocketAddress | None) -> SimStream:
        """Perform the handshake and return the client's end of the connection, with no protocol attached yet."""
        source = loop.host
        address = self._net.resolve(source, host or LOOPBACK)
        own = LOOPBACK if address.startswith("127.") else source.address
        near = (own, local[1] if local is not None and local[1] else source.free_port(socket.SOCK_STREAM))
        attempt = _StreamAttempt(loop, near, (address, port))
        attempt.future = loop.create_future()
        self.send_syn(attempt)
        try:
            stream: SimStream = await attempt.future
        except BaseException:
            attempt.given_up = True
            raise
        return stream

    def send_syn(self, attempt: ConnectAttempt) -> None:
        loop = attempt.loop
        if attempt.given_up or loop.dead:
            return
        net = self._net
        source = loop.host
        if net.scheduler.now - attempt.since >= net.config.tcp_timeout_s:
            attempt.failed(_os_error(errno.ETIMEDOUT, f"connect to {attempt.target}"))
            return
        host = net.find(source, attempt.target[0])
        if host is source:
            net.scheduler.after(net.config.loopback_latency_s, self._syn_arrives, (loop, attempt, host))
            return
        link = None if host is None else net.links.get(source.name, host.name)
        if host is not None and link is not None and not link.cut and not _lost(link.loss, source):
            net.scheduler.after(net.draw_s(link, source, host), self._syn_arrives, (loop, attempt, host))
        else:
            self._retry(attempt)

    def _retry(self, attempt: ConnectAttempt) -> None:
        """Schedule a retransmission of an unanswered SYN, with exponential backoff."""
        self._net.scheduler.after(attempt.retry_s, self.send_syn, attempt)
        attempt.retry_s *= 2

    def _syn_arrives(self, item: tuple[SimLoop, ConnectAttempt, Host]) -> None:
        loop, attempt, host = item
        if attempt.given_up or loop.dead:
            return
        net = self._net
        source = loop.host
        back_s = net.config.loopback_latency_s
        if host is not source:
            there = net.links.get(source.name, host.name)
            back = net.links.get(host.name, source.name)
            if host.down or there.cut or back.cut or _lost(back.loss, host):
                self._retry(attempt)
                return
            back_s = net.draw_s(back, host, source)
        # Network.find has already ensured that a loopback address is reached only from its own host.
        server = host.sockets.get((socket.SOCK_STREAM, attempt.target[0], attempt.target[1]))
        net.scheduler.trace.message(net.scheduler.now, b"C", source.index, host.index, b"")
        if server is None or not server.is_serving():
            error = ConnectionRefusedError(
                errno.ECONNREFUSED, f"Connect call failed {attempt.target}: nobody listens there on {host.name}"
            )
            net.scheduler.after(back_s, attempt.failed, error)
        elif not server.takes():
            self._retry(attempt)
        else:
            attempt.accepted(server, back_s)


def _lost(probability: float, host: Host) -> bool:
    return probability > 0 and host.rng.random() < probability


def _set_outcome(attempt: _StreamAttempt, stream: SimStream | None, error: OSError | None) -> None:
    future = attempt.future
    if future.done():
        if stream is not None:
            stream.abort()
    elif error is not None:
        future.set_exception(error)
    else:
        future.set_result(stream)


def _refuse_tls(ssl: Any) -> None:
    if ssl:
        raise NotImplementedError("TLS is not simulated, because it needs the operating system's entropy; omit ssl")
