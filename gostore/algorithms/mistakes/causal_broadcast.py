"""The rules of :class:`CausalBroadcast`, and its classic mistakes."""

from __future__ import annotations

from typing import Any, Final

import gostore as gs
from gostore.algorithms.causal_broadcast import CausalBroadcast, Stamped

RULES: Final = (
    "Each node keeps a vector that counts, for each origin, the values that it has delivered.",
    "The origin stamps a value with its vector. Its own entry is the number of values that it has broadcast before.",
    "A reliable broadcast spreads each value with its stamp, in any order.",
    "A node holds a value back until its own vector is at least the stamp in every entry.",
    "After each delivery, a node increments the origin's entry, and examines the held values again.",
)


class OnlyFifo(CausalBroadcast):
    """Only the origin's own entry of the vector is compared.

    That gives only FIFO order: a node may deliver an answer before the value that it answers.
    """

    broken_rule = 4

    def is_ready(self, origin: str, message: Stamped) -> bool:
        return self.delivered[origin] >= message.past[origin]


class StampsOnlyDelivered(CausalBroadcast):
    """The stamp counts only those values of the origin that it has already delivered itself.

    Two values that the origin broadcasts in quick succession get the same stamp, and may be delivered in reverse order.
    """

    broken_rule = 2

    def broadcast(self, value: Any) -> None:
        self.count = self.delivered[self.me.name]
        super().broadcast(value)

    @classmethod
    def example(cls) -> gs.Specification:
        """Two nodes on channels that reorder, and two values of one origin."""
        return super().example().replace(nodes=2, ask={"n1": [("broadcast", "a"), ("broadcast", "b")]})


MISTAKES: Final = (StampsOnlyDelivered, OnlyFifo)
