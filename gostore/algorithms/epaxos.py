"""Egalitarian Paxos: state machine replication without a leader, which orders only the commands that conflict.

Each node leads the commands of its own clients, in its own row of *instances*. An instance decides a command together
with its *dependencies*. The protocol keeps two invariants, from which :mod:`gostore.algorithms.dependency_graph`
derives the order of execution:

- *Agreement*: all replicas commit the same value for an instance.
- *Visibility*: of two committed commands that conflict, at least one depends on the other.

Recovery is the hard part. The replies of a majority may leave open whether a crashed leader has committed its proposal
on the fast path. If it has, agreement demands that proposal; if not, the proposal may violate visibility. *Validation*
decides this by looking for *rivals*: conflicting commands that are not ordered with the proposal.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Hashable
from dataclasses import replace
from itertools import islice
from typing import Any, Final

import gostore as gs
from gostore.algorithms.admission import BURST_MIN
from gostore.algorithms.batches import BATCH_ENTRIES_MAX, batch_of, commands_in
from gostore.algorithms.conflicts import ConflictIndex, Footprint, flaw_of_declaration, footprint_of, merge
from gostore.algorithms.dependency_graph import DependencyGraph, InstanceId, Vertex
from gostore.algorithms.epaxos_messages import (
    Accept,
    AcceptOK,
    BallotMessage,
    Commit,
    Commits,
    Fetch,
    PreAccept,
    PreAcceptOK,
    Progress,
    Record,
    Recover,
    RecoverOK,
    Reject,
    Round,
    Validate,
    ValidateOK,
    Value,
    Waiting,
)
from gostore.algorithms.paxos import NO_BALLOT, Ballot
from gostore.algorithms.replica import Replica, StillLeading
from gostore.algorithms.state_machines import Command, Register

NEXT_STEP_S: Final = 0.001
"""The pause between the callbacks that share the loading or the execution of a long log."""

RECOVERY_DOUBLINGS_MAX: Final = 3
"""How often the wait before a recovery doubles. Its longest value must exceed the three round trips of a recovery."""

SILENT_REPEATS_MAX: Final = 2
"""After so many repeats of a request, a node with a burst no longer keeps the others from recovering its instances."""


@gs.solves("generalized consensus", cost="messages ~ (n - 1) * (3 * requests + 2 * n * time_s / timeout_s)")
@gs.assumes(
    channels="lossy",
    topology="complete",
    faults="crash-recovery",
    tolerates="minority",
    membership="fixed",
    timely_delay_s=("timeout_s", 4),  # The round trips of a recovery must fit into the longest wait.
    only_for_progress=["timely_delay_s"],
)
@gs.shows("gostore.algorithms.demos.epaxos")
class EPaxos(Replica):
    """Egalitarian Paxos lets every node commit a command in one round trip, unless a concurrent command conflicts.

    Problem: Generalized consensus. Any node accepts ``read``, ``write`` and ``cas``, or the requests of
    ``state_machine``. Replicas execute conflicting commands in the same order. The state machine declares which
    commands conflict (see :mod:`gostore.algorithms.conflicts`); without a declaration, all do.

    Assumptions: A fixed set of nodes that crash and recover with their disks. Messages may be lost, duplicated,
    reordered and delayed.

    Guarantee: Requests are linearizable, and a retried request takes effect once. A node serves requests while it
    communicates with a majority within ``timeout_s``. A crash delays only the commands that depend on an unfinished
    command of the crashed node, by two to three times ``timeout_s`` and the round trips of a recovery.

    Cost: One round trip to a fast quorum and 3(n - 1) messages per request on the fast path; two round trips and
    5(n - 1) messages on the slow path. The fast quorum is 2 of 3, 3 of 5, or 5 of 7 nodes; without one, a request
    takes the slow path after ``timeout_s``. A reply also waits for the commit of the command's dependencies. While
    there are new commits, the nodes compare them with 2n(n - 1) messages per ``timeout_s``.

    Left out: Snapshots, reconfiguration, read leases, sending only to a quorum ("thrifty"), and replying to a write
    before it is executed. As in EPaxos*, commands have no sequence numbers, validation replaces TryPreAccept, and a
    recovery that finds a command uncommitted decides a no-op, after which the command is proposed again.

    Source: Moraru, Andersen and Kaminsky, "There Is More Consensus in Egalitarian Parliaments", SOSP 2013. The second
    ballot variable is from Sutra, "On the Correctness of Egalitarian Paxos", Information Processing Letters 156, 2020.
    Recovery follows EPaxos* of Ryabinin, Gotsman and Sutra, "Making Democracy Work: Fixing and Simplifying Egalitarian
    Paxos", OPODIS 2025. Pruning during execution is from Tollman, Park and Ousterhout, "EPaxos Revisited", NSDI 2021.

    Args:
        state_machine: The class to replicate, by default a register; see :mod:`gostore.algorithms.state_machines`.
        timeout_s: How long a node waits for an answer before it tries again. It should exceed a round trip.
        window: A fixed limit on the commands or batches that a node has under way. By default, the limit adapts.
        batch_size: The most commands in a batch, from 1 (no batching) to 64. A batch has the conflicts of all of them.
    """

    handles_batches = True

    def __init__(self, me: gs.Me, **parameters: Any) -> None:
        super().__init__(me, **parameters)
        self.nodes = tuple(sorted(me.nodes()))
        n = len(self.nodes)
        f = (n - 1) // 2
        self.e = min(f, (n - f + 1) // 2)  # the most crashes that the fast path survives: n >= 2e + f - 1
        self.quorum = n - f
        self.fast_quorum = n - self.e
        # The replica
        self.records: dict[InstanceId, Record] = {}
        saved = [InstanceId(*key[1:]) for key in me.storage if isinstance(key, tuple) and key[:1] == ("instance",)]
        self.unloaded = deque(sorted(saved, key=lambda instance: instance.number))
        self.known = dict.fromkeys(self.nodes, 0)  # each leader's highest instance that is known to exist
        self.conflicts = ConflictIndex()
        self.unexecuted: dict[InstanceId, Footprint] = {}  # the instances whose commands are known
        self.graph = DependencyGraph(self.nodes)
        # The command leader
        self.queue: dict[Hashable, Command] = {}
        self.proposed: dict[InstanceId, Command] = {}  # since this node started, and not yet executed
        self.rounds: dict[InstanceId, Round] = {}
        self.is_cut_off = False
        self._deferred: list[Command] = []  # the commands that would wait behind many others
        # Recovery and catching up
        self.recoveries = dict.fromkeys(self.nodes, 0)  # since the leader's last command was committed
        self.waiting: set[InstanceId] = set()
        self.confirmed: dict[str, dict[str, int]] = {}  # the commits that each peer has
        self.is_comparing = False

    @classmethod
    def example(cls) -> gs.Specification:
        """Return two conflicting requests, which may take the fast or the slow path, while n3 is cut off."""
        ask: dict[str, list[Any]] = {"n1": [("write", 1)], "n2": [("cas", 1, 2)]}
        return gs.problems.specify(
            cls, 3, ask=ask, timers=0, partition=[["n3"]], progress="sometimes", without="replicas_catch_up"
        )

    @classmethod
    def example_recovery(cls) -> gs.Specification:
        """Return a write of n1 that n3 may recover at any time, together with n1 or with n2."""
        ask: dict[str, list[Any]] = {"n1": [("write", 1)]}
        return gs.problems.specify(cls, 3, ask=ask, timers={"n3": 1}, partition=[["n1"], ["n2"]], progress="sometimes")

    @classmethod
    def example_progress(cls) -> gs.Specification:
        """Return a write that must be answered, and executed by every node."""
        return gs.problems.specify(cls, 3, channels="fifo", ask={"n1": [("write", 1)]}, timers=0)

    @staticmethod
    def conflict(one: Command, other: Command, state_machine: Callable[[], object] = Register) -> bool:
        """Return whether all replicas must execute two commands in the same order. The problem's checks call this."""
        machine = state_machine if isinstance(state_machine, type) else type(state_machine())
        return footprint_of(machine, [one]).conflicts_with(footprint_of(machine, [other]))

    def footprint(self, value: Value) -> Footprint:
        """Return the keys that a value's command uses."""
        return footprint_of(type(self.machine), commands_in(value.command) if value.command else ())

    def on_message(self, sender: str, message: object) -> None:
        match message:
            case _ if self.unloaded:
                pass  # the node does not remember its promises yet, and the sender will try again
            case PreAccept() | Accept() | Recover() | Validate():
                self.on_ballot_request(sender, message)
            case Reject(instance, ballot):
                self.promise(instance, ballot)
            case BallotMessage(instance, ballot) if instance in self.rounds:
                if ballot == self.rounds[instance].request.ballot:
                    self.on_reply(sender, message, self.rounds[instance])
            case Commit():
                self.learn(message)
                self.advance()
            case Waiting(instance) if not self.graph.is_committed(instance):
                self.waiting.add(instance)
                self.advance()
            case StillLeading():
                self.watch(sender)
            case Progress(committed):
                self.me.explain("tells {} which commits it has", sender)
                self.me.send(sender, Fetch(self.graph.committed, committed))
            case Fetch():
                self.on_fetch(sender, message)
            case Commits():
                self.on_commits(sender, message)

    def on_timer(self, name: Hashable) -> None:
        match name:
            case ("repeat", InstanceId() as instance):
                self.repeat_request(self.rounds[instance])
            case ("stalled", str(leader)):
                self.on_stalled(leader)
            case "compare":
                self.compare_commits()
            case "advance":
                self.advance()
            case "load":
                self.load_records()
            case _:
                super().on_timer(name)

    def send(self, node: str, message: object) -> None:
        """Send a message, or handle it at once if it is for this node."""
        if node == self.me.name:
            self.on_message(node, message)
        else:
            self.me.send(node, message)

    # The replica's records

    def record(self, instance: InstanceId) -> Record:
        """Return what this replica knows about an instance."""
        return self.records.get(instance) or Record()

    def update(self, instance: InstanceId, **changes: Any) -> None:
        """Change a record. Later messages leave the node only when it is on disk."""
        record = replace(self.record(instance), **changes)
        self.me.storage["instance", *instance] = record
        self.keep(instance, record)

    def keep(self, instance: InstanceId, record: Record) -> None:
        """Hold a record in memory, so that later commands that conflict with it depend on it."""
        self.records[instance] = record
        if instance not in self.unexecuted and (proposal := self.proposal_in(record)):
            self.unexecuted[instance] = self.footprint(proposal)
            self.conflicts.add(*instance, self.unexecuted[instance])
        self.notice(*instance)
        if record.status == "committed" and record.value:
            self.add_vertex(instance, record.value)

    def proposal_in(self, record: Record) -> Value | None:
        """Return a value with the instance's command, if that is known. It counts even if a no-op has replaced it."""
        return record.initial or (record.value if record.value and record.value.command else None)

    def on_start(self) -> None:
        self.load_records()

    def load_records(self) -> None:
        """Read the records after a restart. A callback's work is limited, so a long log takes several callbacks."""
        for _ in range(min(BATCH_ENTRIES_MAX, len(self.unloaded))):
            instance = self.unloaded.popleft()
            self.keep(instance, self.me.storage["instance", *instance])
        if self.unloaded:
            self.me.timer("load", NEXT_STEP_S)
        self.advance()

    def promise(self, instance: InstanceId, ballot: Ballot) -> None:
        """Durably promise to reject the ballots below ``ballot``, including one that this node leads."""
        if ballot > self.record(instance).promised and not self.graph.is_committed(instance):
            self.update(instance, promised=ballot)
            self.end_round(instance)
            self.watch(instance.leader)  # the new ballot gets its time

    def on_ballot_request(self, sender: str, request: PreAccept | Accept | Recover | Validate) -> None:
        instance = request.instance
        record = self.record(instance)
        if record.status == "committed" and record.value:
            self.send(sender, Commit(instance, record.value))
        elif request.ballot < record.promised:
            self.me.explain("rejects an old ballot for {}: it has promised {}", instance, record.promised)
            self.send(sender, Reject(instance, record.promised))
        elif isinstance(request, PreAccept):
            self.on_pre_accept(sender, request)
        elif isinstance(request, Accept):
            self.on_accept(sender, request)
        elif isinstance(request, Recover):
            self.on_recover(sender, request)
        else:
            self.on_validate(sender, request)

    # Rounds: a request of one ballot, and its replies

    def start_round(self, round_: Round) -> None:
        """Send a request. This node handles it first, so that its own vote is on disk before the others hear of it."""
        instance = round_.request.instance
        self.rounds[instance] = round_
        self.me.timer(("repeat", instance), max(self.timeout_s, self._admission.origin.resend_after_s()))
        self.send(self.me.name, round_.request)
        self.send_request(round_)

    def send_request(self, round_: Round) -> None:
        """Send a round's request to the nodes that have not answered it."""
        for node in round_.receivers:
            if node not in round_.replies and node != self.me.name:
                self.me.send(node, round_.request)

    def repeat_request(self, round_: Round) -> None:
        """Repeat a request after a timeout, or stop waiting for a fast quorum."""
        instance = round_.request.instance
        round_.repeats += 1
        if isinstance(round_.request, PreAccept) and len(round_.replies) >= self.quorum:
            self.choose_path(round_)
            return
        self.me.explain("lacks replies for {}, and asks again", instance)
        self.me.timer(("repeat", instance), self.backoff_s(round_.repeats))
        self.send_request(round_)

    def end_round(self, instance: InstanceId) -> None:
        """Stop leading an instance."""
        if self.rounds.pop(instance, None):
            self.me.cancel(("repeat", instance))

    def on_reply(self, sender: str, reply: BallotMessage, round_: Round) -> None:
        match round_.request, reply:
            case PreAccept(), PreAcceptOK():
                round_.replies[sender] = reply.deps
                self.choose_path(round_)
            case Accept(instance, _, value), AcceptOK():
                round_.replies[sender] = None
                if len(round_.replies) >= self.quorum:
                    self.me.explain("commits {}: a majority has accepted it", instance)
                    self.decide(Commit(instance, value))
            case Recover(), RecoverOK():
                round_.replies[sender] = reply.record
                if len(round_.replies) >= self.quorum:
                    self.choose_value(round_)
            case Validate(), ValidateOK():
                round_.replies[sender] = reply
                self.on_validate_ok(round_)
            case Validate(), RecoverOK():
                self.resume_or_abort(round_.request, {sender: reply.record})

    # The commit protocol

    def refusal_of_new(self, command: Command) -> str | None:
        return super().refusal_of_new(command) or flaw_of_declaration(type(self.machine), command)

    def route(self, command: Command) -> None:
        if all(command.id != each.id for each in self.proposed.values()):
            self.queue[command.id] = command
            self.propose_queued()

    def propose_queued(self) -> None:
        """Start an instance for each command that waits, as far as the horizon allows."""
        name = self.me.name
        while self.queue and self.may_propose() and self.graph.is_within_horizon(name, self.known[name] + 1):
            command = self.queue.pop(next(iter(self.queue)))
            if not self.is_duplicate(command):
                self.propose(InstanceId(name, self.known[name] + 1), command)

    def may_propose(self) -> bool:
        """Return whether the node knows all its earlier instances, and has no reason to doubt its links."""
        return not self.unloaded and not self.is_cut_off

    def propose(self, instance: InstanceId, command: Command) -> None:
        """Start phase 1 as the command leader."""
        deps = self.conflicts.latest_conflicts(self.footprint(Value(command, {})))
        self.proposed[instance] = command
        self.me.explain("leads {} in instance {}", command, instance)
        self.start_round(Round(PreAccept(instance, NO_BALLOT, Value(command, deps)), self.nodes))

    def dependencies(self, proposal: Value) -> dict[str, int]:
        """Return the proposed dependencies, and the conflicting instances that this replica knows."""
        return merge([proposal.deps, self.conflicts.latest_conflicts(self.footprint(proposal))])

    def on_pre_accept(self, leader: str, request: PreAccept) -> None:
        instance = request.instance
        proposal = request.value
        if self.record(instance).status == "unknown":
            value = Value(proposal.command, self.dependencies(proposal))
            self.update(instance, status="pre-accepted", value=value, initial=proposal)
            if value != proposal:
                self.me.explain("knows a conflicting command, and adds it to the dependencies of {}", instance)
            elif leader != self.me.name:
                self.me.explain("pre-accepts {} unchanged", instance)
        record = self.record(instance)
        if record.status == "pre-accepted" and record.value:
            self.send(leader, PreAcceptOK(instance, NO_BALLOT, record.value.deps))

    def is_fast_quorum(self, unchanged: int) -> bool:
        """Return whether so many unchanged replies, including the leader's, commit a proposal."""
        return unchanged >= self.fast_quorum

    def choose_path(self, round_: Round) -> None:
        """Commit on the fast path, take the slow path, or wait for more replies to PreAccept."""
        instance = round_.request.instance
        proposal = round_.request.value
        replies = list(round_.replies.values())
        unchanged = replies.count(proposal.deps)
        if self.is_fast_quorum(unchanged):
            self.me.explain("commits {} on the fast path: a fast quorum agrees on its dependencies", instance)
            self.decide(Commit(instance, proposal))
        elif len(replies) >= self.quorum and (unchanged < len(replies) or round_.repeats):
            self.me.explain("takes the slow path for {}, with the union of the dependencies", instance)
            self.request_votes(round_.request, Value(proposal.command, merge(replies)))

    def request_votes(self, request: BallotMessage, value: Value) -> None:
        """Start the Paxos-Accept phase in the ballot of ``request``."""
        self.start_round(Round(Accept(request.instance, request.ballot, value), self.nodes))

    def on_accept(self, sender: str, request: Accept) -> None:
        instance = request.instance
        ballot = request.ballot
        self.promise(instance, ballot)
        self.update(instance, status="accepted", accepted=ballot, value=request.value)
        if sender != self.me.name:
            self.me.explain("accepts the value of {}", instance)
        self.send(sender, AcceptOK(instance, ballot))

    def decide(self, commit: Commit) -> None:
        """Save a commit, and then announce it. Recovery relies on a command leader to remember its fast path."""
        self.learn(commit)
        self.broadcast(commit)
        self.advance()

    def learn(self, commit: Commit) -> None:
        """Record that an instance is committed. If it has lost this node's command, propose that again."""
        instance = commit.instance
        value = commit.value
        if self.graph.is_committed(instance):
            return
        initial = None if value.command else self.proposal_in(self.record(instance))
        self.update(instance, status="committed", value=value, initial=initial)
        self.end_round(instance)
        self.waiting.discard(instance)
        if value.command is None and (command := self.proposed.pop(instance, None)):
            self.queue[command.id] = command
            self.check_links()
        elif instance in self.proposed:  # the wait for its dependencies costs nothing, and must not hold back others
            self._admission.origin.finish(self.proposed[instance].id)

    # Execution

    def add_vertex(self, instance: InstanceId, value: Value) -> None:
        """Add a committed instance to the dependency graph, and see to it that its dependencies get committed."""
        leader = instance.leader
        prefix = self.graph.committed[leader]
        footprint = self.unexecuted[instance] if value.command else Footprint({}, {})
        self.graph.add(instance, Vertex(value.deps, footprint))
        if value.command:
            self.recoveries[leader] = 0
        if self.graph.committed[leader] > prefix:
            self.watch(leader)
        for dependency in value.deps.items():
            self.notice(*dependency)
        if not self.is_comparing and self.me.peers:
            self.is_comparing = True
            self.me.timer("compare", self.timeout_s)

    def advance(self) -> None:
        """Do what has waited for commits: execute commands, continue recoveries, and propose."""
        executable = self.graph.pop_executable()
        if executable and self.graph.candidates():  # the horizon may have moved
            self.me.timer("advance", NEXT_STEP_S)
        for instance in executable:
            self.proposed.pop(instance, None)
            self.unexecuted.pop(instance, None)
        if executable:
            self.me.explain("executes {}", ", ".join(map(str, executable)))
            self.commit([value.command for instance in executable if (value := self.records[instance].value)])
        for round_ in list(self.rounds.values()):
            if isinstance(round_.request, Validate) and self.rounds.get(round_.request.instance) is round_:
                self.finish_validation(round_)
        self.propose_queued()
        self._resume_deferred()

    # Recovery

    def notice(self, leader: str, number: int) -> None:
        """Note that an instance exists. It and all earlier ones of its leader must be committed some time."""
        if number > self.known[leader]:
            was_complete = self.known[leader] == self.graph.committed[leader]
            self.known[leader] = number
            if was_complete:
                self.watch(leader)

    def watch(self, leader: str) -> None:
        """Restart the wait for a leader's next commit. A busy leader keeps committing, and so is left alone."""
        if self.graph.committed[leader] >= self.known[leader]:
            self.me.cancel(("stalled", leader))
            return
        timeout_s = self.timeout_s * 2 ** min(self.recoveries[leader], RECOVERY_DOUBLINGS_MAX)
        self.me.timer(("stalled", leader), self.me.random.uniform(2 * timeout_s, 3 * timeout_s))

    def show_life(self) -> None:
        # The timer of a round waits in the same queue as its replies. If it keeps expiring, the node gets none.
        if all(round_.repeats < SILENT_REPEATS_MAX for round_ in self.rounds.values()):
            for peer in self.me.peers:
                self.me.send_at_once(peer, StillLeading())

    def on_stalled(self, leader: str) -> None:
        """Recover the open instances of a leader, except those that this node still leads in their first ballot."""
        self.recoveries[leader] += 1
        self.watch(leader)
        first = self.graph.committed[leader] + 1
        instances = (InstanceId(leader, number) for number in range(first, self.known[leader] + 1))
        uncommitted = (instance for instance in instances if not self.graph.is_committed(instance))
        for instance in islice(uncommitted, self.graph.horizon):
            is_led = instance in self.rounds and self.rounds[instance].request.ballot == NO_BALLOT
            if not (is_led or self.unloaded or self.graph.is_committed(instance)):
                self.recover(instance)

    def recover(self, instance: InstanceId) -> None:
        """Take over an instance with a higher ballot."""
        ballot = Ballot(self.record(instance).promised.number + 1, self.me.name)
        self.promise(instance, ballot)
        self.me.explain("sees no commit of {}, and recovers it with ballot {}", instance, ballot)
        self.start_round(Round(Recover(instance, ballot), self.nodes))

    def on_recover(self, sender: str, request: Recover) -> None:
        instance = request.instance
        self.promise(instance, request.ballot)
        record = self.record(instance)
        if sender != self.me.name:
            self.me.explain("promises ballot {}, and reports {} as {}", request.ballot, instance, record.status)
        self.send(sender, RecoverOK(instance, request.ballot, record))

    def choose_value(self, round_: Round) -> None:
        """Choose how to recover an instance, from the records of a majority. None of them is committed."""
        request = round_.request
        records = round_.replies
        if self.resume_or_abort(request, records):
            return
        unchanged = [each.value for each in records.values() if each.value and each.value == each.initial]
        if len(unchanged) < self.quorum - self.e:
            self.abort(request, "too few replicas have pre-accepted it for the fast path")
            return
        self.me.explain("validates {}, which may have been committed on the fast path", request.instance)
        self.start_validation(Validate(request.instance, request.ballot, unchanged[0]), tuple(records), len(unchanged))

    def resume_or_abort(self, request: BallotMessage, records: dict[str, Record]) -> bool:
        """Finish a recovery that needs no validation, and return whether this is one."""
        votes = [record for record in records.values() if record.status == "accepted"]
        if votes and (value := max(votes, key=lambda vote: vote.accepted).value):
            self.me.explain("proposes the accepted value of {} with the highest ballot", request.instance)
            self.request_votes(request, value)
            return True
        if request.instance.leader in records:
            self.abort(request, "its leader has not committed it, and has promised not to")
            return True
        return False

    def abort(self, request: BallotMessage, reason: str) -> None:
        """Propose a no-op for an instance that cannot have been committed."""
        self.me.explain("proposes a no-op for {}: {}", request.instance, reason)
        self.request_votes(request, Value(None, {}))

    def start_validation(self, request: Validate, quorum: tuple[str, ...], support: int) -> None:
        """Ask the nodes that have answered Recover for the rivals of a proposal."""
        self.start_round(Round(request, quorum, support=support))

    def on_validate(self, sender: str, request: Validate) -> None:
        instance = request.instance
        proposal = request.value
        self.update(instance, initial=proposal)  # from now on, conflicting commands depend on it
        footprint = self.footprint(proposal)
        # An executed command does not depend on an open instance, so it must be among the proposal's dependencies.
        is_invalid = merge([proposal.deps, self.graph.executed_keys.latest_conflicts(footprint)]) != proposal.deps
        rivals = [] if is_invalid else self.rivals_of(instance, proposal)
        is_invalid = is_invalid or any(map(self.graph.is_committed, rivals))
        if sender != self.me.name:
            self.me.explain(
                "looks for rivals of {}, and finds {}", instance, "some" if is_invalid or rivals else "none"
            )
        self.send(sender, ValidateOK(instance, request.ballot, is_invalid, () if is_invalid else tuple(rivals)))

    def rivals_of(self, instance: InstanceId, proposal: Value) -> list[InstanceId]:
        """Return the unexecuted instances that conflict with a proposal, where neither depends on the other."""
        footprint = self.footprint(proposal)
        rivals = []
        for other, keys in self.unexecuted.items():
            record = self.records[other]
            value = record.value if record.status == "committed" else record.initial
            if other == instance or value is None or value.command is None or not footprint.conflicts_with(keys):
                continue
            if not instance.is_in(value.deps) and not other.is_in(proposal.deps):
                rivals.append(other)
        return rivals

    def on_validate_ok(self, round_: Round) -> None:
        self.finish_validation(round_)
        instance = round_.request.instance
        if self.rounds.get(instance) is not round_ or len(round_.replies) < len(round_.receivers):
            return
        self.me.explain("waits for the rivals of {} to be committed", instance)
        for reply in round_.replies.values():
            for rival in reply.rivals:
                self.notice(*rival)
        if round_.support > self.quorum - self.e:
            self.broadcast(Waiting(instance))
            self.send(self.me.name, Waiting(instance))

    def finish_validation(self, round_: Round) -> None:
        """Propose the validated value or a no-op, as soon as the rivals allow either."""
        if len(round_.replies) < len(round_.receivers):
            return
        request = round_.request
        rivals = [rival for reply in round_.replies.values() for rival in reply.rivals]
        if any(reply.is_invalid for reply in round_.replies.values()):
            self.abort(request, "a committed command conflicts with it, and neither depends on the other")
        elif any(self.rules_out_fast_path(rival, round_) for rival in rivals):
            self.abort(request, "a rival shows that it has not taken the fast path")
        elif all(map(self.graph.is_committed, rivals)):
            self.me.explain("proposes the command of {} with its first dependencies: it has no rival", request.instance)
            self.request_votes(request, request.value)

    def rules_out_fast_path(self, rival: InstanceId, round_: Round) -> bool:
        """Return whether a rival proves that the proposal under validation has not been committed."""
        record = self.record(rival)
        if record.status == "committed" and record.value:
            # Otherwise, the two commits would violate visibility.
            return record.value.command is not None and not round_.request.instance.is_in(record.value.deps)
        # With the least support, a fast quorum includes all other nodes. The rival's leader would have known of it.
        if round_.support == self.quorum - self.e and rival.leader not in round_.receivers:
            return True
        # The nodes that have seen the rival first leave no fast quorum. This rule ends a cycle of waiting recoveries.
        return rival in self.waiting

    # Admission. A node has few instances within the horizon, and the commands of one key must not take them all.

    def lane_of(self, command: Command) -> Hashable:
        return self._may_be_blocked(command)  # a batch waits for the dependencies of all its commands

    def _may_be_blocked(self, command: Command) -> bool:
        """Return whether a command conflicts with an unexecuted one, while commits wait for dependencies."""
        if not self.graph.vertices:
            return False
        latest = self.conflicts.latest_conflicts(self.footprint(Value(command, {})))
        return any(InstanceId(*instance) in self.unexecuted for instance in latest.items())

    def _is_clogged(self) -> bool:
        """Return whether a quarter of this node's horizon is committed, and waits for dependencies."""
        return 4 * (len(self.proposed) - len(self._admission.origin.flights)) > self.graph.horizon

    def _admit(self, command: Command) -> None:
        if command.id not in self.pending and self._is_clogged() and self._may_be_blocked(command):
            self.pending[command.id] = command
            self._deferred.append(command)
            self._watch_burst()
        else:
            super()._admit(command)

    def _resume_deferred(self) -> None:
        if not self._is_clogged():
            for command in self._deferred:
                if self.pending.get(command.id) is command:  # it may have been executed for a retry at another node
                    self._admission.origin.hold(command)
            self._deferred = []
        if self._admission.origin.waiting and self._has_room():
            self._release()

    def _is_in_burst(self) -> bool:
        return super()._is_in_burst() or len(self._deferred) >= BURST_MIN

    def _has_room(self) -> bool:
        return super()._has_room() and (self._admission.origin.is_fixed or len(self.proposed) < self.graph.horizon)

    def _pause_s(self) -> float:
        """Spread the instances over a round trip, so that they do not run out in its first part."""
        control = self._admission.origin.control
        if control is None or 3 * len(self._admission.origin.flights) < self.graph.horizon:
            return 0.0
        return 1.5 * max(control.shortest_s.values(), default=0.0) / self.graph.horizon

    # Catching up

    def compare_commits(self) -> None:
        """Offer the commits of this node to the peers that have not confirmed them, until all have."""
        lagging = [peer for peer in self.me.peers if not self.has_confirmed(peer)]
        for peer in lagging:
            self.me.send(peer, Progress(self.graph.committed))
        self.is_comparing = bool(lagging)
        if lagging:
            self.me.explain("asks its peers whether they have missed a commit")
            self.me.timer("compare", self.timeout_s)

    def has_confirmed(self, peer: str) -> bool:
        """Return whether a peer is known to have the commits of this node."""
        return peer in self.confirmed and not self.commits_between(self.confirmed[peer], self.graph.committed, 1)

    def check_links(self) -> None:
        """Propose nothing until a majority answers. Each command that cannot commit delays those of other nodes."""
        if self.me.peers and not self.is_cut_off:
            self.is_cut_off = True
            self.confirmed = {}
            self.compare_commits()

    def commits_between(self, known: dict[str, int], wanted: dict[str, int], count: int) -> list[InstanceId]:
        """Return up to ``count`` instances of each leader that are ``wanted`` and not ``known``, the oldest first."""
        instances = [
            InstanceId(leader, number)
            for leader in self.nodes
            for number in range(known[leader] + 1, wanted[leader] + 1)[:count]
        ]
        return sorted(instances, key=lambda instance: instance.number - known[instance.leader])

    def on_fetch(self, sender: str, fetch: Fetch) -> None:
        self.confirmed[sender] = fetch.committed
        instances = self.commits_between(fetch.committed, fetch.wanted, BATCH_ENTRIES_MAX)
        commits = [Commit(instance, value) for instance in instances if (value := self.records[instance].value)]
        if commits:
            self.me.send(sender, Commits(batch_of(commits), fetch.wanted))
        if self.is_cut_off and len(self.confirmed) + 1 >= self.quorum:
            self.is_cut_off = False
            self.propose_queued()

    def on_commits(self, sender: str, message: Commits) -> None:
        news = [commit for commit in message.commits if not self.graph.is_committed(commit.instance)]
        for commit in news:
            self.learn(commit)
        if news:
            self.me.explain("learns commits that it has missed")
            self.me.send(sender, Fetch(self.graph.committed, message.wanted))
            self.advance()
