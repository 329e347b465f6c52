"""The rule for timers: by its node's clock, a timer never fires early.

If a node reads ``start = me.now()`` and sets a timer of ``seconds``, then both ``me.now() >= start + seconds`` and
``me.now() - start >= seconds`` are true when it fires. An event loop does not promise that: it rounds times, and it
measures them with another clock. Setting the clock back with ``faults.skew`` is the one exception, as on any machine.

In a simulation and on real processes, the reading is just after the deadline. A timed search covers both that and a
reading exactly at the deadline (:mod:`gostore.explore.timing.continuous_time`).
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from gostore.protocol.driver import Timer


class PunctualTimer:
    """A timer of an event loop that is set again for as long as it is early.

    ``start(seconds, function)`` sets a timer of the loop. ``left_s()`` returns how long the loop must still wait until
    the node's clock is past the deadline, or 0 if it is.
    """

    def __init__(
        self,
        start: Callable[[float, Callable[[], None]], Timer],
        seconds: float,
        left_s: Callable[[], float],
        expire: Callable[[], None],
    ) -> None:
        self._start = start
        self._left_s = left_s
        self._expire = expire
        self._timer = start(seconds, self._expire_if_due)

    def _expire_if_due(self) -> None:
        """Expire if the node's clock is past the deadline, and otherwise wait for the remaining time."""
        left_s = self._left_s()
        if left_s > 0:
            self._timer = self._start(left_s, self._expire_if_due)
        else:
            self._expire()

    def cancel(self) -> None:
        self._timer.cancel()

    def when(self) -> float:
        return self._timer.when()
