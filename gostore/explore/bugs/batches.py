"""A batch of random runs, which one process samples, and the report that it can send to another process.

A batch depends only on the subject, the seed and its number. The result of a search therefore does not depend on how
many processes share its batches.
"""

from __future__ import annotations

import math
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from itertools import count
from typing import Any, Final, NamedTuple

from gostore.check.specification import Specification
from gostore.explore.bugs.instances import Instances
from gostore.explore.findings import Findings
from gostore.explore.interrupts import Interrupts
from gostore.explore.limits import SearchLimits
from gostore.explore.memory_limit import MemoryLimit
from gostore.explore.model.loaded_classes import loaded_classes_released
from gostore.explore.model.object_states import NODES_MAX
from gostore.explore.model.work_meter import WorkMeter
from gostore.explore.sampling.session import RandomSession, sampling_budget
from gostore.explore.search_config import setup_for
from gostore.protocol.group_budgets import TOLERATED

FIRST_RUNS: Final = 1_500
GROWTH: Final = 1.5
"""The runs of the first batch, and the factor from one batch to the next. Later runs of a batch build on its earlier
ones, so a long batch reaches deeper, whereas a new one escapes from an unlucky beginning.
"""

RUNS_MAX: Final = 200_000
"""The runs of the largest batch."""

INSTANCE_STEPS: Final = 4_000
"""The steps after which a batch moves on from the first instance of a class. The number grows by the same factor."""


class Batch(NamedTuple):
    """The batch with this ``number``, counted from 0, and its number of ``runs``."""

    number: int
    runs: int


class Report(NamedTuple):
    """The findings for the ``instance`` with this number in a ``batch``: first its witnesses, and then the others."""

    batch: int
    instance: int
    parts: list[Findings]
    tolerated: Any = None
    """The budgets that ``crashes="tolerated"`` has stood for. Those of layers are known only after the start."""
    caveats: dict[str, str] | None = None
    """The caveats of the nodes, if another process has run them."""


def batches_of(runs: float) -> Iterator[Batch]:
    """Yield batches that have so many ``runs`` together, which may be infinitely many."""
    size = float(FIRST_RUNS)
    for number in count():
        if not runs:
            return
        batch = Batch(number, int(min(size, runs)))
        yield batch
        runs -= batch.runs
        size = min(size * GROWTH, RUNS_MAX)


@dataclass(frozen=True, slots=True)
class BatchSampler:
    """Samples the batches of ``instances`` until the monotonic time ``end_s``, which follows from ``limit_s``."""

    instances: Instances
    limit_s: float
    end_s: float
    interrupts: Interrupts

    def sample(self, batch: Batch, on_run: Callable[[], None]) -> Iterator[Report]:
        """Yield the reports of ``batch``, and call ``on_run`` after each run."""
        memory = MemoryLimit(nodes=NODES_MAX)

        def limits(work: WorkMeter) -> SearchLimits:
            return SearchLimits(self.end_s, sys.maxsize, self.limit_s, memory, self.interrupts, work, is_quiet=True)

        with memory.applied():  # A fork does not inherit the timer that limits a callback.
            yield from sample_batch(self.instances, self.instances.seed, batch, limits, on_run)

    def spec_of(self, report: Report) -> Specification:
        """Return the instance to which ``report`` belongs."""
        spec = self.instances.drawn(report.batch, report.instance)
        return spec.replace(crashes=report.tolerated) if report.tolerated else spec


def sample_batch(
    instances: Instances,
    seed: int | str,
    batch: Batch,
    limits: Callable[[WorkMeter], SearchLimits],
    on_run: Callable[[], None],
) -> Iterator[Report]:
    """Yield a report for each instance of ``batch``, until its runs are done, one is wrong, or a limit is reached."""
    left = batch.runs
    steps = math.inf if instances.is_fixed else INSTANCE_STEPS * min(GROWTH**batch.number, RUNS_MAX / FIRST_RUNS)
    fixed_steps = None if batch.number else instances.first_steps
    for number in range(batch.runs):  # Each instance has at least one run.
        spec = instances.drawn(batch.number, number)
        config = setup_for(spec)
        tolerated = config.spec.crashes if spec.crashes == TOLERATED else None
        own_steps = steps if instances.is_fixed else steps * instances.share_of(spec)

        def is_done(session: RandomSession, runs: int = left, steps_max: float = fixed_steps or own_steps) -> bool:
            on_run()
            has_had_its_share = session.steps >= steps_max or (session.is_stagnant and not instances.is_fixed)
            return session.executions >= runs or has_had_its_share

        def attempt() -> list[Findings]:
            budget = sampling_budget(config.spec)  # noqa: B023
            own_limits = limits(config.parts.work)  # noqa: B023
            return RandomSession(config, budget, f"{seed} {batch.number} {number}", own_limits).run(is_done)  # noqa: B023

        with loaded_classes_released():
            *witnesses, findings = config.settled(attempt)
        yield Report(batch.number, number, [*witnesses, replace(findings, remedies=())], tolerated)
        left -= findings.seen["executions"]
        if not left or findings.violation or findings.stopped or instances.is_fixed:
            return
        if findings.states >= own_steps:
            steps *= GROWTH
