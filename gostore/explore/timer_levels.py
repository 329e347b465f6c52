"""Raises a budget of timer expiries that the user has not chosen, so that no default proves anything.

Liveness and time often need more expiries than safety: a lease lapses only after many ticks. The search is therefore
repeated with larger budgets, called *levels*. It ends at a violation, at a level that reaches no new state, or when
the levels together have used up an allowance of states. The result is that of the last complete level, and names it.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from dataclasses import replace
from typing import Final

from gostore.check.specification import TIMERS_MAX
from gostore.explore.findings import Findings
from gostore.explore.search_config import Setup

ALLOWANCE_STATES: Final = 10_000
"""The states for all levels after the first. They take a second or two."""

TIMED_ALLOWANCE_STATES: Final = 1_500
"""The same with time, where a state takes ten to thirty times as long."""

GROWTH: Final = 1.5
"""The factor between the budgets of two levels: 2, 3, 5, 8, 12, ... A level includes all smaller budgets."""

LevelSearch = Callable[[Setup, int], Findings]
"""Searches a configuration, and gives up once it has visited about the given number of states."""


def with_more_timers(config: Setup, first: Findings, search: LevelSearch) -> tuple[Setup, Findings]:
    """Return the highest level that ``search`` completes, with its findings. ``first`` are those of ``config``.

    A level that finds a violation, or suspects one, is returned although it is not complete. No further level is
    searched if the user has chosen the budget, if no timer is used, or if ``first`` is not complete.
    """
    if not config.spec.has_default_timers or not first.uses_timers or not first.size:
        return config, first
    allowance = TIMED_ALLOWANCE_STATES if config.spec.is_timed else ALLOWANCE_STATES
    findings = first
    timers = config.spec.timer_budget
    while timers < TIMERS_MAX and findings.states < allowance:  # No level is smaller than its predecessor.
        timers = min(math.ceil(GROWTH * timers), TIMERS_MAX)
        higher = replace(config, spec=config.spec.with_default_timers(timers))
        found = search(higher, allowance)
        allowance -= found.states
        if not found.size:  # only a complete search has a size
            if _has_suspicion(found):
                return higher, replace(found, timers=timers)
            break
        if found.size == findings.size:  # the further timeouts have added no state
            return config, findings.with_remark(f"A budget of {timers} timeouts reaches no further state.")
        config = higher
        findings = replace(found, timers=timers)
    return _ended(config, findings)


def _has_suspicion(findings: Findings) -> bool:
    """Return whether a level that is not complete has found a violation, or something that may be one."""
    return findings.counterexample is not None or findings.violation is not None or not findings.stopped


def _ended(config: Setup, findings: Findings) -> tuple[Setup, Findings]:
    """Return the last complete level, with a remark that names its budget."""
    remark = f"Without timers=, the search went up to {config.spec.timer_budget} timeouts; pass more to go further."
    return config, findings.with_remark(remark)
