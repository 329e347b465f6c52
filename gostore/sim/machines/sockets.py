"""Simulated socket objects, which store options and addresses but never reach the operating system.

Libraries get a transport's socket to set options or read its addresses, and some (aiohttp's client) create the socket
themselves and pass it to the event loop. Both uses work. Reading, writing or connecting without the event loop does
not.
"""

from __future__ import annotations

import socket
from typing import TYPE_CHECKING, Any, NoReturn

from gostore.sim.machines import determinism_guard

if TYPE_CHECKING:
    from gostore.sim.machines.tcp_streams import SimStream

SocketAddress = tuple[str, int]


class SimSocket:
    """A stand-in for a TCP or UDP socket over IPv4. It stores options, and rejects blocking calls."""

    def __init__(
        self,
        family: int = socket.AF_INET,
        type: int = socket.SOCK_STREAM,
        proto: int = 0,
        fileno: int | None = None,
    ) -> None:
        family = socket.AF_INET if family == -1 else family
        type = socket.SOCK_STREAM if type == -1 else type
        if fileno is not None or family not in (socket.AF_INET, socket.AF_INET6):
            determinism_guard.forbid(
                f"socket.socket(family={family!r}, fileno={fileno!r}): only TCP and UDP are simulated"
            )
        self.family = socket.AddressFamily(family)
        self.type = socket.SocketKind(type)
        self.proto = proto
        self.name: SocketAddress | None = None
        self.peer: SocketAddress | None = None
        self.stream: SimStream | None = None  # set when the event loop has connected the socket
        self._options: dict[tuple[int, int], Any] = {}

    @classmethod
    def named(cls, type: int, name: SocketAddress, peer: SocketAddress | None = None) -> SimSocket:
        """Create the socket object that describes a transport with the given local and peer addresses."""
        sock = cls(socket.AF_INET, type, socket.IPPROTO_TCP if type == socket.SOCK_STREAM else socket.IPPROTO_UDP)
        sock.name = name
        sock.peer = peer
        return sock

    def __repr__(self) -> str:
        return f"<SimSocket {self.type.name} {self.name} -> {self.peer}>"

    def fileno(self) -> int:
        """Return -1, because a simulated socket has no file descriptor."""
        return -1

    def getsockname(self) -> SocketAddress:
        return self.name if self.name is not None else ("0.0.0.0", 0)  # noqa: S104 - the address of an unbound socket

    def getpeername(self) -> SocketAddress:
        if self.peer is None:
            raise OSError(107, "Transport endpoint is not connected")
        return self.peer

    def setsockopt(self, level: int, option: int, value: Any, *size: int) -> None:
        self._options[level, option] = value

    def getsockopt(self, level: int, option: int, *size: int) -> Any:
        return self._options.get((level, option), 0)

    def setblocking(self, flag: bool) -> None:
        """Do nothing. A simulated socket never blocks, because the event loop does all input and output."""

    def settimeout(self, value: float | None) -> None:
        """Do nothing. Timeouts are handled by the event loop."""

    def gettimeout(self) -> float:
        return 0.0

    def getblocking(self) -> bool:
        return False

    def set_inheritable(self, inheritable: bool) -> None:
        """Do nothing, because there is no file descriptor to inherit."""

    def bind(self, address: SocketAddress) -> None:
        """Store the address. The event loop binds it when the socket is passed to the loop."""
        self.name = (address[0], address[1])

    def listen(self, backlog: int = 100) -> None:
        """Do nothing. The event loop starts listening when the socket is passed to it."""

    def shutdown(self, how: int) -> None:
        if self.stream is not None:
            self.stream.write_eof()

    def close(self) -> None:
        if self.stream is not None and not self.stream.started:
            self.stream.abort()
        self.stream = None

    def detach(self) -> int:
        return -1

    def __enter__(self) -> SimSocket:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def _blocking(self, *args: Any, **keywords: Any) -> NoReturn:
        determinism_guard.forbid("a socket was used without the event loop; use asyncio's streams or transports")

    connect = connect_ex = accept = send = sendall = sendto = sendmsg = sendfile = _blocking
    recv = recv_into = recvfrom = recvfrom_into = recvmsg = makefile = dup = _blocking
