"""Synchronous rounds (``channels="synchronous"``): the rules that all engines share.

The model is that of Lynch, "Distributed Algorithms" (1996), chapter 2. A message stays with its sender until the round
ends. Then each node takes one *turn*: it receives the round's messages in the order of their senders, and its
:data:`ROUND_TIMER` expires, which runs ``on_round`` and ends ``await me.round()``. What a node sends during its turn
belongs to the next round, so the order of the turns has no effect.

The end of a round is a timer so that drivers, recordings and the debugger need no special case for it. An engine never
lets that timer expire by itself. Its duration only says whether the node needs another round.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable
from typing import Final, NamedTuple

SYNCHRONOUS: Final = "synchronous"

ROUND_TIMER: Final = "me.round()"

NEEDED_S: Final = 0.0
"""The duration of the timer of a node that needs another round even if no node sends a message."""

OPTIONAL_S: Final = 1e9
"""The duration of the timer of a node that only takes part in the next round if there is one."""

ROUND_S: Final = 0.01
"""The least duration of a round, which leaves time to send requests and inject faults between two rounds."""


class HeldTimer(NamedTuple):
    """A timer handle that never fires by itself: the end of a round or a recorded step fires it."""

    when_s: float

    def when(self) -> float:
        return self.when_s

    def cancel(self) -> None:
        """Do nothing, because nothing was scheduled."""


def needs_round(timers_left: Iterable[tuple[Hashable, float]]) -> bool:
    """Return whether a node with these pending timers and their remaining seconds has asked for another round."""
    return (ROUND_TIMER, NEEDED_S) in timers_left
