"""Describe exceptions raised by user code, and locate them in the user's own cell or file."""

from __future__ import annotations

import linecache
import re
import sys
import traceback
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import PurePath
from types import FrameType
from typing import Any, Final

from gostore.common.errors import GoStoreError, encodable
from gostore.common.exception_groups import main_error
from gostore.common.member_guesses import is_slip, recipe_for
from gostore.common.policy_slots import PolicySource
from gostore.common.usage_hints import member_hint
from gostore.common.usercode.module_origin import is_own

ERROR_CHARACTERS: Final = 500
"""The maximum length of an error message in an event, in characters. User code can raise messages of any size."""


_collected: Final[list[list[str]]] = []
"""The stack of failure lists of the active :func:`collecting` blocks, innermost last."""


@contextmanager
def collecting() -> Iterator[list[str]]:
    """Collect the failures passed to :func:`note_failure` inside this block, from all clusters of this process.

    A nested block keeps its failures to itself, because a checker such as a lab's grader reports them on its own.
    """
    failures: list[str] = []
    _collected.append(failures)
    try:
        yield failures
    finally:
        del _collected[next(index for index, each in enumerate(_collected) if each is failures)]


def note_failure(text: str) -> bool:
    """Record that user code has crashed a node, or that a node runs without the class that the user supplied for it.

    ``text`` names the node and the cause. It goes to the innermost :func:`collecting` block. Return whether there is
    one.
    """
    if _collected:
        _collected[-1].append(text)
    return bool(_collected)


def leave_to_debugger(error: BaseException) -> None:
    """Store ``error`` as the interactive session's last exception, so that ``%debug`` and ``pdb.pm()`` can open it."""
    if hasattr(sys, "ps1"):
        sys.last_type = type(error)
        sys.last_value = error
        sys.last_traceback = error.__traceback__
        sys.last_exc = error


def assertion_types() -> tuple[type[BaseException], ...]:
    """Return the exceptions by which a test fails. That of ``pytest.fail`` is no subclass of ``Exception``."""
    pytest = sys.modules.get("pytest")
    return (AssertionError,) if pytest is None else (AssertionError, pytest.fail.Exception)


def raised_at(error: Exception, filename: str, line: int) -> Exception:
    """Return ``error`` with a traceback that points to a line of user code that is not running."""
    try:
        exec(compile("\n" * (line - 1) + "raise error", filename, "exec"), {"error": error})
    except Exception as raised:
        return raised
    return error


def _frames_of(error: BaseException) -> list[tuple[FrameType, int]]:
    """Return the frames and lines of a traceback. That of a group goes on in the task that has failed."""
    inner = main_error(error).__traceback__ if isinstance(error, BaseExceptionGroup) else None
    return [*traceback.walk_tb(error.__traceback__), *traceback.walk_tb(inner)]


def line_of(error: BaseException, source: PolicySource) -> tuple[int, str]:
    """Return the number and text of the innermost line of ``source`` in the traceback, or ``(0, "")``."""
    lines = source.source.split("\n")
    number = 0
    if isinstance(error, SyntaxError) and error.filename == source.filename:
        number = error.lineno or 0
    else:
        for frame, line in _frames_of(error):
            if frame.f_code.co_filename == source.filename:
                number = line or number
    return (number, lines[number - 1].rstrip()) if 0 < number <= len(lines) else (0, "")


def _line_in_module(error: BaseException, source: PolicySource) -> str:
    """Return the place and the text of the innermost line of the user's modules, unless ``source`` has one further in.

    A callback that a base or layer of the library defines has no line of the user's at all, so its own line counts.
    """
    in_library = ""
    for frame, number in reversed(_frames_of(error)):
        file = frame.f_code.co_filename
        if file == source.filename:
            return ""
        line = linecache.getline(file, number).strip()  # Generated code, such as that of a dataclass, has none.
        quoted = f"{PurePath(file).name}, line {number}: {line}"
        if line and is_own(frame.f_globals.get("__name__", "")):
            return quoted
        if not in_library and "__step__" in frame.f_builtins:  # only the copy of a node counts steps
            in_library = quoted
    return in_library


UNREAD: Final = "# Not read: {}, {}\n"
"""A template for a comment in generated source: an undefined name, and the syntax error in the cell that defines it."""


def describe_user_error(error: BaseException, source: str = "") -> str:
    """Return a description of ``error`` without its location, adding a hint for common mistakes."""
    error = main_error(error)
    if isinstance(error, SystemExit):
        code = "" if error.code is None else encodable(str(error.code))
        return f"it called exit({code}); a node must not end its own process"
    if isinstance(error, GoStoreError):
        return encodable(error.message)
    if isinstance(error, MemoryError):
        return "MemoryError: it takes more memory than a node may have"
    text = encodable(str(error.msg if isinstance(error, SyntaxError) else error))
    if isinstance(error, NameError) and (unread := re.search(UNREAD.format(error.name, "(.*)"), source)):
        text += f", because of {unread[1]}"
    if isinstance(error, AttributeError):
        text += _me_hint(error)
    return f"{type(error).__name__}: {text}" if text else type(error).__name__


def _me_hint(error: AttributeError) -> str:
    """Return the remedy for a missing attribute of a node's object, its ``me`` or a request, as in ``self.send``."""
    if error.name is None or error.obj is None:
        return ""
    if isinstance(error.obj, str) and error.name in ("send", "call"):
        return f"; a peer is only a name, so write self.me.{error.name}(peer, message)"
    if (me := _me_of(error.obj)) is not None:
        if error.name in dir(me):
            return f"; did you mean self.me.{error.name}?"
        if near := [known for known in dir(error.obj) if is_slip(error.name, known)]:
            return f"; did you mean {near[0]}?"
        return "; assign it first, in __init__ or in a protocol's on_start. An override must call that of super()"
    recipes = getattr(type(error.obj), "_recipes_for_reports", None)
    if recipes is None:
        return ""
    return f"; {recipe_for(error.name, recipes) or member_hint(error.name, dir(error.obj))}"


def _me_of(owner: object) -> object:
    return getattr(owner, "__dict__", {}).get("me")


def describe_failure(error: BaseException, source: PolicySource) -> str:
    """Return a message, with the offending line, for an exception raised while loading or calling a user's class."""
    number, text = line_of(error, source)
    inner = line_below("", _line_in_module(error, source))
    if not number or not source.first_line:
        return f"{source.name}: {describe_user_error(error, source.source)}{inner}"
    text += inner
    location = source.place(number)
    if not location:
        return f"{source.name}, in code that it uses: {describe_user_error(error, source.source)}\n    | {text}"
    description = describe_user_error(error, source.source)
    _, users_line = source.place_of(number)
    return f"{source.name}, {location}: {description}\n    {users_line} | {text}"


def failure_facts(source: PolicySource, callback: str, error: BaseException) -> dict[str, Any]:
    """Return the event fields that describe an exception in a callback.

    ``line`` is the line number in the user's cell or file, or 0 if the exception came from elsewhere.
    """
    number, text = line_of(error, source)
    _, line = source.place_of(number)
    inner = _line_in_module(error, source)
    text = text + line_below("", inner) if number else inner
    message = describe_user_error(error, source.source)[:ERROR_CHARACTERS]
    return {"callback": callback, "error": message, "line": line, "text": text.strip()}


def line_below(place: str, text: str) -> str:
    """Format the source line that raised an error, for display below the error message.

    ``place`` says where the line is, and is empty if it is outside the user's class.
    """
    if place:
        return f"\n    {place}: {text}"
    return f"\n    {text}" if text else ""
