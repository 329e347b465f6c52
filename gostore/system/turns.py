"""Processes that take turns run fastest on one processor.

The system wakes a process on a processor that is idle. That one has to leave its sleep first, and its caches are cold.
For short questions and answers on a pipe, this is a third of all the time.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator, Sequence
from typing import Final

from gostore.system import libc

_present_processor: Final = libc.function("sched_getcpu")


@contextlib.contextmanager
def on_one_processor(others: Sequence[int]) -> Iterator[None]:
    """Keep this thread on its present processor, and move these processes there. It has no effect where that cannot be.

    Start no thread or process within it, which would stay there, too. Keep it short, and enter it again: in between the
    system can move this thread away from a processor that has become busy.
    """
    allowed = _bind(others)
    try:
        yield
    finally:
        if allowed:
            with contextlib.suppress(OSError):  # a container may have been given other processors meanwhile
                os.sched_setaffinity(0, allowed)


def _bind(others: Sequence[int]) -> set[int]:
    """The processors that this thread was allowed; none if it was not bound."""
    if not others or _present_processor is None:
        return set()
    try:
        allowed, here = os.sched_getaffinity(0), {_present_processor()}
        for process in (*others, 0):
            os.sched_setaffinity(process, here)
    except (OSError, ValueError):  # a process of another user, or one that has ended
        return set()
    return allowed
