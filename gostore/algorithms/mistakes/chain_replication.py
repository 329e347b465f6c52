"""The rules of :class:`ChainReplication`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

import gostore as gs
from gostore.algorithms.chain_replication import ChainReplication
from gostore.algorithms.state_machines import Command

RULES: Final = (
    "The nodes form a chain. Every update goes to the head, which gives it the next number.",
    "Each node stores the updates in order, and passes them to its successor.",
    "An update is committed when it reaches the tail. The tail replies, and sends an acknowledgement back up the "
    "chain.",
    "Only the tail serves queries, because only it has exactly the committed updates.",
    "A crashed node is removed from the chain. A new tail commits all updates that it has.",
    "A node that gets a new successor sends it the updates that it lacks.",
)


class RepliesAtHead(ChainReplication):
    """A node commits and answers an update as soon as it has stored it.

    The client has its reply before the update has reached the tail, which then answers a query with the old value.
    """

    broken_rule = 3
    handles_batches = False

    def store(self, command: Command) -> None:
        super().store(command)
        self.commit_up_to(len(self.log))

    def report(self, command: Command) -> None:
        self.send_result(command.origin, self.result_of(command))


class ReadsAtHead(ChainReplication):
    """The head serves queries.

    The head executes an update only when the acknowledgement returns, so it can miss one that is already answered.
    """

    broken_rule = 4
    handles_batches = False

    def server_of(self, command: Command) -> str:
        return self.chain[0]


class NeverResends(ChainReplication):
    """A node does not send its new successor the missing updates.

    An update that was lost with a node in the middle leaves a gap, and no later update ever reaches the tail.
    """

    broken_rule = 6
    handles_batches = False

    def resend(self, successor: str, received: int) -> None:
        pass

    @classmethod
    def example(cls) -> gs.Specification:
        """Return a write at the head that must complete, whichever node crashes."""
        return cls.example_progress().replace(ask={"n1": [("write", 1)]})


MISTAKES: Final = (RepliesAtHead, ReadsAtHead, NeverResends)
