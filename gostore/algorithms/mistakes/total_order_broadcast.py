"""The rules of :class:`TotalOrderBroadcast`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

from gostore.algorithms.total_order_broadcast import Batch, TotalOrderBroadcast

RULES: Final = (
    "A reliable broadcast first spreads each value, in any order.",
    "Each node collects the values that it has received but not yet delivered.",
    "A node proposes these values as one batch for the next slot. A consensus instance decides on one batch for each "
    "slot.",
    "A node delivers exactly the decided batch, in a fixed order, even if it has proposed another one.",
    "A node delivers the slots in order, and proposes its remaining values for the next slot.",
)


class DeliversOwnProposal(TotalOrderBroadcast):
    """A node delivers all values that it has, instead of only the decided batch.

    The nodes have received different values by then, so they deliver them in different orders.
    """

    broken_rule = 4

    def deliver_batch(self, batch: Batch) -> None:
        values = self.unordered | batch.values
        fresh = {key: value for key, value in values.items() if key not in self.delivered}
        super().deliver_batch(Batch(batch.slot, fresh))


MISTAKES: Final = (DeliversOwnProposal,)
