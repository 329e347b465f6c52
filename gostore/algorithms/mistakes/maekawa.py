"""The rules of :class:`Maekawa`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

import gostore as gs
from gostore.algorithms.maekawa import Claim, Maekawa

RULES: Final = (
    "Each node has a quorum of about √n voters, and any two quorums intersect.",
    "A node sends its timestamped request to its quorum, and enters when it has all their votes.",
    "A voter has one vote. While that is given away, it queues further requests in the order of their timestamps.",
    "A voter sends Failed to every waiting request that has an earlier one ahead of it, also if that one arrives "
    "later.",
    "If a request is earlier than the one that has its vote, the voter sends Inquire to get the vote back.",
    "A node that has received Failed cannot win yet, and relinquishes the votes about which it is asked.",
    "A node that leaves releases its votes, and each voter votes for the earliest request in its queue.",
)


class OvertakesSilently(Maekawa):
    """A voter does not tell a request that an earlier one has overtaken it, as in the original paper.

    The overtaken node still expects to win, and keeps its other votes, so the nodes can deadlock.
    """

    broken_rule = 4

    def displace(self, claim: Claim) -> None:
        self.me.explain("does not tell {} that an earlier request has overtaken it", claim.node)

    @classmethod
    def example(cls) -> gs.Specification:
        """Four nodes, three of which compete for the vote of n4."""
        visit = ["enter", "leave"]
        return gs.problems.specify(cls, 4, ask={"n1": visit, "n3": visit, "n4": visit})


class NeverInquires(Maekawa):
    """A voter never asks for its vote back.

    Each node holds a vote that the next one needs, which is a deadlock.
    """

    broken_rule = 5

    def inquire(self, vote: Claim) -> None:
        self.me.explain("leaves its vote with {}, although an earlier request has arrived", vote.node)


MISTAKES: Final = (OvertakesSilently, NeverInquires)
