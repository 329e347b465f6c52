"""Chord: a ring in which a lookup halves its distance to the key with every hop."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Final

import gostore as gs
from gostore.algorithms import overlays
from gostore.algorithms.overlays import (
    IDENTIFIER_BITS,
    IDENTIFIERS,
    check_size,
    contact_of,
    identifier_of,
    report_silent_contact,
)
from gostore.algorithms.parameters import check_seconds

JOINING_S_MAX: Final = 5.0
"""How long a request waits for its node to join. It is half of a client's default timeout."""


@dataclass(frozen=True)
class FindSuccessor:
    """Asks for the next hop of a lookup, apart from the nodes that the lookup has found ``silent``."""

    identifier: int
    silent: list[str]


@dataclass(frozen=True)
class Hop:
    """The owner of the identifier if ``is_owner``, or else the closest node before it that the sender knows."""

    node: str
    is_owner: bool


@dataclass(frozen=True)
class GetPointers:
    """Asks a node for its :class:`Pointers`. It also tells whether that node is alive."""


@dataclass(frozen=True)
class Pointers:
    """A node's neighbours on the ring."""

    predecessor: str | None
    successors: list[str]


@dataclass(frozen=True)
class Notify:
    """Says that the sender takes the receiver for its successor."""


def distance(start: int, end: int) -> int:
    """Return the clockwise distance between two identifiers. From an identifier to itself, it is the whole ring."""
    return (end - start - 1) % IDENTIFIERS + 1


@gs.solves(
    "distributed hash table",
    neighbours="successors",
    joined={"is_joined": True, "successors": 2},
    avoids_crashed=True,
    refuses_unknown=True,
    # Each round links at least one more node, and the factor allows for its calls. A crash costs two timeouts.
    settles_within_s="2 * max((n + 2) * period_s, period_s + timeout_s)",
    delays_below_s="timeout_s / 2",
)
@gs.assumes(
    channels="reliable",
    topology="complete",
    faults="crash-stop",
    timely_delay_s=("timeout_s", 0.5),
    conditions=[overlays.RUNNING_CONTACT, overlays.RUNNING_SUCCESSOR, overlays.FORMED_RING],
)
@gs.shows("gostore.algorithms.demos.chord")
class Chord:
    """A distributed hash table: ``lookup(key)`` replies with the first node at or after the key's hash.

    Finger i of a node is the first node at least 2^i ahead of it. Lookups are iterative: the asked node contacts each
    hop itself. In each period, a node checks its successor and its predecessor, and renews one finger. A lookup
    waits up to 5 s for its node to join, and asks the owner whether it runs. The request ``route(key)`` replies with
    the nodes that a lookup passes, from the asked node to the owner.

    Assumptions: a reply arrives within ``timeout_s``; each node always has a running node among its successors; the
    contact runs until the others have joined; the ring has formed when a lookup stops waiting.

    Guarantee: once joins and crashes stop, the ring becomes correct, and every lookup then finds the key's owner.

    Cost: about (log n) / 2 hops for a lookup, and with high probability O(log n), and one call to the owner;
    O(log n) different fingers.

    Left out: storing values, and voluntary departures.

    Source: Stoica, Morris, Liben-Nowell, Karger, Kaashoek, Dabek and Balakrishnan, "Chord: a scalable peer-to-peer
    lookup protocol for Internet applications", IEEE/ACM ToN 11(1), 2003, figures 5 and 6. A node queries a new
    successor before it adopts it, as in Zave, "Reasoning about identifier spaces: how to make Chord correct", 2017.

    Args:
        successors: The length of the successor list.
        period_s: The pause between two rounds of maintenance. The first is longer by a random share.
        timeout_s: How long a node waits for a reply before it takes the other node for crashed.
        contact: The name of the node through which the others join. The default is the first node.
        is_joined: Whether the nodes begin with a correct ring and fingers, instead of joining.
    """

    _counts_rounds = False
    """Whether the node finds out when it has joined. A subclass with a loop of its own does not, and never waits."""

    def __init__(
        self,
        me: gs.Me,
        successors: int = 8,
        period_s: float = 0.25,
        timeout_s: float = 0.5,
        contact: str | None = None,
        is_joined: bool = False,
    ) -> None:
        self.me = me
        self.successors_max = check_size("successors", successors)
        self.period_s = check_seconds("period_s", period_s)
        self.timeout_s = check_seconds("timeout_s", timeout_s)
        self.contact = contact_of(me, contact)
        self.identifier = identifier_of(me.name)
        self.predecessor: str | None = None
        self.successors: list[str] = []  # empty until the node has joined
        self.fingers: dict[int, str] = {}
        self.routes: dict[int, list[str]] = {}
        """The nodes that each running lookup has asked so far, by its identifier."""
        self.next_finger = IDENTIFIER_BITS - 1
        self.quiet_rounds = 0
        self.quiet_rounds_min = 0 if is_joined else 1 + len(me.peers).bit_length()
        """A node has joined once so many rounds in a row have left its pointers unchanged. Rings form in O(log n)."""
        if is_joined:
            self.assume_ring(sorted(self.nodes_to_know(), key=self.distance_to))
        elif me.name == self.contact:
            self.successors = [me.name]

    def distance_to(self, node: str) -> int:
        return distance(self.identifier, identifier_of(node))

    def nodes_to_know(self) -> list[str]:
        """Return this node with its predecessor, successors and fingers in the correct ring."""
        ring = self.me.nodes_by_hash()
        own = bisect_left(ring, (self.identifier,))
        places = list(range(own - 1, own + 1 + min(self.successors_max, len(ring))))
        nearest_bit = self.distance_to(ring[(own + 1) % len(ring)][1]).bit_length()
        starts = [(self.identifier + 2**bit) % IDENTIFIERS for bit in range(nearest_bit, IDENTIFIER_BITS)]
        places += [bisect_left(ring, (start,)) for start in starts]
        return list(dict.fromkeys(ring[place % len(ring)][1] for place in places))

    def assume_ring(self, ring: list[str]) -> None:
        """Take the pointers from a list of nodes in clockwise order, which ends with this node."""
        self.successors = ring[: self.successors_max]
        self.predecessor = ring[len(ring) - 2]
        for node in reversed(ring[:-1]):
            self.fingers[self.distance_to(node).bit_length() - 1] = node

    # Lookups (figure 5)

    def owns(self, successor: str, identifier: int) -> bool:
        """Return whether an identifier lies after this node, and not after its successor."""
        return distance(self.identifier, identifier) <= self.distance_to(successor)

    def next_hop(self, identifier: int, silent: list[str]) -> Hop | None:
        successors = [node for node in self.successors if node not in silent]
        if not successors:
            return None
        if self.owns(successors[0], identifier):
            self.me.explain("finds the key between itself and its successor {}, which owns it", successors[0])
            return Hop(successors[0], is_owner=True)
        known = [node for node in (*successors, *self.fingers.values()) if node not in silent]
        preceding = [node for node in known if self.distance_to(node) < distance(self.identifier, identifier)]
        closest = max(preceding, key=self.distance_to, default=successors[0])
        self.me.explain("names {}, its closest finger before the key", closest)
        return Hop(closest, is_owner=False)

    async def find_successor(self, identifier: int, first: str) -> str | None:
        """Return the owner of an identifier, beginning at the node ``first``, or None if no route is left."""
        route = await self.find_route(identifier, first)
        return route[-1] if route else None

    async def find_route(self, identifier: int, first: str) -> list[str]:
        """Return the nodes from ``first`` to the owner of an identifier, or none if no route is left."""
        self.routes[identifier] = path = [first]
        route = await self.extend_route(identifier, path)
        self.routes.pop(identifier, None)
        return route

    async def extend_route(self, identifier: int, path: list[str]) -> list[str]:
        """Ask the last node of ``path`` for the next hop, until one names the owner."""
        silent: list[str] = []
        while path:  # Each hop is closer to the identifier, and each failed one is excluded, so this ends.
            hop = await self.call(path[-1], FindSuccessor(identifier, silent))
            if hop is None or (hop.node in path and not hop.is_owner):
                silent.append(path.pop())
            elif not hop.is_owner:
                path.append(hop.node)
                self.me.explain("asks {} next, which is closer to the key", hop.node)
            elif hop.node in path or await self.call(hop.node, GetPointers()):
                return path if hop.node == path[-1] else [*path, hop.node]
            else:  # The keys of a crashed node belong to its successor, even before the ring is repaired.
                silent.append(hop.node)
        return []

    async def call(self, node: str, message: FindSuccessor | GetPointers) -> Any:
        """Return a node's reply, or forget the node and return None if it does not reply in time."""
        if node == self.me.name:
            return self.on_call(node, message)
        try:
            return await self.me.call(node, message, self.timeout_s)
        except TimeoutError:
            self.fingers = {bit: finger for bit, finger in self.fingers.items() if finger != node}
            return None

    def on_call(self, sender: str, message: FindSuccessor | GetPointers) -> Hop | Pointers | None:
        if isinstance(message, FindSuccessor):
            return self.next_hop(message.identifier, message.silent)
        self.me.explain("answers with its predecessor {} and its successors", self.predecessor)
        return Pointers(self.predecessor, self.successors)

    async def on_request(self, request: gs.Request) -> None:
        if request.kind not in ("lookup", "route") or len(request.args) != 1:
            request.fail("expected lookup(key) or route(key)")
            return
        identifier = identifier_of(request.args[0])
        is_early = not await self.wait_joined()
        find = self.find_successor if request.kind == "lookup" else self.find_route
        if found := await find(identifier, self.me.name):
            if is_early:
                self.report_missed_owner(identifier, found if isinstance(found, str) else found[-1])
            request.reply(found)
        else:
            request.fail("this node has no route to the key; it may still be joining")

    async def wait_joined(self) -> bool:
        """Return whether this node joins in time. While the ring forms, a lookup would pass over most nodes."""
        if not self._counts_rounds:
            return True
        if not self.has_joined():
            with suppress(TimeoutError):
                await self.me.until(self.has_joined, JOINING_S_MAX)
        return self.has_joined()

    def report_missed_owner(self, identifier: int, found: str) -> None:
        """Report an early lookup that has passed over the owner. The list of all nodes serves only for this warning."""
        ring = self.me.nodes_by_hash()
        _, owner = ring[bisect_left(ring, (identifier,)) % len(ring)]
        if found != owner:
            cause = f"{self.me.name} is still joining, and has found {found} in place of {owner}"
            self.me.report_breach(overlays.FORMED_RING, cause, "ask later, or pass is_joined=True")

    def has_joined(self) -> bool:
        """Return whether the ring around this node has been stable for a while. No node can know that it is correct."""
        return self.quiet_rounds >= self.quiet_rounds_min

    # Joining and stabilization (figure 6)

    async def on_start(self) -> None:
        self._counts_rounds = True
        is_first_round = True
        while True:
            if not self.successors:
                await self.join()
            before = Pointers(self.predecessor, self.successors)
            if is_first_round:
                await self.me.sleep(self.me.random.uniform(self.period_s, 2 * self.period_s))
            else:
                await self.me.sleep(self.period_s)
            is_first_round = False
            await self.stabilize()
            await self.check_predecessor()
            await self.fix_finger()
            if not self.has_joined():
                await self.continue_joining(before)

    async def join(self) -> None:
        if successor := await self.find_successor(self.identifier, self.contact):
            self.successors = [successor]
        else:
            report_silent_contact(self.me, self.contact)

    async def continue_joining(self, before: Pointers) -> None:
        """Look this node up again, and count the round if its pointers are still those from ``before``.

        Nodes that join together form interleaved chains, which stabilization alone merges by one node in each period.
        """
        self._counts_rounds = True
        found = await self.find_successor(self.identifier, self.contact) if self.successors else None
        if found is not None and self.distance_to(found) < self.distance_to(self.successors[0]):
            self.successors = [found, *self.successors][: self.successors_max]
            self.me.send(found, Notify())
        is_linked = self.predecessor is not None and found in (None, self.me.name)
        is_quiet = is_linked and before == Pointers(self.predecessor, self.successors)
        self.quiet_rounds = self.quiet_rounds + 1 if is_quiet else 0

    async def stabilize(self) -> None:
        """Follow the first successor that replies, or the closest node that has joined in between."""
        self.me.explain("stabilizes: it asks its successor for that node's predecessor")
        for successor in list(self.successors):
            if pointers := await self.call(successor, GetPointers()):
                break
        else:
            self.report_silent_successors()
            return
        while pointers.predecessor and self.distance_to(pointers.predecessor) < self.distance_to(successor):
            closer = await self.call(pointers.predecessor, GetPointers())
            if closer is None:
                break
            self.me.explain("takes {} as its successor, which is closer than {}", pointers.predecessor, successor)
            successor = pointers.predecessor
            pointers = closer
        self.successors = self.up_to_this_node([successor, *pointers.successors])[: self.successors_max]
        self.me.send(successor, Notify())

    def report_silent_successors(self) -> None:
        if self.successors == [self.contact] and not self.has_joined():
            report_silent_contact(self.me, self.contact)
        elif self.successors:
            cause = f"all successors of {self.me.name} are down"
            self.me.report_breach(overlays.RUNNING_SUCCESSOR, cause, "raise successors=", if_down=self.successors)

    def up_to_this_node(self, nodes: Iterable[str]) -> list[str]:
        """Return the first nodes that are in clockwise order. In a small ring, a list would go round again."""
        ordered: list[str] = []
        for node in nodes:
            if ordered and self.distance_to(node) <= self.distance_to(ordered[-1]):
                break
            ordered.append(node)
        return ordered

    def on_message(self, sender: str, message: Notify) -> None:
        if self.predecessor in (None, self.me.name) or (
            sender != self.me.name and self.distance_to(sender) > self.distance_to(str(self.predecessor))
        ):
            self.predecessor = sender
            self.me.explain("takes {} as its predecessor, which is closer", sender)

    async def check_predecessor(self) -> None:
        checked = self.predecessor
        if checked is not None and await self.call(checked, GetPointers()) is None and self.predecessor == checked:
            self.predecessor = None

    async def fix_finger(self) -> None:
        """Renew one finger, from the farthest to the nearest. All fingers below the successor's are equal to it."""
        bit = self.next_finger
        finger = await self.find_successor((self.identifier + 2**bit) % IDENTIFIERS, self.me.name)
        if finger is None:
            return
        self.fingers[bit] = finger
        self.next_finger = IDENTIFIER_BITS - 1 if finger == self.successors[0] or bit == 0 else bit - 1

    @classmethod
    def example(cls) -> gs.Specification:
        """A correct ring of four nodes, in which n1 looks up the hash of every node, and n2 that of n1."""
        names = ["n1", "n2", "n3", "n4"]
        lookups = [("lookup", name) for name in names]
        protocol = gs.role(cls, successors=1, is_joined=True)
        ask = {"n1": lookups, "n2": lookups[:1]}
        return gs.problems.specify(protocol, names, ask=ask, timers=0, check=gs.check.replied(each_node_owns_its_name))

    @classmethod
    def example_join(cls) -> gs.Specification:
        """Two nodes, of which one joins the other's ring."""
        return gs.problems.specify(cls, 2, ask=None, timers=2)


def each_node_owns_its_name(history: Iterable[Any]) -> bool | gs.check.Unmet:
    wrong = (lookup for lookup in history if lookup.known and lookup.result != lookup.argument)
    return gs.check.none_of(f"{one.process} has looked up {one.argument}, and found {one.result}" for one in wrong)
