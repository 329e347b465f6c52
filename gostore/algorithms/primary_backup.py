"""Primary-backup replication, in which a view service chooses the two servers."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

import gostore as gs
from gostore.algorithms.replica import TIMELY_NETWORK, LeaderReplica
from gostore.algorithms.state_machines import Command
from gostore.algorithms.view_service import View, ViewService


@dataclass(frozen=True)
class Forward:
    """The primary's commands that follow the first ``start``, and the number of commands that are committed."""

    view: int
    start: int
    commands: tuple[Command | None, ...]
    commit_index: int


@dataclass(frozen=True)
class Stored:
    """The backup of ``view`` has the first ``length`` commands of the primary."""

    view: int
    length: int


@gs.solves(
    "state machine replication",
    all_catch_up=False,
    needs_all_nodes=True,
    sizes=(3, 4),
    cost="messages ~ 2 * requests + 5 * (n + 1) * time_s / timeout_s",
)
@gs.assumes(
    channels="lossy",
    topology="complete",
    faults="crash-recovery",
    tolerates=1,
    membership="fixed",
    timely_delay_s=("timeout_s", 0.5),
    only_for_progress=["timely_delay_s", TIMELY_NETWORK],
)
@gs.shows("gostore.algorithms.demos.primary_backup")
class PrimaryBackup(LeaderReplica[Command | None]):
    """Primary-backup replication executes a request once two servers store it, and lets a view service replace them.

    Problem: State machine replication. Any node accepts ``read``, ``write`` and ``cas``, or the requests of
    ``state_machine``. The first node is the view service. The second begins as the primary, the third as the backup,
    and further ones are idle.

    Assumptions: A fixed set of nodes that crash and recover with their disks. Messages may be lost, duplicated,
    reordered and delayed.

    Guarantee: Requests are linearizable, and a retried request takes effect once, even if the view service takes a
    running server for crashed. Requests complete while the primary reaches its backup. The view service replaces
    either, but not a primary whose backup is missing or still catching up: requests then wait for its restart.

    Cost: One round trip and two messages per request at the primary, and two more messages at another node. Reads cost
    the same, because only the backup's reply shows that the primary has not been replaced.

    Left out: Replicating the view service, without which no view changes, and snapshots: a new backup gets the log.

    Source: The primary/backup labs of MIT's course 6.824 and of DSLabs (Michael et al., "Teaching Rigorous Distributed
    Systems With Efficient Model Checking", EuroSys 2019). Unlike theirs, these servers have disks.

    Args:
        state_machine: The class to replicate, by default a register; see :mod:`gostore.algorithms.state_machines`.
        timeout_s: The silence after which the view service replaces a server. Five pings are sent in this time.
        window: A fixed limit on the commands or batches that a node has under way. By default, the limit adapts.
        batch_size: The most commands in a batch, from 1 (no batching) to 64.
    """

    handles_batches = True

    view_service: type[ViewService] = ViewService
    """The class of the layer that chooses the views."""

    def __init__(self, me: gs.Me, **parameters: Any) -> None:
        super().__init__(me, **parameters)
        if self.first_leader is not None:
            raise ValueError("leader: the view service chooses the primary, and begins with the second node")
        self.views = me.use(self.view_service, on_deliver=self.on_view, timeout_s=self.timeout_s)
        self.commit_index = 0
        self.stored: int | None = None
        """How many commands the backup has, or None until it has replied in this view."""
        self.stored_at_heartbeat: int | None = None
        self._awaits_reply = False  # whether a primary under load has had no reply since its last heartbeat
        self._early: dict[int, Forward] = {}  # the messages that have overtaken an earlier one, by their start
        self.sent = 0
        self.inherited = 0
        """The length of the log when this primary began its view. A backup that has as much may be promoted."""

    @classmethod
    def example(cls) -> gs.Specification:
        """Return a false suspicion: the view service does not hear the primary, which still serves its client."""
        ask: dict[str, list[Any]] = {"ann": [("n3", "write", 1), ("n2", "read")]}
        return gs.problems.specify(cls, 3, ask=ask, timers={"n1": 1}, partition=[["n1"], ["n2"]], progress="sometimes")

    @classmethod
    def example_restart(cls) -> gs.Specification:
        """Return a write and a read at the primary, during which any node may crash and restart."""
        ask: dict[str, list[Any]] = {"n2": [("write", 1), "read"]}
        return gs.problems.specify(cls, 3, ask=ask, timers=0, crashes=1, progress="sometimes")

    @classmethod
    def example_progress(cls) -> gs.Specification:
        """Return a write at the primary, which must be answered."""
        return gs.problems.specify(cls, 3, channels="fifo", ask={"n2": [("write", 1)]}, timers=0)

    @property
    def view(self) -> View:
        """The latest view that this node knows."""
        return self.views.view

    def on_message(self, sender: str, message: object) -> None:
        match message:
            case Forward(view=self.view.number):
                self.on_forward(sender, message)
            case Forward():
                self.me.explain("rejects {}, which is not the primary of view {}", sender, self.view.number)
            case Stored(self.view.number, length):
                self.on_stored(length)
            case _:
                super().on_message(sender, message)

    # Views. The view service watches the primary, so the rules of an elected leader do not apply.

    def on_start(self) -> None:
        self.begin_view()

    def on_view(self, view: View) -> None:
        if view.backup == self.me.name:
            self.truncate(self.commit_index)  # The rest may be from a time as the primary, and unknown to the new one.
        self.begin_view()

    def begin_view(self) -> None:
        """Follow the primary of the present view or, as that primary, start to bring the backup up to date."""
        self.me.explain("is in view {}, whose primary is {}", self.view.number, self.view.primary)
        self.stored = self.stored_at_heartbeat = None
        self._early = {}
        self.sent = self.inherited = len(self.log)
        self.follow(self.view.primary)
        if self.is_leader:
            self.forward()

    def restart_timer(self) -> None:
        if self.is_leader and self.view.backup is not None:
            super().restart_timer()
        else:
            self.me.cancel("heartbeat")

    def on_leader_timeout(self) -> None:
        raise AssertionError("only the primary has a timer")

    def is_in_touch(self, nodes: set[str]) -> bool:
        return True

    def show_life(self) -> None:
        self.views.show_life()

    # The primary

    def propose(self, command: Command | None) -> None:
        self.append(command)
        self.me.explain("stores {}, and executes it once its backup has it", command)
        self.forward()

    def send_heartbeats(self) -> None:
        # Without any reply, the commands may still be on a slow link. The reply to a heartbeat will tell.
        if self.stored is not None and self.stored == self.stored_at_heartbeat and not self._awaits_reply:
            self.sent = self.stored  # Without progress, a message may have been lost.
        self._awaits_reply = self._admission.leader.control is not None
        self.stored_at_heartbeat = self.stored
        self.forward()

    def forward(self) -> None:
        """Send the backup its next commands. A primary without a backup commits alone: nobody can replace it."""
        if self.view.backup is None:
            self.commit_up_to(len(self.log))
            return
        commands = self.entries_after(self.sent)
        self.me.send(self.view.backup, Forward(self.view.number, self.sent, commands, self.commit_index))
        self.sent += len(commands)

    def on_stored(self, length: int) -> None:
        self._awaits_reply = False
        if self.stored is None:
            self.sent = length
        self.stored = max(self.stored or 0, length)
        if self.stored >= self.inherited:
            self.views.acknowledge()
        if self.sent < len(self.log):
            self.forward()
        if self.commit_index < self.stored:
            self.me.explain("commits up to command {}, which its backup stores", self.stored)
        self.commit_up_to(self.stored)

    def commit_up_to(self, index: int) -> None:
        """Execute the commands that every later primary has."""
        commands = self.log[self.commit_index : index]
        self.commit_index += len(commands)
        self.commit(commands)

    # The backup

    def on_forward(self, primary: str, forward: Forward) -> None:
        if forward.commands:
            self._early[forward.start] = forward
        while self._early and (start := min(self._early)) <= len(self.log):
            for command in self._early.pop(start).commands[len(self.log) - start :]:
                self.me.explain("stores {} as the backup", command)
                self.append(command)
        self.me.send(primary, Stored(forward.view, len(self.log)))
        self.commit_up_to(forward.commit_index)
