"""Raymond's token algorithm for mutual exclusion on a tree."""

from __future__ import annotations

from collections.abc import Hashable
from dataclasses import dataclass

import gostore as gs
from gostore.algorithms.mutual_exclusion import MutualExclusion
from gostore.algorithms.rooted import is_root


@dataclass(frozen=True)
class Initialize:
    """Tells a node that the token lies in the direction of the sender."""


@dataclass(frozen=True)
class Ask:
    """Asks for the token, for the sender or a node behind it."""


@dataclass(frozen=True)
class Privilege:
    """The token."""


@dataclass(frozen=True)
class Restart:
    """Asks a neighbour what the restarted sender has forgotten."""


@dataclass(frozen=True)
class Advise:
    """Tells a restarted node the state of the sender, which is its neighbour."""

    holder: str | None
    has_asked: bool
    is_queued: bool
    """Whether the restarted node is in the sender's queue."""


@gs.solves("mutual exclusion", cost="messages <= (n - 1) * (1 + 2 * count('enter'))")
@gs.assumes(channels="reliable", topology="tree", faults="none", membership="fixed", links="fixed")
@gs.shows("gostore.algorithms.demos.raymond")
class Raymond(MutualExclusion):
    """A lock that is one token, which travels along the edges of a tree.

    Each node's ``holder`` is the neighbour in the direction of the token. A node queues the neighbours that want the
    token, and asks for it once on behalf of them all. The requests are ``enter`` and ``leave``.

    Assumptions: a tree; reliable channels in any order; no crashes. If a node does restart, its clients' visits end,
    and it rebuilds its state from its neighbours, as in the paper. That needs FIFO channels and running neighbours.

    Guarantee: at most one node is in the critical section, and every request to enter is granted.

    Cost: without contention, 2d messages for an entry at the distance d from the token. The start takes n - 1.

    Left out: the paper's greedy variant, and forgetting the ids of served requests.

    Source: Raymond, "A tree-based algorithm for distributed mutual exclusion", TOCS 7(1), 1989.

    Args:
        root: The name or label of the node that has the token at first. The default is the first node.
    """

    def __init__(self, me: gs.Me, root: Hashable = None) -> None:
        super().__init__(me)
        self.is_root = is_root(me, root)
        self.holder = me.name if self.is_root and me.life == 1 else None
        self.advice: dict[str, Advise] | None = None if me.life == 1 else {}
        """The neighbours' answers, while a restarted node recovers."""
        self.queue: list[str] = []
        self.has_asked = False

    def on_start(self) -> None:
        if self.advice is not None:
            self.me.explain("has restarted, and asks its neighbours where the token is")
            for peer in self.me.peers:
                self.me.send(peer, Restart())
            self.recover_if_advised()
        elif self.holder is not None:
            self.initialize_children()

    def initialize_children(self) -> None:
        for peer in self.me.peers:
            if peer != self.holder:
                self.me.send(peer, Initialize())

    def acquire(self) -> None:
        self.queue.append(self.me.name)
        self.advance()

    def release(self) -> None:
        self.advance()

    def on_message(self, sender: str, message: Initialize | Ask | Privilege | Restart | Advise) -> None:
        match message:
            case Restart():
                self.me.send(sender, Advise(self.holder, self.has_asked, sender in self.queue))
            case Advise() if self.advice is not None:
                self.advice[sender] = message
                self.recover_if_advised()
            case Initialize() if self.holder is None:
                self.holder = sender
                self.initialize_children()
            case Ask():
                self.queue.append(sender)
                self.me.explain("queues the request of {}", sender)
            case Privilege():
                self.holder = self.me.name
        self.advance()

    def recover_if_advised(self) -> None:
        if self.advice is None or len(self.advice) < len(self.me.peers):
            return
        advice = self.advice
        self.advice = None
        for peer, told in advice.items():
            if told.holder == self.me.name and told.has_asked and peer not in self.queue:
                self.queue.append(peer)
        towards = [peer for peer, told in advice.items() if told.holder not in (None, self.me.name)]
        if towards and self.holder != self.me.name:  # the token may have arrived meanwhile
            self.holder = towards[0]
            self.has_asked = advice[self.holder].is_queued
        elif self.is_root or all(told.holder == self.me.name for told in advice.values()):
            self.me.explain("has the token, because no neighbour points away from it")
            self.holder = self.me.name
        for peer, told in advice.items():
            if told.holder is None and self.holder is not None:  # the crash has interrupted the start
                self.me.send(peer, Initialize())

    def advance(self) -> None:
        if self.advice is not None:
            return
        if self.holder == self.me.name and self.queue and not self.is_inside:
            self.assign_privilege()
        if self.holder is not None and self.holder != self.me.name and self.queue and not self.has_asked:
            self.has_asked = True
            self.me.explain("asks {}, the neighbour towards the token, once for its whole queue", self.holder)
            self.me.send(self.holder, Ask())

    def assign_privilege(self) -> None:
        self.holder = self.queue.pop(0)
        self.has_asked = False  # whoever still waits here needs a new request to the next holder
        if self.holder == self.me.name:
            self.me.explain("has the token and is first in its queue, so it enters")
            self.admit()
        else:
            self.me.explain("passes the token to {}, the first in its queue", self.holder)
            self.me.send(self.holder, Privilege())

    @classmethod
    def example(cls) -> gs.Specification:
        """A tree of four nodes, three of which compete."""
        visit = ["enter", "leave"]
        return gs.problems.specify(cls, 4, ask={"n2": visit, "n3": visit, "n4": visit}, check="lock")
