"""The driver of all consensus groups of a node.

Theory of operation
===================

Messages, proposals and timers change cores and mark their groups. Once per turn of the event loop, the driver works on
the marked groups. First it sends the messages that may be sent at once, *one packet per peer* for all groups. Then it
writes the entries into the node's log, and applies what is committed. Messages that promise something durable are sent
in the same way after the sync.

*One sync for all.* While a sync is under way, the records of all groups gather for the next one, together with the
messages that must follow it (see :class:`.ready.Ready`). The number of syncs therefore depends on the speed of the
disk, not on the number of groups.

*One timer.* All deadlines are in one heap. If a deadline was postponed, the driver notices it when the old one expires,
which is much cheaper than moving it with every message. Quiet groups have no deadline.

*Addresses.* A message names the replicas between which it is sent (:mod:`.replicas`). A node that lost its data
directory has a new replica, which ignores messages to the old one.

*Long logs.* After a start, all groups may have many entries to apply. A turn therefore takes a bounded number of them;
the next turn follows after the other callbacks of the loop.

*Back-pressure.* When too many bytes wait for a sync, the driver takes no more work from the cores. They bound what they
accept.

The node stops (``env.fatal``) when a write or sync fails, when a machine cannot apply a committed entry, and when a
core receives what no correct group can produce, because a log was lost.
"""

from __future__ import annotations

import asyncio
import heapq
import math
from collections import deque
from collections.abc import Iterable, Mapping
from contextvars import copy_context
from dataclasses import dataclass
from itertools import islice
from typing import Any, Final

from gostore.cluster.members import node_of
from gostore.comm.endpoint import Endpoint
from gostore.comm.service import Call, current_call, remote, service
from gostore.consensus.deadlines import Deadlines
from gostore.consensus.group import Compaction, Group, StateMachine
from gostore.consensus.messages import OF_LEADERS, Append, Chunk, Message, message_from_wire, size_of
from gostore.consensus.raft import Raft
from gostore.consensus.ready import LEADER, Ready
from gostore.consensus.replicas import Replicas
from gostore.consensus.tunables import RaftTunables
from gostore.core.errors import Corrupt, GoStoreError, Timeout, Unavailable
from gostore.core.events import EventId, current_cause
from gostore.core.pace import DISK
from gostore.env import Env
from gostore.storage.advice import START_EMPTY
from gostore.storage.wal import Wal

UNSYNCED_SIZE_BYTES_MAX: Final = 16 * 1024 * 1024
"""Bytes that may wait for a sync before the cores have to wait. Well below the buffer of the node's log."""

TURN_ENTRIES_MAX: Final = 512
"""Committed entries that one turn applies. Larger: slightly less overhead; smaller: other callbacks wait less."""

DESCRIBED_MAX: Final = 256
"""Groups that :meth:`Groups.described` returns; a view shows no more."""

MESSAGE_OVERHEAD_BYTES: Final = 64
ENTRY_OVERHEAD_BYTES: Final = 16
_LARGE: Final = (Append, Chunk)

__all__ = ["Compaction", "Groups"]


# Plain tuples: those with names take several times as long to make, and each heartbeat needs one.

_Work = tuple[Group, Raft, Ready, int]
"""Work that a core has handed out, and its size in the log."""

_Unsynced = tuple[int, _Work, int, EventId | None]
"""What to do as soon as a number of records of the node's log is synced: the work, where to drop the log, the cause."""


@dataclass(slots=True)
class _Batch:
    cause: EventId | None
    items: list[Any]
    size: int


@service("raft")
class Groups:
    """All consensus groups of a node.

    Register it at the endpoint, :meth:`open` the groups, and :meth:`start` it when the endpoint runs.
    """

    def __init__(self, env: Env, endpoint: Endpoint, wal: Wal, tunables: RaftTunables) -> None:
        self.env = env
        self.wal = wal
        self.tunables = tunables
        self.replicas = Replicas(env.name)
        self._endpoint = endpoint
        self._groups: dict[int, Group] = {}
        self._running = False
        self._leaving = False
        self._marked: dict[Group, None] = {}
        self._busy = ""  # the group at work, for an error
        self._scheduled = False
        self._taken = 0  # committed entries taken in this turn
        self._batches: dict[str, _Batch] = {}
        self._deadlines: list[tuple[float, int]] = []
        self._timer: asyncio.TimerHandle | None = None
        self._timer_s = math.inf  # when it expires
        self._unsynced: deque[_Unsynced] = deque()
        self._unsynced_size = 0
        self._syncing_s: float | None = None  # when the present sync began
        self._loop = asyncio.get_running_loop()
        self.time_s = self._loop.time
        self.deadlines = Deadlines()
        self._turns = self._casts = self._messages = self._syncs = 0

    def open(self, number: int, name: str, machine: StateMachine, compaction: Compaction | None = None) -> Group:
        """Open the group ``number`` and replay its records in the node's log.

        ``number`` is the same on all nodes. ``machine`` must be in its initial state. Raises ``Corrupt`` and
        ``NotSupported``.
        """
        assert number not in self._groups, f"group {number} is open"
        group = self._groups[number] = Group(self, number, name, machine, compaction or Compaction())
        self.mark(group)
        return group

    @property
    def opened(self) -> Mapping[int, Group]:
        """The open groups by number."""
        return self._groups

    async def start(self) -> None:
        """Take part. Until then, messages are dropped."""
        self._running = True
        self._schedule()

    async def hand_over(self, timeout_s: float) -> None:
        """Transfer all leaderships before a stop, so that the groups need not detect that this node is gone.

        From now on this node ignores leaders. Otherwise a new leader could transfer the leadership back to it.
        """
        self._leaving = True
        deadline_s = self._loop.time() + timeout_s
        led = [group for group in self._groups.values() if group.role == LEADER and len(group.configuration.voters) > 1]
        for group in led:
            try:
                group.transfer()
            except GoStoreError as error:
                self.env.log.info("%s is not handed over: %s", group.name, error.message)
        try:
            for group in led:
                while group.role == LEADER:
                    await group.wait_changed(deadline_s)
        except Timeout as error:
            self.env.log.info("the others have to find a leader by themselves: %s", error.message)

    async def stop(self) -> None:
        """Stop taking part; all waiting calls fail. Calling it again has no effect."""
        self._end("this node is stopping")

    def _end(self, why: str) -> None:
        if not self._running:
            return
        self._running = False
        if self._timer is not None:
            self._timer.cancel()
        for group in self._groups.values():
            group.fail(why)

    def wake(self, suspected: str) -> None:
        """A member is suspected to have failed: the groups that it leads prepare an election."""
        for group in self._groups.values():
            group.wake(suspected)

    def statistics(self) -> dict[str, int]:
        """Since the start: ``turns``, ``casts`` (one per peer and turn), their ``messages``, ``syncs``. Now: groups."""
        quiet = sum(group.raft is not None and group.raft.deadline_s == math.inf for group in self._groups.values())
        counted = {"turns": self._turns, "casts": self._casts, "messages": self._messages, "syncs": self._syncs}
        return {**counted, "groups": len(self._groups), "quiet": quiet}

    def described(self) -> list[dict[str, Any]]:
        """For views: the groups of which this node has a log or is a member, in the order of their numbers.

        Each has its ``name`` and the figures of :meth:`Group.statistics` and :meth:`Group.timer`. There are at most
        ``DESCRIBED_MAX``.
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
        """Messages of one node's replicas to those of another node: [[number of the group, message], ...]."""
        if not self._running or target != self.replicas.me or node_of(source) != call.source:
            return
        # Process them now instead of in the next turn: answers leave sooner, and share packets all the same.
        current_call.set(None)  # work for all groups has no deadline of one call
        scheduled, self._scheduled = self._scheduled, True
        try:
            self._receive(source, items)
        except Exception as error:  # any error stops the node
            self._broken(error)
        finally:
            self._scheduled = scheduled
        self._turn()

    def _receive(self, source: str, items: list[Any]) -> None:
        for item in items:
            try:
                number, wire = item
                group, message = self._groups.get(number), message_from_wire(wire)
            except (ValueError, TypeError) as error:
                self.env.log.warning("%s sends what is no message of a group: %s", source, error)
                continue
            if group is not None and not (self._leaving and isinstance(message, OF_LEADERS)):
                self._busy = group.name
                group.receive(source, message)

    # a turn

    def mark(self, group: Group) -> None:
        """Let the next turn look for work in this group."""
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
        """Work on all marked groups, and send their messages."""
        if not (self._marked or self._batches) or not self._running:
            return
        try:
            self._work()
        except Exception as error:  # any error stops the node
            self._broken(error)
        if self._marked and self._unsynced_size <= UNSYNCED_SIZE_BYTES_MAX:
            self._schedule()

    def _broken(self, error: Exception) -> None:
        """Stop the node and log the error. An unexpected error is also raised again, with its traceback.

        A core may be half changed, or regard work as done that was not. This node must send nothing more.
        """
        self._fatal(f"{self._busy} cannot go on: {type(error).__name__}: {error}{_what_helps(error)}")
        if not isinstance(error, GoStoreError):
            raise error

    def _work(self) -> None:
        """Messages that need no sync are sent before anything is written, so that other nodes can begin.

        Between a core's :meth:`Raft.ready` and the write nothing else may run, because the core regards the entries as
        written.
        """
        self._turns += 1
        self._taken = 0
        while self._marked and (work := self._take()):
            if self._batches:
                self._send()
            for one in work:
                self._write(one)
            for one in work:
                self._apply(one)
        if self._batches:
            self._send()

    def _take(self) -> list[_Work]:
        """Take the work of the marked groups from their cores, as much as a turn and the disk allow.

        Returns what is to be written or applied. Most work consists of messages only, and is done here.
        """
        marked, work, now_s = self._marked, [], self._loop.time()
        while marked and self._taken < TURN_ENTRIES_MAX and self._unsynced_size <= UNSYNCED_SIZE_BYTES_MAX:
            group = next(iter(marked))
            del marked[group]
            self._busy = group.name
            raft, ready = group.raft, group.ready(now_s)
            if raft is not None and ready is not None:
                if ready.messages:
                    self._gather(group, ready.messages)
                if not ready.idle:
                    self._taken += len(ready.committed)
                    size = _weight(ready)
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
        """Have it reported when all that is written so far is synced."""
        self._unsynced.append((self.wal.appended, work, work[0].journal.take_drop(), current_cause.get()))
        if self._syncing_s is None:
            self._sync()

    def _sync(self) -> None:
        self._syncing_s = self._loop.time()
        self.wal.when_synced(self._on_synced)

    def _on_synced(self, error: Unavailable | None) -> None:
        now_s, begun_s, self._syncing_s = self._loop.time(), self._syncing_s, None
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
            assert begun_s is not None
            self._endpoint.pace.answered(now_s - begun_s, now_s, DISK)  # after the answers that waited for the sync
            self._syncs += 1
        except Exception as caught:  # not raised: the log would take it for an error of the disk
            # A core may not know of this sync, and would never acknowledge its entries. The node stops.
            self._fatal(f"the groups cannot go on: {type(caught).__name__}: {caught}{_what_helps(caught)}")
            if not isinstance(caught, GoStoreError):
                self._loop.call_exception_handler({"message": "the groups cannot go on", "exception": caught})

    def _report(self, synced: _Unsynced, now_s: float) -> None:
        """Tell a core that its work is synced, and send the messages that waited for the sync."""
        _, (group, raft, ready, size), drop_to, cause = synced
        self._unsynced_size -= size
        if drop_to:
            group.journal.drop(drop_to)
        if raft is not group.raft:
            return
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
                item, before = (group.number, message.to_wire()), message
            batch = self._batches.get(to)
            if batch is not None:
                if batch.size + size <= self.tunables.batch_size_bytes_max:
                    batch.items.append(item)
                    batch.size += size
                    continue
                self._cast(to, batch)
            self._batches[to] = _Batch(current_cause.get(), [item], size)

    def _send(self) -> None:
        batches, self._batches = self._batches, {}
        for to, batch in batches.items():
            self._cast(to, batch)

    def _cast(self, to: str, batch: _Batch) -> None:
        if not self._running:
            return
        self._casts += 1
        self._messages += len(batch.items)
        token = None if batch.cause is current_cause.get() else current_cause.set(batch.cause)
        try:
            self._endpoint.cast(node_of(to), "raft", "messages", batch.items, self.replicas.me, to, now=True)
        except GoStoreError as error:
            self.env.log.warning("%d messages to %s are not sent: %s", len(batch.items), to, error.message)
        except Exception as error:  # Raft tolerates lost messages, and the turn must still write the entries
            self._loop.call_exception_handler({"message": "messages of the groups are lost", "exception": error})
        finally:
            if token is not None:
                current_cause.reset(token)

    # time

    def _arm(self, group: Group) -> None:
        """Set the timer for this group. If its deadline was postponed, the earlier timer remains."""
        if group.raft is not None and (due_s := group.raft.deadline_s) < group.armed_s:
            group.armed_s = due_s
            heapq.heappush(self._deadlines, (due_s, group.number))
            if due_s < self._timer_s:
                self._set_timer()

    def _set_timer(self) -> None:
        """Set the timer for the first deadline."""
        if self._timer is not None:
            self._timer.cancel()
        if self._deadlines and self._running:
            self._timer_s = self._deadlines[0][0]
            self._timer = self._loop.call_at(self._timer_s, self._on_timer)
        else:
            self._timer, self._timer_s = None, math.inf

    def _on_timer(self) -> None:
        self._timer_s = -math.inf  # it is set when all that is due is done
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


def _what_helps(error: Exception) -> str:
    """The action after an error that only lost or old data explain; empty for others."""
    if not isinstance(error, Corrupt):
        return ""
    return f". Its disk has lost data, or an old copy was put over its files: {START_EMPTY}"


def _size(message: Message) -> int:
    if isinstance(message, Append):
        return size_of(message.entries) + ENTRY_OVERHEAD_BYTES * len(message.entries) + MESSAGE_OVERHEAD_BYTES
    return MESSAGE_OVERHEAD_BYTES + (len(message.data) if isinstance(message, Chunk) else 0)


def _weight(ready: Ready) -> int:
    """The approximate size in the log."""
    size = size_of(ready.entries) if ready.entries else 0
    for chunk in ready.chunks:
        size += len(chunk.data)
    return size
