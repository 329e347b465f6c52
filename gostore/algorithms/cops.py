"""COPS: a key-value store that is causally consistent across data centres, and always answers locally."""

from __future__ import annotations

import math
from collections.abc import Hashable
from dataclasses import dataclass
from itertools import pairwise
from typing import Any, Final, NamedTuple

import gostore as gs
from gostore.algorithms.parameters import check_count, check_seconds
from gostore.algorithms.quorum_register import BACKOFF_STEPS_MAX, OPERANDS
from gostore.algorithms.shards import partition_of
from gostore.algorithms.state_machines import split_key
from gostore.algorithms.value_checks import flaw_of

CONTEXT_MAX: Final = 100
"""The most dependencies of a client. Beyond that, one write to :data:`SUMMARY_KEY` replaces them all."""

SUMMARY_KEY: Final = "<context>"
"""A key that no client can use, because it is the ``repr`` of no value."""

KEY_CHARACTERS_MAX: Final = 1_000
VALUE_CHARACTERS_MAX: Final = 100_000

RESENT_MAX: Final = 64
"""The most writes that a node sends again to another after a timeout. Each acknowledgement releases two more."""

RESENT_CHARACTERS: Final = 20_000
"""The size of the writes that are sent again in one timeout, so that the copies cannot fill a slow link."""

CATCH_UP_ACTIONS_PER_S: Final = 16_000
"""The most messages and saves that repeated writes cause at their receiver. More would count as a flood."""


class Version(NamedTuple):
    """The Lamport timestamp of a write, the node that has assigned it, and the key. The greatest version wins."""

    time: int
    node: str
    key: str

    def _repr_reason_(self) -> str:
        return f"version {self.time} of {self.key}"


@dataclass(frozen=True)
class Get:
    """Asks the local owner of a key for its latest write."""

    key: str


@dataclass(frozen=True)
class PutAfter:
    """Asks the local owner of a key to store a value that depends on other writes."""

    id: Any
    key: str
    value: Any
    dependencies: tuple[Version, ...]


@dataclass(frozen=True)
class Write:
    """A write on its way to another data centre, where it may be seen only after its nearest dependencies."""

    version: Version
    value: Any
    dependencies: tuple[Version, ...]


@dataclass(frozen=True)
class DepCheck:
    """Asks the local owner of a key to answer :class:`Committed` once it has committed ``version``."""

    version: Version


@dataclass(frozen=True)
class Committed:
    """The sender has committed ``version``. This answers a dependency check, and acknowledges a write."""

    version: Version


@gs.solves("causal store", cost="Write == (min(datacentres, n) - 1) * count('write')")
@gs.assumes(
    channels="lossy",
    topology="complete",
    faults="crash-recovery",
    tolerates="all but one",
    membership="fixed",
    timely_delay_s=("timeout_s", BACKOFF_STEPS_MAX / 2),
    only_for_progress=["timely_delay_s"],
)
@gs.shows("gostore.algorithms.demos.cops")
class COPS:
    """COPS answers within one data centre, and shows a write in another only after the writes that it depends on.

    Problem: Causal store. Any node accepts ``read(key)`` and ``write(key, value)``, and keeps the context of each of
    its clients, so a client must stay at one node. Consecutive nodes form a data centre, so give them the same region
    with the cluster's ``regions``. Each data centre divides all keys among its nodes.

    Assumptions: A fixed set of nodes that crash and recover with their disks. Messages may be lost, duplicated,
    reordered and delayed.

    Guarantee: Causal+ consistency: a client sees a write only after those that causally precede it, and all data
    centres converge, because the last writer wins. A request completes while its key's local owner is reachable,
    whatever happens to the other data centres.

    Cost: At most one local round trip per request. Afterwards, a write takes two messages for each other data centre,
    and there two more for each of its nearest dependencies.

    Left out: Get transactions (COPS-GT), replication within a data centre, and deleting old metadata. A dependency
    check waits for the very version, as in the authors' later system Eiger. A greater version, which the paper accepts,
    may be concurrent, and so lack the dependency's own dependencies.

    Source: Lloyd, Freedman, Kaminsky and Andersen, "Don't Settle for Eventual: Scalable Causal Consistency for
    Wide-Area Storage with COPS", SOSP 2011, section 4.

    Args:
        datacentres: The number of data centres. A single node is one.
        timeout_s: The time after which a node repeats a call or a write.
    """

    def __init__(self, me: gs.Me, datacentres: int = 2, timeout_s: float = 0.5) -> None:
        self.me = me
        self.timeout_s = check_seconds("timeout_s", timeout_s)
        nodes = me.nodes()
        count = min(check_count("datacentres", datacentres, max(len(nodes), 2)), len(nodes))
        bounds = [len(nodes) * place // count for place in range(count + 1)]
        self.members = [nodes[start:end] for start, end in pairwise(bounds)]
        self.datacentre = next(place for place, members in enumerate(self.members) if me.name in members)
        self.time: int = me.storage.get("time", 0)
        self.values: dict[str, Any] = {}
        """The latest value of each key that this node owns."""
        self.outbox: dict[str, dict[Version, Write]] = {}
        """The writes that each remote node has not acknowledged, oldest first."""
        self.blocked: dict[Version, tuple[str, Write, set[Version]]] = {}
        """The remote writes that are not visible yet, each with its sender and its missing dependencies."""
        self.dependents: dict[Version, list[Version]] = {}
        """The blocked writes that wait for each version."""
        self.watchers: dict[Version, list[str]] = {}
        """The nodes whose dependency checks wait for each version."""
        self._overdue: dict[str, dict[Version, Write]] = {}
        """The writes for each remote node that have timed out, and wait for their turn to be sent again."""
        self.recover()

    @classmethod
    def example(cls) -> gs.Specification:
        """Return two writes in one data centre, which a client of another reads in the opposite order."""
        ask: dict[str, list[Any]] = {
            "n1": [("write", "x", 1), ("write", "y", 2)],
            "n2": [("read", "y"), ("read", "x")],
        }
        return gs.problems.specify(cls, 3, ask=ask, timers=0, crashes=1, progress="sometimes")

    @classmethod
    def example_progress(cls) -> gs.Specification:
        """Return a write in one data centre and two reads in another, which must answer them and converge."""
        ask: dict[str, list[Any]] = {"n1": [("write", "x", 1)], "n2": [("read", "x"), ("read", "x")]}
        return gs.problems.specify(cls, 2, channels="fifo", ask=ask, timers=0)

    def recover(self) -> None:
        """Read the values and the unacknowledged writes from the disk. Their senders repeat the blocked writes."""
        unacknowledged = []
        for name, stored in self.me.storage.items():
            match name:
                case ("latest", key):
                    self.values[key] = stored.value
                case ("outbox", node, _, _):
                    unacknowledged.append((stored.version, node, stored))
        for version, node, write in sorted(unacknowledged):
            self.outbox.setdefault(node, {})[version] = write

    def on_start(self) -> None:
        for node in self.outbox:
            self.resend(node)

    def owner(self, key: str, datacentre: int | None = None) -> str:
        """Return the node that stores a key in a data centre, by default in this node's own."""
        members = self.members[self.datacentre if datacentre is None else datacentre]
        return members[partition_of(key, len(members))]

    # The client library (section 4.2)

    async def on_request(self, request: gs.Request) -> None:
        client, _ = request.id
        try:
            key, operands = self.parse(request)
        except TypeError as error:
            request.fail(str(error))
            return
        if request.kind == "write":
            await self.put(client, request.id, key, operands[0])
            request.reply()
            return
        write = await self.call(Get(key))
        if write is not None:
            self.observe(client, write.version)
        if len(self.context_of(client)) > CONTEXT_MAX:
            await self.put(client, request.id, SUMMARY_KEY, None)
        request.reply(write and write.value)

    def parse(self, request: gs.Request) -> tuple[str, tuple[Any, ...]]:
        """Return the ``repr`` of a request's key, and its other arguments. Raises ``TypeError`` for a wrong request."""
        if request.kind not in OPERANDS:
            raise TypeError(f"there is no request {request.kind!r}; use read or write")
        key, operands = split_key(request.kind, request.args, *OPERANDS[request.kind])
        if flaw := flaw_of(key, KEY_CHARACTERS_MAX):
            raise TypeError(f"a key {flaw}")
        if flaw := flaw_of(operands, VALUE_CHARACTERS_MAX):
            raise TypeError(f"a value {flaw}")
        return repr(key), operands

    def context_of(self, client: Any) -> tuple[Version, ...]:
        """Return the nearest dependencies of a client's next write: its last write, and what it has read since."""
        context: tuple[Version, ...] = self.me.storage.get(("context", client), ())
        return context

    def observe(self, client: Any, version: Version, implied: tuple[Version, ...] = ()) -> None:
        """Add a version to a client's context, in place of the ``implied`` ones."""
        context = self.context_of(client)
        if version not in context:
            self.me.storage["context", client] = (*[other for other in context if other not in implied], version)

    async def put(self, client: Any, request: Hashable, key: str, value: Any) -> None:
        """Write a value that depends on a client's context."""
        dependencies = self.context_of(client)
        # A retry gets the version and the dependencies of the first try, without what the client has read since.
        version, implied = await self.call(PutAfter(request, key, value, dependencies))
        self.observe(client, version, implied)

    async def call(self, message: Get | PutAfter) -> Any:
        """Call the local owner of a key until it replies."""
        owner = self.owner(message.key)
        if owner == self.me.name:
            return self.on_call(owner, message)
        attempt = 0
        while True:
            attempt += 1
            try:
                return await self.me.call(owner, message, self.timeout_s * min(attempt, BACKOFF_STEPS_MAX))
            except TimeoutError:
                continue

    # Local writes (section 4.3)

    def on_call(self, sender: str, message: Get | PutAfter) -> Any:
        if isinstance(message, Get):
            return self.me.storage.get(("latest", message.key))
        if ("put", message.id) not in self.me.storage:  # A repeated put must not overwrite a later one.
            self.me.storage["put", message.id] = self.put_after(message), message.dependencies
        return self.me.storage["put", message.id]

    def put_after(self, put: PutAfter) -> Version:
        """Commit a local write, and start to replicate it. Its client has seen the dependencies in this data centre."""
        time = 1 + max([self.time, *[dependency.time for dependency in put.dependencies]])
        write = Write(Version(time, self.me.name, put.key), put.value, put.dependencies)
        self.me.explain("commits {} at once, and replicates it in the background", write.version)
        self.commit(write)
        for datacentre in range(len(self.members)):
            if datacentre != self.datacentre:
                self.replicate(self.owner(put.key, datacentre), write)
        return write.version

    def commit(self, write: Write) -> None:
        """Make a write visible unless a greater version is, and answer the dependency checks that wait for it."""
        version = write.version
        self.time = self.me.storage["time"] = max(self.time, version.time)
        self.me.storage["committed", version.time, version.node] = True
        if self.is_last_writer(version):
            self.me.storage["latest", version.key] = Write(version, write.value, ())
            self.values[version.key] = write.value
        for watcher in self.watchers.pop(version, ()):
            self.me.send(watcher, Committed(version))

    def is_last_writer(self, version: Version) -> bool:
        """The conflict handler: all data centres keep the greatest version of a key, so they converge."""
        latest = self.me.storage.get(("latest", version.key))
        return latest is None or version > latest.version

    def has_committed(self, version: Version) -> bool:
        """Return whether this node has committed a version, and so all of that version's dependencies are visible."""
        return ("committed", version.time, version.node) in self.me.storage

    # Replication between data centres (section 4.3)

    def replicate(self, node: str, write: Write) -> None:
        """Send a write to a remote node, and keep it until that has committed it."""
        if node not in self.outbox:
            self.me.timer(node, self.timeout_s)
        self.outbox.setdefault(node, {})[write.version] = write
        self.me.storage["outbox", node, write.version.time, write.version.node] = write
        self.me.send(node, write)

    def resend(self, node: str) -> None:
        """Send the oldest unacknowledged writes again. No write depends on a later one, so these can commit first."""
        self._overdue[node] = self._oldest_writes(node)
        characters = 0.0
        for _ in range(RESENT_MAX):
            if node not in self._overdue or characters >= RESENT_CHARACTERS:
                break
            characters += gs.printed_length(self._resend_next(node))
        self.me.timer(node, self.timeout_s * max(1, characters // RESENT_CHARACTERS))

    def _oldest_writes(self, node: str) -> dict[Version, Write]:
        """Return as many unacknowledged writes as this node may repeat until the next timeout."""
        receivers = next(members for members in self.members if node in members)
        # In a data centre of the same size, a single node has the receiver's keys.
        senders = sum(1 if len(members) == len(receivers) else len(members) for members in self.members) - 1
        actions_left = CATCH_UP_ACTIONS_PER_S / math.ceil(1 / self.timeout_s) / max(senders, 1)
        oldest: dict[Version, Write] = {}
        for version, write in self.outbox[node].items():
            actions_left -= 2 + 2 * max(len(write.dependencies), 1)
            if actions_left < 0 and len(oldest) >= RESENT_MAX:
                break
            oldest[version] = write
        return oldest

    def _resend_next(self, node: str) -> Write:
        """Send the oldest overdue write, and return it."""
        write = next(iter(self._overdue[node].values()))
        self._drop_overdue(node, write.version)
        self.me.send(node, write)
        return write

    def _drop_overdue(self, node: str, version: Version) -> None:
        if self._overdue.get(node, {}).pop(version, None) and not self._overdue[node]:
            del self._overdue[node]

    def on_timer(self, name: str) -> None:
        self.me.explain("repeats the writes that {} has not committed", name)
        self.resend(name)

    def on_message(self, sender: str, message: Write | DepCheck | Committed) -> None:
        match message:
            case Write():
                self.on_write(sender, message)
            case DepCheck(version):
                self.on_dep_check(sender, version)
            case Committed(version) if sender in self.members[self.datacentre]:
                self.on_dependency(version)
            case Committed(version):
                self.on_acknowledgement(sender, version)

    def on_write(self, sender: str, write: Write) -> None:
        if self.has_committed(write.version):
            self.me.send(sender, Committed(write.version))
            return
        if write.version not in self.blocked:
            self.blocked[write.version] = sender, write, set(write.dependencies)
            for dependency in write.dependencies:
                self.dependents.setdefault(dependency, []).append(write.version)
        _, _, missing = self.blocked[write.version]
        for dependency in sorted(missing):
            self.me.explain("hides {} until its dependency, {}, is visible", write.version, dependency)
            self.me.send(self.owner(dependency.key), DepCheck(dependency))
        self.commit_if_ready(write.version)

    def on_dep_check(self, sender: str, version: Version) -> None:
        if self.has_committed(version):
            self.me.send(sender, Committed(version))
        elif sender not in self.watchers.setdefault(version, []):
            self.me.explain("lacks {}, so the dependency check waits", version)
            self.watchers[version].append(sender)

    def on_dependency(self, dependency: Version) -> None:
        for version in self.dependents.pop(dependency, ()):
            _, _, missing = self.blocked[version]
            missing.remove(dependency)
            self.commit_if_ready(version)

    def commit_if_ready(self, version: Version) -> None:
        """Commit a remote write once all of its dependency checks have returned."""
        sender, write, missing = self.blocked[version]
        if not missing:
            del self.blocked[version]
            self.me.explain("commits {}: all of its dependencies are visible here", version)
            self.commit(write)
            self.me.send(sender, Committed(version))

    def on_acknowledgement(self, node: str, version: Version) -> None:
        is_oldest = version == next(iter(self.outbox.get(node, ())), None)
        if self.outbox.get(node, {}).pop(version, None) is None:
            return
        del self.me.storage["outbox", node, version.time, version.node]
        if not self.outbox[node]:
            del self.outbox[node]
            self.me.cancel(node)
        elif is_oldest:  # As in TCP, nothing times out while the oldest writes get through.
            self.me.timer(node, self.timeout_s)
        self._drop_overdue(node, version)
        for _ in range(2):  # the rate doubles with each round trip, until it is that of the network
            if node in self._overdue:
                self._resend_next(node)
