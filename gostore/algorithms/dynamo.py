"""Dynamo's replication: consistent hashing, N, R and W, version vectors, read repair and hinted handoff."""

from __future__ import annotations

import hashlib
from bisect import bisect_left
from collections.abc import Hashable, Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

import gostore as gs
from gostore.algorithms.parameters import check_count
from gostore.algorithms.quorum_register import QuorumRegister
from gostore.algorithms.value_checks import TOO_LARGE, fits_into_message
from gostore.algorithms.version_ranges import Gap, Range, gaps_between, overlaps, seen_ranges

SIBLINGS_MAX: Final = 16
"""The number of siblings beyond which a replica reconciles them, because they all travel in one message."""

PUT_SIBLINGS_MAX: Final = 64
"""The number from which a replica refuses a ``put``. Comparing siblings takes time that is quadratic in it."""

_MERGE_SIBLINGS: Final = "get them, and put their merged value with that context"

SESSIONS_MAX: Final = 10_000
"""The most pairs of a client and a key whose context a node remembers. It forgets the least recently used one."""


@dataclass(frozen=True)
class Version:
    """A value with its version vector, which has a counter for each node that has coordinated a write.

    ``gaps`` are the writes below these counters that the version has not seen. ``rank`` orders siblings: it is higher
    than that of each write that had completed when this one began.
    """

    clock: dict[str, int]
    value: Any
    gaps: tuple[Gap, ...] = ()
    rank: int = 0

    def seen(self, node: str) -> list[Range]:
        """Return the ranges of the writes of ``node`` that this version overwrites or is."""
        return seen_ranges(self.clock, self.gaps, node)

    def descends_from(self, other: Version) -> bool:
        """Return whether this version is ``other`` or overwrites it."""
        if any(overlaps(gap, other.seen(gap[0])) for gap in self.gaps):
            return False
        return all(self.clock.get(node, 0) >= count for node, count in other.clock.items())


@dataclass(frozen=True)
class PutVersion(Version):
    """A version from ``put``. Its clients merge siblings themselves, so no replica may reconcile it."""


@dataclass(frozen=True)
class Get:
    """A call that returns the replica's versions of a key."""

    key: str


@dataclass(frozen=True)
class Put:
    """Versions for a replica to merge with its own: a call for a write, and a plain message for a read repair."""

    key: str
    versions: list[Version]


def _with_version(latest: list[Version], version: Version) -> list[Version]:
    """Return the siblings that remain when ``version`` joins them."""
    if any(kept.descends_from(version) for kept in latest):
        return latest
    return [*(kept for kept in latest if not version.descends_from(kept)), version]


def siblings(versions: Iterable[Version]) -> list[Version]:
    """Return the versions that no other one overwrites, in an order that is the same on every node."""
    latest: list[Version] = []
    for version in versions:
        latest = gs.call_with_own_limit(_with_version, latest, version)  # each replica may have other siblings
    return sorted(latest, key=lambda version: (version.rank, sorted(version.clock.items()), version.gaps))


def merged(versions: Sequence[Version], value: Any = None) -> Version:
    """Return a version that has seen exactly what ``versions`` have. Without a value, it is the context of a read."""
    nodes = sorted({node for version in versions for node in version.clock})
    clock = {node: max(version.clock.get(node, 0) for version in versions) for node in nodes}
    gaps = [gap for node in nodes for gap in gaps_between(node, [each for one in versions for each in one.seen(node)])]
    return Version(clock, value, tuple(gaps), max((version.rank for version in versions), default=0))


def is_context(context: object, key: str) -> bool:
    """Return whether a client's argument has the form in which ``get`` returns the context of ``key``."""
    match context:
        case {"key": str(own_key), "clock": dict(clock), "gaps": list(gaps), "rank": int()} if own_key == key:
            is_clock = all(isinstance(node, str) and isinstance(count, int) for node, count in clock.items())
            return is_clock and all(isinstance(gap, list) and list(map(type, gap)) == [str, int, int] for gap in gaps)
    return False


def clocks(versions: Iterable[Version]) -> list[dict[str, int]]:
    """Return the version vectors, which identify the versions even if their values cannot be compared."""
    return [version.clock for version in versions]


class Overflow(Exception):
    """The versions of a key do not fit into one message, even when they are reconciled."""


def position(name: str) -> bytes:
    """Return the place of a node or a key on the ring."""
    return hashlib.sha256(name.encode()).digest()


@gs.solves("register", consistency="regular", keeps_siblings=True)
@gs.assumes(
    channels="lossy",
    topology="complete",
    nodes_min=3,
    faults="crash-recovery",
    tolerates=1,
    membership="fixed",
    timely_delay_s=("timeout_s", 2),  # A round trip must fit into the longest wait, which is four timeouts.
    only_for_progress=["timely_delay_s"],
)
@gs.shows("gostore.algorithms.demos.dynamo")
class Dynamo(QuorumRegister):
    """Dynamo stores each key on ``n`` nodes of a ring, and waits for ``r`` of them to read and for ``w`` to write.

    Problem: A highly available key-value store. Any node accepts the paper's ``get()``, which returns ``[values,
    context]``, and ``put(value, context)``, which overwrites only those values; the context of a first write is None.
    Writes that have not seen each other become *siblings*. ``read()`` merges them with :meth:`reconcile`, and
    ``write(value)`` uses the context of its client's last read at the same node. Without one, it overwrites all values
    or, if a subclass has its own :meth:`reconcile`, becomes a sibling. Each request may begin with a key. By default,
    (n, r, w) is (3, 2, 2). With ``sloppy=True``, each timeout adds the next node of the ring as a stand-in, which hands
    its versions to the owners when they are back.

    Assumptions: A fixed set of nodes that crash and recover with their disks. Messages may be lost, duplicated,
    reordered and delayed.

    Guarantee: A write with a context never replaces a version that its client has not seen. With r + w > n, 2w > n and
    no sloppy quorums, a read never returns a value that a completed, later ``write`` has overwritten. This is weaker
    than linearizability: two reads during a write may see its value and then the old one. Otherwise, reads may be
    stale. A read completes while its node reaches ``r`` owners, and a write while it reaches ``w``.

    Cost: At an owner of the key, ``get``, ``put`` and ``read`` take one round trip and 2(n - 1) messages, and one more
    for each repair. ``write`` first asks for the present versions, to rank above them, and so takes twice as much.

    Left out: Virtual nodes, membership changes, gossip, truncated version vectors, anti-entropy with Merkle trees, and
    a limit on the requests under way. Any node coordinates, not only an owner. Unlike the paper's, the vectors have
    exceptions. A replica reconciles the values of ``write`` beyond 16 siblings, and refuses a ``put`` beyond 64, or
    earlier if they fill a message. A subclass's own :meth:`reconcile` gets both kinds beyond 16.

    Source: DeCandia and others, "Dynamo: Amazon's Highly Available Key-value Store", SOSP 2007, sections 4.2 to 4.6.

    Args:
        n: The number of nodes that store each key.
        r: The replies that a read needs, by default a majority of ``n``.
        w: The replies that a write needs, by default a majority of ``n``.
        sloppy: Whether other nodes stand in for owners that do not reply.
        timeout_s: The time after which a node asks a quorum again.
    """

    operands = {"read": (), "write": ("value",), "get": (), "put": ("value", "context")}  # noqa: RUF012

    last_read: Version | None = None
    """The context of the value that :meth:`read` has just returned."""

    def __init__(
        self,
        me: gs.Me,
        n: int = 3,
        r: int | None = None,
        w: int | None = None,
        sloppy: bool = False,
        **parameters: Any,
    ) -> None:
        super().__init__(me, **parameters)
        self.n = check_count("n", n, len(me.nodes()))
        self.r = check_count("r", r, self.n)
        self.w = check_count("w", w, self.n)
        self.sloppy = sloppy
        self.ring = sorted(me.nodes(), key=position)
        self.sessions: dict[tuple[Hashable, str], Version] = {}  # the context of each client that has read a key here

    @classmethod
    def example(cls) -> gs.Specification:
        """Return a client that writes at one node and then reads at another."""
        ask: dict[str, list[Any]] = {"alice": [("n1", "write", 1), ("n2", "read")]}
        return gs.problems.specify(cls, 3, ask=ask, check="register", timers=0, crashes=1)

    @classmethod
    def example_siblings(cls) -> gs.Specification:
        """Return two puts that have not seen each other, and a get, which must return both values."""
        ask: dict[str, list[Any]] = {"alice": [("n1", "put", 1, None), ("n2", "put", 2, None), ("n1", "get")]}
        check = gs.check.replied(gs.problems.no_sibling_is_lost)
        return gs.problems.specify(cls, 3, ask=ask, check=check, timers=0, partition=[["n3"]])

    def preference_list(self, key: str) -> list[str]:
        """Return the nodes clockwise from a key. The first ``n`` are its owners."""
        first = bisect_left(self.ring, position(key), key=position)
        return self.ring[first:] + self.ring[:first]

    def replicas(self, key: str, attempt: int = 0) -> Sequence[str]:
        stand_ins = attempt if self.sloppy else 0
        return self.preference_list(key)[: self.n + stand_ins]

    # The coordinator

    async def get(self, key: str) -> dict[str, list[Version]]:
        """Return the versions of the first ``r`` replicas that reply."""
        self.me.explain("asks the key's {} owners for their versions, and waits for {}", self.n, self.r)
        return await self.gather(key, Get(key), self.r)

    async def serve(self, request: gs.Request, key: str, operands: tuple[Any, ...]) -> None:
        if request.kind == "put" and operands[1] is not None and not is_context(operands[1], key):
            request.fail("expected the context that get has returned for this key, or None for a first write")
            return
        try:
            if request.kind == "get":
                request.reply(await self.values_and_context(key))
            elif request.kind == "put":
                await self.put_with_context(key, *operands)
                request.reply()
            elif request.kind == "read":
                await self.serve_read(request, key)
            else:
                await super().serve(request, key, operands)
        except Overflow as error:
            request.fail(str(error))

    async def latest_versions(self, key: str) -> list[Version]:
        """Return the siblings that ``r`` replicas know, and repair those of them that are stale."""
        replies = await self.get(key)
        latest = self.compacted(key, siblings(version for versions in replies.values() for version in versions))
        for replica, versions in replies.items():
            if clocks(versions) != clocks(latest):
                self.me.explain("repairs the stale replica {}", replica)
                if len(latest) == 1 or fits_into_message(self.me, (key, latest)):
                    self.me.send(replica, Put(key, latest))  # read repair
        return latest

    async def values_and_context(self, key: str) -> list[Any]:
        """The paper's ``get``. The context consists of plain values, so that any client can keep it."""
        latest = await self.latest_versions(key)
        # The replicas may have accepted different siblings.
        if len(latest) > 1 and not fits_into_message(self.me, (key, latest)):
            raise Overflow(f"the list of the siblings {TOO_LARGE}; use read and write, which reconcile them")
        self.me.explain("returns {}, and a context with their clocks", [version.value for version in latest])
        seen = merged(latest)
        context = {"key": key, "clock": seen.clock, "gaps": [list(gap) for gap in seen.gaps], "rank": seen.rank}
        return [[version.value for version in latest], context]

    async def serve_read(self, request: gs.Request, key: str) -> None:
        """Answer a read, and remember its context for the client's next write."""
        value = await self.read(key)
        # No other callback has run since the read returned, so the context is that of this value.
        if self.last_read is not None:
            self.remember_context(request.id[0], key, self.last_read)
            self.last_read = None
        try:
            request.reply(value)
        except (TypeError, ValueError) as error:
            request.fail(f"the reconciled value cannot be sent: {error}")

    def remember_context(self, client: Hashable, key: str, context: Version) -> None:
        """Keep what a client has seen of a key."""
        self.sessions.pop((client, key), None)
        self.sessions[client, key] = context
        if len(self.sessions) > SESSIONS_MAX:
            del self.sessions[next(iter(self.sessions))]

    async def read(self, key: str) -> Any:
        latest = await self.latest_versions(key)
        self.last_read = merged(latest)
        return self.reconcile([version.value for version in latest]) if latest else None

    def reconcile(self, values: list[Any]) -> Any:
        """Merge the values of siblings. This picks the last one written; a shopping cart would return their union."""
        return values[-1]

    def _merges_values(self) -> bool:
        """Return whether a subclass knows how to merge siblings, whereas :meth:`reconcile` drops all but one."""
        return type(self).reconcile is not Dynamo.reconcile

    async def present_versions(self, key: str) -> list[Version]:
        """Return the versions that a write should rank above. A write never needs more than ``w`` replicas."""
        replies = None
        if self.w < self.r:
            try:
                replies = await self.me.quorum(Get(key), self.r, self.timeout_s, nodes=self.replicas(key))
            except TimeoutError:
                self.me.explain("reaches fewer than {} owners, and goes on with {}", self.r, self.w)
                replies = await self.gather(key, Get(key), self.w)
        return [version for versions in (replies or await self.get(key)).values() for version in versions]

    async def write(self, key: str, value: Any, write_id: Hashable) -> None:
        client = write_id[0] if isinstance(write_id, tuple) else None
        context = self.sessions.get((client, key))
        if context is None and self._merges_values():
            context = Version({}, None)  # the client may have read at another node, so the write becomes a sibling
        present = await self.present_versions(key)
        if context is None:
            version = Version(self.next_clock(present), value)
            await self.replicate(key, version, [each for each in present if version.descends_from(each)])
        else:
            version = self.successor_of(key, context, value)
            await self.replicate(key, version, [context, *present])
            self.remember_context(client, key, merged([self.sessions.get((client, key), context), version]))

    async def put_with_context(self, key: str, value: Any, context: dict[str, Any] | None) -> None:
        """The paper's ``put``: write a version that overwrites exactly what ``context`` has seen."""
        seen = Version({}, None)
        if context is not None:
            seen = merged(
                [Version(context["clock"], None, tuple(sorted(map(tuple, context["gaps"]))), context["rank"])]
            )
        version = self.successor_of(key, seen, value)
        if not self._merges_values():
            version = PutVersion(version.clock, version.value, version.gaps, version.rank)
        await self.replicate(key, version, [seen])

    def successor_of(self, key: str, context: Version, value: Any) -> Version:
        """Return a new version that has seen ``context``, but no other write of this node to the key."""
        clock = self.next_clock([context])
        previous, _ = self.me.storage.get(("written", key), (0, 0))
        # The counters since this node's previous write to the key belong to other keys, so they need no gap.
        own_gaps = gaps_between(self.me.name, [*context.seen(self.me.name), (previous + 1, clock[self.me.name])])
        other_gaps = [gap for gap in context.gaps if gap[0] != self.me.name]
        return Version(clock, value, tuple(sorted(other_gaps + own_gaps)))

    async def replicate(self, key: str, version: Version, earlier: list[Version]) -> None:
        """Rank a new version above the ``earlier`` ones and this node's own, and wait until ``w`` replicas have it."""
        _, own_rank = self.me.storage.get(("written", key), (0, 0))
        version = replace(version, rank=1 + max([own_rank, *[each.rank for each in earlier]]))
        self.me.storage["written", key] = (version.clock[self.me.name], version.rank)
        self.me.explain(
            "writes {} with the version vector {}, and waits for {} owners", version.value, version.clock, self.w
        )
        refusals = await self.gather(key, Put(key, [version]), self.w)
        for refusal in filter(None, refusals.values()):
            raise Overflow(f"{refusal}. Some replicas may have stored the write")

    def next_clock(self, context: Iterable[Version]) -> dict[str, int]:
        """Return a new version vector that descends from all versions in ``context``."""
        clock: dict[str, int] = {}
        for version in context:
            for node, count in version.clock.items():
                clock[node] = max(count, clock.get(node, 0))
        # The counter is durable, because the context may lack an earlier write of this node.
        clock[self.me.name] = self.me.storage.get("counter", 0) + 1
        self.me.storage["counter"] = clock[self.me.name]
        return dict(sorted(clock.items()))

    # The replica

    def on_call(self, sender: str, message: Get | Put) -> list[Version] | str | None:
        if isinstance(message, Get):
            self.me.explain("reports its versions")
            return self.versions_of(message.key)
        if self._is_full_for(message):
            self.me.explain("refuses a further sibling")
            return f"the key has {PUT_SIBLINGS_MAX} siblings already; {_MERGE_SIBLINGS}"
        return self.on_message(sender, message)

    def _is_full_for(self, put: Put) -> bool:
        """Return whether a client's ``put`` would add a sibling beyond the limit."""
        if [type(version) for version in put.versions] != [PutVersion]:
            return False
        present = self.versions_of(put.key)
        return PUT_SIBLINGS_MAX <= len(present) < len(_with_version(present, *put.versions))

    def versions_of(self, key: str) -> list[Version]:
        """Return this replica's siblings of a key."""
        versions: list[Version] = self.me.storage.get(("versions", key), [])
        return versions

    def on_message(self, sender: str, put: Put) -> str | None:
        """Store versions. Return why that is impossible, or None."""
        self.me.explain("keeps each version that no other one overwrites")
        try:
            kept = self.compacted(put.key, siblings([*self.versions_of(put.key), *put.versions]))
        except Overflow as error:
            return str(error)
        if len(kept) > 1 and not fits_into_message(self.me, (put.key, kept)):
            return f"the list of the siblings {TOO_LARGE}; {_MERGE_SIBLINGS}"
        self.me.storage["versions", put.key] = kept
        self.schedule_handoff(put.key)
        return None

    def compacted(self, key: str, versions: list[Version]) -> list[Version]:
        """Reconcile the siblings from ``write``, if there are too many or too large ones. Raises :class:`Overflow`."""
        # Only these count. Older disks have unmarked versions from put, which a further put must not reconcile.
        written = [version for version in versions if not isinstance(version, PutVersion)]
        if len(written) <= 1 or (len(written) <= SIBLINGS_MAX and fits_into_message(self.me, (key, versions))):
            return versions
        self.me.explain("reconciles {} siblings, which are too many or too large to keep apart", len(written))
        version = merged(written, self.reconcile([version.value for version in written]))
        if self._merges_values() and version.value is written[-1].value:
            self.me.notify(
                f"{type(self).__name__}.reconcile has kept only the last of a key's siblings. An override also gets "
                "the values of put, which Dynamo keeps apart; return a merged value, or remove the override."
            )
        if not fits_into_message(self.me, (key, version)):
            raise Overflow(f"the reconciled value of the siblings {TOO_LARGE}")
        return siblings([version, *[other for other in versions if isinstance(other, PutVersion)]])

    # Hinted handoff

    def on_start(self) -> None:
        for name in self.me.storage:
            match name:
                case ("versions", str(key)):
                    self.schedule_handoff(key)

    def schedule_handoff(self, key: str) -> None:
        """As a stand-in, plan to pass a key's versions to its owners."""
        if self.me.name not in self.replicas(key):
            self.me.timer(key, self.timeout_s)

    async def on_timer(self, key: str) -> None:
        versions = self.versions_of(key)
        self.me.explain("hands a key over to its owners, for which it has stood in")
        try:
            refusals = await self.me.quorum(Put(key, versions), self.n, self.timeout_s, nodes=self.replicas(key))
        except TimeoutError:
            self.schedule_handoff(key)
            return
        if any(refusals.values()):
            self.schedule_handoff(key)
        elif clocks(self.versions_of(key)) == clocks(versions):  # a version that came meanwhile has its own handoff
            self.me.storage.pop(("versions", key), None)
