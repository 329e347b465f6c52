"""Decides by brute force whether a history of the reference explorer is that of a register that begins with 0."""

from __future__ import annotations

import math
from functools import lru_cache
from itertools import permutations
from typing import NamedTuple


class Operation(NamedTuple):
    """A request with the positions of its call and its return. ``returned`` is infinite if there was no reply."""

    request: tuple
    called: int
    returned: float = math.inf
    result: int | None = None


@lru_cache(maxsize=4096)
def is_linearizable(history: tuple[tuple, ...]) -> bool:
    """Try every order of the operations. A write without a reply that comes last has had no visible effect."""
    operations: list[Operation] = []
    latest: dict[str, int] = {}
    for position, (kind, client, content) in enumerate(history):
        if kind == "call":
            latest[client] = len(operations)
            operations.append(Operation(content, position))
        elif kind == "return":
            operations[latest[client]] = operations[latest[client]]._replace(returned=position, result=content)
    return any(explains(order) for order in permutations(operations))


def explains(order: tuple[Operation, ...]) -> bool:
    value = 0
    for place, operation in enumerate(order):
        if any(later.returned < operation.called for later in order[place + 1 :]):
            return False
        if operation.request[0] == "write":
            value = operation.request[1]
        elif operation.result not in (None, value):
            return False
    return True
