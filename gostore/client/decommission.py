"""Decommissions a node: repeats the removal request until the node has left the cluster."""

from __future__ import annotations

import asyncio
from typing import Final

from gostore.client.connection import Connection
from gostore.core.errors import Timeout, Unavailable

LOOK_S: Final = 0.2
"""The interval at which to poll whether a node that is being removed has left, in seconds."""

RETIRE_TIMEOUT_S: Final = 120.0


async def retire(connection: Connection, name: str, timeout_s: float = RETIRE_TIMEOUT_S) -> None:
    """Remove the node ``name`` from the cluster permanently, and wait until it has left.

    Raises :class:`~gostore.core.errors.NotFound` for an unknown node and ``BadRequest`` for the last one. Raises
    :class:`Timeout` if the node has not handed over all its data in time; the handover continues, and the call can be
    repeated.
    """
    loop = asyncio.get_running_loop()
    deadline_s = loop.time() + timeout_s
    why = "it is still handing over its data; if other nodes are offline, start them or remove them first"
    while loop.time() < deadline_s:
        try:
            left_s = max(LOOK_S, deadline_s - loop.time())
            if (await connection.call("cls", "remove", name, repeatable=True, timeout_s=left_s)).value:
                return
        except (Unavailable, Timeout) as error:
            why = error.message
        await asyncio.sleep(LOOK_S)
    raise Timeout(f"{name} has not left after {timeout_s:g} s: {why}. Call this again to continue")
