"""The identity of a client's request (``request.id``), which all attempts of the request share.

It consists of the client's name and a count of that client's requests, as in the client sessions of Raft (Ongaro,
"Consensus: Bridging Theory and Practice", section 6.3). It does not depend on the order in which the requests of
different clients arrive, so a request has the same identity in every engine.

In an open loop, each request is from a new client, and a server that remembered every client would grow for ever. Such
*one-time clients* therefore borrow a *connection* from a pool, and their requests also have a place in its session.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import Self

RequestId = tuple[str, int]

Session = tuple[int, int]
"""A connection, and the count of its requests."""


class PooledId(tuple[str, int]):
    """The identity of a request that has a ``session``."""

    session: Session


def with_session(identity: RequestId, session: Session) -> RequestId:
    """Return an identity that also carries its request's place in the session of a connection."""
    pooled = PooledId(identity)
    pooled.session = session
    return pooled


class RequestIds:
    """Gives each request the next identity of its client. ``earlier`` names the client of each request so far.

    Each client counts on from ``base``.
    """

    def __init__(self, earlier: Iterable[object] = (), base: int = 0) -> None:
        self.base = base
        self.connections: dict[str, int] = {}
        """The connection that each one-time client has used."""
        self._idle_connections: list[int] = []
        self._busy_connections = 0
        self._counts: dict[str | int, int] = {}  # by client, and by connection
        for client in earlier:
            self.next_of(client)

    def next_of(self, client: object) -> RequestId:
        """Count a request of ``client``, and return its identity. The first has the number ``base + 1``."""
        name = str(client)
        identity = name, self._count(name)
        connection = self.connections.get(name)
        return identity if connection is None else with_session(identity, (connection, self._count(connection)))

    def _count(self, sender: str | int) -> int:
        self._counts[sender] = self._counts.get(sender, self.base) + 1
        return self._counts[sender]

    @contextmanager
    def connected(self, client: str) -> Iterator[None]:
        """Lend a connection to a one-time client, which makes all attempts of all its requests within the context."""
        connection = self._idle_connections.pop() if self._idle_connections else self._busy_connections
        self.connections[client] = connection
        self._busy_connections += 1
        try:
            yield
        finally:
            self._busy_connections -= 1
            self._idle_connections.append(connection)


class RequestNumber(int):
    """The number by which an engine knows one attempt of a request, together with the request's identity.

    It is an integer, so that it passes through the wrappers of a core, which labs may define, as the number alone did.
    """

    id: RequestId
    session: Session | None = None

    def __new__(cls, number: int, identity: Iterable[object]) -> Self:
        client, count = identity
        if not isinstance(client, str) or not isinstance(count, int):
            raise TypeError(f"the identity of a request is a name and a number, not {identity!r:.60}")
        self = super().__new__(cls, number)
        self.id = (client, count)
        if isinstance(identity, PooledId):
            self.session = identity.session
        return self

    def __reduce__(self) -> tuple[object, ...]:
        return RequestNumber, (int(self), self.id)


def identity_of(number: int) -> RequestId:
    """Return the identity of the request ``number``.

    A request that no client's history has, such as a search's ``peek``, gets an empty name and its number.
    """
    return number.id if isinstance(number, RequestNumber) else ("", number)
