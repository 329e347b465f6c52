"""The rules of :class:`DolevStrong`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

from gostore.algorithms.dolev_strong import Chain, DolevStrong

RULES: Final = (
    "The sender signs its value, and sends it to all nodes in the first round.",
    "In round r, a node extracts a new value only if r different nodes have signed it, among them the sender.",
    "A node that extracts a value adds its signature, and relays the value in the next round. It does so for at most "
    "two values.",
    "The nodes run f + 1 rounds. A value that is extracted in the last round has the signature of a correct node, "
    "which has relayed it to all.",
    "A node decides the only value that it has extracted. With none or two, it decides that the sender is faulty.",
)


class IgnoresChainLength(DolevStrong):
    """The sender's signature is enough in any round.

    A Byzantine node reveals a second value in the last round, when its receiver can no longer relay it.
    """

    broken_rule = 2

    def is_convincing(self, signers: set[str], round_number: int) -> bool:
        return self.sender in signers


class NeverRelays(DolevStrong):
    """A node extracts a value without relaying it.

    A Byzantine sender can give the correct nodes different values, and they never find out.
    """

    broken_rule = 3

    def relay(self, chain: Chain) -> None:
        if self.me.name == self.sender:
            super().relay(chain)


class OneRoundShort(DolevStrong):
    """The nodes run f rounds instead of f + 1.

    The f Byzantine nodes sign a second value among themselves, and reveal it to only one node in the last round.
    """

    broken_rule = 4

    def rounds(self) -> int:
        # A disagreement needs two correct nodes, so only n - 2 Byzantine ones count.
        return min(self.faulty_max, len(self.me.nodes()) - 2)


MISTAKES: Final = (IgnoresChainLength, NeverRelays, OneRoundShort)
