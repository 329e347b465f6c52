"""The API that a user-defined service gets from its node: membership, RPC, database, files and a saved value."""

from __future__ import annotations

import asyncio
import inspect
import logging
from collections.abc import Awaitable, Callable, Coroutine
from contextvars import ContextVar
from dataclasses import dataclass
from functools import cached_property, partial
from typing import Any, Final, Literal, Protocol, overload

from gostore.common.errors import BadRequest, GoStoreError, Unavailable
from gostore.common.system.env import Env
from gostore.common.user_arguments import read_signature
from gostore.protocol.saved_value import SavedValue
from gostore.protocol.value_classes import ClassTable
from gostore.protocol.values import pack, unpack
from gostore.store.api.keyvalue import IDS_PER_REQUEST, RequestIds
from gostore.store.client.connection import Connection
from gostore.store.client.files import FsHandle
from gostore.store.client.objects import DbHandle
from gostore.store.client.operations import observed
from gostore.store.client.service_calls import (
    TYPED_CALL,
    decode_value,
    encode_call,
    forwards_keywords,
    route_to_owner,
    suggest_timeout,
)
from gostore.store.comm import Endpoint, current_call
from gostore.store.comm.calls import Leave
from gostore.store.config import NodeConfig
from gostore.store.ring import View
from gostore.store.ring.watchers import Watchers
from gostore.store.user_services.decorators import functions_of
from gostore.store.user_services.life_cycle import LifeCycle

OWNER_TIMEOUT_S: Final = 30.0
"""Default timeout of :meth:`ServiceNode.call_owner`: long enough to detect a failed node and try the next owner."""


@dataclass(slots=True)
class Effects:
    """Whether a remote function has used its node for anything but reads."""

    has_acted: bool = False


current_effects: Final[ContextVar[Effects | None]] = ContextVar("current_effects", default=None)


def _note_effect() -> None:
    if (effects := current_effects.get()) is not None:
        effects.has_acted = True


class Forward(BaseException):
    """Ends a function that redirects its call. ``except Exception`` in that function must not catch it."""

    def __init__(self, to: str, key: str | None = None) -> None:
        super().__init__(to)
        self.to = to
        self.key = key


class Membership(Protocol):
    """The interface of the membership service (``cls``) that user-defined services use."""

    @property
    def view(self) -> View: ...
    @property
    def watchers(self) -> Watchers: ...
    @property
    def is_member(self) -> bool: ...


class NodeDirectory:
    """A node's knowledge of the ring, for :func:`~gostore.store.client.service_calls.route_to_owner`."""

    def __init__(self, endpoint: Endpoint, membership: Membership) -> None:
        self.name = endpoint.name
        self.membership = membership
        self._endpoint = endpoint
        self._changed = asyncio.Event()
        membership.watchers.watch(lambda old, new, changes: self._on_view(old, new))

    def _on_view(self, old: View, new: View) -> None:
        changed = self._changed
        self._changed = asyncio.Event()
        changed.set()
        for name in old.online:
            if name not in new.online:
                self._endpoint.fail_redirects(name)

    async def owners(self, key: str) -> tuple[str, ...]:
        return tuple(self.membership.view.resolve(key.encode()).owners)

    async def ping(self, name: str, timeout_s: float) -> None:
        await self._endpoint.call(name, "admin", "ping", timeout_s=timeout_s, leave=Leave.PROBED)

    async def wait_offline(self, name: str) -> None:
        while name in self.membership.view.online:
            await self._changed.wait()


class NodeLoopRunner:
    """Runs the coroutines of a user-defined service's database and file system clients on the node's own event loop,
    and rejects blocking calls. The node's own calls have no ``life``.
    """

    def __init__(self, life: LifeCycle | None, *, only_reads: bool = False) -> None:
        self._life = life
        self.reader: NodeLoopRunner = self if only_reads else NodeLoopRunner(life, only_reads=True)
        """The runner of the methods that are declared as ``read_only``."""

    async def run[T](self, coroutine: Coroutine[Any, Any, T], /) -> T:
        if self._life is None:
            return await coroutine
        if self.reader is not self:
            _note_effect()
        try:
            if current_call.get() is None:
                await self._life.joined.wait()  # Otherwise on_start would fail on a node that starts in a partition.
            result = await coroutine
            self._life.on_step()
            return result
        finally:
            if inspect.iscoroutine(coroutine):
                coroutine.close()  # It has not begun if the wait was cancelled.

    def run_sync[T](self, coroutine: Coroutine[Any, Any, T], /) -> T:
        coroutine.close()
        raise BadRequest("a _sync call would block the whole node; await the coroutine instead")


class InNodeConnection(Connection):
    """A client connection for code inside a node: it uses the node's endpoint and tries the local node first."""

    def __init__(self, env: Env, endpoint: Endpoint, config: NodeConfig, membership: Membership) -> None:
        super().__init__(env, cluster=config.cluster, secret=config.secret, endpoint=endpoint, direct=False)
        # The node's database numbers its own commits, and a shard would take equal ids for retries of one commit.
        self.requests = RequestIds(f"{self.requests.client}.services", env.wall_ms, IDS_PER_REQUEST)
        self.has_ordered_writes = config.has_ordered_writes
        self.limits = config.limits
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

    def __init__(self, connection: Connection, directory: NodeDirectory, life: LifeCycle, classes: ClassTable) -> None:
        env = connection.env
        service = life.name
        self.name = env.name
        self.random = env.rng
        self.log = logging.Logger(service, logging.INFO)  # Its records are captured like those of any logger.
        runner = NodeLoopRunner(life)
        self._connection = lambda: connection
        self.db = DbHandle(runner, self._connection)
        self.fs = FsHandle(runner, self._connection)
        self._env = env
        self._endpoint = connection.endpoint
        self._directory = directory
        self._membership = directory.membership
        self._life = life
        self._classes = classes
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
        """Return the preference list of a key: its owner first, then the nodes that take over if the owner fails.

        Args:
            key: Any key. No object needs to have it.
        """
        return tuple(self._membership.view.resolve(key.encode()).owners)

    @property
    def caller(self) -> str:
        """The name of the caller of the current remote function, or an empty string outside a remote function."""
        call = current_call.get()
        return "" if call is None else call.source

    @forwards_keywords
    async def call(
        self,
        to: str,
        function: str,
        *args: object,
        service: str = "",
        timeout_s: float | None = None,
        **keywords: object,
    ) -> Any:
        """Call a remote function of this service (or another one) on a member and return its value.

        Args:
            to: The name of the member.
            function: The name of the remote function.
            *args: The function's positional arguments.
            service: The name of another service; by default this one.
            timeout_s: How long to wait for the reply.
            **keywords: The function's keyword arguments.
        """
        rpc = encode_call(function, args, keywords, self._classes)
        return await self._send(service or self._service, rpc, to, timeout_s)

    async def _send(
        self, service: str, rpc: list[Any], to: str, timeout_s: float | None, leave: Leave | None = None
    ) -> Any:
        _note_effect()
        try:
            encoded = await self._request(to, [service, *rpc], timeout_s, leave)
        except (GoStoreError, asyncio.CancelledError) as error:  # The caller's own timeout cancels the call.
            suggest_timeout(error)
            if service == self._service:
                self._life.explain_unanswered(to, error)
            raise
        self._life.on_step()
        return decode_value(encoded, self._classes)

    @observed("service.call", is_read=False)
    async def _request(self, to: str, rpc: list[Any], timeout_s: float | None, leave: Leave | None) -> Any:
        return (await self._endpoint.call(to, *rpc, timeout_s=timeout_s, leave=leave)).value

    @forwards_keywords
    async def call_owner(
        self, key: str, function: str, *args: object, timeout_s: float = OWNER_TIMEOUT_S, **keywords: object
    ) -> Any:
        """Call a remote function of this service on the owner of ``key``, and return its value.

        If the owner goes offline during the call, the next owner is tried, so the function may run twice. The
        function's own errors propagate.

        Args:
            key: The key whose owner is called.
            function: The name of the remote function.
            *args: The function's positional arguments.
            timeout_s: How long to wait for a reply.
            **keywords: The function's keyword arguments.

        Raises:
            Unavailable: No owner is left to try.
        """
        rpc = encode_call(function, args, keywords, self._classes)
        request = partial(self._send, self._service, rpc, leave=Leave.PROBED)
        return await self._route(key, request, timeout_s)

    @observed("service.call_owner", is_read=False)
    async def _route(self, key: str, request: Callable[[str, float], Awaitable[Any]], timeout_s: float) -> Any:
        return await route_to_owner(self._directory, key, request, timeout_s, may_repeat=True)

    @forwards_keywords
    def cast(self, to: str, function: str, *args: object, **keywords: object) -> None:
        """Call a remote function of this service on a member without waiting. The call may be lost silently.

        Args:
            to: The name of the member.
            function: The name of the remote function.
            *args: The function's positional arguments.
            **keywords: The function's keyword arguments.
        """
        _note_effect()
        rpc = encode_call(function, args, keywords, self._classes)
        try:
            self._signatures[function].bind(None, *args)
        except KeyError, TypeError:
            # The receiver's dispatcher would drop a plain call that does not fit. A typed one reaches its service,
            # which reports the mistake. Only the receiver can judge, because it may run a newer class.
            if rpc[0] != TYPED_CALL:
                rpc = [TYPED_CALL, function, [args, {}]]
        self._endpoint.cast(to, self._service, *rpc)

    @cached_property
    def _signatures(self) -> dict[str, inspect.Signature]:
        return {name: read_signature(one) for name, one in functions_of(type(self._life.app)).items()}

    def redirect(self, to: str) -> None:
        """Forward the current call to the member ``to``, which replies directly to the caller.

        This raises an exception that ends the remote function. If ``to`` is this node, it returns and the function
        continues.

        Args:
            to: The name of the member.
        """
        if to != self.name:
            self._forward(Forward(to))

    def redirect_to_owner(self, key: str) -> None:
        """Forward the current call to the owner of ``key``, or to the next one if that has failed.

        The function runs there from its beginning. On the owner itself, this returns normally.

        Args:
            key: The key whose owner gets the call.

        Raises:
            Unavailable: This node has not joined the cluster, so it knows no owner.
        """
        owners = self.owners(key)
        if not owners:
            raise Unavailable(f"{self.name} knows no owner of {key!r}, because it has not joined the cluster")
        if owners[0] != self.name:
            self._forward(Forward(owners[0], key))

    def _forward(self, forward: Forward) -> None:
        call = current_call.get()
        if call is None or call.finished or call.is_one_way:
            raise BadRequest("only a remote function whose caller waits can redirect; use call_owner or call")
        raise forward

    @overload
    def start(self, coroutine: Coroutine[object, None, object], *, restart: Literal[False] = ...) -> None: ...
    @overload
    def start[T](self, coroutine: Callable[[], Awaitable[T]], *, restart: Literal[True]) -> asyncio.Task[T]: ...
    def start[T](
        self, coroutine: Coroutine[object, None, object] | Callable[[], Awaitable[T]], *, restart: bool = False
    ) -> asyncio.Task[T] | None:
        """Run a coroutine in the background until it ends or the node stops. Its exception is a node failure.

        Args:
            coroutine: A coroutine object, such as ``self.repair()``. With ``restart``, it is a function without
                arguments that returns one, such as ``self.repair``.
            restart: If true, the function is called again after each exception, until it returns. The pause doubles
                from 0.1 s to 5 s. The errors of an outage, such as ``Unavailable``, are then no node failures.

        Returns:
            With ``restart``, the task, which you may await for the function's result, or cancel.
        """
        _note_effect()
        if restart:
            return self._life.supervise(coroutine)
        self._life.spawn(coroutine)
        return None

    # persistent local state

    @property
    def saved(self) -> Any:
        """A copy of the value that this service last saved on this node, or None if it has saved nothing."""
        return None if self._saved is None else unpack(self._saved, self._classes)

    async def save(self, value: object) -> None:
        """Store a value on this node's disk, replacing the previous one, and wait until it is durable.

        Args:
            value: The value, of any type that can be sent.
        """
        data = pack(value, self._classes)
        _note_effect()
        async with self._saving:
            try:
                await self._store.write(data)
            except OSError as error:
                self._env.fatal(f"{self._service}: a save failed: {error}")
                raise
            self._saved = data
        self._life.on_step()
