"""Summarizes how the states of the nodes relate, so that a search can tell a new situation from a known one.

Terms, indexes and logs grow without bound, but a protocol's bugs depend on how they compare: who is ahead, and whose
log has diverged. An *abstract state* keeps only these relations between equally named attributes. It depends on the
types and values of attributes, never on their names. It guides the search, and has no bearing on a verdict.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence, Sized
from dataclasses import is_dataclass
from enum import Enum
from functools import lru_cache
from itertools import combinations, filterfalse, product, repeat
from operator import eq, is_not, le
from types import NoneType
from typing import Any, Final

from gostore.protocol.object_attributes import Handle, own_attributes

DEPTH_MAX: Final = 3
"""The depth to which layers and records are inspected."""

CACHED_MAX: Final = 4_000
"""The size of the caches of ranks, and of features by types. A node that is loaded again has new classes."""

IS_DOWN: Final = ("is down",)
LATEST_WRITE: Final = ("latest write",)
WAITING_CLIENTS: Final = ("waiting clients",)
"""The names of the features that are no attributes: whether a node has crashed, how many nodes have last saved the same
as it, and how many clients wait at it. The last two guide the search if a class keeps its state on disk or in calls."""

_BUILT_IN: Final = frozenset({NoneType, bool, int, float, str, bytes, tuple, list, deque, set, frozenset, dict})
"""The most frequent types of attributes, none of which is a layer."""

Column = tuple[Hashable, ...]
"""One feature of each node."""

Feature = Callable[[tuple[Any, ...]], Column]
"""Summarizes the values that an attribute has at the nodes."""

AbstractState = dict[Hashable, Column]
"""The features of the nodes, by name. Those that are most likely to decide safety come first."""


class Abstraction:
    """Computes abstract states, and learns meanwhile which integers are positions in which lists."""

    def __init__(self) -> None:
        self._unrelated: set[tuple[str, str]] = set()
        """The names of an integer and a list, for each pair in which the integer has been no position in the list."""
        self._features: dict[tuple[type, ...], Feature] = {}
        """Caches :func:`_feature_for`, by the types of an attribute at the nodes."""

    def state_of(self, objects: Mapping[str, Any]) -> AbstractState:
        """Return the abstract state of the nodes' ``objects``."""
        scalars: AbstractState = {}
        of_lists: AbstractState = {}
        sizes: AbstractState = {}
        integers: dict[str, Sequence[int | None]] = {}
        lists: dict[str, list[list[Any]]] = {}
        for name, values in values_by_name(objects):
            types = tuple(map(type, values))
            feature = self._features.get(types) or self._learn(types)
            column = feature(values)
            if feature is _size_ranks:
                sizes[name] = column
            elif feature is _ranks:
                scalars[name] = column
                integers[name] = values
            elif feature is _length_ranks:
                lists[name] = [value or [] for value in values]
                of_lists[name, "diverged"] = _diverged_counts(lists[name])
                of_lists[name, "last"] = _last_record_ranks(lists[name])
                of_lists[name] = column
            elif feature is _equal_counts:
                is_own_name = map(eq, objects, values)
                scalars[name] = tuple(zip(is_own_name, column, strict=True))
            else:
                scalars[name] = column
        state = self._prefix_features(integers, lists)
        state.update(of_lists)
        # A class sets its own attributes after those of its bases, which often only serve the clients.
        state.update(reversed(scalars.items()))
        state.update(reversed(sizes.items()))
        return state

    def _learn(self, types: tuple[type, ...]) -> Feature:
        if len(self._features) >= CACHED_MAX:
            self._features.clear()
        self._features[types] = _feature_for(set(types) - {NoneType})
        return self._features[types]

    def _prefix_features(
        self, integers: dict[str, Sequence[int | None]], lists: dict[str, list[list[Any]]]
    ) -> AbstractState:
        """For each integer that has always been a position in a list, count the nodes that agree up to there."""
        columns: AbstractState = {}
        for pair in filterfalse(self._unrelated.__contains__, product(integers, lists)):
            integer_name, list_name = pair
            all_lists = lists[list_name]
            positions = [position or 0 for position in integers[integer_name]]
            if min(positions) >= 0 and all(map(le, positions, map(len, all_lists))):
                columns[pair] = tuple(map(_count_agreeing, all_lists, positions, repeat(all_lists)))
            else:
                self._unrelated.add(pair)
        return columns


def values_by_name(objects: Mapping[str, Any]) -> Iterator[tuple[str, tuple[Any, ...]]]:
    """Return the name of each attribute with its values at the nodes. A node that lacks the attribute has None."""
    by_node = [_attributes(holder, DEPTH_MAX) for holder in objects.values()]
    names: dict[str, Any] = {}
    for attributes in by_node:
        names.update(attributes)
    rows = [map(attributes.get, names) for attributes in by_node]
    return zip(names, zip(*rows, strict=True), strict=True)


def _attributes(holder: object, depth: int) -> dict[str, Any]:
    """Return the attributes of a protocol object and of its layers, which are the objects with their own ``me``."""
    attributes = dict(own_attributes(holder))
    others = [(name, value) for name, value in attributes.items() if type(value) not in _BUILT_IN]
    for name, value in others:
        if isinstance(value, Handle):
            del attributes[name]
        elif depth and isinstance(getattr(value, "__dict__", {}).get("me"), Handle):
            del attributes[name]
            of_layer = _attributes(value, depth - 1)
            attributes |= {f"{name}.{inner}": part for inner, part in of_layer.items()}
    return attributes


def _feature_for(types: set[type]) -> Feature:
    """Return the function that summarizes an attribute whose values have these ``types``, or are None."""
    if all(issubclass(one, bool | Enum) for one in types):
        return _flags
    if all(issubclass(one, int) for one in types):
        return _ranks
    if all(issubclass(one, list) for one in types):
        return _length_ranks
    if all(issubclass(one, tuple) or is_dataclass(one) for one in types):
        return _record_ranks
    if all(issubclass(one, str) for one in types):
        return _equal_counts
    if all(issubclass(one, Sized) and one.__module__ in ("builtins", "collections") for one in types):
        return _size_ranks
    return _presence


def _flags(values: Sequence[bool | Enum | None]) -> Column:
    return tuple([value._name_ if isinstance(value, Enum) else value for value in values])


def _presence(values: Sequence[object]) -> Column:
    return tuple(map(is_not, values, repeat(None)))


@lru_cache(maxsize=CACHED_MAX)
def _ranks(keys: tuple[Any, ...]) -> Column:
    known = sorted(key for key in keys if key is not None)
    return tuple(None if key is None else known.index(key) for key in keys)


def _size_ranks(collections: Sequence[Sized | None]) -> Column:
    sizes = [None if one is None else len(one) for one in collections]
    return _ranks(tuple(sizes))


def _length_ranks(lists: Sequence[list[Any] | None]) -> Column:
    lengths = [len(one or ()) for one in lists]
    return _ranks(tuple(lengths))


def _record_ranks(records: Sequence[object]) -> Column:
    keys = [order_of(record, DEPTH_MAX) for record in records]
    return _ranks(tuple(keys))


def _equal_counts(strings: Sequence[str | None]) -> Column:
    return tuple([one and strings.count(one) for one in strings])


def _last_record_ranks(lists: Sequence[list[Any]]) -> Column:
    """Rank the lists by the first field of their last records, such as a term."""
    first_fields = [order_of(one[-1], 0)[:1] if one else None for one in lists]
    return _ranks(tuple(first_fields))


def _diverged_counts(lists: Sequence[list[Any]]) -> Column:
    """Return from how many others each list has diverged: neither is a prefix of the other."""
    counts = [0] * len(lists)
    for (first, one), (second, other) in combinations(enumerate(lists), 2):
        if one and other and not are_equal(one[: len(other)], other[: len(one)]):
            counts[first] += 1
            counts[second] += 1
    return tuple(counts)


def _count_agreeing(own: list[Any], length: int, lists: Sequence[list[Any]]) -> int:
    """Return how many of the ``lists`` begin with the first ``length`` items of ``own``."""
    if not length:
        return len(lists)
    prefix = own[:length]
    return sum(other is own or are_equal(prefix, other[:length]) for other in lists)


def are_equal(one: list[Any], other: list[Any]) -> bool:
    """Return whether two lists of the user's values are equal."""
    try:
        return one == other
    except Exception:  # The user's values may refuse a comparison, as arrays do.
        return len(one) == len(other)


def order_of(record: object, depth: int) -> tuple[tuple[int, str], ...]:
    """Return a sort key for the integers and strings with which a record begins, such as the two parts of a ballot.

    The key includes those of inner records down to ``depth``, such as the ballot of a vote.
    """
    key: list[tuple[int, str]] = []
    for value in _fields_of(record):
        if type(value) is int:
            key.append((value, ""))
        elif type(value) is str:
            key.append((0, value))
        elif depth and (isinstance(value, tuple) or is_dataclass(value)):
            key += order_of(value, depth - 1)
        else:
            break
    return tuple(key)


def _fields_of(record: object) -> Iterable[object]:
    """Return the values in a tuple or a dataclass. Any other value is its own only field."""
    if isinstance(record, tuple):
        return record
    return own_attributes(record).values() if is_dataclass(record) else (record,)
