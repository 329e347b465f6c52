"""Observes a running ``on_start`` to tell whether it is the main loop of its service, for which calls must not wait.

The observer looks at the suspended coroutines of ``on_start`` and of the tasks that it awaits. If these cannot return
any more, the case is certain. Otherwise it notes each place at which a task waits, and judges a loop by what happened
before the task waited at the same place again. No rule can be exact: ``while not self.is_ready`` and
``while self.is_running`` behave alike until one of them ends.
"""

from __future__ import annotations

import asyncio
import enum
import gc
import operator
from collections.abc import Iterator
from dataclasses import dataclass, replace
from types import CodeType, CoroutineType
from typing import Any, Final

from gostore.client.watch import Watch
from gostore.services.user.control_flow import can_return

BOUNDED_ROUNDS_MAX: Final = 1000
"""A ``for`` loop with more rounds left than this counts as endless."""

_Place = tuple[tuple[CodeType, int], ...]


class Progress(enum.IntEnum):
    """What ``on_start`` appears to be doing. A greater value is more likely a main loop."""

    STARTING = 0
    """It has not looped, or its loop is a bounded ``for`` or retries after an error."""
    POLLING = 1
    """It loops and only reads from the store, or waits for a watch."""
    WORKING = 2
    """It loops in another way."""
    ENDLESS = 3
    """It cannot return."""


@dataclass(slots=True)
class Activity:
    """Counts the requests of a service. ``failures`` are those that raised, whether reads or other requests."""

    reads: int = 0
    others: int = 0
    failures: int = 0


@dataclass(slots=True)
class _Visit:
    """One wait of a task: its future, the iterators of its bounded loops, and the service's activity until then."""

    future: object
    iterators: list[object]
    activity: Activity


class StartObserver:
    """Judges one ``on_start``, which runs in ``task``. Call :meth:`observe` regularly."""

    def __init__(self, task: asyncio.Task[Any], coroutine: Any, activity: Activity) -> None:
        self._task = task
        self._coroutine = coroutine
        self._activity = activity
        self._visits: dict[_Place, dict[asyncio.Task[Any], _Visit]] = {}
        self._progress: dict[asyncio.Task[Any], Progress] = {}

    def observe(self, *, is_in_store: bool) -> Progress:
        """Look at ``on_start`` again. A wait for the store is no pause of a loop: it may be loading many pages."""
        if _is_endless(self._task, _chain(self._coroutine)):
            return Progress.ENDLESS
        tasks = _with_awaited_tasks(self._task)
        if not is_in_store:
            for task in tasks:
                self._visit(task)
        return max(self._progress.get(task, Progress.STARTING) for task in tasks)

    def _visit(self, task: Any) -> None:
        chain = _chain(task.get_coro())
        place = tuple((one.cr_code, one.cr_frame.f_lasti) for one in chain)
        held = gc.get_referents(*chain)
        visit = _Visit(task._fut_waiter, list(filter(_is_bounded_iterator, held)), replace(self._activity))
        visits = self._visits.setdefault(place, {})
        earlier = visits.get(task)
        if earlier is not None and earlier.future is visit.future:
            return
        visits[task] = visit
        if any(isinstance(value, Exception) for value in held):
            self._progress[task] = Progress.STARTING
        elif earlier is None:  # An earlier loop may have ended.
            self._progress[task] = Progress.POLLING if _awaits_watch(chain) else Progress.STARTING
        elif not any(one is other for one in earlier.iterators for other in visit.iterators):
            # A round of a bounded loop is not judged, because only a loop around it could be endless.
            self._progress[task] = Progress.POLLING if _awaits_watch(chain) else _judge_round(earlier, visit)


def _judge_round(earlier: _Visit, later: _Visit) -> Progress:
    if later.activity.failures > earlier.activity.failures:
        return Progress.STARTING
    if later.activity.reads > earlier.activity.reads and later.activity.others == earlier.activity.others:
        return Progress.POLLING
    return Progress.WORKING


def _is_bounded_iterator(value: object) -> bool:
    is_builtin_iterator = type(value).__module__ == "builtins" and hasattr(value, "__length_hint__")
    return is_builtin_iterator and operator.length_hint(value) <= BOUNDED_ROUNDS_MAX


def _chain(coroutine: Any) -> list[Any]:
    """Return a suspended coroutine and those that it awaits, the outermost first."""
    chain = []
    while isinstance(coroutine, CoroutineType) and coroutine.cr_frame is not None:
        chain.append(coroutine)
        coroutine = coroutine.cr_await
    return chain


def _package_of(coroutine: Any) -> str:
    return str(coroutine.cr_frame.f_globals.get("__name__")).partition(".")[0]


def _awaits_watch(chain: list[Any]) -> bool:
    return any(one.cr_code is Watch.__anext__.__code__ for one in chain)


def _is_endless(task: Any, chain: list[Any]) -> bool:
    """Return whether a task waits in a coroutine that cannot return, and whose errors no caller survives."""
    is_watching = _awaits_watch(chain)
    for coroutine in chain:
        if not can_return(coroutine, after_error=False, is_in_endless_stream=is_watching):
            return True
        if can_return(coroutine, after_error=True, is_in_endless_stream=is_watching):
            return False
    gathered = getattr(task._fut_waiter, "_children", ())
    return any(isinstance(one, asyncio.Task) and _is_endless(one, _chain(one.get_coro())) for one in gathered)


def _with_awaited_tasks(root: asyncio.Task[Any]) -> list[asyncio.Task[Any]]:
    tasks = [root]
    for task in tasks:
        for awaited in _awaited(task):
            if isinstance(awaited, asyncio.Task) and not awaited.done() and awaited not in tasks:
                tasks.append(awaited)  # The list is the queue of a breadth-first search.
    return tasks


def _awaited(task: Any) -> Iterator[object]:
    """Yield what a task may be waiting for: directly, or through ``gather``, ``wait``, ``wait_for`` or a task group."""
    yield task._fut_waiter
    yield from getattr(task._fut_waiter, "_children", ())
    for coroutine in _chain(task.get_coro()):
        if _package_of(coroutine) != "asyncio":
            continue
        for value in coroutine.cr_frame.f_locals.values():
            if isinstance(value, asyncio.TaskGroup):
                yield from vars(value)["_tasks"]
            elif isinstance(value, set):
                yield from value
            else:
                yield value
