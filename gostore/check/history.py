"""Operation histories: the invocations of clients and their results, in real-time order.

An operation is invoked and may return. Its outcome is one of:

* ``ok``: it took effect and returned ``result``. A definite negative reply (a compare-and-set that found another value)
  is also a result;
* ``fail``: it certainly did not take effect, and the client learnt nothing from it;
* ``info``: the outcome is unknown. The operation may take effect at any time after its invocation, even after the end
  of the history, or never, so it stays open for ever. An operation that never returned is ``info``.

The order of invocations and returns is the order of the calls to :class:`History`, so record all clients of one run in
the same history. Timestamps are only informational; no verdict depends on them.

Version 1 of the file format is JSON lines. The first line is a header, and each other line is an invocation or a
return::

    {"gostore_history": 1, "model": "register"}
    {"type": "invoke", "id": 0, "process": "c1", "kind": "write", "key": "x", "argument": 3, "time_s": 0.25}
    {"type": "ok", "id": 0, "result": null, "time_s": 0.31}

``type`` is ``invoke``, ``ok``, ``fail`` or ``info``. ``id`` numbers the invocations from 0. ``key``, ``argument``,
``result``, ``error`` and ``time_s`` are optional and default to null. ``model`` defines the meaning of the operations:
it is a name in :data:`gostore.check.models.MODELS`, or ``transactions`` (:mod:`gostore.check.txn.transactions`).
If nodes died of an exception during the run, the header also has ``failures``, a list of their descriptions.
:mod:`gostore.common.system.files.input_limits` limits the nesting depth of values and the length of lines.
"""

from __future__ import annotations

from gostore.common.system.lazy import OWN_MODULES

__lazy_modules__ = OWN_MODULES

import json
from collections.abc import Awaitable, Callable, Collection, Iterable, Iterator
from dataclasses import dataclass, fields
from enum import StrEnum
from itertools import chain
from operator import attrgetter, itemgetter
from pathlib import Path
from typing import Any, Final

from gostore.common.errors import BadRequest, GoStoreError
from gostore.common.system.files.input_limits import (
    DEPTH_MAX,
    SHALLOWER,
    LimitedInput,
    LimitExceeded,
    deep_values,
    json_line,
)
from gostore.common.system.files.output_files import FileKind, write_output
from gostore.common.user_arguments import is_number
from gostore.protocol.value_json import from_json_field, to_json_field
from gostore.protocol.value_text import stable_repr
from gostore.protocol.value_walk import is_deeper

FORMAT: Final = 1
OPERATIONS_MAX: Final = 1_000_000
"""The most operations that one history can hold. Each takes about half a kilobyte of memory."""

PLACE: Final = "{name}:{line}"
"""How an error names a line of a history file."""

_FIELDS: Final = frozenset({"type", "id", "process", "kind", "key", "argument", "result", "error", "time_s"})

_values_of: Final = attrgetter("key", "argument", "result")

NOTES: Final = frozenset(
    {
        "index", "time", "error", "exception", "node", "nodes", "debug", "final?", "final", "latency", "latency-ms",
        "latency-ns", "latency_ms", "latency_s", "clock", "clock-offsets", "timestamp", "wall-time", "wall_time",
        "comment", "comments", "note", "notes", "msg", "message", "thread", "link", "client", "ext", "duration",
        "duration_s", "end-time", "ts", "uuid", "seed", "msg-id", "msg_id", "leader", "line", "source", "version",
        "tags", "attempt", "attempts", "wall", "wall-clock", "wall_clock", "meta", "metadata", "op-index", "op_index",
        "host", "hostname", "worker", "datetime", "date", "log", "trace", "trace-id", "trace_id", "request-id",
        "request_id", "stacktrace", "backtrace",
    }
)  # fmt: skip
"""Extra fields of an operation that readers ignore because they cannot change a verdict. Other fields are errors."""


class Outcome(StrEnum):
    """The outcome of an operation: ``ok`` (it took effect), ``fail`` (it did not) or ``info`` (unknown)."""

    OK = "ok"
    FAIL = "fail"
    INFO = "info"


@dataclass(slots=True)
class Operation:
    """One client operation in a history, with its argument, outcome and result.

    ``invoked`` and ``returned`` are its positions in the sequence of all invocations and returns.
    """

    id: int
    process: int | str
    kind: str
    key: Any
    argument: Any
    invoked: int
    invoked_s: float | None = None
    outcome: Outcome = Outcome.INFO
    result: Any = None
    error: str = ""
    returned: int | None = None
    returned_s: float | None = None

    @property
    def finished(self) -> bool:
        """Whether the operation has returned, with any outcome."""
        return self.returned is not None

    @property
    def known(self) -> bool:
        """Whether the client learned the result."""
        return self.outcome is Outcome.OK

    def field_values(self) -> list[Any]:
        """Return the arguments that construct this operation, for example as an instance of a subclass."""
        return [getattr(self, field.name) for field in fields(Operation)]


class History:
    """Records the operations of clients, so that ``gs.check`` can check them.

    ``model`` names the meaning of the operations, such as ``"register"``. ``now`` is a clock for the timestamps, for
    example the event loop's ``time``. Use a history from one thread only, because the order of the calls is the order
    of the history.
    """

    empty_hint = ""
    """The clause that tells the user how to record operations, if a check finds none."""

    def __init__(self, model: str, *, now: Callable[[], float] | None = None) -> None:
        self.model = model
        self.operations: list[Operation] = []
        self.latest: Operation | None = None
        """The operation that returned most recently. Directly after awaiting a request, it is that request."""
        self.seed: int | str | None = None
        """The seed of the simulation in which this history was recorded, if any."""
        self.run: Any = None
        """The cluster that recorded this history, if any. It is used to draw diagrams."""
        self.notes: list[str] = []
        """For a history that was read from a file, the parts that were skipped and the assumptions that were made."""
        self.has_real_time = True
        """False for a file that has only completions, whose operations therefore all count as concurrent."""
        self.by_time: tuple[History, str] | None = None
        """If a file's lines and times disagree on which operations overlap: the history by time, and the first case."""
        self._saved_failures: list[str] = []
        self._now = now
        self._position = 0

    def __len__(self) -> int:
        return len(self.operations)

    def __iter__(self) -> Iterator[Operation]:
        return iter(self.operations)

    def __repr__(self) -> str:
        return f"History({self.model!r}, {len(self)} operations)"

    def node_failures(self) -> list[str]:
        """Describe each exception of which a node died in the recorded run. Saving the history preserves them."""
        return self._saved_failures or failures_of(self.run)

    def derive(self, model: str, operations: Iterable[Operation]) -> History:
        """Return a new history with these ``operations`` and ``model``, keeping the run's seed and node failures."""
        derived = History(model)
        derived.operations = list(operations)
        derived.seed = self.seed
        derived.run = self.run
        derived.empty_hint = self.empty_hint
        derived.has_real_time = self.has_real_time
        derived._saved_failures = self._saved_failures
        return derived

    def invoke(
        self, process: int | str, kind: str, key: object = None, argument: object = None, *, time_s: float | None = None
    ) -> Operation:
        """Record the start of an operation.

        Args:
            process: The client that performs the operation.
            kind: The name of the operation, such as ``"read"``.
            key: The key on which it operates, if the model has keys.
            argument: Its argument, such as the value to write.
            time_s: The time of this event; by default the history's clock gives it.

        Returns:
            The operation, to be passed to :meth:`ok`, :meth:`fail` or :meth:`info` when it returns.

        Raises:
            BadRequest: The history is full.
        """
        if len(self.operations) >= OPERATIONS_MAX:
            raise BadRequest(f"a history holds at most {OPERATIONS_MAX:,} operations; start a new history")
        operation = Operation(len(self), process, kind, key, argument, self._position, self._time_s(time_s))
        self._position += 1
        self.operations.append(operation)
        return operation

    def ok(self, operation: Operation, result: object = None, *, time_s: float | None = None) -> None:
        """Record that the operation happened, with this result.

        Args:
            operation: The operation that :meth:`invoke` has returned.
            result: The value that the operation has returned.
            time_s: The time of this event; by default the history's clock gives it.

        Raises:
            BadRequest: The operation has already returned.
        """
        self._finish(operation, Outcome.OK, result, "", time_s)

    def fail(
        self, operation: Operation, error: str = "", *, result: object = None, time_s: float | None = None
    ) -> None:
        """Record that the operation certainly did not happen.

        Args:
            operation: The operation that :meth:`invoke` has returned.
            error: The text of the error.
            result: For a transaction, what it had read and would have written.
            time_s: The time of this event; by default the history's clock gives it.

        Raises:
            BadRequest: The operation has already returned.
        """
        self._finish(operation, Outcome.FAIL, result, error, time_s)

    def info(
        self, operation: Operation, error: str = "", *, result: object = None, time_s: float | None = None
    ) -> None:
        """Record that it is unknown whether the operation happened, or still will.

        Args:
            operation: The operation that :meth:`invoke` has returned.
            error: The text of the error.
            result: For a transaction, what it had read and would have written.
            time_s: The time of this event; by default the history's clock gives it.

        Raises:
            BadRequest: The operation has already returned.
        """
        self._finish(operation, Outcome.INFO, result, error, time_s)

    def raised(self, operation: Operation, error: BaseException) -> None:
        """Record that an operation raised: ``fail`` if the error rules out any effect, otherwise ``info`` (unknown).

        Args:
            operation: The operation that :meth:`invoke` has returned.
            error: The exception.
        """
        definite = isinstance(error, GoStoreError) and error.definite
        self._finish(operation, Outcome.FAIL if definite else Outcome.INFO, None, error_text(error), None)

    async def record[T](self, process: int | str, kind: str, key: object, argument: object, call: Awaitable[T]) -> T:
        """Await ``call``, record it as an operation, and return its result or raise its exception.

        Args:
            process: The client that performs the operation.
            kind: The name of the operation, such as ``"read"``.
            key: The key on which it operates, if the model has keys.
            argument: Its argument, such as the value to write.
            call: The awaitable that performs the operation.
        """
        operation = self.invoke(process, kind, key, argument)
        try:
            result = await call
        except BaseException as error:
            self.raised(operation, error)
            raise
        self.ok(operation, result)
        return result

    def _finish(self, operation: Operation, outcome: Outcome, result: Any, error: str, time_s: float | None) -> None:
        if operation.finished:
            raise BadRequest(f"operation {operation.id} of process {operation.process} has already returned")
        operation.outcome = outcome
        operation.result = result
        operation.error = error
        operation.returned_s = self._time_s(time_s)
        operation.returned = self._position
        self.latest = operation
        self._position += 1

    def _time_s(self, given: float | None) -> float | None:
        return given if given is not None or self._now is None else self._now()

    def moments(self) -> list[tuple[Operation, bool]]:
        """Return (operation, True) for each invocation and (operation, False) for each return, in history order."""
        events = [(o.invoked, o, True) for o in self]
        events += [(o.returned, o, False) for o in self if o.returned is not None]
        return [(o, begins) for _, o, begins in sorted(events, key=itemgetter(0))]

    def dump(self) -> Iterator[str]:
        """Yield the history as JSON lines. Raises :class:`BadRequest` for a value that a file cannot hold."""
        failures = self.node_failures()
        header = {"gostore_history": FORMAT, "model": self.model} | ({"failures": failures} if failures else {})
        yield _line(header, "the header")
        for o, begins in self.moments():
            if begins:
                line = {"type": "invoke", "id": o.id, "process": o.process, "kind": o.kind, "key": o.key}
                line |= {"argument": o.argument, "time_s": o.invoked_s}
            else:
                line = {"type": o.outcome.value, "id": o.id, "result": o.result, "time_s": o.returned_s}
                line |= {"error": o.error} if o.error else {}
            # The built-in models treat tuples as lists, but requests may be checked with any model or function.
            stored = {name: to_json_field(part, keeps_tuples=self.model == "requests") for name, part in line.items()}
            yield _line(stored, f"operation {o.id}")

    def save(self, path: str | Path) -> None:
        """Write the history to a file that ``gostore check`` can read.

        Args:
            path: The file to write.

        Raises:
            OSError: The file cannot be written.
            BadRequest: The history cannot be stored in this format.
        """
        write_output(path, FileKind("a history", rb'\s*\{[^\n]*"gostore_history"'), self.dump())

    @classmethod
    def load(cls, lines: Iterable[str], name: str = "history") -> History:
        """Read a history that :meth:`dump` has written. Raises a :class:`BadRequest` that names the faulty line."""
        with LimitedInput(name, PLACE) as source:
            return cls._load(source.text_lines(lines) if hasattr(lines, "read") else lines, name, source)

    @classmethod
    def _load(cls, lines: Iterable[str], name: str, source: LimitedInput) -> History:
        numbered = ((number, line) for number, line in enumerate(lines, 1) if line.strip())
        start, first = next(numbered, (1, ""))
        match _parse(source, first, start):
            case {"gostore_history": 1, "model": str(model), **rest}:
                history = cls(model)
                failures = rest.get("failures", [])
                if not isinstance(failures, list) or not all(isinstance(text, str) for text in failures):
                    raise line_error(name, start, 'the field "failures" to be a list of strings', first)
                history._saved_failures = failures
            case {"gostore_history": int(other)} if other != FORMAT:
                raise line_error(name, start, f"a history of format {FORMAT}; this one has format {other}", first)
            case _:
                raise line_error(name, start, '{"gostore_history": 1, "model": NAME}', first)
        for number, line in numbered:
            parsed = _parse(source, line, number)
            try:
                history._take(parsed)
            except BadRequest as error:
                raise line_error(name, number, error.message, line) from None
        return history

    def _take(self, line: Any) -> None:
        """Add one parsed line of a history file. If it is invalid, raise :class:`BadRequest` with the expected form."""
        if isinstance(line, dict) and (unknown := sorted(set(line) - _FIELDS - NOTES)):
            raise BadRequest(
                f"the fields {', '.join(sorted(_FIELDS))} (and notes such as index or comment); the field "
                f"{unknown[0]!r} is unknown and could change the verdict: rename or remove it"
            )
        match line:
            case {"type": "invoke", "id": int(number), "process": int() | str() as process, "kind": str(kind)}:
                if number != len(self):
                    raise BadRequest(f"the invocation with id {len(self)}, because ids count from 0")
                self.invoke(process, kind, line.get("key"), line.get("argument"), time_s=_number(line.get("time_s")))
            case {"type": ("ok" | "fail" | "info") as outcome, "id": int(number)}:
                if not 0 <= number < len(self) or self.operations[number].finished:
                    raise BadRequest("the return of an operation that was invoked above and has not returned")
                error = str(line.get("error") or "")
                time_s = _number(line.get("time_s"))
                self._finish(self.operations[number], Outcome(outcome), line.get("result"), error, time_s)
            case _:
                raise BadRequest('{"type": "invoke", "id", "process", "kind"} or {"type": "ok|fail|info", "id"}')


def validate_depth(history: Collection[Operation] | History, initial: Any = None) -> None:
    """Raise :class:`LimitExceeded` if a value of the history, or ``initial``, has more than ``DEPTH_MAX`` levels."""
    if is_deeper([initial], DEPTH_MAX):
        raise LimitExceeded(f"initial: expected {SHALLOWER}")
    if is_deeper(chain.from_iterable(map(_values_of, history)), DEPTH_MAX):
        first = next(operation for operation in history if is_deeper(_values_of(operation), DEPTH_MAX))
        raise LimitExceeded(f"operation {first.id} of process {first.process}: expected {SHALLOWER}")


def failures_of(run: Any) -> list[str]:
    """Describe each exception of which a node of the cluster ``run`` died. Only protocol clusters report them."""
    return list(run.node_failures()) if hasattr(run, "node_failures") else []


def error_text(error: BaseException) -> str:
    """Return the text that a history stores for an exception: its ``repr``, truncated to 200 characters."""
    return f"{error!r:.200}"


def line_error(name: str, line: int, expected: str, found: str) -> BadRequest:
    """Return the error for an unreadable line of a history file, stating what was expected and what was found."""
    return BadRequest(f"{name}:{line}: expected {expected}; found {found.strip()[:120]!r}", file=name, line=line)


def _parse(source: LimitedInput, line: str, number: int) -> Any:
    try:
        parsed = source.parse(line, number, 1)
        has_typed = isinstance(parsed, dict) and "$packed" in line
        return {name: from_json_field(part) for name, part in parsed.items()} if has_typed else parsed
    except ValueError, RecursionError:
        return None


def _number(value: Any) -> float | None:
    if value is None or is_number(value):
        return value
    raise BadRequest('the field "time_s" to be a number of seconds')


_dumps: Final = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"), allow_nan=False).encode


@deep_values
def _line(value: Any, what: str) -> str:
    try:
        return json_line(value, _dumps, 1, what)
    except (TypeError, ValueError) as error:
        found = f"{stable_repr(value, 200):.200} ({error})"
        raise BadRequest(f"a history holds only values that nodes can send, not {found}") from None
