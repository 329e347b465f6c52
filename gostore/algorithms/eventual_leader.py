"""The eventual leader detector Omega, the weakest failure detector with which consensus can be solved."""

from __future__ import annotations

from collections.abc import Mapping

import gostore as gs
from gostore.algorithms.failure_detector import FailureDetector
from gostore.algorithms.heartbeat_detector import HeartbeatDetector
from gostore.algorithms.parameters import check_layer


@gs.solves("election", winner="first", may_change=True, query="leader", refuses_unknown=True)
@gs.assumes(channels="lossy", topology="complete", faults="crash-stop", tolerates="all but one")
@gs.shows("gostore.algorithms.demos.eventual_leader")
class EventualLeader:
    """Trusts the first node that its failure detector does not suspect.

    The request ``leader`` returns that node's name.

    Assumptions: an eventually perfect failure detector; crashed nodes stay down, or at least stop crashing.

    Guarantee: eventually, all running nodes trust the same running ``leader``. Until then, there may be several. A node
    delivers the leader's name at its start and at each change.

    Cost: no messages beyond those of the detector.

    Left out: preferring the nodes that have crashed least often.

    Source: Cachin, Guerraoui and Rodrigues, "Introduction to Reliable and Secure Distributed Programming", 2011,
    section 2.6.

    Args:
        detector: The class of the failure detector.
    """

    def __init__(self, me: gs.Me, detector: type[FailureDetector] = HeartbeatDetector) -> None:
        self.me = me
        self.leader = me.nodes()[0]
        check_layer("detector", detector, "failure detection")
        self.detector = me.use(detector, on_deliver=self.on_suspicion)

    def on_start(self) -> None:
        self.me.deliver(self.leader)

    def on_suspicion(self, suspected: frozenset[str]) -> None:
        leader = self.choose(suspected)
        if leader != self.leader:
            self.leader = leader
            self.me.explain("trusts {}, the first node that it does not suspect", leader)
            self.me.deliver(leader)

    def choose(self, suspected: frozenset[str]) -> str:
        return next(node for node in self.me.nodes() if node not in suspected)

    def on_request(self, request: gs.Request) -> None:
        if request.kind == "leader":
            request.reply(self.leader)
        else:
            request.fail("expected leader")

    @classmethod
    def example(cls) -> gs.Specification:
        """Two nodes with impatient detectors, one of which may crash."""
        protocol = gs.role(cls, detector=gs.role(HeartbeatDetector, patience=1))
        return gs.problems.specify(protocol, 2, timers=3, crashes=1, eventually_always=all_trust_one_running_node)


def all_trust_one_running_node(nodes: Mapping[str, EventualLeader]) -> bool | gs.check.Unmet:
    trusted = {name: node.leader for name, node in nodes.items()}
    leaders = set(trusted.values())
    if len(leaders) == 1 and leaders <= set(nodes):
        return True
    choices = ", ".join(f"{name} trusts {leader}" for name, leader in trusted.items())
    return gs.check.Unmet(f"the running nodes do not all trust one of them: {choices}")
