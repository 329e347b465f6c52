"""The limits on the time, the memory and the number of states of a search."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from gostore.explore.progress import SearchProgress
from gostore.explore.report import INTERRUPTED
from gostore.usercode.runtime.resource_limits import MEMORY_BYTES_MAX, data_bytes, lift

TIME_IS_OVER: Final = "the time is over"

MEMORY_LOOK_S: Final = 0.1
"""The interval between two measurements of the memory in use."""


def taken_bytes(memory: int) -> int:
    """Return the bytes that a search has allocated, given the process's ``memory`` use before it started."""
    return (data_bytes() or 0) - memory


def too_large(taken: int) -> str:
    """Return the message for a search that ran out of memory after allocating ``taken`` bytes.

    A search has the same memory limit as a node's callbacks (``MEMORY_BYTES_MAX``), or less if less is free.
    """
    return f"it takes more than {min(taken, MEMORY_BYTES_MAX) / (1 << 30):.2g} GiB"


class _LimitReached(Exception):
    """Ends a search. Its text is the reason."""


class SearchLimits:
    """Counts the states of a search, shows its progress, and ends it at ``end_s`` or after ``worlds_max`` states.

    ``stopped`` is the reason why the search was ended, or "".
    """

    def __init__(self, end_s: float, worlds_max: int) -> None:
        self.end_s, self.worlds_max = end_s, worlds_max
        self.worlds = 0
        self.stopped = ""
        self._memory = data_bytes() or 0
        self._looked_s = time.monotonic()
        self._progress = SearchProgress()

    @contextmanager
    def applied(self) -> Iterator[None]:
        """End this block at a limit, an interrupt or a lack of memory, and record the reason in :attr:`stopped`."""
        try:
            yield
        except _LimitReached as reached:
            self.stopped = str(reached)
        except KeyboardInterrupt:
            self.stopped = INTERRUPTED
        except MemoryError:
            lift()
            self.stopped = too_large(taken_bytes(self._memory))
        finally:
            self._progress.clear()

    def count(self, worlds: int = 1) -> None:
        """Add visited states. If that exceeds a limit, end the block of :meth:`applied`."""
        self.worlds += worlds
        if self.worlds >= self.worlds_max:
            raise _LimitReached(f"there are more than {self.worlds_max:,} worlds")
        now_s = time.monotonic()
        if now_s > self.end_s:
            raise _LimitReached(TIME_IS_OVER)
        if now_s > self._looked_s + MEMORY_LOOK_S:
            self._looked_s = now_s
            self._progress.update(None, self.worlds, self.end_s)
            if (taken := taken_bytes(self._memory)) > MEMORY_BYTES_MAX:
                raise _LimitReached(too_large(taken))
