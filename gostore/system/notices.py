"""Notices: advice about a call that has succeeded, such as a setting that had no effect.

A notice is neither a warning, which a test suite may turn into an error, nor part of a result. It is one marked line
on stderr, which the nbval plugin ignores, so a new notice fails no saved notebook.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

NOTICE_MARK: Final = "GoStore notice: "
"""Begins each notice. ``viz/nbval_plugin.py`` repeats it, because that file imports nothing of GoStore."""

_given: list[set[str]] = []
"""The notices so far in each open block of :func:`each_notice_once`."""


@contextmanager
def each_notice_once() -> Iterator[None]:
    """Drop repeated notices in this block, such as those of the many clusters of a search."""
    _given.append(set())
    try:
        yield
    finally:
        _given.pop()


def give_notice(text: str) -> None:
    """Write ``text`` to stderr as one marked line."""
    line = " ".join(text.splitlines())
    if any(line in given for given in _given):
        return
    for given in _given:
        given.add(line)
    print(f"{NOTICE_MARK}{line}\n", end="", file=sys.stderr, flush=True)  # One write, so that threads do not mix.
