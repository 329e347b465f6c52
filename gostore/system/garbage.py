"""Python's garbage collector, where it would take a tenth of the time or more."""

from __future__ import annotations

import contextlib
import gc
from collections.abc import Iterator
from typing import Final

COLLECTED_AFTER: Final = 50_000
"""New objects, before garbage is looked for."""

FROZEN_BY_PYTHON_MAX: Final = 2_000
"""Python 3.12 sets a few hundred objects aside by itself. A program that does so has several times as many."""


@contextlib.contextmanager
def fewer_collections() -> Iterator[None]:
    """For work that makes millions of objects and keeps them."""
    usual = gc.get_threshold()
    gc.set_threshold(max(usual[0], COLLECTED_AFTER) if usual[0] else 0, *usual[1:])
    try:
        yield
    finally:
        gc.set_threshold(*usual)


@contextlib.contextmanager
def only_new_garbage() -> Iterator[None]:
    """For work that leaves many closed worlds: to free them, the collector need not look at all that was there before.

    It has no effect if the program has set objects aside itself (``gc.freeze``), as those would come back at the end.
    """
    if gc.get_freeze_count() > FROZEN_BY_PYTHON_MAX:
        yield
        return
    gc.collect()  # or garbage of the time before would be set aside again and again
    gc.freeze()
    try:
        yield
    finally:
        gc.unfreeze()
