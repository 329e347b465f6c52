"""The network models of the model checker."""

from __future__ import annotations

from enum import StrEnum
from typing import Final

from gostore.protocol import LOSSY_FIFO
from gostore.protocol.rounds import SYNCHRONOUS

DOUBLES: Final = 1
"""The number of duplicates that a search of the ``once`` network allows. The ``growing`` one allows any number."""


class Network(StrEnum):
    """What may happen to a message in flight. The values are stored in replay tokens.

    The first two model ``channels="lossy"``. The others lose a message only if it reaches a node that is down, or if
    its sender crashes.
    """

    GROWING = "growing"
    """A sent message stays in the network, and may arrive at any time, any number of times, or never."""
    ONCE = "once"
    """Each message arrives at most once. A duplicate uses up one of the budget's ``doubles``."""
    RELIABLE = "reliable"
    """Each message arrives exactly once, in any order."""
    FIFO = "fifo"
    """Each direction between two nodes is a queue, and only its first message can arrive."""

    @classmethod
    def of(cls, channels: str) -> Network:
        """Return the model for a value of ``channels=`` that tracks each copy of a message."""
        # Rounds restrict when the queues deliver; see :mod:`gostore.explore.model.lock_step`.
        # The losses of lossy FIFO channels are further steps of the rules.
        models = {"lossy": cls.ONCE, SYNCHRONOUS: cls.FIFO, LOSSY_FIFO: cls.FIFO}
        return models.get(channels) or cls(channels)

    @property
    def is_lossy(self) -> bool:
        """Whether messages may be lost and duplicated although no node crashes."""
        return self in (Network.GROWING, Network.ONCE)

    @property
    def counted(self) -> Network:
        """The model of the same channels that tracks each copy of a message."""
        return Network.ONCE if self is Network.GROWING else self
