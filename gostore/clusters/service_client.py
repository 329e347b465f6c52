"""A store cluster's client of users' services: typed calls, their history, and copies of the services' objects."""

from __future__ import annotations

import asyncio
import sys
import weakref
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from functools import cached_property, partial
from typing import TYPE_CHECKING, Any, Final

from gostore.check.history import History
from gostore.check.request_mapping import MODEL
from gostore.clusters.run_records import RequestRecorder, copy_for_history
from gostore.common.errors import PolicyError
from gostore.common.user_arguments import read_signature
from gostore.common.usercode.remote_code import ServiceFactory, factories_among
from gostore.protocol.attribute_values import unpack_attributes
from gostore.protocol.class_discovery import value_classes_in
from gostore.protocol.class_loading import Program
from gostore.protocol.value_classes import ClientClasses
from gostore.store.api.limits import size_at_least
from gostore.store.client.connection import Connection
from gostore.store.client.operations import observed
from gostore.store.client.service_calls import (
    as_received,
    decode_value,
    encode_call,
    remote_keywords,
    route_to_owner,
    suggest_timeout,
)
from gostore.store.comm.calls import Leave

if TYPE_CHECKING:
    from gostore.clusters.store_cluster import Testbed

HISTORY_BYTES_MAX: Final = 128 * 1024 * 1024
"""The estimated memory at which the history is discarded, so that an application can make any number of calls."""

OPERATION_BYTES: Final = 600
"""The estimated memory of one operation in the history, apart from its arguments and its result."""

OFFLINE_POLL_S: Final = 0.25
"""Seconds between two looks at the membership while a call waits for the owner of a key."""


class ServiceClient:
    """Calls the services of one cluster. ``given`` has their classes by name, as far as this program knows them.

    ``roles`` has the class of each role of the apps.
    """

    def __init__(self, cluster: Testbed, given: Mapping[str, type], roles: Mapping[str, type]) -> None:
        proxy = weakref.proxy(cluster)  # An unreferenced cluster must stop at once.
        self._cluster = proxy
        self._given = given
        self._roles = roles
        self.classes = ClientClasses(self._value_classes)
        self.history = History(MODEL, now=lambda: proxy.clock_reading()[0])
        self.history.empty_hint = (
            "; calls of db and fs are recorded only by cluster.load(..., record=True), "
            "for the model 'register' or 'transactions'"
        )
        self.history.seed = getattr(cluster, "seed", None)
        self.exceptions: dict[str, str] = {}  # the first of each type from a remote function, but no error of GoStore
        self._recorder = RequestRecorder()
        self._history_bytes = 0  # an estimate that never shrinks, so a full history stays full

    @property
    def service_classes(self) -> list[type]:
        return list(dict.fromkeys([*self._given.values(), *self._roles.values()]))

    @cached_property
    def _programs(self) -> list[Program]:
        return [Program.of(cls) for cls in self.service_classes if not issubclass(cls, ServiceFactory)]

    def _value_classes(self) -> list[type]:
        """Return the user's classes of typed values, in which replies arrive."""
        if not self._given:  # The services were started by name, or by another program.
            return value_classes_in(vars(sys.modules["__main__"]).values(), ())
        return [cls for program in self._programs for cls in program.user_classes()]

    @cached_property
    def shared_classes(self) -> dict[str, object]:
        """The enums and other classes that simulated nodes take from this program, by their unambiguous names."""
        pairs = [pair for program in self._programs for pair in program.shared_classes.items()]
        classes: dict[str, object] = dict(pairs)
        # A name is ambiguous if two services use it for different classes.
        ambiguous = {name for name, cls in pairs if cls is not classes[name]}
        shared = {name: cls for name, cls in classes.items() if name not in ambiguous}
        return shared | factories_among(self.service_classes)

    def copy_of(self, service: str, packed: dict[str, Any], role: str | None) -> Any:
        """Rebuild a service's object from the attributes that its node, or an app of this role, has sent."""
        cls = self._given.get(service, object) if role is None else self._roles[role]
        return unpack_attributes(packed, self.classes, cls)

    # calls

    def request(
        self, service: str, function: str, args: Sequence[Any], keywords: Mapping[str, Any], client: str | None
    ) -> Callable[..., Awaitable[Any]]:
        """Return a function that makes this call, given a node, a timeout and a ``leave``. Raises ``BadRequest``.

        ``client`` names the caller in the history. It is also passed to a remote function with a parameter of that
        name.
        """
        keywords = remote_keywords(keywords)
        method = getattr(self._given.get(service), function, None)  # None if this program lacks the class
        if client is not None and method:
            unfilled = list(read_signature(method).parameters)[1 + len(args) :]  # those after self and args
            if "client" in unfilled:
                keywords["client"] = client  # Otherwise the function would silently use its default.
        rpc = encode_call(function, args, keywords, self.classes)
        # The history has the arguments as the service receives them, or a written tuple would never be read.
        args, keywords = as_received([args, keywords], self.classes)
        kind = f"{service}.{function}" if len(self._cluster.services) > 1 else function
        recorded_args = self._positional(service, function, args, keywords)
        return partial(self._call, [service, *rpc], kind, recorded_args, client)

    def _positional(self, service: str, function: str, args: Sequence[Any], keywords: Mapping[str, Any]) -> list[Any]:
        """Return a call's arguments for the history. Keywords without a known position come last, as a dictionary."""
        if keywords and (method := getattr(self._given.get(service), function, None)) is not None:
            with suppress(TypeError):  # The node will refuse the call.
                bound = read_signature(method).bind(None, *args, **keywords)
                args = bound.args[1:]  # without the None that stands for self
                keywords = bound.kwargs
        return [*args, dict(keywords)] if keywords else list(args)

    @property
    def is_history_full(self) -> bool:
        return self._history_bytes > HISTORY_BYTES_MAX

    async def _call(
        self, rpc: list[Any], kind: str, args: list[Any], client: str | None, node: str, timeout_s: float | None,
        leave: Leave | None = None,
    ) -> Any:  # fmt: skip
        """Send the encoded call ``rpc`` to a node, and return its result.

        The history records it as an operation of ``client`` with this ``kind`` and these ``args``.
        """
        self._connection()  # A call that fails for lack of a connection stays out of the history.
        operation = self._recorder.invoke(self.history, node, kind, args, client)
        try:
            encoded = await self._request(node, rpc, timeout_s, leave)
            result = decode_value(encoded, self.classes)
        except BaseException as error:
            suggest_timeout(error)
            if isinstance(error, PolicyError):
                self.exceptions.setdefault(error.details.get("exception", ""), error.message)
            self.history.raised(operation, error)
            raise
        else:
            self.history.ok(operation, copy_for_history(result))
            self._history_bytes += size_at_least(encoded, HISTORY_BYTES_MAX)
            return result
        finally:
            self._recorder.release(operation)
            self._history_bytes += OPERATION_BYTES + size_at_least(rpc, HISTORY_BYTES_MAX)
            # From then on, `cluster.history` raises an error, so the operations would only take memory.
            if self.is_history_full:
                self.history.operations.clear()

    def _connection(self) -> Connection:
        connection: Connection = self._cluster.checked_connection()
        return connection

    @observed("service.call", is_read=False)
    async def _request(self, to: str, rpc: list[Any], timeout_s: float | None, leave: Leave | None) -> Any:
        return (await self._connection().call_node(to, *rpc, timeout_s=timeout_s, leave=leave)).value

    @observed("service.call_owner", is_read=False)
    async def call_owner(self, key: str, request: Callable[[str, float], Awaitable[Any]], timeout_s: float) -> Any:
        """Call ``request(node, seconds)`` for the owner of ``key``, or for the next owner if that one is down."""
        return await route_to_owner(self, key, request, timeout_s, may_repeat=False)

    # for route_to_owner

    async def owners(self, key: str) -> list[str]:
        """Return the owners of a key on the ring whose processes can answer, in order of preference."""
        owners = (await self._cluster.locate(key))["owners"]
        return [name for name in owners if self._cluster.process_state(name).answers]

    async def ping(self, name: str, timeout_s: float) -> None:
        await self._cluster.checked_connection().call_node(
            name, "admin", "ping", timeout_s=timeout_s, leave=Leave.PROBED
        )

    async def wait_offline(self, name: str) -> None:
        """Wait until the cluster has declared a node offline, or the node has left."""
        while True:
            await asyncio.sleep(OFFLINE_POLL_S)
            if self._cluster.observer.opinions.state_of(name) in ("offline", "left"):
                return
