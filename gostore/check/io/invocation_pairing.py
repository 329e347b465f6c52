"""The parsed lines of a Jepsen-style history, and the pairing of each invocation with its completion."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from typing import Any, Final

from gostore.check.custom_model import CustomModel
from gostore.check.history import History, Operation, line_error

ONE_CLIENT: Final = -1
"""The process id given to operations that name no process. Such operations must not overlap."""


@dataclass(slots=True)
class HistoryLine:
    """One line of a Jepsen-style history: an invocation or a completion. ``key`` is None for a single object."""

    line: int
    process: int | str
    type: str
    f: str
    value: Any
    key: Any = None
    time_s: float | None = None
    text: str = ""


@dataclass(frozen=True, slots=True)
class HistoryReadOptions:
    """Options for interpreting a history that another tool recorded.

    With ``refused_cas``, a ``:fail`` of a ``:cas`` means that the register held a different value. By default it
    follows Jepsen's rule: the operation did not take place, for whatever reason. With ``nil_unknown``, a read that
    returned nil gives no information, as in Knossos; by default it observed an absent value. ``model`` selects the
    model if the names of the operations are ambiguous.
    """

    refused_cas: bool = False
    nil_unknown: bool = False
    model: str | CustomModel | None = None


def finish(history: History, operation: Operation, entry: HistoryLine, result: Any = None) -> None:
    """Record the completion ``entry`` of an operation in the history, as ``ok``, ``fail`` or ``info``."""
    match entry.type:
        case "ok":
            history.ok(operation, result, time_s=entry.time_s)
        case "fail":
            history.fail(operation, time_s=entry.time_s)
        case "info":
            history.info(operation, time_s=entry.time_s)


def pair_completions(
    entries: Iterable[HistoryLine], name: str, begin: Callable[[HistoryLine], Operation]
) -> Iterator[tuple[Operation, HistoryLine | None]]:
    """Pair the invocations and completions of each process, and yield (operation, completion) in completion order.

    ``begin`` creates the operation for an invocation. Operations that never returned come last, paired with None.
    Raises :class:`BadRequest` if a process overlaps its operations, or completes one that it did not invoke.
    """
    running: dict[int | str, Operation] = {}
    for entry in entries:
        if entry.type == "invoke":
            if entry.process in running:
                kind = running[entry.process].kind
                expected = f"the return of process {entry.process}'s {kind} before it invokes anything else"
                if entry.process == ONE_CLIENT:
                    expected = "the field process, because operations overlap and so must come from different clients"
                raise line_error(name, entry.line, expected, entry.text)
            running[entry.process] = begin(entry)
        elif entry.process not in running:
            raise line_error(
                name, entry.line, f"an invocation by process {entry.process} before this return", entry.text
            )
        else:
            yield running.pop(entry.process), entry
    yield from ((operation, None) for operation in running.values())
