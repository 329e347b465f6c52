"""Compares values up to the exchange of node names, ignoring the order within sets, dictionaries and lists.

The order is ignored because ``{peer: 0 for peer in me.peers}`` has the order of the names without depending on it.
The reduction does not rest on this comparison. It serves to refuse a class at the callback in which a name first makes
a difference, instead of at a later one in which the difference changes what the node does.
"""

from __future__ import annotations

import dataclasses
import enum
import re
from collections import deque
from collections.abc import Collection, Iterator, Mapping
from typing import Any, Final

DEPTH_MAX: Final = 12
"""The depth to which nested values are compared."""

ITEMS_MAX: Final = 10_000
"""The number of nested values that are compared in one value."""

_WORD: Final = re.compile(r"[A-Za-z]+[0-9]*")
_COLLECTIONS: Final = (tuple, list, set, frozenset, deque)


def shape_of(value: Any, exchange: Mapping[str, str], *, names: Collection[str] = (), only_names: bool = False) -> int:
    """Return a hash of ``value`` after replacing the node names in it according to ``exchange``.

    Within a longer text, such as the ID ``"n2:7"``, all ``names`` count as the same. With ``only_names``, values other
    than ``names`` are ignored, because they may have been drawn at random.
    """
    total = 0
    for path, leaf in leaves_of(value, names):
        if type(leaf) is str and (leaf in names or leaf in exchange):
            total += hash((path, exchange.get(leaf, leaf)))
        elif not only_names:
            total += hash((path, leaf))
    return total


def leaves_of(value: Any, names: Collection[str]) -> Iterator[tuple[int, Any]]:
    """Yield the numbers, texts and other atoms in ``value``, each with a hash of its path of attribute names."""
    stack, seen = [(value, 0, 0)], set()
    for _ in range(ITEMS_MAX):
        if not stack:
            return
        item, path, depth = stack.pop()
        if isinstance(item, enum.Enum):
            yield path, item.name
        elif isinstance(item, str):
            yield path, item if item in names else _WORD.sub(lambda word: "" if word[0] in names else word[0], item)
        elif item is None or isinstance(item, int | float):
            yield path, repr(item).encode()
        elif depth == DEPTH_MAX:
            continue
        elif isinstance(item, dict):
            stack += [(part, path, depth + 1) for pair in item.items() for part in pair]
        elif isinstance(item, _COLLECTIONS):
            stack += [(part, path, depth + 1) for part in item]
        elif id(item) not in seen or dataclasses.is_dataclass(item):  # a layer may refer back to its node
            seen.add(id(item))
            stack += [(part, hash((path, name)), depth + 1) for name, part in attributes_in(item).items()]


def attributes_in(value: Any) -> Mapping[str, Any]:
    """Return the attributes of an instance of a user's class. Functions, classes and GoStore's handles have none."""
    kind = type(value)
    if callable(value) or kind.__module__ in ("builtins", "random") or kind.__module__.startswith("gostore.protocol"):
        return {}
    if dataclasses.is_dataclass(value):
        return {one.name: getattr(value, one.name, None) for one in dataclasses.fields(value)}
    return {} if kind.__module__.startswith("gostore.explore") else getattr(value, "__dict__", {})
