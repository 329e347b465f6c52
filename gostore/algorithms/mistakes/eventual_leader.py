"""The rules of :class:`EventualLeader`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

from gostore.algorithms.eventual_leader import EventualLeader

RULES: Final = (
    "All nodes rank the nodes in the same order, and at first trust the first one.",
    "Each node runs an eventually perfect failure detector.",
    "A node trusts the first node that it does not suspect. It never suspects itself.",
    "A node chooses again whenever its suspicions change, also when one is withdrawn.",
    "A node announces each change of its leader. The nodes may disagree until their detectors are accurate.",
)


class KeepsItsLeader(EventualLeader):
    """A node changes its leader only when it suspects that one.

    After a false suspicion, it never returns to the first node, so two nodes trust different leaders for ever.
    """

    broken_rule = 4

    def choose(self, suspected: frozenset[str]) -> str:
        return super().choose(suspected) if self.leader in suspected else self.leader


MISTAKES: Final = (KeepsItsLeader,)
