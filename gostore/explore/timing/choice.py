"""Chooses the model of time for a search, and records what the choice leaves out.

Nothing tells which durations a class compares its clock with. So each number in its source or in a request counts as
one, and gets executions of its own in which a few ticks make up that duration.
"""

from __future__ import annotations

import math
from collections.abc import Iterable
from typing import Final

from gostore.check.specification import Specification
from gostore.explore.model.approximations import Cause
from gostore.explore.model.global_state import Timing
from gostore.explore.model.transitions import NodeTransitions
from gostore.explore.timing.duration_scan import calendar_fields, durations_in
from gostore.explore.timing.ticks import Ticks
from gostore.explore.timing.zones import Zones

TICKS_PER_DURATION: Final = 2
"""The ticks into which a default resolution divides a duration. The states grow by about their fourth power."""

PERIODS: Final = 2.5
"""The number of durations that the ticks of an execution cover by default: one lease, the next, and a delay."""

ANY_DURATION_S: Final = 2.0
"""The duration for a class without numbers, so that it too meets clocks that have drifted apart."""

LONG_S: Final = 30 * 86_400.0
"""A further default resolution, after which everything has expired, however the class computes its durations."""

DURATIONS_MAX: Final = 8
"""The number of durations that get a resolution. Each takes a search of its own size."""

NO_PAUSES: Final = "The result assumes no pauses: timers expire on time, and callbacks take no time."

TIME_NOT_MODELLED: Final = (
    "a node's clock is read, but time passes only when one of its timers expires (pass clock_drift= to model time, "
    "with 0 for perfect clocks)"
)

DEFAULT_TICKS: Final = "time advanced in ticks that the search chose; pass clock_resolution_s= and clock_ticks="

TOO_MANY_DURATIONS: Final = (
    f"the class has more than {DURATIONS_MAX} numbers that may be durations, and the smallest were not tried; "
    "pass clock_resolution_s="
)


CALENDAR_NOT_MODELLED: Final = (
    "the class uses the date or the time of day ({}), but every execution begins at midnight on 1 January 2026; "
    "compare differences of me.now() instead"
)


def timing_for(spec: Specification, nodes: NodeTransitions, arguments: Iterable[object]) -> Timing | None:
    """Return the model of time for ``spec``, or None if time is not measured. ``arguments`` are the requests'."""
    if spec.clock_drift is None:
        if nodes.reads_clock:
            nodes.approximations.add(Cause.CLOCK, TIME_NOT_MODELLED)
        return None
    if not nodes.reads_clock:
        return Zones(spec.clock_drift)
    if spec.clock_resolution_s is None or spec.clock_ticks is None:
        nodes.approximations.add(Cause.CLOCK, DEFAULT_TICKS)
    sources = {nodes.source_of(node).source for node in range(len(nodes.names))}
    if fields := calendar_fields(sources):
        nodes.approximations.add(Cause.CLOCK, CALENDAR_NOT_MODELLED.format(fields[0]))
    durations_s = durations_in(sources, arguments) or [ANY_DURATION_S]
    count = math.ceil(PERIODS * TICKS_PER_DURATION)
    if (resolution_s := spec.clock_resolution_s) is not None:
        count = max(count, math.ceil(PERIODS * max(durations_s) / resolution_s))
        return Ticks(spec.clock_drift, [resolution_s], spec.clock_ticks or count)
    if len(durations_s) > DURATIONS_MAX:
        nodes.approximations.add(Cause.CLOCK, TOO_MANY_DURATIONS)
    resolutions_s = [seconds / TICKS_PER_DURATION for seconds in durations_s[-DURATIONS_MAX:]]
    return Ticks(spec.clock_drift, resolutions_s, spec.clock_ticks or count, LONG_S)
