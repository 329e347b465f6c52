"""The library's Raft with given logs and without replication, so that its election fits on a sheet."""

from __future__ import annotations

from typing import Final

import gostore as gs
from gostore.algorithms import raft
from gostore.algorithms.mistakes import raft as mistakes

LOGS: Final = ((1, 1, 1), (1, 2), (1, 1))
"""The terms of each server's entries."""


class Election(raft.Raft):
    """A server that starts in term 2 with its part of :data:`LOGS`, and sends nothing as a leader."""

    def __init__(self, me: gs.Me) -> None:
        super().__init__(me)
        self.term = max(self.term, 2)
        if not self.log:
            for term in LOGS[me.nodes().index(me.name)]:
                self.append(raft.Entry(term, None))

    def become_leader(self) -> None:
        self.role = raft.Role.LEADER


class ElectionWithSecondVotes(Election, mistakes.VotesTwice):
    """The same server, which as a follower disregards its earlier vote."""


CLASSES: Final[dict[type, type]] = {raft.Raft: Election, mistakes.VotesTwice: ElectionWithSecondVotes}
"""The class that stands for each of the library's."""
