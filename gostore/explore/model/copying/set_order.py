"""Tests whether a callback depends on the order of a set, which the key of a state leaves out.

Equal sets may iterate and pop in different orders, depending on their history and on the process's hash seed. So a
callback also runs as a *probe*, in a copy of the state whose sets are replaced by watched ones. If it only counts,
tests or sorts them, the probe ends there. Otherwise it is repeated with other orders, and the results are compared: a
loop that sends to every member gives the same result in each order, and ``pop()`` does not. Constant sets, and those
that the callback creates or receives, are watched too, as are the instances of the user's subclasses of ``set``. A
*watched* set is an instrumented one: it iterates in the order that the probe chooses, and records each such use.
:mod:`gostore.explore.model.copying.set_uses` finds the sets that need no probe.
"""

from __future__ import annotations

import contextlib
import types
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, ClassVar, Final

from gostore.common.usercode.runtime.new_sets import STAND_IN
from gostore.common.usercode.runtime.set_iteration import ordering_sets
from gostore.explore.model.approximations import Approximation, Cause
from gostore.explore.model.copying.substitution import Substitution
from gostore.explore.model.random_branches import Batches
from gostore.protocol.node import Action, CancelTimer, Deliver, Reply, Send, SetTimer, Write

ROTATIONS_MAX: Final = 3
"""The number of orders that are tried besides the ascending and the descending one."""

_REMEDY: Final = "and only one order was explored; use sorted(...), min(...) or a list"

SEND_ORDER: Final = Approximation(Cause.SET_ORDER, f"a node sends to one peer in the order of a set, {_REMEDY}")
"""An approximation that concerns only FIFO channels."""

_OPERATORS: Final = ("and", "or", "sub", "xor", "rand", "ror", "rsub", "rxor")
_DERIVING: Final = ("copy", "difference", "intersection", "symmetric_difference", "union",
                    *(f"__{name}__" for name in _OPERATORS))  # fmt: skip
"""The methods of a set that return a new set."""


class OrderProbe:
    """One run of a callback in which all watched sets have the order number ``order``.

    Order 0 is ascending by ``rank``, order 1 descending, and the others are rotations. ``observed`` names the first
    attribute whose order the callback has used, and ``size`` is that of the largest such set.
    """

    current: ClassVar[OrderProbe]
    """The latest probe that was applied. All watched sets follow its order."""

    def __init__(self, order: int, rank: Callable[[Any], str]) -> None:
        self._order = order
        self._rank = rank
        self.watch = Substitution(_stand_in).apply
        """Returns a value with watched sets in place of its sets. Mutable containers and objects are modified."""
        self.observed = ""
        self.size = 0

    def arranged(self, members: Any) -> list[Any]:
        """Return the members of a watched set in this probe's order, and record that this order was used."""
        ascending = sorted(_plain_members(members), key=self._rank)
        if len(ascending) > 1:
            self.observed = self.observed or members.holding_attribute
            self.size = max(self.size, len(ascending))
        if self._order == 1:
            return ascending[::-1]
        # Order 0 is not rotated, order 2 by one place, order 3 by two, and so on.
        rotation = max(self._order - 1, 0) % (len(ascending) or 1)
        return ascending[rotation:] + ascending[:rotation]

    @contextlib.contextmanager
    def applied(self, cls: type, modules: Iterable[types.ModuleType]) -> Iterator[None]:
        """Watch the sets that a node of the class ``cls`` with its ``modules`` creates or receives in this block."""
        # Replace `set`, `frozenset`, `sorted`, `min` and `max` in the built-ins that the node's code sees.
        methods = (value for base in cls.__mro__ for value in vars(base).values() if type(value) is types.FunctionType)
        scopes: list[Any] = [getattr(method, "__builtins__", {}) for method in methods]
        scopes += [vars(module)["__builtins__"] for module in modules]
        # Only a node's own built-ins have `__step__`. Those of the interpreter must stay as they are.
        originals = [(scope, {name: scope[name] for name in _BUILTINS}) for scope in scopes if "__step__" in scope]
        for scope, _ in originals:
            scope.update(_BUILTINS)
        try:
            with self.applied_to_new_sets():
                yield
        finally:
            for scope, original_builtins in originals:
                scope.update(original_builtins)
            # This probe stays the current one, so it must forget the values that it has watched.
            self.watch = Substitution(_stand_in).apply

    @contextlib.contextmanager
    def applied_to_new_sets(self) -> Iterator[None]:
        """Watch the sets that any user code creates or receives within this block."""
        OrderProbe.current = self
        try:
            STAND_IN.set(_stand_in)
            yield
        finally:
            STAND_IN.set(None)


def set_subclasses(definitions: Iterable[Any]) -> list[type]:
    """Return the classes among ``definitions`` that derive directly from ``set`` or ``frozenset``."""
    classes = [definition for definition in definitions if isinstance(definition, type)]
    return [cls for cls in classes if set in cls.__bases__ or frozenset in cls.__bases__]


@contextlib.contextmanager
def watching_subclasses(classes: Iterable[type]) -> Iterator[None]:
    """Let all instances of the :func:`set_subclasses` follow the order of the current probe within this block.

    Replacing an instance by a :class:`WatchedSet` would lose the methods of the user's class. So the class gets the
    instrumented methods as a mixin, directly before its built-in base, where ``super().pop()`` finds them too.
    """
    original_bases = {cls: cls.__bases__ for cls in classes}
    try:
        for cls, bases in original_bases.items():
            builtin, watching = (set, _WatchedMutable) if set in bases else (frozenset, _Watched)
            position = bases.index(builtin)
            cls.__bases__ = (*bases[:position], watching, *bases[position:])
        yield
    finally:
        for cls, bases in original_bases.items():
            cls.__bases__ = bases


def _stand_in(value: Any, where: str = "") -> Any:
    """Return a watched copy of a set that the attribute ``where`` holds. Any other value is returned as it is."""
    return _watched_set(value, where) if type(value) in (set, frozenset) else value


def has_set(value: Any) -> bool:
    """Return whether ``value`` is a set with several members, or a built-in container that holds one."""
    if isinstance(value, set | frozenset):
        return len(value) > 1
    if type(value) is dict:
        return any(map(has_set, value.values()))
    if isinstance(value, tuple | list):
        return any(map(has_set, value))
    return False


class _Builtin(type):
    """Lets a watched class stand for its built-in base in ``isinstance``."""

    def __instancecheck__(cls, instance: object) -> bool:
        return isinstance(instance, cls.__bases__[-1])  # The last base is `set` or `frozenset`.


class _Watched:
    """The methods that all watched sets share. ``holding_attribute`` names the attribute that holds the set."""

    __slots__ = ()  # A class can gain a base only if the layout of its instances stays the same.

    holding_attribute = ""

    def __iter__(self) -> Iterator[Any]:
        return iter(OrderProbe.current.arranged(self))


class _WatchedMutable(_Watched):
    """Adds an instrumented ``pop``, which only a mutable set has."""

    __slots__ = ()

    def pop(self: Any) -> Any:
        """Remove and return the member that is first in the order of the current probe."""
        members = OrderProbe.current.arranged(self)
        if not members:
            return set.pop(self)  # This raises the usual KeyError.
        set.remove(self, members[0])
        return members[0]


class WatchedSet(_WatchedMutable, set[Any], metaclass=_Builtin):
    """A set that iterates and pops in the order of the current probe."""


class WatchedFrozenSet(_Watched, frozenset[Any], metaclass=_Builtin):
    """A frozen set that iterates in the order of the current probe."""


WATCHED: Final[dict[type, type]] = {WatchedSet: set, WatchedFrozenSet: frozenset}
"""The built-in class for which each watched class stands."""


def builtin_class(members: set[Any] | frozenset[Any]) -> Any:
    """Return ``set`` or ``frozenset``, whichever ``members`` is an instance of."""
    return set if isinstance(members, set) else frozenset


def _plain_members(members: set[Any] | frozenset[Any]) -> list[Any]:
    """Return the members of any set in a list, bypassing the ``__iter__`` of a subclass."""
    return list(builtin_class(members).__iter__(members))


def unwatched(members: Any) -> Any:
    """Return the members of a watched set in a plain list, without using its order. Other values are unchanged.

    A set whose class defines its own ``__iter__`` is returned unchanged too, because that method may yield anything.
    """
    is_watched = getattr(type(members), "__iter__", None) is _Watched.__iter__
    return _plain_members(members) if is_watched else members


def _watched_set(members: Any, where: str) -> Any:
    """Return a watched set with these ``members``. It is frozen unless they are a mutable set."""
    watched = (WatchedSet if isinstance(members, set) else WatchedFrozenSet)(members)
    watched.holding_attribute = where
    return watched


def _deriving(name: str) -> Callable[..., Any]:
    """Wrap a built-in method that returns a new set, such as ``union``, so that its result is watched too."""

    def derive(self: Any, *others: Any) -> Any:  # `set.union(a, b)` may pass a plain set.
        result = getattr(builtin_class(self), name)(self, *others)
        return result if result is NotImplemented else _watched_set(result, getattr(self, "holding_attribute", ""))

    return derive


for _name in _DERIVING:
    setattr(_Watched, _name, _deriving(_name))


def _ignoring_order(function: Callable[..., Any]) -> Callable[..., Any]:
    """Wrap ``sorted``, ``min`` or ``max`` so that it does not count as a use of a set's order.

    With a ``key``, different members may tie, and the order then does matter.
    """

    def call(*args: Any, **options: Any) -> Any:
        is_one_iterable_without_key = len(args) == 1 and options.get("key") is None
        if is_one_iterable_without_key:
            return function(unwatched(args[0]), **options)
        return ordering_sets(function, function)(*args, **options)

    return call


_BUILTINS: Final = {
    "set": WatchedSet,
    "frozenset": WatchedFrozenSet,
    **{function.__name__: _ignoring_order(function) for function in (sorted, min, max)},
}
"""The built-ins that a node's code gets during a probe."""


def effects_of(batches: Sequence[Sequence[Action]]) -> list[Any]:
    """Return a callback's effects without the order of its sends, replies and timers.

    The list has one entry for each batch. Of the actions on one timer, only the last has an effect.
    """
    effects = []
    for batch in batches:
        last_by_timer = {action.name: action for action in batch if isinstance(action, SetTimer | CancelTimer)}
        unordered = Counter(action for action in batch if type(action) in (Send, Reply))
        ordered = [action for action in batch if type(action) in (Deliver, Write)]
        effects.append((last_by_timer, unordered, ordered))
    return effects


def _channels_of(batches: Sequence[Sequence[Action]]) -> list[Send]:
    """Return a callback's sends, grouped by receiver. The sends to one receiver keep their order."""
    sends = [action for batch in batches for action in batch if type(action) is Send]
    return sorted(sends, key=lambda send: send.to)


def order_dependence(
    callback: str,
    branches: Sequence[Callable[[OrderProbe], Batches]],
    state_key: Callable[[], Any],
    rank: Callable[[Any], str],
) -> Approximation | None:
    """Probe a callback, and return an approximation if its possible results depend on the order of a set.

    Each of ``branches`` runs the callback under a probe, with one list of random draws. Another order may permute their
    results, as in ``choice(list(peers))``. ``state_key`` returns the key of the state that the latest run has left.
    """

    def result_of(batches: Batches) -> tuple[Any, ...]:
        """Return (state, effects, sends by receiver) for the run that has just issued ``batches``."""
        return state_key(), effects_of(batches), _channels_of(batches)

    # Find the branches that use the order of a set, and their results in ascending order.
    order_users = []
    expected = []
    for run in branches:
        probe = OrderProbe(0, rank)
        batches = run(probe)
        if probe.size:
            order_users.append((run, probe))
            expected.append(result_of(batches))
    if not order_users:
        return None
    _, first_probe = order_users[0]
    observed = first_probe.observed
    size = max(probe.size for _, probe in order_users)
    found = None
    # Two members have only two orders. A larger set also has `size - 1` rotations, of which a few are tried.
    order_count = 2 if size == 2 else min(size + 1, ROTATIONS_MAX + 2)
    for order in range(1, order_count):
        results = [result_of(run(OrderProbe(order, rank))) for run, _ in order_users]
        # Compare the states and the effects first. If only the channels differ, that matters only for FIFO.
        without_channels = [(state, effects) for state, effects, _ in results]
        expected_without_channels = [(state, effects) for state, effects, _ in expected]
        if not _have_same_items(without_channels, expected_without_channels):
            name = f"the set {observed}" if observed else "a set"
            return Approximation(Cause.SET_ORDER, f"on_{callback} depends on the order of {name}, {_REMEDY}")
        if not _have_same_items(results, expected):
            found = SEND_ORDER
    return found


def _have_same_items(one: list[Any], other: list[Any]) -> bool:
    """Return whether two lists are equal as sets. Their items need not be hashable."""
    return one == other or (all(item in other for item in one) and all(item in one for item in other))
