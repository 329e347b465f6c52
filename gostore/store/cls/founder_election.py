"""The election of one founder among the starting nodes that ``gostore init`` has prepared.

A deployment tool may prepare every machine. If each of these nodes founded a cluster, each cluster would acknowledge
writes that the others never see. So whenever two starting nodes meet, they tell each other all candidates that they
know, and each asks these directly from then on. Only a node that still is the best candidate at its deadline founds.

Each node listens before it asks. Of two nodes of which one lists the other, at least one therefore learns of the other
before it decides, unless they cannot reach each other. Each new candidate postpones the deadline, because that one may
be founding just now. A loser keeps listening until the winner's cluster exists, since it may be the only contact of a
node that starts later. For the same reason, a node that is still joining passes on the candidates that ask it.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from itertools import starmap
from typing import Any, NamedTuple

from gostore.common.address import Address
from gostore.common.errors import GoStoreError
from gostore.common.system.env import Env
from gostore.store.comm import Call, Endpoint, remote, service


class Candidate(NamedTuple):
    """A node that may found the cluster. The least one is the best, so a node that has decided beats all others."""

    is_undecided: bool
    name: str
    host: str
    tcp_port: int

    @property
    def address(self) -> Address:
        return Address(self.host, self.tcp_port, 0)


@service("founder")
class FounderElection:
    """One starting node's part in the election. ``may_found()`` tells whether it has been prepared by now.

    ``arrival_s`` is the time for which a candidate looks for the cluster of another one.
    """

    def __init__(self, env: Env, address: Address, may_found: Callable[[], bool], arrival_s: float) -> None:
        self._env = env
        self._me = Candidate(True, env.name, address.host, address.tcp_port)
        self._known: dict[Address, Candidate] = {}
        self._arrival_s = arrival_s
        self._news_s = asyncio.get_running_loop().time()
        """When the election began, or was last postponed."""
        self.may_found = may_found

    @remote
    async def exchange(self, call: Call, theirs: list[list[Any]]) -> list[Candidate]:
        """Note the candidates that the caller knows, and return all that this node knows."""
        return self._merge(theirs)

    async def exchange_with(self, asker: Endpoint, contact: Address, timeout_s: float) -> None:
        """Exchange the known candidates with another starting node."""
        with suppress(GoStoreError):  # It has finished or ended its start, which the next round finds out.
            reply = await asker.call(contact, "founder", "exchange", self._merge(), timeout_s=timeout_s)
            self._merge(reply.value)
            if (winner := self._winner()) is not None and winner.is_undecided and winner.address == contact:
                self.postpone()  # The winner may be waiting for a contact of its own.

    def postpone(self) -> None:
        """Begin the wait for the deadline anew."""
        self._news_s = asyncio.get_running_loop().time()

    def is_winning(self) -> bool:
        return self._winner() is None

    def rivals(self) -> list[Address]:
        """Return the addresses of the other candidates."""
        return [address for address in self._known if address != self._me.address]

    def is_due(self) -> bool:
        """Return whether it is time to :meth:`close`. A loser waits twice as long, for the winner's cluster."""
        periods = 1 if self._winner() is None else 2
        return self.may_found() and asyncio.get_running_loop().time() >= self._news_s + periods * self._arrival_s

    def close(self) -> Address | None:
        """Decide, and return the address of the node that founds in place of this one, if there is one."""
        if (winner := self._winner()) is not None:
            return winner.address
        self._known[self._me.address] = self._me._replace(is_undecided=False)
        return None

    def _winner(self) -> Candidate | None:
        """Return the best candidate, unless that is this node."""
        best = min(self._merge(), default=self._me)
        return None if best == self._me else best

    def _merge(self, theirs: Iterable[Sequence[Any]] = ()) -> list[Candidate]:
        # A node that is prepared only after it has answered a candidate must yield, because that one may have founded.
        if not self._known and self.may_found():
            self._known[self._me.address] = self._me
        for candidate in starmap(Candidate, theirs):
            if candidate.address not in self._known and self.may_found():
                self.postpone()
                self._env.log.warning(
                    "gostore init has prepared both %s and %s: only one of them founds a cluster, and the other joins",
                    candidate.name, self._me.name,
                )  # fmt: skip
            self._known[candidate.address] = min(candidate, self._known.get(candidate.address, candidate))
        return list(self._known.values())
