"""The life cycle of one user-defined service on a node: its callbacks, its tasks, its output and its failures.

Calls wait until ``on_start`` has returned, so that none sees a state that is not ready.
"""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import Callable, Coroutine
from contextlib import suppress
from contextvars import ContextVar
from typing import TYPE_CHECKING, Any, Final

from gostore.common.errors import Timeout, Unavailable, encodable
from gostore.common.exception_groups import is_outage, main_error
from gostore.common.policy_slots import SERVICE_PREFIX, PolicySource
from gostore.common.system.env import Env
from gostore.common.usercode.runtime.error_reports import describe_failure, describe_user_error
from gostore.common.usercode.runtime.output_capture import NodeOutput, current_output
from gostore.common.usercode.runtime.output_interface import NOTE_CHARACTERS
from gostore.protocol.callback_names import misspelled
from gostore.store.ring import View
from gostore.store.user_services.decorators import CALLBACKS

if TYPE_CHECKING:
    from gostore.store.user_services.node_api import Membership

JOIN_WAIT_S: Final = 5.0
"""How long ``on_start`` is delayed for its node to come online. Its use of the store waits without a limit."""

RESTART_PAUSE_S: Final = 0.1
RESTART_PAUSE_S_MAX: Final = 5.0
"""The first and the longest pause before a task is restarted. The pause doubles with each failure."""

HEALTHY_S: Final = 60.0
"""A task that has run for this long, which is more than a call waits in an outage, gets the first pause again."""

CANCEL_POLL_S: Final = 0.01
"""The interval at which a stopping app looks for further tasks to cancel."""

EARLIER_CANCEL_S: Final = 1.5
"""The time that it leaves a task which other code has cancelled. That task may also have ignored it, and work on."""

REPORT_CHARACTERS: Final = 2_000

_is_in_start: Final[ContextVar[bool]] = ContextVar("is_in_start", default=False)
"""Whether the present task is that of ``on_start``, or one that it awaits, as with ``asyncio.gather``."""


class LifeCycle:
    """Starts and stops a service, and reports what its code prints or raises. ``app`` is the user's object."""

    def __init__(self, env: Env, membership: Membership, name: str, source: PolicySource | None) -> None:
        self.name = name
        self.app: Any = None
        self.output = NodeOutput(self._note)
        self.begun = asyncio.Event()
        """Set when ``on_start`` is called."""
        self.started = asyncio.Event()
        self.joined = asyncio.Event()
        """Set once the node has been online."""
        self.start_failure = ""
        """Why ``on_start`` has failed, once ``started`` is set."""
        self.calls = 0
        self.failures = 0
        """The number of exceptions that no caller has received, including those after which a task was restarted."""
        self.last_failure = ""
        self.on_step: Callable[[], None] = lambda: None
        """Called when a request of the service has succeeded. A fault search aims at these moments."""
        self.on_failure: Callable[[BaseException], None] = lambda error: None
        """Called with each exception that is reported. A fault search recognizes those that it has injected."""
        self._env = env
        self._membership = membership
        self._source = source
        self._view_changed = asyncio.Event()
        self._has_explained_start = False
        self._exit: SystemExit | None = None
        self.is_stopping = False
        self._tasks: dict[asyncio.Task[Any], asyncio.Task[Any] | None] = {}
        """The tasks that run the user's code, each with the task that may be waiting for it."""

    # output and failures

    def _note(self, text: str) -> None:
        self._env.log.info("%s: %s", self.name, text)
        self._env.events.publish("note", text=text[:NOTE_CHARACTERS])

    def describe(self, error: BaseException) -> str:
        """Return the message for an exception of the user's code, with its line if the source is known."""
        return describe_user_error(error) if self._source is None else describe_failure(error, self._source)

    def report(self, where: str, error: BaseException) -> None:
        """Publish an exception that no caller receives, for ``cluster.node_failures()``."""
        if error is self._exit:  # It leaves the event loop, and also reaches whoever awaits its task.
            return
        if isinstance(error, SystemExit):
            self._exit = error
        self.on_failure(error)
        self._count_failure(where, error)
        self._env.log.error("%s.%s failed", self.name, where, exc_info=error)
        text = self.describe(error)[:REPORT_CHARACTERS]
        if is_outage(error):
            text += "\nTo try again after such an error, run this work with node.start(function, restart=True)."
        self._env.events.publish("task_failed", task=f"{SERVICE_PREFIX}{self.name}.{where}", error=text)

    def _count_failure(self, where: str, error: BaseException) -> None:
        self.failures += 1
        error = main_error(error)
        self.last_failure = encodable(f"{where}: {type(error).__name__}: {error}")[:NOTE_CHARACTERS]

    def explain_unanswered(self, peer: str, error: BaseException) -> None:
        """Say once why a call from ``on_start`` to this service has failed, since the caller may catch the error."""
        is_held_back = isinstance(error, Timeout | asyncio.CancelledError) or (
            isinstance(error, Unavailable) and error.details.get("is_starting")
        )
        if is_held_back and _is_in_start.get() and not (self.started.is_set() or self._has_explained_start):
            self._has_explained_start = True
            self.output.note(
                f"on_start of {self.name} got no answer from {peer}. A node holds back calls until its own on_start "
                "has returned, so nodes that start together wait for each other; make these calls with node.start(...)"
            )

    async def _run(
        self, where: str, function: Callable[..., Any], *args: Any, is_start: bool = False
    ) -> BaseException | None:
        """Run a callback, which need not be ``async``, as the current task. Report and return its exception."""
        current_output.set(self.output)
        _is_in_start.set(is_start)
        failure = None
        try:
            await _result_of(function(*args))
        except (Exception, SystemExit) as error:
            self.report(where, failure := error)
        self.output.flush()
        return failure

    def spawn(self, coroutine: object) -> None:
        """Run a coroutine of the user in the background."""
        if not inspect.iscoroutine(coroutine):
            raise TypeError(f"start({coroutine!r:.60}): expected a coroutine, as in node.start(self.work())")
        task = self._start_task(self._run(coroutine.__name__, lambda: coroutine))
        task.add_done_callback(lambda _: coroutine.close())  # The task may be cancelled before it begins.

    def supervise(self, function: object) -> asyncio.Task[Any]:
        """Run a user's ``async`` function in the background, and call it again after each exception."""
        if not callable(function):
            if inspect.iscoroutine(function):
                function.close()
            raise TypeError("a restart needs a function, so omit its parentheses: node.start(self.work, restart=True)")
        return self._start_task(self._run_until_done(function))

    def _start_task(self, coroutine: Coroutine[Any, Any, Any]) -> asyncio.Task[Any]:
        task = self._env.tasks.start(coroutine, name=f"{self.name} in the background")
        self.adopt(task, asyncio.current_task() if self.is_stopping else None)
        return task

    def adopt(self, task: asyncio.Task[Any] | None, creator: asyncio.Task[Any] | None = None) -> None:
        """Count a task among the user's, which :meth:`end_tasks` cancels as soon as its ``creator`` has ended."""
        if task is not None and task not in self._tasks:
            self._tasks[task] = creator
            task.add_done_callback(self._tasks.pop)

    async def end_tasks(self) -> None:
        """Refuse further calls, cancel the user's tasks, and wait for them. The caller limits the time.

        A second cancellation would interrupt a task's cleanup. So a task group gets to cancel its own tasks.
        """
        self.is_stopping = True
        now = asyncio.get_running_loop().time
        patient_until_s = now() + EARLIER_CANCEL_S
        cancelled: set[asyncio.Task[Any]] = set()
        while self._tasks:
            for task, creator in self._tasks.items():
                may_be_cleaning_up = task.cancelling() and now() < patient_until_s
                if not (creator in self._tasks or task in cancelled or may_be_cleaning_up):
                    cancelled.add(task)
                    task.cancel()
            await asyncio.sleep(CANCEL_POLL_S)

    async def _run_until_done(self, function: Callable[[], Any]) -> Any:
        """Return the first result of ``function``. The attempts end with the node, and the pauses bound their rate."""
        current_output.set(self.output)
        _is_in_start.set(False)
        loop = asyncio.get_running_loop()
        pause_s = RESTART_PAUSE_S
        where = getattr(function, "__name__", "task")
        reported: set[type] = set()  # A bug would otherwise be reported again after each pause.
        while True:
            began_s = loop.time()
            try:
                result = function()
                if inspect.iscoroutine(result):
                    where = result.__name__
                return await _result_of(result)
            except (Exception, SystemExit) as error:
                if is_outage(error) or type(main_error(error)) in reported:
                    self._count_failure(where, error)
                    self._env.log.warning("%s restarts %s", self.name, self.last_failure)
                else:
                    reported.add(type(main_error(error)))
                    self.report(where, error)
            finally:
                self.output.flush()
            if self.is_stopping and (task := asyncio.current_task()) and task.cancelling():  # Its cleanup has failed.
                raise asyncio.CancelledError
            if loop.time() - began_s >= HEALTHY_S:
                pause_s = RESTART_PAUSE_S
            await asyncio.sleep(pause_s)
            pause_s = min(2 * pause_s, RESTART_PAUSE_S_MAX)

    # start and stop

    def start(self) -> None:
        """Run the callbacks in the background, from now until the node stops."""
        self._membership.watchers.watch(lambda old, new, changes: self._on_view(new))
        self._env.tasks.start(self._live(), name=f"life of {self.name}")
        if self._source is not None and (wrong := misspelled(type(self.app), (self._source.source,), CALLBACKS)):
            self.output.note(f"{self._source.name}.{wrong[0]} is never called: did you mean {wrong[1]}?")

    async def stop(self) -> None:
        if hasattr(self.app, "on_stop") and not self.start_failure:
            await self._env.tasks.start(self._run("on_stop", self.app.on_stop), name=f"stop of {self.name}")

    def _on_view(self, view: View) -> None:
        self._view_changed.set()
        if self._membership.is_member and self._env.name in view.online:
            self.joined.set()

    async def _live(self) -> None:
        await _wait(self.joined, JOIN_WAIT_S)
        known = self._membership.view
        self.adopt(self._env.tasks.start(self._start(), name=f"start of {self.name}"))
        await self.started.wait()
        while hasattr(self.app, "on_ring_change") and not self.start_failure:
            await self._view_changed.wait()
            self._view_changed.clear()
            before = known
            known = self._membership.view
            joined = _only_in(known, before)
            left = _only_in(before, known)
            if joined or left or known.policy != before.policy:
                await self._run("on_ring_change", self.app.on_ring_change, joined, left)

    async def _start(self) -> None:
        self.begun.set()
        try:
            error = None
            if hasattr(self.app, "on_start"):
                error = await self._run("on_start", self.app.on_start, is_start=True)
        except asyncio.CancelledError:
            self.start_failure = "it was cancelled"
            self.started.set()
            raise
        if error is not None:
            self.start_failure = self.describe(error)
        self.started.set()

    async def wait_ready(self, timeout_s: float) -> None:
        """Wait until the service may be called. Raises a definite :class:`Unavailable` if it may not."""
        where = f"the service {self.name} on {self._env.name}"
        if not await _wait(self.started, timeout_s):
            if not self.joined.is_set():
                raise Unavailable(f"{where} is still starting: the node has not joined the cluster")
            raise Unavailable(
                f"{where} is still starting: its on_start has not returned; run a main loop, or calls of this service, "
                "in the background with node.start(...)",
                is_starting=True,
            )
        if self.is_stopping:
            raise Unavailable(f"{where} is stopping")
        if self.start_failure:
            raise Unavailable(f"{where} has failed in on_start; restart the node: {self.start_failure}")


async def _result_of(result: Any) -> Any:
    """Await what a user's function has returned, if necessary. Only a cancellation of this task passes as one."""
    try:
        return await result if inspect.isawaitable(result) else result
    except asyncio.CancelledError as error:
        if (task := asyncio.current_task()) is None or task.cancelling():
            raise
        text = "it awaited a task that was cancelled; catch asyncio.CancelledError around that await"
        raise RuntimeError(text).with_traceback(error.__traceback__) from None


async def _wait(event: asyncio.Event, timeout_s: float) -> bool:
    if not event.is_set():
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout_s):
                await event.wait()
    return event.is_set()


def _only_in(view: View, other: View) -> tuple[str, ...]:
    """Return the online nodes of ``view`` that ``other`` lacks. A node that has restarted counts as another node."""
    incarnations = {name: other.members[name].incarnation for name in other.online}
    return tuple(name for name in view.online if incarnations.get(name) != view.members[name].incarnation)
