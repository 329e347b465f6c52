"""The rules of :class:`LamportLock`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

from gostore.algorithms.lamport_lock import LamportLock

RULES: Final = (
    "A node that wants to enter sends a request with its Lamport timestamp to all others, and puts it into its own "
    "queue.",
    "A node that receives a request puts it into its queue, and sends a timestamped acknowledgement.",
    "A node that leaves removes its request from its queue, and sends a release to all others.",
    "A node that receives a release removes the sender's request from its queue.",
    "A node enters when its request is the earliest in its queue, and it has a later message from every other node. "
    "On FIFO channels, no earlier request can then be in flight.",
)


class TrustsItsQueue(LamportLock):
    """The first node in its own queue enters without hearing from the others.

    An earlier request may still be in flight, so two nodes enter at once.
    """

    broken_rule = 5

    def has_heard_from_all(self) -> bool:
        return True


MISTAKES: Final = (TrustsItsQueue,)
