"""The rules of :class:`ReadIndexRaft`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

import gostore as gs
from gostore.algorithms.raft_read_index import ReadIndexRaft, WaitingRead

RULES: Final = (
    "The rules of Raft apply to writes. A read goes to the leader, but does not enter the log.",
    "A new leader serves no read before it has committed all entries that it has inherited, because any of them may "
    "be committed.",
    "After a read has arrived, the leader begins a round in which it asks all servers whether they are still in its "
    "term.",
    "A read relies only on a round that began after its arrival. All reads that arrive during one round share the "
    "next.",
    "When a majority has confirmed the round, the leader answers the read from its state, in which all committed "
    "entries are executed.",
    "A leader that learns of a later term drops its waiting reads, which go to the next leader.",
)


class ReadsBeforeFirstCommit(ReadIndexRaft):
    """A new leader serves reads before it has committed an entry of its term.

    It has the last write of its predecessor, but does not know that this is committed, and returns the old value.
    """

    broken_rule = 2

    def has_current_state(self) -> bool:
        return not self.backlog


class ReusesEarlierRound(ReadIndexRaft):
    """A read relies on a round that began before its arrival.

    Another leader may have been elected since then, and committed a write that the read misses.
    """

    broken_rule = 4

    def is_confirmed(self, read: WaitingRead) -> bool:
        return max(1, read.round - 1) <= self.confirmed_round

    @classmethod
    def example(cls) -> gs.Specification:
        """Return a read at a leader, a write at its successor, and another read at the first."""
        ask = {"ann": [("n1", "read"), ("n2", "write", 1), ("n1", "read")]}
        return gs.problems.specify(
            cls, 3, ask=ask, timers={"n1": 1, "n2": 2}, partition=[["n1"], ["n2"]], progress=None
        )


MISTAKES: Final = (ReadsBeforeFirstCommit, ReusesEarlierRound)
