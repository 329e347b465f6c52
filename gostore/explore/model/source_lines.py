"""Finds the source lines at which a callback sends, saves, replies and delivers."""

from __future__ import annotations

import sys
import traceback
from collections.abc import Callable
from types import CodeType, FrameType
from typing import Any, Final, NamedTuple

from gostore.protocol.layers import LayerMe
from gostore.protocol.node import Core, Me, Request
from gostore.protocol.tasks import Tasks


class TracedEffect(NamedTuple):
    """One effect of a callback, and the source line that caused it.

    ``kind`` is ``send``, ``save``, ``reply`` or ``deliver``. ``line`` is 0 if the call did not come from the user's
    source. For a save, it is the line that calls ``me.save``, which shows what is persisted. For the other kinds it is
    the line in the callback itself, which shows the reason: ``self.lead()`` is more informative than the loop inside it
    that sends to all peers. A handler that gets all of the callback's arguments takes the callback's place.
    """

    kind: str
    line: int


_ACTS: Final[dict[CodeType, str]] = {
    Me.send.__code__: "send",
    LayerMe.send.__code__: "send",
    Core.issue_write.__code__: "save",
    Request._answer.__code__: "reply",
    Me.deliver.__code__: "deliver",
}
"""Maps the code of each method that causes an effect to the kind of that effect."""


def trace_effects(callback: Callable[[], object], filename: str) -> list[TracedEffect]:
    """Run ``callback`` under a tracer and return its effects in order. ``filename`` identifies the user's source."""
    effects: list[TracedEffect] = []
    returned_at = 0  # the line at which a function of the user has last returned

    def look(frame: FrameType, event: str, _: Any) -> Any:
        """Trace the user's frames for the line at which they return, and record each call that has an effect."""
        nonlocal returned_at
        if frame.f_code.co_filename == filename:
            if event == "return":
                returned_at = frame.f_lineno
            return look  # This also traces the further events of the frame, including its return.
        if event == "call" and frame.f_code in _ACTS:
            kind = _ACTS[frame.f_code]
            if callers := _callers_in(filename, frame):
                line = (callers[0] if kind == "save" else _handler_among(callers)).f_lineno
            else:  # No code of the user is running, but GoStore may be sending what that code has returned.
                line = returned_at if _sends_result(frame) else 0
            effects.append(TracedEffect(kind, line))
        return None

    previous_tracer = sys.gettrace()
    sys.settrace(look)
    try:
        callback()
    finally:
        sys.settrace(previous_tracer)
    return effects


def _sends_result(frame: FrameType) -> bool:
    """Return whether ``frame`` sends what ``on_call`` or an ``async`` callback has just returned."""
    return any(caller.f_code is Tasks.send_result.__code__ for caller, _ in traceback.walk_stack(frame))


def _callers_in(filename: str, frame: FrameType) -> list[FrameType]:
    """Return the calling frames that belong to ``filename``, innermost first."""
    return [caller for caller, _ in traceback.walk_stack(frame) if caller.f_code.co_filename == filename]


def _handler_among(callers: list[FrameType]) -> FrameType:
    """Return the outermost frame that does more than dispatch, as ``self.on_vote(sender, message)`` does.

    ``callers`` lists the frames, innermost first. A frame only dispatches if it passes on exactly its own arguments.
    """
    *inner, handler = callers
    arguments = _argument_ids(handler)
    while inner and arguments and _argument_ids(inner[-1]) == arguments:
        handler = inner.pop()
    return handler


def _argument_ids(frame: FrameType) -> set[int]:
    """Return the identities of a method's arguments after ``self``."""
    code = frame.f_code
    return {id(frame.f_locals.get(name)) for name in code.co_varnames[1 : code.co_argcount]}
