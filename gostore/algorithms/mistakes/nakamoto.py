"""The rules of :class:`Nakamoto`, and its classic mistakes."""

from __future__ import annotations

from typing import Any, Final

import gostore as gs
from gostore.algorithms.nakamoto import Nakamoto

RULES: Final = (
    "A new command is sent to all nodes, which keep it until it is in a block.",
    "Each node mines: after a random time that depends on its share of the power, it may append a block of commands "
    "to its chain.",
    "A node sends its new block to all. A receiver fetches any ancestors that it lacks.",
    "A node always mines on the longest chain that it knows, and switches as soon as another one is longer.",
    "A command is executed only when its block has enough confirmations, because a short branch may still lose.",
    "If an executed block does leave the longest chain, the node undoes its commands, which then wait for another "
    "block.",
)


class TrustsOneBlock(Nakamoto):
    """A command is executed as soon as it is in a block.

    Two miners find a block at about the same time, and the nodes execute different branches.
    """

    broken_rule = 5

    def __init__(self, me: gs.Me, **parameters: Any) -> None:
        super().__init__(me, **parameters)
        self.confirmations = 1


MISTAKES: Final = (TrustsOneBlock,)
