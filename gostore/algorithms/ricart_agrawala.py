"""Ricart and Agrawala's algorithm for mutual exclusion."""

from __future__ import annotations

from dataclasses import dataclass

import gostore as gs
from gostore.algorithms.mutual_exclusion import MutualExclusion


@dataclass(frozen=True)
class Claim:
    """Asks for permission to enter. The smaller claim has priority."""

    number: int


@dataclass(frozen=True)
class Permission:
    """Answers a claim."""


@gs.solves("mutual exclusion", cost="messages == 2 * (n - 1) * count('enter')")
@gs.assumes(channels="reliable", topology="complete", faults="none", membership="fixed")
@gs.shows("gostore.algorithms.demos.ricart_agrawala")
class RicartAgrawala(MutualExclusion):
    """A lock for which a node needs the permission of all others.

    A claim has a number above all that its sender has seen. A node defers its permission while its own claim is the
    earlier one. The requests are ``enter`` and ``leave``.

    Assumptions: reliable channels in any order; no crashes.

    Guarantee: at most one node is in the critical section, and every request to enter is granted.

    Cost: 2(n - 1) messages for each entry.

    Left out: bounded sequence numbers, nodes that join or fail, and forgetting the ids of served requests.

    Source: Ricart and Agrawala, "An optimal algorithm for mutual exclusion in computer networks", CACM 24(1), 1981.
    """

    def __init__(self, me: gs.Me) -> None:
        super().__init__(me)
        self.highest = 0
        self.claim: int | None = None
        self.missing = 0
        self.deferred: set[str] = set()

    def acquire(self) -> None:
        self.highest += 1
        self.claim = self.highest
        self.me.explain("asks all others for permission, with the timestamp {}", self.claim)
        self.missing = len(self.me.peers)
        for peer in self.me.peers:
            self.me.send(peer, Claim(self.claim))
        if self.missing == 0:
            self.admit()

    def release(self) -> None:
        self.claim = None
        for peer in sorted(self.deferred):
            self.me.send(peer, Permission())
        self.me.explain("leaves, and sends the permissions that it has deferred")
        self.deferred.clear()

    def on_message(self, sender: str, message: Claim | Permission) -> None:
        match message:
            case Claim(number):
                self.highest = max(self.highest, number)
                if self.has_priority_over(sender, number):
                    self.deferred.add(sender)
                    self.me.explain(
                        "defers {}: its own claim {} is lower than {}",
                        sender,
                        (self.claim, self.me.name),
                        (number, sender),
                    )
                else:
                    self.me.explain("permits {}: it has no claim lower than {}", sender, (number, sender))
                    self.me.send(sender, Permission())
            case Permission():
                self.missing -= 1
                if self.missing == 0:
                    self.me.explain("has the permission of all others, and enters")
                    self.admit()
                else:
                    self.me.explain("has the permission of {}, and waits for {} more", sender, self.missing)

    def has_priority_over(self, rival: str, number: int) -> bool:
        return self.claim is not None and (self.claim, self.me.name) < (number, rival)

    @classmethod
    def example(cls) -> gs.Specification:
        """Three nodes, two of which compete."""
        visit = ["enter", "leave"]
        return gs.problems.specify(cls, 3, ask={"n1": visit * 2, "n2": visit}, check="lock")
