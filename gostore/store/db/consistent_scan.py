"""Reads a key range as it was at one instant, although each shard answers at a moment of its own.

Like a backup's cut (:mod:`gostore.store.db.consistent_cut`), this is a *double collect*:

1. ``collect``: each shard returns its first rows of the range, and its log index.
2. ``unchanged``: when all have answered, each shard confirms that no key of the range has been written since that
   index, and that none is locked for writing.

The page then shows the instant between the two steps. A transaction across shards holds its locks from before it takes
effect until its writes are stored. If it took effect before that instant and a page lacks its writes, the shard either
still has its locks or has changed. One shard needs no second step, because it collects only an unlocked range.

The indices are a snapshot, at which the client reads any further pages from the shards' histories, while writers go on.

Under a stream of writes, the second step could fail for ever. After the first failure, the shards therefore pause new
transactions that write into the range (:mod:`gostore.store.db.gates`), until those in progress have ended.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from itertools import count
from typing import Any

from gostore.common.errors import Conflict, GoStoreError, Unavailable
from gostore.common.system.env import Env
from gostore.store.api.keyvalue import Page
from gostore.store.db.gates import HOLD_S, ScannedRange
from gostore.store.db.router import Router

Collect = Callable[[], Awaitable[Page]]


class ConsistentScans:
    """The consistent scans that one node serves. ``client`` is a name unique to this run of the node."""

    def __init__(self, env: Env, router: Router, shards: int, client: str) -> None:
        self._env = env
        self._router = router
        self._shards = shards
        self._gate_names = (f"{client}.scan.{number}" for number in count())

    async def read_first_page(self, keys: ScannedRange, limit: int | None, collect: Collect, deadline_s: float) -> Page:
        """Return a page from ``collect`` whose snapshot shows the first ``limit`` of ``keys`` at one instant.

        Raises ``Unavailable`` at the deadline.
        """
        loop = asyncio.get_running_loop()
        page = await self._collect_twice(keys, limit, collect, deadline_s)
        hold_s = HOLD_S
        while page is None:
            if loop.time() >= deadline_s:
                raise Unavailable("the scan found no instant without a transaction in progress on its keys: try again")
            until_s = min(loop.time() + hold_s, deadline_s)
            with self._pausing_writers(keys, until_s):
                while page is None and loop.time() < until_s:
                    page = await self._collect_twice(keys, limit, collect, deadline_s)
            hold_s *= 2  # On a slow network, transactions in progress need longer.
        return page

    async def _collect_twice(
        self, keys: ScannedRange, limit: int | None, collect: Collect, deadline_s: float
    ) -> Page | None:
        """Make one attempt, and return None if a write has interfered."""
        try:
            page = await collect()
        except Conflict:
            return None
        if len(page.snapshot) == 1:
            return page
        if len(page.entries) == limit and page.next_start is not None:
            keys = keys._replace(end=page.next_start)  # No further page will be read.

        def confirm(shard: int) -> Awaitable[Any]:
            return self._router.read(shard, "unchanged", [*keys, page.snapshot[shard]], deadline_s)

        return page if all(await self._router.each(page.snapshot, confirm)) else None

    async def confirm_ranges(self, shard: int, indices: Mapping[ScannedRange, int], deadline_s: float) -> bool:
        """Return whether these disjoint ranges of one container are unlocked, and unchanged since their log indices.

        One question suffices while the shard's part of the container is idle. Otherwise, the ranges are halved.
        """
        ranges = sorted(indices)
        span = ranges[0]._replace(end=ranges[-1].end)
        if await self._router.read(shard, "unchanged", [*span, min(indices.values())], deadline_s):
            return True
        if len(ranges) == 1:
            return False
        middle = len(ranges) // 2
        for half in (ranges[:middle], ranges[middle:]):
            if not await self.confirm_ranges(shard, {keys: indices[keys] for keys in half}, deadline_s):
                return False
        return True

    def pause_writers(self, keys: ScannedRange, hold_s: float) -> None:
        """Begin to pause the new transactions that write one of ``keys``, for a reader that validates by itself."""
        until_s = asyncio.get_running_loop().time() + hold_s

        async def hold() -> None:
            with self._pausing_writers(keys, until_s):
                await asyncio.sleep(hold_s)

        self._env.tasks.start(hold(), name="db-pause")

    @contextmanager
    def _pausing_writers(self, keys: ScannedRange, until_s: float) -> Iterator[None]:
        """Close a gate in every shard, since any may coordinate a write. A shard that is down delays nothing."""
        loop = asyncio.get_running_loop()
        name = next(self._gate_names)
        ended = asyncio.Event()

        async def hold(shard: int) -> None:
            with suppress(GoStoreError):  # The gate opens by itself.
                await self._router.call(shard, "hold", [name, until_s - loop.time(), *keys], until_s)
                await ended.wait()
                await self._router.call(shard, "release", [name], until_s + HOLD_S)

        for shard in range(self._shards):
            self._env.tasks.start(hold(shard), name="db-scan-gate")
        try:
            yield
        finally:
            ended.set()
