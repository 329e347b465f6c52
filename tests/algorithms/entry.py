"""The data with which an entry of the library is tested, and listed in the manual."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from random import Random
from typing import Any, NamedTuple

import gostore as gs


class Cost(NamedTuple):
    """A measured cost beside its formula. The two must be equal, unless the formula is only an upper bound."""

    measured: float
    formula: float
    case: str
    """The quantity that was counted and the size of the run, for the gallery: "messages, n = 4"."""
    is_bound: bool = False

    @property
    def agrees(self) -> bool:
        if self.is_bound:
            return 0 < self.measured <= self.formula
        return self.measured == self.formula


@dataclass(frozen=True, kw_only=True)
class Entry:
    """One row of the table. ``test_entries.py`` has a test for each field."""

    name: str
    """The name of the class in ``gs.algorithms``."""
    guarantee: str
    """What the algorithm provides, for the manual."""
    cost: str
    """The formula that ``measure`` checks, for the manual."""
    measure: Callable[[], Iterable[Cost]]
    """Runs simulations without faults, and yields their costs."""
    trial: Callable[[Trial], Awaitable[None]]
    """Runs a workload in ``trial.under_faults``, then asserts progress and checks the guarantee independently.

    It also runs on real processes, briefly and without faults.
    """
    mistakes: tuple[type, ...]
    """Subclasses with a classic mistake, which a search of their ``example()`` must refute.

    The first line of each docstring names the mistake in the manual.
    """
    nodes: int | Callable[[Random, int], Any] = 5
    """The number of nodes, or a function that draws a graph of about the given size."""
    real_nodes: int = 3
    latency_s: float | None = None
    """The longest random delay of a simulated message. A slow network makes a short run overlap with the faults."""
    parameters: Mapping[str, Any] = field(default_factory=dict)
    """The class's parameters in simulations. Real processes use its defaults."""
    options: Mapping[str, Any] = field(default_factory=dict)
    """Further arguments of ``gs.simulate``."""
    planted_bugs: tuple[type, ...] = ()
    """Subclasses that must fail ``trial`` for one of the first 100 seeds."""
    sampling: Mapping[str, Any] | None = None
    """The arguments for ``gs.explore(mode="random")`` if the example is too large for an exhaustive search."""

    @property
    def cls(self) -> Any:
        return getattr(gs.algorithms, self.name)

    def draw_nodes(self, rng: Random, size: int) -> Any:
        return self.nodes(rng, size) if callable(self.nodes) else size

    def simulate(self, seed: int, cls: type | None = None) -> None:
        """Run the trial in a simulation, under the faults that the class assumes."""
        rng = Random(f"{self.name} {seed}")
        nodes = self.draw_nodes(rng, rng.randint(5, 12) if callable(self.nodes) else self.nodes)
        options = {"hashed": False, **self.options}
        if (longest_s := self.latency_s) is not None:
            options["latency"] = lambda rng: rng.uniform(0, longest_s)
        with gs.simulate(gs.role(cls or self.cls, **self.parameters), nodes, seed=seed, **options) as cluster:
            cluster.disable_recording()  # no check reads the hash or the recording, and the seed repeats a run
            cluster.run(self.trial(Trial(cluster, rng, nodes, is_simulated=True)))
            assert cluster.failures == []

    def launch(self) -> None:
        """Run the trial on real processes."""
        rng = Random(self.name)
        nodes = self.draw_nodes(rng, self.real_nodes)
        with gs.launch(self.cls, nodes) as cluster:
            cluster.run(self.trial(Trial(cluster, rng, nodes, is_simulated=False)))
            assert cluster.failures == []


@dataclass
class Trial:
    """A started cluster, with the graph or the number of nodes from which it was created."""

    cluster: Any
    rng: Random
    network: Any
    is_simulated: bool

    @property
    def names(self) -> list[str]:
        return list(self.cluster.nodes)

    @property
    def running(self) -> list[str]:
        return [name for name in self.names if self.cluster.nodes[name].life.alive]

    async def under_faults(self, *workloads: Awaitable[object], seconds: float = 12.0) -> None:
        """Run the workloads beside random faults of the class's model. Return when these have healed."""
        faults = [self.cluster.random_faults(seconds)] if self.is_simulated else []
        await asyncio.gather(*workloads, *faults)

    async def think(self, longest_s: float = 2.0) -> None:
        """Let a random time pass in a simulation, which spreads a workload over the faults."""
        if self.is_simulated:
            await self.cluster.sleep(self.rng.uniform(0, longest_s))

    async def try_ask(self, node: str, kind: str, *args: Any) -> Any:
        """Send a request that a fault may keep from its reply. Return the reply, or None."""
        with suppress(gs.GoStoreError):
            return await self.cluster.ask(node, kind, *args)
        return None

    async def until(self, condition: Callable[[], Any], within_s: float = 120.0) -> None:
        """Wait until the events of the cluster, such as its deliveries, satisfy ``condition``."""
        step_s = 0.5 if self.is_simulated else 0.05
        for _ in range(round(within_s / step_s)):
            await self.cluster.flush_events()
            if condition():
                return
            await self.cluster.sleep(step_s)
        raise AssertionError(f"no progress within {within_s:g} s")

    async def settle(self) -> None:
        """Wait until nothing is left to do, and the deliveries of real processes have been reported."""
        await self.cluster.wait_settled()
        await self.cluster.flush_events()

    async def graph(self) -> Any:
        """Return ``cluster.graph()``, which on real processes must not be called from the cluster's own thread."""
        return self.cluster.graph() if self.is_simulated else await asyncio.to_thread(self.cluster.graph)

    async def states(self) -> dict[str, Any]:
        """Return the objects of the running nodes, or copies of them on real processes."""
        found = {}

        def keep(nodes: Mapping[str, Any]) -> bool:
            found.update(nodes)
            return True

        await self.cluster.eventually(keep, within_s=60)
        return found


def sent(cluster: Any, *labels: str) -> int:
    """Return the number of messages that a cluster has sent: all, or those of the named classes in any layer."""
    messages = cluster.totals_sync()["messages"]
    return sum(count["sent"] for label, count in messages.items() if not labels or label.split("/")[-1] in labels)
