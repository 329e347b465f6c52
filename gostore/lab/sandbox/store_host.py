"""The grader's side of one process of a student's application. :mod:`gostore.lab.sandbox.store_guest` has the theory.

Nothing that the sandbox sends is trusted. It can name only the handles that it was given, and their allowed members.
"""

from __future__ import annotations

import asyncio
import contextvars
import itertools
import math
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from gostore.common.errors import encodable
from gostore.common.usercode.remote_code import RemoteLine
from gostore.common.usercode.runtime.output_interface import NOTE_CHARACTERS
from gostore.lab.sandbox.reply_decoding import StudentError
from gostore.lab.sandbox.store_guest import CALL_FUNCTION, CALL_METHOD, CREATE, LINES_MAX
from gostore.lab.sandbox.store_handles import Members, check_target, members_of
from gostore.lab.sandbox.store_values import ValueCodec, describe_error, rebuild_error
from gostore.protocol.value_classes import NO_CLASSES
from gostore.store.user_services.node_api import Forward

if TYPE_CHECKING:
    from gostore.lab.sandbox.store_session import StoreSession

UNREADABLE: Final = "the student's process sent an unreadable answer"


@dataclass(eq=False)
class _Lane:
    """The grader's end of one task of the application."""

    number: int
    context: contextvars.Context
    """The context of the task, which has the call that a remote function is serving."""
    task: Any = None
    inbox: asyncio.Queue[Any] = field(default_factory=asyncio.Queue)
    serial: int = 0
    """The number of the application's call that the task is performing, or 0."""
    is_cancelled: bool = False
    """Whether the application has cancelled that call."""


class _Opaque:
    """Stands for an object that stays in the sandbox, such as a sentinel for ``default=``."""

    number: int

    def __repr__(self) -> str:
        return f"<{type(self).__name__}>"


class Host:
    """Connects the running event loop of a simulation to a new process of the student's application."""

    def __init__(self, session: StoreSession) -> None:
        self._session = session
        self._source = session.source
        self._loop = asyncio.get_running_loop()
        self._guest = session.start_guest(self._loop)
        self._values = ValueCodec(NO_CLASSES, self._refer, _refuse, self._resolve)
        self._objects: list[Any] = []
        """The handles and exceptions to which the sandbox may refer, by number."""
        self._numbers: dict[int, int] = {}
        self._originals: dict[int, tuple[int, BaseException]] = {}
        """For the ``id`` of each copy of a callback's exception: the number of the original, and that copy."""
        self._lanes: dict[int, _Lane] = {}
        self._lane_of: dict[object, _Lane] = {}
        self._own_lanes = itertools.count(1)
        self._context = contextvars.copy_context()
        self._timer: asyncio.TimerHandle | None = None

    def create(self, name: str, node: object, parameters: dict[str, Any]) -> None:
        """Instantiate the student's service class ``name``. No constructor can wait, so this takes one turn."""
        with self._lane() as lane:
            self._turn(["call", lane.number, CREATE, self._values.pack([name, node, parameters])])
            with self._reading():
                word, data = lane.inbox.get_nowait()
            self._outcome(word, data)

    def call_method(self, name: str, args: Sequence[Any], keywords: dict[str, Any]) -> Awaitable[Any]:
        return self._call(CALL_METHOD, name, args, keywords)

    def call_function(self, name: str, args: Sequence[Any], keywords: dict[str, Any]) -> Awaitable[Any]:
        return self._call(CALL_FUNCTION, name, args, keywords)

    # turns

    @contextmanager
    def _reading(self) -> Iterator[None]:
        """End the check if this block cannot make sense of what the sandbox has sent."""
        try:
            yield
        except Exception:  # The process may have sent anything. If the check has ended already, that reason stays.
            self._session.abort(UNREADABLE)

    def _turn(self, message: list[Any] | None = None, due_s: float = 0.0) -> None:
        answer = self._session.take_turn(self._guest, max(due_s, self._loop.time()), message, self._consulted)
        with self._reading():
            match answer:
                case ["fatal", str(reason), int(line)]:
                    self._session.abort(reason, line)
                case ["idle", list(messages), float(timer_s) | int(timer_s)]:
                    self._set_timer(timer_s)
                    self._receive(messages)
                case _:
                    raise ValueError(answer)

    def _set_timer(self, timer_s: float) -> None:
        if self._timer is not None and self._timer.when() != timer_s:
            self._timer.cancel()
            self._timer = None
        if self._timer is None and math.isfinite(timer_s):
            self._timer = self._loop.call_at(timer_s, self._on_timer, timer_s, context=self._context)

    def _on_timer(self, due_s: float) -> None:
        self._timer = None
        with suppress(StudentError):  # The simulation is ending with this error.
            self._turn(None, due_s)

    def _receive(self, messages: list[Any]) -> None:
        self._session.count_messages(len(messages))
        for message in messages:
            match message:
                case ["print", str(text)]:
                    print(text[:NOTE_CHARACTERS])
                case ["task", int(number), int(parent), str(name), origin] if number < 0:
                    self._start_lane(number, parent, name, _lines_in(origin))
                case ["failure", str(name), bytes(data)]:
                    self._source.start_task(name, partial(self._fail, data), self._loop.create_task)
                case ["cancel", int(number), int(serial)]:
                    lane = self._lanes[number]
                    if not self._cancel(lane, serial):
                        self._loop.call_soon(self._cancel, lane, serial)  # The lane may have yet to begin the call.
                case ["call", int(number), int(serial), int(handle), str(name), bytes(data), lines]:
                    self._lanes[number].inbox.put_nowait(["call", serial, handle, name, data, _lines_in(lines)])
                case ["return" | "raise" as word, int(number), bytes(data)]:
                    self._lanes[number].inbox.put_nowait([word, data])
                case _:
                    raise ValueError(message)

    async def _fail(self, data: bytes) -> None:
        """End a task with an exception that nobody in the application has received, so that the node reports it."""
        self._outcome("raise", data)

    def _cancel(self, lane: _Lane, serial: int) -> bool:
        if lane.serial == serial and not lane.is_cancelled:
            lane.is_cancelled = True
            lane.task.cancel()
        return lane.serial == serial

    def _consulted(self, messages: list[Any], call: list[Any]) -> tuple[str, bytes]:
        """Answer the call of a plain method, or the reading of an attribute."""
        with self._reading():
            self._receive(messages)
            lane, number, name, data = call
            handle, members = self._handle(number)
            args, keywords = self._values.unpack(data)
            if name not in (*members.called.split(), *members.read.split()):
                raise ValueError(name)
            context = self._context_of(lane)
        try:
            member = context.run(getattr, handle, name)
            if name in members.read.split():
                return "return", self._values.pack(member)
            self._session.record(self._loop, members.kind, name, member, args, keywords)
            return "return", self._values.pack(context.run(member, *args, **keywords))
        except (Exception, Forward, asyncio.CancelledError) as error:
            return "raise", self._values.pack(error)

    def _handle(self, number: int) -> tuple[Any, Members]:
        handle = self._objects[number]
        members = members_of(handle)
        if members is None:
            raise ValueError(number)
        return handle, members

    # lanes

    def _context_of(self, lane: int) -> contextvars.Context:
        return (self._lanes[lane].context if lane in self._lanes else self._context).copy()

    def _start_lane(self, number: int, parent: int, name: str, origin: list[RemoteLine]) -> None:
        """Start the task that performs the calls of a new task of the application."""

        async def serve() -> None:
            lane.task = asyncio.current_task()
            self._lane_of[lane.task] = lane
            await self._serve(lane)
            del self._lanes[number], self._lane_of[lane.task]

        lane = self._lanes[number] = _Lane(number, self._context_of(parent))

        def create_task(coroutine: Any) -> None:
            lane.context.run(self._loop.create_task, coroutine)

        if name:
            self._source.start_task(name, serve, create_task)
        else:  # In `gather(db.get(...))`, only the origin of the coroutine tells the calling line.
            create_task(self._source.call_at(origin[0], serve) if origin else serve())

    @contextmanager
    def _lane(self) -> Iterator[_Lane]:
        """Provide the lane of the present task, which has one already if the application waits for it."""
        task = asyncio.current_task()
        context = contextvars.copy_context()
        if (lane := self._lane_of.get(task)) is not None:
            outer = lane.serial, lane.context
            lane.serial, lane.context = 0, context
            try:
                yield lane
            finally:
                lane.serial, lane.context = outer
            return
        lane = self._lane_of[task] = _Lane(next(self._own_lanes), context, task)
        self._lanes[lane.number] = lane
        try:
            yield lane
        finally:
            del self._lanes[lane.number], self._lane_of[task]

    async def _call(self, function: int, *args: Any) -> Any:
        """Run a function of the application, on the lane of the present task."""
        with self._lane() as lane:
            self._turn(["call", lane.number, function, self._values.pack(args)])
            return await self._serve(lane)

    async def _serve(self, lane: _Lane) -> Any:
        """Perform the application's calls on a lane, until its function returns or raises."""
        while True:
            try:
                word, *rest = await lane.inbox.get()
            except asyncio.CancelledError:
                self._turn(["cancel", lane.number])
                continue
            if word != "call":
                return self._outcome(word, *rest)
            lane.serial, *call = rest
            proceed = self._prepare(*call)
            try:
                reply: list[Any] = ["return", lane.number, self._values.pack(await proceed())]
            except (Exception, asyncio.CancelledError) as error:
                reply = ["raise", lane.number, self._values.pack(error)]
            if lane.is_cancelled:
                lane.task.uncancel()
            lane.serial, lane.is_cancelled = 0, False
            self._session.count_bytes(len(reply[-1]))
            self._turn(reply)

    def _prepare(self, number: int, name: str, data: bytes, lines: list[RemoteLine]) -> Callable[[], Awaitable[Any]]:
        """Return a function that awaits a method of a handle from the student's lines."""
        with self._reading():
            handle, members = self._handle(number)
            args, keywords = self._values.unpack(data)
            if name not in members.awaited.split() or type(args) not in (list, tuple) or type(keywords) is not dict:
                raise ValueError(name)
            if name == "__aexit__":
                [error] = args
                args = (None if error is None else type(error), error, None)
            method = getattr(handle, name)
            self._session.record(self._loop, members.kind, name, method, args, keywords, lines)

        def proceed() -> Any:
            check_target(handle, name, args, keywords)
            return handle if name == "__await__" else method(*args, **keywords)

        self._session.count_call(lines)
        return partial(self._source.await_at, lines, proceed)

    def _outcome(self, word: str, data: bytes) -> Any:
        with self._reading():
            value = self._values.unpack(data)
            if word != "return" and not isinstance(value, BaseException):
                raise ValueError(word)
        if word != "return":
            raise value
        return value

    # values

    def _refer(self, value: Any) -> list[Any] | None:
        if isinstance(value, _Opaque):
            return ["object", value.number]
        if id(value) in self._originals:
            return ["object", self._originals[id(value)][0]]
        if id(value) in self._numbers:
            return ["handle", self._numbers[id(value)]]
        members = members_of(value)
        if members is None and not isinstance(value, BaseException):
            return None
        number = len(self._objects)
        self._objects.append(value)
        if members is None:
            return ["error", number] if isinstance(value, Forward) else ["error", number, describe_error(value)]
        self._numbers[id(value)] = number
        return ["handle", number, list(members[:-1]), {name: getattr(value, name) for name in members.fixed.split()}]

    def _resolve(self, reference: Any) -> Any:
        match reference:
            case ["handle", int(number)]:
                return self._handle(number)[0]
            case ["object", int(number), str(name)]:
                return type(name, (_Opaque,), {"number": number})()
            case ["error", described, lines, cause]:
                error = self._objects[described] if isinstance(described, int) else rebuild_error(*described)
                if cause is not None:
                    error.__cause__ = self._resolve(cause)
                return self._source.raised_at(_lines_in(lines), error)
            case ["original", int(number), ["error", *_] as copied]:
                error = self._resolve(copied)
                self._originals[id(error)] = number, error
                return error
            case ["function", int(number), str(name), bool(is_coroutine)]:

                async def function(*args: Any) -> Any:
                    return await self._call(number, *args)

                function.__name__ = function.__qualname__ = name
                return function() if is_coroutine else function
        raise ValueError(reference)


def _refuse(value: object) -> list[Any]:
    raise TypeError(f"a {type(value).__name__} cannot be passed to the student's program")


def _lines_in(lines: Any) -> list[RemoteLine]:
    return [RemoteLine(encodable(function), max(0, min(int(line), 1 << 30))) for function, line in lines[:LINES_MAX]]
