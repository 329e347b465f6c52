"""Lets a node load its HTTP server only when the first client connects.

aiohttp is a quarter of a node's imports. Forked and simulated nodes share them, but a node that starts as a new
interpreter pays for them alone, and most such nodes never get an HTTP request. Their socket listens from the start.
"""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable
from contextlib import ExitStack, suppress
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from gostore.common.system.env import Env
    from gostore.store.fs.rest import RestServer

is_enabled = False
"""Whether this process defers the server. It is set before :mod:`gostore.store.node` is imported."""


def load() -> type[RestServer]:
    """Import and return the class of the server."""
    from gostore.store.fs.rest import RestServer

    return RestServer


class DeferredRestServer:
    """Stands in for the server that ``create`` returns, and starts it at the first connection to ``listener``."""

    def __init__(self, env: Env, listener: socket.socket, create: Callable[[], RestServer]) -> None:
        self._env = env
        self._listener = listener
        self._create = create
        self._server: RestServer | None = None
        self.port: int = listener.getsockname()[1]

    async def start(self) -> None:
        self._listener.setblocking(False)
        self._starting = self._env.tasks.start(self._start_on_demand(), name="start the REST server")

    async def stop(self) -> None:
        self._starting.cancel()
        await asyncio.wait([self._starting])
        if self._server is not None:
            await self._server.stop()
        self._listener.close()

    async def _start_on_demand(self) -> None:
        with ExitStack() as unserved:
            first = None
            with suppress(OSError):  # The client has left, or no descriptor is free. The server copes with both.
                first = unserved.enter_context((await asyncio.get_running_loop().sock_accept(self._listener))[0])
            await asyncio.to_thread(load)  # On a busy machine, the peers would suspect a node that imports in its loop.
            self._server = self._create()
            await self._server.start()
            if first is not None:
                unserved.pop_all()
                await self._server.adopt(first)
