"""Client-side checks of a cluster's size limits, which reject oversized values before they cost memory.

The nodes enforce all limits themselves. A client fetches the limits from them; until then it uses the largest that a
cluster can be configured with.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, fields
from typing import Any, Final, Self

from gostore.common.errors import TooLarge
from gostore.store.api.keyvalue import Value, Write
from gostore.store.api.values import DEPTH_MAX


@dataclass(frozen=True, slots=True)
class Limits:
    """The largest sizes of values, transactions and keys, in serialized bytes, and the most operations."""

    value_size_bytes_max: int
    transaction_operations_max: int
    transaction_size_bytes_max: int
    key_size_bytes_max: int

    @property
    def stated(self) -> Limits | None:
        """The limits that a refusal states, or None if they are unknown."""
        return self

    def to_wire(self) -> dict[str, int]:
        return {field.name: getattr(self, field.name) for field in fields(Limits)}

    @classmethod
    def from_wire(cls, wire: dict[str, int]) -> Self:
        return cls(**{field.name: int(wire[field.name]) for field in fields(cls)})

    def size_of(self, value: Value) -> int:
        """Return a lower bound of a value's serialized size.

        Raises :class:`TooLarge` once it exceeds the cluster's limit.
        """
        size = size_at_least(value, self.value_size_bytes_max)
        if size > self.value_size_bytes_max:
            limit = self.stated.value_size_bytes_max if self.stated else "the allowed number of"
            raise TooLarge(
                f"the value has more than {limit} bytes, the limit set by db.value_size_bytes_max; "
                "store it as a file (fs.write), or in parts"
            )
        return size

    def check_operations(self, operations: int) -> None:
        if operations > self.transaction_operations_max:
            raise TooLarge(
                f"too large: a transaction of {operations} reads and writes; db.transaction_operations_max allows "
                f"{self.stated.transaction_operations_max if self.stated else 'fewer'}: commit in parts"
            )

    def check_size(self, size: int) -> None:
        if size > self.transaction_size_bytes_max:
            raise TooLarge(
                f"a transaction of more than {self.transaction_size_bytes_max} bytes exceeds the size limit: "
                "commit in parts"
            )

    def check(self, operations: int, writes: Sequence[Write]) -> None:
        """Raise :class:`TooLarge` if a commit has too many operations or its writes are too large."""
        self.check_operations(operations)
        size = 0
        for write in writes:
            size += self.size_of(write.value)
        self.check_size(size)


@dataclass(frozen=True, slots=True)
class ProvisionalLimits(Limits):
    """Limits that stand in for those of the cluster. A refusal never states them, but ``stated``, if that is known."""

    stated: Limits | None = None


TRANSACTION_SIZE_BYTES_MAX: Final = 4 * 1024 * 1024
"""Maximum serialized size of a transaction's reads and writes, which must fit into one log entry and one message."""

WIDEST: Final = ProvisionalLimits(16 * 1024 * 1024, 100_000, TRANSACTION_SIZE_BYTES_MAX, 64 * 1024)
"""The largest limits that :mod:`gostore.store.config` allows. Clients use them until they know the cluster's own."""


def size_at_least(value: Value, stop: int) -> int:
    """Return a lower bound of a value's serialized size, in bytes.

    Counting ends once the size exceeds ``stop``, and ignores parts that are nested more than ``DEPTH_MAX`` levels deep.
    """
    if isinstance(value, (str, bytes, bytearray)):
        return 1 + len(value)
    size = 0
    level: list[Any] = [value]
    for _ in range(DEPTH_MAX):
        deeper: list[Any] = []
        for item in level:
            size += 1
            if isinstance(item, (str, bytes, bytearray)):
                size += len(item)
            elif isinstance(item, memoryview):
                size += item.nbytes
            elif isinstance(item, (list, tuple, dict)):
                if size + len(deeper) + len(item) > stop:
                    return size + len(deeper) + len(item)
                deeper.extend(item)
                if isinstance(item, dict):
                    deeper.extend(item.values())
            if size > stop:
                return size
        if not deeper:
            break
        level = deeper
    return size
