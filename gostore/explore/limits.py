"""The limits on the time, the memory, the work and the number of states of a search."""

from __future__ import annotations

import copy
import math
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from gostore.explore.goal_time import GoalTime
from gostore.explore.interrupts import INTERRUPTED, Interrupts
from gostore.explore.memory_limit import MemoryLimit
from gostore.explore.model.transitions import CallbackLimitReached
from gostore.explore.model.work_meter import WorkMeter
from gostore.explore.progress import SearchProgress
from gostore.explore.search.selection import AnySearch
from gostore.explore.symmetry.renaming import OutOfTime
from gostore.sim.machines import determinism_guard

CALLBACKS_EACH: Final = 10
"""The number of callback executions allowed per state of ``max_states``. Typical searches need one or two.

A protocol that keeps creating new messages has thousands in flight, and would be run on each in every state.
"""
CALLBACKS_MIN: Final = 10_000

LOOK_STATES: Final = 1_000
"""The maximum number of states searched between two checks of the time and memory limits."""

LOOK_S: Final = 0.1
"""The target interval between two checks of the limits when states are slow to compute: a callback may take seconds."""

WORK_SHARE: Final = 0.5
"""The share of a call's remaining work that one search may use, so that each further property gets some."""

SHRINKING_OVERTIME: Final = 0.2
OVERTIME: Final = 0.35
"""The shares of ``limit_s`` for which a wrong run may be shrunk after the end of a search, and checked by the model."""

SMALL_BYTES: Final = 1 << 26
"""If the search has allocated less memory than this, a ``MemoryError`` in a callback is blamed on the protocol."""


class _LimitReached(Exception):
    """Ends a search. Its text is the reason."""


class SearchLimits:
    """Counts the states of a search, shows its progress, and ends it at ``end_s`` or after ``max_states`` states.

    ``limit_s`` is the user's argument from which ``end_s`` follows. ``stopped`` is the reason why the search was ended,
    or "". All searches of one call share its ``memory``, ``interrupts`` and ``work``. ``is_quiet`` hides the
    progress. With ``is_strict``, the time and the memory are also checked within a state. At ``latest_s``, even the
    confirmation of a counterexample ends.
    """

    def __init__(
        self, end_s: float, max_states: int, limit_s: float | None = None, memory: MemoryLimit | None = None,
        interrupts: Interrupts | None = None, work: WorkMeter | None = None, *, is_quiet: bool = False,
        is_strict: bool = False, latest_s: float = math.inf, goal_time: GoalTime | None = None,
    ) -> None:  # fmt: skip
        self.end_s = end_s
        self._latest_s = latest_s
        self.goal_time = goal_time or GoalTime()
        self._regular_end_s: float | None = None
        self._limit_s = limit_s or 0.0
        self.max_states = max_states
        self.callbacks_max = max(CALLBACKS_EACH * max_states, CALLBACKS_MIN)
        self.states = 0
        self.stopped = ""
        self.is_aborted = False
        """Whether an interrupt or a lack of memory has ended the search, rather than its time or its states."""
        self._time_limit = "its time limit" if limit_s is None else f"limit_s={limit_s:g}"
        self._memory = memory or MemoryLimit()
        self._interrupts = interrupts or Interrupts()
        self._work = work = work or WorkMeter()
        self._work_end = work.used + WORK_SHARE * (work.limit - work.used)
        self._looked_s = time.monotonic()
        self._look_states = 1
        self._progress = SearchProgress()
        self._is_quiet = is_quiet
        self._is_strict = is_strict

    def with_allowance(self, states: int) -> SearchLimits:
        """Return limits that have counted nothing yet, and that allow at most so many ``states``."""
        limits = copy.copy(self)
        limits.max_states = min(states, self.max_states)
        limits.states = 0
        return limits

    def begin_overtime(self) -> float:
        """Allow further time, so that a late counterexample is not lost. Return the time at which shrinking ends."""
        if self._regular_end_s is None:
            self._regular_end_s = self.end_s
        self.end_s = self._regular_end_s + OVERTIME * self._limit_s
        return self._regular_end_s + SHRINKING_OVERTIME * self._limit_s

    def count_overtime_from_now(self) -> None:
        """Keep a confirmation that begins early from running past the end of the search.

        If the search ends at 30 s and ``latest_s`` is 40 s, the overtime is 10 s. A confirmation then ends 10 s from
        now, but neither before 30 s nor after 40 s.
        """
        if self._latest_s == math.inf:
            return
        regular_end_s = self.end_s if self._regular_end_s is None else self._regular_end_s
        time_left_s = max(regular_end_s - time.monotonic(), 0.0)
        self._latest_s = max(regular_end_s, self._latest_s - time_left_s)

    def end_overtime(self) -> None:
        """Undo :meth:`begin_overtime`, because the search goes on."""
        if self._regular_end_s is not None:
            self.end_s = self._regular_end_s
        self._regular_end_s = None

    @contextmanager
    def within_overtime(self) -> Iterator[None]:
        """Raise :class:`OutOfTime` in this block once the overtime is over, even in the middle of a state."""
        was_strict = self._is_strict
        self._is_strict = True
        self.begin_overtime()
        try:
            yield
        finally:
            self._is_strict = was_strict

    @contextmanager
    def applied(self) -> Iterator[None]:
        """End this block at a limit, an interrupt or a lack of memory, and record the reason in :attr:`stopped`."""
        try:
            with self._work.checked_by(self._check_work):
                yield
        except _LimitReached as reached:
            self.stopped = str(reached)
        except OutOfTime:
            self.stopped = f"the search reached {self._time_limit}"
        except CallbackLimitReached:
            self.stopped = (
                f"the search reached its limit of {self.callbacks_max:,} callback executions; raise max_states"
            )
        except KeyboardInterrupt:
            self._interrupts.has_occurred = True
            self.stopped = INTERRUPTED
            self.is_aborted = True
        except MemoryError:
            self.stopped = self._memory.recover()
            self.is_aborted = True
        finally:
            self._progress.clear()

    def _check_work(self) -> None:
        """Check the limits in the middle of a state, whose continuations and callbacks may take any time."""
        self._interrupts.check()
        if self._work.used > self._work_end:
            raise _LimitReached("the exhaustive search reached its limit of work")
        self.check_latest_time()
        self.goal_time.check()
        if self._is_strict:
            self.check_time()

    def check_latest_time(self) -> None:
        """Raise :class:`OutOfTime` if there is no time left even to confirm a counterexample."""
        if self._latest_s == math.inf:
            return
        with determinism_guard.suspended():  # A replay is a simulation, in which the time would be virtual.
            if time.monotonic() > self._latest_s:
                raise OutOfTime

    def count(self, states: int = 1) -> None:
        """Add visited states. If that exceeds a limit, end the block of :meth:`applied`."""
        self.states += states
        self.check_states(self.states)
        self.check_time()

    def check_time(self) -> None:
        """Call :meth:`check_resources` if that is due."""
        if time.monotonic() > min(self.end_s, self._looked_s + LOOK_S):
            self.check_resources()

    def check_states(self, states: int) -> None:
        """End the block of :meth:`applied` if so many ``states`` reach their limit."""
        if states >= self.max_states:
            raise _LimitReached(f"the search reached max_states={self.max_states:_}")

    def check_resources(self, search: AnySearch | None = None) -> None:
        """End the block of :meth:`applied` if time or memory has run out. Otherwise, show the progress."""
        self._interrupts.check()
        self._looked_s = time.monotonic()
        if self._looked_s > self.end_s:
            raise OutOfTime
        self._memory.check()
        self.goal_time.check()
        if not self._is_quiet:
            self._progress.update(search, self.states, self.end_s)

    def advance(self, search: AnySearch, end: int) -> None:
        """Advance ``search`` until it has ``end`` states or ends, within the limits on time and memory."""
        while search.states < end and not search.complete and search.failure is None:
            before = search.states
            began_s = time.monotonic()
            search.advance(min(self._look_states, end - before))
            self.states += search.states - before
            speed_up = min(2.0, LOOK_S / max(time.monotonic() - began_s, 1e-9))
            self._look_states = min(LOOK_STATES, max(1, int(self._look_states * speed_up)))
            if self._has_starved(search):
                raise MemoryError
            if search.failure is None and not search.complete:
                self.check_resources(search)

    def _has_starved(self, search: AnySearch) -> bool:
        """Return whether a callback raised ``MemoryError`` because the search itself had used up the memory."""
        failure = search.failure
        # A class in the grader's sandbox runs in another process, which reports its exception only as text.
        if failure is None or failure.kind != "failed" or "MemoryError" not in failure.what:
            return False
        return self._memory.taken_bytes > SMALL_BYTES
