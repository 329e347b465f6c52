"""The membership of a simulated cluster, and ``me.peers`` as a view of it.

A separate list for each of 10,000 nodes would take 800 MB, and each join would rewrite them all. Instead, one table has
a row for every node that has ever joined. A :class:`Roster` is the membership at one time: a count of rows, and the
rows among them that have left. It never changes, so a protocol can keep its ``me.peers`` like a tuple.
"""

from __future__ import annotations

from array import array
from bisect import bisect_left, bisect_right, insort
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, islice, pairwise
from typing import Any, Final, cast, overload

SHARED_FROM: Final = 1_000
"""The cluster size from which nodes share their names. Below it, separate tuples take at most 8 MB in total."""


class NodeTable:
    """An append-only table of the nodes that have joined a cluster. ``roster`` has those that have not left."""

    def __init__(self, names: Iterable[str]) -> None:
        self.names = list(names)
        self.rows = {name: row for row, name in enumerate(self.names)}
        self.known = set(self.names)
        """The valid destinations of messages, which all nodes share. A message to a node that has left is lost."""
        self.roster = Roster(self, array("i"))
        self._present: tuple[str, ...] = ()
        """Caches the result of :meth:`present`. A change empties it."""
        self._taken = range(0)
        """Numbers whose default names are known to be taken."""

    def __iter__(self) -> Iterator[str]:
        return iter(self.present())

    def present(self) -> tuple[str, ...]:
        """Return the names of the nodes that have not left: the same tuple until the next change."""
        self._present = self._present or tuple(self.roster)
        return self._present

    def join(self, name: str) -> None:
        """Add a row for a new node. The earlier rosters do not see it, because they end before that row."""
        self._present = ()
        self.rows[name] = len(self.names)
        self.names.append(name)
        self.known.add(name)
        self.roster = Roster(self, self.roster.left)

    def leave(self, name: str) -> None:
        """Mark a node's row as left, in a new roster, so that the earlier ones stay as they are."""
        self._present = ()
        left = self.roster.left[:]
        insort(left, self.rows[name])
        self.roster = Roster(self, left)

    def departed(self) -> tuple[str, ...]:
        """Return the names of the nodes that have left."""
        return tuple(self.names[row] for row in self.roster.left)

    def free_name(self) -> str:
        """Return the first unused one of the names n1, n2, ... whose number exceeds the size of the cluster."""
        first = self.roster.size + 1
        number = first
        while f"n{number}" in self.rows:
            if number in self._taken:  # skip the numbers that the previous call has tried; no name is ever freed
                number = self._taken.stop
            else:
                number += 1
        self._taken = range(first, number)
        return f"n{number}"

    def besides(self, name: str) -> tuple[str, ...]:
        """Return the present nodes except ``name``: a tuple, or an :class:`OtherNodes` view if the cluster is large."""
        others = OtherNodes(self.roster, name)
        return cast(tuple[str, ...], others) if self.roster.size >= SHARED_FROM else tuple(others)


class Roster:
    """The nodes of a cluster at one time, in the order in which they joined. ``left`` has sorted rows of the table."""

    __slots__ = ("_end", "_rows", "left", "names", "size")

    def __init__(self, table: NodeTable, left: array[int]) -> None:
        self.names = table.names
        self._rows = table.rows
        self._end = len(table.names)
        """The number of rows that the table had at this time. The nodes of later rows had not joined yet."""
        self.left = left
        self.size = self._end - len(left)

    def __iter__(self) -> Iterator[str]:
        # The present nodes are the runs of rows between those that have left.
        gaps = pairwise((-1, *self.left, self._end))
        return chain.from_iterable(map(self.names.__getitem__, range(before + 1, after)) for before, after in gaps)

    def place_of(self, name: str) -> int | None:
        """Return the index of a node among the present ones, or None if it is not present."""
        # An unknown name is treated like a node that has joined later.
        row = self._rows.get(name, self._end)
        left = self.left
        left_before = bisect_left(left, row)
        has_left = left_before < len(left) and left[left_before] == row
        if row >= self._end or has_left:
            return None
        return row - left_before

    def row_at(self, place: int) -> int:
        """Return the row of the present node with the index ``place``."""
        left = self.left
        # left[k] - k present nodes precede the k-th departed one. The two quick searches leave few such k to try.
        fewest = bisect_right(left, place)
        most = bisect_right(left, place + len(left))
        left_before = bisect_right(range(most), place, fewest, key=lambda k: left[k] - k)
        return place + left_before


class OtherNodes(Sequence[str]):
    """A read-only view of a roster without the node ``own``. It compares and concatenates like the equivalent tuple."""

    __slots__ = ("_count", "_place", "roster")

    def __init__(self, roster: Roster, own: str) -> None:
        place = roster.place_of(own)
        assert place is not None, "only a present node has peers"
        self.roster = roster
        self._place = place
        """The index of the node ``own`` in the roster."""
        self._count = roster.size - 1

    def __len__(self) -> int:
        return self._count

    @overload
    def __getitem__(self, index: int) -> str: ...
    @overload
    def __getitem__(self, index: slice) -> tuple[str, ...]: ...
    def __getitem__(self, index: Any) -> Any:
        count = self._count
        roster = self.roster
        if type(index) is slice:
            return tuple(map(self.__getitem__, range(count)[index]))
        if index < 0:
            index += count
        if not 0 <= index < count:
            raise IndexError("tuple index out of range")
        if index >= self._place:  # skip the node itself
            index += 1
        # As long as no node has left, an index is the same as a row.
        return roster.names[roster.row_at(index) if roster.left else index]

    def __iter__(self) -> Iterator[str]:
        names = iter(self.roster)
        # Both slices draw from one iterator, so the second begins at the node itself, and skips it.
        return chain(islice(names, self._place), islice(names, 1, None))

    def __contains__(self, name: object) -> bool:
        return isinstance(name, str) and self.roster.place_of(name) not in (None, self._place)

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
