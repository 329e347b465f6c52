"""Compares the order of a history file's lines with their timestamps, and sorts the lines by time on request.

A checker only uses which operations returned before which others were invoked. Lines and timestamps both state this,
and they can disagree in two ways:

* A *contradiction*: one operation precedes another by the lines, and follows it by the timestamps. No recording can
  give that, but joining the logs of several clients does.
* An *ambiguity*: two operations overlap by one order, and not by the other. Joined logs give that too, but so does a
  recorder whose threads read the clock shortly before they write their lines.
"""

from __future__ import annotations

import functools
import math
from collections.abc import Callable, Hashable, Sequence
from typing import Any, Final, NamedTuple, cast

from gostore.check.history import History
from gostore.common.errors import BadRequest
from gostore.common.user_arguments import read_signature
from gostore.common.verdict import Verdict

BY_LINES: Final = "lines"
BY_TIME: Final = "time"

REMEDY: Final = (
    'if the logs of several clients with one clock were joined, pass --order time (order="time"); '
    "if the lines are in the true order, pass --order lines"
)


def in_both_orders[**P, V: Verdict](checker: Callable[P, V]) -> Callable[P, V]:
    """Decorate a checker whose first argument may be a history from a file with an ambiguity.

    It then checks the order of the times too, and raises :class:`BadRequest` unless the outcomes are equal.
    """
    first = next(iter(read_signature(checker).parameters))

    @functools.wraps(checker)
    def check(*args: P.args, **options: P.kwargs) -> V:
        result = checker(*args, **options)
        history = args[0] if args else options.pop(first)
        if isinstance(history, History) and history.by_time is not None:
            by_time, ambiguity = history.by_time
            if cast(Any, checker)(by_time, *args[1:], **options).outcome != result.outcome:
                raise BadRequest(f"the outcome depends on the order of events. {ambiguity}; {REMEDY}")
        return result

    return check


class Moment(NamedTuple):
    """An invocation or a completion. Those of one ``thread`` alternate. ``stamp`` is its time in any unit."""

    line: int
    thread: Hashable
    type: str
    stamp: float | None


def find_ambiguity(moments: Sequence[Moment], name: str) -> str:
    """Describe the first ambiguity in the file ``name``, or return "". Raises ``BadRequest`` for a contradiction."""
    never = (-math.inf, 0)
    # The greatest (stamp, line) so far: of invocations, of completions, and of completed operations' invocations.
    latest_invocation = latest_completion = latest_completed = never
    running: dict[Hashable, tuple[tuple[float, int], tuple[float, int]]] = {}
    ambiguity = ""
    for line, thread, kind, stamp in moments:
        invocation, predecessor = running.pop(thread, (never, never))
        if stamp is None or kind == "info":  # an unknown outcome does not end its operation
            continue
        if kind == "invoke":
            running[thread] = ((stamp, line), latest_completed)
            latest_invocation = max(latest_invocation, (stamp, line))
            other = latest_completion
        else:
            if stamp < predecessor[0]:
                raise BadRequest(f"{_describe(name, line, predecessor[1])}; {REMEDY}", file=name, line=line)
            latest_completed = max(latest_completed, invocation)
            latest_completion = max(latest_completion, (stamp, line))
            other = latest_invocation
        if stamp < other[0] and not ambiguity:
            ambiguity = _describe(name, line, other[1])
    return ambiguity


def _describe(name: str, line: int, other: int) -> str:
    return f"{name}:{line}: this line follows line {other}, but its time or index is earlier"


def time_order(moments: Sequence[Moment], name: str) -> list[int]:
    """Return the indexes of the moments in the order of time. Raises :class:`BadRequest` if that is not defined.

    Among equal times, invocations come first where possible, so that the operations count as concurrent.
    """
    keys: list[tuple[float, int]] = []
    latest: dict[Hashable, tuple[float, int]] = {}
    for line, thread, kind, stamp in moments:
        previous_stamp, previous_rank = latest.get(thread, (-math.inf, 0))
        if stamp is None or stamp < previous_stamp:
            raise BadRequest(
                f"{name}:{line}: the lines cannot be sorted by time, because this one has no time, or an earlier one "
                "than its client's previous line; correct it, or pass --order lines",
                file=name,
                line=line,
            )
        rank = previous_rank + 1 if stamp == previous_stamp else int(kind != "invoke")
        latest[thread] = (stamp, rank)
        keys.append((stamp, rank))
    return sorted(range(len(keys)), key=keys.__getitem__)
