"""What a node does so that clients and apps find the members, and services find the apps.

It announces each new epoch to the clients that follow the membership through it, which then fetch the members.

An app also listens at a fixed address, which it tells every member in each epoch. The members pass these addresses on
to each node that comes online, and that node introduces itself to the apps. So an app finds the store even if all nodes
were replaced while it was paused or cut off. An app that is added later introduces itself to the others likewise.
"""

from __future__ import annotations

import asyncio
from collections import OrderedDict
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any, Final

from gostore.common.address import Address
from gostore.common.errors import GoStoreError
from gostore.store.comm import Endpoint
from gostore.store.comm.call_constants import FOLLOW_S, FRESH_S, TIMEOUT_S
from gostore.store.ring import View

INTRODUCTION_S_MAX: Final = 24 * 3600.0
"""For how long the nodes remember an app that has missed an epoch. They cannot tell a paused one from a dead one."""


async def introduce(endpoint: Endpoint, app: str, until_s: Callable[[], float], *, is_member: bool) -> None:
    """Tell an app the address of this process, again and again until the app answers or the time is over."""
    while asyncio.get_running_loop().time() < until_s():
        with suppress(GoStoreError):
            await endpoint.call(app, "admin", "meet", endpoint.address.to_wire(), is_member, timeout_s=FOLLOW_S)
            return
        await asyncio.sleep(FRESH_S)


class KnownClients:
    """One node's contacts with clients and apps. ``apps`` has the address of each app, by name."""

    def __init__(self, endpoint: Endpoint) -> None:
        self._endpoint = endpoint
        self._tasks = endpoint.env.tasks
        self.apps: dict[str, Address] = {}
        self._forget_s: dict[str, float] = {}  # when each app that is overdue will be forgotten
        self._followers: OrderedDict[str, float] = OrderedDict()  # the time of each one's last ping, oldest first

    def note_follower(self, name: str) -> None:
        """Record a follower's ping, and forget those that have missed several."""
        now_s = self._followers[name] = asyncio.get_running_loop().time()
        self._followers.move_to_end(name)
        while next(iter(self._followers.values())) < now_s - FRESH_S:
            self._followers.popitem(last=False)

    def on_view(self, old: View, new: View, _changes: object) -> None:
        now_s = asyncio.get_running_loop().time()
        for name, pinged_s in self._followers.items():
            if pinged_s >= now_s - FRESH_S:
                self._endpoint.cast(name, "cls", "changed", new.epoch)
        for name in list(self.apps):
            if self._forget_s.setdefault(name, now_s + INTRODUCTION_S_MAX) <= now_s:
                del self.apps[name], self._forget_s[name]
        if self.apps:
            earlier = {(name, old.members[name].incarnation) for name in old.online}
            for name in new.online:
                if (name, new.members[name].incarnation) not in earlier and name != self._endpoint.name:
                    with suppress(RuntimeError):  # The node is stopping.
                        self._tasks.start(self._pass_on(name), name=f"tell {name} the apps")

    async def _pass_on(self, node: str) -> None:
        now_s = asyncio.get_running_loop().time()
        apps = {
            name: [address.to_wire(), self._forget_s.get(name, now_s + INTRODUCTION_S_MAX) - now_s]
            for name, address in self.apps.items()
        }
        with suppress(GoStoreError):  # The other members tell it too.
            await self._endpoint.call(node, "admin", "inherit_apps", apps, timeout_s=TIMEOUT_S)

    def greet(self, app: str, address: list[Any] | None) -> None:
        """Record an app's own word for its address, which is None once it stops."""
        self._forget_s.pop(app, None)
        self.apps.pop(app, None)
        if address is not None:
            self.apps[app] = Address.from_wire(address)

    def inherit(self, apps: Mapping[str, Any]) -> None:
        """Record the apps that another node passes on, each as [address, seconds until it is forgotten]."""
        for name, (address, left_s) in apps.items():
            if name not in self.apps:
                self.apps[name] = Address.from_wire(address)
                self._forget_s[name] = asyncio.get_running_loop().time() + left_s
                self._tasks.start(self._introduce(name), name=f"greet {name}")

    async def _introduce(self, app: str) -> None:
        """Call an app until it answers, has greeted this node, or is to be forgotten."""
        await introduce(self._endpoint, app, lambda: self._forget_s.get(app, 0.0), is_member=True)
