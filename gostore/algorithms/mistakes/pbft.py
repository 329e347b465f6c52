"""The rules of :class:`PBFT`, and its classic mistakes."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import gostore as gs
from gostore.algorithms.pbft import PBFT, logs_agree
from gostore.algorithms.pbft_messages import PrePrepare, ViewChange

RULES: Final = (
    "A quorum has 2f + 1 of the 3f + 1 replicas, so any two quorums share a correct replica.",
    "The primary of the view gives a command the next sequence number, and sends it to all backups (pre-prepare).",
    "A backup accepts only one command for each view and number, and tells all replicas (prepare).",
    "A replica is prepared when a quorum, counting the primary, has accepted the same assignment. It then tells all "
    "replicas (commit).",
    "A replica executes a command only when it has the commits of a quorum, and has executed all lower numbers.",
    "The client believes a result that f + 1 replicas have sent.",
    "A backup that waits too long for a command asks for the next view, and sends proofs of what it has prepared.",
    "With such messages from a quorum, the new primary repeats each prepared command under its old number, and fills "
    "gaps with no-ops.",
    "A checkpoint that a quorum has signed is stable, and the messages up to it are discarded.",
)


class SmallQuorums(PBFT):
    """Quorums have f + 1 replicas.

    Two quorums may share only the Byzantine primary, which lets correct replicas execute different commands under one
    number.
    """

    broken_rule = 1

    def quorum_size(self) -> int:
        return self.f + 1


class SkipsCommitPhase(PBFT):
    """A replica executes a command as soon as it is prepared.

    It may be the only prepared replica. A view change then misses the command, and gives its number to another one.
    """

    broken_rule = 5
    handles_batches = False

    def is_committed(self, assignment: PrePrepare) -> bool:
        slot = self.slot_of(assignment)
        return self.me.name in slot.commits and slot.assignment == assignment


class ForgetsPrepared(PBFT):
    """A new view replaces the prepared commands by no-ops.

    A replica that has executed such a command in the old view disagrees with the others about its number.
    """

    broken_rule = 8
    handles_batches = False

    def choose(self, number: int, changes: Sequence[ViewChange]) -> PrePrepare | None:
        self.me.explain("disregards what was prepared for number {}", number)
        return PrePrepare(self.view, number, None)

    @classmethod
    def example(cls) -> gs.Specification:
        """Return a write among three correct replicas, whose timeouts may cause a view change. n4 is cut off."""
        ask = {"n1": [("write", 1)]}
        timers = {"n2": 2, "n3": 2}
        return gs.problems.specify(cls, 4, ask=ask, always=logs_agree, timers=timers, partition=[["n4"]], progress=None)


MISTAKES: Final = (SmallQuorums, SkipsCommitPhase, ForgetsPrepared)
