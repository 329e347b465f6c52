"""Raft with snapshots: a copy of the state replaces the beginning of the log."""

from __future__ import annotations

from collections.abc import Hashable
from dataclasses import dataclass, replace
from typing import Any

import gostore as gs
from gostore import printed_length
from gostore.algorithms.client_path import unsendable
from gostore.algorithms.client_sessions import SessionReplica
from gostore.algorithms.compacted_log import CompactedLog
from gostore.algorithms.machine_snapshots import (
    Chunk,
    class_containers,
    join,
    restore_state,
    return_to_class,
    split,
    state_of,
)
from gostore.algorithms.outer_variables import outer_variables
from gostore.algorithms.raft import AppendReply
from gostore.algorithms.raft_configuration import Configuration, ConfiguredRaft
from gostore.algorithms.snapshot_fidelity import Outline, restore_links
from gostore.algorithms.state_machines import Command, Result


@dataclass(frozen=True)
class Snapshot:
    """Describes the state after the entry ``last_index``. That state is saved and sent in ``size`` chunks."""

    last_index: int
    last_term: int
    configuration: Configuration | None
    size: int


@dataclass(frozen=True)
class InstallSnapshot:
    """One chunk of the leader's snapshot, for a follower that needs a discarded entry."""

    term: int
    snapshot: Snapshot
    offset: int
    chunk: Chunk


@dataclass(frozen=True)
class SnapshotReply:
    """A follower's request for the chunk ``offset``. When it needs no more, it sends an AppendReply instead."""

    term: int
    last_index: int
    offset: int


@dataclass(frozen=True)
class Restored:
    """The delivery that replaces the first ``executed`` commands: the state machine now has the state after them."""

    executed: int


@gs.solves(
    "state machine replication",
    snapshots=True,
    tested_with={"snapshot_interval": (1, 2, 4)},
    cost="messages ~ 2 * (n - 1) * (requests + 5 * time_s / timeout_s)",
)
@gs.shows("gostore.algorithms.demos.raft_snapshots")
class SnapshotRaft(ConfiguredRaft, SessionReplica):
    """Raft whose memory and disk do not grow with the number of requests.

    Each server regularly saves a snapshot of its state machine and of the clients' sessions. It keeps the entries since
    the previous snapshot for followers that are slightly behind, and discards the others. A follower that needs one of
    these gets the leader's snapshot. A server that starts from a snapshot, or installs one, delivers
    :class:`Restored` in place of the commands in it.

    Assumptions: Those of Raft. The attributes of the state machine are values that can be sent;
    otherwise, it needs ``__getstate__`` and ``__setstate__``. A client sends one request at a time. If it does not, a
    request that 256 others have overtaken may stay unanswered.

    Guarantee: That of Raft. A server keeps about two intervals of entries, one snapshot, and one result per named
    client.

    Cost: One write of the state per interval. A transfer takes one round trip for each 50 to 100 kB.

    Left out: Snapshots in the background, and the expiry of named clients' sessions.

    Source: Ongaro and Ousterhout, USENIX ATC 2014, section 7 and Figure 13 of the extended version; Ongaro, "Consensus:
    Bridging Theory and Practice", 2014, sections 5.1 and 6.3.

    Args:
        snapshot_interval: The number of committed entries from one snapshot to the next.
    """

    handles_batches = True

    log: Any  # a CompactedLog

    def __init__(self, me: gs.Me, snapshot_interval: int = 100, **parameters: Any) -> None:
        if type(snapshot_interval) is not int or snapshot_interval < 1:
            raise ValueError(f"snapshot_interval = {snapshot_interval!r}: expected a number of entries, 1 or more")
        super().__init__(me, **parameters)
        self.snapshot_interval = snapshot_interval
        self.snapshot: Snapshot = me.storage.get("snapshot", Snapshot(0, 0, None, 0))
        self.attempted_index = self.snapshot.last_index
        self.executed = 0
        self.incoming: list[InstallSnapshot] = []  # the follower's chunks so far
        self.offsets: dict[str, int] = {}  # the chunk of the leader's snapshot that each follower needs next
        self.awaited: set[str] = set()  # the followers that have been sent a chunk since the last heartbeat
        self.transfer_heartbeats = 0  # for how many more heartbeats a transfer counts as under way
        self._outer_variables = outer_variables(self.machine)

    @classmethod
    def example(cls) -> gs.Specification:
        """Return requests at all servers, with a snapshot after every entry, and with crashes."""
        ask = {f"n{number}": [("write", number), "read", ("write", 10 + number), "read"] for number in (1, 2, 3)}
        return gs.problems.specify(gs.role(cls, snapshot_interval=1), 3, ask=ask, crashes=2, timers=40, progress=None)

    def on_start(self) -> None:
        if self.snapshot.size:
            self.load_snapshot()
        else:
            self.take_snapshot()  # refuses an unsuitable state machine at once
        super().on_start()

    def on_message(self, sender: str, message: object) -> None:
        if isinstance(message, InstallSnapshot | SnapshotReply):
            self.observe_term(message.term)
        match message:
            case InstallSnapshot(term=self.term):
                self.on_install_snapshot(sender, message)
            case InstallSnapshot():
                self.reject_leader(sender)
            case SnapshotReply(term=self.term) if self.is_leader:
                self.on_snapshot_reply(sender, message)
            case _:
                super().on_message(sender, message)
        self.compact()

    def on_timer(self, name: Hashable) -> None:
        super().on_timer(name)
        self.compact()

    # The log

    def load_log(self) -> Any:
        start, start_term = self.me.storage.get("log start", (0, 0))
        log = CompactedLog(start, start_term, [])
        while ("log", len(log)) in self.me.storage:
            log.append(self.me.storage["log", len(log)])
        return log

    def discard_up_to(self, index: int, term: int) -> None:
        """Discard the entries up to ``index``, which has ``term``, and may lie beyond the end of the log."""
        for position in range(self.log.start, min(index, len(self.log))):
            del self.me.storage["log", position]
        self.log = CompactedLog(index, term, self.log[index:])
        self.me.storage["log start"] = (index, term)

    def term_at(self, index: int) -> int:
        return int(self.log.start_term) if index == self.log.start else super().term_at(index)

    def has_entry(self, index: int, term: int) -> bool:
        # Discarded entries are committed, so the log of the current leader has the same.
        return index < self.log.start or super().has_entry(index, term)

    # Taking and loading snapshots

    def deliver(self, command: Command) -> None:
        self.executed += 1
        super().deliver(command)

    def compact(self) -> None:
        """Take a snapshot if one is due, and the state machine has executed exactly the committed entries."""
        if self.commit_index < self.attempted_index + self.snapshot_interval or self.backlog:
            return
        if self.is_leader and self.transfer_heartbeats:  # or a long transfer would begin again and again
            return
        try:
            self.take_snapshot()
        except TypeError as error:  # every replica would meet it, so letting it through would crash the whole cluster
            self.me.notify(f"{error}. The log is kept meanwhile")
        else:
            self.me.explain("saves its state after entry {} as a snapshot", self.commit_index)

    def take_snapshot(self) -> None:
        """Save the present state, and discard the entries of the previous snapshot. Raises ``TypeError``."""
        index = self.attempted_index = self.commit_index
        previous = self.snapshot
        state = {
            "machine": state_of(self.machine),
            "executed": self.executed,
            "results": [self.fields_of(result) for result in self.results.values()],
            "sessions": [self.fields_of(result) for result in self.sessions.values()],
        }
        snapshot = Snapshot(index, self.term_at(index), self.configuration_at(index), 0)
        try:
            # The first snapshot needs no outline, because a restart takes its state from the constructor.
            outline = Outline(state["machine"] if index else None)
            extras = {"links": outline.links, "of class": class_containers(self.machine), **self._session_tables()}
            chunks = split(state | {name: value for name, value in extras.items() if value})
            snapshot = replace(snapshot, size=len(chunks))
            self.save_chunks(snapshot, chunks)
            self._check_copy(snapshot, state["machine"], outline)
        except (TypeError, ValueError, RecursionError) as error:
            self.delete_chunks(snapshot)
            remedy = "give it a __getstate__ that returns plain values, and a __setstate__"
            raise TypeError(f"a snapshot cannot hold this {type(self.machine).__name__} ({error}); {remedy}") from None
        self.replace_snapshot(snapshot)
        self.discard_up_to(previous.last_index, previous.last_term)

    def _check_copy(self, snapshot: Snapshot, original: Any, outline: Outline) -> None:
        """Raise ``TypeError`` unless a saved snapshot would restore the machine exactly."""
        copy = self.read_state(snapshot)["machine"]
        # A subclass such as defaultdict is saved as its base, which would behave differently, and prints so too.
        if printed_length(copy) != printed_length(original):
            raise TypeError("a part of it would lose its class")
        if snapshot.last_index and Outline(copy).classes != outline.classes:
            raise TypeError("a part of it would lose its class or an attribute")
        if changed := outer_variables(self.machine).items() ^ self._outer_variables.items():
            raise TypeError(f"it uses the variable {min(changed)[0]}, which has changed, and is none of its attributes")

    def _session_tables(self) -> dict[str, Any]:
        """Return what the sessions consist of, besides their latest results."""
        awaited = {slot: self.fields_of(result) for slot, result in self._slots.items()}
        return {"places": self._places, "series": self._series, "slots": awaited}

    def fields_of(self, result: Result) -> list[Any]:
        """Return a result as a list, which can be split. A value that cannot be sent was lost for its client too."""
        try:
            self.me.digest(result.value)
        except (TypeError, ValueError) as error:
            result = unsendable(result, error)
        return [result.id, result.value, result.error]

    def save_chunks(self, snapshot: Snapshot, chunks: list[Chunk]) -> None:
        """Write the chunks of a snapshot. All writes of one callback reach the disk together, or none does."""
        for offset, chunk in enumerate(chunks):
            self.me.storage["snapshot", snapshot.last_index, offset] = chunk

    def delete_chunks(self, snapshot: Snapshot) -> None:
        """Delete those chunks of a snapshot that have been written."""
        for offset in range(snapshot.size):
            self.me.storage.pop(("snapshot", snapshot.last_index, offset), None)

    def read_state(self, snapshot: Snapshot) -> Any:
        """Return the state in a saved snapshot."""
        state = join([self.me.storage["snapshot", snapshot.last_index, offset] for offset in range(snapshot.size)])
        return state | {"machine": restore_links(state["machine"], state.get("links", []))}

    def replace_snapshot(self, snapshot: Snapshot) -> None:
        """Make a snapshot whose chunks are saved the only one."""
        self.delete_chunks(self.snapshot)
        self.snapshot = self.me.storage["snapshot"] = snapshot
        self.offsets = {}
        self.keep_configuration(snapshot.last_index, snapshot.configuration)

    def load_snapshot(self) -> None:
        """Continue from the state in the snapshot."""
        state = self.read_state(self.snapshot)
        if self.snapshot.last_index:
            restore_state(self.machine, state["machine"])
            return_to_class(self.machine, state.get("of class", ()))
        self._places = state.get("places", {})
        self._series = state.get("series", {})
        self._slots = {slot: Result(*fields) for slot, fields in state.get("slots", {}).items()}
        self.restore_results(state["results"], state["sessions"])
        self.executed = state["executed"]
        self.commit_index = self.attempted_index = self.snapshot.last_index
        self.backlog.clear()
        if self.executed:
            self.me.deliver(Restored(self.executed))

    def restore_results(self, results: list[list[Any]], sessions: list[list[Any]]) -> None:
        """Take the results of a snapshot. Without them, a retried command would be executed again."""
        self.results = {fields[0]: Result(*fields) for fields in results}
        self.sessions = {}
        for fields in sessions:
            self.keep_in_session(Result(*fields))

    # Sending a snapshot (Figure 13)

    def send_heartbeats(self) -> None:
        self.awaited = set()
        self.transfer_heartbeats = max(0, self.transfer_heartbeats - 1)
        super().send_heartbeats()

    def replicate_to(self, follower: str) -> None:
        if self.next_index[follower] > self.log.start:
            super().replicate_to(follower)
        elif follower not in self.awaited:
            self.send_chunk(follower)

    def send_chunk(self, follower: str) -> None:
        """Send a follower the chunk that it needs next."""
        self.awaited.add(follower)
        offset = self.offsets.get(follower, 0)
        chunk = self.me.storage["snapshot", self.snapshot.last_index, offset]
        self.me.explain("has discarded entries that {} lacks, and sends its snapshot", follower)
        self.me.send(follower, InstallSnapshot(self.term, self.snapshot, offset, chunk))

    def on_snapshot_reply(self, follower: str, reply: SnapshotReply) -> None:
        self.hear(follower)
        if reply.last_index == self.snapshot.last_index and reply.offset != self.offsets.get(follower, 0):
            self.offsets[follower] = reply.offset
            self.transfer_heartbeats = 2 * self.HEARTBEATS_PER_TIMEOUT
            self.send_chunk(follower)

    def on_append_reply(self, follower: str, reply: AppendReply) -> None:
        if reply.success:  # after a snapshot, the follower has more than the entries that it was sent
            self.next_index[follower] = max(self.next_index[follower], reply.index + 1)
        super().on_append_reply(follower, reply)

    def needs_snapshot(self, snapshot: Snapshot) -> bool:
        """Return whether the log lacks a snapshot's last entry. If not, it may have acknowledged later entries."""
        return not self.has_entry(snapshot.last_index, snapshot.last_term)

    def on_install_snapshot(self, leader: str, request: InstallSnapshot) -> None:
        self.accept_leader(leader)
        snapshot = request.snapshot
        if self.needs_snapshot(snapshot):
            self.receive_chunk(request)
            if len(self.incoming) < snapshot.size:
                self.me.send(leader, SnapshotReply(self.term, snapshot.last_index, len(self.incoming)))
                return
            self.install(snapshot, [received.chunk for received in self.incoming])
        self.incoming = []
        self.me.send(leader, AppendReply(self.term, True, snapshot.last_index))
        self.commit_up_to(snapshot.last_index)

    def receive_chunk(self, request: InstallSnapshot) -> None:
        """Keep a chunk if it is the next one. Two leaders may split the same state differently."""
        if self.incoming and (self.incoming[0].term, self.incoming[0].snapshot) != (request.term, request.snapshot):
            self.incoming = []
        if request.offset == len(self.incoming):
            self.incoming.append(request)

    def install(self, snapshot: Snapshot, chunks: list[Chunk]) -> None:
        """Replace the whole log and the state by the leader's snapshot."""
        self.me.explain("installs the snapshot of the entries up to {}", snapshot.last_index)
        self.truncate(self.commit_index)
        self.discard_up_to(snapshot.last_index, snapshot.last_term)
        self.save_chunks(snapshot, chunks)
        self.replace_snapshot(snapshot)
        self.load_snapshot()
