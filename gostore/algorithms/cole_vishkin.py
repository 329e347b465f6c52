"""Cole and Vishkin's deterministic coin tossing, which colours a ring in O(log* n) rounds."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

import gostore as gs


@dataclass(frozen=True)
class Colour:
    """The sender's present colour."""

    number: int


class BrokenRingError(Exception):
    """A crash or a change of the graph has left a node without one predecessor that keeps in step with it."""


@gs.solves("colouring", colours=3, cost="rounds <= log_star(n) + 6")
@gs.assumes(
    channels="synchronous", topology="directed ring", nodes_min=2, faults="none", membership="fixed", links="fixed"
)
@gs.shows("gostore.algorithms.demos.cole_vishkin")
class ColeVishkin:
    """Colours a ring with three colours, so that neighbours differ.

    A node's first colour is its place in ``me.nodes()``. In each round it finds the lowest bit in which its colour
    differs from its predecessor's. The index and the value of that bit are its next colour, so b bits shrink to about
    log b. Six colours remain, of which three are then removed one by one.

    Assumptions: a directed ring whose size the nodes know; synchronous rounds; no crashes.

    Guarantee: each node delivers its ``colour``, which is 0, 1 or 2 and differs from those of its neighbours.

    Cost: k + 6 rounds of n messages, where k = O(log* n) is at most 4 for every size that GoStore runs.

    Left out: trees and general graphs.

    Source: Cole and Vishkin, "Deterministic coin tossing with applications to optimal parallel list ranking",
    Information and Control 70(1), 1986.
    """

    def __init__(self, me: gs.Me) -> None:
        if not me.peers:
            raise ValueError("this node has no successor whose colour could differ; use a ring of at least two nodes")
        self.me = me
        self.colour = me.nodes().index(me.name)
        self.is_done = False

    async def on_start(self) -> None:
        try:
            await self.reduce_colours()
        except BrokenRingError:
            self.me.explain("stops without a colour, because the ring is broken")
            return
        self.is_done = True
        self.me.deliver(self.colour)

    async def reduce_colours(self) -> None:
        colours = len(self.me.nodes())
        while colours > 6:
            self.colour = self.shorten(await self.exchange())
            colours = 2 * (colours - 1).bit_length()
        for unwanted in (5, 4, 3):
            await self.remove(unwanted)

    async def exchange(self) -> int:
        """Send the colour to the successor, and return that of the predecessor."""
        if self.me.peers:
            self.me.send(self.me.peers[0], Colour(self.colour))
        colours = [int(colour.number) for _, colour in await self.me.round()]
        if len(colours) != 1:
            raise BrokenRingError
        return colours[0]

    def shorten(self, predecessor: int) -> int:
        """Two neighbours choose different bits, or the same bit, in which they differ."""
        difference = self.colour ^ predecessor
        if not difference:
            raise BrokenRingError
        index = (difference & -difference).bit_length() - 1
        self.me.explain("first differs from its predecessor in bit {}, which names its next colour", index)
        return 2 * index + (self.colour >> index & 1)

    async def remove(self, unwanted: int) -> None:
        # No message travels backwards. After all colours have moved one node on, the successor has this node's old one.
        successor = self.colour
        self.colour = await self.exchange()
        predecessor = await self.exchange()
        if self.colour == unwanted:
            self.colour = min({0, 1, 2} - {predecessor, successor})
            self.me.explain("replaces colour {} by {}, which neither neighbour has", unwanted, self.colour)

    @classmethod
    def example(cls) -> gs.Specification:
        """A ring of seven nodes, the smallest that needs more than six colours at first."""
        return gs.problems.specify(
            cls, 7, always=neighbours_differ, eventually=has_three_colours, progress="quiescence"
        )


def neighbours_differ(nodes: Mapping[str, ColeVishkin]) -> bool | gs.check.Unmet:
    return gs.check.none_of(
        f"the neighbours {name} and {node.me.peers[0]} both have the colour {node.colour}"
        for name, node in nodes.items()
        if node.colour == nodes[node.me.peers[0]].colour
    )


def has_three_colours(nodes: Mapping[str, ColeVishkin]) -> bool | gs.check.Unmet:
    return gs.check.none_of(
        f"{name} has not finished with one of three colours: it has {node.colour}"
        for name, node in nodes.items()
        if not node.is_done or node.colour >= 3
    )
