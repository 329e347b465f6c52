"""Checks of one submission run beside each other where processors are free.

The grader goes through the checks in their order, as it does alone. Other processes, each with a student's process of
its own, go through the same list from its end, and the grader skips what has passed there. It never waits for them, and
it repeats each failure itself. So marks, seeds and texts do not depend on the number of processors.
"""

from __future__ import annotations

import contextlib
import pickle
import time
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, Final, NamedTuple, NoReturn, Self

from gostore.core.errors import NotSupported
from gostore.core.slots import PolicySource
from gostore.lab.checks import Check, Wrong
from gostore.lab.results import quiet
from gostore.lab.subject import ProtocolSubject
from gostore.system.pool import Lost, Pool
from gostore.system.processes import free_processors

START_AFTER_S: Final = 0.3
"""Another process takes about so long to start. A grading that ends sooner needs none."""

OTHERS_MAX: Final = 3
"""Processes beside the grader. With more, the longest check decides when the marks are known."""

SEEDS_MAX: Final = 10_000
"""The last seeds, which other processes may take."""

Run = Callable[[Check, Any, int], tuple[Wrong | None, float | None]]
"""Runs a check of a subject with a seed: what is wrong, and the check's figure. It can be pickled."""

_Job = tuple[int, tuple[str, ...]]
"""A seed, and the names of checks that may share a run of it."""


class _Passed(NamedTuple):
    """``spent_s``: processor time of the student's process. ``scenario``: whether the check has run one."""

    value: float | None
    spent_s: float
    scenario: bool


class Ahead:
    """A context manager; its end ends the other processes. ``jobs``: processes in all, 0 for as many as are free."""

    def __init__(self, run: Run, checks: Sequence[Check], subject: ProtocolSubject, seeds: range, jobs: int) -> None:
        self._run, self._checks, self._subject, self._seeds, self._jobs = run, checks, subject, seeds, jobs
        self._start_s: float | None = time.monotonic() + START_AFTER_S
        self._started = contextlib.ExitStack()
        self._pool: Pool[_Job, dict[str, _Passed]] | None = None
        self._passed: dict[tuple[int, str], _Passed] = {}
        self._skipped: tuple[Check, int] | None = None
        """The latest check with a scenario that the grader has skipped."""

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        self._started.close()
        if kind is None and self._skipped is not None and self._subject.scenario is None:
            # The remark on sets comes from the latest scenario, wherever that has run.
            self._run(self._skipped[0], self._subject, self._skipped[1])

    def run(self, check: Check, subject: ProtocolSubject, seed: int) -> tuple[Wrong | None, float | None]:
        """As the :data:`Run` that was given; at once if the check has passed in another process."""
        if self._start_s is not None and time.monotonic() >= self._start_s:
            self._start_s = None
            self._start(check, seed)
        passed = self._known(check, seed)
        if passed is None or subject.is_used_up:
            return self._run(check, subject, seed)
        subject.charge(passed.spent_s)
        if passed.scenario:
            subject.scenario, self._skipped = None, (check, seed)
        return None, passed.value

    def _known(self, check: Check, seed: int) -> _Passed | None:
        if self._pool is not None:
            try:
                for (number, _), found in self._pool.finished():
                    if not isinstance(found, Lost):
                        self._passed |= {(number, name): passed for name, passed in found.items()}
            except Exception:  # whatever keeps another process from its work: the grader does all of it
                self._pool = None
        return self._passed.get((seed, check.name))

    def _start(self, present: Check, seed: int) -> None:
        """Let others begin with what comes last. The grader is about to run ``present`` with ``seed``."""
        others = min(self._jobs - 1 if self._jobs else free_processors(), OTHERS_MAX)
        if others < 1:
            return
        later = self._checks[self._checks.index(present) + 1 :] if seed == self._seeds.start else ()
        each_seed = tuple(check.name for check in self._checks if not check.once)
        jobs: list[_Job] = [(seed, (check.name,)) for check in later]
        jobs += [(number, each_seed) for number in self._seeds[-SEEDS_MAX:] if number > seed and each_seed]
        try:
            import cloudpickle

            # The checks themselves, as the lab's files may have changed since they were read.
            checks = cloudpickle.dumps(self._checks)
        except Exception:  # it comes with the extra `notebook`, and a check may refer to anything
            return
        prepare = partial(_prepare, self._run, checks, self._subject.source)
        self._pool = self._started.enter_context(Pool(prepare, jobs[::-1], others))


class _Simulated(ProtocolSubject):
    """In another process, which is ended without a warning: real nodes are left to the grader."""

    def program_of_processes(self) -> NoReturn:
        raise NotSupported("only the grader starts real nodes")


def _prepare(run: Run, pickled: bytes, source: PolicySource) -> Callable[[_Job], dict[str, _Passed]]:
    """In another process."""
    checks: dict[str, Check] = {check.name: check for check in pickle.loads(pickled)}  # noqa: S301 - from our parent
    subject = _Simulated(source)

    def passed_of(job: _Job) -> dict[str, _Passed]:
        seed, names = job
        passed = {}
        for name in filter(checks.__contains__, names):
            subject.scenario, before_s = None, subject.spent_s
            with quiet():
                wrong, value = run(checks[name], subject, seed)
            subject.begin()  # reads the processor time
            if wrong is None:
                passed[name] = _Passed(value, subject.spent_s - before_s, subject.scenario is not None)
            else:
                del checks[name]  # the grader stops at this seed, or at an earlier one
        return passed

    return passed_of
