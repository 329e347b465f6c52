"""What has been done to a simulated protocol from outside. With the seed, this determines its run."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final, NamedTuple

from gostore.protocol.driver import NodeCounters
from gostore.sim.machines.duration_log import DurationLog
from gostore.sim.machines.scheduler import Scheduler

STEPS_MAX: Final = 100_000
"""Going back repeats the run, which takes some seconds for this many steps."""
INTERVENTIONS_MAX: Final = 10_000
NODES_MAX: Final = 2_000
"""A larger cluster keeps no log, because counting its steps takes time for each node."""
GRAPH_SIZE_MAX: Final = 500_000
"""The most nodes and links of all graphs that a log keeps for ``set_graph``. Each takes about 100 bytes."""


class Intervention(NamedTuple):
    """A request, a fault, a change of the nodes or links, a dropped message or a forced timeout.

    ``step`` is the number of the nodes' callbacks before it, which orders it among the events of the same instant.
    """

    time_s: float
    step: int
    kind: str
    arguments: Mapping[str, Any]


class InterventionLog:
    """The interventions in one run, from which :mod:`gostore.sim.protocol.rerun` repeats it."""

    def __init__(self, scheduler: Scheduler, durations: DurationLog) -> None:
        self.entries: list[Intervention] = []
        self.durations = durations
        """The results of the user's latency and service time functions, which are inputs of the run too."""
        self.counters: dict[str, NodeCounters] = {}
        """The counters of all nodes, including removed ones."""
        self.graph_size = 0
        """The number of nodes and links in the graphs among the entries."""
        self._scheduler = scheduler

    @property
    def is_complete(self) -> bool:
        is_short = len(self.entries) < INTERVENTIONS_MAX and self.graph_size <= GRAPH_SIZE_MAX
        return is_short and len(self.counters) <= NODES_MAX and self.durations.is_complete

    def count_steps(self) -> int:
        """Return the number of callbacks that the nodes have run."""
        return sum(counters.callbacks for counters in self.counters.values())

    def add(self, kind: str, arguments: Mapping[str, Any]) -> None:
        if self.is_complete:
            self.entries.append(Intervention(self._scheduler.now, self.count_steps(), kind, arguments))
