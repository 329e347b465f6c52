"""The ABD register: linearizable reads and writes without a leader or consensus."""

from __future__ import annotations

from collections.abc import Hashable
from dataclasses import dataclass
from typing import Any, Final, NamedTuple

import gostore as gs
from gostore.algorithms.quorum_register import QuorumRegister


class Tag(NamedTuple):
    """The timestamp of a write. ``writer`` orders concurrent writes that have chosen the same number."""

    number: int
    writer: str


@dataclass(frozen=True)
class Version:
    """A value with the tag of its write."""

    tag: Tag
    value: Any


UNWRITTEN: Final = Version(Tag(0, ""), None)


@dataclass(frozen=True)
class Query:
    """The first phase: a call that returns the replica's version."""

    key: str


@dataclass(frozen=True)
class Store:
    """The second phase: a call that returns when the replica has this version or a later one."""

    key: str
    version: Version


@gs.solves("register", cost="messages == 4 * (n - 1) * requests")
@gs.assumes(
    channels="lossy",
    topology="complete",
    faults="crash-recovery",
    tolerates="minority",
    membership="fixed",
    timely_delay_s=("timeout_s", 2),  # A round trip must fit into the longest wait, which is four timeouts.
    only_for_progress=["timely_delay_s"],
)
@gs.shows("gostore.algorithms.demos.abd")
class ABD(QuorumRegister):
    """The ABD register asks a majority for the latest version, and then stores one at a majority.

    Problem: A shared register with many writers. Any node accepts ``read()`` and ``write(value)``, with an optional key
    as the first argument. There is no ``cas``, because that would solve consensus.

    Assumptions: A fixed set of nodes that crash and recover with their disks. Messages may be lost, duplicated,
    reordered and delayed.

    Guarantee: Requests are linearizable, and complete while their node reaches a majority. No crash of a minority
    delays them. A write that its client repeats, as with ``retry=True``, is a second write, and may take effect again.

    Cost: Two round trips and 4(n - 1) messages per request.

    Left out: Bounded timestamps, reconfiguration, the read that skips its second phase when a whole majority agrees,
    and a limit on the requests that a node has under way.

    Source: Attiya, Bar-Noy and Dolev, "Sharing Memory Robustly in Message-Passing Systems", JACM 42(1), 1995; with
    many writers as in Lynch and Shvartsman, FTCS 1997.

    Args:
        timeout_s: The time after which a node asks a quorum again.
    """

    @classmethod
    def example(cls) -> gs.Specification:
        """Return a write that overlaps two consecutive reads at different nodes."""
        ask: dict[str, list[Any]] = {"alice": [("n1", "write", 1)], "bob": [("n1", "read"), ("n2", "read")]}
        return gs.problems.specify(cls, 3, ask=ask, check="register", timers=0, progress="sometimes")

    @classmethod
    def example_crash(cls) -> gs.Specification:
        """Return a write and a later read at another node, during which any node may crash."""
        ask: dict[str, list[Any]] = {"alice": [("n1", "write", 1), ("n2", "read")]}
        return gs.problems.specify(cls, 3, ask=ask, timers=0, crashes=1)

    def quorum_size(self) -> int:
        """Return the size of a quorum. Any two quorums must share a node."""
        return len(self.me.nodes()) // 2 + 1

    async def query(self, key: str) -> Version:
        """Return the latest version that a quorum knows, which is at least that of every completed request."""
        self.me.explain("asks all for their versions, and awaits a majority")
        versions: dict[str, Version] = await self.gather(key, Query(key), self.quorum_size())
        return max(versions.values(), key=lambda version: version.tag)

    async def write(self, key: str, value: Any, write_id: Hashable) -> None:
        latest = await self.query(key)
        version = Version(Tag(latest.tag.number + 1, str(write_id)), value)
        self.me.explain("asks all to store {} with the next timestamp, {}", value, version.tag.number)
        await self.gather(key, Store(key, version), self.quorum_size())
        self.me.explain("completes the write: a majority stores it")

    async def read(self, key: str) -> Any:
        latest = await self.query(key)
        self.me.explain("finds {} with the highest timestamp, and first writes it back", latest.value)
        await self.write_back(key, latest)
        self.me.explain("returns {}, which no later read can miss", latest.value)
        return latest.value

    async def write_back(self, key: str, version: Version) -> None:
        """Complete the write that a read has seen. Otherwise, a later read could return an older value."""
        await self.gather(key, Store(key, version), self.quorum_size())

    def on_call(self, sender: str, message: Query | Store) -> Version | None:
        stored: Version = self.me.storage.get(message.key, UNWRITTEN)
        if isinstance(message, Query):
            value = stored.value if stored.tag.number else "no value"
            self.me.explain("reports {} with the timestamp {}", value, stored.tag.number)
            return stored
        if self.replaces(message.version, stored):
            self.me.storage[message.key] = message.version
            self.me.explain("stores {}, whose timestamp is higher than its own", message.version.value)
        else:
            self.me.explain("keeps its own version, which is at least as new")
        return None

    def replaces(self, version: Version, stored: Version) -> bool:
        """Return whether a replica should store ``version``. A delayed message must not undo a later write."""
        return version.tag > stored.tag
