"""The API that a user-defined service gets from its node: membership, RPC, database, files and a saved value."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any, Final, Protocol, TypeVar

from gostore.client.connection import Connection
from gostore.client.files import FsHandle
from gostore.client.objects import DbHandle
from gostore.cluster import View
from gostore.comm import Endpoint, current_call
from gostore.comm.service_decorators import Redirect
from gostore.config import NodeConfig
from gostore.core.errors import BadRequest, Unavailable, Unreachable
from gostore.env import Env
from gostore.protocol.saved_value import SavedValue
from gostore.protocol.value_classes import PLAIN_ONLY
from gostore.protocol.values import pack, unpack

T = TypeVar("T")

OWNER_TIMEOUT_S: Final = 30.0
"""Default timeout of :meth:`ServiceNode.call_owner`: long enough to detect a failed node and try the next owner."""


class Membership(Protocol):
    """The interface of the membership service (``cls``) that user-defined services use."""

    @property
    def view(self) -> View: ...
    async def wait_view(self, predicate: Callable[[View], bool], timeout_s: float) -> View: ...


class NodeLoopRunner:
    """Runs the coroutines of a user-defined service's database and file system clients on the node's own event loop,
    and rejects blocking calls.
    """

    async def run(self, coroutine: Coroutine[Any, Any, T], /) -> T:
        return await coroutine

    def run_sync(self, coroutine: Coroutine[Any, Any, T], /) -> T:
        coroutine.close()
        raise BadRequest("a _sync call would block the whole node; await the coroutine instead")


class InNodeConnection(Connection):
    """A client connection for code inside a node: it uses the node's endpoint and tries the local node first."""

    def __init__(self, env: Env, endpoint: Endpoint, config: NodeConfig, membership: Membership) -> None:
        super().__init__(env, cluster=config.cluster, secret=config.secret, endpoint=endpoint, direct=False)
        self._membership = membership

    def _order(self, first: str | None = None) -> list[str]:
        members = self._membership.view.members
        self.members = {name: member.address for name, member in members.items() if member.online}
        own = self.endpoint.name
        return [own, *(name for name in super()._order() if name != own)]


class ServiceNode:
    """The ``node`` object passed to a user-defined service: its access to the cluster and to local storage.

    ``db`` and ``fs`` are clients of the database and the file system, with the same API as in a notebook.
    """

    def __init__(self, env: Env, connection: InNodeConnection, membership: Membership, service: str) -> None:
        self.name = env.name
        self.random = env.rng
        self.log = env.log
        runner = NodeLoopRunner()
        self.db = DbHandle(runner, lambda: connection)
        self.fs = FsHandle(runner, lambda: connection)
        self._env = env
        self._endpoint = connection.endpoint
        self._membership = membership
        self._service = service
        self._store = SavedValue(env.disk, f"services/{service}")
        self._saved = self._store.open()
        self._saving = asyncio.Lock()

    # the cluster

    @property
    def members(self) -> tuple[str, ...]:
        """The sorted names of all online nodes, including this one."""
        return self._membership.view.online

    def owners(self, key: str) -> tuple[str, ...]:
        """Return the preference list of a key: its owner first, then the nodes that take over if the owner fails."""
        return tuple(self._membership.view.resolve(key.encode()).owners)

    @property
    def caller(self) -> str:
        """The name of the caller of the current remote function, or an empty string outside a remote function."""
        call = current_call.get()
        return "" if call is None else call.source

    async def call(self, to: str, function: str, *args: Any, service: str = "", timeout_s: float | None = None) -> Any:
        """Call a remote function of this service (or another one) on a member and return its value."""
        reply = await self._endpoint.call(to, service or self._service, function, *args, timeout_s=timeout_s)
        return reply.value

    async def call_owner(self, key: str, function: str, *args: Any, timeout_s: float = OWNER_TIMEOUT_S) -> Any:
        """Call a remote function of this service on the owner of ``key``, and return its value.

        If the owner goes offline during the call, the next owner is tried, so the function may run twice. Raises the
        function's own errors, and :class:`Unavailable` if no owner is left to try.
        """
        loop = asyncio.get_running_loop()
        deadline_s = loop.time() + timeout_s
        tried: dict[str, None] = {}
        while owner := next((name for name in self.owners(key) if name in self.members and name not in tried), ""):
            tried[owner] = None
            left_s = max(deadline_s - loop.time(), 0.001)
            call = asyncio.ensure_future(self.call(owner, function, *args, timeout_s=left_s))
            down = asyncio.ensure_future(self._wait_offline(owner, left_s))
            try:
                await asyncio.wait([call, down], return_when=asyncio.FIRST_COMPLETED)
                if not call.done():
                    continue
                try:
                    return call.result()
                except (Unavailable, Unreachable) as error:
                    if not error.definite:
                        raise
            finally:
                for task in (call, down):
                    task.cancel()
                await asyncio.wait([call, down])
                for task in (call, down):
                    if not task.cancelled():
                        task.exception()  # mark the exception as retrieved: it was handled or no longer matters
        raise Unavailable(f"no owner of {key!r} answers")

    async def _wait_offline(self, member: str, timeout_s: float) -> None:
        await self._membership.wait_view(lambda view: member not in view.online, timeout_s)

    def cast(self, to: str, function: str, *args: Any) -> None:
        """Call a remote function of this service on a member without waiting. The call may be lost silently."""
        self._endpoint.cast(to, self._service, function, *args)

    def redirect(self, to: str) -> None:
        """Forward the current call to the member ``to``, which replies directly to the caller.

        This raises an exception that ends the remote function. If ``to`` is this node, it returns and the function
        continues.
        """
        if to != self.name:
            raise Redirect(to)

    def redirect_to_owner(self, key: str) -> None:
        """Forward the current call to the owner of ``key``. On the owner itself, this returns normally."""
        owners = self.owners(key)
        if owners and owners[0] != self.name:
            raise Redirect(owners[0])

    def start(self, coroutine: Coroutine[Any, Any, Any]) -> None:
        """Run a coroutine in the background until it ends or the node stops."""
        self._env.tasks.start(coroutine, name=f"{self._service} in the background")

    # persistent local state

    @property
    def saved(self) -> Any:
        """A copy of the value that this service last saved on this node, or None if it has saved nothing."""
        return None if self._saved is None else unpack(self._saved)

    async def save(self, value: Any) -> None:
        """Store a value on this node's disk, replacing the previous one, and wait until it is durable."""
        data = pack(value, PLAIN_ONLY)
        async with self._saving:
            try:
                await self._store.write(data)
            except OSError as error:
                self._env.fatal(f"{self._service}: a save failed: {error}")
                raise
            self._saved = data
