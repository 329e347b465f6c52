"""User-defined sequential specifications: a class with a ``step`` method, as in Porcupine and Knossos.

::

    class Stack:
        initial = ()

        def step(self, state, operation):
            if operation.kind == "push":
                return (*state, operation.argument)
            if not state or (operation.known and operation.result != state[-1]):
                return gs.check.REFUSED
            return state[:-1]

``step`` returns the state after the operation, or :data:`~gostore.check.models.REFUSED` if the operation's result is
impossible in ``state``. If ``operation.known`` is false, the client did not learn the result. ``initial`` is the
initial state. Two attributes are optional. ``reads`` lists the kinds of operations that never change the state, which
speeds up the check. ``keyed`` is true if the first argument of each request is a key; each key is then checked
separately.

A state may be any value. An unhashable state is copied before each step, so ``step`` may modify and return it.
"""

from __future__ import annotations

from copy import copy, deepcopy
from typing import Any, Final, Self

from gostore.check.history import Operation, Outcome
from gostore.check.models import REFUSED, Call, Model, RefusedType, State, freeze, show_operation, show_value
from gostore.core.errors import BadRequest

REMEMBERED_MAX: Final = 100_000
"""The size limit of the cache of ``step`` results. A search applies the same operation to the same state many times."""


class _HashableState:
    """A hashable wrapper for a mutable state of a user-defined model. It compares states by content."""

    __slots__ = ("content", "value")

    def __init__(self, value: Any) -> None:
        self.value = value
        self.content = _content(value)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, _HashableState) and self.content == other.content

    def __hash__(self) -> int:
        return hash(self.content)


def _content(value: Any) -> Any:
    """Return a hashable value that is equal for any two states with equal content."""
    if isinstance(value, list | tuple):
        return (type(value), *map(_content, value))
    if isinstance(value, set | frozenset):
        return (set, frozenset(map(_content, value)))
    if isinstance(value, dict):
        return (dict, frozenset((_content(key), _content(item)) for key, item in value.items()))
    if _by_identity(value) or (type(value).__hash__ is None and hasattr(value, "__dict__")):
        return (type(value), _content(vars(value)))
    return value


def _by_identity(value: Any) -> bool:
    """Return whether ``value`` is an object with attributes that is hashed by identity rather than by content."""
    return getattr(type(value), "__hash__", None) is object.__hash__ and hasattr(value, "__dict__")


def _kept(state: Any) -> State:
    """Return the state in a form that hashes by content, wrapping it in :class:`_HashableState` if necessary."""
    try:
        hash(state)
    except TypeError:
        return _HashableState(state)
    return _HashableState(state) if _by_identity(state) else state


def is_custom_model(model: Any) -> bool:
    """Return whether ``model`` is a user-defined model: a class or object with ``step`` that is not built in."""
    return callable(getattr(model, "step", None)) and not hasattr(model, "call")


class CustomModel:
    """Adapts a user's class with a ``step`` method to the :class:`~gostore.check.models.Model` interface."""

    def __init__(self, given: Any) -> None:
        try:
            self._model = given() if isinstance(given, type) else given
        except TypeError as error:
            raise BadRequest(
                f"the model {given.__name__} is created without arguments, which failed: {error}"
            ) from None
        self.name: str = getattr(self._model, "name", type(self._model).__name__)
        self.initial: State = _kept(getattr(self._model, "initial", None))
        self.keyed = bool(getattr(self._model, "keyed", False))
        reads = getattr(self._model, "reads", ())
        self._reads = frozenset((reads,) if isinstance(reads, str) else reads)
        self._operations: dict[Call, Operation] = {}
        self._steps: dict[tuple[State, Call], State | RefusedType] = {}

    def starting(self, value: Any) -> Self:
        """Return a copy of the model with the initial state ``value``."""
        model = copy(self)
        model.initial = _kept(value)
        return model

    def call(self, operation: Operation) -> Call:
        """Convert an operation to a hashable :class:`Call` that also identifies its client."""
        known = operation.outcome is Outcome.OK
        argument = (operation.process, freeze(operation.argument))
        result = freeze(operation.result) if known else None
        call = Call(operation.kind, argument, result, known, operation.kind in self._reads)
        self._operations.setdefault(call, operation)
        return call

    def step(self, state: State, call: Call) -> State | RefusedType:
        """Return the cached or computed result of the user's ``step``. Raises :class:`BadRequest` if that raises."""
        after = self._steps.get((state, call))
        if after is None:
            after = self._step(state, call)
            if len(self._steps) >= REMEMBERED_MAX:
                self._steps.clear()
            self._steps[state, call] = after
        return after

    def _step(self, state: State, call: Call) -> State | RefusedType:
        operation = self._operations[call]
        value = deepcopy(state.value) if isinstance(state, _HashableState) else state
        try:
            after = self._model.step(value, operation)
        except Exception as error:
            raise BadRequest(
                f"{self.name}.step failed in the state {self.show(state)} for {show_operation(operation)}: "
                f"{type(error).__name__}: {error}"
            ) from error
        return after if after is REFUSED else _kept(after)

    def show(self, state: State) -> str:
        """Return a readable description of a state."""
        return show_value(state.value if isinstance(state, _HashableState) else state)


def wrap_custom_model(model: Any) -> Model:
    """Wrap a user-defined model in :class:`CustomModel`. Return any other argument unchanged."""
    return CustomModel(model) if is_custom_model(model) else model
