"""The identity of a client's request (``request.id``), which all attempts of the request share.

It consists of the client's name and a count of that client's requests, as in the client sessions of Raft (Ongaro,
"Consensus: Bridging Theory and Practice", section 6.3). It does not depend on the order in which the requests of
different clients arrive, so a request has the same identity in every engine.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Self

RequestId = tuple[str, int]


class RequestIds:
    """Gives each request the next identity of its client. ``earlier`` names the client of each request so far.

    Each client counts on from ``base``.
    """

    def __init__(self, earlier: Iterable[object] = (), base: int = 0) -> None:
        self.base = base
        self._counts: dict[str, int] = {}
        for client in earlier:
            self.next_of(client)

    def next_of(self, client: object) -> RequestId:
        """Count a request of ``client``, and return its identity. The first has the number ``base + 1``."""
        name = str(client)
        self._counts[name] = self._counts.get(name, self.base) + 1
        return name, self._counts[name]


class RequestNumber(int):
    """The number by which an engine knows one attempt of a request, together with the request's identity.

    It is an integer, so that it passes through the wrappers of a core, which labs may define, as the number alone did.
    """

    id: RequestId

    def __new__(cls, number: int, identity: Iterable[object]) -> Self:
        client, count = identity
        if not isinstance(client, str) or not isinstance(count, int):
            raise TypeError(f"the identity of a request is a name and a number, not {identity!r:.60}")
        self = super().__new__(cls, number)
        self.id = (client, count)
        return self

    def __reduce__(self) -> tuple[object, ...]:
        return RequestNumber, (int(self), self.id)


def identity_of(number: int) -> RequestId:
    """Return the identity of the request ``number``.

    A request that no client's history has, such as a search's ``peek``, gets an empty name and its number.
    """
    return number.id if isinstance(number, RequestNumber) else ("", number)
