"""Runs a simulated world until a condition holds."""

from __future__ import annotations

from collections.abc import Callable

from gostore.sim.machines.errors import LimitError
from gostore.sim.machines.world import CALLBACKS_MAX, VIRTUAL_S_MAX, World


def run_until(
    world: World, condition: Callable[[], bool], *, timeout_s: float = VIRTUAL_S_MAX, what: str = "the condition"
) -> None:
    """Run until ``condition()``, which is evaluated after every callback, is true. Raises ``LimitError`` otherwise."""
    world._check_idle()
    has_held = False

    def check() -> bool:
        nonlocal has_held
        has_held = condition()
        return has_held

    world.scheduler.drive(until=world.now + timeout_s, count_max=CALLBACKS_MAX, predicate=check)
    if not has_held:
        message = f"waited for {what} in vain, with timeout_s = {timeout_s:g}{world.trouble()}"
        raise LimitError(message, seed=world.seed, time_s=world.now)
