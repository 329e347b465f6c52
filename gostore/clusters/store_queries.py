"""The questions that observers put to single nodes and apps of a store. A simulation answers them without messages."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, Final

from gostore.clusters.node_reports import STATUS_TIMEOUT_S
from gostore.common.errors import GoStoreError
from gostore.common.events import Events
from gostore.store.client.nodes import ProcessState
from gostore.store.client.status.wait_conditions import successful_statuses

if TYPE_CHECKING:
    from gostore.clusters.store_cluster import Testbed

TIMEOUT_S: Final = 2.0


class StoreQueries:
    """Asks the real processes of one store."""

    def __init__(self, cluster: Testbed) -> None:
        self._cluster = cluster

    async def ask_inventories(self, question: str, arguments: Mapping[str, Any]) -> dict[str, Any]:
        """Put a question to these nodes, each with its argument, and return the answers of those that give one."""
        connection = self._cluster.checked_connection()
        answers = {}

        async def ask(name: str) -> None:
            with contextlib.suppress(GoStoreError):  # The index reports this node's data as unknown.
                call = connection.call_node(name, "admin", "inventory", question, arguments[name], timeout_s=TIMEOUT_S)
                answers[name] = (await call).value

        await asyncio.gather(*map(ask, arguments))
        return answers

    def read_inventories(self, question: str, arguments: Mapping[str, Any]) -> dict[str, Any]:
        """Return the result of :meth:`ask_inventories` to a caller that cannot await."""
        return self._cluster.run(self.ask_inventories(question, arguments))

    async def ask_arcs(self, name: str) -> list[Any]:
        """Ask a node for the token ranges of the ring and their owners."""
        reply = await self._cluster.checked_connection().call_node(name, "admin", "arcs", timeout_s=STATUS_TIMEOUT_S)
        return list(reply.value)

    async def ask_apps(self, function: str, timeout_s: float) -> dict[str, dict[str, Any]]:
        """Call an ``admin`` function of the running apps, and return the replies."""
        names = self._running_apps()
        return successful_statuses(await self._cluster.reports.ask_nodes(names, function, timeout_s)) if names else {}

    def _running_apps(self) -> list[str]:
        return [name for name in self._cluster.apps if self._cluster.process_state(name) is ProcessState.RUNNING]

    def event_buses(self) -> Mapping[str, Events] | None:
        """Return the event bus of each running node if the nodes are in this process, otherwise None."""
        return None
