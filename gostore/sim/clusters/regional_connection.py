"""The connection of a simulated store's clients in one region."""

from __future__ import annotations

import asyncio
from functools import partial
from typing import Any

from gostore.common.address import Address
from gostore.common.errors import GoStoreError, Timeout, Unreachable
from gostore.sim.machines.client_links import ClientLinks
from gostore.sim.machines.net import Network
from gostore.store.client.connection import Connection
from gostore.store.comm import Reply


class RegionalConnection(Connection):
    """Calls through the endpoint of ``shared``, and delays each request and reply as for a protocol's client.

    Each region needs a connection of its own, because a connection merges concurrent commits into one request.
    """

    def __init__(self, shared: Connection, net: Network, region: str) -> None:
        super().__init__(shared.env, cluster=shared.cluster, secret="", endpoint=shared.endpoint)
        # The nodes see one client, whose request ids must not repeat.
        self.requests = shared.requests
        self.file_requests = shared.file_requests
        # Only the shared connection follows the members.
        self.members = shared.members
        self.apps = shared.apps
        self.processes = shared.processes
        self.records = shared.records
        self.is_usable = shared.is_usable
        self.limits = shared.limits
        self.has_ordered_writes = shared.has_ordered_writes
        self.observers = shared.observers
        self._links = ClientLinks(net)
        self._region = region
        self._message = partial(net._value_of, b"")

    async def _send(self, to: str | Address, service: str, function: str, *args: Any, **options: Any) -> Reply:
        if not isinstance(to, str) or self.address(to) is None:
            return await super()._send(to, service, function, *args, **options)
        await asyncio.sleep(self._links.request_s(to, self._region, self._message))
        try:
            reply = await super()._send(to, service, function, *args, **options)
        except Timeout, Unreachable:  # There is no reply to delay.
            raise
        except GoStoreError:
            await self._delay_reply(to)
            raise
        await self._delay_reply(to)
        return reply

    async def _delay_reply(self, node: str) -> None:
        # The size is 0 because the network has charged the reply's bytes already.
        await asyncio.sleep(self._links.reply_s(node, self._region, 0, self._message))
