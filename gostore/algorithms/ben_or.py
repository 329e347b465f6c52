"""Ben-Or's randomized consensus, which needs no timeouts and no leader."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

import gostore as gs


@dataclass(frozen=True)
class Report:
    """The sender's estimate at the start of a round."""

    round: int
    bit: int


@dataclass(frozen=True)
class Ratify:
    """The bit that a majority has reported to the sender in this round, or None if there is none."""

    round: int
    bit: int | None


@dataclass(frozen=True)
class Decided:
    """The decision. Each node relays it once, and can then stop."""

    bit: int


@gs.solves("consensus", request="propose", values=(0, 1), cost="Decided == n * (n - 1)")
@gs.assumes(
    channels="reliable", topology="complete", faults="crash-stop", membership="fixed", only_for_progress=["tolerates"]
)
@gs.shows("gostore.algorithms.demos.ben_or")
class BenOr:
    """Agrees on a bit in an asynchronous system, where no deterministic algorithm can tolerate a crash.

    In each round the nodes report their estimates, and ratify a bit that a majority has reported. A node decides if
    f + 1 nodes ratify a bit, adopts it if one does, and otherwise flips a coin. The request is ``propose(bit)``; a node
    without a proposal takes the first bit that it hears.

    Assumptions: reliable channels in any order; f < n / 2 nodes crash, for ever.

    Guarantee: no two nodes deliver different bits, and the ``decision`` was proposed. With probability 1, every node
    that does not crash decides.

    Cost: 2n(n - 1) messages in a round, and n(n - 1) for the decision. Equal proposals take one round; otherwise the
    expected number of rounds can grow exponentially with n.

    Left out: the paper's Byzantine variant, and a shared coin.

    Source: Ben-Or, "Another advantage of free choice: completely asynchronous agreement protocols", PODC 1983.
    """

    def __init__(self, me: gs.Me) -> None:
        self.me = me
        self.faulty_max = len(me.peers) // 2
        self.quorum = len(me.nodes()) - self.faulty_max
        self.round = 0
        self.estimate: int | None = None
        self.has_ratified = False
        self.reports: dict[int, list[int | None]] = {}
        self.ratifications: dict[int, list[int | None]] = {}
        self.decision: int | None = None

    def propose(self, bit: int) -> None:
        """Propose 0 or 1. This has no effect once the node takes part."""
        if bit not in (0, 1):
            raise ValueError(f"the proposal must be 0 or 1, got {bit!r:.60}")
        if self.round == 0 and self.decision is None:
            self.start_round(bit)
            self.advance()

    def on_request(self, request: gs.Request) -> None:
        match request.kind, *request.args:
            case "propose", (0 | 1) as bit:
                self.propose(bit)
                request.reply()
            case _:
                request.fail("expected propose(0) or propose(1)")

    def on_message(self, sender: str, message: Report | Ratify | Decided) -> None:
        if self.decision is not None:
            return
        match message:
            case Decided(bit):
                self.me.explain("adopts the decision of {}", sender)
                self.decide(bit)
            case Report(number, bit) if number >= self.round:
                self.reports.setdefault(number, []).append(bit)
                self.propose(bit)
            case Ratify(number, ratified) if number >= self.round:
                self.ratifications.setdefault(number, []).append(ratified)
        self.advance()

    def start_round(self, estimate: int) -> None:
        self.reports.pop(self.round, None)
        self.round += 1
        self.estimate = estimate
        self.has_ratified = False
        self.reports.setdefault(self.round, []).append(estimate)
        self.me.explain("reports {} in round {}", estimate, self.round)
        self.tell_peers(Report(self.round, estimate))

    def advance(self) -> None:
        while self.round > 0 and self.decision is None:
            if not self.has_ratified and len(self.reports[self.round]) >= self.quorum:
                self.ratify(self.reports[self.round])
            if not self.has_ratified or len(self.ratifications[self.round]) < self.quorum:
                return
            self.end_round([bit for bit in self.ratifications.pop(self.round) if bit is not None])

    def ratify(self, reports: list[int | None]) -> None:
        """Two majorities share a node, so at most one bit is ratified in a round."""
        bit = next((bit for bit in (0, 1) if 2 * reports.count(bit) > len(self.me.nodes())), None)
        self.has_ratified = True
        self.ratifications.setdefault(self.round, []).append(bit)
        self.me.explain("sees no majority" if bit is None else "ratifies {}, which a majority reports", bit)
        self.tell_peers(Ratify(self.round, bit))

    def end_round(self, ratified: list[int]) -> None:
        if len(ratified) > self.faulty_max:
            self.me.explain("decides {}: so many have ratified it that every node will see it", ratified[0])
            self.decide(ratified[0])
        else:
            self.me.explain("adopts the ratified bit" if ratified else "sees no ratified bit, and flips a coin")
            self.start_round(self.next_estimate(ratified))

    def next_estimate(self, ratified: list[int]) -> int:
        """If a node has decided, every quorum has a ratification of its bit, so all others adopt that bit."""
        return ratified[0] if ratified else self.me.random.randrange(2)

    def decide(self, bit: int) -> None:
        self.decision = bit
        self.reports.clear()
        self.ratifications.clear()
        self.tell_peers(Decided(bit))
        self.me.deliver(bit)

    def tell_peers(self, message: Report | Ratify | Decided) -> None:
        for peer in self.me.peers:
            self.me.send(peer, message)

    @classmethod
    def example(cls) -> gs.Specification:
        """Three nodes with two proposals, until the first node enters the second round."""
        ask = {"n1": [("propose", 0)], "n2": [("propose", 1)]}
        return gs.problems.specify(
            cls, 3, ask=ask, crashes=0, check="consensus", always=decision_is_adopted, prune=is_in_round_two,
            progress="sometimes",
        )  # fmt: skip

    @classmethod
    def example_termination(cls) -> gs.Specification:
        """Three nodes with one proposal, which the survivors of a crash must decide."""
        return gs.problems.specify(cls, 3, channels="fifo", ask={"n1": [("propose", 1)]}, crashes=1)


def decision_is_adopted(nodes: Mapping[str, BenOr]) -> bool | gs.check.Unmet:
    """A node that is past the round of a decision has that bit as its estimate."""
    deciders = [node for node in nodes.values() if node.decision is not None and node.round > 0]
    if not deciders:
        return True
    last = max(deciders, key=lambda node: node.round)
    return gs.check.none_of(
        f"{name} has the estimate {node.estimate} in round {node.round}, after {last.me.name} decided {last.decision}"
        for name, node in nodes.items()
        if node.round > last.round and node.estimate != last.decision
    )


def is_in_round_two(nodes: Mapping[str, BenOr]) -> bool:
    return any(node.round >= 2 for node in nodes.values())
