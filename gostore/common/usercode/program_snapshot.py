"""Lets the analyses of the user's live program share their results while it cannot change.

A file can be edited, and a module's attribute assigned, between any two calls of GoStore, so these results cannot be
cached for good. But while one call prepares its classes, the user's program waits.
"""

from __future__ import annotations

import contextlib
import functools
from collections.abc import Callable, Iterator
from contextvars import ContextVar
from typing import Any, Final

_results: Final[ContextVar[dict[object, Any] | None]] = ContextVar("results", default=None)


IS_MINIMAL_CAPTURE: Final = ContextVar("is_minimal_capture", default=False)
"""Whether a class is captured as the tokens and recordings of earlier releases identify it: without what annotations
name, and without submodules. A changed object always counts, because the nodes then compute something else."""


@contextlib.contextmanager
def program_snapshot() -> Iterator[None]:
    """Treat the user's modules and their files as constant within the block."""
    token = _results.set({})
    try:
        yield
    finally:
        _results.reset(token)


def once_per_snapshot[*Arguments, Result](analyse: Callable[[*Arguments], Result]) -> Callable[[*Arguments], Result]:
    """Cache a function within each :func:`program_snapshot`. Its callers must not modify the result."""

    @functools.wraps(analyse)
    def cached(*arguments: *Arguments) -> Result:
        results: dict[object, Result] | None = _results.get()
        if results is None:
            return analyse(*arguments)
        if (analyse, arguments) not in results:
            results[analyse, arguments] = analyse(*arguments)
        return results[analyse, arguments]

    return cached
