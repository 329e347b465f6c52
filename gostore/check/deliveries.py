"""Checks of broadcast properties on the values that nodes delivered: total order, agreement and no duplication.

A delivery has ``node``, ``value`` and ``time_s``. A protocol records one by calling ``me.deliver`` (see
:mod:`gostore.protocol`).
"""

from __future__ import annotations

import operator
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import combinations
from typing import Any, Final, Protocol

from gostore.check.models import FrozenValue, freeze, show_value


class Delivery(Protocol):
    """The interface of a delivery record: ``node`` delivered ``value`` to its application at ``time_s``."""

    @property
    def node(self) -> str: ...
    @property
    def value(self) -> Any: ...
    @property
    def time_s(self) -> float: ...


@dataclass(frozen=True, slots=True)
class DeliveryViolation:
    """A violation of a delivery property: its description, its time, and the deliveries that contradict each other."""

    text: str
    time_s: float | None = None
    about: tuple[Delivery, ...] = ()


def by_node(deliveries: Iterable[Delivery]) -> dict[str, list[Delivery]]:
    """Group the deliveries by node, keeping their order."""
    nodes: dict[str, list[Delivery]] = {}
    for delivery in deliveries:
        nodes.setdefault(delivery.node, []).append(delivery)
    return nodes


def order(deliveries: Sequence[Delivery]) -> DeliveryViolation | None:
    """Check total order: no two nodes deliver the same two values in opposite orders. Return a violation or None.

    Repeated values are matched one to one. A node that has fewer of them may have missed either the first or the last.
    """
    lists = by_node(deliveries)
    values = {node: [freeze(delivery.value) for delivery in own] for node, own in lists.items()}
    from_first = {node: _numbered(own) for node, own in values.items()}
    from_last = {node: _numbered(own[::-1])[::-1] for node, own in values.items()}
    for other, node in combinations(lists, 2):
        swapped = _swapped(from_first[other], from_first[node])
        if swapped is not None and _swapped(from_last[other], from_last[node]) is not None:
            first, second = (lists[node][index] for index in swapped)
            pair = (freeze(first.value), freeze(second.value))
            theirs = [delivery for delivery in lists[other] if freeze(delivery.value) in pair]
            return DeliveryViolation(
                f"{node} delivered {show_value(first.value)} before {show_value(second.value)}, {other} the other way "
                "round",
                second.time_s,
                (*theirs, first, second),
            )
    return None


def _numbered(values: Sequence[FrozenValue]) -> list[tuple[FrozenValue, int]]:
    """Pair each value with the number of its earlier occurrences, which makes repeated values distinct."""
    times: Counter[FrozenValue] = Counter()
    numbered = []
    for value in values:
        numbered.append((value, times[value]))
        times[value] += 1
    return numbered


def _swapped(one: Sequence[Any], other: Sequence[Any]) -> tuple[int, int] | None:
    """Return the indices in ``other`` of the first two items that ``one`` has in the opposite order, or None.

    The items of each sequence must be unique.
    """
    if all(map(operator.eq, one, other)):
        return None
    index_by_item = {item: index for index, item in enumerate(one)}
    latest = None
    for number, item in enumerate(other):
        if item not in index_by_item:
            continue
        if latest is not None and index_by_item[item] < index_by_item[other[latest]]:
            return latest, number
        latest = number
    return None


def agreement(deliveries: Sequence[Delivery]) -> DeliveryViolation | None:
    """Check agreement: all nodes that deliver anything deliver the same set of values. Return a violation or None."""
    lists = by_node(deliveries)
    values = {node: {freeze(d.value): d for d in own} for node, own in lists.items()}
    for node, own in values.items():
        for other, theirs in values.items():
            missing = next((theirs[value] for value in theirs if value not in own), None)
            if missing is not None:
                return DeliveryViolation(
                    f"{other} delivered {show_value(missing.value)}, {node} did not", missing.time_s, (missing,)
                )
    return None


def once(deliveries: Sequence[Delivery]) -> DeliveryViolation | None:
    """Check that no node delivers a value twice. Return a violation or None.

    If equal values are sent twice on purpose, the protocol must make them distinct, for example by numbering them.
    """
    for node, own in by_node(deliveries).items():
        seen: dict[FrozenValue, Delivery] = {}
        for delivery in own:
            first = seen.setdefault(freeze(delivery.value), delivery)
            if first is not delivery:
                return DeliveryViolation(
                    f"{node} delivered {show_value(delivery.value)} twice", delivery.time_s, (first, delivery)
                )
    return None


CHECKS: Final[dict[str, Callable[[Sequence[Delivery]], DeliveryViolation | None]]] = {
    "order": order,
    "agreement": agreement,
    "once": once,
}


@dataclass(frozen=True, slots=True)
class Delivered:
    """A user-defined check of deliveries.

    ``function`` receives the values that each node has delivered, and returns a description of the violation or None.
    """

    function: Callable[[Mapping[str, list[Any]]], str | None]

    def __call__(self, deliveries: Iterable[Any]) -> str:
        """Return the violation in ``deliveries``, or "". They are in order, and each has a ``node`` and a ``value``."""
        nodes = by_node(deliveries)
        return self.function({node: [delivery.value for delivery in own] for node, own in nodes.items()}) or ""
