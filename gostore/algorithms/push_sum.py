"""Push-sum: every node learns the average of all nodes' values by gossip."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

import gostore as gs
from gostore.algorithms.parameters import check_seconds

WEIGHT_MIN: Final = 1e-100
"""A node with less weight waits for a share. Halving it further would end in an underflow, and lose the estimate."""


@dataclass(frozen=True)
class Share:
    """A part of the sum of all values, and the part of the total weight that goes with it."""

    total: float
    weight: float


@gs.solves(
    "averaging",
    estimate="estimate",
    is_convex=True,
    weight="weight",
    query="estimate",
    refuses_unknown=True,
    cost="messages ~ n * time_s / period_s",
)
@gs.assumes(channels="reliable", topology="connected", faults="none", membership="fixed", links="fixed")
@gs.shows("gostore.algorithms.demos.push_sum")
class PushSum:
    """Estimates the average of the nodes' values, although no node knows how many nodes there are.

    Each node holds a share, at first its value with the weight 1. In each period, it sends half of its share to a
    random neighbour. The sums of all totals and of all weights never change, which the paper calls mass conservation.
    A node's value is its attribute ``value`` in the graph, or else the parameter. The request ``estimate`` returns the
    estimate, and ``add(amount)`` changes the node's value.

    Assumptions: a connected graph; reliable channels, because a lost message loses mass; no crashes.

    Guarantee: every node's ``estimate`` converges to the average.

    Cost: one message for each node and period. On a complete graph, the error shrinks by a constant factor per period.

    Left out: sums, counts and quantiles, which differ in the initial shares; a rule for when to stop.

    Source: Kempe, Dobra and Gehrke, "Gossip-based computation of aggregate information", FOCS 2003, algorithm 1.

    Args:
        value: The value of a node that has none in the graph.
        period_s: The time between two messages of a node. The first comes at a random time within one period.
    """

    def __init__(self, me: gs.Me, value: float = 0.0, period_s: float = 0.1) -> None:
        self.me = me
        self.period_s = check_seconds("period_s", period_s)
        self.total = float(me.data.get("value", value))
        self.weight = 1.0

    @property
    def estimate(self) -> float:
        """This node's estimate of the average."""
        return self.total / self.weight

    def on_start(self) -> None:
        self.me.timer("push", self.me.random.uniform(0, self.period_s))

    def on_timer(self, name: str) -> None:
        self.me.timer("push", self.period_s)
        if self.me.peers and self.weight >= WEIGHT_MIN:
            self.me.explain("sends half of its sum and weight to a random node")
            self.me.send(self.me.random.choice(self.me.peers), self.split())

    def split(self) -> Share:
        """Keep half of this node's share, and return the other half."""
        self.total /= 2
        self.weight /= 2
        return Share(self.total, self.weight)

    def on_message(self, sender: str, share: Share) -> None:
        self.total += share.total
        self.weight += share.weight
        self.me.explain("adds a share, and has the sum {} at the weight {}", self.total, self.weight)

    def on_request(self, request: gs.Request) -> None:
        match request.kind, *request.args:
            case ("estimate",):
                request.reply(self.estimate)
            case "add", int(amount) | float(amount):
                self.total += amount
                request.reply()
            case _:
                request.fail("expected estimate() or add(number)")

    @classmethod
    def example(cls) -> gs.Specification:
        """Two nodes with the value 1, which must both reach the average after an addition at one of them."""
        protocol = gs.role(cls, value=1.0)
        return gs.problems.specify(protocol, 2, ask={"n1": [("add", 2)]}, timers=1, always=weight_is_conserved)

    @classmethod
    def example_mass(cls) -> gs.Specification:
        """Three nodes with the value 1, one of which pushes. Their shares never repeat, so progress is left out."""
        return gs.problems.specify(gs.role(cls, value=1.0), 3, timers=1, progress=None, always=mass_is_conserved)

    @classmethod
    def example_average(cls) -> gs.Specification:
        """Two nodes with different values, which must reach the average."""
        from gostore.algorithms.optional_networkx import nx

        graph = nx.Graph([(1, 2)])
        nx.set_node_attributes(graph, {1: 0, 2: 8}, "value")
        return gs.problems.specify(cls, graph, timers=2)


def weight_is_conserved(nodes: Mapping[str, PushSum], in_flight: Sequence[Any]) -> bool | gs.check.Unmet:
    shares = [*nodes.values(), *(share for _, _, share in in_flight)]
    weight = sum(share.weight for share in shares)
    if math.isclose(weight, len(nodes)):
        return True
    return gs.check.Unmet(f"the weights of {', '.join(nodes)} and their messages are {weight:g}, not {len(nodes)}")


def mass_is_conserved(nodes: Mapping[str, PushSum], in_flight: Sequence[Any]) -> bool | gs.check.Unmet:
    shares = [*nodes.values(), *(share for _, _, share in in_flight)]
    total = sum(share.total for share in shares)
    if math.isclose(total, len(nodes)):
        return weight_is_conserved(nodes, in_flight)
    return gs.check.Unmet(f"the totals of {', '.join(nodes)} and their messages are {total:g}, not {len(nodes)}")
