"""Compares vector timestamps with the happened-before relation, which it finds by following a run's messages."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

Position = tuple[str, int]
"""An event, as its node and its index among that node's events."""


def is_vector(timestamp: object) -> bool:
    """Return whether a value is a dictionary or a list of counts."""
    return isinstance(timestamp, dict | list | tuple) and all(type(one) is int for one in _entries(timestamp).values())


def _entries(vector: Any) -> Mapping[Any, int]:
    return vector if isinstance(vector, dict) else dict(enumerate(vector))


def is_at_most(one: Any, other: Any) -> bool:
    """Return whether no entry of the vector ``one`` exceeds that of ``other``. A missing entry is 0."""
    limits = _entries(other)
    return all(count <= limits.get(key, 0) for key, count in _entries(one).items())


def next_vector(causes: Sequence[Any], own: object) -> dict[Any, int]:
    """Return the maximum of each entry of the vectors ``causes``, with the entry ``own`` incremented."""
    counts: dict[Any, int] = {}
    for cause in causes:
        for key, count in _entries(cause).items():
            counts[key] = max(counts.get(key, 0), count)
    counts[own] = counts.get(own, 0) + 1
    return {key: count for key, count in counts.items() if count}


def unordered_pairs(
    lengths: Mapping[str, int], receipts: Mapping[Position, Sequence[Position]]
) -> Iterator[tuple[Position, Position]]:
    """Yield each event with the latest event of each other node that it has not happened before.

    ``lengths`` has the number of each node's events, and ``receipts`` the events that receive each event's message.
    """
    for node, length in lengths.items():
        # The future of an event is a suffix of each node's events, and it includes the future of the next event.
        future_begins = dict(lengths)
        for index in reversed(range(length)):
            _extend_future(future_begins, (node, index), receipts)
            for other, begin in future_begins.items():
                if other != node and begin > 0:
                    yield (node, index), (other, begin - 1)


def _extend_future(begins: dict[str, int], event: Position, receipts: Mapping[Position, Sequence[Position]]) -> None:
    reached = [event]
    while reached:
        node, index = reached.pop()
        while begins[node] > index:
            begins[node] -= 1
            reached += receipts.get((node, begins[node]), ())
