"""Finds the attribute that multiplies a node's states by recording an order, to explain why a search is too large."""

from __future__ import annotations

from collections import Counter, defaultdict, deque
from collections.abc import Hashable
from typing import Any, Final

from gostore.explore.model.copying.state_copy import key_of
from gostore.explore.model.transitions import NodeTransitions
from gostore.protocol.class_loading import is_node_module

STATES_MAX: Final = 1_500
"""The number of node states that are compared. The earliest ones are taken, of which all variants have been seen."""

KEPT_SHARE_MAX: Final = 0.8
"""An attribute is named if disregarding its order leaves at most this share of the node states."""

DEPTH: Final = 6
"""The number of levels of nested collections and objects whose order is disregarded."""


def order_recording_attribute(nodes: NodeTransitions) -> str:
    """Return a sentence that names an attribute in whose order alone many node states differ, and a remedy; or ""."""
    numbers = sorted({outcome.state for _, _, outcome in nodes.callbacks_run() if nodes.states[outcome.state].is_up})
    if nodes.local_callbacks is None:  # the objects are in another process
        return ""
    # For each node state, the keys of its attributes: as they are, and without their order. The entry "" holds the
    # rest of the state, such as its timers and its disk.
    exact = []
    unordered = []
    kinds = {}  # the type of each attribute
    for number in numbers[:STATES_MAX]:
        attributes = getattr(nodes.view(number), "__dict__", {})
        exact.append({"": nodes.surroundings(number), **{name: key_of(value) for name, value in attributes.items()}})
        unordered.append({name: _without_order(value, DEPTH) for name, value in attributes.items()})
        kinds.update({name: type(value) for name, value in attributes.items() if value is not None})

    def count(name: str) -> int:
        """Count the node states that differ if the order of the attribute ``name`` is disregarded; "" is none."""
        distinct = set()
        for exact_keys, unordered_keys in zip(exact, unordered, strict=True):
            keys = exact_keys | {name: unordered_keys.get(name, exact_keys.get(name))}
            distinct.add(frozenset(keys.items()))
        return len(distinct)

    counts = {name: count(name) for name in sorted(kinds)}
    name = min(counts, key=counts.__getitem__, default="")  # the attribute whose order accounts for the most states
    if not name or counts[name] > KEPT_SHARE_MAX * count(""):
        return ""
    remedy = "create all keys of its dictionaries in advance, or keep them sorted"
    if issubclass(kinds[name], list | deque):
        remedy = "use a set, or keep it sorted"
    return (
        f"The attribute `{name}` records the order in which its entries were added, which gives each node "
        f"{count('') / counts[name]:.1f} times as many states. If that order does not matter, {remedy}."
    )


def _without_order(value: Any, depth: int) -> Hashable:
    """Return a key of ``value`` without the order of its dictionaries and lists, and without empty default entries.

    ``depth`` is the number of levels that may still be entered. Below them, the key is exact.
    """
    if depth and isinstance(value, dict):
        has_defaults = isinstance(value, defaultdict)
        items = ((key, item) for key, item in value.items() if not (has_defaults and _is_empty(item)))
        return frozenset((key_of(key), _without_order(item, depth - 1)) for key, item in items)
    if depth and isinstance(value, list | deque):
        return frozenset(Counter(map(key_of, value)).items())  # a multiset
    # An instance of one of the user's own classes is treated as the dictionary of its attributes.
    if depth and is_node_module(type(value).__module__) and (attributes := getattr(value, "__dict__", None)):
        return _without_order(attributes, depth - 1)
    return key_of(value)  # type: ignore[no-any-return]


def _is_empty(item: Any) -> bool:
    """Return whether ``item`` is 0 or an empty collection, as a ``defaultdict`` creates them on a mere lookup."""
    return isinstance(item, int | set | list | dict) and not item
