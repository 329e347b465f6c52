"""Describes what keeps a node from being quiescent, for ``cluster.wait_settled()``."""

from __future__ import annotations

from collections.abc import Iterator

from gostore.protocol.driver import Driver
from gostore.protocol.rounds import ROUND_TIMER, needs_round
from gostore.protocol.values import short


def activities_of(name: str, driver: Driver, *, timers: bool) -> Iterator[str]:
    """Yield a clause for the save and the round that a node waits for and, if ``timers``, for each of its timers."""
    pending = driver.timers_left()
    if driver.saves:
        yield f"{name} is saving"
    if needs_round(pending):
        yield f"{name} has asked for another round"
    if not timers:
        return
    for timer, _ in pending:
        if timer != ROUND_TIMER:
            yield f"{name} has the timer {short(repr(timer))}"
