"""Classical mistakes, each planted into the product by a patch of a line or two while a run lasts.

A bug is a context manager. ``schedule`` draws the faults under which it is hunted (the same on every run of a seed), so
that a bug that needs a power cut gets one; ``tune`` changes constants for the hunt *and* for the run without the bug,
where a mechanism would not be reached in a run of seconds (snapshots). A bug counts as found on a seed only when the
same seed, with the same faults and without the bug, is clean.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass, field, replace
from typing import Any
from unittest.mock import patch

from schedules import (
    Schedule,
    blackout,
    damaged_chunks,
    dense,
    failing_disk,
    lossy_client,
    profile,
    slow_disks,
    slow_turnover,
    uneven_blackout,
)

from gostore.common.errors import GoStoreError, Timeout
from gostore.experiments import consistency_workload, simulation
from gostore.store import node
from gostore.store.api.keyvalue import CommitResult, PointRead, RangeRead
from gostore.store.api.optimistic_transaction import Transaction
from gostore.store.client.remote_keyvalue import RemoteKeyValue
from gostore.store.cls import join
from gostore.store.cls import service as cls_service
from gostore.store.cls.node_state import MASTERS_GROUP
from gostore.store.comm import calls, send_path
from gostore.store.db import coordinator, mvcc, shard_host, shard_reads, state_machine, transaction_validation
from gostore.store.db.commands import Decide
from gostore.store.db.outcomes import Ok
from gostore.store.fs.content import chunks
from gostore.store.fs.maintenance import gc, repair
from gostore.store.fs.namespace import transactions as fs_transactions
from gostore.store.fs.namespace import tree
from gostore.store.raft import configuration
from gostore.store.raft.configuration import NOBODY, Configuration
from gostore.store.raft.group import Group
from gostore.store.raft.leader import Leadership
from gostore.store.raft.log import RaftLog
from gostore.store.raft.messages import Point
from gostore.store.raft.outbox import Outbox
from gostore.store.raft.persistent_state import BEGIN, ReplicaJournal
from gostore.store.raft.raft import Raft
from gostore.store.storage import blobs, wal, wal_format


@dataclass(frozen=True)
class Bug:
    """``what`` in a sentence; ``where`` in the product; ``seconds`` of load in a run of a cluster with ``settings``."""

    name: str
    where: str
    what: str
    patch: Callable[[], AbstractContextManager[Any]]
    schedule: Schedule
    tune: Callable[[], AbstractContextManager[Any]] = contextlib.nullcontext
    seconds: float = 4.0
    settings: dict[str, Any] = field(default_factory=dict)


BUGS: dict[str, Bug] = {}


# registering bugs


def bug(
    where: str,
    what: str,
    schedule: Schedule,
    *,
    tune: Callable[[], AbstractContextManager[Any]] = contextlib.nullcontext,
    seconds: float = 4.0,
    **settings: Any,
) -> Callable[[Callable[[], Any]], Callable[[], Any]]:
    """The function returns what is patched: a context manager, or several in a list."""

    def register(function: Callable[[], Any]) -> Callable[[], Any]:
        @contextmanager
        def planted() -> Iterator[None]:
            found = function()
            with ExitStack() as stack:
                for one in found if isinstance(found, list) else [found]:
                    stack.enter_context(one)
                yield

        name = function.__name__
        BUGS[name] = Bug(name, where, what, planted, schedule, tune, seconds, settings)
        return function

    return register


FAR = Point(1 << 40, 1 << 40)
"""As if a log went so far."""


def short_doubts() -> AbstractContextManager[Any]:
    """A participant is in doubt after milliseconds instead of a second."""
    return patch.object(coordinator, "IN_DOUBT_S", 0.02)


def short_settling() -> AbstractContextManager[Any]:
    """Ten seconds to settle instead of sixty: a cluster that copies the same data again and again costs minutes."""
    return patch.object(simulation, "SETTLE_S", 10.0)


def in_a_hurry() -> AbstractContextManager[Any]:
    """Clients hardly pause, and think long between the reads and the writes of a transaction, so that more overlap."""
    return patch.multiple(consistency_workload, PAUSE_S=(0.0, 0.05), THINK_S=(0.05, 0.3))


def one_directory() -> AbstractContextManager[Any]:
    """Clients hardly pause and all use one file, so that writing it races with removing its directory."""
    return patch.multiple(consistency_workload, PAUSE_S=(0.0, 0.05), FILES=("d0/f",))


def token_chaser() -> AbstractContextManager[Any]:
    """One client only chases the token, without a pause. In the usual mix, a whole run has just a few chases."""
    usual = consistency_workload.Workload._client

    async def client(workload: consistency_workload.Workload, name: str, stop_s: float) -> None:
        if name != "c0":
            await usual(workload, name, stop_s)
            return
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout_at(stop_s):
                while True:
                    with contextlib.suppress(GoStoreError):
                        await workload._chase_token(name)

    return patch.object(consistency_workload.Workload, "_client", client)


# storage


@bug("store.storage.wal", "a write is acknowledged before it is synced", blackout)
def ack_before_sync() -> Any:
    def when_synced(self: wal.Wal, tell: wal.SyncCallback) -> None:
        self._dirty.set()
        asyncio.get_running_loop().call_soon(tell, None)

    synced = property(lambda self: self.appended)
    return patch.multiple(wal.Wal, when_synced=when_synced, synced=synced)


@bug("store.storage.wal", "the torn tail of the log is not cut off, and new records follow it", dense("power_cut"))
def torn_tail_stays() -> Any:
    async def end_tail(self: wal.Wal) -> None:
        self._current.size = self._synced_size = self._filler_start = self._current_file().size()
        self._noted = True

    return patch.object(wal.Wal, "_end_tail", end_tail)


@bug("store.storage.wal_format", "checksums are not compared, so a torn record is accepted", blackout)
def checksum_ignored() -> Any:
    return patch.object(wal_format, "crc32", lambda *_: 0)


@bug("store.storage.wal", "a failed fsync is retried, and the retry reports success", failing_disk)
def failed_sync_retried() -> Any:
    original = wal.Wal._current_file

    class Stubborn:
        def __init__(self, file: Any) -> None:
            self._file = file

        def __getattr__(self, name: str) -> Any:
            return getattr(self._file, name)

        async def sync(self) -> None:
            while True:
                try:
                    return await self._file.sync()
                except OSError:
                    await asyncio.sleep(0.01)

        async def write(self, parts: Any, *, sync: bool) -> None:
            await self._file.write(parts, sync=False)
            if sync:
                await self.sync()

    return patch.object(wal.Wal, "_current_file", lambda self: Stubborn(original(self)))


@bug("store.storage.blobs", "the directory is not synced after the rename, so the name of a chunk is lost", blackout)
def directory_not_synced() -> Any:
    async def sync(self: blobs.DirectorySyncs, name: str) -> None:
        return

    return patch.object(blobs.DirectorySyncs, "sync", sync)


@bug("store.storage.blobs", "the checksum of a chunk is not verified on reading", damaged_chunks)
def chunk_not_verified() -> Any:
    def get(self: blobs.BlobStore, key: str) -> bytes:
        return self._env.disk.read_bytes(self._path(key))

    return patch.object(blobs.BlobStore, "get", get)


# comm


@bug("store.comm.calls", "duplicate requests are not suppressed", lossy_client)
def duplicates_run() -> Any:
    original = calls.Callee.request

    def request(self: calls.Callee, session: Any, *args: Any, **options: Any) -> int:
        verdict = original(self, session, *args, **options)
        if verdict == calls.RESEND and not options.get("poke"):
            session._remove(args[1])
            session.running[args[1]] = None
            return calls.RUN
        return verdict

    # Between hosts, clients are answered on streams, which repeat nothing. On one machine datagrams carry requests.
    return [patch.object(calls.Callee, "request", request), patch.object(send_path, "LOOPBACK", Everywhere())]


class Everywhere:
    """All hosts, as a list of those on this machine."""

    def __contains__(self, host: object) -> bool:
        return True


# the client


@bug("store.client.remote_keyvalue", "a commit without an answer is sent again under a new request id", slow_disks)
def new_id_for_a_retry() -> Any:
    original = RemoteKeyValue.commit

    async def commit(self: RemoteKeyValue, reads: Any, writes: Any, **options: Any) -> CommitResult:
        reads = list(reads)
        try:
            return await original(self, reads, writes, **{**options, "timeout_s": 0.5})
        except Timeout:
            return await original(self, reads, writes, **options)

    return patch.object(RemoteKeyValue, "commit", commit)


@bug(
    "store.api.optimistic_transaction",
    "a transaction that only read is not validated (read skew)",
    dense("delay"),
    seconds=6.0,
)
def reads_not_validated() -> Any:
    original = Transaction.commit

    async def commit(self: Transaction, **options: Any) -> CommitResult:
        if self._writes:
            return await original(self, **options)
        self._finished = True
        return CommitResult({})

    return patch.object(Transaction, "commit", commit)


# db: transactions


@bug("store.db.state_machine", "the read set of a transaction is not validated (lost update)", profile("none"))
def lost_update() -> Any:
    original = transaction_validation.find_validation_conflict
    return patch.object(
        state_machine,
        "find_validation_conflict",
        lambda store, locks, reads, writes: original(store, locks, [], writes),
    )


@bug(
    "store.db.state_machine",
    "only keys that are also written are validated (write skew)",
    profile("none"),
    tune=in_a_hurry,
)
def write_skew() -> Any:
    original = transaction_validation.find_validation_conflict

    def find_clash(store: Any, locks: Any, reads: Any, writes: Any) -> Any:
        kept = [r for r in reads if isinstance(r, RangeRead) or not writes or (r.container, r.key) in writes]
        return original(store, locks, kept, writes)

    return patch.object(state_machine, "find_validation_conflict", find_clash)


@bug("store.db.transaction_validation", "ranges are not validated (phantoms)", profile("none"))
def phantoms() -> Any:
    return patch.object(transaction_validation, "_range_clash", lambda store, locks, read: None)


@bug(
    "store.db.coordinator",
    "a reader's absent keys and ranges are validated only once",
    dense("loss"),
    tune=token_chaser,
)
def validated_once() -> Any:
    return patch.object(coordinator, "can_recur", lambda read: False)


@bug("store.db.consistent_scan", "a scan reads each shard at a moment of its own, and confirms nothing", dense("loss"))
def scan_not_confirmed() -> Any:
    async def is_unchanged(*_: Any) -> bool:
        return True

    return patch.object(shard_reads.ShardReader, "_is_unchanged", is_unchanged)


@bug("store.db.state_machine", "a request that is in the log twice is applied twice: no sessions", slow_turnover)
def no_sessions() -> Any:
    return patch.object(state_machine.ShardMachine, "_once", lambda self, request, execute, *args: execute(*args))


@bug("store.db.state_machine", "a prepared transaction writes before the decision (dirty read)", profile("none"))
def dirty_read() -> Any:
    original = state_machine.ShardMachine._prepare

    def prepare(
        self: state_machine.ShardMachine, name: str, coordinator: int, reads: Any, writes: Any, index: int
    ) -> Any:
        outcome = original(self, name, coordinator, reads, writes, index)
        if isinstance(outcome, Ok):
            for (container, key), packed in self.prepared[name].values.items():
                self.store.write(container, key, packed, index)
        return outcome

    return patch.object(state_machine.ShardMachine, "_prepare", prepare)


@bug("store.db.transaction_validation", "the locks of a transaction across shards are never released", profile("none"))
def locks_stay() -> Any:
    return patch.object(transaction_validation.LockTable, "release", lambda self, name: None)


@bug(
    "store.db.coordinator",
    "an in-doubt participant aborts without asking the coordinator",
    slow_disks,
    tune=short_doubts,
)
def participant_aborts() -> Any:
    async def resolve(self: coordinator.Coordinator, name: str, number: int) -> None:
        with contextlib.suppress(GoStoreError):
            await self._shard.propose(Decide(name, commit=False), self._now() + coordinator.DECIDE_TIMEOUT_S)

    return patch.object(coordinator.Coordinator, "_resolve", resolve)


@bug("store.db.coordinator", "the decision is forgotten before the other shards have heard it", profile("none"))
def decision_forgotten() -> Any:
    async def tell(self: coordinator.Coordinator, number: int, name: str, commit: bool) -> int:
        return 0

    return patch.object(coordinator.Coordinator, "_tell", tell)


@bug(
    "store.db.state_machine",
    "the decision of a transaction across shards is applied in its first shard only",
    profile("none"),
)
def half_a_commit() -> Any:
    original = state_machine.ShardMachine._decide

    def decide(self: state_machine.ShardMachine, name: str, commit: bool, index: int) -> Any:
        return original(self, name, commit and name in self.coordinated, index)

    return patch.object(state_machine.ShardMachine, "_decide", decide)


# db: replication and snapshots


@bug("store.db.state_machine", "a snapshot holds the objects, but not the sessions", dense("kill"), seconds=6.0)
def snapshot_without_sessions() -> Any:
    original, digest = state_machine.ShardMachine.snapshot, state_machine.ShardMachine.digest

    def snapshot(self: state_machine.ShardMachine) -> Any:
        with patch.object(self, "_sessions", type(self._sessions)()):
            return original(self)

    def whole(self: state_machine.ShardMachine) -> str:
        with patch.object(state_machine.ShardMachine, "snapshot", original):
            return digest(self)

    return [
        patch.object(state_machine.ShardMachine, "snapshot", snapshot),
        patch.object(state_machine.ShardMachine, "digest", whole),
    ]


@bug("store.db.mvcc", "deleted objects are in the snapshot again (no tombstone)", dense("kill"))
def deleted_is_back() -> Any:
    def freeze(self: mvcc.Store) -> mvcc.FrozenStore:
        copy = mvcc.Store()
        for name in self.containers():
            copy.load(name, self.rows(name))
        for _, _, container, key, previous in self._changes:
            if container in self._containers and previous is not None and not copy.current(container, key):
                copy.load(container, [mvcc.Row(key, *previous)])
        return mvcc.FrozenStore(copy._containers)

    return patch.object(mvcc.Store, "freeze", freeze)


# consensus


@bug("store.raft.configuration", "off by one: a minority may decide", profile("network"))
def minority_decides() -> Any:
    def majority(voters: Sequence[str], numbers: Any) -> int:
        reached = sorted((numbers.get(name, 0) for name in voters), reverse=True)
        return reached[max(0, len(reached) // 2 - 1)]

    return patch.object(configuration, "_majority", majority)


@bug("store.raft.persistent_state", "term and vote are not written, so a replica votes twice in a term", blackout)
def vote_forgotten() -> Any:
    return patch.object(ReplicaJournal, "write_hard", lambda self, hard: None)


@bug("store.raft.raft", "a vote is granted without comparing the logs", dense("isolate", "kill"))
def logs_not_compared() -> Any:
    original = Raft._on_vote
    return patch.object(
        Raft, "_on_vote", lambda self, source, vote, now_s: original(self, source, replace(vote, last=FAR), now_s)
    )


@bug("store.raft.outbox", "a follower acknowledges entries, and votes, before the sync", blackout)
def promised_before_sync() -> Any:
    return patch.object(Outbox, "send_synced", Outbox.send)


@bug("store.raft.leader", "a leader counts its own log before it is synced", uneven_blackout)
def own_log_not_synced() -> Any:
    original = Leadership.advance

    def advance(self: Leadership, now_s: float) -> None:
        with patch.object(self._log, "durable", self._log.last.index):
            original(self, now_s)

    return patch.object(Leadership, "advance", advance)


@bug("store.raft.group", "a snapshot does not hold the configuration", dense("power_cut"))
def snapshot_without_members() -> Any:
    original = Group._here
    return patch.object(Group, "_here", lambda self: (original(self)[0], NOBODY))


@bug("store.raft.persistent_state", "a snapshot drops the entries that follow it in the log", dense("kill"))
def snapshot_loses_the_rest() -> Any:
    def begin(self: ReplicaJournal, point: Point, made: Configuration, tail_max: int) -> Any:
        compaction = self._compaction = self._open(BEGIN, point, made)
        compaction.tail = point.index + 1
        return compaction

    return patch.object(ReplicaJournal, "begin_compaction", begin)


@bug("store.raft.log", "a configuration takes effect on commit instead of on append", dense("kill"))
def configuration_in_force_late() -> Any:
    late = property(lambda self: self.configuration_at(max(self.committed, self.start.index)), lambda self, made: None)
    return patch.object(RaftLog, "configuration", late, create=True)


# cls


@bug(
    "store.cls.master_loop",
    "the master changes the membership without a quorum",
    dense("isolate", gap_s=(0.5, 1.5), lasting_s=(5.0, 8.0)),
    seconds=9.0,
)
@contextmanager
def master_decides_alone() -> Iterator[None]:
    propose, read_barrier = Group.propose, Group.read_barrier

    async def apply_at_once(self: Group, payload: bytes, *args: Any) -> Any:
        if self.number != MASTERS_GROUP:
            return await propose(self, payload, *args)
        return self.machine.apply(self.last.index + 1, payload)

    async def believe(self: Group, deadline_s: float) -> None:
        if self.number != MASTERS_GROUP:
            await read_barrier(self, deadline_s)

    with patch.object(Group, "propose", apply_at_once), patch.object(Group, "read_barrier", believe):
        yield


@bug("store.node", "a node that restarts comes back in its former incarnation", dense("kill"))
def incarnation_reused() -> Any:
    original = node.next_incarnation

    async def first(*arguments: Any) -> int:
        await original(*arguments)
        return 1

    return patch.object(node, "next_incarnation", first)


@bug("store.cls.join", "a restarted node trusts the membership view that it has saved", dense("kill"))
def saved_view_is_trusted() -> Any:
    def all_offline(view: Any) -> Any:
        return replace(join.all_offline(view), digest=view.digest)

    return patch.object(cls_service, "all_offline", all_offline)


@bug(
    "store.db.shard_host",
    "a node keeps the ring of its first view: joins and losses do not reach it",
    dense("kill"),
    tune=short_settling,
)
def stale_ring() -> Any:
    original = shard_host.ShardHost._owners

    def owners(self: Any, view: Any, number: int) -> tuple[str, ...]:
        found = original(self, view, number)
        if self._env.name != "n3":
            return found
        kept = self.__dict__.setdefault("_kept", {})
        return kept.setdefault(number, found) if len(found) > 2 else found

    return patch.object(shard_host.ShardHost, "_owners", owners)


# fs


@bug(
    "store.fs.maintenance.gc",
    "garbage collection ignores uploads in progress",
    dense("delay", "slow_disk"),
)
def intents_ignored() -> Any:
    original = gc.Collector.scan

    async def scan(self: gc.Collector, container: str, *arguments: Any, **options: Any) -> Any:
        if container != tree.INTENTS:
            async for entry in original(self, container, *arguments, **options):
                yield entry

    return patch.object(gc.Collector, "scan", scan)


@bug(
    "store.fs.maintenance.gc",
    "garbage collection reads the headers before it lists the chunks, so new files lose chunks",
    dense("delay"),
)
def collected_too_early() -> Any:
    async def referenced(self: gc.Collector, intents: Any, work: Any) -> frozenset[str]:
        return self.__dict__.get("_before", frozenset())

    original_collect, original_referenced = gc.Collector.collect, gc.Collector._referenced

    async def collect(self: gc.Collector, done: Any = None) -> Any:
        await self._tree.ready()
        work = gc.WorkTimer()
        self.__dict__["_before"] = await original_referenced(self, await self._intents(work), work)
        return await original_collect(self, done)

    return [
        patch.object(gc.Collector, "_referenced", referenced),
        patch.object(gc.Collector, "collect", collect),
        patch.object(chunks.LocalChunks, "pin", lambda self, key: self.has(key)),
        patch.object(chunks.LocalChunks, "_touch", lambda self, key: None),
    ]


@bug(
    "store.fs.namespace.transactions",
    "a file is created without validating that its directory still exists",
    slow_disks,
    tune=one_directory,
)
def directory_not_validated() -> Any:
    original = fs_transactions.Transactions.commit

    async def commit(self: Any, reads: Any, writes: Any, request: Any = None) -> Any:
        kept = [r for r in reads if not (isinstance(r, PointRead) and r.key.endswith("/"))]
        return await original(self, kept, writes, request)

    return patch.object(fs_transactions.Transactions, "commit", commit)


@bug(
    "store.fs.maintenance.repair",
    "repair counts an owner that does not answer as one that holds the chunk",
    dense("kill"),
)
def silence_is_consent() -> Any:
    original = repair.Repair._look

    async def look(self: repair.Repair, view: Any, keys: Any) -> Any:
        found = await original(self, view, keys)
        for copies in found.values():
            copies.holding += copies.silent + copies.lacking
            copies.silent, copies.lacking = [], []
        return found

    return patch.object(repair.Repair, "_look", look)
