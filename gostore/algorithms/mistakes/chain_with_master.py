"""The rules of :class:`ChainWithMaster`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

from gostore.algorithms.chain_replication import Chain
from gostore.algorithms.chain_with_master import ChainWithMaster
from gostore.algorithms.state_machines import Command

RULES: Final = (
    "A master, which Multi-Paxos replicates, decides the chain. Each new chain has the next epoch.",
    "Commands pass from the head to the tail, and commit there. A node accepts them only from its own epoch.",
    "Queries also pass through the whole chain, because a tail cannot know that it has been removed.",
    "A node reports its suspicions to the master, which removes the suspects but always keeps a node that has every "
    "committed command.",
    "In a new epoch, each node fetches the commands that it lacks from its predecessor.",
    "A removed node that still runs discards its uncommitted commands, and returns as the new tail.",
)


class TailReadsAlone(ChainWithMaster):
    """The tail answers a read alone, although it may have been removed.

    After a false suspicion, the new chain commits a write, and the old tail still returns the previous value.
    """

    broken_rule = 3
    handles_batches = False

    def is_query(self, command: Command) -> bool:
        return Chain.is_query(self, command)


MISTAKES: Final = (TailReadsAlone,)
