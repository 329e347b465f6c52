"""The rules of :class:`Chord`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

import gostore as gs
from gostore.algorithms.chord import Chord, Notify

RULES: Final = (
    "Hashing places the nodes and the keys on a ring. A key belongs to its successor, the first node at or after it.",
    "Each node knows its predecessor, a list of successors, and fingers. Finger i is the first node at least 2^i "
    "ahead.",
    "If a key lies after a node, and not after that node's successor, the successor owns it.",
    "Otherwise, a lookup continues at the closest finger before the key, which usually halves the distance.",
    "A new node asks a contact for the successor of its own identifier.",
    "Periodically, a node asks its successor for that node's predecessor, and adopts it if it lies in between. It "
    "then notifies its successor (stabilization).",
    "A notified node takes the sender as its predecessor if that is closer than the present one.",
    "A node replaces a silent successor by the next in its list, and renews one finger in each period.",
)


class GivesAwayItsOwnKey(Chord):
    """The interval of the successor's keys is closed at its start.

    A lookup of a node's own identifier returns that node's successor.
    """

    broken_rule = 3

    def owns(self, successor: str, identifier: int) -> bool:
        return identifier == self.identifier or super().owns(successor, identifier)


class IgnoresNotify(Chord):
    """A node ignores the notification of a new predecessor.

    No other node ever learns of a node that has joined, so the ring never includes it.
    """

    broken_rule = 7

    def on_message(self, sender: str, message: Notify) -> None:
        self.me.explain("ignores the notification of {}", sender)

    @classmethod
    def example(cls) -> gs.Specification:
        """Two nodes, of which one joins the other's ring."""
        return cls.example_join()


MISTAKES: Final = (GivesAwayItsOwnKey, IgnoresNotify)
