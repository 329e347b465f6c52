"""The rules of :class:`MultiPaxos`, and its classic mistakes."""

from __future__ import annotations

from typing import Any, Final

import gostore as gs
from gostore.algorithms.multi_paxos import MultiPaxos, Proposal
from gostore.algorithms.state_machines import Command

RULES: Final = (
    "A node that hears no leader starts phase 1 with a higher ballot, once for all slots that it does not know to be "
    "chosen.",
    "An acceptor promises to reject lower ballots, and reports every proposal that it has accepted for these slots.",
    "With q1 promises, the node leads. In each slot, it proposes again the reported command with the highest ballot, "
    "and fills gaps with no-ops.",
    "For each new command, the leader runs only phase 2, in the next free slot.",
    "An acceptor saves its promise and its votes on disk before it replies.",
    "A command is chosen when q2 acceptors have accepted it. Since q1 + q2 > n, every later leader hears of it.",
    "The leader announces how many slots are chosen. A follower takes its own vote for the chosen command only if it "
    "was cast in that leader's ballot.",
    "Every node executes the chosen commands in the order of their slots, and skips duplicates.",
)


class IgnoresPromises(MultiPaxos):
    """A new leader ignores the commands in the promises.

    It replaces a command that is already chosen by a no-op, so an acknowledged write is lost.
    """

    broken_rule = 3
    handles_batches = False

    def recovered_command(self, slot: int) -> Command | None:
        self.me.explain("disregards what was accepted for slot {}", slot)
        return None


class ForgetsVotes(MultiPaxos):
    """An acceptor does not save its votes.

    After a restart, its promise hides a chosen command from the next leader, so an acknowledged write is lost.
    """

    broken_rule = 5
    handles_batches = False

    def accept(self, proposal: Proposal) -> None:
        if proposal.slot >= len(self.log):
            self.accepted[proposal.slot] = proposal

    @classmethod
    def example(cls) -> gs.Specification:
        """Return a failover during which the common acceptor n3 may restart."""
        ask: dict[str, list[Any]] = {"ann": [("n1", "write", 1), ("n2", "read")]}
        return super().example().replace(ask=ask, crashes=1, timers={"n1": 1, "n2": 1})


class DisjointQuorums(MultiPaxos):
    """Phase 2 waits for one acceptor too few, so that q1 + q2 = n.

    A new leader can complete phase 1 without any acceptor of a chosen command, and then misses that command.
    """

    broken_rule = 6

    def is_phase2_quorum(self, acceptors: set[str]) -> bool:
        return len(acceptors) >= self.q2 - 1


MISTAKES: Final = (IgnoresPromises, ForgetsVotes, DisjointQuorums)
