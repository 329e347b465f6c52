"""The rules of :class:`Bully`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

from gostore.algorithms.bully import Bully

RULES: Final = (
    "A node that starts, or suspects its leader, sends Election to all higher nodes.",
    "A node that receives an Election answers it, and the lower node stands back.",
    "A node that gets no answer within a timeout takes over. The timeout must exceed a round trip, so that silence "
    "means a crash.",
    "The new leader announces itself to all nodes, and the lower ones follow it.",
    "A node that has stood back starts a new election if no announcement arrives in time.",
)


class TimeoutTooShort(Bully):
    """The timeout covers one delay instead of a round trip.

    A node takes over while the answer of a higher node is in flight, so two nodes lead at once.
    """

    broken_rule = 3

    def answer_timeout_s(self) -> float:
        return self.timeout_s / 5


MISTAKES: Final = (TimeoutTooShort,)
