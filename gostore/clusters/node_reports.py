"""Asks a cluster's nodes for their reports, keeps their latest statuses, and polls them for the ``wait_*`` methods.

The interval between two polls grows, because every poll puts load on all nodes. An event that may announce progress,
such as a change of the membership, ends the pause early.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final

from gostore.clusters.event_feed import FOLLOWED
from gostore.common.errors import GoStoreError, Timeout
from gostore.common.events import Event
from gostore.store.client.status.varying_reports import note_report
from gostore.store.client.status.wait_conditions import Condition, Missing, silent, successful_statuses

if TYPE_CHECKING:
    from gostore.clusters.base import Cluster

type Replies = dict[str, dict[str, Any] | GoStoreError]

STATUS_TIMEOUT_S: Final = 0.5
"""Timeout, in seconds, of a status request for a snapshot. A slower node is shown with its last known status."""

WAIT_STATUS_TIMEOUT_S: Final = 1.0
"""Initial timeout, in seconds, of the status requests of a ``wait_*`` method, which can overrun its own timeout by this
much. It doubles while some nodes do not respond.
"""
WAIT_STATUS_TIMEOUT_S_MAX: Final = 4.0
"""The limit of that doubling, in seconds."""

POLL_S: Final = (0.05, 0.4)
"""Initial and maximum polling interval, in seconds, of a ``wait_*`` method when no event wakes it. The interval grows
by half after each poll.
"""


class NodeReports:
    """The replies of one cluster's nodes to ``admin`` calls. ``explain`` says why a wait for them has failed."""

    def __init__(self, cluster: Cluster, explain: Callable[[Missing], str]) -> None:
        self._cluster = cluster
        self._explain = explain
        self.statuses: dict[str, dict[str, Any]] = {}
        """Each node's latest status."""
        self.listeners: list[Callable[[str, dict[str, Any]], None]] = []
        """Each is called with every status that arrives, after the name of its node."""
        self.read_directly: Callable[[str], Replies] | None = None
        """A simulation's replacement for the calls of :meth:`ask_all`, which takes no message and no virtual time."""
        self.poll_gap_s = 0.0
        """The least pause between two polls, for a backend that delivers every event immediately."""

    def learn(self, name: str, status: dict[str, Any]) -> None:
        """Remember a node's latest status, and pass it to the listeners."""
        self.statuses[name] = status
        for listener in self.listeners:
            listener(name, status)

    def answering_nodes(self) -> list[str]:
        """Return the nodes whose process can answer a request. A cluster that is not running has none."""
        cluster = self._cluster
        return [name for name in cluster.nodes if cluster.process_state(name).answers] if cluster.is_running else []

    def why_each_ended(self, names: Iterable[str]) -> Missing:
        """Pair each of these nodes with the description of how its process has ended."""
        return [(name, self._cluster.why_ended(name)) for name in names]

    async def ask_all(self, function: str, timeout_s: float) -> Replies:
        """Call an ``admin`` function of all running members, in launch order, and :meth:`learn` their statuses."""
        if self.read_directly is not None:
            return self.read_directly(function)
        answering = [name for name in self._cluster.member_names if self._cluster.process_state(name).answers]
        replies = await self.ask_nodes(answering, function, timeout_s)
        if function == "status":
            for name, status in successful_statuses(replies).items():
                self.learn(name, status)
        return replies

    async def collect(self, function: str, timeout_s: float = WAIT_STATUS_TIMEOUT_S_MAX) -> dict[str, dict[str, Any]]:
        """Return the results of :meth:`ask_all` without the errors."""
        return successful_statuses(await self.ask_all(function, timeout_s))

    async def ask_nodes(self, names: Sequence[str], function: str, timeout_s: float, *args: object) -> Replies:
        """Call an ``admin`` function of these nodes concurrently, and return each node's result or error."""
        connection = self._cluster.checked_connection()

        async def ask(name: str) -> dict[str, Any] | GoStoreError:
            try:
                reply = await connection.call_node(name, "admin", function, *args, timeout_s=timeout_s)
            except GoStoreError as error:
                return error
            value: dict[str, Any] = reply.value
            return value

        replies = await asyncio.gather(*map(ask, names))
        return dict(zip(names, replies, strict=True))

    async def poll_until(self, condition: Condition, what: str, timeout_s: float, function: str = "status") -> None:
        """Poll ``function`` until ``condition`` finds nothing missing. ``what`` begins the error of a timeout."""
        loop = asyncio.get_running_loop()
        deadline_s = loop.time() + timeout_s
        poll_s, poll_s_max = POLL_S
        status_timeout_s = WAIT_STATUS_TIMEOUT_S
        has_news = asyncio.Event()

        def wake(event: Event) -> None:
            # Wake only for the categories that are always collected. The timing of these requests must not depend on
            # which other categories the journal collects.
            if event.category in FOLLOWED:
                has_news.set()

        unsubscribe = self._cluster.events.subscribe(wake)
        try:
            while True:
                has_news.clear()
                # The last poll also gets its full timeout: an accurate reason is worth a late error.
                statuses = await self.ask_all(function, status_timeout_s)
                note_report(self._cluster.runner, function, list(statuses.values()))
                missing = condition(statuses)
                if not missing:
                    return
                # With a fixed timeout, some node of a busy machine would be too slow in every poll.
                if silent(statuses):
                    status_timeout_s = min(2 * status_timeout_s, WAIT_STATUS_TIMEOUT_S_MAX)
                if loop.time() >= deadline_s:
                    raise Timeout(f"{what} after {timeout_s:g} s: {self._explain(missing)}")
                with suppress(TimeoutError):  # pause until the next poll, or until an event arrives
                    async with asyncio.timeout_at(min(deadline_s, loop.time() + poll_s)):
                        await has_news.wait()
                poll_s = min(1.5 * poll_s, poll_s_max)
                if self.poll_gap_s:  # keeps a burst of events from causing a burst of polls
                    await asyncio.sleep(self.poll_gap_s)
        finally:
            unsubscribe()
