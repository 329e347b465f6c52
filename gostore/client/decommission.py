"""Decommissions a node: repeats the removal request until the node has left the cluster.

A running node leaves only after it has handed over all its data. An offline node cannot, so :func:`guard_removal` first
verifies that nothing needs its disk. Python and the command line both call it, unless the user accepts the loss.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

from gostore.client.connection import Connection
from gostore.core.errors import BadRequest, Timeout, Unavailable, UnknownFunction, Unreachable

LOOK_S: Final = 0.2
"""The interval at which to poll whether a node that is being removed has left, in seconds."""

RETIRE_TIMEOUT_S: Final = 120.0

ANSWER_S: Final = 2.0
"""Seconds within which a node must answer the request to leave, before its state is looked up again."""

ELECTION_WAIT_S: Final = 10.0
"""Seconds for which the guard waits for shards to elect leaders, before it refuses a removal."""


async def guard_removal(
    connection: Connection, name: str, is_disk_spare: Callable[[], Awaitable[bool]] | None = None
) -> None:
    """Wait until a node's disk is not needed: the node has handed over its data, or is offline and has no last copy.

    The running nodes cannot tell what is on which offline disk. If they miss anything, ``is_disk_spare`` decides, which
    a caller with access to the disks provides.

    Raises ``BadRequest`` if an offline node may be needed, and otherwise the errors of :func:`retire`.
    """
    loop = asyncio.get_running_loop()
    live_s = loop.time()

    async def is_spare(timeout_s: float) -> bool:
        nonlocal live_s
        state = await _drain(connection, name, timeout_s)
        if state != "offline":
            live_s = loop.time()
            return state == "left"
        try:
            await _require_shards(connection)
            # No copy on any offline node counts, so two concurrent removals cannot rely on each other's node.
            files = (await connection.call("fs", "lost", True, repeatable=True)).value
        except (Unavailable, Timeout) as error:
            if loop.time() < live_s + ELECTION_WAIT_S:
                raise
            at_risk = f"data that cannot be checked now ({error.message})"
        else:
            if not files:
                return True
            at_risk = files[0]["path"] + (f" and {len(files) - 1} more" if len(files) > 1 else "")
        if is_disk_spare is not None and await is_disk_spare():
            return True
        raise BadRequest(
            f"{name} is offline and may have the last copies of {at_risk}: start it again, and wait until `gostore "
            "status` exits with 0; or accept the loss with --accept-lost-files (in Python, accept_lost_files=True)"
        )

    await _poll(name, is_spare, RETIRE_TIMEOUT_S)


async def _drain(connection: Connection, name: str, timeout_s: float) -> str:
    """Ask a node to leave and return its state. Unlike ``cls.remove``, this never expels one that has just failed."""
    try:
        return str((await connection.call("cls", "drain", name, repeatable=True, timeout_s=timeout_s)).value)
    except UnknownFunction:  # An earlier release has answered. Ask the node itself, which cannot expel itself.
        status = (await connection.call("admin", "status", repeatable=True, timeout_s=timeout_s)).value
    connection.learn(status)
    state: str = status["members"].get(name, {"state": "left"})["state"]
    if state not in ("offline", "left"):
        await connection.call_node(name, "cls", "remove", name, timeout_s=ANSWER_S)
    return state


async def _require_shards(connection: Connection) -> None:
    """Raise ``Unavailable`` if a shard may need an offline node."""
    for shard in (await connection.call("db", "shards", repeatable=True)).value:
        # A leaderless shard, which states its write quorum, survives on one replica. Any other needs its majority.
        if shard["primary"] is None and not ("write_quorum" in shard and shard.get("holders")):
            raise Unavailable(f"shard {shard['shard']} has no quorum")


async def retire(connection: Connection, name: str, timeout_s: float = RETIRE_TIMEOUT_S) -> None:
    """Remove the node ``name`` from the cluster permanently, and wait until it has left.

    Raises :class:`~gostore.core.errors.NotFound` for an unknown node and ``BadRequest`` for the last one. Raises
    :class:`Timeout` if the node has not handed over all its data in time; the handover continues, and the call can be
    repeated.
    """

    async def has_left(left_s: float) -> bool:
        return bool((await connection.call("cls", "remove", name, repeatable=True, timeout_s=left_s)).value)

    await _poll(name, has_left, timeout_s)


async def _poll(name: str, is_done: Callable[[float], Awaitable[bool]], timeout_s: float) -> None:
    """Repeat a step of a removal, which is given the seconds that are left, until it returns true."""
    loop = asyncio.get_running_loop()
    deadline_s = loop.time() + timeout_s
    why = "it is still handing over its data; if other nodes are offline, start them or remove them first"
    while loop.time() < deadline_s:
        try:
            if await is_done(max(LOOK_S, deadline_s - loop.time())):
                return
        except (Unavailable, Unreachable, Timeout) as error:
            why = error.message
        await asyncio.sleep(LOOK_S)
    raise Timeout(f"{name} has not left after {timeout_s:g} s: {why}. Call this again to continue")
