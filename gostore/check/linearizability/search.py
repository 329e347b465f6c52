"""The search for a linearization of one object's operations: an order that explains every result.

Theory of operation
-------------------
A history is linearizable if every operation can be assigned a point between its invocation and its return, such that
executing the operations in the order of these points gives the recorded results (Herlihy & Wing, "Linearizability",
TOPLAS 1990). The search tries orders (Wing & Gong, "Testing and verifying concurrent objects", JPDC 1993) and memoizes
the configurations that it has visited (Lowe, "Testing for linearizability", CCPE 2017), as Porcupine does. To *place*
an operation is to append it to the linearization.

*Required* operations (those that succeeded) are sorted by their return. A configuration is
``(first, mask, state, used)``. All required operations before ``first`` have been placed, and so have the later ones in
``mask``. Bit i stands for operation ``first + i``, so the length of a mask depends only on the concurrency of the
history. The object is in ``state``, and ``used`` counts the placed open operations of each class. The next operation
may be any that was invoked before ``first`` returned; one that was invoked later must follow ``first``. The history is
linearizable if all required operations can be placed.

*Open* operations (unknown outcome) may be placed anywhere after their invocation, or not at all, so no operation has to
wait for them. Open operations with identical calls form a class. They differ only in their invocation, so the earliest
is used first and a count is enough to track them. A configuration that has used fewer of them, all else being equal,
subsumes the other, which is pruned.

*Optional* operations are required ones whose constraint was lifted: they are placed within their interval with any
result, or not at all. Every linearization of the original history is also one of the lifted history, so if the lifted
history has none, neither has the original. :mod:`gostore.check.linearizability.counterexample` relies on this to shrink
a violation.

Three more rules prune the search. If results reveal the order of some operations (versions that only increase), only
the lowest-ranked one is tried next. A read-only operation that matches the current state is placed immediately, without
alternatives, because any linearization that places it later stays valid if it is moved here. An open or optional
operation that would not change the state is not placed, because it may just as well happen later or never.

The problem is NP-complete (Gibbons & Korach 1997), so a :class:`Budget` bounds steps and memory.
"""

from __future__ import annotations

import sys
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from enum import Enum
from itertools import accumulate
from typing import Final

from gostore.check.history import Operation, Outcome
from gostore.check.models import REFUSED, BuiltinModel, Call, Model, State

STEPS_MAX: Final = 2_000_000
"""The default budget of model steps per key. A million take about two seconds. Beyond it the verdict is "unknown"."""

MEMORY_BYTES_MAX: Final = 512 << 20
"""The default limit on the estimated memory that the configurations of one search may use."""

_CONFIGURATION_BYTES: Final = 400
"""The memory of one configuration in the visited set and on the stack, without its state (measured with tracemalloc).
"""

Configuration = tuple[int, int, State, tuple[int, ...]]
"""A node of the linearizability search: (first, mask, state, used).

These are the index of the first unplaced required operation, a bit mask of the later ones that are placed, the model's
state, and the number of placed operations in each class of open operations.
"""


@dataclass(slots=True)
class Budget:
    """The steps and the memory that a linearizability search may still use.

    The search subtracts from them as it runs.
    """

    steps: int = STEPS_MAX
    memory_bytes: int = MEMORY_BYTES_MAX

    def part(self, steps: int) -> Budget:
        """Return a separate budget of at most ``steps`` steps for a subtask. This budget is not charged for it."""
        return Budget(min(self.steps, steps), self.memory_bytes)


@dataclass(frozen=True, slots=True)
class Item:
    """A completed operation in a linearizability search, with the history positions of its invocation and return.

    An ``optional`` operation may be left out of the linearization. A ``dropped`` read is ignored.
    """

    operation: Operation
    call: Call
    invoked: int
    returned: int
    optional: bool = False
    dropped: bool = False


@dataclass(frozen=True, slots=True)
class OpenClass:
    """A group of interchangeable operations with identical calls and unknown outcomes.

    ``invoked`` holds the sorted positions of their invocations.
    """

    call: Call
    invoked: tuple[int, ...]


class SearchOutcome(Enum):
    """The result of a linearizability search: a linearization exists, none exists, or its work budget ran out."""

    ORDER = "an order exists"
    NONE = "no order exists"
    OUT_OF_BUDGET = "unknown"


@dataclass(slots=True)
class Problem:
    """The input of a linearizability search: a model, and the completed and open operations of one key.

    ``items`` are the completed operations, sorted by their return.
    """

    model: Model
    items: Sequence[Item]
    open: Sequence[OpenClass]

    @classmethod
    def of(cls, model: Model, operations: Sequence[Operation]) -> Problem:
        """Build the input of a linearizability search, omitting failed operations and reads with an unknown outcome.

        Raises :class:`BadRequest` for an operation that the model lacks.
        """
        if isinstance(model, BuiltinModel):
            model = fitted = model.fitted(operations)
            operations = fitted.expanded(operations)
        items: list[Item] = []
        unknown: list[Operation] = []
        for operation in operations:
            if operation.outcome is Outcome.OK:
                assert operation.returned is not None
                items.append(Item(operation, model.call(operation), operation.invoked, operation.returned))
            elif operation.outcome is Outcome.INFO:
                unknown.append(operation)
        items.sort(key=lambda item: item.returned)
        return cls(model, items, open_classes((model.call(o), o.invoked) for o in unknown))

    @property
    def start(self) -> Configuration:
        return (0, 0, self.model.initial, (0,) * len(self.open))


def open_classes(calls: Iterable[tuple[Call, int]]) -> list[OpenClass]:
    """Group operations with unknown outcomes, given as (call, invocation position), by call.

    Reads are omitted, because a read without a result constrains nothing.
    """
    groups: dict[Call, list[int]] = {}
    for call, invoked in calls:
        if not call.reads:
            groups.setdefault(call, []).append(invoked)
    return [OpenClass(call, tuple(sorted(invoked))) for call, invoked in groups.items()]


class Search:
    """A depth-first search for a linearization, which ends once the first ``upto`` completed operations are ordered."""

    def __init__(self, problem: Problem, budget: Budget, *, upto: int | None = None, every: bool = False) -> None:
        self.model = problem.model
        self.items = problem.items
        self.open = problem.open
        self.upto = len(problem.items) if upto is None else upto
        self.every = every
        """Whether to continue after the first success, collecting all configurations at ``upto`` in :attr:`ends`."""
        self.ends: list[Configuration] = []
        self.deepest = 0
        """The index of the first operation that the search has never placed together with all earlier ones."""
        self._budget = budget
        self._seen: dict[tuple[int, int, State], list[tuple[int, ...]]] = {}
        self._windows: dict[int, list[int]] = {}
        self._earliest_behind = self._suffix_minima()

    def _suffix_minima(self) -> list[int]:
        """Return, for each index into the completed operations, the earliest invocation from that index on."""
        backwards = [sys.maxsize, *(item.invoked for item in reversed(self.items))]
        return list(accumulate(backwards, min))[::-1]

    def _window(self, first: int) -> list[int]:
        """Return the indices of the later-returning operations concurrent with completed operation ``first``."""
        window = self._windows.get(first)
        if window is None:
            window = []
            returned = self.items[first].returned
            index = first + 1
            while self._earliest_behind[index] < returned:
                if self.items[index].invoked < returned:
                    window.append(index)
                index += 1
            self._windows[first] = window
            self._budget.memory_bytes -= 100 + 8 * len(window)
        return window

    def run(self, starts: Sequence[Configuration]) -> SearchOutcome:
        stack = [start for start in reversed(starts) if self._new(start)]
        while stack:
            configuration = self._place_reads(*stack.pop())
            first = configuration[0]
            self.deepest = max(self.deepest, first)
            if first >= self.upto:
                self.ends.append(configuration)
                if self.every:
                    continue
                return SearchOutcome.ORDER
            if self._budget.steps <= 0 or self._budget.memory_bytes <= 0:
                return SearchOutcome.OUT_OF_BUDGET
            stack.extend(successor for successor in reversed(self._successors(configuration)) if self._new(successor))
        return SearchOutcome.ORDER if self.ends else SearchOutcome.NONE

    def _new(self, configuration: Configuration) -> bool:
        """Mark a state of the linearizability search as visited and return True, unless a visited state subsumes it."""
        first, mask, state, used = configuration
        known = self._seen.setdefault((first, mask, state), [])
        for other in known:
            if all(a <= b for a, b in zip(other, used, strict=True)):
                return False
        known.append(used)
        self._budget.memory_bytes -= _CONFIGURATION_BYTES + sys.getsizeof(state)
        return True

    def _place_reads(self, first: int, mask: int, state: State, used: tuple[int, ...]) -> Configuration:
        """Linearize every read that may come next and matches the object's state, and return the new search state."""
        step = self.model.step
        items = self.items
        placed = True
        while placed and first < self.upto:
            placed = False
            for index in (first, *self._window(first)):
                bit = 1 << (index - first)
                item = items[index]
                if item.call.reads and not mask & bit:
                    self._budget.steps -= 1
                    if item.dropped or step(state, item.call) == state:
                        mask |= bit
                        placed = True
            first, mask = _normal(first, mask)
        return (first, mask, state, used)

    def _successors(self, configuration: Configuration) -> list[Configuration]:
        """Return the search states that result from linearizing one more operation, most promising first.

        Completed operations are tried in order of return, and those with unknown outcomes last.
        """
        first, mask, state, used = configuration
        step = self.model.step
        items = self.items
        successors: list[Configuration] = []
        waiting = [i for i in (first, *self._window(first)) if not mask >> (i - first) & 1]
        rank = min((items[i].call.rank for i in waiting if items[i].call.rank), default=0)
        for index in waiting:
            bit = 1 << (index - first)
            item = items[index]
            if item.call.rank > rank:
                continue
            self._budget.steps -= 1
            after = step(state, item.call)
            if item.optional:
                if index == first:
                    successors.append((*_normal(first, mask | bit), state, used))
                if after == state:
                    continue
            if after is not REFUSED:
                successors.append((*_normal(first, mask | bit), after, used))
        returned = items[first].returned
        for number, group in enumerate(self.open):
            count = used[number]
            if count < len(group.invoked) and group.invoked[count] < returned:
                self._budget.steps -= 1
                after = step(state, group.call)
                if after is not REFUSED and after != state:
                    successors.append((first, mask, after, (*used[:number], count + 1, *used[number + 1 :])))
        return successors


def _normal(first: int, mask: int) -> tuple[int, int]:
    """Advance the index ``first`` past the operations that are already linearized, and return the new (first, mask).

    Bit i of ``mask`` is set if operation ``first + i`` is linearized.
    """
    ones = (~mask & (mask + 1)).bit_length() - 1
    return first + ones, mask >> ones
