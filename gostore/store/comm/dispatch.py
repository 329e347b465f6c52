"""Dispatches requests to remote functions: routing, concurrency limits, and conversion of exceptions to replies."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from contextlib import nullcontext
from contextvars import Context, copy_context
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final

from gostore.common.adaptive_timeouts import Pace
from gostore.common.errors import (
    GoStoreError,
    InternalError,
    PolicyError,
    TooLarge,
    Unavailable,
    UnknownFunction,
    UnknownService,
)
from gostore.common.events import EventId, current_cause
from gostore.common.system.env import Env, is_cancellation
from gostore.store.comm import wire
from gostore.store.comm.admission import Admission, Demand, demand_of
from gostore.store.comm.call_constants import UNIT_BYTES
from gostore.store.comm.call_table import BATCHED, FUNCTIONS, UNDECLARED
from gostore.store.comm.calls import Session
from gostore.store.comm.flow_control import Turn
from gostore.store.comm.service_decorators import Call, Function, Redirect, Reply, current_call, functions_of
from gostore.store.comm.wire import ERROR, RESPONSE, Frame, Origin

if TYPE_CHECKING:
    from gostore.store.comm.endpoint import Endpoint

# Maximum numbers of running and of queued requests per service; further requests fail with Unavailable. Handlers may
# wait for calls to other nodes, so the first limit must be generous. Synchronous functions are not counted.
# Requests for data wait for admission instead, and have limits of their own, so that they crowd out nothing else.
RUNNING_MAX: Final = 1024
WAITING_MAX: Final = 4096
# Maximum memory held by one service's running and queued requests; further requests fail with Unavailable.
REQUESTS_SIZE_BYTES_MAX: Final = 512 * 1024 * 1024

# The service that a stopping node still serves. Callers ping it, and would otherwise abandon their pending calls.
SERVED_TO_THE_END: Final = "admin"

DECLINED: Final = "declined"
"""The detail of an error that a user's function raised before any write or call: another node may be asked."""

_REPORTS: Final = ("admin.status", "admin.groups", "admin.inventory")
"""Only this process can answer these, and a late answer does no harm. So they are served just after a stall too."""


class Answer:
    """A serialized response or error, cached until the caller acknowledges it.

    ``serial`` identifies the TCP connection that it was written to, or is 0.
    """

    __slots__ = ("body", "data", "kind", "resends", "serial", "size_bytes")

    def __init__(self, kind: int, body: bytes, data: bytes | memoryview = b"") -> None:
        self.kind = kind
        self.body = body
        self.data = data
        self.size_bytes = len(body) + len(data)
        self.serial = 0
        self.resends = 0


def error_answer(error: GoStoreError) -> Answer:
    try:
        body = wire.pack(error.to_wire())
    except TypeError, ValueError, OverflowError:
        body = wire.pack([*error.to_wire()[:-1], {}])
    return Answer(ERROR, body)


@dataclass(slots=True, eq=False, repr=False)
class Job:
    """An incoming request or one-way message (cast) that is to be run.

    ``session`` is the caller's duplicate-detection state, or None for a cast. The reply goes to ``origin``, the
    original caller.
    """

    frame: Frame
    origin: Origin
    session: Session | None
    deadline_s: float
    cause: EventId | None
    runtime: ServiceRuntime = field(init=False)
    function: Function = field(init=False)


@dataclass(slots=True, eq=False)
class ServiceRuntime:
    """The runtime state of a registered service: its functions, its running and queued requests, and their size."""

    name: str
    functions: dict[str, Function]
    demand_of: Callable[[str, Sequence[Any], bytes], Demand] = demand_of
    requests: int = 0
    running: int = 0
    size_bytes: int = 0
    waiting: deque[tuple[Job, Context]] = field(default_factory=deque)
    """Queued jobs, each with its own context, so that it inherits nothing from the job whose slot it takes."""


class Dispatcher:
    """Runs incoming RPC requests and passes on their replies (see :meth:`bind`). Async handlers run as node tasks."""

    def __init__(self, env: Env, message_size_bytes_max: int, large_size_bytes: int, pace: Pace) -> None:
        self._env = env
        self._pace = pace
        self._size_max = message_size_bytes_max
        self._large_size_bytes = large_size_bytes
        self._runtimes: dict[str, ServiceRuntime] = {}
        self._routes: dict[bytes, tuple[ServiceRuntime, Function]] = {}
        self.at_once: dict[bytes, Function] = {}
        """The synchronous functions by route. They run immediately, without a task."""
        self.acting_routes: set[bytes] = set()
        """The routes of the services that set ``acts_before_redirect``: no error after their redirect is definite."""
        self.admission = Admission(env.name)
        pace.on_forget.append(self.admission.reset)
        self._data_requests = ServiceRuntime("data", {})  # counts the requests that are subject to admission
        self.casts_failed = 0
        self._failures: dict[str, int] = {}
        self._finished: asyncio.Event | None = None
        """Created when the node starts to shut down, and set once all accepted requests have been answered."""

    def bind(
        self,
        endpoint: Endpoint,
        finish: Callable[[Job, Answer], None],
        redirect: Callable[[Job, str], None],
        room: Callable[[Job], Awaitable[None]],
    ) -> None:
        """Connect the dispatcher of incoming requests to its RPC endpoint.

        ``finish`` sends a reply, ``redirect`` forwards a request, and ``room`` waits until a large reply can be sent.
        """
        self._loop = asyncio.get_running_loop()
        self._endpoint = endpoint
        self._finish = finish
        self._redirect = redirect
        self._room = room

    @property
    def running(self) -> int:
        return self._data_requests.running + sum(runtime.running for runtime in self._runtimes.values())

    @property
    def requests(self) -> dict[str, int]:
        """Number of requests received since startup, by service. One-way messages are not counted."""
        return {name: runtime.requests for name, runtime in sorted(self._runtimes.items())}

    def register(self, service: object) -> None:
        """Make a service's remote functions callable as ``service.function``.

        Raises ``TypeError`` if the object is not a service and ``ValueError`` for a taken name.
        """
        name, functions = functions_of(service)
        if name in self._runtimes:
            raise ValueError(f"service {name!r} is registered twice at {self._env.name}")
        runtime = self._runtimes[name] = ServiceRuntime(name, functions, getattr(service, "demand_of", demand_of))
        for function in functions.values():
            self._routes[function.name.encode()] = (runtime, function)
            if getattr(service, "acts_before_redirect", False):
                self.acting_routes.add(function.name.encode())
            if not function.waits:
                self.at_once[function.name.encode()] = function

    def start(self, job: Job) -> None:
        """Run an incoming request, or queue it at its service's concurrency limit.

        It fails at once if it cannot run.
        """
        target = self._routes.get(job.frame.route)
        if target is None:
            self.fail(job, self._unknown(job.frame.route))
            return
        runtime, job.function = target
        # A stopping node still serves its own requests, which are part of work that it has accepted.
        is_refused = self._finished is not None and job.session is not None and job.origin.name != self._env.name
        if is_refused and runtime.name != SERVED_TO_THE_END:
            self.fail(job, Unavailable(f"{self._env.name} is stopping: ask another node"))
            return
        job.runtime = runtime
        if job.session is not None:
            runtime.requests += 1
        if not job.function.waits:
            copy_context().run(self._run_at_once, job)
            return
        is_for_data = FUNCTIONS.get(job.function.name, UNDECLARED).cost > 0
        if is_for_data:
            runtime = job.runtime = self._data_requests
        waiting = runtime.running - RUNNING_MAX if is_for_data else len(runtime.waiting)
        if runtime.size_bytes + job.frame.size_bytes > REQUESTS_SIZE_BYTES_MAX or waiting >= WAITING_MAX:
            message = f"{self._env.name}: {runtime.name} is overloaded ({waiting} requests wait)"
            self.fail(job, self.admission.overloaded(job.function.name) if is_for_data else Unavailable(message))
            return
        runtime.size_bytes += job.frame.size_bytes
        if is_for_data or runtime.running < RUNNING_MAX:
            self._launch(job)
        else:
            runtime.waiting.append((job, copy_context()))

    async def finish(self) -> None:
        """Reject new requests from other processes, and wait until all earlier ones have been answered."""
        self._finished = asyncio.Event()
        self._note_finished(self._finished)
        await self._finished.wait()

    def _note_finished(self, finished: asyncio.Event) -> None:
        runtimes = (self._data_requests, *self._runtimes.values())
        if not any(runtime.running for runtime in runtimes if runtime.name != SERVED_TO_THE_END):
            finished.set()

    def _unknown(self, route: bytes) -> GoStoreError:
        service, _, function = route.decode(errors="replace").partition(".")
        runtime = self._runtimes.get(service)
        if runtime is None:
            known = ", ".join(sorted(self._runtimes)) or "none"
            return UnknownService(f"{self._env.name} has no service {service!r}; its services: {known}")
        known = ", ".join(name for name in runtime.functions if not name.startswith("gostore_"))
        return UnknownFunction(f"{service} has no remote function {function!r}; it has: {known}")

    def _launch(self, job: Job) -> None:
        job.runtime.running += 1
        try:
            self._env.tasks.start(self._run(job), name=job.function.name)
        except RuntimeError:  # the node is stopping: send no reply; the caller retries until its deadline
            job.runtime.running -= 1

    async def _run(self, job: Job) -> None:
        try:
            stood_s = 0.0 if job.session is None else self._pace.stood_s(self._loop.time())
            if stood_s and job.function.name not in _REPORTS:
                job.deadline_s -= stood_s
            call = self._enter(job)
            if call is None:
                return
            answer: Answer | None
            try:
                args = job.function.arguments(job.frame.body)
                # A lone operation needs no turn. A batch does, so that the window grows before the next round comes.
                cost = FUNCTIONS.get(job.function.name, UNDECLARED).cost
                if cost == BATCHED or (cost and job.runtime.running > 1):
                    async with self._turn(job, args, call):
                        result = await job.function.run(call, *args)
                else:
                    result = await job.function.run(call, *args)
                answer = self._answer(job, result) if job.session is not None else None
            except Exception as error:
                answer = None if is_cancellation(asyncio.current_task(), error) else self._failed(job, error)
            except asyncio.CancelledError as error:
                task = asyncio.current_task()
                if task is None or task.cancelling():
                    raise  # the node is stopping
                cancelled = RuntimeError("a task that the remote function awaited was cancelled")
                cancelled.__cause__ = error
                answer = self._failed(job, cancelled)
            finally:
                call.finished = True
            if answer is not None:
                if answer.size_bytes > self._large_size_bytes and job.session is not None:
                    await self._room(job)
                self._finish(job, answer)
        finally:
            self._leave(job)

    def _turn(self, job: Job, args: list[Any], call: Call) -> Turn | nullcontext[None]:
        """Return a request's turn in the node's admission control, unless it has no cost."""
        runtime, function = self._routes[job.frame.route]
        demand = runtime.demand_of(function.name, args, call.data)
        cost = demand.operations * demand.cost + job.frame.size_bytes // UNIT_BYTES
        left_s = job.deadline_s - self._loop.time()
        return Turn(self.admission, demand.lane, function.name, cost, left_s) if cost else nullcontext()

    def _run_at_once(self, job: Job) -> None:
        """Run a synchronous handler without a task, in the event loop iteration in which its message arrived."""
        call = self._enter(job)
        if call is None:
            return
        answer: Answer | None
        try:
            result = job.function.run(call, *job.function.arguments(job.frame.body))
            answer = self._answer(job, result) if job.session is not None else None
        except Exception as error:  # every error of a service is sent to its caller
            answer = self._failed(job, error)
        finally:
            call.finished = True
        if answer is not None:
            self._finish(job, answer)

    def run_cast(self, function: Function, frame: Frame, call: Call) -> None:
        """Run the synchronous handler of a one-way message. Call it in a new ``contextvars`` context.

        A request record (:class:`Job`) is created only if the handler fails.
        """
        current_call.set(call)
        try:
            function.run(call, *function.arguments(frame.body))
        except Exception as error:  # every error of a service is reported
            job = Job(frame, Origin(call.source, 0, call.source_address, 0), None, call.deadline_s, None)
            job.function = function
            self._failed(job, error)
        finally:
            call.finished = True

    def _enter(self, job: Job) -> Call | None:
        """Create and return an RPC handler's context (:class:`Call`), and make it the current one.

        If the request's deadline has passed, fail the request and return None.
        """
        if self._loop.time() >= job.deadline_s:
            self.fail(job, Unavailable(f"{job.function.name}: its deadline passed before it could start"))
            return None
        if job.cause is not None:
            current_cause.set(job.cause)
        origin = job.origin
        frame = job.frame
        call = Call(origin.name, origin.address, bytes(frame.data), job.deadline_s, self._endpoint, frame.epoch)
        call.is_one_way = job.session is None
        current_call.set(call)
        return call

    def _leave(self, job: Job) -> None:
        runtime = job.runtime
        runtime.size_bytes -= job.frame.size_bytes
        runtime.running -= 1
        if runtime.waiting:
            following, context = runtime.waiting.popleft()
            context.run(self._launch, following)
        elif self._finished is not None:
            self._note_finished(self._finished)

    def _failed(self, job: Job, error: Exception) -> Answer | None:
        """Return the error reply for a handler's exception.

        For a :class:`Redirect`, forward the request and return None.
        """
        if isinstance(error, Redirect):
            self._redirect(job, error.to)
            return None
        if isinstance(error, PolicyError):
            error.details.setdefault("node", self._env.name)  # every node has its own copy of the class
        if isinstance(error, GoStoreError) and not isinstance(error, InternalError):
            return self._error(job, error)
        self._report(job.function.name, error)
        if not isinstance(error, InternalError):
            error = InternalError(f"{job.function.name} at {self._env.name}: {type(error).__name__}: {error}")
        return self._error(job, error)

    def _report(self, function: str, error: Exception) -> None:
        """Log an unexpected exception from a remote function.

        Only the 1st, 2nd, 4th, 8th... failure is also published as an event, so that a function that always fails does
        not flood the event log.
        """
        self._env.log.error("%s failed", function, exc_info=error)
        count = self._failures[function] = self._failures.get(function, 0) + 1
        if not count & (count - 1):
            self._env.events.publish("task_failed", task=function, error=f"{type(error).__name__}: {error}")

    def _answer(self, job: Job, result: Any) -> Answer:
        value, data = (result.value, result.data) if isinstance(result, Reply) else (result, b"")
        try:
            answer = Answer(RESPONSE, wire.pack(value), data)
        except (TypeError, ValueError, OverflowError) as error:
            raise InternalError(f"{job.function.name} returned a value that cannot be serialized: {error}") from None
        if answer.size_bytes > self._size_max:
            raise TooLarge(
                f"{job.function.name}: an answer of {answer.size_bytes} bytes; message_size_bytes_max allows "
                f"{self._size_max}: request less data per call",
                definite=False,
            )
        return answer

    def _error(self, job: Job, error: GoStoreError) -> Answer:
        if job.frame.hops and job.frame.route in self.acting_routes:
            error.definite = False
            error.details.pop(DECLINED, None)
        if job.session is None:
            self.casts_failed += 1
            self._env.log.warning("cast %s failed: %s", job.frame.route.decode(errors="replace"), error)
        return error_answer(error)

    def fail(self, job: Job, error: GoStoreError) -> None:
        """Send ``error`` as the reply to an incoming request. For a one-way message, only count and log it."""
        self._finish(job, self._error(job, error))
