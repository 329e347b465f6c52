"""One loaded copy of a protocol class during a search, whose state can be serialized, identified and replaced."""

from __future__ import annotations

import contextlib
import random
import types
from collections.abc import Callable, Collection, Hashable, Iterator, Mapping, Sequence
from operator import getitem, is_
from typing import Any, Final

from gostore.common.errors import PolicyError
from gostore.common.usercode.literals import is_plain
from gostore.explore.model.copying.fast_copy import FastCopier
from gostore.explore.model.copying.function_caches import caches_in
from gostore.explore.model.copying.hidden_state import (
    Namespace,
    ReachableVariables,
    Unset,
    is_immutable,
    is_special,
)
from gostore.explore.model.copying.set_order import OrderProbe, has_set, set_subclasses, watching_subclasses
from gostore.explore.model.copying.state_copy import Constants, Frames, UncomparableValue, key_of, part_at_fault
from gostore.explore.model.copying.state_recipes import FrozenState, StoredState
from gostore.explore.model.fixed_random import FixedRandom
from gostore.protocol.layers import LayerStack
from gostore.protocol.node import Core
from gostore.protocol.tasks import Wait

# The kinds of state that are not variables; see `HiddenStateFound`.
CLOCK: Final = ("me", "now")
LIFE: Final = ("me", "life")
NAMES: Final = ("me", "names")
CALLS: Final = ("me", "calls")
IMPORT: Final = "import"


class HiddenStateFound(Exception):
    """Raised when a callback uses state that the search does not track yet. The search restarts and includes it.

    ``what`` identifies that state: :data:`CLOCK` (the node's clock), :data:`LIFE` (its incarnation number),
    :data:`NAMES` (the counter of unique random IDs in :class:`FixedRandom`), :data:`CALLS` (the incarnation number,
    which calls carry), ``(IMPORT, module)`` for a module that a callback imports, or ``(namespace, name)`` for a
    variable (see :mod:`gostore.explore.model.copying.hidden_state`).
    """

    def __init__(self, what: tuple[str, str]) -> None:
        super().__init__(*what)
        self.what = what


class _WholeState(tuple[Any, dict[tuple[str, str], Any], LayerStack | None]):
    """A protocol object, the values of the variables that the search tracks, and the node's layers."""

    __slots__ = ()


class _Snapshot:
    """The values of the ``fixed`` variables and the sizes of ``namespaces``, in a form that is quick to compare.

    A class has hundreds of both, and a search compares them after each callback. ``map`` keeps these loops in C.
    """

    def __init__(self, fixed: list[tuple[Mapping[str, Any], str, Any, str]], namespaces: list[Mapping[str, Any]]):
        self._holders = [variable[0] for variable in fixed]
        self._names = [variable[1] for variable in fixed]
        self._values = [variable[2] for variable in fixed]
        self._namespaces = namespaces
        self._sizes = list(map(len, namespaces))

    def is_current(self) -> bool:
        """Return whether all values and sizes are unchanged."""
        try:
            has_same_values = all(map(is_, map(getitem, self._holders, self._names), self._values))
        except KeyError:
            return False
        return has_same_values and list(map(len, self._namespaces)) == self._sizes


class NodeInstance:
    """One incarnation of a node during a search: its object, and the variables outside it that its code can reach.

    Variables with mutable values, and those in ``changing``, are part of every state. The others are assumed to be
    constant, which :meth:`compare` verifies after each callback. ``holds`` is the stored state that the live object
    currently equals, if known. ``numbers`` maps frozen states to their state numbers. ``names`` holds the node's
    counter of unique random IDs. ``load`` returns a new core of the same node that has not started.
    """

    def __init__(
        self, node: int, core: Core, changing: set[tuple[str, str]], answers: FixedRandom, load: Callable[[], Core]
    ) -> None:
        self.node = node
        self.holds: StoredState = None
        self.numbers: dict[FrozenState, int] = {}
        self.has_recipes = False
        """Whether any state of this incarnation is rebuilt by replay."""
        self._known_changing = changing
        self._answers = answers
        self._load = load
        self._frames: Frames | None = Frames()
        """The suspended frames of the live object, or None if a callback has run since they were listed."""
        self._inspect(core, changing, answers)

    def _inspect(self, core: Core, changing: set[tuple[str, str]], answers: FixedRandom) -> None:
        """Make ``core`` the live node, and sort the variables that its code can reach into changing and fixed ones."""
        cls = core.cls if core.app is None else type(core.app)
        self.core = core
        self._constants = Constants(core)
        # The random generator gets the index 2, on which `take` relies.
        self._constants.place_of(answers)
        self._quick = FastCopier(core, cls)
        self.must_reload = False
        """Whether a variable holds a generator or a function's cache, which only loading the class again can reset."""
        self.names = answers.names
        self._modules = core.modules
        self._loaded: Mapping[str, types.ModuleType] = {} if self._modules is None else self._modules.loaded
        """A live view of the user's modules that this node has imported, in the order of their import."""
        # Import the modules that a callback is known to import, so that their variables are found too.
        for kind, name in sorted(changing):
            if kind == IMPORT and self._modules is not None:
                self._modules.find(name, fromlist=["*"])
        self._loaded_count = len(self._loaded)
        self.module_texts = () if self._modules is None else self._modules.texts()
        """The source code of the node's modules. The search restarts if a callback imports another one."""
        reachable = ReachableVariables(cls, self._loaded.values(), changing)
        # All copies of the state share the user's classes, functions and modules.
        self._definitions = reachable.definitions
        self._labels = {id(definition): label for label, definition in self._definitions.items()}
        for definition in self._definitions.values():
            self._constants.place_of(definition)
        self.set_subclasses = set_subclasses(self._definitions.values())
        """The user's classes that derive directly from ``set`` or ``frozenset``."""
        self._sort_variables(reachable, changing)

    def _sort_variables(self, reachable: ReachableVariables, changing: set[tuple[str, str]]) -> None:
        """Track the variables that can change, and note the values of the others for :meth:`compare`."""
        self._changing: dict[tuple[str, str], Namespace] = {}
        """The namespace of each tracked variable, by (label, name)."""
        if NAMES in changing:  # The counter of unique IDs, `names["next"]`, is then tracked like a variable.
            self._changing[NAMES[0], "next"] = Namespace(NAMES[0], self.names, self.names)
        self._fixed: list[tuple[Mapping[str, Any], str, Any, str]] = []
        """For each constant variable: the variables of its namespace, its name, its value and the namespace's label."""
        self.constant_sets: list[tuple[Namespace, str, Any]] = []
        """The constant variables that hold a frozen set, with their values."""
        for namespace, name in reachable.variables:
            value = namespace.values.get(name)
            if (namespace.label, name) in changing or self._may_change(namespace, name, value):
                self._track(namespace, name)
            else:
                self._fixed.append((namespace.values, name, value, namespace.label))
                if has_set(value):
                    self.constant_sets.append((namespace, name, value))
        caches = caches_in(reachable, changing)
        self._shared_caches = [cache for cache in caches if cache.variable not in changing]
        for cache in caches:
            if cache.variable in changing:
                self._changing[cache.variable] = cache.namespace
                self.must_reload = True
        growing = [namespace for namespace in reachable.namespaces.values() if namespace.can_grow]
        self._sizes = [(namespace.values, set(namespace.values), namespace.label) for namespace in growing]
        """For each namespace that can grow: its variables, the names that it has now, and its label."""
        self._snapshot = _Snapshot(self._fixed, [namespace.values for namespace in growing])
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
            if _has_frames(value):  # A generator cannot be copied, but a replay can rebuild it.
                self.must_reload = True
                return True
            # Iterators, containers and the user's own objects may well hold state, so they cannot be ignored.
            if isinstance(value, Iterator | Collection) or type(value) in self._definitions.values():
                raise PolicyError(_cannot_copy(f"{namespace.label}.{name}", type(value).__name__, error)) from None
            return False
        return True

    def _track(self, namespace: Namespace, name: str) -> None:
        """Make a variable a part of every state. Raises :class:`PolicyError` if all nodes share it."""
        if namespace.is_shared:
            raise PolicyError(
                f"{namespace.label}.{name} is mutable, and all nodes share its module, which cannot be loaded twice; "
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
        if not self._snapshot.is_current():
            self._find_changed_variable()
        for cache in self._shared_caches:
            if cache.has_gained_state():
                raise HiddenStateFound(cache.variable)
        if len(self._loaded) != self._loaded_count:
            first_new_module = list(self._loaded)[self._loaded_count]
            raise HiddenStateFound((IMPORT, first_new_module))

    def _find_changed_variable(self) -> None:
        """Raise :class:`HiddenStateFound` for the first variable that has changed, unless it is tracked."""
        # Has a constant been assigned or deleted?
        for values, name, value, label in self._fixed:
            if values.get(name, Unset) is not value:
                raise HiddenStateFound((label, name))
        # Has a variable been added?
        for values, known_names, label in self._sizes:
            if len(values) != len(known_names):
                for name in sorted(values.keys() - known_names):
                    if not is_special(name) and (label, name) not in self._changing:
                        raise HiddenStateFound((label, name))

    @property
    def calls(self) -> tuple[tuple[str, int], ...]:
        """The number of calls that the live node has sent to each other node."""
        tasks = self.core.tasks
        return () if tasks is None else tuple(sorted(tasks.counts.items()))

    def freeze(self) -> FrozenState | None:
        """Serialize the live state, or return None if it must be rebuilt by replay.

        Raises :class:`UncomparableValue` if it cannot be copied for another reason than a suspended frame.
        """
        tasks = self.core.tasks
        self._frames = None  # unknown, until a successful copy shows that there are none
        if self.must_reload or (tasks is not None and tasks.suspended):
            return None
        fast_data = self._quick.freeze() if self._is_only_object() else None
        try:
            data = self._constants.freeze(self.state()) if fast_data is None else fast_data
        except UncomparableValue:
            # This attempt skips the frames, so it raises again if anything else is at fault.
            self.freeze_for_reading()
            return None
        self._frames = _NO_FRAMES
        return FrozenState(fast_data is not None, data, self.calls, self.core.inbox)

    def freeze_for_reading(self) -> FrozenState:
        """Serialize the live state without its suspended callbacks, and with placeholders for its generators."""
        return FrozenState(False, self._constants.freeze(self.state(), for_reading=True))

    def key(self, *, after_probe: bool = False) -> tuple[Any, str]:
        """Return the key of the live state without its call counters, and what is missing from that key, or "".

        A probe changes the order in which sets are filled, so the key ``after_probe`` leaves out the internal order of
        the :attr:`set_subclasses` too.
        """
        tasks = self.core.tasks
        frames = Frames(self._labels)
        if after_probe:
            frames.unordered_classes = tuple(self.set_subclasses)
        waits = tasks.waits() if tasks is not None else ()
        key = frames.key_of((self.state(), *waits))
        self._frames = frames
        if self.core.inbox:  # the messages of an unfinished synchronous round
            key = (key, self.core.inbox)
        return key, frames.unidentified

    def key_with(self, objects: Sequence[tuple[Any, Mapping[str, Any]]], unshared: Sequence[Any]) -> Hashable | None:
        """Return the key that the live state would have with other attributes.

        ``objects`` pairs each object with the attributes that replace its own. Return None if a part has no key, or if
        that state refers to one of the mutable objects ``unshared``.
        """
        tasks = self.core.tasks
        frames = Frames(self._labels)
        originals = [(holder, vars(holder).copy()) for holder, _ in objects]
        try:
            _replace_attributes(objects)
            key = frames.key_of((self.state(), *(tasks.waits() if tasks is not None else ()), *unshared))
        finally:
            _replace_attributes(originals)
        if frames.unidentified:
            return None
        # The key ends with one part for each of `unshared`. That part is a back reference if the state has the object.
        state_size = len(key) - len(unshared)
        is_shared = any(part[0] == "again" for part in key[state_size:])
        return None if is_shared else key[:state_size]

    def has_sets_outside(self, attributes: Collection[str]) -> bool:
        """Return whether the key that :meth:`key` has just returned has a set that is not one of these attributes."""
        assert self._frames is not None
        layers = () if self.core.layers is None else self.core.layers.layers.values()
        attributes_by_object = [getattr(holder, "__dict__", {}) for holder in (self.core.app, *layers)]
        sets_in_attributes = sum(
            type(values.get(name)) in (set, frozenset) for values in attributes_by_object for name in attributes
        )
        # The key has counted all references to sets, so any surplus lies elsewhere.
        return self._frames.sets > sets_in_attributes

    @contextlib.contextmanager
    def watched_by(self, probe: OrderProbe) -> Iterator[None]:
        """Let ``probe`` watch the sets of the live state and, until the block ends, the constant and new ones."""
        self.begin_callback()
        with probe.applied(self.core.cls, self._loaded.values()), watching_subclasses(self.set_subclasses):
            self._install(probe.watch(self.state()), self.core)
            try:
                for namespace, name, value in self.constant_sets:
                    namespace.assign(name, probe.watch(value, name))
                yield
            finally:
                for namespace, name, value in self.constant_sets:
                    namespace.assign(name, value)

    def begin_callback(self) -> None:
        """Note that the live state is about to change."""
        self.holds = self._frames = None

    def abandon_callback(self) -> None:
        """End the tasks that an aborted callback has left. Python would warn that some were never awaited."""
        if self.core.tasks is not None:
            self._close_frames()

    def state(self) -> Any:
        """Return the node's state: its protocol object, or a :class:`_WholeState` if there is state outside it."""
        if self._is_only_object():
            return self.core.app
        # A key is (label, name). The value `Unset` records that the variable does not exist in this state.
        variables = {key: namespace.values.get(key[1], Unset) for key, namespace in self._changing.items()}
        return _WholeState((self.core.app, variables, self.core.layers))

    def _is_only_object(self) -> bool:
        """Return whether the protocol object is the whole state: there are no tracked variables and no layers."""
        return not self._changing and self.core.layers is None

    def test(self, value: Any, *, for_reading: bool = False) -> None:
        """Raise :class:`UncomparableValue` if ``value`` cannot be copied and compared as part of a state."""
        self._constants.freeze(value, for_reading=for_reading)
        key_of(value)

    def explain(self, error: UncomparableValue) -> str:
        """Return an error message that names the attribute that cannot be copied, and suggests a remedy."""
        node_object = self.core.app
        path, part = part_at_fault(node_object, lambda value: self.test(value, for_reading=True))
        # If no single attribute is at fault, name only the class.
        kind = type(part).__name__ if path else error.kind
        return _cannot_copy(type(node_object).__name__ + path, kind, error)

    def thaw(self, frozen: FrozenState | None) -> None:
        """Replace the live state. None stands for the class as it is when it has been loaded."""
        self._close_frames()
        self.holds = None
        if frozen is None:
            self._inspect(self._load(), self._known_changing, self._answers)
            return
        core = self.core
        state = self._quick.thaw(frozen.data) if frozen.is_quick else self._constants.thaw(frozen.data)
        self._install(state, core)
        core.inbox = frozen.inbox
        # Restore the call counters, but create no scheduler for a node that needs none.
        if frozen.calls or core.tasks is not None:
            core.scheduler().reset(frozen.calls)

    def _close_frames(self) -> None:
        """End the live state's coroutines and generators.

        Left to the garbage collector, their ``finally`` blocks would act in the middle of another state's callback.
        """
        core = self.core
        frames = self._frames
        if frames is None and (core.tasks is not None or self.has_recipes):
            # Computing a key lists the frames as a side effect.
            frames = Frames()
            with contextlib.suppress(UncomparableValue):
                unfinished = core.tasks.unfinished() if core.tasks is not None else ()
                frames.key_of((*unfinished, self.state()))
        self._frames = _NO_FRAMES
        if frames is None or not frames.owners:
            return
        core.actions = []  # a result may still refer to the old list
        # Closing a frame resumes the user's code, which must not go on running.
        with core.steps.halted():
            for owner in frames.owners:
                if type(owner) is Wait:
                    owner.is_awaited = True  # Its finalizer would otherwise report that it was never awaited.
                    owner.task = None
                elif hasattr(owner, "close"):  # an async generator is closed by its tasks' hook, or not at all
                    with contextlib.suppress(Exception):
                        owner.close()
        core.cancel_write()  # The cleanup code may have begun a save.

    def _install(self, state: Any, core: Core) -> None:
        """Give ``core`` the object and the layers of ``state``, and restore the node's tracked variables."""
        if type(state) is not _WholeState:
            core.app = state
            core.layers = None
            return
        core.app, values, core.layers = state
        for key, namespace in self._changing.items():
            namespace.assign(key[1], values.get(key, Unset))  # The key is (label, name).

    def compare_with(self, other: NodeInstance) -> None:
        """Raise :class:`HiddenStateFound` if another instance of the class differs in a supposed constant."""
        # Each loop raises for the first difference, if there is one.
        for name in other._loaded.keys() - self._loaded.keys():
            raise HiddenStateFound((IMPORT, name))
        for label, name, *_ in sorted({*self.constant_values} ^ {*other.constant_values}, key=repr):
            raise HiddenStateFound((label, name))
        for key in sorted(self._changing.keys() ^ other._changing.keys()):
            raise HiddenStateFound(key)

    def take(self, other: NodeInstance) -> None:
        """Copy the state of ``other``, a separately loaded instance of the same class without suspended frames."""
        self._close_frames()
        frozen = other._constants.freeze(other.state())
        # Thaw with a table in which each shared object of `other` is replaced by its counterpart in this instance. The
        # entries 0 and 1 of a table are the core and `me`, and entry 2 is the random generator.
        constants: list[Any] = []
        for value in other._constants.found[2:]:
            if isinstance(value, random.Random):
                constants.append(self._constants.found[2])
            else:
                label = other._labels.get(id(value), "")
                constants.append(self._definitions.get(label, value))
        self._install(Constants.thawed(frozen, [self.core, self.core.me, *constants]), self.core)
        if other.calls or self.core.tasks is not None:
            self.core.scheduler().reset(other.calls)

    def copy(self, frozen: FrozenState, core: Core) -> None:
        """Give ``core`` a copy of the protocol object and the layers in the serialized state ``frozen``.

        The node's tracked global variables and class attributes are also set to their values in that state.
        """
        if frozen.is_quick:
            self._install(self._quick.thaw(frozen.data, core), core)
            return
        if self._changing:  # The live object shares these variables, so assigning them destroys the live state.
            self._close_frames()
            self.holds = None
        self._install(self._constants.thaw(frozen.data, core), core)


_NO_FRAMES: Final = Frames()
"""The value of ``_frames`` for a live state that is known to have no suspended frame."""


def _replace_attributes(objects: Sequence[tuple[Any, Mapping[str, Any]]]) -> None:
    """Give each object exactly the attributes with which it is paired."""
    for holder, attributes in objects:
        vars(holder).clear()
        vars(holder).update(attributes)


def _has_frames(value: Any) -> bool:
    """Return whether ``value`` contains a coroutine, a generator or a wait, and has a key."""
    frames = Frames()
    try:
        frames.key_of(value)
    except UncomparableValue:
        return False
    return bool(frames.owners)


def _cannot_copy(where: str, kind: str, error: UncomparableValue) -> str:
    """Return the error message for a value of the type ``kind`` in the variable ``where``."""
    return (
        f"{where} holds a {kind}, which cannot be copied ({error}), but the search must copy a node's state: "
        "store only plain values, lists, sets, dictionaries and instances of your own classes there"
    )
