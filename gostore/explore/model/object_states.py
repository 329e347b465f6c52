"""Stores every state of the user's protocol objects ("apps"), and runs the callbacks that lead from one to the next.

:class:`LocalCallbacks` is the only part of a search that runs the protocol's code. Its interface consists of state
numbers and serializable values, so it can run in a separate process, as it does for lab submissions.
"""

from __future__ import annotations

import functools
import random
import types
from collections.abc import Callable, Collection, Iterator, Mapping
from typing import Any, Final, NamedTuple, Protocol, runtime_checkable

from gostore.core.errors import PolicyError
from gostore.explore.model.fast_copy import FastCopier
from gostore.explore.model.fixed_random import FixedRandom, first_unique_id
from gostore.explore.model.hidden_state import (
    Namespace,
    ReachableVariables,
    Unset,
    is_immutable,
    is_special,
    modules_of,
)
from gostore.explore.model.source_lines import TracedEffect, trace_effects
from gostore.explore.model.state_copy import Constants, UncomparableValue, attribute_at_fault, key_of
from gostore.protocol.class_loading import Runnable
from gostore.protocol.message_labels import attributes_of
from gostore.protocol.node import Action, Core, Failed, Note, Write
from gostore.usercode.literals import is_plain

CLOCK: Final = ("me", "now")
NAMES: Final = ("me", "names")
IMPORT: Final = "import"

NODES_MAX: Final = 16


class HiddenStateFound(Exception):
    """Raised when a callback uses state that the search does not track yet. The search restarts and includes it.

    ``what`` identifies that state: :data:`CLOCK` (the node's clock), :data:`NAMES` (the counter of unique random IDs in
    :class:`FixedRandom`), ``(IMPORT, module)`` for a module that a callback imports, or ``(namespace, name)`` for a
    variable (see :mod:`gostore.explore.model.hidden_state`).
    """

    def __init__(self, what: tuple[str, str]) -> None:
        super().__init__(*what)
        self.what = what


class CallbackResult(NamedTuple):
    """The result of running one callback: the object's next state and the actions that it issued.

    ``app`` is the number of that state, or -1 if the node has failed. ``batches`` groups the actions: each batch is
    released when the save in the previous batch is on disk.
    """

    app: int
    batches: list[list[Action]]


class Callbacks(Protocol):
    """The interface through which a search runs the protocol's callbacks. :class:`LocalCallbacks` implements it
    in-process.
    """

    def start(
        self, node: int, name: str, peers: tuple[str, ...], life: int, saved: bytes | None, clock_s: float
    ) -> CallbackResult: ...
    def run(
        self, app: int, saved: bytes | None, life: int, clock_s: float, callback: str, *args: Any
    ) -> CallbackResult: ...
    def adopt(self, node: int, core: Core, saved: bytes | None, life: int) -> int: ...
    def acts(
        self, app: int, saved: bytes | None, life: int, clock_s: float, callback: str, *args: Any
    ) -> list[TracedEffect]:
        """Run a protocol callback, and return its sends, saves, replies and deliveries with their source lines."""
        ...

    def view(self, app: int, saved: bytes | None, life: int) -> Any: ...
    def attributes(self, app: int, saved: bytes | None, life: int) -> list[list[str]]:
        """Return the attributes of the protocol object in the stored state numbered ``app``, as (name, short text)."""
        ...


@runtime_checkable
class RemoteProgramHost(Protocol):
    """A protocol whose code runs in another process, and which therefore runs its callbacks for the model checker."""

    def callbacks(self, answers: str, shared: set[tuple[str, str]], clock: bool) -> Callbacks:
        """Return the object through which the model checker runs this program's callbacks in the other process.

        ``answers`` selects the random numbers that the nodes draw: ``any``, ``lowest`` or ``highest``. The other
        arguments are as for :class:`LocalCallbacks`.
        """
        ...


class LocalCallbacks:
    """Runs the callbacks of the user's protocol objects in this process, and numbers their distinct states.

    ``programs`` has one entry for each node. ``shared`` names the global variables and class attributes that are known
    to change, and ``clock`` says whether the clock is part of the state; see :class:`HiddenStateFound`.
    """

    def __init__(
        self, programs: list[Runnable], answers: FixedRandom, shared: set[tuple[str, str]], clock: bool
    ) -> None:
        self._programs = programs
        self._answers = answers
        self._shared = shared
        self._uses_clock = clock
        self._clock_s = 0.0
        self._named = 0
        self._states: list[tuple[_NodeInstance, FrozenState]] = []
        self._numbers: dict[Any, int] = {}
        self._constant_values: dict[Any, int] = {}
        self._constants_of = functools.cache(self._number_constants)

    def _number_constants(self, instance: _NodeInstance) -> int:
        """Return a number that identifies the values of a node's constant variables (globals and class attributes).

        Two incarnations get the same number if these values are equal.
        """
        return self._constant_values.setdefault(instance.constant_values, len(self._constant_values))

    def start(
        self, node: int, name: str, peers: tuple[str, ...], life: int, saved: bytes | None, clock_s: float
    ) -> CallbackResult:
        """Create a node's protocol object, run its ``on_start``, and return the resulting state and actions.

        Raises :class:`HiddenStateFound` and :class:`PolicyError`.
        """
        notes: list[str] = []
        self._answers.names = {"next": first_unique_id(node, life)}
        self._begin(node, clock_s)
        core = self._programs[node].core(
            name, peers, life=life, rng=self._answers, clock=self._now, saved=saved, note=notes.append
        )
        actions = [*map(Note, notes), *core.start()]
        if core.app is None:
            return CallbackResult(-1, [_checked(actions)])
        return self._finish(_NodeInstance(node, core, self._shared, self._answers), actions)

    def run(
        self, app: int, saved: bytes | None, life: int, clock_s: float, callback: str, *args: Any
    ) -> CallbackResult:
        """Run one event on the protocol object in the stored state numbered ``app``; return its next state and actions.

        ``callback`` names a method of :class:`~gostore.protocol.node.Core`. Raises the same errors as :meth:`start`.
        """
        instance, frozen = self._states[app]
        core = instance.core
        if instance.holds is not frozen:
            instance.thaw(frozen)
        instance.holds = None
        core.saved, core.life, core.failed = saved, life, False
        self._answers.names = instance.names
        self._begin(instance.node, clock_s)
        event: Callable[..., list[Action]] = getattr(core, callback)
        return self._finish(instance, event(*args))

    def adopt(self, node: int, core: Core, saved: bytes | None, life: int) -> int:
        """Copy the state of a running simulated node, without modifying it, and return the number of that state."""
        first = self.start(node, core.name, core.peers, life, saved, 0.0)
        if first.app < 0:
            raise PolicyError(f"{core.name} cannot be copied: its class fails when it is started again")
        instance = self._states[first.app][0]
        instance.holds = None
        theirs = _NodeInstance(node, core, self._shared, self._answers)
        instance.take(theirs)
        return self._remember(instance)

    def _begin(self, node: int, clock_s: float) -> None:
        self._clock_s = clock_s
        self._answers.place = node
        self._named = self._answers.names["next"]
        self._answers.begin()

    def _now(self) -> float:
        if not self._uses_clock:
            raise HiddenStateFound(CLOCK)
        return self._clock_s

    def _finish(self, instance: _NodeInstance, actions: list[Action]) -> CallbackResult:
        core = instance.core
        if self._answers.names["next"] != self._named and NAMES not in self._shared:
            raise HiddenStateFound(NAMES)
        batches = [_checked(actions)]
        while any(isinstance(action, Write) for action in batches[-1]):
            batches.append(core.written())
        return CallbackResult(-1 if core.failed else self._remember(instance), batches)

    def _remember(self, instance: _NodeInstance) -> int:
        instance.compare()
        try:
            frozen = instance.freeze()
            number = instance.numbers.get(frozen)
            if number is None:
                key = instance.node, self._constants_of(instance), key_of(instance.state())
                number = self._numbers.get(key)
                if number is None:
                    number = self._numbers[key] = len(self._states)
                    self._states.append((instance, frozen))
                instance.numbers[frozen] = number
            stored = self._states[number]
            if stored[0] is instance and stored[1] == frozen:
                instance.holds = stored[1]
        except UncomparableValue as error:
            raise PolicyError(instance.explain(error)) from None
        return number

    def acts(
        self, app: int, saved: bytes | None, life: int, clock_s: float, callback: str, *args: Any
    ) -> list[TracedEffect]:
        """Run a protocol callback, and return its sends, saves, replies and deliveries with their source lines."""
        source = self._programs[self._states[app][0].node].source
        return trace_effects(lambda: self.run(app, saved, life, clock_s, callback, *args), source.filename)

    def attributes(self, app: int, saved: bytes | None, life: int) -> list[list[str]]:
        """Return the attributes of the protocol object in the stored state numbered ``app``, as (name, short text)."""
        return attributes_of(self.view(app, saved, life))

    def has_variables(self, app: int) -> bool:
        """Return whether the stored state numbered ``app`` includes global variables or class attributes."""
        return self._states[app][0].has_variables

    def view(self, app: int, saved: bytes | None, life: int) -> Any:
        """Return a read-only copy of the user's protocol object in the stored state numbered ``app``.

        If :meth:`has_variables`, the copy is valid only until the next callback or view of the same node.
        """
        instance, frozen = self._states[app]
        core = object.__new__(Core)
        vars(core).update(vars(instance.core), saved=saved, life=life)
        core.me = type(core.me)(core)
        core.app = instance.copy(frozen, core)
        return core.app


def _checked(actions: list[Action]) -> list[Action]:
    """Return a callback's ``actions``, unless the callback was aborted because it used state that is not tracked.

    In that case, re-raise its :class:`HiddenStateFound`, which restarts the search.
    """
    for action in actions:
        if isinstance(action, Failed) and isinstance(action.error, HiddenStateFound):
            raise action.error
    return actions


FrozenState = tuple[bool, bytes]
"""A serialized state: whether :class:`FastCopier` produced it, and its bytes."""


class _NodeInstance:
    """One incarnation of a node during a search: its object, and the variables outside it that its code can reach.

    Variables with mutable values, and those in ``changing``, are part of every state. The others are assumed to be
    constant, which :meth:`compare` verifies after each callback. ``holds`` is the frozen state that the live object
    currently equals, if known. ``numbers`` maps frozen states to their state numbers. ``names`` holds the node's
    counter of unique random IDs.
    """

    def __init__(self, node: int, core: Core, changing: set[tuple[str, str]], answers: FixedRandom) -> None:
        self.node = node
        self.core = core
        self._constants = Constants(core)
        self._constants.place_of(answers)
        self._quick = FastCopier(core)
        self.holds: FrozenState | None = None
        self.numbers: dict[FrozenState, int] = {}
        self.names = answers.names
        self._modules = modules_of(type(core.app))
        self._loaded: Mapping[str, types.ModuleType] = {} if self._modules is None else self._modules.loaded
        for kind, name in sorted(changing):
            if kind == IMPORT and self._modules is not None:
                self._modules.find(name, fromlist=["*"])
        self._loaded_count = len(self._loaded)
        reachable = ReachableVariables(type(core.app), self._loaded.values(), changing)
        self._definitions = reachable.definitions
        for definition in self._definitions.values():
            self._constants.place_of(definition)
        self._changing: dict[tuple[str, str], Namespace] = {}
        if NAMES in changing:
            self._changing[NAMES[0], "next"] = Namespace(NAMES[0], self.names, self.names)
        self._fixed: list[tuple[Mapping[str, Any], str, Any, str]] = []
        for namespace, name in reachable.variables:
            value = namespace.values.get(name)
            if (namespace.label, name) in changing or self._may_change(namespace, name, value):
                self._track(namespace, name)
            else:
                self._fixed.append((namespace.values, name, value, namespace.label))
        self._sizes = [(namespace.values, set(namespace.values), namespace.label)
                       for namespace in reachable.namespaces.values()]  # fmt: skip
        self.constant_values = tuple(
            (label, name, key_of(value)) for _, name, value, label in self._fixed if is_plain(value)
        )
        """The values of the constant variables. Two incarnations may differ in them, if ``on_start`` assigns them."""

    def _may_change(self, namespace: Namespace, name: str, value: Any) -> bool:
        """Return whether a variable's value can change in place. Raises :class:`PolicyError` if it cannot be copied.

        A library object that cannot be copied, such as a lock, is assumed to hold no state of the protocol.
        """
        if is_immutable(value):
            return False
        try:
            self.test(value)
        except UncomparableValue as error:
            if isinstance(value, Iterator | Collection) or type(value) in self._definitions.values():
                raise PolicyError(_cannot_copy(f"{namespace.label}.{name}", type(value).__name__, error)) from None
            return False
        return True

    def _track(self, namespace: Namespace, name: str) -> None:
        if namespace.is_shared:
            raise PolicyError(
                f"{namespace.label}.{name} can change, and all nodes share its module, which cannot be loaded twice; "
                "the search must copy a node's state, so keep this value in an attribute of the node"
            )
        self._changing[namespace.label, name] = namespace

    @property
    def has_variables(self) -> bool:
        """Whether the node's state includes variables outside its protocol object, such as globals."""
        return bool(self._changing)

    def compare(self) -> None:
        """Raise :class:`HiddenStateFound` if a callback has changed something that was assumed to be constant.

        It may have assigned, deleted or added a variable, or imported another of the user's modules.
        """
        for values, name, value, label in self._fixed:
            if values.get(name, Unset) is not value:
                raise HiddenStateFound((label, name))
        for values, known, label in self._sizes:
            if len(values) != len(known):
                for name in values:
                    if name not in known and not is_special(name) and (label, name) not in self._changing:
                        raise HiddenStateFound((label, name))
        if len(self._loaded) != self._loaded_count:
            raise HiddenStateFound((IMPORT, list(self._loaded)[self._loaded_count]))

    def freeze(self) -> FrozenState:
        quick = None if self._changing else self._quick.freeze()
        return (False, self._constants.freeze(self.state())) if quick is None else (True, quick)

    def state(self) -> Any:
        """Return the node's state: its protocol object, or the pair (object, variable values).

        The pair is used if the search tracks global variables or class attributes that change.
        """
        if not self._changing:
            return self.core.app
        return self.core.app, {key: namespace.values.get(key[1], Unset) for key, namespace in self._changing.items()}

    def test(self, value: Any) -> None:
        """Raise :class:`UncomparableValue` if ``value`` cannot be copied and compared as part of a state."""
        self._constants.freeze(value)
        key_of(value)

    def explain(self, error: UncomparableValue) -> str:
        """Return an error message that names the attribute that cannot be copied, and suggests a remedy."""
        app = self.core.app
        attributes = getattr(app, "__dict__", {})
        attribute = attribute_at_fault(attributes, self.test)
        where = f"{type(app).__name__}.{attribute}" if attribute else type(app).__name__
        kind = type(attributes[attribute]).__name__ if attribute else error.kind
        return _cannot_copy(where, kind, error)

    def thaw(self, frozen: FrozenState) -> None:
        quick, data = frozen
        self.core.app = self._quick.thaw(data) if quick else self._install(self._constants.thaw(data))

    def _install(self, state: Any) -> Any:
        """Restore the tracked global variables and class attributes from ``state``, and return its protocol object."""
        if not self._changing:
            return state
        app, values = state
        for key, namespace in self._changing.items():
            namespace.assign(key[1], values.get(key, Unset))
        return app

    def take(self, other: _NodeInstance) -> None:
        """Copy the state of ``other``, which is a separately loaded instance of the same class, into this one.

        Raises :class:`HiddenStateFound` if the two differ in something that is assumed to be constant.
        """
        for name in other._loaded.keys() - self._loaded.keys():
            raise HiddenStateFound((IMPORT, name))
        for label, name, *_ in sorted({*self.constant_values} ^ {*other.constant_values}, key=repr):
            raise HiddenStateFound((label, name))
        for key in sorted(self._changing.keys() ^ other._changing.keys()):
            raise HiddenStateFound(key)
        frozen = other._constants.freeze(other.state())
        labels = {id(definition): label for label, definition in other._definitions.items()}
        constants = [
            self._constants.found[2]
            if isinstance(value, random.Random)
            else self._definitions.get(labels.get(id(value), ""), value)
            for value in other._constants.found[2:]
        ]
        self.core.app = self._install(Constants.thawed(frozen, [self.core, self.core.me, *constants]))

    def copy(self, frozen: FrozenState, core: Core) -> Any:
        """Return a copy of the protocol object in the serialized state ``frozen``.

        The node's tracked global variables and class attributes are also set to their values in that state.
        """
        quick, data = frozen
        if quick:
            return self._quick.thaw(data, core)
        if self._changing:
            self.holds = None
        return self._install(self._constants.thaw(data, core))


def _cannot_copy(where: str, kind: str, error: UncomparableValue) -> str:
    return (
        f"{where} holds a {kind}, which cannot be copied ({error}), but the search must copy a node's state: "
        "store only plain values, lists, sets, dictionaries and instances of your own classes there"
    )
