"""Frees the stack of a dead process's thread without running its ``finally`` blocks.

A greenlet's stack can be freed only by an exception that travels through it. A trace function keeps the program from
handling that exception: it raises again before any line runs. CPython removes a trace function that raises, so the
function's finalizer installs the next one. :mod:`gostore.sim.machines.finalizer_suppression` has the counterpart for
coroutines.
"""

from __future__ import annotations

import functools
import inspect
import sys
from types import FrameType
from typing import Any, Final

from greenlet import getcurrent, greenlet

_RESUMABLE: Final = inspect.CO_GENERATOR | inspect.CO_COROUTINE | inspect.CO_ASYNC_GENERATOR


class ProcessEnded(GeneratorExit):
    """Unwinds a thread of a process that has ended."""


class _LineBlocker(functools.partial[None]):
    """The trace function of one frame. It is a partial function, so that the traceback does not keep it alive."""

    def __del__(self) -> None:
        for frame in self.args[0]:
            sys.settrace(_on_call)
            _block(frame)


def _on_event(raised_in: list[FrameType], frame: FrameType, event: str, _: Any) -> None:
    if event == "line":
        raised_in.append(frame)
        raise ProcessEnded


def _block(frame: FrameType) -> None:
    # The simulator's own handlers must run, for example to return an error code to SQLite.
    if frame.f_globals.get("__package__") != __package__:
        frame.f_trace = _LineBlocker(_on_event, [])


def _on_call(frame: FrameType, event: str, _: Any) -> None:
    # A generator that only this stack refers to, such as that of a context manager, is closed as the stack is freed.
    if frame.f_code.co_flags & _RESUMABLE and frame.f_lineno != frame.f_code.co_firstlineno:
        _block(frame)


def unwind(thread: greenlet) -> None:
    """End a suspended greenlet, which must call the function that it receives, and its parents below the caller."""
    nested: greenlet | None = thread
    while nested is not None and nested is not getcurrent():
        frame = nested.gr_frame
        while frame is not None:
            _block(frame)
            frame = frame.f_back
        nested = nested.parent
    tracer = sys.gettrace()
    try:
        thread.switch(_begin)
    finally:
        sys.settrace(tracer)


def _begin() -> None:
    # This runs on the greenlet itself, because `settrace` instruments only the frames of the running stack.
    sys.settrace(_on_call)
    raise ProcessEnded
