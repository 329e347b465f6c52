"""The handle for a store's membership service, ``cluster.cls``. It reads the nodes' status reports and events."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING, Final, NamedTuple, Self

from gostore.clusters.node_reports import WAIT_STATUS_TIMEOUT_S_MAX
from gostore.common.errors import BadRequest, TooLarge, Unavailable
from gostore.common.events import Event
from gostore.common.member_guesses import CLS_RECIPES
from gostore.common.sync_wrappers import SyncTwins, sync_twin, varies
from gostore.common.usage_hints import MemberHints
from gostore.common.user_arguments import from_numpy_scalar, is_number
from gostore.common.varying import VERSION, Varying
from gostore.store.api.results.status import MemberBeliefs
from gostore.store.client.status.membership_reports import newest_reporter

if TYPE_CHECKING:
    from gostore.clusters.store_cluster import Testbed

UNREAD_CHANGES_MAX: Final = 100_000
"""The most changes that a watch keeps for its reader."""


class MembershipChange(NamedTuple):
    """The news that ``member`` has a new ``state`` from ``epoch`` on. A node first reported it at ``time_s``."""

    member: str
    state: str
    epoch: int
    time_s: float


class ClsHandle(SyncTwins, MemberHints):
    """A client handle for a cluster's membership service: ``cluster.cls``.

    Each node has its own copy of the membership *view*, which may lag. :meth:`beliefs` reads one node's copy. The other
    methods read the newest view that any node reports, and raise :class:`Unavailable` if no node answers.
    """

    _recipes = CLS_RECIPES

    def __init__(self, cluster: Testbed) -> None:
        self._cluster = cluster
        self._runner = cluster.runner

    @varies(Varying("epoch"))
    async def beliefs(self, node: str | None = None) -> MemberBeliefs:
        """Return what one node believes about the membership. Nodes may disagree, for example during a partition.

        Args:
            node: The name of the node; by default the one with the newest view.

        Raises:
            Unreachable: The node is not running.
            Timeout: The node does not answer.
        """
        cluster = self._cluster
        cluster.check_running()
        statuses = await cluster.reports.collect("status")
        name = newest_reporter(statuses) if node is None else cluster.nodes.name_of(node)
        if name is None:
            raise Unavailable("no node answers, so the membership is unknown; restart or resume a node")
        # A node that counts as down was not asked. It may be running behind a partition.
        status = statuses.get(name) or await cluster.call(name, "admin", "status", timeout_s=WAIT_STATUS_TIMEOUT_S_MAX)
        return {
            "node": name,
            "epoch": status["epoch"],
            "master": status["master"],
            "members": {member: facts["state"] for member, facts in status["members"].items()},
            "suspects": list(status["suspect"]),
        }

    beliefs_sync = sync_twin(beliefs)

    async def members(self) -> dict[str, str]:
        """Return each member's state by name. A crashed node stays ``"online"`` until its failure is detected."""
        return (await self.beliefs())["members"]

    members_sync = sync_twin(members)

    async def master(self) -> str | None:
        """Return the name of the master, which decides the membership. It may have crashed since its last decision."""
        return (await self.beliefs())["master"]

    master_sync = sync_twin(master)

    @varies(VERSION)
    async def epoch(self) -> int:
        """Return the number of the newest view, which grows with each change of the membership."""
        return (await self.beliefs())["epoch"]

    epoch_sync = sync_twin(epoch)

    def watch(self) -> MembershipWatch:
        """Return a watch of the members' changes of state, for ``async with`` and ``async for``, or their plain forms.

        Example::

            async with gs.simulate(3) as cluster, cluster.cls.watch() as changes:
                await cluster.faults.kill("n3")
                change = await anext(changes)
                assert (change.member, change.state) == ("n3", "offline")
        """
        return MembershipWatch(self._cluster)

    def __repr__(self) -> str:
        return "<cls>"


class MembershipWatch(SyncTwins):
    """A stream that yields each :class:`MembershipChange` once, when the first node reports it.

    An iteration ends when the watch is closed or the cluster stops.
    """

    def __init__(self, cluster: Testbed) -> None:
        self._cluster = cluster
        self._runner = cluster.runner
        self._reports: deque[MembershipChange] = deque(maxlen=UNREAD_CHANGES_MAX)
        self._latest: dict[str, tuple[int, str]] = {}  # each member's (epoch, state)
        self._arrived = asyncio.Event()
        self._cancellations: list[Callable[[], None]] = []
        self._is_closed = False

    async def open(self) -> Self:
        """Begin to collect the changes, and return the watch. ``with`` and the first read do this too."""
        if self._cancellations or self._is_closed:
            return self
        cluster = self._cluster
        meanwhile: list[Event] = []
        unsubscribe = cluster.events.subscribe(meanwhile.append, ("member",))
        try:
            view = await cluster.cls.beliefs()
        finally:
            unsubscribe()
        self._latest = {member: (view["epoch"], state) for member, state in view["members"].items()}
        for event in meanwhile:
            self._hear(event)
        self._cancellations = [cluster.events.subscribe(self._hear, ("member",)), cluster.on_stop(self._end)]
        return self

    open_sync = sync_twin(open)

    def _hear(self, event: Event) -> None:
        time_s = event.time_s - self._cluster.events.origin_s
        change = MembershipChange(event.data["member"], event.data["state"], event.data["epoch"], time_s)
        epoch, state = self._latest.get(change.member, (0, ""))
        # Every node reports each change, and a node that catches up reports old states with a later epoch.
        if change.epoch > epoch and change.state != state:
            self._latest[change.member] = (change.epoch, change.state)
            self._reports.append(change)
            self._arrived.set()

    def _end(self) -> None:
        self._is_closed = True
        self._arrived.set()
        for cancel in self._cancellations:
            cancel()

    async def close(self) -> None:
        """Stop collecting. The changes that have arrived can still be read."""
        self._end()

    close_sync = sync_twin(close)

    async def poll(self, timeout_s: float = 1.0) -> list[MembershipChange]:
        """Return the unread changes.

        Args:
            timeout_s: How long to wait if there is none. The list is then empty.
        """
        if not (is_number(from_numpy_scalar(timeout_s)) and timeout_s >= 0):
            raise BadRequest(f"timeout_s = {timeout_s!r}: expected 0 or more seconds")
        return await self._take(UNREAD_CHANGES_MAX, timeout_s)

    poll_sync = sync_twin(poll)

    async def _take(self, count_max: int, timeout_s: float | None = None) -> list[MembershipChange]:
        await self.open()
        if len(self._reports) == UNREAD_CHANGES_MAX:
            raise TooLarge(f"{UNREAD_CHANGES_MAX:,} changes were not read, so some are lost; open a new watch")
        if not self._reports and not self._is_closed:
            self._arrived.clear()
            with suppress(TimeoutError):
                await asyncio.wait_for(self._arrived.wait(), timeout_s)
        return [self._reports.popleft() for _ in range(min(count_max, len(self._reports)))]

    async def __aenter__(self) -> Self:
        return await self.open()

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    def __enter__(self) -> Self:
        return self.open_sync()

    def __exit__(self, *_: object) -> None:
        self.close_sync()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> MembershipChange:
        if changes := await self._runner.run(self._take(1)):
            return changes[0]
        raise StopAsyncIteration

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> MembershipChange:
        if changes := self._runner.run_sync(self._take(1)):
            return changes[0]
        raise StopIteration
