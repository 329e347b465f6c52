"""Removes the references from process-wide tables to the classes that a search has loaded.

A node's copy of a class leads to its core, and from there to all states of the search. Without this, a process would
keep the last search of every class.
"""

from __future__ import annotations

import sys
import typing
from collections.abc import Iterator
from contextlib import contextmanager

from gostore.protocol.class_loading import is_node_module
from gostore.protocol.values import forget_last_classes


@contextmanager
def loaded_classes_released() -> Iterator[None]:
    """Let the garbage collector free the copies of protocol classes that a block loads.

    Each load registers its module under the name of the class. That name must stay valid for ``dataclass``, so it gets
    its earlier module back. Begin the block after the classes were validated, which loads a copy that has no core.
    """
    earlier = {name: module for name, module in sys.modules.copy().items() if is_node_module(name)}
    try:
        yield
    finally:
        sys.modules.update(earlier)
        forget_last_classes()
        # `typing` caches expressions such as `Generic[T]` with their classes, and has no public way to forget them.
        for clear_cache in getattr(typing, "_cleanups", ()):
            clear_cache()
