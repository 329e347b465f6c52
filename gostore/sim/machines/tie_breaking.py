"""Seeded random tie-breaking between messages that are due at the same virtual time.

Without it, such messages would arrive in sending order. With a constant latency, the same quorum of nodes would then
reply first in every round and with every seed.

Each message has a *moment*, which is its send time plus its latency, and a *slot*, which is the time at which it would
actually arrive. The slots of one moment differ slightly, because messages leave a network card one after the other. At
each slot, a randomly chosen message of that moment is delivered. A message that is alone in its moment arrives in its
own slot and uses no random number.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from gostore.sim.machines.scheduler import Scheduler


class TieBreaker:
    """Delivers messages that are due at the same time in a seeded random order, by calling ``arrive`` with each."""

    def __init__(self, scheduler: Scheduler, arrive: Callable[[Any], None]) -> None:
        self._scheduler = scheduler
        self._rng = scheduler.rng("ties")
        self._arrive = arrive
        self._moments: dict[float, list[Any]] = {}

    def add(self, slot: float, moment: float, message: Any) -> None:
        self._moments.setdefault(moment, []).append(message)
        self._scheduler.at(slot, self._next, moment)

    def _next(self, moment: float) -> None:
        messages = self._moments[moment]
        if len(messages) == 1:
            del self._moments[moment]
            self._arrive(messages[0])
        else:
            self._arrive(messages.pop(self._rng.randrange(len(messages))))

    def latest_moment(self) -> float | None:
        """Return the most recently added moment that still has a message, or None if no message is waiting."""
        return next(reversed(self._moments), None)

    def waiting(self) -> list[Any]:
        """Return the messages that have not been delivered yet, ordered by the time at which they are due."""
        return [message for moment in sorted(self._moments) for message in self._moments[moment]]
