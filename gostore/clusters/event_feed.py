"""Which events a cluster collects in its journal, and how it asks real nodes to send them.

A subscription lives in a node's process. The feed therefore keeps a list of the subscriptions, and repeats them at
each node that starts.
"""

from __future__ import annotations

from gostore.common.system.lazy import OWN_MODULES

__lazy_modules__ = OWN_MODULES

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING, Final, NamedTuple

from gostore.clusters.journal.idle_traffic import IdleTrafficFilter
from gostore.common.errors import BadRequest, GoStoreError
from gostore.common.events import CATEGORIES
from gostore.common.system.platforms import machine_time_s
from gostore.common.user_arguments import from_numpy_scalar, is_number
from gostore.store.client.nodes import ProcessState

if TYPE_CHECKING:
    from gostore.clusters.base import Cluster
    from gostore.clusters.event_barrier import EventBarrier
    from gostore.store.client.connection import Connection

FOLLOWED: Final = ("cls", "repair", "fault", "policy", "protocol")
"""Event categories that the journal always collects, without sampling. Events of these categories are rare."""

SEEN: Final = ("message", "db", "fs", "storage")
"""Additional event categories that are collected once a live view is opened."""

SEEN_MESSAGES_A_S: Final = 20.0
"""The number of message events per second and node that the journal collects for a view."""

FOLLOW_PAUSE_S: Final = 1.0
"""Seconds to wait before retrying an event subscription at a node that did not respond."""


class Subscription(NamedTuple):
    """A request that a node send its events of some categories. A negative ``messages_per_s`` means all messages."""

    name: str
    categories: tuple[str, ...]
    messages_per_s: float


PROTOCOL_MESSAGES: Final = Subscription("messages", ("message",), -1.0)
"""The messages of a user's protocol are always collected, because its diagrams and its debugger need all of them."""


class EventFeed:
    """Brings the events of one cluster's nodes into its journal.

    ``subscribe`` makes a subscription at a node, and returns whether that has agreed.
    """

    def __init__(self, cluster: Cluster, subscribe: Callable[[str, Subscription], Awaitable[bool]]) -> None:
        self._cluster = cluster
        self._subscribe = subscribe
        self.subscriptions = [Subscription("always", FOLLOWED, 0.0)]  # the rate applies to message events only
        self.on_clock: Callable[[bool], None] = lambda is_ours: None
        """Is told whether a real node that has been subscribed to reads this program's monotonic clock."""
        self._watched_messages_per_s = -1.0  # the user's rate, which is independent of that of a view
        self._barrier: EventBarrier | None = None  # only real nodes need one, as their events arrive late

    def receive_from(self, connection: Connection, deliver: Callable[..., None]) -> None:
        """Let real nodes send their batches of events to ``deliver``, which must not keep the cluster alive."""
        # Imported here, because a simulated protocol needs neither threads nor the RPC layer.
        from gostore.clusters.event_barrier import EventBarrier
        from gostore.store.client.io_thread import client_thread
        from gostore.store.client.journal_receiver import JournalReceiver

        cluster = self._cluster
        on_error = partial(cluster.failure_log.add_exception, "a subscriber of the journal")
        connection.endpoint.register(JournalReceiver(partial(deliver, on_error=on_error)))
        self._barrier = EventBarrier(client_thread(), connection, cluster.reports.answering_nodes)
        # From now on, a query of the journal first waits for the events that the nodes still buffer.
        cluster.events.barrier = self._barrier.catch_up

    async def flush(self, nodes: Sequence[str]) -> None:
        """Wait for the events that these nodes, or without any all nodes, still buffer."""
        if self._barrier is not None:
            await self._barrier.flush(tuple(map(self._cluster.nodes.name_of, nodes)) or None)

    async def watch(self, categories: Sequence[str], messages_per_s: float | None) -> None:
        """Validate the arguments of :meth:`~gostore.clusters.base.Cluster.watch`, and collect these categories."""
        for category in categories:
            if category not in CATEGORIES:
                hint = ", all nodes are watched" if category in self._cluster.nodes else ""
                raise BadRequest(
                    f"category {category!r} does not exist{hint}; existing categories: {', '.join(CATEGORIES)}"
                )
        messages_per_s = from_numpy_scalar(messages_per_s)
        if messages_per_s is not None:
            if not is_number(messages_per_s):
                raise BadRequest(f"messages_per_s = {messages_per_s!r:.60}: expected a number, or -1 for all messages")
            self._watched_messages_per_s = messages_per_s
        if "message" in categories:
            messages_per_s = self._watched_messages_per_s
            self._cluster.events.idle_filter = None  # the user has asked for messages, so none is hidden as idle
        await self.add(categories, messages_per_s)

    def watch_for_view(self) -> None:
        """Collect what a view shows. Idle traffic is left out, unless messages are collected already."""
        if not self._collects("message"):
            self._cluster.events.idle_filter = IdleTrafficFilter()
        self._cluster.run_observation(self.add(SEEN))

    def _collects(self, category: str) -> bool:
        return any(category in subscription.categories for subscription in self.subscriptions)

    async def add(self, categories: Sequence[str], messages_per_s: float | None = None) -> None:
        """Let all nodes send their events of these categories. Without ``messages_per_s``, an earlier rate stays."""
        cluster = self._cluster
        subscriptions = self.subscriptions
        changed = []
        if messages_per_s is not None:
            for index, old in enumerate(subscriptions):
                if "message" in old.categories and old is not PROTOCOL_MESSAGES:
                    subscriptions[index] = old._replace(messages_per_s=messages_per_s)
                    changed.append(subscriptions[index])
        if new_categories := tuple(category for category in categories if not self._collects(category)):
            rate = SEEN_MESSAGES_A_S if messages_per_s is None else messages_per_s
            subscriptions.append(Subscription(f"more-{len(subscriptions)}", new_categories, rate))
            changed.append(subscriptions[-1])
        if not changed:
            return
        # A node that starts later gets the subscription then, with all the others.
        alive = [name for name in cluster.nodes if cluster.process_state(name).alive]
        if cluster.is_read_directly:
            for name in alive:
                await self._update_node(name, changed)
        elif alive:  # A stopped simulation has no event loop, which even an empty gather needs.
            await asyncio.gather(*(self._update_node(name, changed) for name in alive))

    async def _update_node(self, node: str, changed: Sequence[Subscription]) -> None:
        """Make these subscriptions at a node. A real node that cannot answer now gets them as soon as it can."""
        can_answer = self._cluster.backend == "simulation" or self._cluster.process_state(node) is ProcessState.RUNNING
        if not (can_answer and all([await self._subscribe(node, subscription) for subscription in changed])):
            self.start_following(node)

    def start_following(self, node: str) -> None:
        """Run :meth:`follow` in the background, unless the node is unknown or the cluster has been shut down."""
        if (connection := self._cluster.connection) is not None and node in self._cluster.nodes:
            connection.env.tasks.start(self.follow(node), name=f"follow {node}")

    async def follow(self, node: str) -> None:
        """Make all subscriptions at a node that has just started, retrying for as long as it is alive."""
        cluster = self._cluster
        connection = cluster.connection
        done = 0
        while done < len(self.subscriptions):
            if connection is not cluster.connection:  # the cluster has been shut down meanwhile
                return
            if node not in cluster.nodes or not cluster.process_state(node).alive:
                return
            if await self._subscribe(node, self.subscriptions[done]):
                done += 1
            else:
                await asyncio.sleep(FOLLOW_PAUSE_S)

    async def subscribe_remotely(self, node: str, subscription: Subscription) -> bool:
        """Ask a real node to send the events of a subscription to the journal. Return whether it has agreed."""
        connection = self._cluster.connection
        if connection is None:
            return False
        name, categories, messages_per_s = subscription
        asked_s = machine_time_s()
        try:
            reply = await connection.call_node(node, "admin", "subscribe", name, list(categories), messages_per_s)
        except GoStoreError as error:
            if self._cluster.process_state(node) is ProcessState.RUNNING:  # a killed or paused node is expected to fail
                connection.env.log.warning("cannot subscribe to the events of %s: %s", node, error)
            return False
        self.on_clock(asked_s <= reply.value["machine_time_s"] <= machine_time_s())
        # The journal learns where this stream of events begins, so that it can detect gaps.
        self._cluster.events.begin(name, node, reply.value["incarnation"], reply.value["seq"])
        return True
