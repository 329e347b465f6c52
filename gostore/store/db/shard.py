"""One replica of a shard: its state machine on top of its replicated log, and the table of the requests that it serves.

:meth:`Shard.serve` passes each request to one of the shard's parts: :mod:`~gostore.store.db.shard_reads`,
:mod:`~gostore.store.db.shard_commits`, or for two-phase commit :mod:`~gostore.store.db.coordinator` and
:mod:`~gostore.store.db.participant`.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final, Protocol, cast

from gostore.common.errors import BadRequest, GoStoreError
from gostore.common.packing import pack
from gostore.common.system.env import Env
from gostore.store.api.keyvalue import prefix_end, timestamp_of
from gostore.store.api.lease_records import ATTACHED
from gostore.store.api.replica_reports import ReplicaReport
from gostore.store.db.attached_keys import AttachedKeys
from gostore.store.db.commands import (
    Begin,
    Command,
    Commit,
    Commits,
    Decide,
    Drop,
    Prepare,
    commits_from_wire,
    is_transaction_id,
    pack_command,
    parts_from_wire,
    unpack_command,
)
from gostore.store.db.consistent_cut import Pins, serve_cut_step
from gostore.store.db.coordinator import Coordinator
from gostore.store.db.gates import Gates
from gostore.store.db.lease_keeper import LeaseKeeper
from gostore.store.db.levels import quorum_size
from gostore.store.db.lock_queue import LockQueue
from gostore.store.db.outcomes import Coordinated, Each, Outcome, outcome_from_wire
from gostore.store.db.participant import Participant
from gostore.store.db.raft import RaftReplication
from gostore.store.db.replica_description import Places, describe_replica
from gostore.store.db.replication import Group, LevelledReplication, Replication, ShardStatus
from gostore.store.db.shard_commits import ShardCommitter
from gostore.store.db.shard_reads import ShardReader
from gostore.store.db.shard_statistics import ShardStatistics
from gostore.store.db.state_machine import VALUE_SIZE_MAX, LoggedRequest, Restorer, ShardMachine, is_request
from gostore.store.db.transaction_events import publish_step
from gostore.store.db.watches import Watches
from gostore.store.raft.multi_raft import Compaction, Groups
from gostore.store.ring.view import View
from gostore.store.storage.wal import Wal

OUTCOMES_KEPT: Final = 32
"""The number of latest commands whose outcomes a replica remembers, for a view that shows its log."""


class Shards(Protocol):
    """The interface through which a shard calls the leaders of other shards. The router implements it."""

    def call(self, shard: int, function: str, args: list[Any], deadline_s: float) -> Awaitable[Any]: ...
    def each(self, shards: Iterable[int], run: Callable[[int], Awaitable[Any]]) -> Awaitable[list[Any]]: ...
    def on_leader(self, shard: int, name: str) -> None: ...


@dataclass(slots=True)
class ShardContext:
    """The dependencies and settings that all shard replicas on a node share.

    ``send(shard, to, message, data, timeout_s)`` sends a message to the replication policy of another replica.
    ``is_users_policy`` says that the policy is a user's class, which deals in serialized outcomes.
    """

    env: Env
    wal: Wal
    groups: Groups
    moves: asyncio.Semaphore
    shards: Shards
    send: Callable[..., Any]
    view: Callable[[], View]
    owners: Callable[[View, int], tuple[str, ...]]
    policy: type[Replication]
    read_quorum: int | None
    write_quorum: int | None
    incarnation: int
    compaction: Compaction
    value_size_bytes_max: int
    pins: Pins
    cast: Callable[..., None] = lambda shard, to, message, data: None
    balanced_leader: Callable[[int], str | None] = lambda shard: None
    is_leaderless: bool = False
    has_levels: bool = False
    is_users_policy: bool = False


class Shard:
    """One replica of a shard: its state machine and its replicated log.

    The constructor replays the log, and :meth:`start` starts the replication.
    """

    def __init__(self, context: ShardContext, number: int) -> None:
        self.number = number
        self._context = context
        self._env = context.env
        self.machine = ShardMachine(number, context.value_size_bytes_max)
        self.lock_queue = LockQueue(number, lambda: self.machine.locks)
        self._preloaded: Restorer | None = None  # has the pieces of the snapshot that is arriving
        self.gates = Gates(number, self.lock_queue)
        self._limiting = asyncio.Lock()  # held while the size limit of values is written to the log
        self.outcomes: deque[tuple[int, Outcome]] = deque(maxlen=OUTCOMES_KEPT)  # each with its index
        self.statistics = ShardStatistics(context.env, self)
        self.reader = ShardReader(context, self)
        self.committer = ShardCommitter(context, self)
        tunables = context.groups.tunables
        self.coordinator = Coordinator(context.env, self, context.shards, lambda: tunables.election_timeout_s)
        self.participant = Participant(context.env, self, context.shards)
        self.watches = Watches(self)
        self.leases = LeaseKeeper(context.env, self, context.shards)
        self.attached = AttachedKeys(self)
        # This comes last, because the policy's constructor replays the log into this object.
        self.replication = context.policy(
            Group(
                env=context.env,
                name=context.env.name,
                shard=number,
                wal=context.wal,
                groups=context.groups,
                moves=context.moves,
                machine=self,
                send=self._send,
                cast=lambda to, message, data: context.cast(number, to, message, data),
                view=context.view,
                owners=lambda view: context.owners(view, number),
                read_quorum=context.read_quorum,
                write_quorum=context.write_quorum,
                incarnation=context.incarnation,
                compaction=context.compaction,
                on_leader=lambda name: context.shards.on_leader(number, name),
                balanced_leader=lambda: context.balanced_leader(number),
                has_leases=self.leases.exist,
            )
        )

    @property
    def name(self) -> str:
        """The name of the node that hosts this replica."""
        return self._env.name

    @property
    def raft(self) -> RaftReplication | None:
        """The policy, if it is unmodified Raft. Only then may a commit rely on its read barriers and log positions."""
        return self.replication if type(self.replication) is RaftReplication else None

    async def _send(self, to: str, message: list[Any], data: bytes, timeout_s: float) -> Any:
        return await self._context.send(self.number, to, message, data, timeout_s)

    async def start(self) -> None:
        await self.replication.start()

    # The state machine interface for the replication policy

    @property
    def size_bytes(self) -> int:
        return self.machine.store.size_bytes

    def apply(self, index: int, payload: bytes) -> Outcome | list[object]:
        """Execute the committed command at ``index``, notify what depends on it, and return its outcome."""
        command = unpack_command(payload)
        if isinstance(command, (Begin, Prepare, Decide)):
            outcome = self._apply_two_phase(command, index)
        else:
            outcome = self.machine.apply(command, index)
            if self.replication.role == "primary":  # Otherwise every replica would count a transaction.
                if isinstance(command, Commit):
                    self.statistics.report_commits([command], [outcome], index)
                elif isinstance(command, Commits) and isinstance(outcome, Each):
                    self.statistics.report_commits(command.commits, outcome.outcomes, index)
        self.outcomes.append((index, outcome))
        if self.watches.parked:  # Some long polls wait for changes.
            self.watches.notice(index)
        # A user's replication class may send the outcome in a message, so it gets the serialized form.
        return outcome.to_wire() if self._context.is_users_policy else outcome

    def _apply_two_phase(self, command: Begin | Prepare | Decide, index: int) -> Outcome:
        """Execute a step of two-phase commit, and notify the requests that wait for locks, and the coordinator."""
        # Applying a decision removes the transaction from the prepared ones.
        decided = self.machine.prepared.get(command.transaction) if isinstance(command, Decide) else None
        outcome = self.machine.apply(command, index)
        self.lock_queue.wake()
        self.coordinator.notice(command, outcome)
        leads = self.replication.role == "primary"
        if self._env.events.transactions:
            driven = self.coordinator.driven
            publish_step(self._env.events, self.machine, command, outcome, decided, leads=leads, driven=driven)
        if leads:
            self.statistics.report_two_phase(command, outcome, decided, index)
        return outcome

    def skip(self, index: int) -> None:
        self.machine.skip(index)

    def snapshot(self) -> Iterator[bytes]:
        """Serialize the state machine as a stream of chunks."""
        self.watches.flush()  # A replica that starts from this snapshot lacks the earlier changes.
        return self.machine.snapshot()

    def begin_restore(self) -> Callable[[bytes], None]:
        """Return a function that loads the pieces of a leader's snapshot ahead of :meth:`restore`."""
        self._preloaded = Restorer(self.number, self._context.value_size_bytes_max)
        return self._preloaded.add

    def restore(self, pieces: list[bytes]) -> None:
        """Replace the state machine with the one in a snapshot's chunks, or with an empty one if there are none."""
        self.watches.flush()  # The history of changes is about to be discarded.
        preloaded = self._preloaded
        self._preloaded = None
        if pieces and preloaded is not None:
            self.machine = preloaded.finish()
        elif pieces:
            restorer = Restorer(self.number, self._context.value_size_bytes_max)
            for piece in pieces:
                restorer.add(piece)
            self.machine = restorer.finish()
        else:
            self.machine = ShardMachine(self.number, self._context.value_size_bytes_max)
        if self.machine._sessions_dropped:
            self.machine.evicted.unknown_below = timestamp_of(self._env.wall_ms())
        self.lock_queue.wake()  # The new state has other locks.

    def describe_keys(self, places: Places) -> ReplicaReport | None:
        """Return this replica's own values of some keys and the end of its log, for a view that follows them."""
        return describe_replica(self, places)

    def serving(self) -> None:
        """Notify the coordinator and the leases that this node has begun to serve as the shard's leader."""
        self.attached.serving()
        self.coordinator.serving()
        self.leases.serving()

    # Requests

    @property
    def read_quorum(self) -> int:
        """R of the policy ``quorum``."""
        return quorum_size(self._context.read_quorum, self._context.view())

    def serve(
        self, function: str, args: list[Any], deadline_s: float, level: str | None = None, *, has_waited: bool = False
    ) -> Awaitable[Any]:
        """Serve a request from any node. Raises ``NotOwner`` if this node does not lead the shard.

        It returns an awaitable but is not itself a coroutine, because each extra coroutine costs as much as a lookup.

        ``function`` selects the operation, and ``args`` must have the shape that its case below expects. Anything else
        raises ``BadRequest``. ``level`` is the consistency level of a read or of a single commit. ``has_waited`` says
        that the request has passed the gates.
        """
        if self.gates.closed and not has_waited and (gates := self.gates.against(function, args)):
            return self._serve_gated(gates, function, args, deadline_s, level)
        match function, args:
            case (("get" | "get_many" | "stale" | "scan" | "collect" | "unchanged"), _):
                return self.reader.serve(function, args, deadline_s, level)
            case "commit", [request, reads, writes]:
                return _reply(self.committer.commit, Commit(request, reads, writes), deadline_s, level)
            case "commits", [items] if (commits := commits_from_wire(items)) is not None:
                return self.committer.serve_batch(commits, deadline_s)
            case (("position" | "kept"), [str(container), *more]):  # the queries of watches
                return self.watches.serve(function, container, more, deadline_s)
            case (("coordinate" | "prepare" | "validate" | "decide" | "decision"), _):
                return self._serve_across_shards(function, args, deadline_s)
            case "drop", [str(container)]:
                return _reply(self.propose, Drop(container), deadline_s, level)
            case (("lease" | "attachments"), [str(), str()]):
                return self._serve_leases(function, args, deadline_s)
            case (("hold" | "pin" | "confirm" | "release"), [str(cut), *more]):  # the steps of a cut
                return serve_cut_step(self, self._context.pins, function, cut, more, deadline_s)
        raise self.unknown_request(function, args)

    def _serve_across_shards(self, function: str, args: list[Any], deadline_s: float) -> Awaitable[Any]:
        """Serve a step of a cross-shard transaction, as its coordinator or as a participant."""
        match function, args:
            case "coordinate", [request, items] if parts := parts_from_wire(items):
                return _reply(self.coordinator.coordinate, request, parts, deadline_s)
            case "prepare", [transaction, int(coordinator), reads, writes] if is_transaction_id(transaction):
                return _reply(self.participant.prepare, Prepare(transaction, coordinator, reads, writes), deadline_s)
            case "validate", [str(transaction), reads, int() | None as since] if self.raft is not None:
                return _reply(self.participant.validate, transaction, reads, since, deadline_s)
            case "decide", [transaction, bool(commit)] if is_transaction_id(transaction):
                return _reply(self.propose, Decide(transaction, commit), deadline_s, None)
            case "decision", [transaction] if is_transaction_id(transaction):  # a participant asks for the decision
                return _reply(self.coordinator.decision, transaction, deadline_s)
        raise self.unknown_request(function, args)

    def unknown_request(self, function: str, args: list[Any]) -> BadRequest:
        """Return the error for a request that matches none of the shard's functions."""
        return BadRequest(f"shard {self.number} has no function {function!r} with {len(args)} arguments of these types")

    async def _serve_gated(
        self, gates: list[str], function: str, args: list[Any], deadline_s: float, level: str | None
    ) -> Any:
        """Serve a request that begins a change, once these gates are open."""
        await self.gates.wait_open(gates, deadline_s)
        return await self.serve(function, args, deadline_s, level, has_waited=True)

    async def _serve_leases(self, function: str, args: list[str], deadline_s: float) -> Any:
        """Serve ``lease``, an action on one lease, or ``attachments``, a page of the keys attached to a lease."""
        if function == "lease":
            action, lease = args
            return await self.leases.serve(action, lease, deadline_s)
        lease, start = args
        end = prefix_end(f"{lease}/")  # The keys of a lease's attachments begin with this prefix.
        await self.reader.wait_readable(
            lambda: self.machine.locks.against_range(ATTACHED, start, end) is not None, deadline_s
        )
        return self.leases.attachments(lease, start)

    # Proposing commands

    @property
    def has_other_limit(self) -> bool:
        """Whether the log has a size limit of values that differs from this node's."""
        return self.machine.logged_size_max not in (None, self._context.value_size_bytes_max)

    def propose(self, command: Command, deadline_s: float, level: str | None = None) -> Awaitable[Outcome]:
        """Commit and apply a command, and return its outcome. Raises the errors of :meth:`.Replication.propose`."""
        logged_limit = self.machine.logged_size_max
        if logged_limit != self._context.value_size_bytes_max and isinstance(command, (Commit, Begin, Prepare)):
            # The outcome depends on the size limit of values, and the log has none, or not this node's. A
            # shard's first commit carries the limit as an extra write. Otherwise the limit gets an entry of its own.
            if logged_limit is None and isinstance(command, Commit):
                command = self._with_limit(command)
            else:
                return self._propose_with_limit(command, deadline_s, level)
        return self.replicate(command, deadline_s, level)

    def replicate(self, command: Command, deadline_s: float, level: str | None = None) -> Awaitable[Outcome]:
        """Hand a command to the replication policy at once, whichever size limit the log has."""
        payload = pack_command(command)
        if level:
            return cast(LevelledReplication, self.replication).propose_at(level, payload, deadline_s)
        if self._context.is_users_policy:
            return self._replicate_serialized(payload, deadline_s)
        return self.replication.propose(payload, deadline_s)

    async def _replicate_serialized(self, payload: bytes, deadline_s: float) -> Outcome:
        return outcome_from_wire(await self.replication.propose(payload, deadline_s))

    async def _propose_with_limit(self, command: Command, deadline_s: float, level: str | None) -> Outcome:
        """Commit this node's size limit of values in an entry of its own, and then the command."""
        await self.log_limit(deadline_s, level)
        return await self.replicate(command, deadline_s, level)

    def _with_limit(self, commit: Commit) -> Commit:
        """Return the commit with an extra write that records this node's size limit of values.

        All replicas then enforce the same limit. A read-only or malformed commit is returned unchanged.
        """
        if not commit.writes or not isinstance(commit.writes, list):
            return commit
        return replace(commit, writes=[*commit.writes, _size_limit_write(self._context.value_size_bytes_max)])

    def pack_commits(self, commits: Sequence[Commit]) -> bytes:
        """Return the log entry of these commits. If the log has no size limit of values yet, the first carries it."""
        if self.machine.logged_size_max is None:
            commits = [self._with_limit(commits[0]), *commits[1:]]
        return pack_command(Commits(commits))

    async def log_limit(self, deadline_s: float, level: str | None = None) -> None:
        """Write this node's size limit of values to the log, so that all replicas enforce the same limit."""
        limit = self._context.value_size_bytes_max
        async with self._limiting:
            if self.machine.logged_size_max == limit:
                return  # Another request has written it meanwhile.
            command = Commit(request=None, reads=[], writes=[_size_limit_write(limit)])
            try:
                await self.replicate(command, deadline_s, level)
            except GoStoreError as error:
                error.definite = True  # The caller's command was not proposed.
                raise

    def vetted(self, request: Any) -> Any:
        """Return a request id as this leader logs it; see :meth:`.ShardMachine.vetted`."""
        if not (is_request(request) and len(request) == len(LoggedRequest._fields)):
            return request
        if not (request[2] or self.machine.evicted.highest):  # A first attempt is new while nothing was evicted.
            return request
        if not isinstance(self.replication, RaftReplication) or self.replication.role != "primary":
            return request
        return self.machine.vetted(request, self.replication._group.unapplied)

    def status(self) -> ShardStatus:
        """Return the replication policy's status, with the state machine's figures added to its details."""
        status = self.replication.status()
        status.details = {
            **status.details,
            "applied": self.machine.applied,
            "objects": self.machine.store.objects,
            "size_bytes": self.machine.store.size_bytes,
            "prepared": len(self.machine.prepared),
            "coordinated": len(self.machine.coordinated),
        }
        return status


async def _reply[*Arguments](
    serve: Callable[[*Arguments], Awaitable[Outcome | Coordinated]], *args: *Arguments
) -> list[object]:
    """Return the serialized outcome of ``serve(*args)``, since the caller may be on another node."""
    return (await serve(*args)).to_wire()


def _size_limit_write(limit: int) -> list[Any]:
    """Return the write that stores ``limit`` as the shard's size limit of values."""
    container, key = VALUE_SIZE_MAX
    return ["set", container, key, [], pack(limit)]
