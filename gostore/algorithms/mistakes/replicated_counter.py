"""The rules of :class:`ReplicatedCounter`, and its classic mistakes."""

from __future__ import annotations

from collections.abc import Hashable
from typing import Final

from gostore.algorithms.replicated_counter import ReplicatedCounter
from gostore.algorithms.replicated_data_type import Update

RULES: Final = (
    "A replica applies an addition at once, without waiting for any other. It numbers its own additions consecutively.",
    "A replica saves each update on disk before it replies or sends it, so that it never uses a number twice.",
    "The origin sends each update to its neighbours.",
    "A replica applies each update exactly once. Its version vector tells it which ones are duplicates.",
    "Neighbours compare their version vectors periodically, and send each other what is missing (anti-entropy).",
    "The value is the sum of the applied additions. These commute, so replicas with the same updates have the same "
    "value.",
)


class ForgetsOnRestart(ReplicatedCounter):
    """Updates are not saved.

    A restarted replica loses acknowledged additions, and gives their numbers to new ones.
    """

    broken_rule = 2

    def store(self, update: Update, request_id: Hashable) -> None:
        pass


class AppliesDuplicates(ReplicatedCounter):
    """An update that arrives twice is applied twice.

    Addition is not idempotent, so the replica's value is no longer the sum of the additions.
    """

    broken_rule = 4

    def on_updates(self, updates: list[Update]) -> None:
        for update in updates:
            if update.number <= self.version.get(update.origin, 0):
                self.apply(update)
                self.announce()
        super().on_updates(updates)


MISTAKES: Final = (ForgetsOnRestart, AppliesDuplicates)
