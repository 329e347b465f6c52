"""Memoizes the outcomes of callbacks together with the attributes that they access.

Most deliveries are stale messages that a node answers or ignores after reading one or two attributes. A callback that
leaves its node unchanged does the same in every state that agrees in the attributes it has read, so it runs only in the
first of these. Its node's timers and disk need to agree only if it has used them.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator

from gostore.explore.model.attribute_watcher import EVERYTHING, SURROUNDINGS, Accesses, AttributeWatcher, combined
from gostore.explore.model.object_states import LocalCallbacks
from gostore.explore.model.transitions import Event, NodeTransitions, Outcome

Watched = tuple[Outcome, Accesses]


class WatchedCallbacks:
    """The ``exact`` transitions with their accesses. ``read`` has the names that any callback has read."""

    def __init__(self, exact: NodeTransitions, runner: LocalCallbacks, watcher: AttributeWatcher) -> None:
        self._exact = exact
        self._runner = runner
        self._watcher = watcher
        self.read: set[str] = set()
        self._known: dict[tuple[int, Event], Watched] = {}
        self._accesses: dict[Accesses, Accesses] = {}
        self._unchanging: dict[tuple[Event, Hashable], dict[frozenset[str], dict[Hashable, Watched]]] = {}
        """Maps an event with what every callback depends on, the names read, and their values to a result."""
        self._values: dict[tuple[int, frozenset[str]], int | None] = {}
        self._value_numbers: dict[Hashable, int] = {}

    def transitions(self) -> Iterator[tuple[int, Accesses, int]]:
        """Yield each transition so far as (state, accesses, next state), including those from before the watching."""
        for state, event, _ in self._exact.callbacks_run():
            self.outcome(state, event._replace(draws=()) if event.draws else event)
        for (state, _), (outcome, accesses) in self._known.items():
            yield from ((state, accesses, branch.state) for branch in (outcome, *outcome.others))

    def outcome(self, state: int, event: Event) -> Watched:
        """Return the exact outcome of an event, and the attributes that its callback accesses."""
        exact = self._exact
        if event.kind == "start":  # it creates a new object
            run = exact.after if exact.source is None else exact.run
            return self._watcher.record(run, state, event)[0], Accesses()
        if exact.source is not None:
            outcome, runs = self._watcher.record(exact.run, state, event)
            return outcome, self._shared(runs)
        known = self._known.get((state, event))
        if known is None:
            known = self._known[state, event] = self._first_outcome(state, event)
        return known

    def _first_outcome(self, state: int, event: Event) -> Watched:
        exact = self._exact
        situation = event, exact.surroundings(state) if event.kind == "timer" else exact.incarnation(state)
        for read, by_values in self._unchanging.get(situation, {}).items():
            if (values := self._values_of(state, read)) in by_values:
                outcome, accesses = by_values[values]
                return outcome.leading_to(state), accesses
        outcome, runs = self._watcher.record(exact.after, state, event)
        if not runs:  # it has run before it was watched
            runs = self._watcher.record(exact.run, state, event)[1]
        accesses = self._shared(runs)
        is_unchanging = len(runs) == 1 and outcome.state == state and not accesses.assigned and not outcome.draws
        if is_unchanging and (values := self._values_of(state, accesses.read)) is not None:
            self._unchanging.setdefault(situation, {}).setdefault(accesses.read, {})[values] = outcome, accesses
        return outcome, accesses

    def _shared(self, runs: list[Accesses]) -> Accesses:
        accesses = combined(runs)
        self.read |= accesses.read
        return self._accesses.setdefault(accesses, accesses)

    def _values_of(self, state: int, read: frozenset[str]) -> Hashable | None:
        """Return a key for the values of the names ``read``, or None if they do not determine a callback."""
        object_id = self._exact.states[state].object_id
        if (object_id, read) not in self._values:
            key = self._watcher.record(self._key_of, object_id, read)[0]
            numbers = self._value_numbers
            self._values[object_id, read] = None if key is None else numbers.setdefault(key, len(numbers))
        number = self._values[object_id, read]
        return (number, self._exact.surroundings(state)) if number is not None and SURROUNDINGS in read else number

    def _key_of(self, object_id: int, read: frozenset[str]) -> Hashable | None:
        if not EVERYTHING.isdisjoint(read) or self._runner.has_frames(object_id):
            return None
        instance = self._runner.live(object_id)
        objects = self._watcher.watched_objects(instance.core, self._runner.texts_of(instance))
        parts = [(one, {name: value for name, value in vars(one).items() if name in read}) for one in objects]
        key = instance.key_with(parts, ())
        return key and (instance.constant_values, instance.calls, key)
