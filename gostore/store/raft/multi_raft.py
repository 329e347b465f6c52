"""The asyncio driver for all Raft groups of a node (multi-Raft): it batches their messages, disk writes and timers.

Theory of operation
===================

Messages, proposals and timers change a group's Raft instance (its *core*) and mark its group as having work. Once per
event loop iteration (a *turn*), the driver processes the marked groups. First it sends the messages that need no sync,
in *one packet per peer* for all groups. Then it writes new entries to the node's write-ahead log and applies the
committed ones. Messages that acknowledge durable state are batched in the same way, after the sync.

*Group commit.* While a sync is in progress, the records of all groups accumulate for the next one, together with the
messages that must wait for it (see :class:`gostore.store.raft.ready.Ready`). The number of syncs therefore depends on
the speed of the disk, not on the number of groups.

*One timer.* All deadlines are in one heap. The driver notices that a deadline was postponed only when the old one
expires, which is much cheaper than rescheduling on every message. Quiescent groups have no deadline.

*Addresses.* A message names its source and target replicas (:mod:`gostore.store.raft.replica_identity`). A node that
lost its data directory has a new replica, which ignores messages addressed to the old one.

*Lost logs.* Each packet also says how long its sender's log is, so that a peer notices if the log has shrunk
(:mod:`gostore.store.raft.log_witness`).

*Long logs.* After a restart, every group may have many entries to apply. A turn therefore applies a bounded number of
them, and the loop's other callbacks run before the next turn.

*Backpressure.* When too many bytes await a sync, the driver takes no more work from the cores. The cores in turn limit
what they accept.

The node stops (``env.fatal``) if a write or sync fails, if a state machine cannot apply a committed entry, or if a core
receives a message that no correct group can produce, which means that a log was lost.
"""

from __future__ import annotations

import asyncio
import heapq
import math
from collections import deque
from collections.abc import Callable, Container, Iterable, Mapping
from contextvars import copy_context
from dataclasses import dataclass
from itertools import islice
from typing import Any, Final

from gostore.common.adaptive_timeouts import DISK
from gostore.common.errors import Corrupt, GoStoreError, Unavailable
from gostore.common.events import EventId, current_cause
from gostore.common.system.env import Env
from gostore.store.comm import wire
from gostore.store.comm.endpoint import Endpoint
from gostore.store.comm.service_decorators import Call, current_call, remote, service
from gostore.store.raft.future_deadlines import Deadlines
from gostore.store.raft.group import Compaction, Group, StateMachine
from gostore.store.raft.log_witness import CLAIM, LogClaim, LogWitness
from gostore.store.raft.messages import OF_LEADERS, Append, Chunk, Message, TimeoutNow, message_from_wire, size_of
from gostore.store.raft.raft import Raft
from gostore.store.raft.ready import LEADER, Ready
from gostore.store.raft.replica_identity import Replicas
from gostore.store.raft.tunables import RaftTunables
from gostore.store.ring.member_state import node_of
from gostore.store.storage.disk_failure_advice import START_EMPTY
from gostore.store.storage.wal import Wal

UNSYNCED_SIZE_BYTES_MAX: Final = 16 * 1024 * 1024
"""Backpressure limit: above this many unsynced bytes, the driver takes no more work from the Raft cores.

It is well below the buffer size of the write-ahead log.
"""

TURN_ENTRIES_MAX: Final = 512
"""Limit on the committed entries applied in one event loop turn.

A larger value has slightly less overhead; a smaller one delays other callbacks less.
"""

DESCRIBED_MAX: Final = 256
"""Maximum number of groups that :meth:`Groups.described` returns. The live view shows no more than this."""

MESSAGE_OVERHEAD_BYTES: Final = 64
ENTRY_OVERHEAD_BYTES: Final = 16
_LARGE: Final = (Append, Chunk)

__all__ = ["Compaction", "Groups"]


# These are plain tuples because named tuples take several times as long to create, and each heartbeat needs one.

_Work = tuple[Group, Raft, Ready, int]
"""A Ready taken from a core: (group, core, the Ready, its approximate size in the log in bytes)."""

_Unsynced = tuple[int, _Work, int, EventId | None]
"""Work that awaits a sync: (number of log records that must be synced, the work, position to drop to, causing event).
"""


@dataclass(slots=True)
class _Batch:
    """The Raft messages collected for one peer, with their estimated size and the event that caused the first."""

    cause: EventId | None
    items: list[Any]
    size: int


@service("raft")
class Groups:
    """The driver and RPC service for all Raft groups of a node.

    Register it with the node's RPC endpoint, :meth:`open` the groups, and call :meth:`start` once the endpoint is
    running.
    """

    def __init__(
        self,
        env: Env,
        endpoint: Endpoint,
        wal: Wal,
        tunables: RaftTunables,
        *,
        is_closed: Callable[[], bool] = lambda: False,
    ) -> None:
        self.env = env
        self.wal = wal
        self.tunables = tunables
        self.replicas = Replicas(env.name)
        self.is_closed = is_closed
        """Whether this node is about to leave its cluster, and must not become a member of any further group."""
        self._endpoint = endpoint
        self._witness = LogWitness(env, wal, endpoint.incarnation)
        self.pace = endpoint.pace
        self.pace.on_forget.append(self._limit_election_timers)
        endpoint.entry_counters[b"raft.messages"] = _count_entries
        self._groups: dict[int, Group] = {}
        self._running = False
        self._leaving = False
        self._handed_over: set[Group] = set()
        self._marked: dict[Group, None] = {}
        self._busy = ""  # name of the group being processed, for error messages
        self._scheduled = False
        self._taken = 0  # committed entries taken in this turn
        self._batches: dict[str, _Batch] = {}
        self._deadlines: list[tuple[float, int]] = []
        self._timer: asyncio.TimerHandle | None = None
        self._timer_s = math.inf  # when the timer fires
        self._unsynced: deque[_Unsynced] = deque()
        self._unsynced_size = 0
        self._syncing_s: float | None = None  # when the sync in progress began
        self._loop = asyncio.get_running_loop()
        self.time_s = self._loop.time
        self.deadlines = Deadlines()
        self._turns = self._casts = self._messages = self._syncs = 0

    def open(self, number: int, name: str, machine: StateMachine, compaction: Compaction | None = None) -> Group:
        """Open the Raft group ``number`` and replay its records from the node's write-ahead log.

        ``number`` is the same on all nodes. ``machine`` must be in its initial state. Raises ``Corrupt`` if the log is
        damaged and ``NotSupported`` if it has another format version.
        """
        assert number not in self._groups, f"group {number} is open"
        group = self._groups[number] = Group(self, number, name, machine, compaction or Compaction())
        self.mark(group)
        return group

    @property
    def opened(self) -> Mapping[int, Group]:
        """This node's open Raft groups, by number."""
        return self._groups

    async def start(self) -> None:
        """Start processing the messages and timers of this node's Raft groups.

        Messages that arrive earlier are dropped.
        """
        self._running = True
        self._schedule()
        for replica in self._witness.replicas():
            self._present_log(replica)

    async def hand_over(self, timeout_s: float, running: Container[str] = ()) -> None:
        """Transfer this node's Raft leaderships before a shutdown, so that its groups need not wait for a timeout.

        Successors among the ``running`` nodes are preferred. In each group that it hands over, this node then ignores
        messages from leaders. Otherwise a new leader could transfer the leadership back to it.
        """
        self._leaving = True
        led = [group for group in self._groups.values() if group.role == LEADER and len(group.configuration.voters) > 1]
        await asyncio.gather(*(self._hand_over(group, timeout_s, running) for group in led))

    async def _hand_over(self, group: Group, timeout_s: float, running: Container[str]) -> None:
        self._handed_over.add(group)
        deadline_s = self._loop.time() + timeout_s
        try:
            ready = (name for name in group.configuration.voters if name in running and group.caught_up(name))
            group.transfer(next(ready, None))
            while group.role == LEADER:
                await group.wait_changed(deadline_s)
        except GoStoreError as error:
            self.env.log.info("%s was not handed over, and must elect a leader: %s", group.name, error.message)

    async def stop(self) -> None:
        """Stop running this node's Raft groups and fail all pending calls. Calling it again has no effect."""
        was_running = self._running
        self._end("this node is stopping")
        if was_running:
            await self._witness.save()

    def _end(self, why: str) -> None:
        if not self._running:
            return
        self._running = False
        if self._timer is not None:
            self._timer.cancel()
        for group in self._groups.values():
            group.fail(why)

    def wake(self, suspected: str) -> None:
        """Prepare for an election in every Raft group led by ``suspected``, a member that may have failed."""
        for group in self._groups.values():
            group.wake(suspected)

    def _limit_election_timers(self) -> None:
        for group in self._groups.values():
            if group.raft is not None:
                group.raft.limit_election_timer(self.time_s())
                self.mark(group)

    def statistics(self) -> dict[str, int]:
        """Return the counters of the driver that runs this node's Raft groups.

        ``turns`` (passes over the groups that have work), ``casts`` (one per peer and turn), ``messages`` and ``syncs``
        count since startup. ``groups`` and ``quiet`` are the current numbers of open and of quiescent groups.
        """
        quiet = sum(group.raft is not None and group.raft.deadline_s == math.inf for group in self._groups.values())
        counted = {"turns": self._turns, "casts": self._casts, "messages": self._messages, "syncs": self._syncs}
        return {**counted, "groups": len(self._groups), "quiet": quiet}

    def described(self) -> list[dict[str, Any]]:
        """Return the status of each Raft group for which this node has log entries or is a member, for display.

        Each item has the group's ``name`` and the values of :meth:`Group.statistics` and :meth:`Group.timer`. Items are
        ordered by group number, and there are at most ``DESCRIBED_MAX``.
        """
        ordered = (group for _, group in sorted(self._groups.items()))
        held = (group for group in ordered if group.begun and (group.last.index or group.is_member))
        now_s = self._loop.time()
        return [
            {"name": group.name, **group.statistics(), "timer": group.timer(now_s)}
            for group in islice(held, DESCRIBED_MAX)
        ]

    @remote
    def messages(self, call: Call, items: list[Any], source: str, target: str) -> None:
        """Receive a batch of Raft messages from another node. ``items`` is ``[[group number, message], ...]``."""
        if not self._running or target != self.replicas.me or node_of(source) != call.source:
            return
        if len(call.data) == CLAIM.size and not self._admit(source, bytes(call.data)):
            return
        # Process them now instead of in the next turn: replies leave sooner and still share packets.
        current_call.set(None)  # work for all groups must not inherit this call's deadline
        scheduled = self._scheduled
        self._scheduled = True
        try:
            self._receive(source, items)
        except Exception as error:  # any error stops the node
            self._broken(error)
        finally:
            self._scheduled = scheduled
        self._turn()

    def _admit(self, source: str, packed: bytes) -> bool:
        """Check a peer's claim about its log, and return whether its messages may count."""
        claim = LogClaim(*CLAIM.unpack(packed))
        has_restarted = self._witness.has_restarted(source, claim)
        if not self._witness.accept(source, claim):
            self._endpoint.cast(node_of(source), "raft", "log_lost", list(claim), source)
            return False
        if has_restarted:  # It was down when this node presented its own log.
            self._present_log(source)
        return True

    def _present_log(self, replica: str) -> None:
        """Let a peer check this node's log at once. Otherwise a majority could form without its knowledge."""
        self._endpoint.cast(
            node_of(replica), "raft", "messages", [], self.replicas.me, replica, data=self._witness.claim()
        )

    @remote
    async def log_lost(self, call: Call, claim: list[int], target: str) -> None:
        """Stop this node, because the caller knows that its log was longer than its ``claim`` says."""
        if self._running and target == self.replicas.me and self._witness.is_own(LogClaim(*claim)):
            self._end("this node's log has lost its end")
            await self._witness.give_up(call.source)

    def _receive(self, source: str, items: list[Any]) -> None:
        for item in items:
            try:
                number, fields = item
                group = self._groups.get(number)
                message = message_from_wire(fields)
            except (ValueError, TypeError) as error:
                self.env.log.warning("%s sent a malformed Raft message: %s", source, error)
                continue
            is_ignored = self._leaving and isinstance(message, OF_LEADERS if group in self._handed_over else TimeoutNow)
            if group is not None and not is_ignored:
                self._busy = group.name
                group.receive(source, message)

    # one turn of the event loop

    def mark(self, group: Group) -> None:
        """Mark a Raft group as having work, and schedule the next pass over all groups that have work."""
        self._marked[group] = None
        if not self._scheduled:
            self._schedule()

    def _schedule(self) -> None:
        if self._scheduled or not self._running:
            return
        self._scheduled = True
        context = copy_context()
        context.run(current_call.set, None)  # as in messages()
        self._loop.call_soon(self._scheduled_turn, context=context)

    def _scheduled_turn(self) -> None:
        self._scheduled = False
        self._turn()

    def _turn(self) -> None:
        """Make one pass over the Raft groups that have pending work: perform it and send their messages."""
        if not (self._marked or self._batches) or not self._running:
            return
        try:
            self._work()
        except Exception as error:  # any error stops the node
            self._broken(error)
        if self._marked and self._unsynced_size <= UNSYNCED_SIZE_BYTES_MAX:
            self._schedule()

    def _broken(self, error: Exception) -> None:
        """Log the error and stop the node. An unexpected error is also re-raised, with its traceback.

        A group's Raft instance may be half updated, or may assume that work was done that was not, so this node must
        send nothing more.
        """
        self._fatal(f"{self._busy} cannot go on: {type(error).__name__}: {error}{_recovery_advice(error)}")
        if not isinstance(error, GoStoreError):
            raise error

    def _work(self) -> None:
        """Collect the pending work of the Raft groups: send messages, write entries and apply the committed ones.

        Messages that need no sync are sent before anything is written, so that other nodes can work in parallel.
        Nothing else may run between :meth:`Raft.ready` and the write, because the Raft instance already regards the
        entries as written.
        """
        self._turns += 1
        self._taken = 0
        while self._marked and (work := self._take()):
            if self._batches:
                self._send()
            for item in work:
                self._write(item)
            for item in work:
                self._apply(item)
        if self._batches:
            self._send()

    def _take(self) -> list[_Work]:
        """Collect the pending work of the Raft groups, up to the limits for one pass and for unsynced bytes.

        Return the work that must be written or applied. Most work consists only of messages and is handled here.
        """
        marked = self._marked
        work = []
        now_s = self._loop.time()
        while marked and self._taken < TURN_ENTRIES_MAX and self._unsynced_size <= UNSYNCED_SIZE_BYTES_MAX:
            group = next(iter(marked))
            del marked[group]
            self._busy = group.name
            raft = group.raft
            ready = group.ready(now_s)
            if raft is not None and ready is not None:
                if ready.messages:
                    self._gather(group, ready.messages)
                if not ready.idle:
                    self._taken += len(ready.committed)
                    size = _log_size(ready)
                    self._unsynced_size += size
                    work.append((group, raft, ready, size))
                    continue
                if ready.must_sync and ready.messages_synced:
                    self._await_sync((group, raft, ready, 0))
                elif ready.messages_synced:
                    self._gather(group, ready.messages_synced)
            self._arm(group)
        return work

    def _write(self, work: _Work) -> None:
        group, _, ready, _ = work
        self._busy = group.name
        before = self.wal.appended
        group.write(ready)
        if ready.must_sync and (ready.messages_synced or self.wal.appended > before):
            self._await_sync(work)
        elif ready.messages_synced:
            self._gather(group, ready.messages_synced)

    def _apply(self, work: _Work) -> None:
        group, raft, ready, _ = work
        self._busy = group.name
        group.apply(ready)
        if raft.log.applied < raft.log.committed:  # one Ready has a bounded number of committed entries
            self._marked[group] = None
        self._arm(group)

    def _fatal(self, why: str) -> None:
        self._end(why)
        self.env.fatal(why)

    # syncs

    def _await_sync(self, work: _Work) -> None:
        """Queue a batch of work, so that its group's Raft instance is notified once all writes so far are synced."""
        self._unsynced.append((self.wal.appended, work, work[0].journal.take_drop(), current_cause.get()))
        if self._syncing_s is None:
            self._sync()

    def _sync(self) -> None:
        self._syncing_s = self._loop.time()
        self.wal.when_synced(self._on_synced)

    def _on_synced(self, error: Unavailable | None) -> None:
        now_s = self._loop.time()
        started_s = self._syncing_s
        self._syncing_s = None
        if not self._running:
            return
        if error is not None:
            self._fatal(f"the log cannot be synced: {error.message}")
            return
        try:
            while self._unsynced and self._unsynced[0][0] <= self.wal.synced:
                self._report(self._unsynced.popleft(), now_s)
            self._turn()
            if self._unsynced and self._syncing_s is None:
                self._sync()
            assert started_s is not None
            # record the disk latency only after sending the replies that waited for the sync
            self._endpoint.pace.answered(now_s - started_s, now_s, DISK)
            self._syncs += 1
        except Exception as caught:  # not re-raised: the write-ahead log would treat it as a disk error
            # A core may not know of this sync, and would never acknowledge its entries. The node stops.
            self._fatal(f"Raft cannot go on: {type(caught).__name__}: {caught}{_recovery_advice(caught)}")
            if not isinstance(caught, GoStoreError):
                self._loop.call_exception_handler({"message": "the Raft groups cannot go on", "exception": caught})

    def _report(self, synced: _Unsynced, now_s: float) -> None:
        """Tell a group's Raft instance that its writes are on disk, and queue the messages that waited for the sync."""
        _, (group, raft, ready, size), drop_to, cause = synced
        self._unsynced_size -= size
        if drop_to:
            group.journal.drop(drop_to)
        if raft is not group.raft:
            return
        if self.env.events.writes and ready.entries:
            entries = [[entry.index, entry.term] for entry in ready.entries]
            self.env.events.publish("entries_synced", cause=cause, group=group.name, entries=entries)
        if ready.messages_synced:
            token = current_cause.set(cause)
            self._gather(group, ready.messages_synced)
            current_cause.reset(token)
        if raft.persisted(ready.number, now_s):
            self._marked[group] = None

    # messages

    def _gather(self, group: Group, messages: Iterable[tuple[str, Message]]) -> None:
        before: Message | None = None
        for to, message in messages:
            if message is not before:  # a leader sends the same object to all followers in the same state
                size = _size(message) if type(message) in _LARGE else MESSAGE_OVERHEAD_BYTES
                item = (group.number, message.to_wire())
                before = message
            batch = self._batches.get(to)
            if batch is not None:
                # If the latency depends on the type of a message, two types cannot travel together.
                is_apart = self.env.message_delays is not None and batch.items[0][1][0] != message.TAG
                if batch.size + size <= self.tunables.batch_size_bytes_max and not is_apart:
                    batch.items.append(item)
                    batch.size += size
                    continue
                self._cast(to, batch)
            self._batches[to] = _Batch(current_cause.get(), [item], size)

    def _send(self) -> None:
        batches = self._batches
        self._batches = {}
        for to, batch in batches.items():
            self._cast(to, batch)

    def _cast(self, to: str, batch: _Batch) -> None:
        if not self._running:
            return
        self._casts += 1
        self._messages += len(batch.items)
        token = None if batch.cause is current_cause.get() else current_cause.set(batch.cause)
        try:
            claim = self._witness.claim()
            self._endpoint.cast(
                node_of(to), "raft", "messages", batch.items, self.replicas.me, to, data=claim, now=True
            )
        except GoStoreError as error:
            self.env.log.warning("%d messages to %s are not sent: %s", len(batch.items), to, error.message)
        except Exception as error:  # Raft tolerates lost messages, and the turn must still write the entries
            self._loop.call_exception_handler({"message": "Raft messages could not be sent", "exception": error})
        finally:
            if token is not None:
                current_cause.reset(token)

    # time

    def _arm(self, group: Group) -> None:
        """Schedule a Raft group's next timeout. If its deadline was postponed, the earlier one stays scheduled."""
        if group.raft is not None and (due_s := group.raft.deadline_s) < group.armed_s:
            group.armed_s = due_s
            heapq.heappush(self._deadlines, (due_s, group.number))
            if due_s < self._timer_s:
                self._set_timer()

    def _set_timer(self) -> None:
        """Set the event loop timer to the earliest deadline of any Raft group on this node."""
        if self._timer is not None:
            self._timer.cancel()
        if self._deadlines and self._running:
            self._timer_s = self._deadlines[0][0]
            self._timer = self._loop.call_at(self._timer_s, self._on_timer)
        else:
            self._timer = None
            self._timer_s = math.inf

    def _on_timer(self) -> None:
        self._timer_s = -math.inf  # keeps _arm from setting the timer until all due timeouts are handled
        try:
            self._time_out()
        except Exception as error:  # any error stops the node
            self._broken(error)
        self._turn()
        self._set_timer()

    def _time_out(self) -> None:
        now_s = self._loop.time()
        while self._running and self._deadlines and self._deadlines[0][0] <= now_s:
            when_s, number = heapq.heappop(self._deadlines)
            group = self._groups[number]
            if group.armed_s != when_s:
                continue  # an earlier deadline has replaced it
            group.armed_s = math.inf
            if group.raft is not None and group.raft.deadline_s <= now_s:
                self._busy = group.name
                group.raft.timeout(now_s)
                self._marked[group] = None
            else:
                self._arm(group)


def _count_entries(body: bytes) -> int:
    """Return the number of log entries and snapshot parts in the packed arguments of :meth:`Groups.messages`."""
    try:
        messages = [message for _, message in wire.unpack(body)[0]]
        return sum(len(fields[2]) if tag == Append.TAG else tag == Chunk.TAG for tag, *fields in messages)
    except wire.ProtocolError, ValueError, TypeError, LookupError:
        return 0  # the handler reports a malformed frame


def _recovery_advice(error: Exception) -> str:
    """Return advice for the operator if ``error`` means lost or outdated data on disk, otherwise an empty string."""
    if not isinstance(error, Corrupt):
        return ""
    return f". Its disk has lost data, or an old copy was put over its files: {START_EMPTY}"


def _size(message: Message) -> int:
    if isinstance(message, Append):
        return size_of(message.entries) + ENTRY_OVERHEAD_BYTES * len(message.entries) + MESSAGE_OVERHEAD_BYTES
    return MESSAGE_OVERHEAD_BYTES + (len(message.data) if isinstance(message, Chunk) else 0)


def _log_size(ready: Ready) -> int:
    """Return the approximate number of bytes that ``ready``, a batch of Raft work, adds to the write-ahead log."""
    size = size_of(ready.entries) if ready.entries else 0
    for chunk in ready.chunks:
        size += len(chunk.data)
    return size
