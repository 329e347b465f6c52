"""Classifies the exceptions of user code. One that comes from an ``asyncio.TaskGroup`` counts as if it stood alone."""

from __future__ import annotations

from collections.abc import Iterator

from gostore.common.errors import OUTAGE_ERRORS


def leaves_of(error: BaseException) -> Iterator[BaseException]:
    """Yield the members of a possibly nested exception group, or else the exception itself."""
    if isinstance(error, BaseExceptionGroup):
        for member in error.exceptions:
            yield from leaves_of(member)
    else:
        yield error


def main_error(error: BaseException) -> BaseException:
    """Return the exception that stands for ``error``: of a group, the first bug, or else the first outage error."""
    return min(leaves_of(error), key=lambda leaf: isinstance(leaf, OUTAGE_ERRORS))


def is_outage(error: BaseException) -> bool:
    """Return whether an exception consists only of errors that faults cause in correct code."""
    return isinstance(main_error(error), OUTAGE_ERRORS)
