"""The rules of :class:`Streamlet`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

import gostore as gs
from gostore.algorithms.blockchain import Block, common_prefix
from gostore.algorithms.streamlet import Streamlet

RULES: Final = (
    "Time is divided into epochs, and all nodes know the leader of each.",
    "The leader proposes a block that extends a longest notarized chain that it has seen.",
    "A node votes at most once in each epoch: for the leader's first proposal, if that extends a longest notarized "
    "chain that the node has seen.",
    "A block is notarized when it has the votes of at least two thirds of the nodes, so an epoch has at most one such "
    "block.",
    "A node relays each notarized block with its votes, so that all correct nodes learn of it.",
    "When a notarized chain has three adjacent blocks of consecutive epochs, the middle one and all its ancestors are "
    "final.",
)


class SmallQuorums(Streamlet):
    """Half of the nodes are a quorum.

    A Byzantine leader gets two different blocks notarized in one epoch.
    """

    broken_rule = 4

    def quorum_size(self) -> int:
        return len(self.me.nodes()) // 2


class FinalizesAtOnce(Streamlet):
    """A block is final as soon as it is notarized.

    A later leader that has not seen the notarization gets a competing block notarized, so the nodes execute different
    chains.
    """

    broken_rule = 6
    handles_batches = False

    def notarize(self, block: Block) -> None:
        for added in self.add(block):
            self.me.explain("takes block {} for final at once", added.id)
            self.finalize(added)
        self.vote()

    @classmethod
    def example(cls) -> gs.Specification:
        """Return a write among four correct nodes, whose messages may miss their epochs."""
        timers = {"n1": 2, "n2": 2, "n3": 2}
        return gs.problems.specify(
            cls, 4, ask={"n4": [("write", 1)]}, always=common_prefix, timers=timers, progress=None
        )


MISTAKES: Final = (SmallQuorums, FinalizesAtOnce)
