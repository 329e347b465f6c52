"""Memory protection: rejects new objects before a node runs out of memory, as files are rejected on a full disk.

Objects are kept in memory. The operating system kills a node that runs out, and kills it again at each restart, because
replaying the log needs the same memory. Similar nodes hold similar data, so they would all die at about the same time.
A write that adds data is therefore rejected while any replica of its shard is *short* of memory. Deleting is always
possible.

Each node polls its free memory, and notifies all others when it becomes short and when it recovers.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Callable, Iterable
from typing import Any, Final

from gostore.core.errors import TooLarge
from gostore.env import Env

LOOK_S: Final = 0.5
"""The interval in seconds between checks of free memory when little is left. A longer one lets more writes slip in."""
LOOK_S_MAX: Final = 5.0
"""The interval in seconds between checks of free memory when much is left. Each check reads a dozen system files."""
GROWTH_BYTES_S: Final = 128 * 1024 * 1024
"""The assumed rate, in bytes per second, at which all processes may use up memory. It determines the next check."""
TELL_S: Final = 5.0
"""The interval in seconds at which a node announces again that it is short of memory, in case a message was lost."""
HEARD_S: Final = 4 * TELL_S
"""Seconds after which another node's announcement that it is short of memory expires, since it may have died."""
SPARE_BYTES_MIN: Final = 64 * 1024 * 1024
"""The minimum memory that a node keeps free for requests, messages and file transfers."""
SPARE_SHARE: Final = 3
"""The divisor of a node's memory use that gives the amount it keeps free, but at least :data:`SPARE_BYTES_MIN`.

Replaying the log at a start and writing a snapshot need more memory than holding the objects. A larger divisor lets
more objects fit; a smaller one leaves more headroom.
"""


class MemoryMonitor:
    """Tracks which nodes are short of memory, and polls this node's own free memory.

    The callback ``tell`` announces to the other nodes whether this node is short.
    """

    def __init__(self, env: Env, tell: Callable[[bool], None]) -> None:
        self._env = env
        self._tell = tell
        self._short: dict[str, float] = {}

    async def run(self) -> None:
        """Poll free memory until cancelled. Return immediately if no limit is known, as in a simulation."""
        announced_s = -math.inf
        while (spare := self._spare_bytes()) is not None:
            now_s, was_short = asyncio.get_running_loop().time(), self._env.name in self._short
            is_short = spare < 0
            if is_short and not was_short:
                self._env.log.warning("%s has too little memory for more objects, and refuses them", self._env.name)
            if is_short != was_short or (is_short and now_s >= announced_s + TELL_S):
                self.heard(self._env.name, short=is_short)
                self._tell(is_short)
                announced_s = now_s
            await asyncio.sleep(min(max(LOOK_S, spare / GROWTH_BYTES_S), LOOK_S_MAX))

    def _spare_bytes(self) -> int | None:
        """Return the bytes still available for database objects: negative if this node is short of memory, None if no
        limit is known.
        """
        free, used = self._env.free_bytes(), self._env.memory_bytes()
        return free if free is None or used is None else free - max(SPARE_BYTES_MIN, used // SPARE_SHARE)

    def heard(self, node: str, *, short: bool) -> None:
        """Record a node's announcement of whether it is short of memory."""
        if short:
            self._short[node] = asyncio.get_running_loop().time() + HEARD_S
        else:
            self._short.pop(node, None)

    @property
    def is_short(self) -> bool:
        """Whether any node may have too little memory."""
        return bool(self._short)

    def short(self, nodes: Iterable[str]) -> list[str]:
        """Return those of ``nodes`` that are currently short of memory."""
        if not self._short:
            return []
        now_s = asyncio.get_running_loop().time()
        return [node for node in nodes if self._short.get(node, 0.0) > now_s]


def refusal(short: Iterable[str]) -> TooLarge:
    """Return the error that rejects a write because the nodes ``short`` are short of memory."""
    return TooLarge(
        f"{' and '.join(short)} has too little memory for more objects: delete some, or give the node more memory"
    )


def is_new_additive_write(request: Any, writes: Iterable[Any]) -> bool:
    """Return whether a transaction may be rejected for lack of memory: it writes, deletes nothing, and is no retry.

    A retry must not be rejected, because an earlier attempt may have taken effect.
    """
    repeated = isinstance(request, list) and len(request) > 2 and bool(request[2])
    operations = [write[0] for write in writes if isinstance(write, list) and write]
    return not repeated and bool(operations) and "delete" not in operations
