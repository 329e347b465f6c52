"""The rules of :class:`ReconfigurableRaft`, and its classic mistakes."""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

import gostore as gs
from gostore.algorithms.raft_membership import REMOVE, ReconfigurableRaft

RULES: Final = (
    "The rules of Raft apply. The set of members, the configuration, is changed by an entry of the log.",
    "A server uses the latest configuration in its log, even before that is committed.",
    "Only the members of that configuration count in elections and commits.",
    "A change adds or removes one server, so that the majorities before and after it intersect.",
    "A leader begins a change only when the previous one is committed, and when it has committed an entry of its own "
    "term.",
    "A new server first catches up without a vote. A leader that has committed its own removal steps down.",
)


class FormerMembersCount(ReconfigurableRaft):
    """A server that has been removed still counts in quorums.

    Two quorums need no longer intersect, so two leaders can commit different entries.
    """

    broken_rule = 3

    def is_quorum(self, servers: Collection[str]) -> bool:
        return self.is_majority(len(servers))

    @classmethod
    def example(cls) -> gs.Specification:
        """Return a leader that removes n4 and then gets a write, while n2 competes for the lead."""
        ask = {"n1": [(REMOVE, "n4"), ("write", 1)], "n2": [("write", 2)]}
        return super().example().replace(ask=ask)


class ChangesBeforeFirstCommit(ReconfigurableRaft):
    """A new leader changes the members before it has committed an entry of its term.

    This was the rule of Ongaro's thesis until 2015. Two leaders begin different changes, whose majorities do not
    intersect, and a committed entry is overwritten.
    """

    broken_rule = 5

    def may_reconfigure(self) -> bool:
        return max(self.configurations) <= self.commit_index


MISTAKES: Final = (FormerMembersCount, ChangesBeforeFirstCommit)
