"""The phase king algorithm: Byzantine agreement in synchronous rounds, with short messages."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

import gostore as gs
from gostore.algorithms.value_checks import is_comparable


@dataclass(frozen=True)
class Preference:
    """The bit that the sender prefers at the start of a phase."""

    bit: int


@dataclass(frozen=True)
class Decree:
    """The king's tie-breaker: the bit that it has seen in the majority."""

    bit: int


@gs.solves("consensus", values=(0, 1), cost=("rounds == 2 * (f + 1)", "messages == (f + 1) * (n**2 - 1)"))
@gs.assumes(
    channels="synchronous",
    topology="complete",
    nodes_min=5,
    faults="byzantine",
    tolerates="quarter",
    membership="fixed",
)
@gs.shows("gostore.algorithms.demos.phase_king")
class PhaseKing:
    """Agrees on a bit although fewer than a quarter of the nodes are Byzantine.

    In each phase the nodes exchange their preferences. A node keeps the majority's bit if that majority is
    overwhelming, and otherwise follows the phase's king. One of f + 1 kings is correct, and unites the correct nodes.

    Assumptions: synchronous rounds; n > 4f for f Byzantine nodes, which cannot forge their names.

    Guarantee: all correct nodes deliver the same ``decision``. If they all propose one bit, that is the decision.

    Cost: 2(f + 1) rounds and (f + 1)(n^2 - 1) messages.

    Left out: the variant with three rounds in a phase, which needs only n > 3f.

    Source: Berman and Garay, "Asymptotically optimal distributed consensus", ICALP 1989.

    Args:
        proposal: This node's bit. The default is its attribute ``proposal`` in the graph, or else 0 and 1 in turn.
    """

    def __init__(self, me: gs.Me, proposal: int | None = None) -> None:
        self.me = me
        self.faulty_max = len(me.peers) // 4
        if proposal is None:
            proposal = me.data.get("proposal", me.nodes().index(me.name) % 2)
        if proposal not in (0, 1):
            raise ValueError(f"the proposal must be 0 or 1, got {proposal!r}")
        self.preference = proposal
        self.decision: int | None = None

    def kings(self) -> tuple[str, ...]:
        return self.me.nodes()[: self.faulty_max + 1]

    async def on_start(self) -> None:
        for king in self.kings():
            await self.run_phase(king)
        self.decision = self.preference
        self.me.explain("decides {}: one of the kings was correct", self.decision)
        self.me.deliver(self.decision)

    async def run_phase(self, king: str) -> None:
        count = len(self.me.nodes())
        self.me.explain("sends its preference, {}", self.preference)
        ones = len(await self.exchange(Preference(self.preference), Preference(1)))
        majority = int(2 * ones > count)
        # Then more than half of all nodes are correct and hold this bit, so a correct king sees the same majority.
        is_overwhelming = max(ones, count - ones) > count / 2 + self.faulty_max

        decree = Decree(majority) if self.me.name == king else None
        self.me.explain("is the king, and decrees the majority's {}" if decree else "sees a majority for {}", majority)
        kings_bit = int(king in await self.exchange(decree, Decree(1)))
        self.preference = majority if is_overwhelming else kings_bit
        self.me.explain("keeps the overwhelming majority" if is_overwhelming else "follows the king {}", king)

    async def exchange(self, own: Preference | Decree | None, wanted: Preference | Decree) -> set[str]:
        """Send ``own`` to all, and return the nodes that have sent ``wanted``. Silence and nonsense count as 0."""
        if own is not None:
            for peer in self.me.peers:
                self.me.send(peer, own)
        senders = {self.me.name} if own == wanted else set()
        for sender, message in await self.me.round():
            if is_comparable(message) and message == wanted:  # comparing a NumPy array would raise an error
                senders.add(sender)
        return senders

    @classmethod
    def example(cls) -> gs.Specification:
        """Five nodes. The first king is Byzantine, and sends any bit to any node in every round."""
        return gs.problems.specify(cls, 5, byzantine={"n1": Traitor}, check="consensus", sometimes=second_has_decided)

    @classmethod
    def example_unanimous(cls) -> gs.Specification:
        """Five nodes that propose 1, and must decide that although the first king is silent."""
        return gs.problems.specify(gs.role(cls, proposal=1), 5, byzantine={"n1": "silent"})


class Traitor:
    """A Byzantine node that sends a random bit to each peer in each round in which they listen to it."""

    def __init__(self, me: gs.Me) -> None:
        self.me = me

    async def on_start(self) -> None:
        for king in self.me.nodes()[: len(self.me.peers) // 4 + 1]:
            self.confuse(Preference)
            await self.me.round()
            if king == self.me.name:
                self.confuse(Decree)
            await self.me.round()

    def confuse(self, kind: type[Preference | Decree]) -> None:
        for peer in self.me.peers:
            self.me.send(peer, kind(self.me.random.randrange(2)))


def second_has_decided(nodes: Mapping[str, PhaseKing]) -> bool:
    return nodes["n2"].decision is not None
