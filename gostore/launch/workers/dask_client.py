"""Calls the user's dask client from GoStore's event loop, and resolves the argument ``workers``."""

from __future__ import annotations

import asyncio
import socket
import sys
from collections.abc import Awaitable, Callable, Iterable, Sequence
from contextlib import suppress
from typing import Any, Final, NamedTuple, TypeVar
from urllib.parse import urlsplit

from gostore.core.errors import ConfigError, Unavailable

T = TypeVar("T")

WorkerSelection = str | int | Sequence[str | int]
"""A dask worker's name, address or host, or a list of these."""

SCHEDULER_TIMEOUT_S: Final = 30.0

BROADCAST_TIMEOUT_S: Final = 5.0
"""How long to wait for all workers to add or remove a plugin, in seconds. A slower worker does so later."""

_PRIVATE_SCHEMES: Final = ("tls", "wss", "inproc")
"""The protocols of dask whose traffic cannot be read on a network."""


class Worker(NamedTuple):
    """A dask worker, by its address such as ``tcp://10.0.0.2:40123``, and its name."""

    address: str
    name: str

    @property
    def host(self) -> str:
        return _host_of(self.address)

    def __str__(self) -> str:
        return f"the worker {self.address}"


class DaskClient:
    """A ``dask.distributed.Client``, whose calls run on its own event loop without blocking the caller's."""

    def __init__(self, client: Any) -> None:
        # A program that has a client has imported dask.
        if "distributed" not in sys.modules or not isinstance(client, sys.modules["distributed"].Client):
            raise ConfigError(f"on = {client!r:.80}: expected a dask.distributed.Client, such as Client(cluster)")
        self._client = client
        if self.is_closed:
            raise ConfigError("on: this dask client is closed; connect a new one")
        if client.asynchronous:  # Its loop is the caller's, which every blocking call of the cluster would stop.
            raise ConfigError("on: an asynchronous dask client is not supported; create one without asynchronous=True")
        self._loop = client.loop.asyncio_loop
        self._scheduler: str = client.scheduler.address

    @property
    def is_closed(self) -> bool:
        return self._client.status in ("closing", "closed")

    async def _call(self, function: Callable[[], Awaitable[T]]) -> T:
        async def call() -> T:
            return await function()  # On its own loop, the client returns awaitables instead of blocking.

        if self.is_closed:
            raise ConnectionError("the dask client is closed")
        return await asyncio.wrap_future(asyncio.run_coroutine_threadsafe(call(), self._loop))

    async def run(self, worker: Worker, function: Callable[..., Awaitable[T]], *args: Any) -> T:
        """Call a coroutine function in a worker, without a time limit. dask may raise any exception."""
        results: dict[str, T] = await self._call(lambda: self._client.run(function, *args, workers=[worker.address]))
        return results[worker.address]

    async def workers(self, timeout_s: float = SCHEDULER_TIMEOUT_S) -> list[Worker]:
        """Return the scheduler's present workers, sorted by address. Raises :class:`Unavailable`."""
        try:
            async with asyncio.timeout(timeout_s):
                identity = await self._call(lambda: self._client.scheduler.identity(n_workers=-1))
        except Exception as error:  # dask has many errors for a lost scheduler
            raise Unavailable(f"the dask scheduler {self._scheduler} does not answer: {error!r}") from None
        return sorted(Worker(address, str(facts["name"])) for address, facts in identity["workers"].items())

    async def add_plugin(self, name: str, plugin: object) -> None:
        """Give a ``WorkerPlugin`` to all present and future workers. dask may raise any exception."""
        await self._broadcast(lambda: self._client.register_plugin(plugin, name=name))

    async def remove_plugin(self, name: str) -> None:
        """Take a plugin from all workers, if it was added and the scheduler still exists."""
        with suppress(Exception):  # dask has many errors for a lost scheduler
            await self._broadcast(lambda: self._client.unregister_worker_plugin(name))

    async def _broadcast(self, function: Callable[[], Awaitable[object]]) -> None:
        # The scheduler notes the change before it tells the workers, so a frozen or dying worker hinders no other one.
        with suppress(OSError):  # includes the timeout
            await asyncio.wait_for(self._call(function), BROADCAST_TIMEOUT_S)

    def unencrypted_hop(self, workers: Iterable[Worker]) -> str:
        """Return the address of another machine to which dask sends these workers' calls in the clear, or ""."""
        for address in (self._scheduler, *(worker.address for worker in workers)):
            if urlsplit(address).scheme not in _PRIVATE_SCHEMES and not is_this_machine(_host_of(address)):
                return address
        return ""


def matching(workers: list[Worker], given: object) -> list[Worker]:
    """Return the workers that an address, a name or a host, or a list of those, stands for.

    Raises :class:`ConfigError` if one of them matches no worker.
    """
    if isinstance(given, list | tuple) and given:
        return list(dict.fromkeys(worker for one in given for worker in matching(workers, one)))
    # A LocalCluster names its workers with numbers.
    wanted = str(given) if type(given) in (str, int) else None
    found = [worker for worker in workers if wanted in (worker.address, worker.name, worker.host)]
    if not found:
        existing = ", ".join(f"{worker.name} at {worker.address}" for worker in workers) or "none"
        raise ConfigError(
            f"worker {given!r:.80} does not exist; expected a worker's name, address or host; "
            f"existing workers: {existing:.600}"
        )
    return found


def is_this_machine(host: str) -> bool:
    """Return whether ``host`` is an address of this machine, which is the case if a socket can be bound to it."""
    try:
        with socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET, socket.SOCK_DGRAM) as probe:
            probe.bind((host, 0))
    except OSError:
        return False
    return True


def _host_of(address: str) -> str:
    parts = urlsplit(address)
    # The address of a worker in this process names an external interface, on which nothing listens.
    return "127.0.0.1" if parts.scheme == "inproc" else parts.hostname or ""
