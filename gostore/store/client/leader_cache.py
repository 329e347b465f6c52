"""A client-side cache of the shards' leaders and replicas. Sending a request directly to one saves a hop between nodes.

The cache is only a hint. Every node accepts every call and forwards it, so a stale entry costs one more message.
Entries are fetched in the background; until they arrive, calls go to any node. The nodes name the replicas, so a client
needs neither the ring nor a user's placement class.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from gostore.common.errors import GoStoreError
from gostore.store.api.ring_tokens import shard_of
from gostore.store.client.operations import CURRENT
from gostore.store.comm.call_constants import DOUBTED_FRESH_S, FRESH_S, LOOKUP_WAIT_S

if TYPE_CHECKING:
    from gostore.store.client.connection import Connection

CONTAINERS_MAX: Final = 256
"""The maximum number of containers with cached leaders. While all are in use, other containers get no hints."""


class WholeKey(str):
    """A key that selects its shard with all of its text, even if that contains the container's separator."""

    __slots__ = ()


class Layout(NamedTuple):
    """What determines the shard of each key of a container."""

    separator: str | None
    shards: int


class _Route(NamedTuple):
    """The cached routing data of one container (a key-value collection): the leader of each shard.

    ``asked_s`` is the time of the last fetch. ``separator``, if set, ends the prefix of a key that selects its shard.
    """

    asked_s: float
    separator: str | None
    leaders: tuple[str | None, ...]


class LeaderCache:
    """Caches the leader of each shard, per container (key-value collection), for one client connection."""

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self._routes: dict[str, _Route] = {}
        self._fetches: dict[str, asyncio.Event] = {}  # by container; set when the wait for its fetch ends
        self._replicas: Sequence[Sequence[str]] = ()  # by shard, the same for all containers
        self._replicas_asked_s = -math.inf
        self.is_leaderless = False
        """Whether every replica serves every call, as far as the nodes have told."""

    def replicas(self, shard: int | None) -> Sequence[str]:
        """Return a shard's cached replicas in the order of the ring, or none while they or the shard are unknown."""
        now_s = self._connection.window.loop.time()
        if now_s - self._replicas_asked_s >= FRESH_S:
            self._replicas_asked_s = now_s
            with suppress(RuntimeError):  # The connection is closing.
                self._connection.env.tasks.start(self._ask_replicas(), name="db-replicas")
        return self._replicas[shard] if self._replicas and shard is not None else ()

    def leader(self, container: Any, key: Any, shard: int | None = None) -> str | None:
        """Return the cached leader of the key's shard, or None. Invalid names give None; a node will reject them.

        A caller that has looked up the ``shard`` passes it, which saves hashing the key again.
        """
        if not isinstance(container, str) or not isinstance(key, str):
            return None
        now_s = self._connection.window.loop.time()  # Looking up the running loop is a system call.
        route = self._routes.get(container)
        if route is None or now_s - route.asked_s >= (FRESH_S if route.leaders else DOUBTED_FRESH_S):
            route = self._renew(container, route, now_s)
        if shard is None:
            shard = self.shard(container, key)
        return None if route is None or shard is None or not route.leaders else route.leaders[shard]

    def shard(self, container: Any, key: Any) -> int | None:
        """Return the key's shard if the container's route is cached, and the names are valid."""
        route = self._routes.get(container) if isinstance(container, str) and isinstance(key, str) else None
        if route is None or not route.leaders:
            return None
        separator = None if type(key) is WholeKey else route.separator
        try:
            return shard_of(key, separator, len(route.leaders))
        except UnicodeEncodeError:
            return None

    def is_one_shard(self, container: Any, prefix: Any) -> bool:
        """Return whether all keys with this prefix are known to lie in one shard."""
        self._connection.leader(container, prefix)  # This renews the route.
        if self.shard(container, prefix) is None:
            return False
        _, separator, leaders = self._routes[container]
        return len(leaders) == 1 or (separator is not None and separator in prefix)

    async def likely_layout(self, container: str) -> Layout:
        """Return a container's cached layout, or one shard if no node tells it soon. This needs no majority."""
        route = self._routes.get(container)
        if route is None or not route.leaders:
            await self.fetch(container)
            route = self._routes.get(container)
        return Layout(route.separator, len(route.leaders)) if route and route.leaders else Layout(None, 1)

    async def layout(self, container: str, via: str | None, level: str | None = None) -> Layout:
        """Return a container's layout as a node knows it, and cache its leaders. Raises like any read."""
        request = ("route_at", container, level) if level else ("route", container)
        separator, leaders = (await self._connection.call("db", *request, via=via)).value
        if container in self._routes or len(self._routes) < CONTAINERS_MAX:
            self._routes.pop(container, None)
            self._routes[container] = _Route(self._connection.window.loop.time(), separator, tuple(leaders))
        return Layout(separator, len(leaders))

    async def fetch(self, container: str) -> None:
        """Wait briefly for a container's route, unless an attempt to fetch it has just failed."""
        self.doubt(container)
        if container in self._fetches:
            await self._fetches[container].wait()

    async def load(self, containers: Sequence[str]) -> None:
        """Fetch the replicas and these containers' routes anew, as far as the cache has room for them."""
        now_s = self._replicas_asked_s = asyncio.get_running_loop().time()
        for container in containers[: CONTAINERS_MAX - len(self._routes)]:
            self._routes.setdefault(container, _Route(now_s, None, ()))
        routes = (self._ask(container) for container in containers if container in self._routes)
        await asyncio.gather(self._ask_replicas(), *routes)

    def doubt(self, container: str) -> None:
        """Refresh a container's route in the background, unless it is new."""
        now_s = asyncio.get_running_loop().time()
        route = self._routes.get(container)
        if container not in self._fetches and (route is None or now_s - route.asked_s >= DOUBTED_FRESH_S):
            self._renew(container, route, now_s)

    def _renew(self, container: str, route: _Route | None, now_s: float) -> _Route | None:
        """Start fetching the shard leaders of a container (a key-value collection) in the background.

        Returns the cache entry to use until they arrive.
        """
        if route is None and len(self._routes) >= CONTAINERS_MAX:
            oldest = next(iter(self._routes))
            if now_s - self._routes[oldest].asked_s < 2 * FRESH_S:
                return None
            del self._routes[oldest]
        route = _Route(now_s, None, ()) if route is None else route._replace(asked_s=now_s)
        self._routes.pop(container, None)  # Keep the dictionary ordered by the time of the last fetch.
        self._routes[container] = route
        with suppress(RuntimeError):  # The connection is closing.
            task = self._connection.env.tasks.start(self._ask(container), name="db-route")
            ended = self._fetches.setdefault(container, asyncio.Event())
            task.get_loop().call_later(LOOKUP_WAIT_S, ended.set)
            task.add_done_callback(lambda _: self._fetches.pop(container, ended).set())
        return route

    async def _ask(self, container: str) -> None:
        CURRENT.set(())  # This task has inherited the context of a call, but serves all of them.
        try:
            reply = await self._connection.call("db", "route", container, timeout_s=FRESH_S)
        except GoStoreError:  # The container is unknown or no node replies. A later call retries.
            return
        separator, leaders = reply.value
        if (route := self._routes.get(container)) is not None:
            self._routes[container] = route._replace(separator=separator, leaders=tuple(leaders))

    async def _ask_replicas(self) -> None:
        CURRENT.set(())
        with suppress(GoStoreError):  # No node replies, or one of the last release, which names no replicas.
            reply = await self._connection.call("db", "shard_owners", timeout_s=FRESH_S)
            self.is_leaderless, self._replicas = reply.value
