"""Measures what a load costs the nodes, without letting a silent node shift the times of an experiment."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from gostore.clusters.node_reports import WAIT_STATUS_TIMEOUT_S_MAX
from gostore.clusters.store_totals import Statistics, subtract_totals, sum_processes
from gostore.common.errors import GoStoreError

if TYPE_CHECKING:
    from gostore.clusters.store_cluster import Testbed

BEGIN_WAIT_S: Final = 0.05
"""How long the start of a load waits for the counters of real nodes. Those that arrive later are used too."""

END_WAIT_S: Final = 0.25
"""How long its end waits for them. The nodes have no requests of the load left by then."""


class _Reading(NamedTuple):
    incarnation: int
    statistics: Statistics


class CostMeter:
    """The growth of a store's totals between :meth:`begin` and :meth:`end`."""

    def __init__(self, cluster: Testbed) -> None:
        self._cluster = cluster
        self._simulated: dict[str, Any] | None = None  # A simulation's totals are read in no time.
        self._before: dict[str, _Reading | None] = {}
        self._requests: list[asyncio.Task[None]] = []

    async def begin(self) -> None:
        """Take the first reading."""
        if self._cluster.backend == "simulation":
            self._simulated = await self._cluster.totals()
        else:
            self._before = await self._read(BEGIN_WAIT_S)

    async def end(self) -> dict[str, Any]:
        """Return the growth. A node that has missed a reading, or has restarted, is listed in ``incomplete``."""
        if self._simulated is not None:
            return subtract_totals(await self._cluster.totals(), self._simulated) | {"incomplete": []}
        after = await self._read(END_WAIT_S)
        earlier: list[Statistics] = []
        later: list[Statistics] = []
        incomplete = {*self._before, *self._cluster.member_names}
        for name in sorted(incomplete):
            first = self._before.get(name)
            last = after.get(name) or first
            if last is None:
                continue
            later.append(last.statistics)
            if first is None and name in self._before:
                # The node missed the first reading, so its counters also include its work before the load.
                # Subtracting the last reading from itself leaves this node out of the result.
                earlier.append(last.statistics)
            elif first is not None and first.incarnation == last.incarnation:
                earlier.append(first.statistics)
                if last is not first:
                    incomplete.remove(name)
        growth = subtract_totals(sum_processes(later, ()), sum_processes(earlier, ()))
        return growth | {"incomplete": sorted(incomplete)}

    def close(self) -> None:
        """Cancel the unanswered requests."""
        for request in self._requests:
            request.cancel()

    async def _read(self, wait_s: float) -> dict[str, _Reading | None]:
        """Return an entry for each node. It is None until that node has answered."""
        cluster = self._cluster
        readings: dict[str, _Reading | None] = dict.fromkeys(cluster.member_names)

        async def ask(name: str) -> None:
            functions = ("statistics", "status")
            calls = (cluster.reports.ask_nodes([name], function, WAIT_STATUS_TIMEOUT_S_MAX) for function in functions)
            statistics, status = (replies[name] for replies in await asyncio.gather(*calls))
            if not isinstance(statistics, GoStoreError) and not isinstance(status, GoStoreError):
                readings[name] = _Reading(status["incarnation"], statistics)
                cluster.reports.learn(name, status)

        requests = [asyncio.create_task(ask(name)) for name in readings if cluster.process_state(name).answers]
        self._requests += requests
        if requests:
            done, _ = await asyncio.wait(requests, timeout=wait_s)
            await asyncio.gather(*done)  # A filter may have turned a warning about the status into an exception.
        return readings
