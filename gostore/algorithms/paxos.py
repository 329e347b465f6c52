"""Single-decree Paxos: consensus on one value."""

from __future__ import annotations

from collections.abc import Hashable
from dataclasses import dataclass
from typing import Any, Final, NamedTuple

import gostore as gs
from gostore.algorithms.parameters import check_seconds
from gostore.algorithms.value_checks import TOO_LARGE, fits_into_message


class Ballot(NamedTuple):
    """A proposal number. The proposer's name makes it unique."""

    number: int
    proposer: str


NO_BALLOT: Final = Ballot(0, "")


@dataclass(frozen=True)
class Prepare:
    """Phase 1a: a proposer asks the acceptors to reject all lower ballots."""

    ballot: Ballot


@dataclass(frozen=True)
class Accept:
    """Phase 2a: a proposal."""

    ballot: Ballot
    value: Any


@dataclass(frozen=True)
class Promise:
    """Phase 1b: an acceptor's promise, with the last proposal that it has accepted."""

    ballot: Ballot
    accepted: Accept | None


@dataclass(frozen=True)
class Accepted:
    """Phase 2b: an acceptor's vote for the proposal of a ballot."""

    ballot: Ballot


@dataclass(frozen=True)
class Decide:
    """The chosen value, for the learners."""

    value: Any


@gs.solves("consensus", request="propose", deciders="proposers", cost="messages ~ 5 * (n - 1)")
@gs.assumes(
    channels="lossy",
    topology="complete",
    faults="crash-recovery",
    tolerates="minority",
    membership="fixed",
    timely_delay_s=("timeout_s", 1),  # The two round trips of a ballot must fit into the longest wait.
    only_for_progress=["timely_delay_s"],
)
@gs.shows("gostore.algorithms.demos.paxos")
class Paxos:
    """Paxos lets the nodes agree on one of the values that they propose.

    Problem: Consensus. The request ``propose(value)`` returns the decision, and each node delivers it. The owner of a
    layer calls :meth:`propose`. Every node is proposer, acceptor and learner.

    Assumptions: A fixed set of nodes that crash and recover with their disks. Messages may be lost, duplicated,
    reordered and delayed.

    Guarantee: No two nodes decide differently, and the decision was proposed. While a majority can communicate within
    ``timeout_s``, each node that has proposed or voted decides with probability 1, because proposers retry after
    random times. A node that has missed all proposals learns the decision when it proposes.

    Cost: Without competition, two round trips and 5(n - 1) messages, of which n - 1 announce the decision.

    Left out: A distinguished proposer, and the rejections that tell a proposer early that its ballot is too low. The
    decision is not saved, so a restarted node learns it again with a ballot of its own.

    Source: Lamport, "Paxos Made Simple", ACM SIGACT News 32(4), 2001, section 2.

    Args:
        timeout_s: A bound on a round trip. A proposer retries after two to four times as long.
    """

    def __init__(self, me: gs.Me, timeout_s: float = 0.5) -> None:
        self.me = me
        self.timeout_s = check_seconds("timeout_s", timeout_s)
        # The acceptor
        self.promised: Ballot = me.storage.get("promised", NO_BALLOT)
        self.accepted: Accept | None = me.storage.get("accepted")
        # The proposer
        self.ballot = NO_BALLOT
        self.value: Any = None
        self.promises: dict[str, Accept | None] = {}
        self.proposal: Accept | None = None
        self.votes: set[str] = set()
        # The learner
        self.decision: Decide | None = None
        self.requests: list[gs.Request] = []

    @classmethod
    def example(cls) -> gs.Specification:
        """Return two competing proposers that reach a majority only through the acceptor n3, which may crash."""
        return gs.problems.specify(
            cls,
            3,
            ask={"n1": [("propose", "a")], "n2": [("propose", "b")]},
            check="consensus",
            timers=0,
            crashes=1,
            partition=[["n1"], ["n2"]],
            progress="sometimes",
        )

    @classmethod
    def example_retry(cls) -> gs.Specification:
        """Return three ballots: one of the two proposers tries again."""
        return cls.example().replace(timers={"n1": 1}, crashes=0)

    @classmethod
    def example_progress(cls) -> gs.Specification:
        """Return one proposer, whose messages may be lost, and which must get the decision."""
        return gs.problems.specify(cls, 2, ask={"n1": [("propose", "a")]}, timers=1)

    def on_start(self) -> None:
        if self.accepted is not None:
            self.await_decision(self.accepted.value)

    def on_request(self, request: gs.Request) -> None:
        if request.kind != "propose" or len(request.args) != 1:
            request.fail("the only request is propose(value)")
        elif self.decision is not None:
            request.reply(self.decision.value)
        elif not fits_into_message(self.me, request.args):
            request.fail(f"the proposal {TOO_LARGE}")
        else:
            self.requests.append(request)
            self.propose(request.args[0])

    def on_message(self, sender: str, message: object) -> None:
        match message:
            case Prepare() | Accept() if self.decision is not None:
                self.me.send(sender, self.decision)
            case _ if self.decision is not None:
                pass
            case Prepare(ballot):
                self.on_prepare(sender, ballot)
            case Promise(self.ballot, accepted) if self.proposal is None:
                self.on_promise(sender, accepted)
            case Accept():
                self.on_accept(sender, message)
            case Accepted(self.ballot):
                self.on_accepted(sender)
            case Decide():
                if sender != self.me.name:
                    self.me.explain("learns that {} is chosen", message.value)
                self.decide(message)

    def send(self, to: str, message: object) -> None:
        """Send a message. The roles of one node talk to each other without the network."""
        if to == self.me.name:
            self.on_message(to, message)
        else:
            self.me.send(to, message)

    def broadcast(self, message: object) -> None:
        """Send a message to all nodes. This node is first, so that its acceptor saves the ballot before it leaves."""
        for node in (self.me.name, *self.me.peers):
            self.send(node, message)

    def is_quorum(self, count: int) -> bool:
        """Return whether ``count`` acceptors are a majority."""
        return 2 * count > len(self.me.nodes())

    # The proposer

    def propose(self, value: Any) -> None:
        """Try to get ``value`` chosen, and keep trying until some value is."""
        if self.decision is not None:
            return
        self.await_decision(value)
        # The own acceptor has saved every ballot that this node has used, so none is used again after a restart.
        self.ballot = Ballot(self.promised.number + 1, self.me.name)
        self.promises = {}
        self.proposal = None
        self.votes = set()
        self.me.explain("asks for promises in ballot {}", self.ballot)
        self.broadcast(Prepare(self.ballot))

    def await_decision(self, value: Any) -> None:
        """Propose ``value`` after a random time, unless the decision arrives first."""
        self.value = value
        self.me.timer("retry", self.me.random.uniform(2 * self.timeout_s, 4 * self.timeout_s))

    def on_timer(self, name: Hashable) -> None:
        self.propose(self.value)

    def choose_value(self) -> Any:
        """Return the value of the highest ballot among the promises, since that value may have been chosen."""
        proposals = [accepted for accepted in self.promises.values() if accepted is not None]
        if not proposals:
            self.me.explain("hears of no accepted value, so it proposes its own, {}", self.value)
            return self.value
        highest = max(proposals, key=lambda proposal: proposal.ballot)
        self.me.explain("must propose {}, which was accepted in the highest ballot", highest.value)
        return highest.value

    def on_promise(self, acceptor: str, accepted: Accept | None) -> None:
        self.promises[acceptor] = accepted
        self.me.explain("has {} of {} promises", len(self.promises), len(self.me.peers) + 1)
        if self.is_quorum(len(self.promises)):
            self.proposal = Accept(self.ballot, self.choose_value())
            self.broadcast(self.proposal)

    def on_accepted(self, acceptor: str) -> None:
        self.votes.add(acceptor)
        if self.proposal is not None and self.is_quorum(len(self.votes)):
            self.me.explain("knows that {} is chosen: a majority has accepted it", self.proposal.value)
            self.broadcast(Decide(self.proposal.value))

    # The acceptor

    def save(self) -> None:
        """Persist the promise and the vote before the reply leaves."""
        self.me.storage["promised"] = self.promised
        self.me.storage["accepted"] = self.accepted

    def on_prepare(self, proposer: str, ballot: Ballot) -> None:
        if ballot > self.promised:
            self.promised = ballot
            self.save()
            self.me.explain("promises to accept no ballot below {}", ballot)
            self.send(proposer, Promise(ballot, self.accepted))
        else:
            self.me.explain("ignores ballot {}: it has promised {}", ballot, self.promised)

    def may_accept(self, ballot: Ballot) -> bool:
        """Return whether a vote in ``ballot`` keeps the acceptor's promise."""
        return ballot >= self.promised

    def on_accept(self, proposer: str, proposal: Accept) -> None:
        if self.may_accept(proposal.ballot):
            self.promised = max(self.promised, proposal.ballot)
            self.accepted = proposal
            self.save()
            # If the announcement is lost, a ballot of its own tells this node the decision.
            self.await_decision(proposal.value)
            self.me.explain("accepts {} in ballot {}", proposal.value, proposal.ballot)
            self.send(proposer, Accepted(proposal.ballot))
        else:
            self.me.explain("refuses ballot {}: it has promised {}", proposal.ballot, self.promised)

    # The learner

    def decide(self, decision: Decide) -> None:
        """Learn the chosen value, and pass it to the clients and the application."""
        self.decision = decision
        self.me.cancel("retry")
        for request in self.requests:
            request.reply(decision.value)
        self.requests = []
        self.me.deliver(decision.value)
