"""Keeps a client's list of members up to date, also while the client makes no call.

The client pings one node, whose reply has the epoch of the membership, and fetches the members when that has changed.
That node also announces each new epoch (:mod:`gostore.store.admin.known_clients`), which spares the client the wait for
its next ping. If the node fails, :meth:`.Connection.refresh` finds another one.
"""

from __future__ import annotations

import asyncio
import zlib
from contextlib import suppress
from typing import TYPE_CHECKING

from gostore.common.errors import GoStoreError
from gostore.store.comm.call_constants import FOLLOW_S, PROBE_S, SHUN_S

if TYPE_CHECKING:
    from gostore.store.client.connection import Connection


class MembershipFollower:
    """The background task that follows the membership for one connection."""

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self._turn = zlib.crc32(connection.endpoint.name.encode())  # spreads the clients over the nodes
        self._node = ""
        self._has_news = asyncio.Event()
        connection.env.tasks.start(self._run(), name="follow the membership")

    def hear(self, epoch: int) -> None:
        """Take note of an announced epoch."""
        if epoch != self._connection.epoch:
            self._has_news.set()

    async def _run(self) -> None:
        pause_s = FOLLOW_S
        while True:
            self._has_news.clear()
            known = len(self._connection.members)
            try:
                await self._look()
                pause_s = FOLLOW_S
            except GoStoreError:  # The cluster may have ended, and other programs may have its ports.
                has_new_contacts = len(self._connection.members) > known
                pause_s = 2 * PROBE_S if has_new_contacts else min(2 * max(pause_s, FOLLOW_S), SHUN_S[1])
            await asyncio.sleep(PROBE_S)  # A join has several epochs in quick succession.
            with suppress(TimeoutError):
                await asyncio.wait_for(self._has_news.wait(), pause_s - PROBE_S)

    async def _look(self) -> None:
        connection = self._connection
        timeout_s = connection.allowances.allowance_s("ping")
        working = [name for name in connection.members if not connection.is_avoided(name)] or [*connection.members]
        if working and self._node not in working:
            self._turn += 1
            self._node = working[self._turn % len(working)]
        node = self._node
        try:
            state = (await connection.endpoint.call(node, "admin", "ping", data=b"follow", timeout_s=timeout_s)).value
            if state["cut_off"] or not state["epoch"]:  # Such a node hears no news.
                self._node = ""
            # The epoch falls if the members came from a view that was lost with a majority of the masters.
            if state["epoch"] > connection.epoch or (self._node and state["epoch"] < connection.epoch):
                status = await connection.endpoint.call(node, "admin", "status", timeout_s=timeout_s)
                connection.learn_members(status.value)
                if node not in connection.members:  # It has announced its own removal.
                    self._has_news.set()
        except GoStoreError:
            self._node = ""
            await connection.refresh(timeout_s)
