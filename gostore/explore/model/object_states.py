"""Stores every state of the user's protocol objects ("apps"), and runs the callbacks that lead from one to the next.

:class:`LocalCallbacks` is the only part of a search that runs the protocol's code. Its interface consists of state
numbers and serializable values, so it can run in a separate process, as it does for lab submissions.
"""

from __future__ import annotations

import random
import types
from collections.abc import Callable, Mapping
from enum import Enum
from typing import Any, Final, NamedTuple, Protocol, runtime_checkable

from gostore.core.errors import PolicyError
from gostore.explore.model.fast_copy import FastCopier
from gostore.explore.model.fixed_random import FixedRandom, first_unique_id
from gostore.explore.model.source_lines import TracedEffect, trace_effects
from gostore.explore.model.state_copy import Constants, UncomparableValue, attribute_at_fault, key_of
from gostore.protocol.class_loading import Runnable
from gostore.protocol.message_labels import attributes_of
from gostore.protocol.node import Action, Core, Failed, Note, Write

CLOCK: Final = ("me", "now")
NAMES: Final = ("me", "names")

NODES_MAX: Final = 16


class HiddenStateFound(Exception):
    """Raised when a callback uses state that the search does not track yet. The search restarts and includes it.

    ``what`` identifies that state: :data:`CLOCK` (the node's clock), :data:`NAMES` (the counter of unique random IDs in
    :class:`FixedRandom`), a global variable ``("", name)`` or a class attribute ``(class, name)``.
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
        """Run the callback and return its sends, saves, replies and deliveries with their source lines."""
        ...

    def view(self, app: int, saved: bytes | None, life: int) -> Any: ...
    def attributes(self, app: int, saved: bytes | None, life: int) -> list[list[str]]:
        """Return the object's attributes in the state ``app``, as pairs of name and shortened value."""
        ...


@runtime_checkable
class RemoteProgramHost(Protocol):
    """A program whose code runs in another process, and which therefore provides its own :class:`Callbacks`."""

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

    def start(
        self, node: int, name: str, peers: tuple[str, ...], life: int, saved: bytes | None, clock_s: float
    ) -> CallbackResult:
        """Create a node's object and run its ``on_start``. Raises :class:`HiddenStateFound` and
        :class:`PolicyError`.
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
        """Restore the object to the state ``app``, and run one event on it.

        ``callback`` names a method of :class:`~gostore.protocol.node.Core`. Raises the same errors as :meth:`start`.
        """
        surroundings, frozen = self._states[app]
        core = surroundings.core
        if surroundings.holds is not frozen:
            surroundings.thaw(frozen)
        surroundings.holds = None
        core.saved, core.life, core.failed = saved, life, False
        self._answers.names = surroundings.names
        self._begin(surroundings.node, clock_s)
        event: Callable[..., list[Action]] = getattr(core, callback)
        return self._finish(surroundings, event(*args))

    def adopt(self, node: int, core: Core, saved: bytes | None, life: int) -> int:
        """Copy the state of a running simulated node, without modifying it, and return the number of that state."""
        first = self.start(node, core.name, core.peers, life, saved, 0.0)
        if first.app < 0:
            raise PolicyError(f"{core.name} cannot be copied: its class fails when it is started again")
        surroundings = self._states[first.app][0]
        surroundings.holds = None
        theirs = _NodeInstance(node, core, self._shared, self._answers)
        surroundings.take(theirs)
        return self._remember(surroundings)

    def _begin(self, node: int, clock_s: float) -> None:
        self._clock_s = clock_s
        self._answers.place = node
        self._named = self._answers.names["next"]
        self._answers.begin()

    def _now(self) -> float:
        if not self._uses_clock:
            raise HiddenStateFound(CLOCK)
        return self._clock_s

    def _finish(self, surroundings: _NodeInstance, actions: list[Action]) -> CallbackResult:
        core = surroundings.core
        if self._answers.names["next"] != self._named and NAMES not in self._shared:
            raise HiddenStateFound(NAMES)
        batches = [_checked(actions)]
        while any(isinstance(action, Write) for action in batches[-1]):
            batches.append(core.written())
        return CallbackResult(-1 if core.failed else self._remember(surroundings), batches)

    def _remember(self, surroundings: _NodeInstance) -> int:
        surroundings.compare()
        try:
            frozen = surroundings.freeze()
            number = surroundings.numbers.get(frozen)
            if number is None:
                key = surroundings.node, key_of(surroundings.state())
                number = self._numbers.get(key)
                if number is None:
                    number = self._numbers[key] = len(self._states)
                    self._states.append((surroundings, frozen))
                surroundings.numbers[frozen] = number
            stored = self._states[number]
            if stored[0] is surroundings and stored[1] == frozen:
                surroundings.holds = stored[1]
        except UncomparableValue as error:
            raise PolicyError(surroundings.explain(error)) from None
        return number

    def acts(
        self, app: int, saved: bytes | None, life: int, clock_s: float, callback: str, *args: Any
    ) -> list[TracedEffect]:
        """Run the callback and return its sends, saves, replies and deliveries with their source lines."""
        source = self._programs[self._states[app][0].node].source
        return trace_effects(lambda: self.run(app, saved, life, clock_s, callback, *args), source.filename)

    def attributes(self, app: int, saved: bytes | None, life: int) -> list[list[str]]:
        """Return the object's attributes in the state ``app``, as pairs of name and shortened value."""
        return attributes_of(self.view(app, saved, life))

    def view(self, app: int, saved: bytes | None, life: int) -> Any:
        """Return a copy of the user's object in the state ``app``, for reading only."""
        surroundings, frozen = self._states[app]
        core = object.__new__(Core)
        vars(core).update(vars(surroundings.core), saved=saved, life=life)
        core.me = type(core.me)(core)
        core.app = surroundings.copy(frozen, core)
        return core.app


def _checked(actions: list[Action]) -> list[Action]:
    """Return a callback's ``actions``, or re-raise the :class:`HiddenStateFound` that aborted the callback."""
    for action in actions:
        if isinstance(action, Failed) and isinstance(action.error, HiddenStateFound):
            raise action.error
    return actions


FrozenState = tuple[bool, bytes]
"""A serialized state: whether :class:`FastCopier` produced it, and its bytes."""


class _NodeInstance:
    """One incarnation of a node during a search: its object, and its module's global variables and class attributes.

    ``holds`` is the frozen state that the live object currently equals, if known. ``numbers`` maps frozen states to
    their state numbers. ``names`` holds the node's counter of unique random IDs.
    """

    def __init__(self, node: int, core: Core, changing: set[tuple[str, str]], answers: FixedRandom) -> None:
        self.node = node
        self.core = core
        self._constants = Constants(core)
        self._constants.place_of(answers)
        self._quick = FastCopier(core)
        self.holds: FrozenState | None = None
        self.numbers: dict[FrozenState, int] = {}
        self._scopes = _scopes_of(type(core.app))
        self._fixed: list[tuple[str, Mapping[str, Any], str, Any]] = []
        self.names = answers.names
        self._changing: list[tuple[Any, str]] = [(self.names, "next")] if NAMES in changing else []
        self._sizes: list[tuple[str, Mapping[str, Any], int]] = []
        for owner, holder in self._scopes.items():
            names = _names_of(holder)
            for name, value in list(names.items()):
                if name.startswith("__") or isinstance(value, _CODE):
                    continue
                if (owner, name) in changing or not (_is_fixed(value) or self._is_foreign(value)):
                    self._changing.append((holder, name))
                else:
                    self._fixed.append((owner, names, name, value))
            self._changing += [
                (holder, name) for of, name in sorted(changing) if of == owner and names.get(name) is None
            ]
            self._sizes.append((owner, names, len(names)))

    def _is_foreign(self, value: Any) -> bool:
        """Return whether the value of a global variable or class attribute cannot be copied, as with library objects.

        The search notices when such a variable is rebound, but not when its value is modified in place.
        """
        try:
            self.test(value)
        except UncomparableValue:
            return True
        return False

    def compare(self) -> None:
        """Raise :class:`HiddenStateFound` if a callback has added or rebound a variable that the search does not track.

        This applies to the global variables and class attributes of the protocol's module.
        """
        for owner, names, name, value in self._fixed:
            if names.get(name) is not value:
                raise HiddenStateFound((owner, name))
        for index, (owner, names, size) in enumerate(self._sizes):
            if len(names) != size:
                known = {name for of, _, name, _ in self._fixed if of == owner}
                known |= {name for holder, name in self._changing if holder is self._scopes[owner]}
                for name, value in names.items():
                    if name not in known and not name.startswith("__") and not isinstance(value, _CODE):
                        raise HiddenStateFound((owner, name))
                self._sizes[index] = owner, names, len(names)

    def freeze(self) -> FrozenState:
        quick = None if self._changing else self._quick.freeze()
        return (False, self._constants.freeze(self.state())) if quick is None else (True, quick)

    def state(self) -> Any:
        """Return the user's object, paired with the values of any tracked global variables and class attributes."""
        changing = [_names_of(holder).get(name) for holder, name in self._changing]
        return (self.core.app, changing) if changing else self.core.app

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
        return (
            f"{where} holds a {kind}, which cannot be copied ({error}), but the search must copy a node's state: "
            "store only plain values, lists, sets, dictionaries and instances of your own classes there"
        )

    def thaw(self, frozen: FrozenState) -> None:
        quick, data = frozen
        if quick:
            self.core.app = self._quick.thaw(data)
        else:
            self._set(self._constants.thaw(data))

    def _set(self, state: Any) -> None:
        if self._changing:
            state, values = state
            for (holder, name), value in zip(self._changing, values, strict=True):
                if isinstance(holder, type):
                    setattr(holder, name, value)
                else:
                    holder[name] = value
        self.core.app = state

    def take(self, other: _NodeInstance) -> None:
        """Copy the state of ``other``, which is a separately loaded instance of the same class, into this one."""
        frozen = other._constants.freeze(other.state())
        here = {name: value for scope in self._scopes.values() for name, value in _names_of(scope).items()}
        constants = [self._own(value, here) for value in other._constants.found[2:]]
        state = Constants.thawed(frozen, [self.core, self.core.me, *constants])
        self._set(state)

    def _own(self, value: Any, here: Mapping[str, Any]) -> Any:
        """Map a class, function or random generator from another load of the protocol's module to its counterpart here.

        ``here`` holds this load's definitions by name. A value without a counterpart is returned unchanged.
        """
        if isinstance(value, random.Random):
            return self._constants.found[2]
        if isinstance(value, type | types.FunctionType) and value.__name__ in here:
            same = here[value.__name__]
            return same if getattr(same, "__qualname__", "") == value.__qualname__ else value
        return value

    def copy(self, frozen: FrozenState, core: Core) -> Any:
        quick, data = frozen
        if quick:
            return self._quick.thaw(data, core)
        state = self._constants.thaw(data, core)
        return state[0] if self._changing else state


_CODE: Final = (type, types.FunctionType, types.BuiltinFunctionType, types.ModuleType, property, classmethod,
                staticmethod, types.MemberDescriptorType, types.GetSetDescriptorType)  # fmt: skip
_LIBRARIES: Final = frozenset({"gostore", "typing", "__future__", "re", "functools"})
"""Objects whose types come from these packages are assumed to be immutable."""
_FIXED: Final = (bool, int, float, str, bytes, type(None), Enum)


def _is_fixed(value: Any) -> bool:
    if isinstance(value, tuple | frozenset):
        return all(map(_is_fixed, value))
    if isinstance(value, types.MethodType | types.BuiltinMethodType):
        return _is_fixed(value.__self__)
    return isinstance(value, _FIXED) or type(value).__module__.partition(".")[0] in _LIBRARIES


def _names_of(holder: Any) -> Mapping[str, Any]:
    return vars(holder) if isinstance(holder, type) else holder


def _scopes_of(cls: type) -> dict[str, Any]:
    """Return the namespaces of the module of ``cls``: its globals under ``""``, and each of its classes by name."""
    functions = [
        value for base in cls.__mro__ for value in vars(base).values() if isinstance(value, types.FunctionType)
    ]
    scope = functions[0].__globals__ if functions else {}
    scopes: dict[str, Any] = {"": scope}
    for value in scope.values():
        if isinstance(value, type) and value.__module__ == scope.get("__name__") and not issubclass(value, Enum):
            scopes[value.__qualname__] = value
    return scopes
