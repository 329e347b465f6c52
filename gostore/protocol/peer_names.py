"""Memory-efficient ``me.peers`` for large clusters: a separate list for each of 10,000 nodes would take 800 MB."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import chain, islice
from typing import Any, Final, cast, overload

SHARED_FROM: Final = 1_000
"""The cluster size from which nodes share one tuple of names. Below it, separate tuples take at most 8 MB in total."""


class OtherNodes(Sequence[str]):
    """A read-only view of all node names except ``own``. It compares and concatenates like the equivalent tuple.

    ``places`` maps each name to its index in ``names``. All nodes share both objects.
    """

    __slots__ = ("_names", "_place", "_places")

    def __init__(self, names: tuple[str, ...], places: Mapping[str, int], own: str) -> None:
        self._names, self._places, self._place = names, places, places[own]

    @property
    def all_names(self) -> tuple[str, ...]:
        """The names of all nodes, including the one that this view leaves out."""
        return self._names

    def __len__(self) -> int:
        return len(self._names) - 1

    @overload
    def __getitem__(self, index: int) -> str: ...
    @overload
    def __getitem__(self, index: slice) -> tuple[str, ...]: ...
    def __getitem__(self, index: Any) -> Any:
        if isinstance(index, slice):
            return tuple(self)[index]
        count = len(self._names) - 1
        if index < 0:
            index += count
        if not 0 <= index < count:
            raise IndexError("tuple index out of range")
        return self._names[index + (index >= self._place)]

    def __iter__(self) -> Iterator[str]:
        return chain(islice(self._names, self._place), islice(self._names, self._place + 1, None))

    def __contains__(self, name: object) -> bool:
        return isinstance(name, str) and self._places.get(name, self._place) != self._place

    def __eq__(self, other: object) -> bool:
        return tuple(self) == (tuple(other) if isinstance(other, OtherNodes) else other)

    def __hash__(self) -> int:
        return hash(tuple(self))

    def __add__(self, other: tuple[Any, ...]) -> tuple[Any, ...]:
        return tuple(self) + tuple(other) if isinstance(other, OtherNodes | tuple) else NotImplemented

    def __radd__(self, other: tuple[Any, ...]) -> tuple[Any, ...]:
        return other + tuple(self) if isinstance(other, tuple) else NotImplemented

    def __repr__(self) -> str:
        return repr(tuple(self))


def names_except(names: tuple[str, ...], places: Mapping[str, int], own: str) -> tuple[str, ...]:
    """Return all ``names`` except ``own``: a tuple, or an :class:`OtherNodes` view if the cluster is large."""
    if len(names) >= SHARED_FROM:
        return cast(tuple[str, ...], OtherNodes(names, places, own))
    index = places[own]
    return names[:index] + names[index + 1 :]
