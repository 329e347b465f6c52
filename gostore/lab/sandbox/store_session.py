"""A sandbox process with a student's application: its simulated processes, their limits, and its service factories."""

from __future__ import annotations

import inspect
import itertools
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext, suppress
from dataclasses import dataclass, replace
from functools import lru_cache, partial
from inspect import Parameter
from operator import length_hint
from typing import Any, Final, NamedTuple, NoReturn
from weakref import WeakKeyDictionary, finalize

from gostore.common.errors import BadRequest, GoStoreError
from gostore.common.usercode.remote_code import MODULE, RemoteLine, RemoteSource, ServiceFactory
from gostore.common.usercode.runtime.error_reports import ERROR_CHARACTERS, describe_failure, line_below
from gostore.lab.sandbox.client import ANSWERS_BYTES_MAX, SandboxProcess, value_in
from gostore.lab.sandbox.reply_decoding import StudentError
from gostore.lab.sandbox.store_handles import check_service_name
from gostore.lab.sandbox.store_host import UNREADABLE, Host
from gostore.sim.machines import determinism_guard
from gostore.store.user_services.decorators import CALLBACKS, remote, service

CALLS_MAX: Final = 10_000
"""The default limit on the calls that a student's program awaits in one run."""

MESSAGES_PER_CALL: Final = 10
"""The limit on all messages of one run, such as those of timers and tasks, is this multiple of the limit on calls."""

OFFSET_BYTES_MAX: Final = 16 << 20
"""The size up to which a call may fill a file with zeros. The limit on the bytes that a program sends misses those."""

EVENTS_MAX: Final = 2_000_000
"""The events of a run after which a program may make no further call. Each recursive copy can double the files."""

_OFFSETS: Final = {"fs.truncate": "size", "fs.write_at": "offset"}
_ITEMS: Final = {
    "db.get_many": "keys", "db.set_many": "values",
    "fs.mkdir_many": "paths", "fs.read_many": "paths", "fs.write_many": "files",
}  # fmt: skip
"""The parameter of each bulk call whose items count as calls."""


class StoreCall(NamedTuple):
    """A call that the student's program has made, such as ``db.get``. ``arguments`` has the defaults too, by name.

    ``process`` is the name of the node or app that has made it, or of the client.
    """

    time_s: float
    process: str
    name: str
    arguments: Mapping[str, Any]


class RunAborted(BaseException):
    """Ends a simulation whose sandbox has failed. A search must not take it for a failure to shrink."""


@dataclass(slots=True)
class _Usage:
    """What the student's program has used in one run."""

    processes: int = 0
    calls: int = 0
    messages: int = 0
    size_bytes: int = 0


class StoreSession:
    """Runs the processes of a student's application in the sandbox ``student``.

    The simulated nodes refer to this object, so it holds no results of earlier runs.
    """

    def __init__(self, student: SandboxProcess) -> None:
        self.student = student
        self.source = RemoteSource.of(student.source)
        self.latest_calls: list[StoreCall] = []
        """The calls of the latest run of the present check."""
        self.calls_max = CALLS_MAX
        self.start_failure = ""
        """The latest exception of a service's constructor or ``on_start``."""
        self._usages: WeakKeyDictionary[Any, _Usage] = WeakKeyDictionary()
        self._loops: dict[int, Any] = {}
        """The simulated event loop of each guest that the sandbox holds."""
        self._numbers = itertools.count(1)
        self._lock = threading.RLock()  # Each view replays its run in a thread of its own.
        finalize(self, student.close)  # A replay needs the sandbox for as long as its view exists.

    # the sandbox

    def _ask(self, *question: Any) -> Any:
        if self.student.broken:
            self.abort(self.student.broken)
        try:
            with determinism_guard.suspended():  # A search redirects even the clock that reveals a blocked sandbox.
                answer = self.student.ask(*question)
        except GoStoreError as error:
            self.abort(error.message)
        self.count_bytes(self.student.answer_bytes)
        self.count_messages(1)
        return answer

    def abort(self, reason: str, line: int = 0) -> NoReturn:
        """End the sandbox and the running simulation. ``line`` is the one of the source that is to blame, or 0."""
        if not self.student.broken:
            text = "".join(self.source.source.split("\n")[line - 1 : line]).strip()
            self.student.fail(reason[:ERROR_CHARACTERS] + (line_below(self.source.place(line), text) if line else ""))
        if (scheduler := determinism_guard.current_scheduler()) is not None:
            scheduler.fail(RunAborted())
        raise StudentError(self.student.broken)

    def start_guest(self, loop: Any) -> int:
        """Start a process for a simulated event loop, and return its number. Those that have ended are discarded."""
        if determinism_guard.current_scheduler() is None:
            raise BadRequest("the student's functions can be called only within a workload or a scenario")
        self._usage.processes += 1
        # Drawing from the node's generator would change the run.
        seed = loop.scheduler.rng(f"process {self._usage.processes} of the student").getrandbits(63)
        with self._lock:
            ended = [number for number, other in self._loops.items() if other.is_closed()]
            for other in ended:
                del self._loops[other]
            number = next(self._numbers)
            self._loops[number] = loop
            self._ask("guest", number, seed, ended)
        return number

    def take_turn(self, guest: int, steady_s: float, message: Any, consulted: Callable[[Any, Any], Any]) -> Any:
        """Give a process a turn, and return its answer. ``consulted`` answers its questions meanwhile."""
        with self._lock:
            # Only a guest without a process of its own needs this. A process's finalizer would keep the run alive.
            if self.student.pid is None:
                self.student.serve = partial(_serve_in_process, determinism_guard.current_scheduler(), consulted)
            answer = self._ask("turn", guest, time.time(), steady_s, message)
            while True:  # The limit on messages ends it.
                match answer:
                    case ["consult", messages, call]:
                        answer = self._ask(consulted(messages, call))
                    case _:
                        return answer

    # limits

    @property
    def _usage(self) -> _Usage:
        scheduler = determinism_guard.current_scheduler()
        if scheduler not in self._usages:
            self._usages[scheduler] = _Usage()
            self.latest_calls = []  # They refer to their run, which its usage must not keep alive.
        return self._usages[scheduler]

    @property
    def calls(self) -> list[StoreCall]:
        """The calls of the present run, even if it has had none yet. Between runs, those of the latest."""
        scheduler = determinism_guard.current_scheduler()
        return self.latest_calls if scheduler is None or scheduler in self._usages else []

    def count_messages(self, count: int) -> None:
        self._usage.messages += count
        if self._usage.messages > (most := MESSAGES_PER_CALL * self.calls_max):
            self.abort(f"the program had more than {most:,} timers, tasks and calls in one run; does a loop spin?")

    def count_bytes(self, count: int) -> None:
        self._usage.size_bytes += count
        if self._usage.size_bytes > ANSWERS_BYTES_MAX:
            self.abort(f"the program sent and received more than {ANSWERS_BYTES_MAX >> 20} MiB in one run")

    def count_call(self, lines: Sequence[RemoteLine]) -> None:
        self._usage.calls += 1
        if self._usage.calls > self.calls_max:
            flood = (
                f"the program made more than {self.calls_max:,} calls in one run; does a loop repeat without a pause?"
            )
            self.abort(flood, lines[-1].number if lines else 0)

    def _limit_work(self, call: StoreCall, events: int, lines: Sequence[RemoteLine]) -> None:
        """End the check before a call that would cost the grader far more than the program."""
        line = lines[-1].number if lines else 0
        offset = call.arguments[_OFFSETS[call.name]] if call.name in _OFFSETS else 0
        if isinstance(offset, int) and offset > OFFSET_BYTES_MAX:
            self.abort(
                f"the {_OFFSETS[call.name]} of {call.name} exceeds the limit of {OFFSET_BYTES_MAX >> 20} MiB", line
            )
        self._usage.calls += length_hint(call.arguments[_ITEMS[call.name]]) if call.name in _ITEMS else 0
        if call.name in _ITEMS and self._usage.calls > self.calls_max:
            self.abort(
                f"the program made more than {self.calls_max:,} calls in one run, with each item of {call.name}", line
            )
        if events > EVENTS_MAX:
            self.abort(
                f"the store has had more than {EVENTS_MAX:,} events in one run; which call does so much work?", line
            )

    def record(
        self, loop: Any, kind: str, name: str, method: Any, args: Any, keywords: Any, lines: Sequence[RemoteLine] = ()
    ) -> None:
        """Add a call of a handle's method to :attr:`calls` and limit its work, unless its arguments do not fit."""
        if inspect.ismethod(method):
            with suppress(TypeError):
                bound = _signature_of(method.__func__).bind(None, *args, **keywords)
                bound.apply_defaults()
                _, *arguments = bound.arguments.items()
                call = StoreCall(loop.scheduler.now, loop.name, f"{kind}.{name}", dict(arguments))
                self.latest_calls.append(call)
                self._limit_work(call, loop.scheduler.count, lines)

    # services

    @contextmanager
    def _starting(self, app: object) -> Iterator[None]:
        try:
            yield
        except Exception as error:
            self.start_failure = describe_failure(error, replace(self.source, name=type(app).__name__))
            raise

    def _forwarding(self, name: str, parameters: Iterable[Sequence[Any]]) -> Any:
        """Return a method with these parameters that calls the one of the student's object."""
        if not name.isidentifier() or name.startswith("__"):
            raise ValueError(name)

        async def forward(app: Any, /, *args: Any, **keywords: Any) -> Any:
            with self._starting(app) if name == "on_start" else nullcontext():
                return await app.__host__.call_method(name, args, keywords)

        forward.__name__ = name
        vars(forward)["__signature__"] = inspect.Signature([_parameter(*one) for one in parameters])
        return forward

    def create_factory(self, name: str, parameters: Sequence[str]) -> type:
        """Return a service that forwards to the student's class ``name``, whose constructor gets these keywords.

        Raises a :class:`GoStoreError` if that class is missing, or is no valid service.
        """
        described = value_in(self.student, self.student.ask("service", name, list(parameters)))

        def start(app: Any, node: Any, **given: Any) -> None:
            app.__host__ = Host(self)
            with self._starting(app):
                app.__host__.create(name, node, given)

        try:
            service_name, functions, callbacks = described
            check_service_name(service_name)
            members = {function: remote(self._forwarding(function, one)) for function, one in functions.items()}
            for callback in callbacks:
                members[callback] = self._forwarding(callback, ([one] for one in CALLBACKS[callback].split(", ")))
            members |= {"__init__": start, "__module__": MODULE, "__remote_source__": self.source}
            return service(service_name)(type(name, (ServiceFactory,), members))
        except BadRequest:
            raise
        except Exception:  # The process may have sent anything.
            raise self.student.fail(UNREADABLE) from None


_signature_of: Final = lru_cache(maxsize=256)(inspect.signature)


def _serve_in_process(scheduler: Any, consulted: Callable[[Any, Any], Any], question: list[Any]) -> Any:
    """Answer a guest that runs without a sandbox, and therefore within the suspension of the simulation's guard."""
    with determinism_guard.resumed(scheduler):
        return consulted(*question[1:])


def _parameter(name: str, is_keyword: bool = False, has_default: bool = False, annotation: str = "") -> Parameter:
    kind = Parameter.KEYWORD_ONLY if is_keyword else Parameter.POSITIONAL_OR_KEYWORD
    default = ... if has_default else Parameter.empty
    return Parameter(name, kind, default=default, annotation=str(annotation) or Parameter.empty)
