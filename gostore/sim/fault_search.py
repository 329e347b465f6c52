"""Searches seeds and fault schedules for a failure of simulated hosts or of a protocol, and shrinks the schedule.

Each seed gets up to four runs:

1. A run without faults reveals when the nodes change files and send messages.
2. A node crashes at one of those moments, which a random time would rarely hit. Random faults follow, because the
   damage may show only after another crash.
3. If that node changed files while it recovered, it crashes again during one of those changes.
4. The whole schedule is random.
"""

from __future__ import annotations

import asyncio
import inspect
import math
from collections import Counter
from collections.abc import Awaitable, Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import islice
from random import Random
from typing import Any, Final, NamedTuple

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
from gostore.system.browser_stubs import refuse_without
from gostore.testbed.protocol_cluster import ProtocolCluster
from gostore.usercode.runtime.error_reports import describe_user_error, quiet

SEEDS_MAX: Final = 1_000_000

SCHEDULE_S_MIN: Final = 10.0
"""The shortest random schedule. Faults delay a workload, so they go on for longer than it takes without them."""

_MESSAGE_SHARE: Final = 0.2
"""The share of the aimed crashes that follow a message, if the nodes change files too."""

_CRASH_WEIGHTS: Final = {"kill": 2, "power_cut": 1}
"""How much a crash counts towards its site. Power cuts are repeated more often, because their losses are random."""

_BRIEF_SHARE: Final = 0.02
"""Half of the aimed crashes last this share of the usual time, so that the node is back before its peers give up."""

_AFTER_EVENT_S: Final = 1e-6
_NO_EXCEPTION: Final = "no unhandled exception"
_ASSERTIONS: Final = "the assertions of the test"

Workload = Callable[[Any], Awaitable[object]]


class Moment(NamedTuple):
    """A time at which a node could crash. ``site`` is equal for the moments at one place in its code."""

    node: str
    at_s: float
    site: Hashable


@dataclass(slots=True)
class _Run:
    """One finished simulation. ``violated`` names the property that ``violation`` is about."""

    seed: int | str
    schedule: list[Any]
    cluster: Any
    began_s: float = 0.0
    duration_s: float = 0.0
    file_changes: list[tuple[str, float, int]] = field(default_factory=list)
    verdict: Verdict | None = None
    violated: Sequence[str] = ()
    violation: str = ""
    reason: str = ""
    error: Exception | None = None
    shrunk_from: list[Any] = field(default_factory=list)

    @property
    def symptom(self) -> object:
        """What a run with fewer faults must also show to count as the same failure."""
        return tuple(self.violated) or type(self.error)

    def moments(self, *kinds: str) -> list[Moment]:
        """Return the moments just after the nodes' events of these kinds."""
        events = (event for event in self.cluster.events if event.kind in kinds and event.node in self.cluster.nodes)
        return self.during_workload((event.node, event.time_s + _AFTER_EVENT_S, event.kind) for event in events)

    def changes_in_recovery(self, crash: Step) -> list[Moment]:
        """Return the changes to files between a node's restart and the first message that it receives."""
        node = crash.arguments["node"]
        arrivals = (at_s for name, at_s, _ in self.moments("recv") if name == node and at_s > crash.until_s)
        end_s = min(arrivals, default=math.inf)
        changes = self.during_workload(self.file_changes)
        return [change for change in changes if change.node == node and crash.until_s < change.at_s < end_s]

    def during_workload(self, moments: Iterable[tuple[str, float, Hashable]]) -> list[Moment]:
        """Return the moments that lie within the workload, with times from its start."""
        relative = (Moment(node, round(time_s - self.began_s, 7), site) for node, time_s, site in moments)
        return [moment for moment in relative if 0 <= moment.at_s <= self.duration_s]


@dataclass(frozen=True, slots=True, repr=False)
class FaultSearchResult(Verdict):
    """The result of :func:`search_faults`.

    ``seed``, ``schedule`` and the stopped ``cluster`` are those of the shrunk failure, or else of the last run.
    ``original_schedule`` is the schedule before shrinking.
    """

    violation: str
    reason: str
    checked: CheckCoverage
    seed: int | str
    schedule: list[Any]
    original_schedule: list[Any]
    cluster: Any
    _run: _Run

    @property
    def outcome(self) -> CheckOutcome:
        """ "holds", "violated" or "inconclusive"."""
        return outcome_of(self.violation, self.reason)

    @property
    def summary(self) -> str:
        """The verdict in one line."""
        scope = "{seeds:,} seeds, {runs:,} runs, {faults:,} faults".format(**self.checked.seen)
        if unjudged := self.checked.seen["inconclusive runs"]:
            scope += f"; {unjudged:,} runs could not be judged"
        properties = self._run.violated or self.checked.properties
        return verdict_line(self.outcome, properties, self.violation or self.reason or f"({scope})")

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
        self._crashes: Counter[Hashable] = Counter()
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
            except Exception as error:
                if assertion := _failed_assertion(error):
                    run.violated, run.violation = [_ASSERTIONS], describe_user_error(assertion)
                else:
                    run.error, run.reason = error, f"the test does not handle {describe_user_error(error)}"
            if failures := cluster.node_failures():  # this is the likely cause of any other symptom
                run.violated, run.violation, run.reason, run.verdict = [_NO_EXCEPTION], failures[0], "", None
        self.seen["runs"] += 1
        self.seen["faults"] += len(schedule)
        self.seen["inconclusive runs"] += bool(run.reason)
        return run

    async def _scenario(self, run: _Run) -> None:
        sim = run.cluster.sim
        run.began_s = sim.now
        if hasattr(sim.scheduler, "file_changes"):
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
        cluster, clients = calm.cluster, calm.cluster._client_machines
        rng, messages = Random(f"fault search {seed}"), calm.moments("send", "saved", "reply")
        steps = cluster._draw_faults(rng, max(calm.duration_s, SCHEDULE_S_MIN), profile, max_down, clients)
        kinds = [kind for kind in PROFILES["crash"] if kind in PROFILES[profile]]
        targets = calm.during_workload(calm.file_changes)
        if messages and (not targets or rng.random() < _MESSAGE_SHARE):
            targets = messages
        if kinds and targets and max_down != 0:
            crash = self._aim(rng, targets, kinds)
            aimed = self.run(seed, [crash, *_moved(steps, crash.until_s)])
            yield aimed
            if recovery := aimed.changes_in_recovery(crash):
                yield self.run(seed, [crash, self._aim(rng, recovery, kinds)])
        if cluster._has_effect(steps, clients):
            start_s = rng.choice(messages).at_s if messages else rng.uniform(0, calm.duration_s)
            yield self.run(seed, _moved(steps, min(0.0, start_s - min(step.at_s for step in steps))))

    def _aim(self, rng: Random, moments: Sequence[Moment], kinds: Sequence[str]) -> Step:
        """Return a crash at one of the sites that have had the fewest, so that a rare site is not missed."""
        choices = list(dict.fromkeys((moment.node, moment.site, kind) for moment in moments for kind in kinds))
        rng.shuffle(choices)
        node, site, kind = choice = min(choices, key=self._crashes.__getitem__)
        self._crashes[choice] += _CRASH_WEIGHTS[kind]
        at_s = rng.choice([moment.at_s for moment in moments if (moment.node, moment.site) == (node, site)])
        down_s = rng.uniform(*LASTING_S) * rng.choice((_BRIEF_SHARE, 1))
        return Step(at_s, round(at_s + down_s, 3), kind, {"node": node})

    def shrink(self, failed: _Run) -> _Run:
        """Return a run with fewer faults that has the same symptom. It is inconclusive if it does not repeat."""

        def fails(steps: list[Any]) -> bool:
            return self.run(failed.seed, steps).symptom == failed.symptom

        run = self.run(failed.seed, minimal_subset(failed.schedule, fails)[0])
        if run.symptom == failed.symptom:
            return replace(run, shrunk_from=failed.schedule)
        problem = (failed.violation or failed.reason).partition("\n")[0]
        reason = f"a failure did not repeat; find the cause with gs.check_determinism. It was: {problem}"
        return replace(failed, violation="", reason=reason)

    def result(self, run: _Run, bounds: Mapping[str, Any], reason: str = "") -> FaultSearchResult:
        checked = CheckCoverage(tuple(self.properties), bounds, self.seen)
        schedules = run.schedule, run.shrunk_from or run.schedule
        return FaultSearchResult(run.violation, run.reason or reason, checked, run.seed, *schedules, run.cluster, run)


def _failed_assertion(error: BaseException) -> BaseException | None:
    """Return the ``AssertionError`` that an exception is, or that the exception of a task group contains."""
    if isinstance(error, BaseExceptionGroup):
        return next(filter(None, map(_failed_assertion, error.exceptions)), None)
    return error if isinstance(error, AssertionError) else None


def _moved(steps: Iterable[Step], shift_s: float) -> list[Step]:
    return [replace(s, at_s=abs(round(s.at_s + shift_s, 7)), until_s=abs(round(s.until_s + shift_s, 7))) for s in steps]


def _cluster_factory(system: Any, options: Mapping[str, Any]) -> Callable[..., Any]:
    if "seed" in options:
        raise BadRequest("search_faults takes a list of seeds: seeds=[7]")
    programs = system.values() if isinstance(system, Mapping) else ()
    if any(isinstance(program, Host | partial | str) or inspect.isroutine(program) for program in programs):
        refuse_without("greenlet", "A search for the faults of hosts", "use gs.simulate_hosts(...) here")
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
    Faults begin with the workload, after the first start.
    With ``schedule``, each seed runs only that, which replays a result.

    ``check`` is evaluated after all faults have healed. It is a model or plain function for :func:`gostore.check`, or
    an ``async`` function of the cluster that asserts, or returns a result.
    By default, a history that the clients of hosts have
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
            if run.violation or run.error is not None:
                return search.result(search.shrink(run) if schedule is None else run, bounds)
            if not run.reason and (run.schedule or schedule is not None or faults == "none"):
                judged = run
    if judged is None:
        return search.result(run, bounds, f"the profile {faults!r} has no fault for this cluster; choose another")
    return search.result(judged, bounds)
