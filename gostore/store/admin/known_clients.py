"""What a node does so that clients and apps find the members, and services find the apps.

It announces each new epoch to the clients that follow the membership through it, which then fetch the members.

An app also listens at a fixed address, which it tells every member. The members pass these addresses on to each node
that comes online, and that node introduces itself to the apps. So an app finds the store even if all nodes were
replaced while it was paused or cut off.
"""

from __future__ import annotations

import asyncio
from collections import OrderedDict
from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final

from gostore.common.address import Address
from gostore.common.errors import GoStoreError
from gostore.store.comm import Endpoint
from gostore.store.comm.call_constants import FOLLOW_S, FRESH_S, TIMEOUT_S
from gostore.store.ring import View

INTRODUCTION_S_MAX: Final = 24 * 3600.0
"""For how long a node tries to reach an app. It cannot tell a paused app from one that has been removed."""


class KnownClients:
    """One node's contacts with clients and apps. ``apps`` has the address of each app, by name."""

    def __init__(self, endpoint: Endpoint) -> None:
        self._endpoint = endpoint
        self._tasks = endpoint.env.tasks
        self.apps: dict[str, Address] = {}
        self._followers: OrderedDict[str, float] = OrderedDict()  # the time of each one's last ping, oldest first

    def note_follower(self, name: str) -> None:
        """Record a follower's ping, and forget those that have missed several."""
        now_s = self._followers[name] = asyncio.get_running_loop().time()
        self._followers.move_to_end(name)
        while next(iter(self._followers.values())) < now_s - FRESH_S:
            self._followers.popitem(last=False)

    def on_view(self, old: View, new: View, _changes: object) -> None:
        for name, pinged_s in self._followers.items():
            if pinged_s >= asyncio.get_running_loop().time() - FRESH_S:
                self._endpoint.cast(name, "cls", "changed", new.epoch)
        if self.apps:
            earlier = {(name, old.members[name].incarnation) for name in old.online}
            for name in new.online:
                if (name, new.members[name].incarnation) not in earlier and name != self._endpoint.name:
                    with suppress(RuntimeError):  # The node is stopping.
                        self._tasks.start(self._pass_on(name), name=f"tell {name} the apps")

    async def _pass_on(self, node: str) -> None:
        addresses = {name: address.to_wire() for name, address in self.apps.items()}
        with suppress(GoStoreError):  # The other members tell it too.
            await self._endpoint.call(node, "admin", "learn_apps", addresses, timeout_s=TIMEOUT_S)

    def learn(self, source: str, addresses: Mapping[str, Any]) -> None:
        """Record the addresses of apps. An app's own word replaces what another node has passed on."""
        for name, address in addresses.items():
            if name == source:
                self.apps[name] = Address.from_wire(address)
            elif name not in self.apps:
                self.apps[name] = Address.from_wire(address)
                self._tasks.start(self._introduce(name), name=f"greet {name}")

    async def _introduce(self, app: str) -> None:
        now = asyncio.get_running_loop().time
        deadline_s = now() + INTRODUCTION_S_MAX
        while now() < deadline_s:
            try:
                await self._endpoint.call(app, "admin", "meet", self._endpoint.address.to_wire(), timeout_s=FOLLOW_S)
            except GoStoreError:
                await asyncio.sleep(FRESH_S)
            else:
                return
        del self.apps[app]
