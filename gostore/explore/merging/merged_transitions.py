"""The transitions of the nodes, with one state for all those that differ only in what no code observes.

Theory of operation
-------------------
A merged state has a set of *unknown* attributes. It stands for all states that agree in the other attributes, apart
from the order of the dictionaries in :mod:`gostore.explore.model.copying.dict_order`, and the first of them runs its
callbacks. An attribute becomes unknown when it is guessed to be dead, and stays so until a callback assigns it.

Every callback is watched. If it reads no unknown attribute, it does the same in each of the states, and these again
agree in all attributes that are not unknown afterwards. The merged system is then bisimilar to the exact one, whatever
the guesses were. If it reads one, :class:`GuessRefuted` is raised before its outcome is used, and the search begins
again with better guesses. The same happens if an invariant or predicate reads an attribute in which merged states can
differ. The exact transitions stay memoized, so no callback has to run again.

With layers, an attribute is all attributes of that name in the node's objects.

Messages keep their numbers, so the steps of a counterexample are valid in the exact system too.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Hashable, Iterator, Mapping
from dataclasses import is_dataclass, replace
from typing import Any, Final

from gostore.explore.merging.dead_attributes import DeadAttribute, Valuation, guess_dead_attributes, live_attributes
from gostore.explore.merging.watched_callbacks import WatchedCallbacks
from gostore.explore.model.attribute_watcher import EVERYTHING, SURROUNDINGS, Accesses, AttributeWatcher
from gostore.explore.model.copying.dict_order import DictUse, canonical, unordered_dicts
from gostore.explore.model.copying.state_copy import Frames, key_of
from gostore.explore.model.node_instance import NodeInstance
from gostore.explore.model.transitions import Event, NodeTransitions, Outcome
from gostore.protocol.driver import Driver

REFUTATIONS_MAX: Final = 3
"""An attribute is no longer guessed to be dead after this many wrong guesses, which bounds the restarts."""

KEPT_SHARE_MAX: Final = 0.9
"""Merging is worth a restart only if it leaves at most this share of the known node states."""

Unknown = frozenset[str]


class GuessRefuted(Exception):
    """Raised when code has read attributes in which merged states can differ. Its arguments are their names."""


class StateMerger:
    """Decides which node states of the ``exact`` transitions are merged. Their callbacks must run locally."""

    def __init__(self, exact: NodeTransitions) -> None:
        assert exact.local_callbacks is not None
        self.exact = exact
        self._runner = exact.local_callbacks
        self.watcher = self._runner.watcher = AttributeWatcher()
        self.callbacks = WatchedCallbacks(exact, self._runner, self.watcher)
        self._guesses: dict[int, list[DeadAttribute]] = {}
        self._refutations: Counter[str] = Counter()
        self._valuations: dict[int, Valuation] = {}
        self._projections: dict[tuple[int, Unknown], int] = {}
        self._projection_numbers: dict[Hashable, int] = {}
        self.links: set[tuple[int, int]] = set()
        """The pairs of an exact state and the one that has run callbacks in its place."""
        self.disregarded: set[str] = set()
        """The attributes that have been unknown, or whose order has been left out, since the latest guesses."""

    def close(self) -> None:
        """Stop watching the protocol objects."""
        self.watcher.close()
        self._runner.watcher = None

    # guesses

    def begin(self, refuted: tuple[str, ...] = ()) -> MergedTransitions | None:
        """Return new merged transitions, or None if merging is not worthwhile. ``refuted`` is from the latest ones."""
        self._refutations.update(refuted)
        self.disregarded.clear()
        self._projections.clear()
        states = self.guess()
        if not EVERYTHING.isdisjoint(self.callbacks.read | self.watcher.read_outside):
            return None
        kept = {self.identity(number, frozenset()) for number in states}
        # After a refutation, most of the known states have been merged already.
        is_worthwhile = bool(self.disregarded) if refuted else len(kept) <= KEPT_SHARE_MAX * len(states)
        return MergedTransitions(self) if is_worthwhile else None

    def guess(self) -> list[int]:
        """Renew the guesses from all transitions seen so far; return the exact states that these leave."""
        live = live_attributes(self._transitions())
        by_node: dict[int, dict[int, Valuation]] = defaultdict(dict)
        for number in live:
            by_node[self.exact.states[number].node][number] = self.watcher.record(self._valuation, number)[0]
        given_up = {name for name, count in self._refutations.items() if count >= REFUTATIONS_MAX}
        excluded = {"me", *given_up, *self.watcher.read_outside}
        self._guesses = guess_dead_attributes(by_node, live, excluded)
        return list(live)

    def _transitions(self) -> Iterator[tuple[int, Accesses, int]]:
        yield from self.callbacks.transitions()
        yield from ((state, Accesses(), standing_in) for state, standing_in in self.links)

    def _valuation(self, number: int) -> Valuation:
        if number not in self._valuations:
            state = self.exact.states[number]
            instance = self._runner.live(state.object_id)
            texts = self._runner.texts_of(instance)
            held = _Attributes(self.watcher.watched_objects(instance.core, texts), unordered_dicts(*texts))
            valuation = {name: held.key_of(name) for name in held.values}
            self._valuations[number] = {**valuation, SURROUNDINGS: self.exact.surroundings(number)}
        return self._valuations[number]

    def verify(self) -> None:
        """Raise :class:`GuessRefuted` if an invariant or predicate may have told merged states apart."""
        if read := self.watcher.read_outside & (self.disregarded | EVERYTHING):
            raise GuessRefuted(*read)

    # merged states

    def identity(self, number: int, unknown: Unknown) -> tuple[Unknown, Hashable]:
        """Return the unknown attributes of an exact state that has inherited ``unknown``, and its merged key."""
        return self.watcher.record(self._identity, number, unknown)[0]

    def _identity(self, number: int, unknown: Unknown) -> tuple[Unknown, Hashable]:
        state = self.exact.states[number]
        instance = self._runner.live(state.object_id)
        texts = self._runner.texts_of(instance)
        if instance.must_reload or not (objects := self.watcher.watched_objects(instance.core, texts)):
            return unknown, number
        held = _Attributes(objects, unordered_dicts(*texts))
        # A deleted attribute is known again, since deleting it once more would fail.
        unknown = (unknown | self._dead_in(instance, held)).intersection(held.values)
        if (state.object_id, unknown) not in self._projections:
            key = self._projection(instance, objects, unknown)
            key = state.object_id if key is None else (instance.constant_values, instance.calls, key)
            numbers = self._projection_numbers
            self._projections[state.object_id, unknown] = numbers.setdefault(key, len(numbers))
        self.disregarded |= unknown
        return unknown, (self._projections[state.object_id, unknown], *self.exact.surroundings(number))

    def _dead_in(self, instance: NodeInstance, held: _Attributes) -> set[str]:
        guesses = self._guesses.get(instance.node, ())
        guards = {guess.guard for guess in guesses}.intersection(held.values)
        keys = {guard: held.key_of(guard) for guard in guards}  # Several guesses share a guard.
        return {
            name
            for name, guard, values in guesses
            if name in held.values and guard in keys and keys[guard] in values
            if not (instance.has_recipes and _has_frames(held.values[name]))  # dropping a generator runs its code
        }

    def _projection(self, instance: NodeInstance, objects: list[Any], unknown: Unknown) -> Hashable | None:
        """Return the key of the live state without the attributes ``unknown`` and without unobservable orders."""
        known = [(one, {name: value for name, value in vars(one).items() if name not in unknown}) for one in objects]
        # The generated methods of a dataclass are not in the source.
        uses = {} if any(map(is_dataclass, objects)) else unordered_dicts(*self._runner.texts_of(instance))
        replaced: list[Any] = []
        in_order = []
        sorted_names: set[str] = set()
        for holder, attributes in known:
            sorted_dicts = {
                name: result
                for name in sorted(attributes.keys() & uses.keys() - self.watcher.read_outside)
                if (result := canonical(attributes[name], uses[name], replaced)) is not attributes[name]
            }
            in_order.append((holder, attributes | sorted_dicts))
            sorted_names.update(sorted_dicts)
        key = instance.key_with(in_order, replaced) if sorted_names else None
        if key is None:
            key = instance.key_with(known, ())
        else:
            self.disregarded |= sorted_names
        # Deleting an attribute reads nothing, but fails in an object that lacks it.
        present = tuple(unknown.intersection(vars(one)) for one in objects)
        return None if key is None else (key, present)


class _Attributes:
    """The attributes of a node's ``objects``. ``values`` has the values of each name in the objects that have it."""

    def __init__(self, objects: list[Any], uses: Mapping[str, DictUse]) -> None:
        self._objects = objects
        self._uses = uses
        self.values: dict[str, list[Any]] = {}
        for holder in objects:
            for name, value in vars(holder).items():
                self.values.setdefault(name, []).append(value)

    def key_of(self, name: str) -> Hashable:
        """Return the key by which guesses compare the values of an attribute. It omits the attributes of layers."""
        values = self.values[name]
        if name in self._uses:
            values = [canonical(value, self._uses[name], []) for value in values]
        return tuple([key_of(value, self._objects) for value in values])


def _has_frames(value: Any) -> bool:
    frames = Frames()
    frames.key_of(value)
    return bool(frames.owners)


class MergedTransitions(NodeTransitions):
    """A view of the nodes' transitions between merged states. It shares everything but its memoized transitions."""

    __slots__ = ("_classes", "_known", "_members", "_merged", "_merger")

    def __init__(self, merger: StateMerger) -> None:
        self.__dict__ = vars(merger.exact)
        self._merger = merger
        self._known = {}
        self._classes: dict[tuple[Unknown, Hashable], int] = {}
        self._merged: dict[tuple[int, Unknown], int] = {}
        """Maps an exact state and the unknown attributes that it inherits to the merged state."""
        self._members: dict[int, tuple[int, Unknown]] = {}
        """Maps a merged state to the exact one that runs its callbacks, and to its unknown attributes."""

    @property
    def size(self) -> int:
        """The number of merged states."""
        return len(self._members)

    def is_outdated(self) -> bool:
        """Return whether the latest guesses merge so many more states that the search should begin again."""
        kept = {self._merger.identity(*member) for member in self._members.values()}
        return len(kept) <= KEPT_SHARE_MAX * self.size

    def run(self, number: int, event: Event) -> Outcome:
        """Return the outcome of an event in a merged state. Raises :class:`GuessRefuted`."""
        exact, unknown = self._members.get(number, (number, frozenset()))
        outcome, accesses = self._merger.callbacks.outcome(exact, event)
        # The outcome holds for all states of this class only if the callback has read nothing in which they can differ.
        if not (accesses.read.isdisjoint(unknown) and accesses.read.isdisjoint(EVERYTHING)):
            raise GuessRefuted(*accesses.read & (unknown | EVERYTHING))
        # A value that is assigned comes from known attributes, so it is known too. A start creates a new object.
        unknown = frozenset() if event.kind == "start" else unknown - accesses.assigned
        merged = outcome.leading_to(self._merge(outcome.state, unknown))
        if outcome.others:
            merged.others = tuple(other.leading_to(self._merge(other.state, unknown)) for other in outcome.others)
        return merged

    def run_again(self, number: int, event: Event) -> None:
        exact = self._members[number][0] if number in self._members else number
        self._merger.exact.run(exact, event)

    def _merge(self, exact: int, inherited: Unknown) -> int:
        """Return the merged state for an exact one that has ``inherited`` these unknown attributes.

        The first exact state of each class runs the callbacks for all later ones.
        """
        if not self.states[exact].is_up:
            return exact
        number = self._merged.get((exact, inherited))
        if number is None:
            identity = self._merger.identity(exact, inherited)
            number = self._merged[exact, inherited] = self._classes.setdefault(identity, len(self.states))
            if number == len(self.states):
                self.states.append(replace(self.states[exact]))
                self._members[number] = exact, identity[0]
            elif self._members[number][0] != exact:
                self._merger.links.add((exact, self._members[number][0]))
        return number

    def adopt(self, node: int, driver: Driver) -> int:
        return self._merge(self._merger.watcher.record(super().adopt, node, driver)[0], frozenset())

    def view(self, number: int) -> Any:
        return self._merger.watcher.record(super().view, number)[0]
