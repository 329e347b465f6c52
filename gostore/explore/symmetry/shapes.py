"""Compares values up to the exchange of node names, ignoring the order within sets, dictionaries and lists.

The order is ignored because ``{peer: 0 for peer in me.peers}`` has the order of the names without depending on it.
The reduction does not rest on this comparison. It serves to refuse a class at the callback in which a name first makes
a difference, instead of at a later one in which the difference changes what the node does.
"""

from __future__ import annotations

import dataclasses
import enum
import functools
import re
from collections import deque
from collections.abc import Iterator, Mapping
from typing import Any, Final, NamedTuple

from gostore.protocol.object_attributes import own_attributes
from gostore.protocol.stand_ins import StandIn

DEPTH_MAX: Final = 12
"""The depth to which nested values are compared."""

ITEMS_MAX: Final = 10_000
"""The number of nested values that are compared in one value. A larger value is not compared at all."""

_COLLECTIONS: Final = (tuple, list, set, frozenset, deque)


class Shape(NamedTuple):
    """The node ``names`` in a value, each with a hash of its path, and a hash of the value's other ``atoms``."""

    atoms: int
    names: list[tuple[int, str]]

    def matches(self, other: Shape, first: str, second: str, *, only_names: bool) -> bool:
        """Return whether ``other`` is this shape with the names ``first`` and ``second`` exchanged."""
        if self.atoms != other.atoms and not only_names:
            return False
        counterparts = {first: second, second: first}
        renamed = [(path, counterparts.get(name, name)) for path, name in self.names]
        return sorted(renamed) == other.names


def shape_of(value: Any, names: frozenset[str]) -> Shape:
    """Return the shape of ``value``. Within a longer text, such as the ID ``"n2:7"``, all ``names`` are equal."""
    atoms = 0
    found = []
    for count, (path, atom) in enumerate(_atoms_in(value)):
        if count == ITEMS_MAX:
            return Shape(0, [])
        if not isinstance(atom, str):
            atoms += hash((path, repr(atom)))
        elif atom in names:
            found.append((path, atom))
        else:
            atoms += hash((path, _pattern(names).sub("", atom)))
    return Shape(atoms, sorted(found))


@functools.lru_cache(maxsize=16)
def _pattern(names: frozenset[str]) -> re.Pattern[str]:
    return re.compile("|".join(map(re.escape, sorted(names, key=len, reverse=True))))


def _atoms_in(value: Any) -> Iterator[tuple[int, Any]]:
    """Yield each atom in ``value`` with a hash of its path of attribute names, and None for each other value."""
    stack: list[tuple[Any, int, tuple[int, ...]]] = [(value, 0, ())]
    while stack:
        item, path, outer = stack.pop()
        if isinstance(item, enum.Enum):
            yield path, (item.name,)
        elif item is None or isinstance(item, str | bytes | int | float):
            yield path, item
        elif len(outer) < DEPTH_MAX and id(item) not in outer:  # a layer may refer back to its node
            yield hash((path, type(item).__name__)), None
            outer += (id(item),)
            if isinstance(item, dict):
                stack += [(part, path, outer) for pair in item.items() for part in pair]
            elif isinstance(item, _COLLECTIONS):
                stack += [(part, path, outer) for part in item]
            else:
                stack += [(part, hash((path, name)), outer) for name, part in attributes_in(item).items()]


def attributes_in(value: Any) -> Mapping[str, Any]:
    """Return the attributes of an instance of a user's class. Functions, modules and GoStore's handles have none."""
    module = type(value).__module__
    is_ours = module.startswith(("gostore.protocol.", "gostore.explore.")) and not isinstance(value, StandIn)
    if is_ours or callable(value) or module in ("builtins", "random"):
        return {}
    if dataclasses.is_dataclass(value):
        return {one.name: getattr(value, one.name, None) for one in dataclasses.fields(value)}
    return own_attributes(value)
