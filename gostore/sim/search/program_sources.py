"""The clocks and random numbers of a fault search's test, however the test has imported them.

The determinism guard replaces attributes of modules, which misses ``from time import time`` and ``datetime.now()``.
Simulated hosts redirect the function objects themselves, so the search borrows their patches.
"""

from __future__ import annotations

import functools
import os
import random
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from types import ModuleType
from typing import Final

from gostore.core.errors import NotSupported
from gostore.sim.machines.determinism_guard import current_scheduler
from gostore.sim.machines.scheduler import Scheduler
from gostore.usercode.module_origin import imported

REAL_CLOCKS: Final = "Note: on this Python, datetime.now() and `from time import ...` read the real clock."


@functools.cache
def find_redirection() -> Callable[[object], AbstractContextManager[None]] | None:
    """Return the hosts' redirection, or None if this system or interpreter does not support it."""
    try:
        from gostore.sim.hosts.patches import lent_sources
    except (ImportError, AttributeError, NotSupported):
        return None
    return lent_sources


class ProgramSources:
    """Has the members of a host's process that :mod:`gostore.sim.hosts.sources` reads."""

    def __init__(self, scheduler: Scheduler) -> None:
        self._scheduler = scheduler
        self._redirect = find_redirection()
        self.wall_s = scheduler.wall_s
        self.rng = scheduler.user_random
        self.entropy = scheduler.rng("entropy of the test").randbytes
        # NumPy would import this module on first use, which is too late to redirect its global generator.
        self.numpy_random = imported("numpy.random") if self.rng and sys.modules.get("numpy") else None
        if self.numpy_random is not None:
            seed = scheduler.rng("numpy").getrandbits(128)
            self._numpy_generator = self.numpy_random.RandomState(self.numpy_random.MT19937(seed))

    def part(self, create: object) -> object:
        """Return the run's global generator of NumPy. Calling ``create`` would change the UUIDs of released seeds."""
        return self._numpy_generator

    def time(self) -> float:
        return self._scheduler.now

    def count_clock_reading(self) -> None:
        """Do nothing, because a reading takes time only on a host."""

    def serves(self, module: ModuleType) -> bool:
        """Return whether a call of this module is the test's. That is not so while the guard is suspended."""
        expected = self._scheduler if self._scheduler.running else None
        modules = (time,) if self.rng is None else (time, random, os, self.numpy_random)
        return current_scheduler() is expected and module in modules

    @contextmanager
    def installed(self) -> Iterator[None]:
        """Answer this thread's calls within a block."""
        if self._redirect is not None:
            with self._redirect(self):
                yield
            return
        self._swap_global_state()
        try:
            yield
        finally:
            self._swap_global_state()

    def _swap_global_state(self) -> None:
        """Without redirection, only the state of the process's generator reaches the names that were bound earlier."""
        if self.rng is not None:
            generator = vars(random)["_inst"]
            state = generator.getstate()
            generator.setstate(self.rng.getstate())
            random.Random.setstate(self.rng, state)
