"""Viewstamped Replication: a replicated log whose primaries take turns."""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import Enum
from typing import Any

import gostore as gs
from gostore.algorithms.parameters import nodes_from
from gostore.algorithms.replica import LeaderReplica
from gostore.algorithms.state_machines import Command


class Status(Enum):
    """Whether a replica has the log of its view."""

    NORMAL = "normal"
    VIEW_CHANGE = "view change"


@dataclass(frozen=True)
class Message:
    """Every message carries its sender's view."""

    view: int


@dataclass(frozen=True)
class Prepare(Message):
    """The primary's request to log a command as the operation ``op_number``."""

    op_number: int
    command: Command | None
    commit_number: int


@dataclass(frozen=True)
class PrepareOk(Message):
    """A backup has logged all operations up to ``op_number``."""

    op_number: int


@dataclass(frozen=True)
class Commit(Message):
    """The primary's heartbeat. The first one of a view is the paper's StartView."""

    op_number: int
    commit_number: int


@dataclass(frozen=True)
class StartViewChange(Message):
    """A replica has left the previous view."""


@dataclass(frozen=True)
class RepeatViewChange(StartViewChange):
    """A replica has left the previous view, and has not heard that a majority has. Each receiver answers."""


@dataclass(frozen=True)
class DoViewChange(Message):
    """A replica describes its log to the new primary."""

    last_normal_view: int
    op_number: int


@dataclass(frozen=True)
class GetState(Message):
    """A request for the operations after ``op_number``."""

    op_number: int


@dataclass(frozen=True)
class NewState(Message):
    """A batch of the operations after ``op_number``, from a log that has ``total`` of them."""

    op_number: int
    commands: tuple[Command | None, ...]
    total: int


@dataclass
class ViewChange:
    """A replica's progress towards a new view. ``suffix`` is what has arrived of its log, beyond the commit number."""

    starters: set[str] = field(default_factory=set)
    logs: dict[str, DoViewChange] = field(default_factory=dict)
    suffix: list[Command | None] = field(default_factory=list)


@gs.solves("state machine replication", cost="messages ~ (n - 1) * (2 * requests + 7 * time_s / timeout_s)")
@gs.assumes(channels="lossy", topology="complete", faults="crash-recovery", tolerates="minority", membership="fixed")
@gs.shows("gostore.algorithms.demos.viewstamped_replication")
class ViewstampedReplication(LeaderReplica[Command | None]):
    """Viewstamped Replication has no election: the view names the primary, which fetches the best log of a majority.

    Problem: State machine replication. Any node accepts ``read``, ``write`` and ``cas``, or the requests of
    ``state_machine``. The primary of view v is node v mod n, so the first node leads from the start.

    Assumptions: A fixed set of nodes that crash and recover with their disks. Messages may be lost, duplicated,
    reordered and delayed.

    Guarantee: Requests are linearizable, and a retried request takes effect once. Requests complete while a majority
    can communicate within ``timeout_s``. A primary that hears no majority starts a view change itself.

    Cost: One round trip and 2(n - 1) messages per request at the primary, and two more messages at another node. Each
    heartbeat takes n - 1 messages, and an idle primary probes the backups about once per timeout. Under load, a batch
    costs as much as one request. A view change sends no whole logs; a replica fetches what it has not committed.

    Left out: Checkpoints, reconfiguration, witnesses, reads that bypass the log, and the recovery protocol. That
    protocol needs no disk, but stops for ever if a majority is recovering at the same time. These replicas write their
    view and their log to disk instead. The client table keeps every result, not only the last one of each client.

    Source: Liskov and Cowling, "Viewstamped Replication Revisited", MIT-CSAIL-TR-2012-021, sections 4.1, 4.2 and 5.

    Args:
        state_machine: The class to replicate, by default a register; see :mod:`gostore.algorithms.state_machines`.
        timeout_s: The silence of the primary after which a backup starts a view change.
        leader: The primary of view 0. The other nodes follow it in their cyclic order.
        window: A fixed limit on the commands or batches that a node has under way. By default, the limit adapts.
        batch_size: The most commands in a batch, from 1 (no batching) to 64.
    """

    handles_batches = True

    def __init__(self, me: gs.Me, **parameters: Any) -> None:
        super().__init__(me, **parameters)
        self.view: int = me.storage.get("view", 0)
        self.last_normal_view: int = me.storage.get("last_normal_view", 0)
        self.commit_number = 0
        self.logged: dict[str, int] = {}  # the primary's record of each backup's PrepareOk
        self.early: dict[int, Command | None] = {}  # the operations that have overtaken an earlier Prepare
        self.change = ViewChange()

    @classmethod
    def example(cls) -> gs.Specification:
        """Return a view change: n2 cannot hear the primary n1, and takes over with the help of n3."""
        return gs.problems.specify(
            cls,
            3,
            ask={"n1": [("write", 1)], "n2": ["read"]},
            check="register",
            timers={"n2": 1},
            crashes=1,
            partition=[["n1"], ["n2"]],
            progress="sometimes",
        )

    @classmethod
    def example_follower(cls) -> gs.Specification:
        """Return a write and a read at a follower, which every node must be able to execute."""
        ask: dict[str, list[Any]] = {"n2": [("write", 1), "read"]}
        return gs.problems.specify(cls, 2, channels="fifo", ask=ask, timers={"n1": 1}, progress="sometimes")

    @classmethod
    def example_progress(cls) -> gs.Specification:
        """Return a write at a follower, which must be answered, and executed by every node."""
        return gs.problems.specify(cls, 2, channels="fifo", ask={"n2": [("write", 1)]}, timers=0)

    @property
    def primary(self) -> str:
        """The primary of the current view."""
        nodes = nodes_from(self.me, self.first_leader)
        return nodes[self.view % len(nodes)]

    @property
    def status(self) -> Status:
        """The status, which follows from the two view numbers on disk."""
        return Status.NORMAL if self.last_normal_view == self.view else Status.VIEW_CHANGE

    def is_quorum(self, count: int) -> bool:
        """Return whether ``count`` replicas are a majority."""
        return 2 * count > len(self.me.nodes())

    def is_in_touch(self, nodes: set[str]) -> bool:
        return self.is_quorum(len(nodes))

    def election_timeout_s(self) -> float:
        # Replicas do not compete, so the timeout need not be random. A view change takes several round trips.
        return self.timeout_s if self.leader is not None else 2 * self.timeout_s

    def on_start(self) -> None:
        # A restarted primary may go on: each operation that it has sent was on its disk before.
        self.follow(self.primary if self.status is Status.NORMAL else None)
        if self.is_leader:
            self.advance_commit_number()

    def on_message(self, sender: str, message: object) -> None:
        if not isinstance(message, Message):
            super().on_message(sender, message)
            return
        if message.view < self.view:
            self.note_late_message(message.view)
            return
        if message.view > self.view:
            self.start_view_change(message.view)
        elif isinstance(message, RepeatViewChange):
            self.me.send(sender, StartViewChange(self.view))
        self.handle(sender, message)

    def handle(self, sender: str, message: Message) -> None:
        """Apply the rule for a message of the current view."""
        match message:
            case Prepare() | Commit() if self.status is Status.VIEW_CHANGE:
                self.restart_timer()  # the view has started, and this replica only lacks its log
                self.get_state(sender)
            case Prepare():
                self.on_prepare(message)
            case Commit():
                self.on_commit(message)
            case PrepareOk(_, op_number):
                self.hear(sender)
                self.logged[sender] = max(op_number, self.logged.get(sender, 0))
                self.advance_commit_number()
            case StartViewChange() if self.status is Status.VIEW_CHANGE:
                self.on_start_view_change(sender)
            case DoViewChange() if self.status is Status.VIEW_CHANGE:
                self.on_do_view_change(sender, message)
            case GetState(_, op_number):
                self.me.send(sender, NewState(self.view, op_number, self.entries_after(op_number), len(self.log)))
            case NewState():
                self.on_new_state(sender, message)

    # Normal operation (section 4.1)

    def propose(self, command: Command | None) -> None:
        self.append(command)
        self.me.explain("is the primary, and gives {} the op-number {}", command, len(self.log))
        self.broadcast(Prepare(self.view, len(self.log), command, self.commit_number))
        self.advance_commit_number()

    def send_heartbeats(self) -> None:
        self.broadcast(Commit(self.view, len(self.log), self.commit_number))

    def on_prepare(self, prepare: Prepare) -> None:
        self.follow(self.primary)
        self.log_in_order({prepare.op_number: prepare.command})
        self.commit_up_to(prepare.commit_number)

    def log_in_order(self, operations: dict[int, Command | None]) -> None:
        """Log and confirm operations, by their numbers. Those behind a gap wait until it is filled."""
        for op_number, command in operations.items():
            if op_number > len(self.log):
                self.early[op_number] = command
        if len(self.log) + 1 in self.early:
            while len(self.log) + 1 in self.early:
                self.append(self.early.pop(len(self.log) + 1))
            self.me.explain("logs all operations up to {}, in order", len(self.log))
            self.acknowledge(len(self.log))

    def on_commit(self, commit: Commit) -> None:
        self.follow(self.primary)
        # The primary may have missed a PrepareOk, or this backup a Prepare.
        if min(commit.commit_number, len(self.log)) < commit.op_number:
            self.acknowledge(commit.op_number)
        self.commit_up_to(commit.commit_number)

    def acknowledge(self, op_number: int) -> None:
        """Confirm the log if it reaches ``op_number``, and otherwise ask the primary for the missing operations."""
        if op_number <= len(self.log):
            self.me.send(self.primary, PrepareOk(self.view, len(self.log)))
        else:
            self.get_state(self.primary)

    def advance_commit_number(self) -> None:
        """As the primary, commit the operations that a majority has logged."""
        lengths = sorted([len(self.log), *self.logged.values()], reverse=True)
        for count, length in enumerate(lengths, 1):
            if self.is_quorum(count):
                self.commit_up_to(length)

    def commit_up_to(self, op_number: int) -> None:
        """Execute the operations up to ``op_number``, as far as this replica has them."""
        commands = self.log[self.commit_number : op_number]
        self.commit_number += len(commands)
        if commands:
            self.me.explain("executes operation {}, which a majority has logged", self.commit_number)
        if commands and self.is_leader:
            backups = [backup for backup, length in self.logged.items() if length >= self.commit_number]
            self._note_commit({self.me.name, *backups})
        self.commit(commands)

    # View changes (section 4.2)

    def save_views(self) -> None:
        """Persist the view numbers, so that a restarted replica does not return to a view that it has left."""
        self.me.storage["view"] = self.view
        self.me.storage["last_normal_view"] = self.last_normal_view

    def on_leader_timeout(self) -> None:
        self.me.explain("hears no primary")
        if self.status is Status.NORMAL or self.is_quorum(len(self.change.starters)):
            self.start_view_change(self.view + 1)
        else:
            # With ever higher views, a replica that can send but not receive would depose one primary after another.
            self.broadcast(RepeatViewChange(self.view))
            self.on_start_view_change(self.me.name)

    def step_down(self) -> None:
        self.start_view_change(self.view + 1)

    def start_view_change(self, view: int) -> None:
        """Leave the current view for ever."""
        self.view = view
        self.save_views()
        self.logged = {}
        self.early = {}
        self.change = ViewChange()
        self.follow(None)
        self.me.explain("moves to view {}", view)
        self.broadcast(StartViewChange(view))
        self.on_start_view_change(self.me.name)

    def on_start_view_change(self, replica: str) -> None:
        if self.is_quorum(len(self.change.starters)):
            return
        self.change.starters.add(replica)
        if not self.is_quorum(len(self.change.starters)):
            return
        own_log = DoViewChange(self.view, self.last_normal_view, len(self.log))
        self.me.explain("knows that a majority has left the old view, and reports its log to the next primary")
        if self.primary == self.me.name:
            self.on_do_view_change(self.me.name, own_log)
        else:
            self.me.send(self.primary, own_log)

    def rank(self, log: DoViewChange) -> tuple[int, ...]:
        """Order logs so that the best of a majority has every committed operation: by view, and then by length."""
        return log.last_normal_view, log.op_number

    def on_do_view_change(self, replica: str, log: DoViewChange) -> None:
        logs = self.change.logs
        if self.is_quorum(len(logs)):
            return
        logs[replica] = log
        if not self.is_quorum(len(logs)):
            return
        best = max(sorted(logs), key=lambda name: (self.rank(logs[name]), name == self.me.name))
        self.me.explain("takes the best log of a majority, that of {}", best)
        if best == self.me.name:
            self.start_view()
        else:
            self.get_state(best)

    def replace_suffix(self, suffix: list[Command | None]) -> None:
        """Replace the uncommitted part of the log. Only the operations that differ are written again."""
        for index, command in enumerate(suffix, self.commit_number):
            if index == len(self.log) or self.log[index] != command:
                self.truncate(index)
                self.append(command)
        self.truncate(self.commit_number + len(suffix))

    def start_view(self) -> None:
        """Resume normal operation with the present log."""
        self.last_normal_view = self.view
        self.me.explain("starts view {}", self.view)
        self.save_views()
        self.change = ViewChange()
        if self.primary == self.me.name:
            self.send_heartbeats()
            self.advance_commit_number()
        else:
            self.acknowledge(len(self.log))
        self.follow(self.primary)

    # State transfer (section 5.2)

    def known_length(self) -> int:
        """Return how many operations of the current view's log this replica has."""
        if self.status is Status.NORMAL:
            return len(self.log)
        return self.commit_number + len(self.change.suffix)

    def get_state(self, source: str) -> None:
        """Ask ``source`` for the next operations."""
        self.me.send(source, GetState(self.view, self.known_length()))

    def on_new_state(self, source: str, state: NewState) -> None:
        known = self.known_length()
        if self.is_leader or not state.op_number <= known <= state.op_number + len(state.commands):
            return
        commands = state.commands[known - state.op_number :]
        is_complete = known + len(commands) == state.total
        self.restart_timer()
        if self.status is Status.NORMAL:
            self.log_in_order(dict(enumerate(commands, known + 1)))
        else:
            # The old log stays until the new one is complete: it may hold the only other copy of a committed operation.
            self.change.suffix.extend(commands)
            if is_complete:
                self.replace_suffix(self.change.suffix)
                self.start_view()
        if commands and not is_complete:
            self.get_state(source)
