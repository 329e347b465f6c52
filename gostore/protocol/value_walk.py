"""Walks over nested values without recursion, because a value may be nested more deeply than Python's stack allows."""

from __future__ import annotations

import gc
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from itertools import chain, filterfalse
from operator import itemgetter
from typing import Any, Final

from gostore.common.usercode.value_kinds import DICTS
from gostore.protocol.value_classes import fields_of

DEPTH_MAX: Final = 500
"""The maximum number of lists, tuples, dictionaries, sets and dataclasses that may enclose each other in one value."""

STEPS_MAX: Final = 1 << 21
"""The maximum number of containers that :func:`fold` opens. A value that repeats its parts can have billions."""

EXACT_ATOMS: Final[frozenset[type]] = frozenset({str, int, bytes, type(None)})
"""The scalar types whose values are equal only to values of the same type, unlike ``True`` and ``1.0``."""

ATOMS: Final[frozenset[type]] = EXACT_ATOMS | {float, bool}
PLAIN_TYPES: Final = ATOMS | {list, tuple, dict}

Opened = tuple[Callable[[list[Any]], Any], list[Any]]
"""A container as the function that builds its result from the results of its parts, and these parts."""


def fold(value: Any, expand: Callable[[Any], Opened | None], depth_max: int = DEPTH_MAX + 1) -> Any:
    """Transform a nested value from the inside out. ``expand`` opens a container, or returns None to keep a value.

    Raises ``RecursionError`` beyond ``depth_max`` levels, and ``ValueError`` beyond :data:`STEPS_MAX` containers.
    """
    # Three variables describe the innermost open container: the function that will build its result, its remaining
    # parts in reverse order, and the results of its other parts. The stack holds the same for the enclosing ones.
    stack: list[tuple[Callable[[list[Any]], Any], list[Any], list[Any]]] = []
    build: Callable[[list[Any]], Any] = itemgetter(0)
    waiting = [value]
    done = list[Any]()
    for _ in range(2 * STEPS_MAX):  # each container takes one step to open, and one to close
        # The parts that are no containers are their own results.
        while waiting and (opened := expand(waiting[-1])) is None:
            done.append(waiting.pop())
        if waiting and opened is not None:  # open the next part
            if len(stack) >= depth_max:
                raise RecursionError
            waiting.pop()
            stack.append((build, waiting, done))
            build, parts = opened
            waiting = parts[::-1]
            done = []
        elif stack:  # close the innermost container
            result = build(done)
            build, waiting, done = stack.pop()
            done.append(result)
        else:
            return build(done)
    raise ValueError(f"it has more than {STEPS_MAX:,} parts")


def expand_collection(value: Any) -> Opened | None:
    """Open a list or a dictionary for :func:`fold`, which then builds a plain one. Return None for other values."""
    if isinstance(value, list):
        return list, list(value)
    if isinstance(value, dict):
        return _dict_of, list(chain.from_iterable(value.items()))
    return None


def _dict_of(parts: list[Any]) -> dict[Any, Any]:
    """Build a dictionary from a list in which keys and values alternate."""
    return dict(zip(parts[::2], parts[1::2], strict=True))


_is_class: Final = partial(type.__instancecheck__, type)


def types_by_level(value: Any) -> Iterator[set[type]]:
    """Yield the types that occur at each level of a value without cycles, from the outside to the innermost parts."""
    level = [value]
    while True:
        kinds = set(map(type, level))
        yield kinds
        if kinds <= ATOMS:
            return
        if kinds <= PLAIN_TYPES:
            level = gc.get_referents(*level)  # the items of all containers, ten times as fast as a loop
        elif containers := [parts for parts in map(_parts_of, level) if parts is not None]:
            level = list(chain.from_iterable(containers))
        else:
            return


def _parts_of(value: Any) -> Iterable[Any] | None:
    """Return the items, the keys and values, or the fields of a container, or None for any other value."""
    if type(value) in ATOMS:
        return None
    if isinstance(value, list | tuple | set | frozenset):
        return value
    if isinstance(value, DICTS):
        return chain(value, value.values())
    fields = fields_of(value)
    return None if fields is None else fields.values()


def is_deeper(values: Iterable[Any], depth_max: int) -> bool:
    """Return whether any of the values has more than ``depth_max`` levels. One that contains itself has."""
    for _ in range(depth_max + 1):
        # Each pass goes one level down. A part that occurs several times in a level is opened only once.
        distinct = {id(value): value for value in values if type(value) not in ATOMS}
        containers = [parts for parts in map(_parts_of, distinct.values()) if parts is not None]
        if not containers:
            return False
        values = chain.from_iterable(containers)
    return True


def is_shallow(value: Any, parts_max: int, *, is_typed: bool = False) -> bool:
    """Return whether a value of built-in types has at most :data:`DEPTH_MAX` levels and ``parts_max`` parts.

    This takes a tenth of the time of :func:`types_by_level`, and may return False just below the limit. With
    ``is_typed``, the value may contain other objects, whose attributes then count as their parts.
    """
    level = [value]
    for _ in range(DEPTH_MAX):
        # The next level consists of the items of all containers in this one.
        level = gc.get_referents(*level)
        if is_typed:  # an object also refers to its class
            level = list(filterfalse(_is_class, level))
        parts_max -= len(level)
        if not level or parts_max < 0:
            break
    return not level


def is_plain_value(value: Any) -> bool:
    """Return whether a value without cycles consists only of JSON values, bytes and tuples."""
    return all(kinds <= PLAIN_TYPES for kinds in types_by_level(value))
