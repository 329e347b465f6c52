"""The attributes of a graph's nodes and edges: how they are copied, compared, and serialized for ``me.data``.

An attribute reaches its node as a message would. One that cannot be sent stays in the topology, where the simulator and
``cluster.graph()`` read it. The node gets a mark in its place, so that reading it raises an error.
"""

from __future__ import annotations

from gostore.common.system.lazy import OWN_MODULES

__lazy_modules__ = OWN_MODULES

import contextlib
import copy
from collections.abc import Mapping
from dataclasses import dataclass
from math import isclose
from typing import Any, Final

from gostore.common.errors import ConfigError
from gostore.common.user_arguments import from_numpy_scalar, is_number
from gostore.protocol.neighbourhood import NO_ATTRIBUTES
from gostore.protocol.value_classes import ClassTable
from gostore.protocol.value_walk import ATOMS
from gostore.protocol.values import pack, unpack

EDGE_ATTRIBUTES: Final = ("latency_s", "loss", "bandwidth")
"""The attributes of an edge that describe the network."""

_SCALED: Final = {
    "latency_s": {"delay_s": 1, "latency_ms": 1e-3, "delay_ms": 1e-3, "latency_us": 1e-6, "delay_us": 1e-6},
    "loss": {"loss_percent": 0.01},
    "bandwidth": {"bandwidth_bytes_per_s": 1, "bandwidth_kbps": 125, "bandwidth_mbps": 125e3, "bandwidth_gbps": 125e6},
}
"""For each of these, the other names that state their unit, with the factor that converts it."""

UNIT_KEYS: Final = frozenset(key for keys in _SCALED.values() for key in keys)

PLAUSIBLE_BANDWIDTH_MIN: Final = 10_000
"""A plain ``bandwidth`` below this is more likely in Mbit/s, or a capacity, than in bytes per second."""

Attributes = Mapping[Any, Any]

_EMPTY: Final[Attributes] = {}


_UNSENT: Final = "\0unsent "
"""On the wire, this text and the name of a type stand for a value that cannot be sent."""
_UNSENT_BYTES: Final = _UNSENT.encode()


@dataclass(frozen=True)
class UnsentAttribute:
    """What a copy of a node's attributes has in place of a value that cannot be sent."""

    type_name: str


@dataclass(frozen=True, repr=False)
class ParallelValues:
    """What a link has in place of an attribute in which the parallel edges between its ``ends`` differ."""

    ends: tuple[Any, Any]

    def __repr__(self) -> str:
        return "(parallel edges differ in it; keep one of them)"

    def describe(self, key: object) -> str:
        """Return the problem with the attribute ``key``, and a statement that removes it."""
        return (
            f"the parallel edges between {self.ends[0]!r} and {self.ends[1]!r} differ in {key!r}, but two nodes have "
            "one link. To keep the edges with the least value, run graph.remove_edges_from([(u, v, k) for u, v, k in "
            f"graph.edges if k != min(graph[u][v], key=lambda i: graph[u][v][i][{key!r}])])"
        )


class ReceivedAttributes(dict[str, Any]):
    """The attributes of a node or an edge, as a node reads them. Looking up an unsent one raises ``TypeError``."""

    def __getitem__(self, key: str) -> Any:
        value = super().__getitem__(key)
        if isinstance(value, UnsentAttribute) and value.type_name == ParallelValues.__name__:
            raise TypeError(f"parallel edges differ in the attribute {key!r}; keep one of them, such as the lightest")
        if isinstance(value, UnsentAttribute):
            raise TypeError(
                f"the graph's attribute {key!r} is a {value.type_name} that cannot be sent to a node, because of its "
                "type or its size; convert it in the graph, for example to a float, a string or a list"
            )
        return value

    def get(self, key: str, default: Any = None) -> Any:
        """Return the value of an attribute, or ``default`` if the graph has no such attribute."""
        return self[key] if key in self else default


def link_setting(attributes: Attributes, setting: str) -> tuple[str, Any] | None:
    """Return the key that gives an edge one of the :data:`EDGE_ATTRIBUTES`, and its value in that setting's unit.

    A plain value that :func:`lacks_unit`, or in which parallel edges differ, gives way to a key with a unit. Without
    such a key, it sets nothing, unless it is a loss of 1.
    Raises :class:`ConfigError` if two keys give it different values.
    """
    plain = attributes.get(setting)
    found = None if plain is None or type(plain) is ParallelValues or lacks_unit(setting, plain) else (setting, plain)
    for key, factor in _SCALED[setting].items():
        if key in attributes and is_number(value := from_numpy_scalar(attributes[key])):
            found = found or (key, value * factor)
            if found[0] != key and not (is_number(from_numpy_scalar(found[1])) and isclose(found[1], value * factor)):
                raise ConfigError(f"an edge's attributes {found[0]!r} and {key!r} contradict each other; rename one")
    return found or ((setting, plain) if setting == "loss" and lacks_unit(setting, plain) else None)


def lacks_unit(setting: str, value: Any) -> bool:
    """Return whether a setting's plain value is likely to be in another unit: a small bandwidth, or a loss of 1."""
    if not is_number(value := from_numpy_scalar(value)):
        return False
    return bool(0 < value < PLAUSIBLE_BANDWIDTH_MIN if setting == "bandwidth" else setting == "loss" and value == 1)


def copy_attributes(attributes: Attributes, defaults: Attributes = _EMPTY) -> Attributes:
    """Return ``defaults`` overridden by ``attributes``, as a copy that changes of the user's graph do not reach."""
    if not attributes and not defaults:
        return _EMPTY
    return {key: _copy_value(value) for key, value in {**defaults, **attributes}.items()}


def _copy_value(value: Any) -> Any:
    """Return a deep copy of a value that can be sent, and any other value itself."""
    if type(value) in ATOMS or not is_sendable(value):  # an object such as a latency function keeps its identity
        return value
    try:
        return copy.deepcopy(from_numpy_scalar(value))
    except RecursionError:  # the codec accepts deeper values than deepcopy does
        return copy.copy(value)


def is_sendable(value: object) -> bool:
    """Return whether a node can get a copy of ``value``."""
    try:
        pack(value)
    except TypeError, ValueError:
        return False
    return True


def pack_sendable(attributes: Attributes) -> bytes:
    """Serialize attributes, with a mark in place of each value that cannot be sent."""
    with contextlib.suppress(TypeError, ValueError):  # the values are then tried one by one
        return pack(attributes) if attributes else NO_ATTRIBUTES
    kept = {key: _UNSENT + type(value).__name__ for key, value in attributes.items() if is_sendable(key)}
    for key in kept:
        if is_sendable({**kept, key: attributes[key]}):  # the limit on the size applies to the sum of the values
            kept[key] = attributes[key]
    return pack(kept)


def unpack_received(packed: bytes, classes: ClassTable) -> dict[str, Any]:
    """Return the result of :func:`pack_sendable` as a node reads it."""
    attributes: dict[str, Any] = unpack(packed, classes)
    if _UNSENT_BYTES not in packed:
        return attributes
    for key, value in attributes.items():
        if isinstance(value, str) and value.startswith(_UNSENT):
            attributes[key] = UnsentAttribute(value.removeprefix(_UNSENT))
    return ReceivedAttributes(attributes)


def are_equal(one: Attributes, other: Attributes) -> bool:
    """Return whether a node would read the same from both. Unlike ``==``, this tells 1 from True and from 1.0."""
    if one is other:
        return True
    if {(type(key), key) for key in one} != {(type(key), key) for key in other}:
        return False
    return all(_is_same_value(value, other[key]) for key, value in one.items())


def _is_same_value(one: Any, other: Any) -> bool:
    """Compare two values by their serialized form or, if one cannot be sent, with ``==``."""
    if one is other:
        return True
    with contextlib.suppress(TypeError, ValueError):  # a value that cannot be sent is compared below
        return pack(one) == pack(other)
    try:
        return bool(one == other)
    except TypeError, ValueError:  # NumPy compares element by element, and pandas's NA has no truth value
        return False
