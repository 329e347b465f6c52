"""Best-effort broadcast: one message to each node."""

from __future__ import annotations

from typing import Any

import gostore as gs
from gostore.algorithms.broadcast import Broadcast
from gostore.algorithms.parameters import check_layer
from gostore.algorithms.perfect_links import DirectLinks, PerfectLinks


@gs.solves("broadcast", agreement=None, cost="Data == (n - 1) * requests")
@gs.assumes(channels="lossy", topology="complete", faults="crash-stop", tolerates="all but one", pairwise=True)
@gs.shows("gostore.algorithms.demos.best_effort_broadcast")
class BestEffortBroadcast(Broadcast):
    """Sends a value to every node over perfect links.

    Assumptions: those of the links; crashed nodes stay down.

    Guarantee: if the origin does not crash, every running node delivers ``(origin, value)`` exactly once. If it does,
    some nodes may deliver the value and others not.

    Cost: n - 1 messages on the links.

    Left out: nothing.

    Source: Cachin, Guerraoui and Rodrigues, "Introduction to Reliable and Secure Distributed Programming", 2011,
    section 3.2.

    Args:
        links: The class of the links. On reliable channels, ``DirectLinks`` saves the acknowledgements.
    """

    def __init__(self, me: gs.Me, links: type[DirectLinks] = PerfectLinks) -> None:
        super().__init__(me)
        check_layer("links", links, "perfect links")
        self.links = me.use(links, on_deliver=me.deliver)

    def broadcast(self, value: Any) -> None:
        """Send a value to all nodes. This node delivers it before the call returns."""
        self.me.explain("sends the value to every other node, and delivers it itself")
        for peer in self.me.peers:
            self.links.send(peer, value)
        self.deliver_locally(value)

    def deliver_locally(self, value: Any) -> None:
        self.me.deliver((self.me.name, value))

    @classmethod
    def example(cls) -> gs.Specification:
        """Three nodes on lossy channels, two of which broadcast."""
        ask = {"n1": [("broadcast", "a")], "n2": [("broadcast", "b")]}
        return gs.problems.specify(cls, 3, ask=ask, timers=1, crashes=0, check="reliable-broadcast")
