"""Searches seeds and fault schedules for a failure of simulated hosts or of a protocol, and shrinks the schedule.

Each seed gets up to three runs. The first has no faults, and reveals when the nodes change files and send messages. The
second crashes a node at one of those moments, which a random time would rarely hit. The third has a random schedule.
"""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import islice
from random import Random
from typing import Any, Final

from gostore.check import check as check_run
from gostore.check.shrinking import minimal_subset
from gostore.core.errors import BadRequest
from gostore.core.verdict import VIOLATED, CheckCoverage, CheckOutcome, Verdict, outcome_of, verdict_line
from gostore.faults.generators import LASTING_S, PROFILES, check_profile
from gostore.faults.nemesis import Step
from gostore.faults.scripted_scenario import Schedule
from gostore.sim import simulate
from gostore.sim.errors import DeterminismError
from gostore.sim.host_cluster import simulate_hosts
from gostore.sim.host_program import Host
from gostore.testbed.protocol_cluster import ProtocolCluster
from gostore.usercode.runtime.error_reports import describe_user_error, quiet

SEEDS_MAX: Final = 1_000_000

SCHEDULE_S_MIN: Final = 10.0
"""The shortest random schedule. Faults delay a workload, so they go on for longer than it takes without them."""

_AFTER_EVENT_S: Final = 1e-6
_NO_EXCEPTION: Final = "no unhandled exception"
_ASSERTIONS: Final = "the assertions of the test"

Workload = Callable[[Any], Awaitable[object]]
Moment = tuple[str, float]
"""A node and a time from the start of the workload."""


@dataclass(slots=True)
class _Run:
    """One finished simulation. ``violated`` names the property that ``violation`` is about."""

    seed: int | str
    schedule: list[Any]
    cluster: Any
    began_s: float = 0.0
    duration_s: float = 0.0
    file_changes: list[Moment] = field(default_factory=list)
    verdict: Verdict | None = None
    violated: Sequence[str] = ()
    violation: str = ""
    reason: str = ""
    error: Exception | None = None

    def moments(self, *kinds: str) -> list[Moment]:
        """Return the moments just after the nodes' events of these kinds."""
        events = (event for event in self.cluster.events if event.kind in kinds and event.node in self.cluster.nodes)
        return self.during_workload((event.node, event.time_s + _AFTER_EVENT_S) for event in events)

    def during_workload(self, moments: Iterable[Moment]) -> list[Moment]:
        relative = ((node, round(time_s - self.began_s, 7)) for node, time_s in moments)
        return [moment for moment in relative if 0 <= moment[1] <= self.duration_s]


@dataclass(frozen=True, slots=True, repr=False)
class FaultSearchResult(Verdict):
    """The result of :func:`search_faults`.

    ``seed``, ``schedule`` and the stopped ``cluster`` are those of the shrunk failure, or else of the last run.
    """

    violation: str
    reason: str
    checked: CheckCoverage
    seed: int | str
    schedule: list[Any]
    cluster: Any
    _run: _Run

    @property
    def outcome(self) -> CheckOutcome:
        """ "holds", "violated" or "inconclusive"."""
        return outcome_of(self.violation, self.reason)

    @property
    def summary(self) -> str:
        """The verdict in one line."""
        scope = "({seeds:,} seeds, {runs:,} runs, {faults:,} faults)".format(**self.checked.seen)
        properties = self._run.violated or self.checked.properties
        return verdict_line(self.outcome, properties, self.violation or self.reason or scope)

    def space_time(self, **options: Any) -> Any:
        """Draw the run. For a violation, the diagram marks the conflicting operations and the writes that were lost."""
        if self._run.verdict is not None and self._run.verdict.outcome == VIOLATED:
            return self._run.verdict.space_time(**options)
        if self.violation:
            about = self.cluster.events.of_kind("node_failed")[:1]
            return self.cluster.explain(self.violation.partition("\n")[0], about=about, **options)
        return self.cluster.space_time(**options)

    def __repr__(self) -> str:
        if self:
            return self.summary
        steps = "".join(f"\n        {step!r}," for step in self.schedule)
        replay = f"    seeds=[{self.seed!r}],\n    schedule=[{steps}\n    ]," if steps else ""
        return "\n".join(
            [
                self.summary,
                *self.violation.splitlines()[1:],
                "To keep this run as a test, import Step from gostore.faults, and pass:",
                replay or f"    seeds=[{self.seed!r}], schedule=[]",
            ]
        )


class _Search:
    """Runs one system and workload under many schedules, and counts what the runs have covered."""

    def __init__(self, create: Callable[..., Any], workload: Workload, check: Any) -> None:
        self._create = create
        self._workload = workload
        self._check = check
        self.seen = {"seeds": 0, "runs": 0, "faults": 0, "inconclusive runs": 0}
        self.properties = {_ASSERTIONS: None, _NO_EXCEPTION: None}

    def run(self, seed: int | str, schedule: Schedule) -> _Run:
        with quiet(), self._create(seed=seed) as cluster:
            if not isinstance(cluster, ProtocolCluster):
                raise BadRequest("search_faults tests hosts or a protocol; for the store, run `gostore sim`")
            run = _Run(seed, list(schedule), cluster)
            try:
                cluster.run(self._scenario(run))
                self._judge(run)
            except (BadRequest, DeterminismError):
                raise
            except AssertionError as error:
                run.violated, run.violation = [_ASSERTIONS], describe_user_error(error)
            except Exception as error:
                run.error = error
                run.reason = f"the test does not handle {describe_user_error(error)}"
            if failures := cluster.node_failures():  # this is the likely cause of any other symptom
                run.violated, run.violation, run.reason, run.verdict = [_NO_EXCEPTION], failures[0], "", None
        self.seen["runs"] += 1
        self.seen["faults"] += len(schedule)
        self.seen["inconclusive runs"] += bool(run.reason)
        return run

    async def _scenario(self, run: _Run) -> None:
        sim = run.cluster.sim
        run.began_s = sim.now
        if not run.schedule and hasattr(sim.scheduler, "file_changes"):
            sim.scheduler.file_changes = run.file_changes

        async def work() -> None:
            if not inspect.isawaitable(started := self._workload(run.cluster)):
                raise BadRequest(f"the workload returned {started!r:.60}; define it with `async def`")
            await started
            run.duration_s = sim.now - run.began_s

        await asyncio.gather(work(), run.cluster.perform(run.schedule))

    def _judge(self, run: _Run) -> None:
        cluster, check = run.cluster, self._check
        if inspect.iscoroutinefunction(check):
            result = cluster.run(check(cluster))
        elif check is None:
            result = check_run(cluster.history) if cluster.protocol == "asyncio" and cluster.history else None
        else:
            result = check_run(cluster.history if cluster.protocol == "asyncio" else cluster, check)
        if isinstance(result, Verdict):
            run.verdict, run.violation, run.reason = result, result.violation, result.reason
            run.violated = result.checked.properties if result.violation else ()
            self.properties = dict.fromkeys(result.checked.properties) | self.properties
        elif result is False:
            run.violated, run.violation = [_ASSERTIONS], "the check returned False"
        elif result not in (None, True):
            raise BadRequest(f"the check returned {result!r:.60}; let it assert, or return a result of gs.check")

    def runs_of(self, seed: int | str, profile: str, max_down: int | None) -> Iterator[_Run]:
        calm = self.run(seed, [])
        if calm.error is not None and not calm.violation:
            raise calm.error
        yield calm
        rng, messages = Random(f"fault search {seed}"), calm.moments("send", "saved", "reply")
        crashes = [kind for kind in PROFILES["crash"] if kind in PROFILES[profile]]
        if (
            crashes
            and max_down != 0
            and (targets := list(filter(None, [calm.during_workload(calm.file_changes), messages])))
        ):
            node, at_s = rng.choice(rng.choice(targets))
            until_s = round(at_s + rng.uniform(*LASTING_S) * rng.choice((0.02, 1)), 3)
            yield self.run(seed, [Step(at_s, until_s, rng.choice(crashes), {"node": node})])
        seconds = max(calm.duration_s, SCHEDULE_S_MIN)
        steps = calm.cluster._draw_faults(rng, seconds, profile, max_down, clients := calm.cluster._client_machines)
        if calm.cluster._has_effect(steps, clients):
            start_s = rng.choice(messages)[1] if messages else rng.uniform(0, calm.duration_s)
            yield self.run(seed, _moved(steps, min(0.0, start_s - min(step.at_s for step in steps))))

    def shrink(self, failed: _Run) -> _Run:
        """Return a run with fewer faults that violates the same property. It is inconclusive if it does not repeat."""

        def fails(steps: list[Any]) -> bool:
            return self.run(failed.seed, steps).violated == failed.violated

        run = self.run(failed.seed, minimal_subset(failed.schedule, fails)[0])
        if run.violated == failed.violated:
            return run
        problem = failed.violation.partition("\n")[0]
        reason = f"a failure did not repeat; find the cause with gs.check_determinism. It was: {problem}"
        return replace(failed, violation="", reason=reason)

    def result(self, run: _Run, bounds: Mapping[str, Any], reason: str = "") -> FaultSearchResult:
        checked = CheckCoverage(tuple(self.properties), bounds, self.seen)
        return FaultSearchResult(run.violation, run.reason or reason, checked, run.seed, run.schedule, run.cluster, run)


def _moved(steps: Iterable[Step], shift_s: float) -> list[Step]:
    return [replace(s, at_s=abs(round(s.at_s + shift_s, 7)), until_s=abs(round(s.until_s + shift_s, 7))) for s in steps]


def _cluster_factory(system: Any, options: Mapping[str, Any]) -> Callable[..., Any]:
    if "seed" in options:
        raise BadRequest("search_faults takes a list of seeds: seeds=[7]")
    programs = system.values() if isinstance(system, Mapping) else ()
    if any(isinstance(program, Host | partial) or inspect.isroutine(program) for program in programs):
        return partial(simulate_hosts, system, **options)
    return partial(simulate, system, **options)


def _seed_list(seeds: Any) -> list[int | str]:
    given = range(seeds) if type(seeds) is int else seeds
    listed = list(islice(given, SEEDS_MAX + 1)) if isinstance(given, Iterable) and not isinstance(given, str) else []
    if not 1 <= len(listed) <= SEEDS_MAX:
        raise BadRequest(f"seeds must be a number from 1 to {SEEDS_MAX:,}, or a list of seeds, got {seeds!r:.60}")
    return listed


def search_faults(
    system: Any,
    workload: Workload,
    check: Any = None,
    *,
    seeds: int | Iterable[int | str] = 50,
    faults: str = "swarm",
    max_down: int | None = None,
    schedule: Schedule | None = None,
    **options: Any,
) -> FaultSearchResult:
    """Run ``await workload(cluster)`` under faults for many seeds, and shrink the faults of the first failure.

    ``system`` and ``options`` are the arguments of :func:`gostore.simulate_hosts`, or of :func:`gostore.simulate` for a
    protocol. ``faults`` and ``max_down`` are as in ``cluster.random_faults``; the clients of hosts are cut off too.
    With ``schedule``, each seed runs only that, which replays a result.

    ``check`` is evaluated after all faults have healed. It is a model for :func:`gostore.check`, or an ``async``
    function of the cluster that asserts, or returns a result. By default, a history that the clients of hosts have
    recorded is checked against its model. A failed assertion and a node's unhandled exception are violations too.

    The result is inconclusive if the test raises another exception under faults, or if no run with a fault could be
    judged. Raises :class:`BadRequest`, and any other exception that the test raises without faults.
    """
    if not callable(workload):
        raise BadRequest(f"workload must be an async function of the cluster, got {workload!r:.60}")
    check_profile(faults)
    search, listed = _Search(_cluster_factory(system, options), workload, check), _seed_list(seeds)
    bounds = {"seeds": len(listed), "faults": faults if schedule is None else "the given schedule"}
    judged: _Run | None = None
    for seed in listed:
        search.seen["seeds"] += 1
        for run in search.runs_of(seed, faults, max_down) if schedule is None else [search.run(seed, schedule)]:
            if run.violation and schedule is None:
                return search.result(search.shrink(run), bounds)
            if run.violation or run.error is not None:
                return search.result(run, bounds)
            if not run.reason and (run.schedule or schedule is not None or faults == "none"):
                judged = run
    if judged is None:
        return search.result(run, bounds, f"the profile {faults!r} has no fault for this cluster; choose another")
    return search.result(judged, bounds)
