"""A counter as a conflict-free replicated data type."""

from __future__ import annotations

from typing import Any, Final

import gostore as gs
from gostore.algorithms.replicated_data_type import OperationBasedCRDT, Update

AMOUNT_MAX: Final = 10**18


@gs.solves("replicated data type", meaning="counter", is_causal=True, cost="Updates ~ (n - 1) * count('add')")
@gs.shows("gostore.algorithms.demos.replicated_counter")
class ReplicatedCounter(OperationBasedCRDT):
    """A counter that every replica increments and decrements without waiting for another.

    The requests are ``add(amount)``, with a whole number of either sign, and ``read``. Additions commute, so it is
    enough that each replica applies each of them exactly once.

    Assumptions: a connected graph; lossy channels and partitions; any nodes crash, and restart with their disks.

    Guarantee: strong eventual consistency. A replica's value is the sum of the additions that it has applied, and all
    running replicas eventually apply the same ones. A read may be stale, so the counter cannot enforce a bound.

    Cost: an update is sent once to each neighbour. Anti-entropy takes at most 4m messages per period until it rests.

    Left out: truncating the log of updates, and the state-based variant (the PN-counter), which needs no log.

    Source: Shapiro, Preguiça, Baquero and Zawirski, "A comprehensive study of convergent and commutative replicated
    data types", INRIA report 7506, 2011, section 3.1.

    Args:
        period_s: The time between two rounds of anti-entropy.
    """

    def __init__(self, me: gs.Me, period_s: float = 0.5) -> None:
        super().__init__(me, period_s)
        self.total = 0

    @property
    def value(self) -> int:
        return self.total

    def prepare(self, kind: str, *args: Any) -> Any:
        match kind, *args:
            case "add", int(amount) if abs(amount) <= AMOUNT_MAX:  # sums of floats would depend on their order
                return amount
        raise ValueError("expected read, or add(amount) with a whole number of at most 18 digits")

    def apply(self, update: Update) -> None:
        self.total += update.effect
        self.me.explain("adds the {} of {}, which makes {}", update.effect, update.origin, self.total)

    @classmethod
    def example(cls) -> gs.Specification:
        """Two replicas on lossy channels, each with an addition, and one restart."""
        ask = {"n1": [("add", 5)], "n2": [("add", -2)]}
        return gs.problems.specify(cls, 2, ask=ask, crashes=1, timers=0)
