"""Tunes Python's garbage collector for workloads in which it would take a tenth of the run time or more."""

from __future__ import annotations

import contextlib
import gc
import sys
import threading
from collections.abc import Iterator
from typing import Final

COLLECTED_AFTER: Final = 200_000
"""The number of new objects that triggers a garbage collection within :func:`fewer_collections`."""

SURVIVORS_AFTER: Final = 25
"""The number of these collections after which the objects that have survived them are scanned again."""

_usual_thresholds: Final[list[tuple[int, ...]]] = []
"""The program's own thresholds, once for each block of :func:`fewer_collections` that is running."""

_lock: Final = threading.RLock()  # Reentrant, because a collection may close a coroutine that is within a block.


@contextlib.contextmanager
def fewer_collections() -> Iterator[None]:
    """Run the garbage collector less often within the block, for work that creates and keeps many objects.

    The blocks of several tasks or threads may overlap. The last one to end restores the program's thresholds.
    """
    with _lock:
        usual = next(iter(_usual_thresholds), gc.get_threshold())
        _usual_thresholds.append(usual)
        gc.set_threshold(max(usual[0], COLLECTED_AFTER) if usual[0] else 0, max(usual[1], SURVIVORS_AFTER), *usual[2:])
    try:
        yield
    finally:
        with _lock:
            _usual_thresholds.pop()
            if not _usual_thresholds:
                gc.set_threshold(*usual)


def _has_frozen_objects() -> bool:
    """Return whether ``gc.freeze`` is in effect, which hides even the oldest objects from ``gc.get_objects``.

    ``gc.get_freeze_count`` would visit every frozen object.
    """
    return id(sys.modules) not in map(id, gc.get_objects())


@contextlib.contextmanager
def freeze_existing_objects() -> Iterator[None]:
    """Freeze all existing objects during the block, so that the garbage collector scans only new ones.

    This speeds up work that discards many finished simulations. It has no effect if the program has called
    ``gc.freeze`` itself, because its objects would be unfrozen at the end.
    """
    if _has_frozen_objects():
        yield
        return
    gc.collect()  # Otherwise older garbage would be frozen again on every call, and never freed.
    gc.freeze()
    try:
        yield
    finally:
        gc.unfreeze()


@contextlib.contextmanager
def collection_paused() -> Iterator[None]:
    """Suspend garbage collection for a block that builds many lasting objects, which it would scan over and over."""
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_enabled:
            gc.enable()
