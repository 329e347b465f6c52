"""The object through which a check uses a student's program on the store, in a lab of the kind ``service``."""

from __future__ import annotations

import asyncio
import inspect
import traceback
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from gostore.common.errors import (
    OUTAGE_ERRORS,
    BadRequest,
    ConfigError,
    GoStoreError,
    InternalError,
    NotSupported,
    PolicyError,
    Unavailable,
)
from gostore.common.exception_groups import main_error
from gostore.common.policy_slots import PolicySource
from gostore.common.usercode.runtime.error_reports import describe_user_error, line_below, line_of
from gostore.common.verdict import VIOLATED
from gostore.lab.checks import Draws, Inconclusive, Wrong
from gostore.lab.class_under_test import Subject
from gostore.lab.hints import LIVENESS
from gostore.lab.sandbox.store_host import Host
from gostore.lab.sandbox.store_session import CALLS_MAX, RunAborted, StoreCall, StoreSession
from gostore.protocol.roles import Role
from gostore.protocol.value_classes import is_standard
from gostore.sim.search.call_faults import CALL_FAULTS, FAULTS_OF_RUN
from gostore.sim.search.fault_search import search_faults

if TYPE_CHECKING:
    from gostore.sim.clusters.store_cluster import SimCluster
    from gostore.sim.search.call_log import Call
    from gostore.sim.search.store_result import StoreSearchResult


Step = Callable[["SimCluster"], Awaitable[Any]]
"""An ``async`` function of the cluster: a setup, a workload or a check."""

STORY_ROWS_MAX: Final = 12
"""The rows of a story that a check's feedback has. The opened run has all."""

_CHOSEN_BY_GRADER: Final = ("seeds", "replay", "limit_s")
"""The arguments of a search that a check may not pass, because the grade must depend only on the seed."""

_WRONG_VALUE: Final = (ArithmeticError, AttributeError, LookupError, TypeError, ValueError)
"""The exceptions with which a check's own code stumbles over a value that the student's program has returned."""


class ServiceSubject(Subject):
    """A student's services, apps and functions. They run in the sandbox; the store and the verdict stay in the grader.

    A check of a lab of the kind ``service`` receives it as its first argument.
    """

    UNHANDLED: Final = "Any call of the store can fail during an outage. What should your code do after this error?"
    """The hint for an error of a fault that the program does not handle."""
    RAISED: Final = "Your code raised an exception. Fix this first."
    """The hint for any other exception of the program."""
    STOPPED: Final = "The grader had to stop your program. Fix this first."
    """The hint for an endless loop, a blocking call, an exit or a flood."""

    def __init__(self, source: PolicySource) -> None:
        super().__init__(source)  # A lab's own solutions run in the sandbox too, so that a proof covers its limits.
        self._session: StoreSession | None = None

    def begin(self) -> None:
        super().begin()
        if self._session is not None:
            self._session.latest_calls = []

    def trouble(self) -> Wrong | None:
        reason = next((student.broken for student in self._students.values() if student.broken), "")
        return Inconclusive(reason, hint=self.STOPPED) if reason else None

    def _running_session(self) -> StoreSession:
        if self._session is None:
            raise BadRequest("the student's functions can be called only within a workload or a scenario")
        return self._session

    @property
    def calls(self) -> Sequence[StoreCall]:
        """The student's calls of the store in the check's present or latest run, in order."""
        return [] if self._session is None else self._session.calls

    async def call(self, function: str, /, *args: object, **keywords: object) -> Any:
        """Run a function of the student's as a client of the store, within a workload, and return its result.

        Each call gets a fresh copy of the student's module. An error of GoStore that the function raises reaches the
        caller. Any other exception fails the check.

        Args:
            function: The name of the function.
            *args: Its arguments: values, ``cluster.db``, ``cluster.fs``, ``cluster.cls``, or the whole ``cluster``.
            **keywords: Its keyword arguments.
        """
        session = self._running_session()
        task: Any = asyncio.current_task()
        try:
            return await Host(session).call_function(function, args, keywords)
        except PolicyError as error:  # The function is missing, or has called a remote function that failed.
            raise _with_lines_of(error, Wrong(error.message, hint=self.RAISED)) from None
        except (Exception, asyncio.CancelledError) as error:
            if isinstance(error, GoStoreError) or (isinstance(error, asyncio.CancelledError) and task.cancelling()):
                raise
            raise self._explain(error) from None

    async def fault_at_call(
        self, fault: str | None, seconds: float = 0.0, where: Callable[[Call], object] = bool,
        error: type[GoStoreError] = Unavailable,
    ) -> Call:  # fmt: skip
        """Give the student's next call of the store a fault, within a scenario. Return the call as that fault begins.

        This waits for as long as no such call comes, so run it in a task beside the requests, and cancel that task.

        Args:
            fault: ``"slow"``, ``"refused"``, ``"timeout"``, ``"late"`` or ``"crash"``, as in a search. A call that
                cannot have this fault is passed over. None only waits for the call, whose process you may then pause.
            seconds: How long the fault lasts.
            where: A function that says whether a call is the one to strike. A call has a ``name`` such as ``"db.get"``
                or ``"commit"``, the ``process`` that makes it, ``is_read``, and a ``site``, which is equal for the
                calls of one line.
            error: The class of the error that a refused call raises.

        Raises:
            NotSupported: There is no such fault, or no scenario is running.
        """
        word = fault and f"call_{fault}"
        if word not in (None, *CALL_FAULTS):
            raise NotSupported(f"fault = {fault!r:.40}: expected slow, refused, timeout, late, crash or None")
        if (faults := FAULTS_OF_RUN.get(None)) is None:
            raise NotSupported("fault_at_call works only within a scenario or a workload")
        return await faults.inject_at_next(word, seconds, lambda one: one.lines[0].is_submitted and where(one), error)

    def search(
        self, nodes: int, workload: Step, check: object, draws: Draws, *, setup: Step | None = None,
        calls_max: int = CALLS_MAX, **options: Any,
    ) -> None:  # fmt: skip
        """Run :func:`gostore.search_faults` with the check's seed, and fail the check with the story of a violation.

        Args:
            nodes: The number of the store's nodes.
            workload: An ``async`` function of the cluster, which runs during the faults.
            check: An ``async`` function of the cluster that asserts after the faults, a model, or None.
            draws: The check's random generator.
            setup: An ``async`` function of the cluster that runs before the workload.
            calls_max: The most calls that the student's program may await in one run.
            **options: Further arguments of the search, such as ``faults`` and ``db``. In ``services`` and ``apps``, a
                string names a class of the student's. Without both, the lab's class runs on every node.

        Raises:
            Wrong: A run violates the check, or the program does not handle an error of a fault.
            Inconclusive: A run does not end, or the program exceeds a limit.
        """
        if chosen := [name for name in _CHOSEN_BY_GRADER if name in options]:
            raise NotSupported(f"a check cannot pass {chosen[0]}=, because its result must depend only on its seed")
        self.renew_time_limit()
        student = self.student()  # A running simulation could not start it.
        if self._session is None or self._session.student is not student:
            self._session = StoreSession(student)
        session = self._session
        session.calls_max, session.start_failure = calls_max, ""
        options = _with_factories(session, options)
        rewind = partial(draws.setstate, draws.getstate())  # A replay must draw what its run has drawn.
        options |= {"setup": self._judged(setup, rewind), "seeds": [draws.number], "hashed": False}
        steps = self._judged(workload, None if inspect.iscoroutinefunction(setup) else rewind), self._judged(check)
        search: Any = partial(search_faults, nodes, *steps, **options)
        self.found = None
        try:
            found = search()
            # A search goes on after an unhandled error, and leaves that run unjudged. In a lab, it is the failure.
            if token := found.outcome != VIOLATED and found.call_coverage.unhandled_token:
                found = search(schedule=None, replay=token)
        except RunAborted:
            raise Inconclusive(student.broken, hint=self.STOPPED) from None
        except ConfigError:
            if session.start_failure:
                raise Inconclusive(session.start_failure, hint=self.RAISED) from None
            raise
        self.found = found
        if token or not found:
            raise _failure_of(found, is_unhandled=bool(token))

    def run[T](self, nodes: int, scenario: Callable[[SimCluster], Awaitable[T]], draws: Draws, **options: Any) -> T:
        """Run a scripted scenario once, and return its result. A failure has a story, as in :meth:`search`.

        Args:
            nodes: The number of the store's nodes.
            scenario: An ``async`` function of the cluster, which injects its own faults and asserts.
            draws: The check's random generator.
            **options: As for :meth:`search`, such as ``setup``, ``services`` and ``apps``.
        """
        results: list[T] = []

        async def workload(cluster: SimCluster) -> None:
            results.append(await scenario(cluster))

        self.search(nodes, workload, None, draws, schedule=[], **options)
        return results[0]

    def _judged(self, step: Any, prepare: Callable[[], None] | None = None) -> Any:
        """Return a function of a test in which each exception that the student's program causes is a violation.

        A search would otherwise take it for a mistake of the test, and report no run.
        """
        if not inspect.iscoroutinefunction(step):
            return step

        async def judged(cluster: SimCluster) -> Any:
            if prepare is not None:
                prepare()
            try:
                return await step(cluster)
            except Exception as raised:
                error = main_error(raised)
                if not self._is_caused_by_student(error):
                    raise error from None
                raise self._explain(error) from None

        return judged

    def _is_caused_by_student(self, error: BaseException) -> bool:
        if isinstance(error, AssertionError | PolicyError):  # The search reports these itself.
            return False
        if line_of(error, self._running_session().source)[0]:
            return True
        if isinstance(error, GoStoreError):
            return not isinstance(error, ConfigError | InternalError | NotSupported)
        *_, (frame, _) = traceback.walk_tb(error.__traceback__)
        is_stumble = isinstance(error, _WRONG_VALUE) and not is_standard(frame.f_globals.get("__name__"))
        return is_stumble or isinstance(error, TimeoutError)

    def _explain(self, error: BaseException) -> Wrong:
        """Return the failure for an exception that has ended a function of the student's or of the test."""
        source = self._running_session().source
        text = describe_user_error(error, source.source)
        text = f"{type(error).__name__}: {text}" if isinstance(error, GoStoreError) else text
        is_outage = isinstance(error, (*OUTAGE_ERRORS, TimeoutError))
        number, line = line_of(error, source)
        if number:
            wrong = Wrong(
                text + line_below(source.place(number), line.strip()), hint=self.UNHANDLED if is_outage else self.RAISED
            )
        else:
            wrong = Wrong(text, kind=LIVENESS) if is_outage else Wrong(text)
        return _with_lines_of(error, wrong)


def _with_lines_of(error: BaseException, wrong: Wrong) -> Wrong:
    return wrong.with_traceback(error.__traceback__)


def _with_factories(session: StoreSession, options: Mapping[str, Any]) -> dict[str, Any]:
    """Return a search's options, in which a service factory replaces each name of a student's class."""
    factories: dict[str, type] = {}

    def replaced(given: Any, parameters: Sequence[str] = ()) -> Any:
        if isinstance(given, Role):
            return replace(given, protocol=replaced(given.protocol, list(given.parameters)))
        if not isinstance(given, str):
            return given
        # The class is checked against the parameters of each role, but all roles share one factory.
        return factories.setdefault(given, session.create_factory(given, parameters))

    apps = options.get("apps")
    services = options.get("services", [] if apps else [session.source.name])
    try:
        roles = apps and {name: replaced(role) for name, role in apps.items()}
        return {**options, "services": [replaced(one) for one in services] or None, "apps": roles}
    except GoStoreError as error:
        raise Inconclusive(error.message, hint=ServiceSubject.RAISED) from None


def _failure_of(found: StoreSearchResult, *, is_unhandled: bool) -> Wrong:
    """Return the failure of a check, with the story of the run. It keeps the hint of the check's own exception."""
    own = found.failure
    headline = found.violation or found.reason
    if is_unhandled:
        wrong = Wrong(headline, hint=ServiceSubject.UNHANDLED)
    elif found.has_exception:
        wrong = Wrong(headline, hint=ServiceSubject.RAISED)
    elif isinstance(own, Wrong):
        wrong = type(own)(own.text, hint=own.hint, kind=own.kind, focus=own.focus)
    elif found.violation:
        wrong = Wrong(str(own or "") or headline)
    else:
        wrong = Inconclusive(headline, kind=LIVENESS)
    wrong.story = "\n".join(found.describe_story(STORY_ROWS_MAX, wrong.focus))
    wrong.time_s = found.last_row_s
    return wrong
