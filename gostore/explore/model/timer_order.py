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
        # The timer must be able to overtake every older one, in whose row it has the column `index - older`.
        if all(bounds[older][index - older] > 0 for older in range(index)):
            yield index


def with_timer(bounds: TimerBounds, seconds: float) -> TimerBounds:
    """Return the upper bounds on the deadlines of a node's pending timers after a new timer is set."""
    # An older timer expires at most this much later than the new one: its own time left, minus the new duration.
    # Rounding to nanoseconds keeps floating-point errors from making equal bounds differ.
    older_rows = [(*row, max(round(row[0] - shortest(seconds), 9), 0.0)) for row in bounds]
    new_row = (longest(seconds),)
    return (*older_rows, new_row)


def without_timer(bounds: TimerBounds, index: int) -> TimerBounds:
    """Return the upper bounds on the deadlines of a node's pending timers after the timer ``index`` is cancelled."""
    older_rows = []
    for older, row in enumerate(bounds[:index]):
        column = index - older  # the entry that belongs to the cancelled timer
        older_rows.append(row[:column] + row[column + 1 :])
    return (*older_rows, *bounds[index + 1 :])


def after_expiry(bounds: TimerBounds, index: int) -> TimerBounds:
    """Return the upper bounds on the deadlines of a node's pending timers after the timer ``index`` expires.

    The expiry limits the time that each older timer has left.
    """
    older_rows = []
    for older, row in enumerate(bounds[:index]):
        left_max_s = row[index - older]  # how much later than the expired timer this one can expire
        older_rows.append(tuple(min(bound, left_max_s) for bound in row))
    return without_timer((*older_rows, *bounds[index:]), index)
