"""Gives user code the members of a set in an order that is the same in every process.

Python orders a set by the hashes of its members, and those of strings and of most objects differ between processes. A
seed would then not repeat a run. The sets stay ordinary ones, wherever they come from; hooks sit where user code shows
their order: in loops, unpackings and ``+=``, in ``pop()``, and in calls of the standard functions that iterate. A set
whose hashes are the same everywhere, such as one of numbers, keeps Python's order. The model checker tries other orders
through the same hooks.
"""

from __future__ import annotations

import ast
import marshal
import sys
import weakref
from collections.abc import Callable, Hashable, Iterable, Iterator
from functools import partial
from numbers import Number
from operator import itemgetter
from typing import Any, Final
from uuid import UUID

from gostore.common.usercode.runtime.new_sets import NEW_SETS, STAND_IN, nodes_in_functions

IN_ORDER: Final = "__in_order__"
"""The builtin that gets each value over which user code iterates."""

ORDERING: Final = "__ordering__"
"""The builtin that gets each called function that has one of the names in :data:`_ITERATED_ARGUMENTS`."""

DEPTH_MAX: Final = 4
"""The levels of items and attributes by which the objects in a set are told apart."""

POPS_SORTED_MAX: Final = 64
"""The largest set that is sorted for each ``pop``. A larger one is sorted again only when that order is used up."""

_KEYED: Final = ("min", "max", "sorted")
"""The functions whose result depends on the order only if a ``key`` ties."""

_ITERATED_ARGUMENTS: Final = dict.fromkeys((
    "list", "tuple", "dict", "iter", "bounded_iter", "enumerate", "zip", "map", "filter", "join", "extend", "pop",
    "deque", "extendleft", "Counter", "OrderedDict", "nsmallest", "nlargest", "accumulate", "batched", "chain",
    "combinations", "combinations_with_replacement", "cycle", "dropwhile", "filterfalse", "from_iterable", "groupby",
    "islice", "pairwise", "permutations", "product", "starmap", "takewhile", "zip_longest", *_KEYED,
), slice(None)) | {"fromkeys": slice(1), "reduce": slice(1, 2)}  # fmt: skip
"""The positional arguments over which each function of the standard library iterates."""

_NO_SETS: Final = (ast.Constant, ast.List, ast.Tuple, ast.Dict, ast.ListComp, ast.DictComp, ast.GeneratorExp)
_NATIVE: Final = (set.__iter__, frozenset.__iter__)
_RUNTIME: Final = __name__.rpartition(".")[0]  # It has a node's `iter` and `itertools`.
_ANY_MEMBER: Final = object()

_pending_pops: Final[dict[int, list[Any]]] = {}
"""The members that each large set pops next, from the end, by the set's id."""


def set_order_hooks(tree: ast.AST) -> dict[ast.AST, str]:
    """Return the builtin through which each expression must pass that may show the order of a set."""
    hooks: dict[ast.AST, str] = {}
    for node in nodes_in_functions(tree):
        match node:
            case (
                ast.For(iter=items) | ast.comprehension(iter=items, is_async=0) | ast.Starred(items, ast.Load())
                | ast.YieldFrom(items) | ast.Assign([ast.Tuple() | ast.List()], items)
                | ast.AugAssign(op=ast.Add(), value=items)
            ) if not isinstance(items, _NO_SETS):  # fmt: skip
                hooks[items] = IN_ORDER
            case ast.Call(ast.Name(name) | ast.Attribute(attr=name), args, keywords) if name in _ITERATED_ARGUMENTS:
                may_get_set = not args if name == "pop" else not all(isinstance(arg, _NO_SETS) for arg in args)
                if may_get_set and (keywords or name not in _KEYED):
                    hooks[node.func] = ORDERING
    return hooks


class SetOrder:
    """The hooks of one node. Without ``is_fixed``, its sets have Python's order, as in older recordings."""

    is_fixed = True

    def in_order(self, value: Any) -> Any:
        """Return what user code iterates over in place of ``value``."""
        return _in_order(value) if isinstance(value, (set, frozenset)) and self.is_fixed else value

    def ordering(self, function: Any) -> Any:
        """Return what user code calls in place of ``function``."""
        return ordering_sets(function, function) if self.is_fixed else function


def ordering_sets(function: Any, call: Callable[..., Any]) -> Callable[..., Any]:
    """Return ``call``, which stands for ``function``, with a fixed order for the sets over which that iterates."""
    name = getattr(function, "__name__", None)
    home = str(getattr(function, "__module__", None) or "builtins")  # A built-in method has no module.
    is_standard = home.partition(".")[0] in sys.stdlib_module_names or home.startswith(_RUNTIME)
    if not is_standard or name not in _ITERATED_ARGUMENTS:
        return call
    if name == "pop":
        return partial(_pop, owner) if isinstance(owner := getattr(function, "__self__", None), set) else call
    return partial(_call_in_order, call, name)


def _call_in_order(call: Callable[..., Any], name: str, /, *args: Any, **options: Any) -> Any:
    if name in _KEYED and (len(args) > 1 or options.get("key") is None):
        return call(*args, **options)
    arguments = list(args)
    iterated = _ITERATED_ARGUMENTS[name]
    arguments[iterated] = [_in_order(arg) if isinstance(arg, (set, frozenset)) else arg for arg in args[iterated]]
    return call(*arguments, **options)


def _in_order(members: Any) -> Any:
    """Return a set, or an equal one that iterates in the fixed order or in that of the model checker's probe."""
    if getattr(type(members), "__iter__", None) not in _NATIVE or len(members) < 2:
        return members
    NEW_SETS.was_received = True  # perhaps from a library, where nothing has noticed its creation
    if (stand_in := STAND_IN.get()) is not None:
        return stand_in(frozenset(members))
    return members if {*map(type, members)} == {int} or all(map(_has_fixed_hash, members)) else _SortedSet(members)


class _SortedSet(set[Any]):
    """A copy of a set for one iteration."""

    def __init__(self, original: Any) -> None:
        super().__init__(original)
        self._original = original

    def __iter__(self) -> Iterator[Any]:
        # The original's own iterator raises the usual error if a loop changes its size.
        return map(itemgetter(1), zip(self._original, sorted(self._original, key=_rank), strict=False))


def _pop(members: set[Any]) -> Any:
    pending = _pending_pops.get(id(members), [])
    while members:
        if not pending:
            ordered = _in_order(members)
            pending += [_ANY_MEMBER] * len(members) if ordered is members else [*ordered][::-1]
            if len(members) > POPS_SORTED_MAX and id(members) not in _pending_pops:
                _pending_pops[id(members)] = pending
                weakref.finalize(members, _pending_pops.pop, id(members))
        if (member := pending.pop()) is _ANY_MEMBER:
            break
        if member in members:
            set.remove(members, member)
            return member
    return set.pop(members)


def _has_fixed_hash(member: Any, depth: int = DEPTH_MAX) -> bool:
    """Return whether the hash of a value is certain to be the same in every process."""
    if member is None or isinstance(member, (int, Number, UUID)):
        return True
    parts = _parts_of(member)
    if not (depth and isinstance(member, Hashable) and all(_has_fixed_hash(part, depth - 1) for part in parts)):
        return False
    return isinstance(member, (tuple, frozenset)) or hash(member) in map(hash, (tuple(parts), *parts))


def _rank(member: Any, depth: int = DEPTH_MAX) -> bytes:
    """Return a key that orders any values by their content."""
    try:
        return marshal.dumps(member, 2)  # a version without references; it sorts the members of sets
    except ValueError:
        if not (parts := _parts_of(member)):
            kind: Any = type(member)
            return b"" if kind.__repr__ is object.__repr__ else ascii(member).encode()
    ranks = [_rank(part, depth - 1) for part in parts] if depth else []
    return b"".join(
        [type(member).__name__.encode(), *(sorted(ranks) if isinstance(member, set | frozenset) else ranks)]
    )


def _parts_of(value: Any) -> Iterable[Any]:
    """Return the items of a built-in container, or the values of an object's attributes."""
    if isinstance(value, (tuple, list, set, frozenset)):
        return value
    if isinstance(value, dict):
        return value.items()
    state: Any = None if isinstance(value, (str, type)) else object.__getstate__(value)
    tables = state if isinstance(state, tuple) else (state,)  # its `__dict__`, and its slots
    return [part for table in tables if table for part in table.values()]
