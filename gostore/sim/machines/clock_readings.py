"""Lets time pass between the clock readings of a fault search's test, as it does on a real machine.

Virtual time stands still between two awaits, so a correct program would get equal time stamps. A repeated reading
therefore sets the test's own clocks forward. No event of the run moves, and no node's clock.
"""

from __future__ import annotations

import math
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from gostore.sim.machines.scheduler import Scheduler

READING_S: Final = 2e-6
"""The least time between two counted readings. It exceeds the resolution of ``datetime``, also after rounding."""


class ClockReadings:
    """The readings of the test, which runs on ``test_machine`` or between the callbacks. Only a search has a test."""

    def __init__(self) -> None:
        self.test_machine = ""
        self._ahead_s = 0.0
        self._counted_at_s = -math.inf

    def _is_test(self, scheduler: Scheduler) -> bool:
        return bool(self.test_machine) and (scheduler.current is None or scheduler.current.name == self.test_machine)

    def count(self, scheduler: Scheduler) -> None:
        """Make the reading that follows later than the last one that was counted."""
        if self._is_test(scheduler):
            if scheduler.now - self._counted_at_s < READING_S:
                self._ahead_s += READING_S
            self._counted_at_s = scheduler.now

    def ahead_s(self, scheduler: Scheduler) -> float:
        """Return how far the readings have set the running code's clocks forward."""
        return self._ahead_s if self._is_test(scheduler) else 0.0
