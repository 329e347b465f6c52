"""Cyclon: each node keeps a small, ever-changing random sample of the other nodes."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

import gostore as gs
from gostore.algorithms import overlays
from gostore.algorithms.overlays import check_size, contact_of, report_silent_contact
from gostore.algorithms.parameters import check_seconds

RETRY_SHARE: Final = 0.1
"""The share of the shuffles that go to a silent node. More of them merge a split overlay sooner, but mix it less."""


@dataclass(frozen=True)
class Shuffle:
    """Offers some entries of the sender's view, each with its age, and a new entry for the sender itself."""

    entries: dict[str, int]


@dataclass(frozen=True)
class ShuffleReply:
    """The entries that the receiver of a shuffle gives in return."""

    entries: dict[str, int]


@gs.solves(
    "overlay",
    neighbours="view",
    size="view_size",
    query="sample",
    is_sampled=True,
    refuses_unknown=True,
    settles_within_s="(n + 4) * period_s",
    cost="messages ~ 2 * n * time_s / period_s",
)
@gs.assumes(channels="lossy", topology="complete", faults="crash-stop", conditions=[overlays.RUNNING_CONTACT])
@gs.shows("gostore.algorithms.demos.cyclon")
class Cyclon:
    """A peer sampling service: the nodes' partial views form an overlay that resembles a random graph.

    In each period, a node swaps some entries with the node of its oldest entry, which it removes. An entry of a crashed
    node only grows older, so it is soon removed and never renewed. ``view`` maps each known node to the entry's age.
    The request ``sample`` returns a random node of the view.

    Assumptions: any node can send to any node that it knows; the contact runs until the others have shuffled once.

    Guarantee: with high probability, the running nodes stay connected, and their views forget the crashed ones. In the
    paper, they also forget the other side of a partition for ever. Here, a node remembers the last nodes that did not
    answer, and now and then shuffles with one of them, so that the sides merge again.

    Cost: 2 messages for each node and period.

    Left out: the join by random walks. A node begins with only the contact in its view, and shuffling spreads it.

    Source: Voulgaris, Gavidia and van Steen, "CYCLON: inexpensive membership management for unstructured P2P overlays",
    Journal of Network and Systems Management 13(2), 2005, section 2.2.

    Args:
        view_size: The most entries of a view.
        shuffle_length: The most entries that a shuffle exchanges.
        period_s: The time between two shuffles of a node. The first comes at a random time within one period.
        contact: The name of the node that all others know at first. The default is the first node.
    """

    def __init__(
        self, me: gs.Me, view_size: int = 8, shuffle_length: int = 4, period_s: float = 0.2, contact: str | None = None
    ) -> None:
        self.me = me
        self.view_size = check_size("view_size", view_size)
        self.shuffle_length = check_size("shuffle_length", shuffle_length)
        self.period_s = check_seconds("period_s", period_s)
        self.contact = contact_of(me, contact)
        self.view: dict[str, int] = {}
        self.offered: list[str] = []  # in this node's latest shuffle
        self.silent: list[str] = []  # the partners that have not answered, oldest first
        self.has_joined = False

    def on_start(self) -> None:
        # If all nodes shuffled at one instant, their exchanges would overlap, which makes the in-degrees uneven.
        self.me.timer("shuffle", self.me.random.uniform(0, self.period_s))

    def on_timer(self, name: str) -> None:
        self.me.timer("shuffle", self.period_s)
        if self.silent and not self.has_joined:
            report_silent_contact(self.me, self.contact)
        if not self.view:
            self.merge({self.contact: 0}, replaceable=[])
        if self.view:
            self.shuffle()

    def shuffle(self) -> None:
        self.view = {node: age + 1 for node, age in self.view.items()}
        partner = self.choose_partner()
        self.view.pop(partner, None)
        earlier = [node for node in self.silent if node != partner]
        self.silent = [*earlier[-self.view_size :], partner]
        entries = self.random_entries(self.shuffle_length - 1)
        self.offered = list(entries)
        self.me.explain("drops its entry of {}, and offers that node itself and some others", partner)
        self.me.send(partner, Shuffle(entries | {self.me.name: 0}))

    def choose_partner(self) -> str:
        if self.silent and self.me.random.random() < RETRY_SHARE:
            return self.silent[0]
        return max(self.view, key=self.view.__getitem__)

    def random_entries(self, count: int) -> dict[str, int]:
        nodes = self.me.random.sample(list(self.view), min(count, len(self.view)))
        return {node: self.view[node] for node in nodes}

    def on_message(self, sender: str, message: Shuffle | ShuffleReply) -> None:
        self.has_joined = True
        if isinstance(message, Shuffle):
            entries = self.random_entries(self.shuffle_length)
            self.me.explain("swaps random entries with {}", sender)
            self.me.send(sender, ShuffleReply(entries))
            self.merge(message.entries, replaceable=list(entries))
        else:
            self.silent = [node for node in self.silent if node != sender]
            self.me.explain("takes the entries of {} in place of those that it has offered", sender)
            self.merge(message.entries, replaceable=self.offered)
            # The sender has answered, so its entry may return if there is room. In a small group, the views would
            # otherwise run empty.
            self.merge({sender: 0}, replaceable=[])

    def accepts(self, node: str) -> bool:
        return node != self.me.name and node not in self.view

    def merge(self, entries: dict[str, int], replaceable: list[str]) -> None:
        """Add entries to the view: first into its free places, then in place of the entries that were sent away."""
        replaceable = [node for node in replaceable if node in self.view]
        for node, age in entries.items():
            if not self.accepts(node):
                continue
            if len(self.view) == self.view_size and replaceable:
                del self.view[replaceable.pop()]
            if len(self.view) < self.view_size:
                self.view[node] = age

    def on_request(self, request: gs.Request) -> None:
        if request.kind != "sample":
            request.fail("expected sample")
        elif not self.view:
            request.fail("the view is still empty")
        else:
            request.reply(self.me.random.choice(list(self.view)))

    @classmethod
    def example(cls) -> gs.Specification:
        """Three nodes, whose views must connect them although messages are lost."""
        return gs.problems.specify(gs.role(cls, view_size=2), 3, timers=1, always=views_are_well_formed)

    @classmethod
    def example_join(cls) -> gs.Specification:
        """Three nodes, whose views must connect them after any three early shuffles."""
        return gs.problems.specify(gs.role(cls, view_size=2), 3, channels="reliable", timers=3)


def views_are_well_formed(nodes: Mapping[str, Cyclon]) -> bool | gs.check.Unmet:
    return gs.check.none_of(
        f"the view of {name} must have at most {node.view_size} other nodes, but is {sorted(node.view)}"
        for name, node in nodes.items()
        if name in node.view or len(node.view) > node.view_size
    )
