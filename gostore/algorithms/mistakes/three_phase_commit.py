"""The rules of :class:`ThreePhaseCommit`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

from gostore.algorithms.three_phase_commit import ThreePhaseCommit

RULES: Final = (
    "The coordinator asks every participant for its vote. It aborts after a no, or if a participant crashes without a "
    "vote.",
    "After a unanimous yes, the coordinator first sends Precommit, which makes a participant committable.",
    "The coordinator commits only when every running participant has acknowledged the Precommit.",
    "If the failure detector reports the coordinator's crash, the first running node replaces it.",
    "The new coordinator moves all running nodes to its own state. It then commits if that state is committable, and "
    "otherwise aborts.",
    "A node ignores a Precommit from a coordinator that has been replaced.",
)


class SkipsPrecommit(ThreePhaseCommit):
    """The coordinator commits right after the vote.

    If it then crashes, its replacement is still uncertain and aborts, so the nodes decide differently.
    """

    broken_rule = 2

    def when_unanimous(self) -> None:
        self.me.explain("has all votes, and commits without a Precommit")
        self.announce("commit")


MISTAKES: Final = (SkipsPrecommit,)
