"""The extension point (policy slot) ``replication``: the interface of the protocol that keeps the logs of a shard's
replicas equal.

A policy is instantiated once per shard and node, and accesses the node only through a :class:`Group`. It orders
payloads, makes them durable and replicates them. It passes *committed* payloads to the state machine in order and
exactly once, and it decides which replicas may serve reads and writes. The layers above are independent of the policy:
transactions, sessions and two-phase commit are commands in the log. The teaching policies ``primary_backup`` and
``quorum`` can therefore replace ``raft`` without any change to them.
"""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import Callable, Coroutine, Iterable
from dataclasses import dataclass, field
from typing import Any, Protocol, cast

from gostore.common.errors import NotOwner, PolicyError
from gostore.common.policy_slots import Slot, declare_slot
from gostore.common.system.env import Env
from gostore.store.api.results.objects import ReplicaDetails, ReplicaStatus
from gostore.store.comm import Reply
from gostore.store.raft import group
from gostore.store.raft.multi_raft import Compaction, Groups
from gostore.store.ring.view import View
from gostore.store.storage.wal import Wal


class StateMachine(group.StateMachine, Protocol):
    """The state machine of a shard as its replication policy sees it: that of a Raft group, plus :meth:`serving`."""

    def serving(self) -> None:
        """Notify the state machine that this node now serves the shard and has applied all committed entries."""
        ...


@dataclass(slots=True)
class Group:
    """The context that a replication policy (a pluggable replication protocol) receives for one shard on one node.

    ``send(to, message, data, timeout_s)`` calls :meth:`Replication.handle` of the same shard on another node.
    ``view()`` returns this node's membership view, and ``owners(view)`` the shard's preference list in it. ``groups``
    holds the node's Raft groups. The semaphore ``moves`` is held while a shard's members change, and limits how many
    shards do so at once. ``read_quorum`` and ``write_quorum`` are R and W of the policy ``quorum``, or None for a
    majority. ``incarnation`` is unique to this run of the node. ``compaction`` determines when ``raft`` replaces the
    log with a snapshot. ``on_leader`` is called with the name of a new leader. ``cast(to, message, data)`` is a
    ``send`` without a reply. ``balanced_leader()`` returns the node that should lead under ``db.leaders="balanced"``,
    and None otherwise. ``has_leases()`` returns whether the shard stores a lease.
    """

    env: Env
    name: str
    shard: int
    wal: Wal
    groups: Groups
    moves: asyncio.Semaphore
    machine: StateMachine
    send: Callable[..., Any]
    view: Callable[[], View]
    owners: Callable[[View], tuple[str, ...]]
    read_quorum: int | None
    write_quorum: int | None
    incarnation: int
    compaction: Compaction
    on_leader: Callable[[str], None] = lambda name: None
    cast: Callable[[str, list[Any], bytes], None] = lambda to, message, data: None
    balanced_leader: Callable[[], str | None] = lambda: None
    has_leases: Callable[[], bool] = lambda: False


@dataclass(slots=True)
class ShardStatus:
    """The status of one replica of a shard, for the live visualization, statistics and tests.

    ``settled`` means that the members are exactly the planned replicas and are up to date. ``generation`` is any
    integer that increases with every new leader; with ``raft`` it is the term.
    """

    shard: int
    role: str
    primary: str | None
    generation: int
    members: tuple[str, ...]
    planned: tuple[str, ...]
    last_index: int
    committed: int
    settled: bool
    details: dict[str, Any] = field(default_factory=dict)

    def to_wire(self) -> ReplicaStatus:
        return {
            "shard": self.shard,
            "role": self.role,
            "primary": self.primary,
            "generation": self.generation,
            "replicas": list(self.members),
            "planned": list(self.planned),
            "last_index": self.last_index,
            "committed": self.committed,
            "settled": self.settled,
            **cast(ReplicaDetails, self.details),  # A user's policy may add any keys.
        }


def not_leader(shard: int, node: str, leader: str | None) -> NotOwner:
    """Return the error by which ``node`` refers a request to the leader that it knows, if any."""
    known = f"its leader is {leader}" if leader else f"{node} knows of no leader, as too few replicas may be running"
    return NotOwner(f"shard {shard}: {known}", owner=leader)


class Replication(Protocol):
    """The interface that a replication policy implements for one replica of a shard (the extension point
    ``replication``).

    A class whose reads always see every acknowledged write may declare ``is_linearizable = True`` in its own body.
    The file system then trusts its scans, and frees space even while a member is down.
    """

    def __init__(self, group: Group) -> None: ...

    async def start(self) -> None:
        """Start the replica. Its log has already been replayed, but the membership view may still be empty."""
        ...

    def on_view(self, view: View) -> None:
        """React to a new membership view."""
        ...

    async def propose(self, payload: bytes, deadline_s: float) -> Any:
        """Order, replicate, commit and apply one command, and return its outcome.

        The outcome is what the state machine's ``apply`` has returned. For a user's class, that is a list which can be
        sent in a message, for example by a replica that has proposed the command on behalf of another.

        Raises ``NotOwner`` (``details["owner"]`` names the node to try instead) or ``Unavailable``, both definite
        unless marked otherwise. Raises ``Timeout`` after ``deadline_s``, in event-loop time. A timeout is indefinite:
        the command may still be applied.
        """
        ...

    async def read_barrier(self, deadline_s: float) -> None:
        """Wait until this replica's state is current enough to be read. Raises the same errors as :meth:`propose`."""
        ...

    async def handle(self, source: str, message: list[Any], data: bytes) -> Reply:
        """Handle a message that the same policy on another replica has sent, and return the reply."""
        ...

    @property
    def role(self) -> str:
        """This replica's role: idle (holds nothing), backup, recovering (about to serve) or primary (serving)."""
        ...

    @property
    def primary(self) -> str | None:
        """The node that serves the shard, as far as this replica knows, or None."""
        ...

    def status(self) -> ShardStatus: ...


class LevelledReplication(Replication, Protocol):
    """A built-in policy, which also obeys the consistency level of one call (:mod:`gostore.store.db.levels`)."""

    async def propose_at(self, level: str, payload: bytes, deadline_s: float) -> Any: ...
    async def read_barrier_at(self, level: str | None, deadline_s: float, followed: bytes) -> None: ...


METHODS = ("start", "on_view", "propose", "read_barrier", "handle", "status")


async def gather_tasks[T](env: Env, name: str, coroutines: Iterable[Coroutine[Any, Any, T]]) -> list[T]:
    """Run coroutines concurrently as tasks of the node, and return their results in order.

    The coroutines must not raise. Cancelling the caller cancels all of them.
    """
    tasks = [env.tasks.start(coroutine, name=name) for coroutine in coroutines]
    try:
        results: list[T] = await asyncio.gather(*tasks)
        return results
    finally:
        for task in tasks:
            task.cancel()


def check_replication(cls: type) -> None:
    """Check that a replication policy uses ``async def`` for exactly the right methods. Raises ``PolicyError``."""
    for name in METHODS:
        asynchronous = inspect.iscoroutinefunction(getattr(cls, name))
        if asynchronous != inspect.iscoroutinefunction(getattr(Replication, name)):
            raise PolicyError(f"{cls.__name__}.{name} must be `{'def' if asynchronous else 'async def'}`")


declare_slot(Slot("replication", METHODS, check_replication))
