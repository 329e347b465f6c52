"""Dijkstra's self-stabilizing token ring with K states."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

import gostore as gs
from gostore.algorithms.parameters import check_seconds


@dataclass(frozen=True)
class State:
    """The sender's present value."""

    value: int


@gs.solves("self-stabilizing token ring", refuses_unknown=True, cost="messages ~ n * time_s / period_s")
@gs.assumes(
    channels="fifo",
    topology="directed ring",
    nodes_min=2,
    faults="crash-recovery",
    membership="fixed",
    links="fixed",
    stable_storage=False,
)
@gs.shows("gostore.algorithms.demos.dijkstra_ring")
class DijkstraRing:
    """Circulates one privilege on a ring, and returns to doing so from any corrupted state.

    The first node, the bottom, is privileged when its value equals its predecessor's, and then increments it. Any other
    node is privileged when the two differ, and then copies the value. Each node sends its value to its successor
    periodically. The request ``corrupt(value)`` overwrites a node's value.

    Assumptions: a directed ring; FIFO channels. Nodes may crash and lose their state, provided that they restart.

    Guarantee: some time after the last fault, exactly one node is privileged at all times, and each is in turn. A node
    delivers its new value whenever it uses the privilege.

    Cost: n messages in each period.

    Left out: the paper's variants with three and four states.

    Source: Dijkstra, "Self-stabilizing systems in spite of distributed control", CACM 17(11), 1974.

    Args:
        states: The number of values, K. The default is 2n + 1, because each channel can hold a value too.
        period_s: The time between two messages of a node.
    """

    def __init__(self, me: gs.Me, states: int | None = None, period_s: float = 0.1) -> None:
        self.me = me
        self.states = 2 * len(me.nodes()) + 1 if states is None else states
        if self.states < 2:
            raise ValueError(f"states = {states!r}: expected at least 2")
        self.period_s = check_seconds("period_s", period_s)
        self.successor = me.peers[0] if me.peers else me.name
        self.is_bottom = me.name == me.nodes()[0]
        self.value = 0

    def on_start(self) -> None:
        self.me.timer("send", self.period_s)

    def on_timer(self, name: str) -> None:
        self.me.explain("sends its value to its successor")
        self.me.send(self.successor, State(self.value))
        self.me.timer("send", self.period_s)

    def on_message(self, sender: str, message: State) -> None:
        if self.is_privileged(message.value):
            self.value = (self.value + 1) % self.states if self.is_bottom else message.value
            self.me.explain("gets its value back, and counts to {}" if self.is_bottom else "copies {}", self.value)
            self.me.deliver(self.value)

    def is_privileged(self, predecessor: int) -> bool:
        if self.is_bottom:
            return self.value == predecessor
        return self.value != predecessor

    def on_request(self, request: gs.Request) -> None:
        match request.kind, *request.args:
            case "corrupt", int(value):
                self.value = value % self.states
                request.reply()
            case _:
                request.fail("expected corrupt(integer)")

    @classmethod
    def example(cls) -> gs.Specification:
        """A ring of three nodes, two of which are corrupted at any moment."""
        ask = {"n2": [("corrupt", 2)], "n3": [("corrupt", 1)]}
        return gs.problems.specify(cls, 3, ask=ask, eventually_always=one_is_privileged)


def one_is_privileged(nodes: Mapping[str, DijkstraRing]) -> bool | gs.check.Unmet:
    links = [(node, nodes[node.successor]) for node in nodes.values()]
    privileged = [sender.successor for sender, node in links if (sender.value == node.value) == node.is_bottom]
    return len(privileged) == 1 or gs.check.Unmet(f"the privileged nodes are: {', '.join(privileged) or 'none'}")
