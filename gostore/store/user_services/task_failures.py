"""Reports the exceptions of tasks and callbacks that a service has started with asyncio's own functions.

asyncio only logs them, and for a task only once that is garbage, which never happens if the service keeps it.
"""

from __future__ import annotations

import asyncio
import traceback
from collections.abc import Collection
from functools import partial
from typing import Any, Final

from gostore.common.usercode.module_origin import is_library
from gostore.common.usercode.runtime.output_capture import current_output
from gostore.store.user_services.life_cycle import LifeCycle

POLL_S: Final = 0.1

AWAIT_S_MAX: Final = 30.0
"""How long a failed task may remain unawaited while the task that created it is still running."""


def watch_failures(loop: Any, lives: Collection[LifeCycle]) -> None:
    """Install a task factory, and handlers of exceptions and of ``sys.exit``, on the event loop of these services."""
    outer_factory = loop.get_task_factory()
    outer_handler = loop.get_exception_handler()

    def create_task(_: object, coroutine: Any, **options: Any) -> Any:
        loop.set_task_factory(outer_factory)
        try:
            task = loop.create_task(coroutine, **options)
        finally:
            loop.set_task_factory(create_task)
        frame = getattr(coroutine, "cr_frame", None)
        for life in lives:
            if life.output is current_output.get() and frame and not _is_gostore(frame):
                task.add_done_callback(partial(_on_done, life, frame.f_code.co_name, asyncio.current_task(loop)))
                life.adopt(task, asyncio.current_task(loop))
        return task

    def handle(_: object, context: dict[str, Any]) -> None:
        error: Any = context.get("exception")
        for frame, _line in traceback.walk_tb(getattr(error, "__traceback__", None)):
            for life in lives:
                if frame.f_globals.get("__name__") == type(life.app).__module__:
                    life.report(frame.f_code.co_name, error)
                    return
        (outer_handler or type(loop).default_exception_handler)(loop, context)

    def on_exit(error: SystemExit) -> bool:
        frames = (frame for frame, _line in traceback.walk_tb(error.__traceback__))
        frame = next((frame for frame in frames if not is_library(frame.f_globals.get("__name__"))), None)
        module = frame and frame.f_globals.get("__name__")
        if module == "__main__" or not lives:  # A handler of a signal ends the surrounding program.
            return False
        life = next((life for life in lives if type(life.app).__module__ == module), next(iter(lives)))
        loop.call_soon(life.report, frame.f_code.co_name if frame else "callback", error)  # It may have stopped.
        return True

    loop.on_exit = on_exit
    loop.set_task_factory(create_task)
    loop.set_exception_handler(handle)


def _is_gostore(frame: Any) -> bool:
    return str(frame.f_globals.get("__name__")).startswith("gostore.")


def _on_done(life: LifeCycle, name: str, creator: asyncio.Task[Any] | None, task: Any) -> None:
    loop = task.get_loop()
    deadline_s = loop.time() + AWAIT_S_MAX

    def check() -> None:
        if not task._log_traceback:  # Somebody has retrieved the exception.
            return
        if creator is None or creator.done() or loop.time() >= deadline_s:
            life.report(name, task.exception())
        else:
            loop.call_later(POLL_S, check)

    life.output.flush()
    if task._log_traceback:
        loop.call_later(POLL_S, check)
