"""The reads-from relation of a history: which updates can have produced the result of each read.

Causal consistency and the session guarantees speak of the updates that a read *includes*. This module reduces the
built-in models to *cells* with two kinds of update:

* an *overwrite* replaces the content of the cell (``write``, ``put``, a successful ``cas``);
* an *addition* extends it (``append``, or ``add`` of a counter or set).

An :class:`Explanation` of a read is its latest overwrite, if any, and the additions after that. If no value is written
twice, every read has at most one explanation, and the checks take polynomial time. Otherwise they try the explanations
in turn. An operation that reads and updates, such as ``cas``, reads first.

The elements of a set that are added once and only read together form one cell. Every other element is a cell of its
own, which ``add`` and ``remove`` overwrite with true and false.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial
from itertools import islice
from typing import Any, Final, NamedTuple

from gostore.check.consistency.sessions import SessionEntry, StepCounter
from gostore.check.models import BuiltinModel, FrozenValue, Model, freeze

READ_UPDATE_MODELS: Final = ("register", "key_value", "object", "set", "log", "counter")
"""The models whose results show which updates a client has seen."""


class Explanation(NamedTuple):
    """The updates that make up the result of a read, as indices of session entries.

    ``base`` is the overwrite, or None for the initial value. ``ordered`` is true if the result shows that ``seen`` took
    effect in this order; it begins with ``base``.
    """

    seen: tuple[int, ...]
    base: int | None = None
    ordered: bool = True


@dataclass(slots=True, eq=False)
class Cell:
    """A part of the data that is updated and read independently. Its updates are indices of session entries."""

    updates: list[int] = field(default_factory=list)
    overwrites: dict[FrozenValue, list[int]] = field(default_factory=lambda: defaultdict(list))
    additions: dict[Any, list[int]] = field(default_factory=lambda: defaultdict(list))
    reads: list[Read] = field(default_factory=list)


@dataclass(slots=True, eq=False)
class Read:
    """The result that the session entry ``entry`` has obtained from one cell.

    ``explanations`` yields the ways in which it can have come about, and ``only`` is the explanation if there is just
    one. A read of a counter has ``total`` instead: the sum of the additions that it includes.
    """

    entry: int
    cell: Cell
    explanations: Callable[[], Iterable[Explanation]] = tuple
    only: Explanation | None = None
    total: int | None = None


class Update(NamedTuple):
    """The effect of an operation on a cell."""

    cell: Cell
    value: Any
    overwrites: bool


class ReadsFrom:
    """The updates and reads of a history of one of the :data:`READ_UPDATE_MODELS`.

    Raises :class:`BadRequest` for an operation that the model lacks.
    """

    def __init__(self, model: Model, entries: Sequence[SessionEntry], steps: StepCounter) -> None:
        assert isinstance(model, BuiltinModel), "the caller has tested the model's name"
        self.entries = entries
        self.steps = steps
        self._model = model
        self.updates: dict[int, Update] = {}
        self.reads: list[Read] = []
        self.cells: dict[Hashable, Cell] = defaultdict(Cell)
        self._calls = [model.call(entry.operation) for entry in entries]
        self._keys = [freeze(entry.operation.key) for entry in entries]
        self._elements = self._separate_elements() if model.name == "set" else {}
        for index, call in enumerate(self._calls):
            if not call.reads:
                self._add_update(index)
        for index, entry in enumerate(entries):
            if entry.required:
                self._add_reads(index)

    def sources(self, read: Read) -> Iterable[int]:
        """Return the updates that ``read`` may include."""
        if read.only is not None:
            return read.only.seen
        if read.total is None and len(first := list(islice(read.explanations(), _LISTED_MAX))) < _LISTED_MAX:
            return {index: None for explanation in first for index in explanation.seen}
        return read.cell.updates

    # updates

    def _separate_elements(self) -> dict[FrozenValue, dict[FrozenValue, None]]:
        """Return, for each key, the elements of its set that are cells of their own."""
        added: Counter[tuple[FrozenValue, FrozenValue]] = Counter()
        elements: dict[FrozenValue, dict[FrozenValue, None]] = defaultdict(dict)
        for key, call in zip(self._keys, self._calls, strict=True):
            added[key, call.argument] += call.kind == "add"
            is_plain_add = call.kind == "add" and added[key, call.argument] == 1
            if call.kind != "read" and (not is_plain_add or call.argument in self._model.initial):
                elements[key][call.argument] = None
        return elements

    def _add_update(self, index: int) -> None:
        call = self._calls[index]
        key = self._keys[index]
        name: Hashable = (key,)
        value: Any
        match self._model.name, call.kind:
            case "set", kind if call.argument in self._elements[key]:
                name = (key, call.argument)
                value = kind == "add"
                overwrites = True
            case "set", _:
                value = call.argument
                overwrites = False
            case "counter", _:
                value = 1 if call.argument is None else call.argument
                overwrites = False
            case "log", _:
                value = (call.argument,)
                overwrites = False
            case _, "cas":
                value = call.argument[2]
                overwrites = True
            case _, kind:
                value = None if kind == "delete" else call.argument
                overwrites = kind != "append"
        if overwrites or value or self._model.name == "set":  # adding 0 or "" has no effect
            cell = self.cells[name]
            self.updates[index] = Update(cell, value, overwrites)
            cell.updates.append(index)
            (cell.overwrites if overwrites else cell.additions)[value].append(index)

    # reads

    def _add_reads(self, index: int) -> None:
        call = self._calls[index]
        key = self._keys[index]
        initial = self._model.initial
        cell = self.cells[key,]
        match self._model.name, call.kind:
            case "set", "contains":
                self._read_element(index, call.argument, call.result == freeze(True))
            case "set", "read":
                self._add_read(index, cell, partial(_subset, cell, initial, call.result, self._elements[key]))
                for element in self._elements[key]:
                    self._read_element(index, element, element in call.result)
            case "counter", kind if kind == "read" or (not call.reads and call.result is not None):
                own = self.updates[index].value if index in self.updates else 0
                self._record(Read(index, cell, total=call.result - own - initial))
            case "log", "read":
                self._add_read(index, cell, partial(_sequences, cell, initial[1], call.result[1:], self.steps))
            case "key_value", "get" if isinstance(call.result, str) and cell.additions:
                self._add_read(index, cell, partial(_sequences, cell, initial, call.result, self.steps))
            case "object", "get":
                self._add_read(index, cell, partial(_equal, cell, initial[0], call.result[1]))
            case "register", "cas":
                self._add_read(
                    index, cell, partial(_unequal if call.reads else _equal, cell, initial, call.argument[1])
                )
            case _, "read" | "get":
                self._add_read(index, cell, partial(_equal, cell, initial, call.result))

    def _read_element(self, index: int, element: FrozenValue, is_present: bool) -> None:
        self.steps.spend()
        cell = self.cells[self._keys[index], element]
        self._add_read(index, cell, partial(_equal, cell, element in self._model.initial, is_present))

    def _add_read(self, index: int, cell: Cell, explanations: Callable[[], Iterable[Explanation]]) -> None:
        first = list(islice(explanations(), 2))
        self._record(Read(index, cell, explanations, first[0] if len(first) == 1 else None))

    def _record(self, read: Read) -> None:
        self.reads.append(read)
        read.cell.reads.append(read)


_LISTED_MAX: Final = 100
"""A read with this many explanations is taken to depend on every update of its cell."""


def _equal(cell: Cell, initial: FrozenValue, value: FrozenValue) -> Iterator[Explanation]:
    """Yield the explanations of a read that found ``value`` in a cell without additions."""
    if value == initial:
        yield Explanation(())
    for index in cell.overwrites.get(value, ()):
        yield Explanation((index,), index)


def _unequal(cell: Cell, initial: FrozenValue, value: FrozenValue) -> Iterator[Explanation]:
    """Yield the explanations of a compare-and-set that found another value than ``value``."""
    for other in dict.fromkeys((initial, *cell.overwrites)):
        if other != value:
            yield from _equal(cell, initial, other)


def _subset(
    cell: Cell, initial: frozenset[FrozenValue], result: frozenset[FrozenValue], separate: Iterable[FrozenValue]
) -> Iterator[Explanation]:
    """Yield the explanation, if any, of the elements of a set that do not have ``separate`` cells."""
    added = result.difference(initial, separate)
    if added <= cell.additions.keys() and initial.difference(separate) <= result:
        yield Explanation(tuple(sorted(cell.additions[element][0] for element in added)), ordered=False)


def _sequences(cell: Cell, initial: Any, result: Sequence[Any], steps: StepCounter) -> Iterator[Explanation]:
    """Yield the ways to build the text or log ``result`` from a first value and distinct appends."""
    starts: list[tuple[Any, int | None]] = [(initial if initial is not None or not result else "", None)]
    starts += [(value, index) for value, indices in cell.overwrites.items() for index in indices]
    lengths = sorted({len(piece) for piece in cell.additions})
    for value, base in starts:
        if type(value) is type(result) and result[: len(value)] == value:
            for appends in _splits(cell, lengths, result, len(value), steps):
                yield Explanation(appends if base is None else (base, *appends), base)


def _splits(
    cell: Cell, lengths: Sequence[int], result: Sequence[Any], start: int, steps: StepCounter
) -> Iterator[tuple[int, ...]]:
    """Yield the sequences of distinct appends that spell ``result`` from the position ``start`` to its end."""

    def pieces(position: int) -> Iterator[tuple[int, int]]:
        for end in (position + length for length in lengths if position + length <= len(result)):
            yield from ((index, end) for index in cell.additions.get(result[position:end], ()) if index not in used)

    used: dict[int, None] = {}
    stack = [pieces(start)]
    free = len(result)
    if start == len(result):
        yield ()
    while stack:
        index, end = next(stack[-1], (None, 0))
        if index is None:
            stack.pop()
            if used:
                used.popitem()
            continue
        free -= 1
        steps.spend(free < 0)  # one pass over the result is free: only backtracking can take long
        used[index] = None
        stack.append(pieces(end))
        if end == len(result):
            yield tuple(used)


Assignment = dict[Read, Explanation]
"""The explanation that is assumed for each read so far."""


def unambiguous(reads: Iterable[Read]) -> Assignment:
    """Return the assignment of the reads that have exactly one explanation."""
    return {read: read.only for read in reads if read.only is not None}


def has_assignment(
    reads: Sequence[Read],
    is_consistent: Callable[[Assignment], bool],
    explanations: Callable[[Read], Iterable[Explanation]] = lambda read: read.explanations(),
) -> bool:
    """Return whether every read can be given an explanation such that ``is_consistent`` accepts them together.

    ``is_consistent`` also receives partial assignments, and may reject one only if it would reject every extension.
    ``explanations`` is called for a read directly after the assignment of the reads before it was accepted.
    """
    assignment = unambiguous(reads)
    ambiguous = [read for read in reads if read.only is None]
    if any(read.total is None and not any(True for _ in read.explanations()) for read in ambiguous):
        return False
    if not is_consistent(assignment):
        return False
    stack: list[Iterator[Explanation]] = []
    while len(stack) < len(ambiguous):
        stack.append(iter(explanations(ambiguous[len(stack)])))
        while stack:
            read = ambiguous[len(stack) - 1]
            if (explanation := next(stack[-1], None)) is None:
                assignment.pop(read, None)
                stack.pop()
                continue
            assignment[read] = explanation
            if is_consistent(assignment):
                break
        if not stack:
            return False
    return True
