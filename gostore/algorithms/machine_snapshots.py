"""Captures the state of a state machine, and splits it into chunks that each fit into a message.

The state of a machine is its attributes, or what its ``__getstate__`` returns if it has a ``__setstate__``. A large
list, dictionary, set or text is divided until its parts are small enough, so the work per chunk hardly depends on the
number of items.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Hashable, Iterable
from dataclasses import dataclass
from itertools import pairwise
from typing import Any, Final

from gostore import printed_length
from gostore.algorithms.batches import BATCH_CHARACTERS_MAX

PARTS_PER_ROUND_MAX: Final = 256
"""The most parts into which one round divides a container. A single item may cause all of its size."""


@dataclass(frozen=True)
class Chunk:
    """The next ``part`` of the container to which the keys in ``path`` lead."""

    path: tuple[Hashable, ...]
    part: Any


def state_of(machine: Any) -> Any:
    """Return the state of a machine, without copying it."""
    if hasattr(machine, "__setstate__"):
        return machine.__getstate__()
    state: dict[str, Any] = {}
    for cls in reversed(type(machine).__mro__):
        # A container that the class defines changes in place, and so never becomes an attribute of the object.
        containers = {name: value for name, value in vars(cls).items() if isinstance(value, dict | list | set | deque)}
        state.update({name: value for name, value in containers.items() if not name.startswith("__")})
    return state | attributes_of(machine)


def attributes_of(value: object) -> dict[str, Any]:
    """Return the attributes of an object itself, whether they are in its dictionary or in slots."""
    attributes: Any = object.__getstate__(value)
    slots = {}
    if isinstance(attributes, tuple):  # the class has slots
        attributes, slots = attributes
    return {**(attributes or {}), **slots}


def restore_state(machine: Any, state: Any) -> None:
    """Give a machine the result of :func:`state_of`."""
    if hasattr(machine, "__setstate__"):
        machine.__setstate__(state)
        return
    if hasattr(machine, "__dict__"):
        vars(machine).clear()
    for name, value in state.items():
        setattr(machine, name, value)


def class_containers(machine: object) -> list[str]:
    """Return the names in :func:`state_of` that belong to the machine's class."""
    if hasattr(machine, "__setstate__"):
        return []
    return [name for name in state_of(machine) if name not in attributes_of(machine)]


def return_to_class(machine: object, names: Iterable[str]) -> None:
    """Move restored attributes to the classes that define them, because a method may read them there."""
    for name in names:
        owner = next(cls for cls in type(machine).__mro__ if name in vars(cls))
        setattr(owner, name, vars(machine).pop(name))


def _count_of_parts(items: int, characters: float) -> int:
    """Return into how many parts a container is divided. Each round of halving would measure all of it again."""
    count = 2
    while count < PARTS_PER_ROUND_MAX and count * BATCH_CHARACTERS_MAX < characters:
        count *= 2
    return min(count, items)


def split(value: Any, path: tuple[Hashable, ...] = ()) -> list[Chunk]:
    """Return the chunks of a value. A large value of another type than the built-in containers stays in one piece."""
    kind = type(value)
    characters = printed_length(value) if kind in (dict, list, tuple, set, frozenset, str, bytes) else 0
    if characters <= BATCH_CHARACTERS_MAX:
        return [Chunk(path, value)]
    if len(value) > 1:
        items = value
        if kind in (dict, set, frozenset):
            items = list(value.items() if kind is dict else value)
        count = _count_of_parts(len(value), characters)
        bounds = [len(value) * number // count for number in range(count + 1)]
        return [chunk for start, stop in pairwise(bounds) for chunk in split(kind(items[start:stop]), path)]
    if kind not in (dict, list):
        return [Chunk(path, value)]
    # One item is too large. Its first chunk takes its place, and the others extend it there.
    [(key, item)] = value.items() if kind is dict else [(-1, value[0])]
    first, *others = split(item, (*path, key))
    return [Chunk(path, {key: first.part} if kind is dict else [first.part]), *others]


def join(chunks: Iterable[Chunk]) -> Any:
    """Return the value that :func:`split` has split. It takes over the parts of the chunks."""
    first, *others = chunks
    root = [first.part]
    for chunk in others:
        container: Any = root
        path = (0, *chunk.path)
        for key in path[:-1]:
            container = container[key]
        if isinstance(chunk.part, dict | set | frozenset):
            container[path[-1]] |= chunk.part
        else:
            container[path[-1]] += chunk.part
    return root[0]
