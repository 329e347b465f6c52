"""Records what a user's program does in one run of a fault search: its calls, its output, and its unhandled errors.

A *call* is an operation (:mod:`gostore.store.client.operations`) that the user's code has asked for, in the workload or
in a service. The operations by which GoStore performs a call are no calls. A transaction is the exception: its reads
and its commit are calls of their own, because faults may come between them. So are the commits of ``set_many``, the
reads of ``read_many``, the batches of fsspec's calls, and the attempts of ``call_owner``.

A method of a lock, a lease or an election may make several calls, or none. Tokens address these calls, so they keep
their names. The story instead has one row for the method, under the name that the user wrote.

The log schedules nothing, so it does not change a run.
"""

from __future__ import annotations

import asyncio
import inspect
import sys
import traceback
from collections import Counter
from contextvars import ContextVar
from dataclasses import dataclass
from itertools import dropwhile, islice, takewhile
from typing import TYPE_CHECKING, Any, Final, NamedTuple
from weakref import WeakKeyDictionary

from gostore.common import sync_wrappers
from gostore.common.errors import OUTAGE_ERRORS
from gostore.common.events import Event
from gostore.common.usercode.module_origin import is_library_file
from gostore.common.usercode.runtime.error_reports import assertion_types, describe_user_error
from gostore.common.usercode.runtime.output_capture import RoutedStream, current_output
from gostore.common.usercode.runtime.output_interface import NOTE_CHARACTERS
from gostore.faults.nemesis import STOPPING
from gostore.sim.machines import determinism_guard
from gostore.sim.search.call_text import COORDINATION, call_name, describe_arguments, describe_call, describe_result
from gostore.sim.search.user_lines import COMPREHENSIONS, Line, LineFinder, is_user_frame
from gostore.store.client import operations, service_calls
from gostore.store.client.operations import Operation, Proceed
from gostore.store.comm.flow_control import UNANSWERED

if TYPE_CHECKING:
    from gostore.sim.clusters.store_cluster import SimCluster

CALLERS_MAX: Final = 3
"""How many of the user's lines identify a call. With one, all calls through a helper for retries would look alike."""

_BULK: Final = ("db.set_many", "fs.batches", "fs.read_many")
COMPOSITE: Final = (*_BULK, "db.transact", "transaction.commit", "transaction.exit", "service.call_owner")
_WAITING: Final = ("lock.acquire", "watch.next")
"""The calls that wait for other clients, and therefore stand in the story where they end."""

_PENDING: Final = "has not returned"
"""The result of a call that was still waiting when its process or the run ended."""

_BUGS: Final = (AttributeError, LookupError, NameError, TypeError)
"""The exceptions of a handler that is faulty itself. Any other one passes on the error that was being handled."""


_AWAITS: Final = inspect.CO_COROUTINE | inspect.CO_ASYNC_GENERATOR

_REVOKING: Final = ("coordination.revoke", "coordination.resign")
"""The methods whose revocation of a lease is a call. Elsewhere it only cleans up, and its errors are ignored."""

_WRAPPER_FILES: Final = (operations.__file__, service_calls.__file__, sync_wrappers.__file__)
ORIGIN_DEPTH: Final = 4
"""The frames of a coroutine's origin that reach through those wrappers to a caller outside the simulation."""

_CALLERS: Final[ContextVar[tuple[Line, ...]]] = ContextVar("callers", default=())
"""The lines that have begun the present composite operation, whose parts may run in other tasks."""


@dataclass(slots=True, eq=False)
class StoryRow:
    """One row of a report: a call, a line of output, or a fault. ``lines`` has the innermost line first."""

    time_s: float
    client: str
    text: str
    lines: tuple[Line, ...] = ()
    result: str = ""
    fault: str = ""


@dataclass(slots=True, eq=False, kw_only=True)
class Call(StoryRow):
    """A call of the user's program. It is the ``number``-th call with this ``name`` in its ``function``."""

    name: str
    number: int
    function: str
    site: object
    """The name and the calling lines, with those of installed packages."""
    task: int | None
    """The number of the calling task, or None if the call is a task of its own, as in ``gather(db.get(...))``."""
    process: str
    """The service's node, or else the task that the workload has started. Their leases stall together."""
    is_of_workload: bool = False
    is_read: bool = False
    has_succeeded: bool = False
    error: str = ""
    is_unanswered: bool = False
    """Whether the call has failed for lack of an answer, and not because of the data."""
    is_uncertain: bool = False
    """Whether such a call may have had its effect."""
    possible_faults: tuple[str, ...] = ()
    fault_word: str = ""
    """The kind of the fault that has been injected, if any."""
    crashing_node: str = ""
    faults_before: int = 0
    """How many faults at calls had begun before this call."""

    @property
    def address(self) -> tuple[str, str, int]:
        return self.function, self.name, self.number


class _Callers(NamedTuple):
    """The lines that have asked for an operation, the innermost first. ``is_origin`` if one has only created it."""

    lines: tuple[Line, ...] = ()
    is_origin: bool = False


class _Client(NamedTuple):
    name: str
    process: str


class CallLog:
    """The rows of one run's story. ``phase`` is "setup", "workload" or "check"."""

    def __init__(self, cluster: SimCluster, lines: LineFinder) -> None:
        self.rows: list[StoryRow] = []
        self.running: dict[Operation, Call] = {}
        self.phase = "setup"
        self.unhandled: dict[Line, str] = {}
        """The errors of faults that have ended a task, by the line that they came from."""
        self.early_errors: list[BaseException] = []
        """The errors of the calls that have ended before the workload."""
        self.lines = lines
        self.hidden: set[StoryRow] = set()
        """The rows for which another row of the same method stands in the story."""
        self.inlines_comprehensions = True
        """Whether a call that a comprehension creates counts as a call of the surrounding function."""
        self.in_comprehensions: set[tuple[str, str]] = set()
        """The surrounding function and the name of each such call."""
        self._methods: dict[Operation, list[StoryRow]] = {}
        self._latest: dict[str, Call] = {}
        """The call of each process that has last begun or ended."""
        self._ended_s: dict[str, float] = {}
        self._cluster = cluster
        self._numbers: Counter[tuple[str, str]] = Counter()
        self._task_numbers: Counter[str] = Counter()
        self._clients: WeakKeyDictionary[Any, _Client | None] = WeakKeyDictionary()
        self.unsubscribe = cluster.events.subscribe(self._on_event, ("note", "fault"))

    def _on_event(self, event: Event) -> None:
        data = event.data
        if event.kind == "note":
            self.rows.append(StoryRow(event.time_s, event.node, f"prints: {data['text']}"))
        elif data["fault"] != "link" and data["arguments"]:  # A heal of nothing ends every schedule.
            fault = describe_arguments(data["fault"], (), data["arguments"])
            row = StoryRow(event.time_s, "", "", fault=fault)
            node = data["arguments"].get("node")
            if data["fault"] in STOPPING and isinstance(node, str) and node in self._cluster.apps:
                self._locate(row, node)
                if data["fault"] != "pause":
                    self._ended_s[node] = event.time_s  # The calls of this process never end.
                    self._latest.pop(node, None)
            self.rows.append(row)

    def _locate(self, row: StoryRow, app: str) -> None:
        """Let the row of a fault name the call whose reply its app awaits, or else the app's latest call."""
        awaited = (call for call in self.running.values() if call.process == app and call.name not in _WAITING)
        call = next((call for call in awaited if call.time_s > self._ended_s.get(app, 0)), self._latest.get(app))
        row.client = app
        if call is not None and not call.fault:  # A fault at a call has its own row.
            row.text = f"{'during' if call in self.running.values() else 'after'} {call.text}"
            row.lines = call.lines

    @property
    def calls(self) -> list[Call]:
        return [row for row in self.rows if isinstance(row, Call)]

    # clients

    def create_task(self, loop: Any, coroutine: Any, **options: Any) -> Any:
        """Create a task of the workload, as its loop's task factory. One that runs the user's code is a new client."""
        loop.set_task_factory(None)
        try:
            task = loop.create_task(coroutine, **options)
        finally:
            loop.set_task_factory(self.create_task)
        client = self._client_of(asyncio.current_task(loop))
        frame = getattr(coroutine, "cr_frame", None)
        if frame is not None and is_user_frame(frame):
            self._task_numbers[coroutine.__name__] += 1
            name = f"{coroutine.__name__} {self._task_numbers[coroutine.__name__]}"
            client = _Client(name, name) if client is None else _Client(f"{client.process}/{name}", client.process)
        if self.phase != "check":  # The check's errors are no consequence of an injected error.
            self._clients[task] = client
        return task

    def _client_of(self, task: object) -> _Client | None:
        return None if task is None else self._clients.get(task)

    def current_client(self) -> _Client:
        loop: Any = self._cluster.sim.scheduler.current
        name = loop.name if loop.name in self._cluster.nodes else self.phase
        return self._client_of(asyncio.current_task(loop)) or _Client(name, name)

    # calls

    async def observe(self, operation: Operation, proceed: Proceed) -> Any:
        """Record an operation if it is a call of the user's program."""
        callers = self._callers(operation)
        if not callers.lines:
            return await proceed()
        if operation.name in COMPOSITE:
            _CALLERS.set(callers.lines)
            return await proceed()
        method = operation.parent
        while method is not None and method not in self._methods:
            method = method.parent
        if operation.name.startswith(COORDINATION):
            return await (proceed() if method else self._record_method(operation, proceed, callers))
        if operation.name == "lease.revoke" and not (method and method.name in _REVOKING):
            return await proceed()
        return await self._record(operation, proceed, callers, method)

    def _callers(self, operation: Operation) -> _Callers:
        """Return the user's lines that have asked for an operation, or none if it is a part of another call."""
        stack = islice(traceback.walk_stack(inspect.currentframe()), 1, None)  # from the caller on
        lines: list[Line] = []
        # Below the coroutines of the present task, the stack belongs to the event loop and to the search.
        for frame, number in takewhile(lambda step: step[0].f_code.co_flags & _AWAITS, stack):
            if frame.f_code is self._record.__code__:
                return _Callers()
            if is_user_frame(frame):
                lines.append(self.lines.of_frame(frame, number))
        # In `gather(db.get(...), ...)`, a call is a task of its own, and only its coroutine knows who has created it.
        # The same holds for a call from outside the simulation.
        task = asyncio.current_task()
        creators = getattr(task and task.get_coro(), "cr_origin", None) or ()
        origin = list(dropwhile(lambda creator: creator[0] in _WRAPPER_FILES, creators))
        if not self.lines.own(lines) and origin and not is_library_file(origin[0][0]):
            return _Callers((*dict.fromkeys(lines), self.lines.at(*origin[0])), is_origin=not lines)
        parent = operation.parent
        if not lines and parent is not None and (operation.name == "service.call" or parent.name in _BULK):
            return _Callers(_CALLERS.get())
        return _Callers(tuple(dict.fromkeys(lines)))

    def _quoted(self, callers: _Callers) -> tuple[Line, ...]:
        return tuple(self.lines.own(callers.lines) or callers.lines)[:CALLERS_MAX]

    def _function_of(self, callers: _Callers, name: str) -> str:
        """Return the function among whose calls a schedule counts this one."""
        function = callers.lines[0].function
        scopes = self.lines.scopes_of(callers.lines[0]) if callers.is_origin else []
        outer = next((scope for scope in scopes if scope not in COMPREHENSIONS.values()), None)
        if outer is None or outer == scopes[0] or function != outer:
            return function
        self.in_comprehensions.add((outer, name))
        return outer if self.inlines_comprehensions else scopes[0]

    async def _record_method(self, method: Operation, proceed: Proceed, callers: _Callers) -> Any:
        """Give a method of a lock, a lease or an election a row, which its calls take over one after the other."""
        classes = self._cluster.service_client.classes
        text = describe_call(method, classes)
        first = StoryRow(self._cluster.sim.now, self.current_client().name, text, self._quoted(callers), _PENDING)
        self.rows.append(first)
        rows = self._methods[method] = [first]
        try:
            result = await proceed()
        except (Exception, asyncio.CancelledError) as error:
            rows[-1].result = f"raises {type(error).__name__}"
            raise
        else:
            rows[-1].result = describe_result(method, result, classes)
            first.time_s = self._cluster.sim.now  # `wait_lost` stands where it ends.
            return result
        finally:
            del self._methods[method]

    async def _record(self, operation: Operation, proceed: Proceed, callers: _Callers, method: Operation | None) -> Any:
        sim = self._cluster.sim
        classes = self._cluster.service_client.classes
        client = self.current_client()
        name = call_name(operation)
        function = self._function_of(callers, name)
        self._numbers[function, name] += 1
        lines = self._quoted(callers)
        call = Call(
            *(sim.now, client.name, describe_call(method or operation, classes), lines, _PENDING),
            name=name,
            number=self._numbers[function, name],
            function=function,
            site=(name, lines, callers.lines[:CALLERS_MAX]),
            task=None if callers.is_origin else hash(asyncio.current_task()),
            process=client.process,
        )
        if method is not None:
            previous = self._methods[method][-1]
            previous.result = ""
            if not previous.fault:
                self.hidden.add(previous)
            self._methods[method].append(call)
        call.is_of_workload = self.phase == "workload" and client.process not in self._cluster.nodes
        call.is_read = operation.is_read
        if self.phase != "check":
            self._clients.setdefault(asyncio.current_task(), None)  # A service reports a dead task only after a while.
        self.rows.append(call)
        self.running[operation] = self._latest[call.process] = call
        try:
            result = await proceed()
        except (Exception, asyncio.CancelledError) as error:
            call.result = f"raises {type(error).__name__}"
            if self.phase == "setup":
                self.early_errors.append(error)
            if isinstance(error, UNANSWERED):
                call.is_unanswered, call.is_uncertain = True, not (error.definite or call.is_read)
            call.error = f"{type(error).__name__}: {getattr(error, 'message', error)}"
            raise
        else:
            call.result = describe_result(operation, result, classes)
            call.has_succeeded = True
            return result
        finally:
            del self.running[operation]
            self._latest[call.process] = call
            if name in _WAITING and (call.has_succeeded or call.error):
                call.time_s = sim.now

    # errors

    def note_failure(self, error: BaseException | None) -> None:
        """Note an exception that has ended a task, if it passes on an error that faults cause in correct code."""
        causes = [error]
        for cause in causes:  # The list grows.
            if isinstance(cause, (*OUTAGE_ERRORS, TimeoutError)) and (lines := self.lines.of_error(cause)):
                is_wrapped = error is not cause and not isinstance(error, BaseExceptionGroup)
                assert error is not None
                self.unhandled.setdefault(lines[0], describe_user_error(error) if is_wrapped else type(cause).__name__)
            elif isinstance(cause, BaseExceptionGroup):
                causes += cause.exceptions
            elif cause is not None and not isinstance(cause, _BUGS + assertion_types()):
                causes += {cause.__cause__ or cause.__context__}.difference(causes)

    def note_dead_clients(self, raised: BaseException | None) -> None:
        """Note the exceptions of tasks that nobody has received, or that the check has ``raised``."""
        for task in list(self._clients):
            if task.done() and (task._log_traceback or task._exception is raised):
                self.note_failure(task._exception)


class OutputTap(RoutedStream):
    """Replaces standard output within a block, and enters what the running simulation's test prints in the log.

    With ``is_shown``, it also passes that text on. The blocks of two taps may overlap, because a view replays a run in
    a thread of its own.
    """

    def __init__(self, log: CallLog, *, is_shown: bool) -> None:
        self._log = log
        self._is_shown = is_shown
        self._unfinished = ""
        self._scheduler = determinism_guard.current_scheduler()
        self._has_ended = False
        self._replaced: Any = sys.stdout
        self.original = self._replaced
        while isinstance(self.original, RoutedStream):  # Such a stream may later wrap this one, which would be a cycle.
            self.original = self.original.original

    def __enter__(self) -> None:
        sys.stdout = self

    def __exit__(self, *_: object) -> None:
        self._has_ended = True
        stream = sys.stdout if isinstance(sys.stdout, OutputTap) else self
        while isinstance(stream, OutputTap) and stream._has_ended:
            stream = stream._replaced
        sys.stdout = stream

    def write(self, text: str) -> int:
        scheduler = determinism_guard.current_scheduler()
        if scheduler is not self._scheduler and isinstance(self._replaced, OutputTap):
            return self._replaced.write(text)
        if scheduler is None or scheduler is not self._scheduler or current_output.get() is not None:
            return super().write(text)  # the output of another thread, or of a service
        *lines, self._unfinished = (self._unfinished + text).split("\n")
        client = self._log.current_client().name
        self._log.rows += [StoryRow(scheduler.now, client, f"prints: {line[:NOTE_CHARACTERS]}") for line in lines]
        return super().write(text) if self._is_shown else len(text)
