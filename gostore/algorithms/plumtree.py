"""Plumtree: a broadcast that is as cheap as a tree, and as robust as gossip."""

from __future__ import annotations

import copy
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Any, Final

import gostore as gs
from gostore.algorithms.broadcast import Broadcast
from gostore.algorithms.numbering import first_number
from gostore.algorithms.parameters import check_layer, check_seconds

FIRST_PEERS_MAX: Final = 64
"""A node copies more peers only when it needs them. Without a graph, the start would otherwise be quadratic."""

MessageId = tuple[str, int]
"""The origin of a broadcast, and its number there."""


@dataclass(frozen=True)
class Gossip:
    """A broadcast value, which travels along the tree."""

    id: MessageId
    value: Any


@dataclass(frozen=True)
class IHave:
    """Announces a broadcast on a link that is not in the tree."""

    id: MessageId


@dataclass(frozen=True)
class Graft:
    """Asks for an announced broadcast that has not arrived, and adds the link to the tree."""

    id: MessageId


@dataclass(frozen=True)
class Prune:
    """Removes the link from the tree, because it has brought a duplicate."""


@gs.solves("broadcast", agreement=None, cost="Gossip ~ 2 * m + (n - 1) * (requests - 2)")
@gs.assumes(channels="fifo", faults="crash-stop", topology="connected")
@gs.shows("gostore.algorithms.demos.plumtree")
class Plumtree(Broadcast):
    """Pushes each value along a spanning tree, and only announces it on the other links of an overlay.

    At first every link is in the tree, and duplicates prune it. If an announced value does not arrive in time, the tree
    is broken, and the announcing link is grafted into it. ``eager`` holds the neighbours in the tree, and ``lazy`` the
    others.

    Assumptions: FIFO channels; the running nodes stay connected, and their links do not change during a broadcast.

    Guarantee: every running node delivers each broadcast of a running node exactly once, as ``(origin, value)``.

    Cost: after the first broadcast, n - 1 messages with the value, and at most two announcements on each other link.
    Without a graph or an overlay, all nodes are linked, so that is about n² messages.

    Left out: the optimization that shortens the tree, batches of announcements, and forgetting old broadcasts.

    Source: Leitão, Pereira and Rodrigues, "Epidemic broadcast trees", SRDS 2007, algorithms 1 to 3.

    Args:
        overlay: A layer that delivers the set of this node's neighbours, such as ``HyParView``. By default, the
            neighbours are those in the cluster's graph. For Cyclon, use ``over(Plumtree, Cyclon)``.
        timeout_s: How long a node waits for an announced value. It should exceed the delay through the tree.
    """

    _peers: frozenset[str] | None = None
    """Without an overlay, the peers at the time when the neighbours were set."""

    def __init__(self, me: gs.Me, overlay: Any = None, timeout_s: float = 0.5) -> None:
        super().__init__(me)
        self.timeout_s = check_seconds("timeout_s", timeout_s)
        self.lazy: set[str] = set()
        self.count = 0
        self.received: dict[MessageId, Any] = {}
        self.announcers: dict[MessageId, list[str]] = {}  # of each value that is missing
        self.overlay = None
        if overlay is not None:
            check_layer("overlay", overlay, "overlay", is_symmetric=True)
            self.eager = set()
            self.overlay = me.use(overlay, on_deliver=self.set_neighbours)
        elif len(me.peers) <= FIRST_PEERS_MAX:
            self.set_neighbours(me.peers)

    @cached_property
    def eager(self) -> set[str]:
        """The neighbours in the tree, which at first are all peers."""
        return set(self.me.peers)

    def set_neighbours(self, neighbours: Iterable[str]) -> None:
        """A new neighbour begins in the tree, because it may have no other link."""
        present = set(neighbours)
        self.lazy &= present
        self.eager = present - self.lazy
        if self.overlay is None:
            self._peers = frozenset(self.me.peers)

    def on_link(self, peer: str, is_up: bool) -> None:
        if self.overlay is None:
            self.set_neighbours(self.me.peers)

    def add_to_tree(self, node: str) -> None:
        if node in self.lazy:
            self.lazy.remove(node)
            self.eager.add(node)

    def remove_from_tree(self, node: str) -> None:
        if node in self.eager:
            self.eager.remove(node)
            self.lazy.add(node)

    def broadcast(self, value: Any) -> None:
        self.count += 1
        number = first_number(self.me) + self.count
        self.spread(Gossip((self.me.name, number), copy.deepcopy(value)), sender=self.me.name)

    def spread(self, gossip: Gossip, sender: str) -> None:
        self.received[gossip.id] = gossip.value
        # Without a graph, no callback announces a node that has joined.
        if self.overlay is None and self._peers != (peers := frozenset(self.me.peers)):
            self._peers = peers
            self.set_neighbours(self.me.peers)
        for node in sorted(self.eager - {sender}):
            self.me.send(node, gossip)
        for node in sorted(self.lazy - {sender}):
            self.me.send(node, IHave(gossip.id))
        self.me.explain("pushes {} along the tree, and only announces it on other links", gossip.value)
        self.me.deliver((gossip.id[0], gossip.value))

    def on_message(self, sender: str, message: object) -> None:
        match message:
            case Gossip(known) if known in self.received:
                self.remove_from_tree(sender)
                self.me.explain("gets a duplicate from {}, and prunes that link from the tree", sender)
                self.me.send(sender, Prune())
            case Gossip():
                self.announcers.pop(message.id, None)
                self.me.cancel(message.id)
                self.add_to_tree(sender)
                self.spread(message, sender)
            case Prune():
                self.me.explain("makes its link to {} lazy", sender)
                self.remove_from_tree(sender)
            case IHave(missing) if missing not in self.received:
                self.on_announcement(sender, missing)
            case Graft(wanted) if wanted in self.received:  # a restarted node has lost what it announced
                self.add_to_tree(sender)
                self.me.explain("takes {} into the tree, and sends it the value", sender)
                self.me.send(sender, Gossip(wanted, self.received[wanted]))

    def on_announcement(self, sender: str, missing: MessageId) -> None:
        if missing not in self.announcers:
            self.me.explain("hears from {} of a value that it lacks, and waits for it", sender)
            self.me.timer(missing, self.timeout_s)
        self.announcers.setdefault(missing, []).append(sender)

    def on_timer(self, missing: MessageId) -> None:
        """Ask the earliest announcer for a missing value. The next one is asked if that one has crashed."""
        announcer = self.announcers[missing].pop(0)
        self.add_to_tree(announcer)
        self.me.explain("lacks a value that {} has announced, and grafts that link onto the tree", announcer)
        self.me.send(announcer, Graft(missing))
        if self.announcers[missing]:
            self.me.timer(missing, self.timeout_s / 2)
        else:
            del self.announcers[missing]

    @classmethod
    def example(cls) -> gs.Specification:
        """A triangle. The first broadcast prunes one link, and a crash may break the tree before the second."""
        ask = {"n1": [("broadcast", "a"), ("broadcast", "b")]}
        return gs.problems.specify(cls, 3, ask=ask, timers=2, crashes=1, eventually=all_have_both)


def all_have_both(nodes: Mapping[str, Plumtree]) -> bool | gs.check.Unmet:
    if "n1" not in nodes:
        return True
    return gs.check.none_of(
        f"{name} has received {len(node.received)} of 2 broadcasts"
        for name, node in nodes.items()
        if len(node.received) != 2
    )
