"""A load that runs beside the user's cells, and its timeline of throughput, latency, failures and faults."""

from __future__ import annotations

import asyncio
import math
from bisect import bisect_left
from collections.abc import Mapping
from operator import attrgetter
from typing import TYPE_CHECKING, Any, Final, cast

from gostore.clusters.base import check_number
from gostore.clusters.sampling import SAMPLES_MAX, import_pandas
from gostore.common.errors import BadRequest
from gostore.common.events import Event
from gostore.common.sync_wrappers import SyncTwins, sync_twin
from gostore.common.system.lazy_views import load_view
from gostore.store.api.results.snapshot import LoadInterval, LoadSnapshot

if TYPE_CHECKING:
    import pandas as pd
    from matplotlib.axes import Axes

    from gostore.clusters.store_cluster import Testbed
    from gostore.clusters.store_load.generator import StoreLoadGenerator

INTERVAL_S: Final = 0.5
"""The default interval of a timeline, and that of the live view. An election takes one or two of them."""

INTERVALS_SHOWN: Final = 120
"""The number of the latest intervals that a snapshot holds."""

COLUMNS: Final = ("time_s", "throughput", "median_ms", "p99_ms", "conflicts", "failures")
_LABELLED: Final = ("fault", "node", "probability", "delay_s", "sync_s", "wait_s", "offset_s")


class BackgroundLoad(SyncTwins):
    """A running or finished load, as ``cluster.start_load`` returns it.

    ``faults`` lists the faults that this program has injected meanwhile, as (seconds since the load's start, text).
    """

    def __init__(self, cluster: Testbed, generator: StoreLoadGenerator) -> None:
        self._runner = cluster.runner
        self._cluster = cluster
        self._generator = generator
        self.faults: list[tuple[float, str]] = []
        self._error: Exception | None = None
        self._is_running = True
        self._shown: dict[int, LoadInterval] = {}  # the intervals of the latest report, by number
        assert cluster.fault_log.bus is not None
        self._cancellations = [cluster.fault_log.bus.subscribe(self._note_fault), cluster.on_stop(self._cancel)]
        self._task = asyncio.create_task(self._run())
        cluster.loads.report = self._report

    async def _run(self) -> None:
        try:
            await self._generator.run()
        except Exception as error:
            # As a failure of the cluster, the error is reported even if nobody waits for the load.
            self._error = error
            self._cluster.failure_log.add_exception("the load", error)
        finally:
            self._is_running = False
            for cancel in self._cancellations:
                cancel()
            if self._cluster.loads.report == self._report:
                self._cluster.loads.report = self._report().copy  # ends the cycle, which keeps the cluster alive

    def _cancel(self) -> None:
        self._is_running = False
        self._generator.end()
        self._task.cancel()

    def _note_fault(self, event: Event) -> None:
        self.faults.append((self._generator.elapsed_s(), _label_of(event.data["fault"], event.data["arguments"])))

    @property
    def running(self) -> bool:
        """Whether requests are still being sent or awaited."""
        return self._is_running

    async def wait(self) -> pd.DataFrame:
        """Wait for the end of the load, and return its :meth:`table`. Raises the error that has ended it, if any."""
        if self.running:
            await asyncio.wait([self._task])  # An interrupt of the wait leaves the load running.
        return self.table()

    wait_sync = sync_twin(wait)

    async def stop(self) -> pd.DataFrame:
        """Send no more requests, wait for the outstanding ones, and return the :meth:`table`."""
        self._generator.stop_sending()
        return await self.wait()

    stop_sync = sync_twin(stop)

    def table(self) -> pd.DataFrame:
        """Return the table of ``cluster.load`` so far. A request without a reply has the outcome ``pending``."""
        if self._error is not None:
            raise self._error
        return self._generator.table()

    def timeline(self, every_s: float = INTERVAL_S) -> pd.DataFrame:
        """Divide the load's time so far into intervals, and summarize the requests that have ended in each.

        Args:
            every_s: The length of an interval.

        Returns:
            A table with the interval's start ``time_s``, the successful requests' ``throughput`` (per second),
            ``median_ms`` and ``p99_ms``, and the numbers of ``conflicts`` and of other ``failures`` per second. The
            last interval is usually incomplete, and has a row only if a request has failed in it. An interval has no
            throughput if the load stopped sending before that interval ended.
        """
        check_number("every_s", every_s)
        if self._error is not None:
            raise self._error
        count = self._intervals(every_s)
        if count > SAMPLES_MAX:
            raise BadRequest(f"a timeline holds at most {SAMPLES_MAX:,} intervals; use a larger every_s")
        rows = [self._interval(number, every_s) for number in range(count)]
        return import_pandas().DataFrame(rows, columns=COLUMNS, dtype=float)

    def plot(self, every_s: float = INTERVAL_S) -> Axes:
        """Plot the :meth:`timeline` with a line at each fault and at the end of sending.

        Returns the top axes, which have ``save``.

        Args:
            every_s: The length of an interval.
        """
        plot = load_view("plot_timeline", "plot")
        return cast("Axes", plot(self.timeline(every_s), every_s, list(self.faults), self._generator.sent_until_s()))

    def _intervals(self, every_s: float) -> int:
        """Return the number of whole intervals. After the end, the partial one counts too if it has a failure."""
        count = math.floor(round(self._generator.elapsed_s() / every_s, 9))
        return count + bool(not self.running and self._interval(count, every_s)["failures"])

    def _interval(self, number: int, every_s: float) -> LoadInterval:
        completions = self._generator.completions
        first = bisect_left(completions, number * every_s, key=attrgetter("ended_s"))
        last = bisect_left(completions, (number + 1) * every_s, key=attrgetter("ended_s"))
        ended = completions[first:last]
        latencies = sorted(request.latency_ms for request in ended if request.outcome == "ok")
        conflicts = sum(request.outcome == "conflict" for request in ended)
        # While the load only waits for its last replies, a low throughput would look like an outage.
        sent_until_s = self._generator.sent_until_s()
        was_sending = sent_until_s is None or number + 1 <= round(sent_until_s / every_s, 9)
        return {
            "time_s": round(number * every_s, 9),
            "throughput": len(latencies) / every_s if was_sending else None,
            "median_ms": latencies[len(latencies) // 2] if latencies else None,
            "p99_ms": latencies[math.ceil(0.99 * len(latencies)) - 1] if latencies else None,
            "conflicts": conflicts / every_s,
            "failures": (len(ended) - len(latencies) - conflicts) / every_s,
        }

    def _report(self) -> LoadSnapshot:
        """Return the entry ``load`` of the cluster's snapshot."""
        numbers = range(self._intervals(INTERVAL_S))[-INTERVALS_SHOWN:]
        self._shown = {number: self._shown.get(number) or self._interval(number, INTERVAL_S) for number in numbers}
        return {
            "running": self.running,
            "time_s": self._cluster.time_s,
            "error": None if self._error is None else f"{type(self._error).__name__}: {self._error}",
            "sent_until_s": self._generator.sent_until_s(),
            "every_s": INTERVAL_S,
            "timeline": list(self._shown.values()),
            "faults": [[time_s, text] for time_s, text in self.faults if time_s >= numbers.start * INTERVAL_S],
        }

    def __repr__(self) -> str:
        return f"<load: {'running' if self.running else 'ended'}>"


def _label_of(fault: str, arguments: Mapping[str, Any]) -> str:
    """Return a label that is short enough for a plot, such as "kill n1", "delay 0.2" or "partition n1 n2"."""
    words = [fault, *(arguments[name] for name in _LABELLED if name in arguments)]
    if groups := arguments.get("groups"):
        words += min(groups, key=len)
    return " ".join(map(str, words))
