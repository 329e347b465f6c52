"""The data with which an entry of the library is tested, and listed in the manual."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping
from dataclasses import dataclass, field
from random import Random
from typing import Any, NamedTuple

import gostore as gs
from tests.algorithms.fault_schedules import random_faults

TWINS = {"n1": "twins"}
GRAPH_SIZES = tuple(range(5, 13))

PROGRESS = "example_progress"
SAMPLED_PROGRESS = {
    "LeaseRaft": "it reads its clock",
    "DeployedRaft": "it reads its clock",
    "Streamlet": "its epochs never repeat",
    "Nakamoto": "its chain grows for ever",
    "PBFT": "the smallest cluster has too many states",
}
"""The entries whose scenario of progress no exhaustive search can decide, with the reason. Random runs check it."""

UNSEARCHED_PROGRESS = {"HybridLogicalClock": "it reads its clock, and a search with ticks cannot check liveness"}
"""The entries without a scenario in which every execution must reach the goals, with the reason."""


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
    sizes: tuple[int, ...] = (5,)
    """The numbers of nodes from which a trial draws."""
    network: Callable[[Random, int], Any] | None = None
    """Draws a graph whose labels are numbers, in place of the problem's own. It has one of the ``GRAPH_SIZES``."""
    faults: tuple[Callable[[Any, Random], Awaitable[None]], ...] = (random_faults,)
    """The schedules of faults that a trial runs in turn."""
    later_faults: tuple[Callable[[Any, Random], Awaitable[None]], ...] = ()
    """The faults that follow once the goals are reached, also on real processes. After each, the goals must return."""
    checks: Callable[[Any, Random], AsyncIterator[None]] | None = None
    """A generator of ``entry_checks.py``, which asserts more than the problem can. The trial runs at its ``yield``."""
    requests: int | None = None
    """About how many requests a trial sends, if not as many as the problem draws."""
    think_s: float = 2.0
    """The longest pause of a client before a request, which spreads the workload over the faults."""
    client: Mapping[str, Any] = field(default_factory=dict)
    """Further arguments of ``ask`` while the faults last."""
    problem: Mapping[str, Any] = field(default_factory=dict)
    """The parameters of the problem that a trial makes stricter."""
    real_nodes: int = 3
    latency_s: float | None = None
    """The longest random delay of a simulated message. A slow network makes a short run overlap with the faults."""
    parameters: Mapping[str, Any] = field(default_factory=dict)
    """The class's parameters in simulations. Real processes use its defaults."""
    byzantine: Mapping[str, Any] | None = None
    """The Byzantine nodes of a trial, if not random ones."""
    planted_bugs: tuple[type, ...] = ()
    """Subclasses that must fail a trial for one of the first 100 seeds."""
    sampling: Mapping[str, Any] | None = None
    """The arguments for ``gs.explore(mode="random")`` if the example is too large for an exhaustive search."""

    @property
    def cls(self) -> Any:
        return getattr(gs.algorithms, self.name)

    @property
    def mistakes(self) -> list[Any]:
        """The variants with a classic mistake, which ``test_mistakes.py`` tests."""
        return [mistake.cls for mistake in gs.rules(self.cls).mistakes.values()]

    @property
    def scenarios(self) -> list[str]:
        """The names of the methods that return the entry's further scenarios."""
        names = [name for name in vars(self.cls) if name.startswith("example_")]
        is_inherited = hasattr(self.cls, PROGRESS) and PROGRESS not in names
        return [*names, PROGRESS] if is_inherited else names

    def is_sampled(self, scenario: str) -> bool:
        """Return whether the method ``scenario`` returns a specification that is too large for an exhaustive search."""
        if scenario == "example":
            return self.sampling is not None
        return scenario == PROGRESS and self.name in SAMPLED_PROGRESS


def sent(cluster: Any, *labels: str) -> int:
    """Return the number of messages that a cluster has sent: all, or those of the named classes in any layer."""
    messages = cluster.totals_sync()["messages"]
    return sum(count["sent"] for label, count in messages.items() if not labels or label.split("/")[-1] in labels)
