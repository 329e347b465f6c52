"""The rules of :class:`SnapshotRaft`, and its classic mistakes."""

from __future__ import annotations

from typing import Any, Final

import gostore as gs
from gostore.algorithms.raft_snapshots import SnapshotRaft

RULES: Final = (
    "The rules of Raft apply. At intervals, each server saves a snapshot of its state after the committed entries.",
    "A snapshot records the index and the term of its last entry, for the consistency check of the next one.",
    "A snapshot also holds the clients' sessions, so that a retried command is still recognized as a duplicate.",
    "A server discards the entries that its previous snapshot covers.",
    "If a follower needs an entry that the leader has discarded, the leader sends its snapshot in chunks.",
    "A follower that lacks the snapshot's last entry replaces its log and its state by the snapshot. Otherwise, it "
    "keeps its log.",
)


class ForgetsSessions(SnapshotRaft):
    """A snapshot lacks the clients' sessions.

    A server that continues from a snapshot executes a retried command a second time.
    """

    broken_rule = 3

    def restore_results(self, results: list[list[Any]], sessions: list[list[Any]]) -> None:
        pass

    @classmethod
    def example(cls) -> gs.Specification:
        """Return a write at a follower, whose leader may restart from its snapshot."""
        protocol = gs.role(cls, snapshot_interval=1)
        return gs.problems.specify(protocol, 2, ask={"n2": [("write", 1)]}, timers={"n1": 2}, crashes=1, progress=None)


MISTAKES: Final = (ForgetsSessions,)
