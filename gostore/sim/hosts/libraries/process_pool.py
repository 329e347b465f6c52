"""``ProcessPoolExecutor`` on a simulated host. Its workers are simulated threads, so a crash of the host ends them."""

from __future__ import annotations

import os
import weakref
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from types import ModuleType
from typing import Any

from gostore.sim.hosts.process import HostProcess, Replacement
from gostore.sim.machines.determinism_guard import forbid


class _Workers(weakref.WeakKeyDictionary[Any, ThreadPoolExecutor]):
    """A process's thread pool for each process pool that it uses, also for one that a shared module has created."""

    def of(self, pool: Any) -> ThreadPoolExecutor:
        if pool not in self:
            self[pool] = ThreadPoolExecutor(pool._max_workers, initializer=pool._initializer, initargs=pool._initargs)
        return self[pool]


def _create(
    process: HostProcess, pool: Any, max_workers: int | None = None, mp_context: object = None,
    initializer: Callable[..., object] | None = None, initargs: tuple[Any, ...] = (), *,
    max_tasks_per_child: int | None = None,
) -> None:  # fmt: skip
    del mp_context, max_tasks_per_child  # They say how real processes start, and there are none.
    pool._max_workers = os.cpu_count() if max_workers is None else max_workers
    pool._initializer = initializer
    pool._initargs = initargs
    process.part(_Workers).of(pool)  # This rejects invalid arguments.


def _submit(process: HostProcess, pool: Any, /, *args: Any, **options: Any) -> Future[Any]:
    return process.part(_Workers).of(pool).submit(*args, **options)


def _shut_down(process: HostProcess, pool: Any, *args: Any, **options: Any) -> None:
    process.part(_Workers).of(pool).shutdown(*args, **options)


def _refuse_ending(process: HostProcess, pool: Any) -> None:
    forbid(
        "a simulated pool cannot end a job that runs; use shutdown(cancel_futures=True), or let the job check a flag"
    )


def _refuse_interpreters(process: HostProcess, /, *args: Any, **options: Any) -> None:
    forbid("another interpreter would use the real clock and disk; use ThreadPoolExecutor or ProcessPoolExecutor")


def interpreter_replacements(module: ModuleType) -> Iterator[Replacement]:
    yield Replacement(module.InterpreterPoolExecutor, "__init__", _refuse_interpreters)


def replacements(module: ModuleType) -> Iterator[Replacement]:
    yield Replacement(module.ProcessPoolExecutor, "__init__", _create)
    yield Replacement(module.ProcessPoolExecutor, "submit", _submit)
    yield Replacement(module.ProcessPoolExecutor, "shutdown", _shut_down)
    yield Replacement(module.ProcessPoolExecutor, "terminate_workers", _refuse_ending)
    yield Replacement(module.ProcessPoolExecutor, "kill_workers", _refuse_ending)
