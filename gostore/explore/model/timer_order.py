"""The order in which the timers of one node can expire, when any amount of time may pass between two actions.

The model has no clock, so it keeps upper bounds on the deadlines of the pending timers, like the upper triangle of a
difference bound matrix. Row ``i`` belongs to the ``i``-th oldest timer. Its first entry bounds the time that this timer
has left. Each further entry belongs to a newer timer, and bounds how much later than that one the older timer expires.
A newer timer can overtake an older one only if this bound is positive.

The expiry of a timer says nothing about newer timers, because they may have been set just before it expired.
"""

from __future__ import annotations

from collections.abc import Iterator

from gostore.explore.model.durations import longest, shortest

TimerBounds = tuple[tuple[float, ...], ...]
"""One row of bounds in seconds for each pending timer, oldest first."""


def may_expire(bounds: TimerBounds) -> Iterator[int]:
    """Yield the indexes of the timers that can be the next to expire."""
    for index in range(len(bounds)):
        if all(bounds[older][index - older] > 0 for older in range(index)):
            yield index


def with_timer(bounds: TimerBounds, seconds: float) -> TimerBounds:
    """Return the upper bounds on the deadlines of a node's pending timers after a new timer is set."""
    return (*((*row, max(round(row[0] - shortest(seconds), 9), 0.0)) for row in bounds), (longest(seconds),))


def without_timer(bounds: TimerBounds, index: int) -> TimerBounds:
    """Return the upper bounds on the deadlines of a node's pending timers after the timer ``index`` is cancelled."""
    older_rows = (row[: index - older] + row[index - older + 1 :] for older, row in enumerate(bounds[:index]))
    return (*older_rows, *bounds[index + 1 :])


def after_expiry(bounds: TimerBounds, index: int) -> TimerBounds:
    """Return the upper bounds on the deadlines of a node's pending timers after the timer ``index`` expires.

    The expiry limits the time that each older timer has left.
    """
    older_rows = (tuple(min(bound, row[index - older]) for bound in row) for older, row in enumerate(bounds[:index]))
    return without_timer((*older_rows, *bounds[index:]), index)
