"""Garcia-Molina's bully algorithm, which elects the highest running node with the help of timeouts."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

import gostore as gs
from gostore.algorithms.failure_detector import FailureDetector
from gostore.algorithms.heartbeat_detector import HeartbeatDetector
from gostore.algorithms.parameters import check_layer, check_seconds
from gostore.algorithms.perfect_detector import PerfectDetector


@dataclass(frozen=True)
class Election:
    """Asks whether a higher node is running."""


@dataclass(frozen=True)
class Alive:
    """Tells a lower node to stand back."""


@dataclass(frozen=True)
class Coordinator:
    """Announces that the sender is the leader."""


@gs.solves(
    "election",
    winner="last",
    may_change=True,
    is_stable=True,
    query="leader",
    refuses_unknown=True,
    settles_within_s="timeout_s",
    cost="Election == n * (n - 1) / 2",
)
@gs.assumes(
    channels="fifo",
    topology="complete",
    faults="crash-recovery",
    tolerates="all but one",
    max_delay_s=0.05,
    membership="fixed",
    stable_storage=False,
    timely_delay_s=("timeout_s", 0.5),
)
@gs.shows("gostore.algorithms.demos.bully")
class Bully:
    """Elects the running node that is last in ``me.nodes()``.

    A node that starts, or suspects its leader, asks all higher nodes. If none answers in time, it is the leader. The
    request ``leader`` returns the leader's name, or None during an election.

    Assumptions: FIFO channels with a known bound on delays, so that silence means a crash.

    Guarantee: once crashes stop, all running nodes have the highest of them as their ``leader``. Two nodes lead at the
    same time only while a restarted one takes over. A node delivers the name of each new leader.

    Cost: n^2 - 1 messages when all nodes start together, beside those of the detector.

    Left out: the paper's phase that halts the lower nodes before a takeover, and the redistribution of tasks.

    Source: Garcia-Molina, "Elections in a distributed computing system", IEEE Transactions on Computers 31(1), 1982.

    Args:
        detector: The class of the failure detector that watches the leader.
        timeout_s: The time to wait for an answer. It must exceed a round trip.
    """

    def __init__(self, me: gs.Me, detector: type[FailureDetector] = HeartbeatDetector, timeout_s: float = 0.2) -> None:
        self.me = me
        self.timeout_s = check_seconds("timeout_s", timeout_s)
        self.higher = me.nodes()[me.nodes().index(me.name) + 1 :]
        self.leader: str | None = None
        check_layer("detector", detector, "failure detection")
        self.detector = me.use(detector, on_deliver=self.on_suspicion)

    def on_start(self) -> None:
        self.elect()

    def on_suspicion(self, suspected: frozenset[str]) -> None:
        if self.leader in suspected:
            self.me.explain("suspects the leader {}", self.leader)
            self.elect()

    def elect(self) -> None:
        self.leader = None
        if not self.higher:
            self.me.explain("is the highest node, and takes over")
            self.take_over()
            return
        for node in self.higher:
            self.me.send(node, Election())
        self.me.explain("asks the higher nodes whether they are alive")
        self.me.timer("answers", self.answer_timeout_s())

    def answer_timeout_s(self) -> float:
        return self.timeout_s

    def on_timer(self, name: str) -> None:
        if name == "answers":
            self.me.explain("has no answer from a higher node, and takes over")
            self.take_over()
        else:
            self.elect()  # the node that answered has crashed before it could win

    def on_message(self, sender: str, message: Election | Alive | Coordinator) -> None:
        match message:
            case Election():
                self.me.explain("answers the lower node {}", sender)
                self.me.send(sender, Coordinator() if self.leader == self.me.name else Alive())
            case Alive() if self.leader is None:
                self.me.cancel("answers")
                self.me.explain("gives way to the higher node {}", sender)
                self.me.timer("coordinator", 3 * self.timeout_s)
            case Coordinator() if sender in self.higher:
                self.me.explain("follows {}", sender)
                self.follow(sender)

    def take_over(self) -> None:
        for peer in self.me.peers:
            self.me.send(peer, Coordinator())
        self.follow(self.me.name)

    def follow(self, leader: str) -> None:
        nodes = self.me.nodes()
        # An announcement may arrive after that of a higher node which has just restarted.
        if self.leader is not None and nodes.index(leader) <= nodes.index(self.leader):
            return
        self.me.cancel("answers")
        self.me.cancel("coordinator")
        self.leader = leader
        self.me.deliver(leader)
        self.on_suspicion(self.detector.suspected)

    def on_request(self, request: gs.Request) -> None:
        if request.kind == "leader":
            request.reply(self.leader)
        else:
            request.fail("expected leader")

    @classmethod
    def example(cls) -> gs.Specification:
        """The first election among three nodes, one of which may crash. Their detector suspects nobody."""
        protocol = gs.role(cls, detector=FailureDetector)
        return gs.problems.specify(
            protocol, 3, timers=3, crashes=1, restarts=False, always=at_most_one_leads, progress="sometimes"
        )

    @classmethod
    def example_failover(cls) -> gs.Specification:
        """Three nodes, any of which may crash. Their detector is an oracle, and no timeout expires too early."""
        protocol = gs.role(cls, detector=PerfectDetector)
        return gs.problems.specify(protocol, 3, timers=0, crashes=1, restarts=False, max_delay_s=None)


def at_most_one_leads(nodes: Mapping[str, Bully]) -> bool | gs.check.Unmet:
    leaders = [name for name, node in nodes.items() if node.leader == name]
    return len(leaders) <= 1 or gs.check.Unmet(f"{leaders[0]} and {leaders[1]} both lead")
