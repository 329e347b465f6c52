"""The writes that ``set_many`` commits together, which it has already checked and measured."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import repeat
from typing import Any

from gostore.store.api.keyvalue import Value, Write


@dataclass(frozen=True)
class WriteGroup(Sequence[Write]):
    """The checked writes to some keys of one shard. ``size_bytes`` is the total size of the keys and values.

    Each :class:`Write` is created only if an observer reads it. Thousands of long-lived ones would trigger a full
    garbage collection in the client process.
    """

    container: str
    keys: list[str]
    values: list[Value]
    lease: str
    size_bytes: int

    def __len__(self) -> int:
        return len(self.keys)

    def __getitem__(self, position: Any) -> Any:
        if isinstance(position, slice):
            return [*map(self.__getitem__, range(len(self))[position])]
        return Write("set", self.container, self.keys[position], self.values[position], (), self.lease)

    def __iter__(self) -> Iterator[Write]:
        fields = zip(repeat("set"), repeat(self.container), self.keys, self.values, repeat(()), repeat(self.lease))
        return map(tuple.__new__, repeat(Write), fields)  # several times as fast as the constructor

    def to_wire(self) -> list[tuple[Any, ...]]:
        """Return what :meth:`.Write.to_wire` returns for each write."""
        lease = [repeat(self.lease)] if self.lease else []
        return [*zip(repeat("set"), repeat(self.container), self.keys, repeat(()), self.values, *lease, strict=False)]
