"""The attributes of a graph's nodes and edges: how they are copied, compared, and serialized for ``me.data``.

An attribute reaches its node as a message would. One that cannot be sent stays in the topology, where the simulator and
``cluster.graph()`` read it, and the user is warned that the node lacks it.
"""

from __future__ import annotations

import contextlib
import copy
import warnings
from collections.abc import Iterable, Mapping
from typing import Any, Final, NamedTuple

from gostore.core.user_arguments import from_numpy_scalar
from gostore.protocol.neighbourhood import NO_ATTRIBUTES
from gostore.protocol.value_walk import ATOMS
from gostore.protocol.values import pack

EDGE_ATTRIBUTES: Final = ("latency_s", "loss", "bandwidth")
NODE_ATTRIBUTES: Final = ("region", "bandwidth")
"""The attributes that describe the network, and that only the simulator can honour."""

Attributes = Mapping[Any, Any]

_EMPTY: Final[Attributes] = {}


class _Selection(NamedTuple):
    """The serialized attributes that reach a node, and for each other key the reason why it does not."""

    packed: bytes
    left_out: dict[Any, str]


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
    except (TypeError, ValueError):
        return False
    return True


def pack_sendable(attributes: Attributes) -> bytes:
    """Serialize the attributes that can be sent. :func:`warn_of_unsendable` reports the others."""
    return _select(attributes).packed if attributes else NO_ATTRIBUTES


def warn_of_unsendable(attributes: Iterable[Attributes]) -> None:
    """Warn of the attributes that the nodes cannot read, unless they are meant for the simulator."""
    reasons: dict[Any, str] = {}
    # Each key is reported once, however many nodes or edges have that attribute.
    for data in filter(None, attributes):
        left_out = _select(data).left_out
        reasons |= {key: reason for key, reason in left_out.items() if key not in EDGE_ATTRIBUTES}
    if reasons:
        warnings.warn(
            f"me.data and me.edge() leave out the values of {', '.join(map(repr, reasons))} that cannot be sent to a "
            f"node ({next(iter(reasons.values()))}); convert them if the protocol reads them",
            RuntimeWarning,
            stacklevel=2,
        )


def _select(attributes: Attributes) -> _Selection:
    """Serialize all attributes at once or, if that fails, as many as can be sent together."""
    try:
        return _Selection(pack(attributes), {})
    except (TypeError, ValueError):
        pass
    kept: dict[Any, Any] = {}
    left_out: dict[Any, str] = {}
    for key, value in attributes.items():
        try:
            pack({**kept, key: value})  # together with the others, because the limit on the size applies to their sum
            kept[key] = value
        except (TypeError, ValueError) as error:
            left_out[key] = str(error)
    return _Selection(pack(kept), left_out)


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
    except (TypeError, ValueError):  # NumPy compares element by element, and pandas's NA has no truth value
        return False
