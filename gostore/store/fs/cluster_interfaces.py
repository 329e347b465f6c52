"""The file system's interfaces to the cluster: the membership view, calls to other nodes, and chunk ownership."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection, Sequence
from typing import Any, Final, Protocol

from gostore.store.api.results.objects import ShardReport
from gostore.store.api.results.places import ShardPlace
from gostore.store.comm import Reply
from gostore.store.comm.calls import Leave
from gostore.store.ring.member_state import NodeState
from gostore.store.ring.view import View
from gostore.store.ring.watchers import Watchers

PEERS_ASKED_AT_ONCE: Final = 16


class ViewSource(Protocol):
    """The interface of the membership service (``cls``) that the file system uses."""

    @property
    def view(self) -> View: ...
    @property
    def watchers(self) -> Watchers: ...
    def suspected(self) -> list[str]: ...
    async def allow_file_replicas(self) -> None: ...


class Peers(Protocol):
    """The interface of the RPC endpoint that the file system uses to call other nodes."""

    @property
    def name(self) -> str: ...
    async def call(
        self,
        to: str,
        service: str,
        function: str,
        *args: Any,
        data: bytes | memoryview = b"",
        timeout_s: float | None = None,
        patience_s: float | None = None,
        repeatable: bool = False,
        leave: Leave | None = None,
    ) -> Reply: ...
    def is_transferring(self, name: str) -> bool: ...
    def is_link_cut(self, name: str) -> bool: ...
    def cast(self, to: str, service: str, function: str, *args: Any) -> None: ...


class LocalShards(Protocol):
    """The interface of this node's replicas of db (:class:`gostore.store.db.shard_host.ShardHost`)."""

    is_linearizable: bool
    has_substitutes: bool

    async def locate(self, number: int) -> ShardPlace: ...
    async def all_shards(self) -> list[ShardReport]: ...
    def may_hide_writes(self, nodes_away: int) -> bool: ...
    def count_objects(self, container: str) -> int: ...
    def local_objects(self, containers: Sequence[str]) -> list[tuple[str, list[tuple[str, str, bytes]]]]: ...


async def describe_missing_shard(shards: LocalShards) -> str:
    """Describe a shard without any replica, which substitutes may serve as empty, or return an empty string."""
    missing = (shard for shard in await shards.all_shards() if not shard["holders"])
    return next((f"shard {shard['shard']} is {shard['health']}" for shard in missing), "")


def members_away(view: View) -> list[str]:
    """Return the members that are not online, and whose disks may still hold data."""
    return members_except(view, view.online)


def reachable_members(cls: ViewSource) -> dict[str, int]:
    """Return the incarnation of each member that should answer. Only their copies count toward health."""
    suspected = cls.suspected()
    members = cls.view.members
    return {name: member.incarnation for name, member in members.items() if member.live and name not in suspected}


def has_had_failure(cls: ViewSource) -> bool:
    """Return whether any member is suspected, is not online, or has ever restarted. Only then can a disk be gone."""
    return bool(cls.suspected()) or any(not one.online or one.incarnation > 1 for one in cls.view.members.values())


def members_except(view: View, nodes: Collection[str]) -> list[str]:
    """Return the members other than ``nodes``. A chunk that these nodes lack is lost only if there are none."""
    return [name for name, member in view.members.items() if name not in nodes and member.state is not NodeState.LEFT]


def owners_of(view: View, key: str) -> tuple[str, ...]:
    """Return the online owners of a chunk in preference order. Its key determines their number and position."""
    return view.chunk_owners(key)


async def gather_bounded(jobs: Sequence[Callable[[], Awaitable[Any]]], limit: int = PEERS_ASKED_AT_ONCE) -> list[Any]:
    """Run the async ``jobs``, at most ``limit`` at a time, and return their results in order.

    The first error cancels the remaining jobs and is raised.
    """
    results: list[Any] = [None] * len(jobs)
    waiting = iter(enumerate(jobs))

    async def work() -> None:
        for number, job in waiting:  # all workers share this iterator
            results[number] = await job()

    try:
        async with asyncio.TaskGroup() as group:
            for _ in range(min(limit, len(jobs))):
                group.create_task(work())
        return results
    except ExceptionGroup as errors:
        first = errors.exceptions[0]
    raise first  # outside the handler, so that the group does not become its context
