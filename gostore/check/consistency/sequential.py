"""Checks sequential consistency (Lamport, "How to make a multiprocessor computer that correctly executes multiprocess
programs", 1979): one order of all operations explains every result and keeps each client's own order.

Unlike linearizability, the property ignores real time and is not local, so all keys are searched together. The problem
is NP-complete (Gibbons and Korach 1997). A depth-first search executes one client's next operation at a time, in the
order of their return where it has a choice, and visits each configuration once. A read that matches the current state
is executed at once, because postponing it cannot help.

If reads identify their updates, :class:`OrderGuide` refutes most violations without a search, and prunes the rest.
"""

from __future__ import annotations

import sys
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from gostore.check.consistency.causal import ForcedOrder, mask_of
from gostore.check.consistency.reads_from import ReadsFrom, unambiguous
from gostore.check.consistency.sessions import OutOfStepsError, SessionEntry, StepCounter, session_entries
from gostore.check.history import Operation, Outcome
from gostore.check.linearizability.search import MEMORY_BYTES_MAX
from gostore.check.models import REFUSED, BuiltinModel, Model, State, freeze

_CONFIGURATION_BYTES: Final = 300
"""The memory of one configuration, apart from its tuples, its masks and the state that its last step has created."""


class OrderGuide:
    """What the reads with a single explanation force on every sequential order of a history."""

    def __init__(self, found: ReadsFrom) -> None:
        assignment = unambiguous(found.reads)
        order = ForcedOrder(found, assignment)
        others = (read for read in found.reads if read.only is None and read.total is None)
        is_explained = all(any(True for _ in read.explanations()) for read in others)
        self.is_refuted = not (is_explained and order.close() and order.saturate(list(assignment), is_global=True))
        """Whether these reads alone show that the history is not sequentially consistent."""
        self.before = order.before
        self._updates = found.updates
        self._lacking: dict[int, list[tuple[int, int]]] = {}

    def allows(self, index: int, placed: int) -> bool:
        """Return whether the operation ``index`` may follow the operations in the mask ``placed``.

        An update must wait while a read that lacks it has its overwrite in place, because that value never returns.
        """
        if self.before[index] & ~placed:
            return False
        if index not in self._updates:
            return True
        if index not in self._lacking:
            self._lacking[index] = self._concurrent_reads(index)
        return not any(base & placed == base and readers & ~placed for base, readers in self._lacking[index])

    def _concurrent_reads(self, index: int) -> list[tuple[int, int]]:
        """Return (overwrite, its readers), as masks, for the reads that lack an update and are not ordered with it."""
        before = self.before
        readers: dict[int | None, list[int]] = {}
        for read in self._updates[index].cell.reads:
            is_ordered = read.entry == index or before[index] >> read.entry & 1 or before[read.entry] >> index & 1
            if read.only is not None and not is_ordered:
                readers.setdefault(read.only.base, []).append(read.entry)
        return [(0 if base is None else 1 << base, mask_of(entries)) for base, entries in readers.items()]


class _Configuration(NamedTuple):
    """A node of the search: the operations that may come next, the state of each key, and the executed operations."""

    ready: tuple[int, ...]
    states: tuple[State, ...]
    placed: int


class SequentialSearch:
    """The search for a sequential order of ``operations``.

    ``required`` holds the ids of the operations whose results count; the others may take effect with any result, or
    not at all. ``guide`` must have been built from the same operations, all of them required.
    """

    def __init__(
        self,
        model: Model,
        operations: Sequence[Operation],
        steps: StepCounter,
        *,
        required: Collection[int] | None = None,
        guide: OrderGuide | None = None,
    ) -> None:
        completed = {operation.id for operation in operations if operation.known}
        lifted = set() if required is None else completed.difference(required)
        operations = [replace(o, outcome=Outcome.INFO, result=None) if o.id in lifted else o for o in operations]
        if isinstance(model, BuiltinModel):
            model = fitted = model.fitted(operations)
            operations = fitted.expanded(operations)
        operations = [operation for operation in operations if operation.outcome is not Outcome.FAIL]
        self._model = model
        self._steps = steps
        self._guide = guide
        self._calls = [model.call(operation) for operation in operations]
        in_session = (replace(o, outcome=Outcome.OK) if o.id in lifted else o for o in operations)
        self._entries: Sequence[SessionEntry] = session_entries(in_session, completed - lifted)
        keys: dict[object, int] = {}
        self._keys = [keys.setdefault(freeze(operation.key), len(keys)) for operation in operations]
        self._key_count = len(keys)
        self._next: dict[int | None, list[int]] = {}
        for index, entry in enumerate(self._entries):
            if entry.completed or not self._calls[index].reads:
                self._next.setdefault(entry.previous, []).append(index)

    def run(self) -> bool:
        """Return whether a sequential order exists. Raises :class:`OutOfStepsError`."""
        first = _Configuration(tuple(self._next.get(None, ())), (self._model.initial,) * self._key_count, 0)
        visited: set[tuple[tuple[int, ...], tuple[State, ...]]] = set()
        stack = [iter([first])]
        memory_bytes = 0
        while stack:
            if (configuration := next(stack[-1], None)) is None:
                stack.pop()
                continue
            configuration = self._place_reads(configuration)
            if not any(self._entries[index].completed for index in configuration.ready):
                return True
            if configuration[:2] not in visited:
                visited.add(configuration[:2])
                stack.append(self._successors(configuration))
                memory_bytes += _CONFIGURATION_BYTES + sum(map(sys.getsizeof, configuration))
                memory_bytes += max(map(sys.getsizeof, configuration.states))
                if memory_bytes > MEMORY_BYTES_MAX:
                    raise OutOfStepsError(
                        "the search for a sequential order needs too much memory; check a shorter run"
                    )
        return False

    def _placed(self, configuration: _Configuration, index: int, state: State) -> _Configuration:
        ready, states, placed = configuration
        key = self._keys[index]
        ready = tuple(sorted((*(other for other in ready if other != index), *self._next.get(index, ()))))
        states = states if state is states[key] else (*states[:key], state, *states[key + 1 :])
        self._steps.spend(1 + (len(ready) + len(states)) // 8)
        return _Configuration(ready, states, placed | 1 << index)

    def _place_reads(self, configuration: _Configuration) -> _Configuration:
        """Execute every read that may come next and leaves the state as it is, and then those that follow it."""
        waiting = list(configuration.ready)
        for index in waiting:
            call = self._calls[index]
            state = configuration.states[self._keys[index]]
            if call.reads and (not call.known or self._model.step(state, call) == state):
                configuration = self._placed(configuration, index, state)
                waiting += self._next.get(index, ())
        self._steps.spend(len(waiting))
        return configuration

    def _successors(self, configuration: _Configuration) -> Iterator[_Configuration]:
        """Yield the configurations after one more operation. Those with an unknown outcome are tried last."""

        def position(index: int) -> int:
            entry = self._entries[index]
            return (entry.operation.returned or 0) if entry.completed else sys.maxsize

        for index in sorted(configuration.ready, key=position):
            entry = self._entries[index]
            state = configuration.states[self._keys[index]]
            if entry.completed and not entry.required:
                yield self._placed(configuration, index, state)
            if self._guide is None or self._guide.allows(index, configuration.placed):
                after = self._model.step(state, self._calls[index])
                if after is not REFUSED and (entry.required or after != state):
                    yield self._placed(configuration, index, after)
