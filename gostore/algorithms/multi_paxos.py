"""Multi-Paxos with flexible quorums: a replicated log with one instance of Paxos for each slot."""

from __future__ import annotations

from collections import deque
from collections.abc import Hashable
from dataclasses import dataclass
from typing import Any, Final

import gostore as gs
from gostore.algorithms.batches import batch_of, commands_in
from gostore.algorithms.parameters import check_count, check_flag
from gostore.algorithms.paxos import NO_BALLOT, Ballot
from gostore.algorithms.replica import EXECUTIONS_MAX, LeaderReplica
from gostore.algorithms.state_machines import Command

WINDOW_SLOTS: Final = 256
"""How far the leader may run ahead of the first slot that is not chosen; the paper calls this α. A larger window
allows more requests per round trip, but its burst of messages could overflow a receive buffer.
"""


@dataclass(frozen=True)
class Proposal:
    """A command for a slot, or None for a no-op."""

    ballot: Ballot
    slot: int
    command: Command | None


@dataclass(frozen=True)
class Prepare:
    """Phase 1a for all slots from ``first`` on."""

    ballot: Ballot
    first: int


@dataclass(frozen=True)
class Promise:
    """Phase 1b, with the accepted proposals. If they do not fit into one message, the candidate asks for the rest."""

    ballot: Ballot
    accepted: tuple[Proposal, ...]
    is_complete: bool


@dataclass(frozen=True)
class Accept:
    """Phase 2a. It also tells the acceptor that the first ``chosen`` slots are chosen."""

    proposal: Proposal
    chosen: int


@dataclass(frozen=True)
class Accepted:
    """Phase 2b."""

    ballot: Ballot
    slot: int


@dataclass(frozen=True)
class Heartbeat:
    """The leader is alive, and the first ``chosen`` slots are chosen."""

    ballot: Ballot
    chosen: int


@dataclass(frozen=True)
class Reject:
    """An acceptor has promised a higher ballot."""

    promised: Ballot


@dataclass(frozen=True)
class Fetch:
    """A learner asks for the chosen commands from the slot ``first`` on."""

    first: int


@dataclass(frozen=True)
class Chosen:
    """A batch of chosen commands from the slot ``first`` on. The sender knows ``total`` of them."""

    first: int
    commands: tuple[Command | None, ...]
    total: int


@gs.solves("state machine replication", cost="messages ~ (n - 1) * (2 * requests + 7 * time_s / timeout_s)")
@gs.assumes(channels="lossy", topology="complete", faults="crash-recovery", tolerates="minority", membership="fixed")
@gs.shows("gostore.algorithms.demos.multi_paxos")
class MultiPaxos(LeaderReplica[Command | None]):
    """Multi-Paxos runs phase 1 of Paxos once for all slots of a log, and phase 2 for each command.

    Problem: State machine replication. Any node accepts ``read``, ``write`` and ``cas``, or the requests of
    ``state_machine``. ``log`` holds the chosen commands, from slot 0 on.

    Assumptions: A fixed set of nodes that crash and recover with their disks. Messages may be lost, duplicated,
    reordered and delayed. Phase 2 needs ``q2`` acceptors, and phase 1 needs ``q1``. Safety needs only q1 + q2 > n, so
    a small ``q2`` buys fast commits with a more demanding election.

    Guarantee: Requests are linearizable, and a retried request takes effect once. A leader commits while it reaches
    ``q2`` nodes including itself, and steps down when it hears fewer. It can be replaced while ``q1`` nodes communicate
    within ``timeout_s``. By default, requests therefore complete while a majority can communicate.

    Cost: One round trip and 2(n - 1) messages per request at the leader, and two more messages at another node. Each
    heartbeat takes n - 1 messages, and an idle leader probes the others about once per timeout. A thrifty leader needs
    2(q2 - 1) messages per request. Under load, a batch costs as much as one request.

    Left out: Snapshots, reconfiguration, leases, reads that bypass the log, and grid quorums, for which a variant
    overrides the two quorum rules. Only the leader learns from votes, so the others execute a command later.

    Source: Lamport, "Paxos Made Simple", ACM SIGACT News 32(4), 2001, section 3; Howard, Malkhi and Spiegelman,
    "Flexible Paxos: Quorum Intersection Revisited", OPODIS 2016.

    Args:
        q1: The size of a quorum in phase 1, by default n - q2 + 1.
        q2: The size of a quorum in phase 2, by default n - q1 + 1, or a majority if neither is given.
        thrifty: Whether the leader sends a proposal only to the ``q2`` acceptors that were fastest, and to all of them
            after a timeout. The others then fetch the chosen commands after a heartbeat.
        state_machine: The class to replicate, by default a register; see :mod:`gostore.algorithms.state_machines`.
        timeout_s: The shortest silence after which a node tries to become the leader.
        leader: The node that leads first. By default, the first one to time out does.
        window: A fixed limit on the commands or batches that a node has under way. By default, the limit adapts.
        batch_size: The most commands in a batch, from 1 (no batching) to 64.
    """

    handles_batches = True

    partners: tuple[str, ...] = ()
    """The acceptors to which a thrifty leader sends its proposals. Until it has chosen them, it sends to all."""

    def __init__(
        self, me: gs.Me, q1: int | None = None, q2: int | None = None, thrifty: bool = False, **parameters: Any
    ) -> None:
        super().__init__(me, **parameters)
        self.is_thrifty = check_flag("thrifty", thrifty)
        n = len(me.nodes())
        self.q2 = check_count("q2", q2, n)
        self.q1 = n - self.q2 + 1 if q1 is None else check_count("q1", q1, n)
        if q1 is not None and q2 is None:
            self.q2 = n - self.q1 + 1
        if self.q1 + self.q2 <= n:
            raise ValueError(f"q1 = {q1} and q2 = {q2}: the quorums must intersect, so choose q1 + q2 > {n}")
        # The acceptor, for the slots beyond the log
        self.promised: Ballot = me.storage.get("promised", NO_BALLOT)
        self.accepted = {each.slot: each for each in me.storage.values() if isinstance(each, Proposal)}
        # The proposer; its ballot is ``promised``
        self.is_candidate = False
        self.promises: set[str] = set()
        self.reported: dict[int, Proposal] = {}
        self.queue: deque[Command | None] = deque()
        self.next_slot = 0
        self.votes: dict[int, set[str]] = {}
        self._chosen_before: dict[int, int] = {}  # under load, the length of the log when each slot's timer was set

    @classmethod
    def example(cls) -> gs.Specification:
        """Return a failover: n1 and n2 cannot talk to each other, and compete for the acceptor n3."""
        return gs.problems.specify(
            cls,
            3,
            ask={"n1": [("write", 1)], "n2": ["read"]},
            check="register",
            timers={"n1": 1, "n2": 2},
            crashes=0,
            partition=[["n1"], ["n2"]],
            progress="sometimes",
            without="replicas_catch_up",
        )

    @classmethod
    def example_follower(cls) -> gs.Specification:
        """Return a write and a read at a follower, which every node must be able to execute."""
        ask: dict[str, list[Any]] = {"n2": [("write", 1), "read"]}
        return gs.problems.specify(cls, 2, channels="fifo", ask=ask, timers={"n1": 2}, progress="sometimes")

    @classmethod
    def example_progress(cls) -> gs.Specification:
        """Return a write at a follower, which must be answered, and executed by every node."""
        protocol = gs.role(cls, leader="n1")
        return gs.problems.specify(protocol, 2, channels="fifo", ask={"n2": [("write", 1)]}, timers=0)

    def on_start(self) -> None:
        super().on_start()
        self.commit(self.log)

    def on_message(self, sender: str, message: object) -> None:
        match message:
            case Prepare(ballot) | Accept(Proposal(ballot)) | Heartbeat(ballot) if self.is_obsolete(ballot):
                self.me.explain("rejects ballot {}: it has promised {}", ballot, self.promised)
                self.me.send(sender, Reject(self.promised))
                self.note_late_message(ballot.number)
            case Prepare():
                self.on_prepare(sender, message)
            case Promise(self.promised) if self.is_candidate:
                self.on_promise(sender, message)
            case Accept(proposal, chosen):
                self.on_heartbeat(proposal.ballot, chosen)
                self.accept(proposal)
                self.me.explain("accepts {} for slot {}", proposal.command, proposal.slot)
                self.me.send(sender, Accepted(proposal.ballot, proposal.slot))
            case Accepted(self.promised, slot):
                self.hear(sender)
                if slot in self.votes:
                    self.on_accepted(sender, slot)
            case Heartbeat(ballot, chosen):
                self.on_heartbeat(ballot, chosen)
                if len(self.log) < chosen:
                    self.me.send(sender, Fetch(len(self.log)))
            case Reject(ballot):
                self.promise(ballot)
            case Fetch(first):
                self.send_chosen(sender, first)
            case Chosen() if not self.is_leader:
                self.on_chosen(sender, message)
            case _:
                super().on_message(sender, message)

    def is_phase1_quorum(self, acceptors: set[str]) -> bool:
        """Return whether ``acceptors`` intersect every quorum of phase 2."""
        return len(acceptors) >= self.q1

    def is_phase2_quorum(self, acceptors: set[str]) -> bool:
        """Return whether the votes of ``acceptors`` choose a command."""
        return len(acceptors) >= self.q2

    def is_in_touch(self, nodes: set[str]) -> bool:
        return self.is_phase2_quorum(nodes)

    # The acceptor

    def is_obsolete(self, ballot: Ballot) -> bool:
        """Return whether the acceptor has promised to reject ``ballot``."""
        return ballot < self.promised

    def promise(self, ballot: Ballot) -> None:
        """Durably promise to reject the ballots below ``ballot``, including an earlier one of this node."""
        if ballot > self.promised:
            self.promised = ballot
            self.me.storage["promised"] = ballot
            self.is_candidate = False
            self.votes = {}
            self.follow(None)

    def on_prepare(self, candidate: str, prepare: Prepare) -> None:
        self.promise(prepare.ballot)
        if prepare.first < len(self.log):
            # The votes for chosen slots are deleted, so the candidate must learn those slots before it gets a promise.
            self.send_chosen(candidate, prepare.first)
            return
        proposals = [self.accepted[slot] for slot in sorted(self.accepted) if slot >= prepare.first]
        batch = batch_of(proposals)
        self.me.explain("promises ballot {} for all slots, and reports what it has accepted", prepare.ballot)
        self.me.send(candidate, Promise(prepare.ballot, batch, len(batch) == len(proposals)))

    def accept(self, proposal: Proposal) -> None:
        """Durably vote for a proposal. A slot that is known to be chosen needs no record."""
        if proposal.slot >= len(self.log):
            self.accepted[proposal.slot] = proposal
            self.me.storage["accepted", proposal.slot] = proposal

    # The proposer: phase 1

    def on_leader_timeout(self) -> None:
        # A candidate that no acceptor has rejected repeats its ballot. With ever higher ballots, a node that can send
        # but not receive would depose one leader after another.
        if not self.is_candidate:
            self.promise(Ballot(self.promised.number + 1, self.me.name))
            self.is_candidate = True
            self.promises = set()
            self.reported = {}
        self.me.explain("hears no leader, and starts phase 1 with ballot {}", self.promised)
        self.broadcast(Prepare(self.promised, len(self.log)))
        self.on_promise(self.me.name, Promise(self.promised, tuple(self.accepted.values()), True))

    def on_promise(self, acceptor: str, promise: Promise) -> None:
        for proposal in promise.accepted:
            if proposal.ballot >= self.reported.get(proposal.slot, proposal).ballot:
                self.reported[proposal.slot] = proposal
        if not promise.is_complete:
            self.restart_timer()
            self.me.send(acceptor, Prepare(self.promised, promise.accepted[-1].slot + 1))
            return
        self.promises.add(acceptor)
        self.me.explain("has {} of the {} promises that it needs", len(self.promises), self.q1)
        if self.is_phase1_quorum(self.promises):
            self.become_leader()

    def recovered_command(self, slot: int) -> Command | None:
        """Return the slot's command with the highest ballot, since it may have been chosen, or a no-op for a gap."""
        return self.reported[slot].command if slot in self.reported else None

    def become_leader(self) -> None:
        """Finish the slots that earlier leaders have begun, ahead of all new commands."""
        self.is_candidate = False
        self.next_slot = len(self.log)
        self.partners = ()
        slots = range(self.next_slot, max(self.reported, default=-1) + 1)
        self.queue = deque(self.recovered_command(slot) for slot in slots)
        if self.queue:
            self.me.explain("leads, but must first propose what the promises report")
        else:
            self.me.explain("leads, and skips phase 1 from now on")
        self.send_heartbeats()
        self.follow(self.me.name)
        self.fill_window()

    # The proposer: phase 2

    def propose(self, command: Command | None) -> None:
        self.queue.append(command)
        self.fill_window()

    def fill_window(self) -> None:
        """Assign the next slots to the commands that wait."""
        while self.queue and self.next_slot < len(self.log) + WINDOW_SLOTS:
            slot = self.next_slot
            self.next_slot += 1
            self.accept(Proposal(self.promised, slot, self.queue.popleft()))
            self.votes[slot] = {self.me.name}
            self.me.explain("proposes {} for slot {}", self.accepted[slot].command or "a no-op", slot)
            self.request_votes(slot)
            self.learn_from_votes()

    def request_votes(self, slot: int) -> None:
        """Send a slot's proposal to the acceptors that have not voted, and repeat that after a timeout."""
        self._await_votes(slot)
        for peer in self.partners or self.me.peers:
            if peer not in self.votes[slot]:
                self.me.send(peer, Accept(self.accepted[slot], len(self.log)))

    def on_timer(self, name: Hashable) -> None:
        match name:
            case ("slot", slot) if slot in self.votes and self._is_queued(slot):
                self._await_votes(slot)
            case ("slot", slot) if slot in self.votes:
                self.partners = ()  # one of them may have failed
                self.request_votes(slot)
            case _:
                super().on_timer(name)

    def on_accepted(self, acceptor: str, slot: int) -> None:
        self.votes[slot].add(acceptor)
        if self.is_thrifty and not self.partners and self.is_phase2_quorum(self.votes[slot]):
            self.partners = tuple(peer for peer in self.me.peers if peer in self.votes[slot])
            self.me.explain("sends further proposals only to {}, the fastest quorum", self.partners)
        self._time_slot(slot)
        self.learn_from_votes()
        self.fill_window()

    def learn_from_votes(self) -> None:
        """Extend the log by the chosen slots that follow it. Slots are chosen in any order, but executed in order."""
        while (slot := len(self.log)) in self.votes and self.is_phase2_quorum(self.votes[slot]):
            del self.votes[slot]
            self.me.explain("knows that slot {} is chosen: a quorum has voted for it", slot)
            self.me.cancel(("slot", slot))
            self.learn(self.accepted[slot].command)

    def step_down(self) -> None:
        self.votes = {}
        super().step_down()

    def send_heartbeats(self) -> None:
        self.broadcast(Heartbeat(self.promised, len(self.log)))

    # The learner

    def learn(self, command: Command | None) -> None:
        """Execute the chosen command of the next slot, which then replaces the acceptor's vote."""
        self.commit([command])
        self.accepted.pop(len(self.log), None)
        self._chosen_before.pop(len(self.log), None)
        self.me.storage.pop(("accepted", len(self.log)), None)
        self.append(command)

    def is_chosen(self, vote: Proposal, ballot: Ballot) -> bool:
        """Return whether a vote has the command that the leader of ``ballot`` knows to be chosen for its slot."""
        return vote.ballot == ballot

    def on_heartbeat(self, ballot: Ballot, chosen: int) -> None:
        self.promise(ballot)
        self.follow(ballot.proposer)
        executions = 0
        for slot in range(len(self.log), chosen):
            vote = self.accepted.get(slot)
            if vote is None or not self.is_chosen(vote, ballot) or executions >= EXECUTIONS_MAX:
                break
            executions += len(commands_in(vote.command)) if vote.command else 1
            self.me.explain("learns from the leader that slot {} is chosen", slot)
            self.learn(vote.command)

    def send_chosen(self, learner: str, first: int) -> None:
        """Help a node that lags behind."""
        self.me.send(learner, Chosen(first, self.entries_after(first), len(self.log)))

    def on_chosen(self, sender: str, chosen: Chosen) -> None:
        news = chosen.commands[len(self.log) - chosen.first :] if chosen.first <= len(self.log) else ()
        for command in news:
            self.learn(command)
        if news and self.is_candidate:
            self.restart_timer()
            self.broadcast(Prepare(self.promised, len(self.log)))
        elif news and len(self.log) < chosen.total:
            self.me.send(sender, Fetch(len(self.log)))

    # Resending under load. Copies of proposals that are only slow would fill the leader's link.

    def _await_votes(self, slot: int) -> None:
        window = self._admission.leader
        self.me.timer(("slot", slot), max(self.timeout_s, window.resend_after_s()))
        if window.control is not None:
            self._chosen_before[slot] = len(self.log)

    def _is_queued(self, slot: int) -> bool:
        """Return whether a proposal seems to wait in a queue: earlier ones are chosen, and no later one is ahead."""
        has_progressed = len(self.log) > self._chosen_before.get(slot, len(self.log))
        return has_progressed and all(self.votes[later] <= self.votes[slot] for later in self.votes if later > slot)

    def _time_slot(self, slot: int) -> None:
        """Time a slot that is chosen behind a gap. Its wait for another slot says nothing about the network."""
        window = self._admission.leader
        is_early = window.control is not None and slot > len(self.log) and self.is_phase2_quorum(self.votes[slot])
        if is_early and (command := self.accepted[slot].command):
            window.measure(command.id)
