"""Runs a student's application inside the sandbox process, while the store runs in the grader.

Theory of operation
-------------------
Each simulated process, such as one incarnation of a node, is a :class:`Guest` with its own copy of the student's module
and its own event loop. That loop has no clock and no sockets. The grader gives it a *turn*, with the time and at most
one message. The loop then runs until it is idle, and the guest answers with its own messages and its next timer.

Each task of the application has a *lane* to one task in the grader (:mod:`gostore.lab.sandbox.store_host`), so a fault
search sees the same tasks as without a sandbox. On a lane, either side sends ``call``, and waits for ``return`` or
``raise``. Calls nest, as when ``db.transact`` calls the student's function, which reads. A plain method, such as
``node.owners``, cannot wait for another turn, so the guest *consults* the grader in the middle of one.

The store only passes on the outcome of a *callback*, which is a function or a coroutine among a call's arguments. That
outcome therefore stays in the guest, and the application gets its own result or exception back, and no copy.
"""

from __future__ import annotations

import asyncio
import inspect
import itertools
import logging
import math
import random
import sys
import traceback
from collections.abc import Callable, Coroutine, Iterable, Iterator
from contextlib import contextmanager, suppress
from functools import cache
from types import FrameType, SimpleNamespace
from typing import Any, Final, NamedTuple, NoReturn
from weakref import WeakKeyDictionary

from gostore.common.errors import NotSupported, PolicyError, encodable
from gostore.common.policy_slots import SLOTS
from gostore.common.user_arguments import read_signature
from gostore.common.usercode.module_origin import SYNCHRONIZATION, imported
from gostore.common.usercode.runtime.bounded_iterators import EndlessLoop
from gostore.common.usercode.runtime.class_contract import instantiate
from gostore.common.usercode.runtime.environment import ProtocolEnvironment
from gostore.common.usercode.runtime.error_reports import describe_user_error, line_of
from gostore.common.usercode.runtime.output_capture import NodeOutput
from gostore.common.usercode.runtime.output_interface import NOTE_CHARACTERS
from gostore.common.usercode.runtime.step_limit import STEPS_MAX
from gostore.common.usercode.runtime.virtual_time import Clock
from gostore.lab.sandbox.store_values import ValueCodec, describe_error, rebuild_error
from gostore.protocol.class_discovery import value_classes_in
from gostore.protocol.class_loading import Program
from gostore.protocol.value_classes import NodeClasses
from gostore.store.user_services.decorators import CALLBACKS, SLOT, functions_of, name_of
from gostore.store.user_services.task_failures import watch_failures

CREATE, CALL_METHOD, CALL_FUNCTION = range(3)
"""The numbers of the functions that every guest offers to the grader."""

LINES_MAX: Final = 10
"""How many of the student's lines are sent with a call or an exception."""

CAUSES_MAX: Final = 8
"""How many causes of an exception are sent."""

NOTES_MAX: Final = 1_000
"""The lines of output of one process that reach the story."""


_BLOCKING: Final = "time.sleep() blocks the whole process; write `await asyncio.sleep(seconds)`"
_ENDLESS: Final = f"the program takes more than {STEPS_MAX:,} steps without waiting; check for an endless loop"

Lines = list[tuple[str, int]]


class _SteppedLoop(asyncio.BaseEventLoop):
    """An event loop whose time is set from outside."""

    now_s = 0.0
    _selector = SimpleNamespace(select=lambda timeout: [])
    _ready: Any
    _scheduled: Any
    _run_once: Any

    def time(self) -> float:
        return self.now_s

    def _process_events(self, events: object) -> None: ...

    def _write_to_self(self) -> None: ...

    def run_in_executor(self, *_: Any) -> NoReturn:  # type: ignore[override]
        raise NotSupported("the timing of a thread cannot be replayed; call the function directly")

    def run_until_idle(self) -> float:
        """Run all that is due, and return the time of the next timer, which may be infinite."""
        self._run_once()
        while self._ready:  # The step limit ends a program that keeps the loop busy.
            self._run_once()
        return min((timer.when() for timer in self._scheduled if not timer.cancelled()), default=math.inf)


@contextmanager
def _running(loop: asyncio.AbstractEventLoop | None, task: Any = None) -> Iterator[None]:
    """Switch to a loop and its task within a block. Without a sandbox, the grader's own loop is running meanwhile."""
    tasks: Any = asyncio.tasks
    outer = asyncio._get_running_loop()
    outer_task = outer and asyncio.current_task(outer)
    if outer_task is not None:
        tasks._leave_task(outer, outer_task)
    asyncio._set_running_loop(loop)
    if task is not None:
        tasks._enter_task(loop, task)
    try:
        yield
    finally:
        if task is not None:
            tasks._leave_task(loop, task)
        asyncio._set_running_loop(outer)
        if outer_task is not None:
            tasks._enter_task(outer, outer_task)


class _Environment(ProtocolEnvironment):
    """All of Python, with the clocks and the random numbers of a simulated process. The sandbox sets the limits."""

    on_blocking: Callable[[BaseException], None]

    def builtins(self) -> dict[str, Any]:
        return super().builtins() | {"open": open, "__import__": self.modules.find}

    def sleep(self, seconds: float) -> None:
        error = NotSupported(_BLOCKING)
        self.on_blocking(error)
        raise error

    def _make(self, name: str) -> Any:
        return imported(name) if name in SYNCHRONIZATION else super()._make(name)


class _Original(NamedTuple):
    """The result or the exception of a callback."""

    value: Any
    is_raised: bool = False


class _Proxy:
    """Stands for a handle in the grader. :func:`_proxy_class` adds the members of each kind."""

    def __init__(self, guest: Guest, number: int) -> None:
        self._guest = guest
        self._number = number

    def __getattr__(self, name: str) -> NoReturn:
        raise AttributeError(f"{type(self).__name__} has no member {name!r} that a graded program may use")

    def __repr__(self) -> str:
        return f"<{type(self).__name__}>"


@cache
def _proxy_class(kind: str, awaited: str, called: str, read: str) -> type[_Proxy]:
    def awaiting(name: str) -> Callable[..., Any]:
        return lambda self, /, *args, **keywords: self._guest.request(self, name, args, keywords)

    def consulting(name: str) -> Callable[..., Any]:
        return lambda self, /, *args, **keywords: self._guest.consult(self, name, args, keywords)

    members: dict[str, Any] = {name: awaiting(name) for name in awaited.split()}
    members |= {name: consulting(name) for name in called.split()}
    members |= {name: property(consulting(name)) for name in read.split()}
    adapters = {
        "__await__": ("__await__", lambda self: awaiting("__await__")(self).__await__()),
        "__aexit__": ("__aexit__", lambda self, _, error, __: awaiting("__aexit__")(self, error)),
        "__anext__": ("__aiter__", lambda self: self),
    }
    members |= dict(adapter for name, adapter in adapters.items() if name in members)
    return type(kind, (_Proxy,), members)


class Guest:
    """One simulated process of the student's application. ``consult`` sends a question to the grader."""

    def __init__(self, program: Program, consult: Callable[[Any], Any], seed: int) -> None:
        self._program = program
        self._consult = consult
        self._loop = _SteppedLoop()
        self._outer: tuple[Any, Any] = (None, None)
        """The loop and the task that were running when this turn began."""
        self._wall_s = 0.0
        self._outbox: list[Any] = []
        self._notes = 0
        self._fatal: list[Any] = []
        """The reason why the check cannot go on, and its line."""
        self._has_ended = False
        self._rng = random.Random(seed)
        self._environment = _Environment(self._rng, self._note, Clock(lambda: self._wall_s, self._loop.time, 0.0))
        self._environment.on_blocking = self._note_blocking
        self._output = NodeOutput(self._note)
        self._globals: dict[str, Any] = {}
        self._app: Any = None
        classes = NodeClasses(lambda _: value_classes_in(self._globals.values(), self._modules()))
        self._values = ValueCodec(classes, self._refer, self._keep, self._resolve)
        self._kept: list[Any] = [self._create, self._call_method, self._call_function]
        """The objects to which the grader may refer, by number."""
        self._callbacks: set[int] = set()
        """The numbers of the kept objects that were arguments of a handle's method."""
        self._proxies: dict[int, _Proxy] = {}
        self._inboxes: dict[int, asyncio.Queue[Any]] = {}
        self._lanes: dict[asyncio.Task[Any] | None, int] = {}
        self._origins: WeakKeyDictionary[Any, Lines] = WeakKeyDictionary()
        """The line that has created each coroutine of a handle's method."""
        self._numbers = itertools.count(1)

    def _modules(self) -> list[Any]:
        return list(self._environment.modules.loaded.values())

    # what the grader may call

    def _definition(self, name: str) -> Any:
        if not self._globals:
            self._globals = self._program.load_globals(self._environment)
            self._watch_tasks()
        if name not in self._globals:
            missing = describe_user_error(
                NameError(f"name {name!r} is not defined", name=name), self._program.source.source
            )
            raise PolicyError(missing)
        return self._globals[name]

    def describe(self, name: str, parameters: list[str]) -> Any:
        """Check a service class, and return its name, the parameters of its remote functions, and its callbacks."""
        cls = self._definition(name)
        SLOTS[SLOT].check(cls, parameters)
        functions = {
            function: [_describe_parameter(one) for one in read_signature(method).parameters.values()]
            for function, method in functions_of(cls).items()
        }
        return name_of(cls), functions, [callback for callback in CALLBACKS if hasattr(cls, callback)]

    def _create(self, name: str, node: _Proxy, parameters: dict[str, Any]) -> None:
        cls = self._definition(name)
        vars(node).update(random=self._rng, log=logging.Logger(name_of(cls), logging.INFO))
        self._app = instantiate(cls, "node", node, parameters)

    def _call_method(self, name: str, args: list[Any], keywords: dict[str, Any]) -> Any:
        return getattr(self._app, name)(*args, **keywords)

    def _call_function(self, name: str, args: list[Any], keywords: dict[str, Any]) -> Any:
        return self._definition(name)(*args, **keywords)

    # turns

    def turn(self, wall_s: float, steady_s: float, message: list[Any] | None) -> list[Any]:
        """Take a message, or the passing of time. Return the messages for the grader, and the next timer."""
        self._wall_s = wall_s
        self._loop.now_s = steady_s
        self._environment.steps.allow()
        outer = asyncio._get_running_loop()
        self._outer = outer, outer and asyncio.current_task(outer)
        timer_s = math.inf
        try:
            with _running(self._loop), self._output.captured():
                self._receive(message)
                timer_s = self._loop.run_until_idle()
        except (SystemExit, KeyboardInterrupt) as error:  # A task does not keep these to itself.
            self._note_fatal(error)
        if self._environment.steps.exhausted:
            self._note_fatal(EndlessLoop())
        return ["fatal", *self._fatal] if self._fatal else ["idle", self._take_messages(), timer_s]

    def _receive(self, message: list[Any] | None) -> None:
        match message:
            case ["cancel", lane]:
                for task in [task for task, own in self._lanes.items() if task and own == lane]:
                    task.cancel()
            case [_, lane, *_] if lane in self._inboxes:
                self._inboxes[lane].put_nowait(message)
            case ["call", lane, *call]:
                self._open(lane, asyncio.Task(self._answer(lane, *call), loop=self._loop))

    def _take_messages(self) -> list[Any]:
        messages, self._outbox = self._outbox, []
        return messages

    def _note(self, text: str) -> None:
        self._notes += 1
        if self._notes <= NOTES_MAX:
            self._outbox.append(["print", encodable(text[:NOTE_CHARACTERS])])
        elif self._notes == NOTES_MAX + 1:
            self._outbox.append(["print", f"(the output after {NOTES_MAX:,} lines is left out)"])

    def _note_blocking(self, error: BaseException) -> None:
        lines = self._lines(traceback.walk_stack(sys._getframe()))
        self._fatal = self._fatal or [str(error), lines[-1][1] if lines else 0]

    def _note_fatal(self, error: BaseException) -> None:
        """Keep the first exception that must end the check, whether or not the program catches it."""
        is_endless = self._environment.steps.exhausted
        if not self._fatal and (is_endless or isinstance(error, SystemExit | KeyboardInterrupt)):
            reason = _ENDLESS if is_endless else describe_user_error(error)
            self._fatal = [reason, line_of(error, self._program.source)[0]]

    def end(self) -> None:
        """Discard this process as a crash does, without running a ``finally`` block."""
        self._has_ended = True
        self._environment.steps.allow()
        self._environment.steps.halt()
        self._loop.set_exception_handler(lambda loop, context: None)
        with self._output.captured():
            for coroutine in [*(task.get_coro() for task in self._lanes if task), *self._kept, *self._origins]:
                if inspect.iscoroutine(coroutine):
                    with suppress(BaseException):
                        coroutine.close()
        self._loop.close()

    # lanes

    def _watch_tasks(self) -> None:
        """Give each new task a lane, and report the exceptions that nobody receives, as a node does."""
        self._loop.set_task_factory(self._create_task)
        self._loop.set_exception_handler(lambda loop, context: None)
        app = type("App", (), {"__module__": self._globals["__name__"]})()
        life: Any = SimpleNamespace(app=app, output=self._output, report=self._report, adopt=lambda task, creator: None)
        watch_failures(self._loop, [life])

    def _report(self, where: str, error: BaseException) -> None:
        self._note_fatal(error)
        self._outbox.append(["failure", where, self._values.pack(error)])

    def _create_task(self, loop: Any, coroutine: Any, **options: Any) -> asyncio.Task[Any]:
        task: asyncio.Task[Any] = asyncio.Task(coroutine, loop=loop, **options)
        lane = -next(self._numbers)  # The grader's lanes are positive.
        frame = getattr(coroutine, "cr_frame", None)
        name = frame.f_code.co_name if frame and self._is_own(frame) else ""
        self._outbox.append(["task", lane, self._present_lane(), name, self._origins.get(coroutine, [])])
        self._open(lane, task)
        return task

    def _present_lane(self) -> int:
        return self._lanes.get(asyncio.current_task(self._loop), 0)

    def _open(self, lane: int, task: asyncio.Task[Any]) -> None:
        def close(_: object) -> None:
            del self._inboxes[lane], self._lanes[task]
            if lane < 0:
                self._outbox.append(["return", lane, self._values.pack(None)])
            if self._environment.steps.exhausted and not task.cancelled() and (error := task.exception()):
                self._note_fatal(error)

        self._inboxes[lane] = asyncio.Queue()
        self._lanes[task] = lane
        task.add_done_callback(close)

    async def _answer(self, lane: int, number: int, data: bytes) -> None:
        """Run a function or a coroutine for the grader."""
        is_callback = number in self._callbacks
        try:
            work = self._kept[number]
            value = work if inspect.iscoroutine(work) else work(*self._values.unpack(data))
            value = await value if inspect.isawaitable(value) else value
            reply = ["return", lane, self._values.pack(_Original(value) if is_callback else value)]
        except GeneratorExit:
            raise
        except BaseException as error:
            self._note_fatal(error)
            is_own = is_callback and "number_in_grader" not in vars(error)  # The store may add to its own errors.
            reply = ["raise", lane, self._values.pack(_Original(error, is_raised=True) if is_own else error)]
        self._outbox.append(reply)

    def _pack_arguments(self, args: Any, keywords: Any) -> bytes:
        first = len(self._kept)
        data = self._values.pack([args, keywords])
        self._callbacks.update(range(first, len(self._kept)))
        return data

    def request(self, proxy: _Proxy, name: str, args: Any, keywords: Any) -> Coroutine[Any, Any, Any]:
        """Return a coroutine that awaits a method of a handle."""
        if self._has_ended:  # An `async with` block of a crashed process must not clean up.
            raise GeneratorExit
        coroutine: Any = self._request(proxy._number, name, self._pack_arguments(args, keywords))
        coroutine.__name__ = name
        coroutine.__qualname__ = f"{type(proxy).__name__}.{name}"  # for the warning about a forgotten `await`
        self._origins[coroutine] = self._lines(traceback.walk_stack(sys._getframe()))[-1:]
        return coroutine  # type: ignore[no-any-return]

    async def _request(self, *call: Any) -> Any:
        lane = self._present_lane()
        inbox = self._inboxes[lane]
        serial = next(self._numbers)
        stack = traceback.walk_stack(sys._getframe())
        # The grader's stack already has the lines of the call within which it has called back.
        frames = itertools.takewhile(lambda step: step[0].f_code is not Guest._answer.__code__, stack)
        self._outbox.append(["call", lane, serial, *call, self._lines(frames)])
        cancelled = None
        while True:
            try:
                word, _, *rest = await inbox.get()
            except asyncio.CancelledError as error:  # The call must end in the grader first, where a lock cleans up.
                cancelled = error
                self._outbox.append(["cancel", lane, serial])
                continue
            if word == "call":
                await self._answer(lane, *rest)
            elif cancelled is not None:
                self._values.unpack(*rest)  # The grader describes each handle only once.
                raise cancelled
            else:
                return self._outcome(word, *rest)

    def consult(self, proxy: _Proxy, name: str, args: Any, keywords: Any) -> Any:
        """Call a plain method of a handle, or read an attribute, within the present turn."""
        if self._has_ended:
            raise GeneratorExit
        call = [self._present_lane(), proxy._number, name, self._pack_arguments(args, keywords)]
        with _running(*self._outer):
            _, answer = self._consult(["consult", self._take_messages(), call])
        return self._outcome(*answer)

    def _outcome(self, word: str, data: bytes) -> Any:
        value = self._values.unpack(data)
        if word == "raise":
            raise value
        return value

    def _is_own(self, frame: FrameType) -> bool:
        return frame.f_code.co_filename == self._program.source.filename

    def _lines(self, frames: Iterable[tuple[FrameType, int]]) -> Lines:
        """Return the student's innermost lines among ``frames``, which run outwards. The result runs inwards."""
        lines = ((frame.f_code.co_qualname, line or 0) for frame, line in frames if self._is_own(frame))
        return list(itertools.islice(lines, LINES_MAX))[::-1]

    # values

    def _refer(self, value: Any) -> list[Any] | None:
        if isinstance(value, _Proxy):
            return ["handle", value._number]
        if isinstance(value, _Original):
            kept = self._keep(value.value)
            return ["original", kept[1], self._refer(value.value)] if value.is_raised else kept
        if isinstance(value, BaseException):
            return self._refer_to_error(value, CAUSES_MAX)
        if inspect.iscoroutine(value) or (callable(value) and not isinstance(value, type)):
            self._kept.append(value)
            name = str(getattr(value, "__name__", "task"))
            return ["function", len(self._kept) - 1, name, inspect.iscoroutine(value)]
        return None

    def _refer_to_error(self, error: BaseException, causes_max: int) -> list[Any]:
        lines = self._lines(reversed(list(traceback.walk_tb(error.__traceback__))))
        if (number := vars(error).get("number_in_grader")) is not None:
            return ["error", number, lines, None]
        cause = error.__cause__ or error.__context__
        chain = self._refer_to_error(cause, causes_max - 1) if cause is not None and causes_max else None
        return ["error", describe_error(error), lines, chain]

    def _keep(self, value: Any) -> list[Any]:
        self._kept.append(value)
        return ["object", len(self._kept) - 1, type(value).__name__]

    def _resolve(self, reference: list[Any]) -> Any:
        kind, number, *rest = reference
        if kind == "object":
            return self._kept[number]
        if kind == "error":
            error = rebuild_error(*rest[0]) if rest else _Redirection()
            vars(error)["number_in_grader"] = number
            return error
        if rest:  # The grader describes a handle only once.
            members, fixed = rest
            self._proxies[number] = _proxy_class(*members)(self, number)
            vars(self._proxies[number]).update(fixed)
        return self._proxies[number]


class _Redirection(BaseException):
    """Ends a remote function that redirects its call. ``except Exception`` in that function must not catch it."""


def _describe_parameter(parameter: inspect.Parameter) -> list[Any]:
    annotation = "" if parameter.annotation is parameter.empty else parameter.annotation
    is_keyword = parameter.kind is parameter.KEYWORD_ONLY
    return [parameter.name, is_keyword, parameter.default is not parameter.empty, str(annotation)]
