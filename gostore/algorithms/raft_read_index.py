"""Raft with reads by index: the leader serves a read without writing it to the log."""

from __future__ import annotations

from collections.abc import Hashable
from dataclasses import dataclass
from typing import Any

import gostore as gs
from gostore.algorithms.batches import Results
from gostore.algorithms.raft import Raft
from gostore.algorithms.state_machines import Command, Result


@dataclass(frozen=True)
class ConfirmLeader:
    """The leader's question whether its term still lasts. It numbers the rounds of such questions in each term."""

    term: int
    round: int


@dataclass(frozen=True)
class LeaderConfirmed:
    """The answer to a round. With a later term than the question's, it deposes the leader."""

    term: int
    round: int


@dataclass(frozen=True)
class WaitingRead:
    """A read at the leader, with the first round that begins after its arrival."""

    command: Command
    round: int


@gs.shows("gostore.algorithms.demos.raft_read_index")
class ReadIndexRaft(Raft):
    """Raft in which reads bypass the log, so that they cost no write to any disk.

    The reads are the requests that the state machine lists in its attribute ``reads``. The leader answers one from its
    own state when it has executed every committed entry, and a majority has confirmed since the read's arrival that no
    later term has begun. Reads are not delivered.

    Assumptions: Those of Raft.

    Guarantee: That of Raft; reads stay linearizable.

    Cost: One round trip and 2(n - 1) messages for all reads that wait at the leader together.

    Left out: Reads that a follower serves after it has asked the leader for the index.

    Source: Ongaro, "Consensus: Bridging Theory and Practice", 2014, section 6.4.
    """

    handles_batches = True

    def __init__(self, me: gs.Me, **parameters: Any) -> None:
        super().__init__(me, **parameters)
        self.waiting_reads: dict[Hashable, WaitingRead] = {}
        self.inherited_index = 0  # the end of the log when this server became the leader
        self.round = 0
        self.confirmed_round = 0
        self.confirmations: dict[str, int] = {}  # the latest round that each server has answered

    @classmethod
    def example(cls) -> gs.Specification:
        """Return a write at one leader, and a read at its successor, which has not learned of the commit."""
        ask = {"ann": [("n1", "write", 1), ("n2", "read")]}
        # Each duplicate of a forwarded read begins another round, so lossy channels have infinitely many states.
        return gs.problems.specify(cls, 2, channels="reliable", ask=ask, timers={"n1": 1, "n2": 1}, progress=None)

    @classmethod
    def example_progress(cls) -> gs.Specification:
        """Return a write and a read at a follower, which must both be answered."""
        ask: dict[str, list[Any]] = {"n2": [("write", 1), "read"]}
        return gs.problems.specify(gs.role(cls, leader="n1"), 2, channels="fifo", ask=ask, timers=0)

    def on_message(self, sender: str, message: object) -> None:
        if isinstance(message, ConfirmLeader | LeaderConfirmed):
            self.observe_term(message.term)
        match message:
            case ConfirmLeader():
                self.on_confirm_leader(sender, message)
            case LeaderConfirmed(term=self.term) if self.is_leader:
                self.on_confirmed(sender, message.round)
            case _:
                super().on_message(sender, message)
        self.serve_reads()

    def on_timer(self, name: Hashable) -> None:
        super().on_timer(name)
        self.serve_reads()

    def become_leader(self) -> None:
        self.inherited_index = len(self.log)
        self.round = 0
        self.confirmed_round = 0
        self.confirmations = {}
        super().become_leader()

    def follow(self, leader: str | None) -> None:
        if leader != self.me.name:
            self.waiting_reads = {}  # their origins send them to the next leader
        super().follow(leader)

    # Confirming the leadership

    def needs_round(self) -> bool:
        """Return whether a heartbeat begins a round, which replaces one whose messages may be lost."""
        return bool(self.waiting_reads)

    def send_heartbeats(self) -> None:
        super().send_heartbeats()
        if self.needs_round():
            self.begin_round()

    def begin_round(self) -> None:
        """Ask all servers whether they are still in this term."""
        self.round += 1
        self.broadcast(ConfirmLeader(self.term, self.round))
        self.on_confirmed(self.me.name, self.round)

    def on_confirm_leader(self, leader: str, request: ConfirmLeader) -> None:
        if request.term == self.term:
            self.accept_leader(leader)
            self.me.explain("confirms that {} still leads term {}", leader, self.term)
        # The number of a round from an earlier term must not count for a round of this term.
        self.me.send(leader, LeaderConfirmed(self.term, request.round if request.term == self.term else 0))

    def on_confirmed(self, server: str, number: int) -> None:
        self.confirmations[server] = max(number, self.confirmations.get(server, 0))
        confirming = [name for name, latest in self.confirmations.items() if latest >= number]
        if number > self.confirmed_round and self.is_quorum(confirming):
            self.complete_round(number)

    def complete_round(self, number: int) -> None:
        """Note that no other server had been elected when the round ``number`` began."""
        self.confirmed_round = number

    # Reads

    def take(self, command: Command) -> None:
        super().take(command)
        self.serve_reads()

    def on_command(self, command: Command) -> None:
        if self.is_query(command):
            self.waiting_reads.setdefault(command.id, WaitingRead(command, self.round + 1))
        else:
            super().on_command(command)

    def has_current_state(self) -> bool:
        """Return whether the leader has executed all committed entries. Any entry that it inherited may be one."""
        # The owner of a layer may read on delivery, while the rest of a batch has not been executed yet.
        return self.commit_index >= self.inherited_index and not self.backlog and self.executing is None

    def is_confirmed(self, read: WaitingRead) -> bool:
        """Return whether this server is known to have been the latest leader at some time since ``read`` arrived."""
        return read.round <= self.confirmed_round

    def serve_reads(self) -> None:
        """Answer the waiting reads, oldest first, as far as that is safe."""
        results: dict[str, list[Result]] = {}
        while self.waiting_reads and self.has_current_state():
            read = next(iter(self.waiting_reads.values()))
            if self.is_confirmed(read):
                del self.waiting_reads[read.command.id]
                self.me.explain("is sure that it still leads, and serves {} without the log", read.command)
                results.setdefault(read.command.origin, []).append(self.query(read.command))
            elif read.round > self.round:  # all reads that have arrived during one round share the next
                self.me.explain("asks whether it still leads, before it serves {}", read.command)
                self.begin_round()
            else:
                break
        for origin, own in results.items():
            self.send_result(origin, own[0] if len(own) == 1 else Results(None, tuple(own)))
