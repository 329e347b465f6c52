"""Searches seeds and fault schedules for a failure of simulated hosts or of a protocol, and shrinks the schedule.

Each seed gets up to five runs:

1. A run without faults reveals when the nodes change files and send messages.
2. A node crashes at one of those moments, which a random time would rarely hit. Random faults follow, because the
   damage may show only after another crash.
3. If that node changed files while it recovered, it crashes again during one of those changes.
4. The whole schedule is random, and begins just after a message.
5. For half of a protocol's seeds, the same schedule begins before the first request, so that it hits the first message.

This module only chooses the faults. :mod:`gostore.sim.faulty_run` watches a specification's properties in each run.
"""

from __future__ import annotations

import asyncio
import inspect
import math
import warnings
from collections import Counter
from collections.abc import Awaitable, Callable, Collection, Hashable, Iterable, Iterator, Mapping, Sequence
from contextlib import nullcontext, suppress
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import islice
from random import Random
from typing import Any, Final, NamedTuple

from gostore.check import check as check_run
from gostore.check.predicates import Invariant, Invariants, functions_in, subject_of
from gostore.check.property_names import describe_properties
from gostore.check.shrinking import minimal_subset
from gostore.check.specification import Specification, normalize_checks
from gostore.cluster_arguments import cluster_arguments
from gostore.core.default_seed import choose_seed
from gostore.core.errors import BadRequest
from gostore.core.plural import plural
from gostore.core.verdict import (
    HOLDS,
    VIOLATED,
    CheckCoverage,
    CheckOutcome,
    Verdict,
    displayed_verdict,
    join_properties,
    outcome_of,
    verdict_line,
)
from gostore.faults.assumed_faults import DEFAULT_PROFILE, FaultPlan, plan_faults, punctual_kinds
from gostore.faults.generators import LASTING_S, NETWORK, FaultKinds, kinds_of
from gostore.faults.nemesis import CRASH_STOP, Step
from gostore.faults.scripted_scenario import Schedule
from gostore.protocol.assumptions import OVERRIDDEN, Assumptions, AssumptionWarning, assumptions_of, describe_broken
from gostore.sim import simulate
from gostore.sim.errors import DeterminismError
from gostore.sim.faulty_run import FaultyRun, RunEnded
from gostore.sim.host_cluster import simulate_hosts
from gostore.sim.host_program import Host
from gostore.sim.protocol_cluster import SimProtocolCluster
from gostore.sim.specified_run import refuse_unchecked_fields
from gostore.system.browser_stubs import refuse_without
from gostore.testbed.protocol_cluster import ProtocolCluster
from gostore.usercode.runtime.error_reports import describe_user_error, quiet

SEEDS_MAX: Final = 1_000_000

SCHEDULE_S_MIN: Final = 10.0
"""The shortest random schedule. Faults delay a workload, so they go on for longer than it takes without them."""

_MESSAGE_SHARE: Final = 0.2
"""The share of the aimed crashes that follow a message, if the nodes change files too."""

_CRASH_WEIGHTS: Final = {"kill": 2, "power_cut": 1, CRASH_STOP: 1}
"""How much a crash counts towards its site. Power cuts are repeated more often, because their losses are random."""

_BRIEF_SHARE: Final = 0.02
"""Half of the aimed crashes last this share of the usual time, so that the node is back before its peers give up."""

_USUAL_DELAY_S_MAX: Final = 0.01
"""A bound on the delay of a message in the default network."""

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
    has_begun: bool = False
    began_s: float = 0.0
    duration_s: float = 0.0
    file_changes: list[tuple[str, float, int]] = field(default_factory=list)
    verdict: Verdict | None = None
    violated: Sequence[str] = ()
    violation: str = ""
    reason: str = ""
    error: Exception | None = None
    is_stalled: bool = False
    """Whether the run has neither made the progress that it must make, nor come to an end."""
    violated_at_s: float | None = None
    shrunk_from: list[Any] = field(default_factory=list)

    @property
    def symptom(self) -> object:
        """What a run with fewer faults must also show to count as the same failure."""
        return tuple(self.violated) or self.is_stalled or type(self.error)

    @property
    def ends_search(self) -> bool:
        return bool(self.violation) or self.is_stalled or self.error is not None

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
        return f"{self._verdict_line()} {describe_broken(self.checked.bounds.get(OVERRIDDEN, ()))}".rstrip()

    def _verdict_line(self) -> str:
        seen = self.checked.seen
        if self.outcome != HOLDS:
            properties = self._run.violated or self.checked.properties
            return verdict_line(self.outcome, properties, self.violation or self.reason)
        scope = f"{plural(seen['seeds'], 'seed')}, {plural(seen['faults'], 'fault')}"
        if unjudged := seen["inconclusive runs"]:
            scope += f"; {plural(unjudged, 'run')} could not be judged"
        # A sample proves nothing, so the line does not begin with "Holds".
        return f"No violation in {plural(seen['runs'], 'run')}: {join_properties(self.checked.properties)} ({scope})."

    def _display(self) -> str:
        faults = self.checked.bounds["faults"]
        kinds = faults if isinstance(faults, str) else ", ".join(faults) or "none"
        assumptions = [f"the faults are {kinds}.", describe_broken(self.checked.bounds.get(OVERRIDDEN, ()))]
        remedy = "A sample proves nothing; raise seeds=, or search a small instance with gs.explore."
        if self.reason:
            remedy = "Remove the cause that the first line names, or raise seeds=."
        return displayed_verdict([self._verdict_line()], assumptions, [remedy])

    def space_time(self, **options: Any) -> Any:
        """Draw the run. For a violation, the diagram marks the conflicting operations and the writes that were lost."""
        if self._run.verdict is not None and self._run.verdict.outcome == VIOLATED:
            return self._run.verdict.space_time(**options)
        if self.violation:
            about = self.cluster.events.of_kind("node_failed")[:1]
            return self.cluster.explain(self.violation.partition("\n")[0], self._run.violated_at_s, about, **options)
        return self.cluster.space_time(**options)

    def __repr__(self) -> str:
        if not self._run.ends_search:
            return self._display()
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
    """Runs one system and workload under many schedules, and counts what the runs have covered.

    ``specs`` are watched throughout each run, and ``check`` is evaluated at its end.
    """

    def __init__(
        self, create: Callable[..., Any], workload: Workload | None, check: Any, specs: Sequence[Specification]
    ) -> None:
        self._create = create
        self._workload = workload
        self._check = check
        self._specs = specs
        self._crashes: Counter[Hashable] = Counter()
        self.seen = {"seeds": 0, "runs": 0, "faults": 0, "inconclusive runs": 0}
        specified = [words for spec in specs for words in describe_properties(spec)]
        self.properties = dict.fromkeys([*specified, *([_ASSERTIONS] if workload else []), _NO_EXCEPTION])
        self.unreached = [one for spec in specs for one in functions_in(spec.sometimes)]
        """The predicates of ``sometimes`` that no run has made true."""
        self._final_functions = () if inspect.iscoroutinefunction(check) else _functions_in_check(check)
        self.false_earlier = ""
        """The warning that a function in ``check`` was false before the end of a run, or ""."""

    def run(self, seed: int | str, schedule: Schedule) -> _Run:
        cluster = self._create(seed=seed)
        if not isinstance(cluster, ProtocolCluster):
            raise BadRequest("search_faults tests hosts or a protocol; for the store, run `gostore sim`")
        run = _Run(seed, list(schedule), cluster)
        watched = self._watch(run)
        with quiet():
            try:
                with suppress(RunEnded):
                    cluster.start_sync()
                    self._perform(run, watched)
                failures = cluster.node_failures()
            finally:
                cluster.stop_sync()
        for one in watched:
            self._take_result(run, one)
        if failures:  # this is the likely cause of any other symptom
            run.violated, run.violation, run.reason, run.verdict = [_NO_EXCEPTION], failures[0], "", None
        self.seen["runs"] += 1
        self.seen["faults"] += len(schedule)
        self.seen["inconclusive runs"] += bool(run.reason)
        return run

    def _watch(self, run: _Run) -> list[FaultyRun]:
        cluster = run.cluster
        if not isinstance(cluster, SimProtocolCluster):
            if self._specs:
                raise BadRequest("always= needs a protocol class, because the objects of a host's program are its own")
            return []
        if self._final_functions and not self.false_earlier:
            final = Invariants(self._final_functions, cluster.nodes, lambda skipped: None)
            observer = partial(self._note_if_false, final, run)
            cluster.watch_invariants(Invariants([observer], (), lambda skipped: None))
        return [FaultyRun(spec, cluster) for spec in self._specs]

    def _note_if_false(self, final: Invariants, run: _Run, nodes: Mapping[str, Any]) -> None:
        if self.false_earlier or not run.has_begun:
            return
        with suppress(Exception):  # The function need only be defined after healing.
            messages = run.cluster.messages_in_flight() if final.reads_messages else None
            if violation := final.violation(nodes, messages):
                self.false_earlier = (
                    f"check={violation.invariant} is evaluated only after healing, but it was false at "
                    f"{run.cluster.sim.now:.3f} s of seed {run.seed!r} ({violation}); if it must hold in every state, "
                    f"pass always={violation.invariant}"
                )

    def _perform(self, run: _Run, watched: Sequence[FaultyRun]) -> None:
        try:
            run.cluster.run(self._scenario(run, watched))
            for one in watched:
                if doubt := one.judge(expects_replies=self._workload is None and not run.schedule):
                    run.reason = doubt
                    run.is_stalled = True
                    return
            self._judge(run)
        except (BadRequest, DeterminismError, RunEnded):
            raise
        except Exception as error:
            if assertion := _failed_assertion(error):
                run.violated, run.violation = [_ASSERTIONS], describe_user_error(assertion)
            else:
                run.error, run.reason = error, f"the test does not handle {describe_user_error(error)}"

    async def _scenario(self, run: _Run, watched: Sequence[FaultyRun]) -> None:
        sim = run.cluster.sim
        run.has_begun = True
        run.began_s = sim.now
        if hasattr(sim.scheduler, "file_changes"):
            sim.scheduler.file_changes = run.file_changes
        asking = next((one for one in watched if one.spec.ask), None)

        async def work() -> None:
            if self._workload is not None:
                await _run_workload(self._workload, run.cluster)
            elif asking is not None:
                await asking.send_all_requests()
            run.duration_s = sim.now - run.began_s

        await asyncio.gather(work(), run.cluster.perform(run.schedule))
        if asking is not None and not run.schedule and not run.cluster.asked:
            raise BadRequest("the workload replaces ask=, but sends no request; leave it out to send those of ask=")

    def _take_result(self, run: _Run, watched: FaultyRun) -> None:
        """Add what was seen of one specification to ``run``."""
        checks = watched.checks
        self.unreached = [one for one in self.unreached if not checks.is_satisfied("sometimes", one)]
        if watched.error is not None:
            run.error = watched.error
            run.reason = f"a property raised {describe_user_error(watched.error)}"
        elif (violation := watched.violation) is not None:
            run.violated = [watched.describe_violated(violation)]
            run.violation = violation.text
            run.violated_at_s = violation.time_s
            run.verdict = checks.latest if violation.kind == "check" else None
            run.reason = ""
        elif not run.violation and not run.reason:
            reasons = [checks.latest.reason if checks.latest is not None else "", *checks.unevaluated_invariants()]
            run.reason = "; ".join(filter(None, reasons))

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
            names = result.checked.properties
            if self._final_functions:
                names = tuple(f"{name} after healing" for name in names)
            run.violated = names if result.violation else ()
            self.properties = dict.fromkeys(names) | self.properties
        elif result is False:
            run.violated, run.violation = [_ASSERTIONS], "the check returned False"
        elif result not in (None, True):
            raise BadRequest(f"the check returned {result!r:.60}; let it assert, or return a result of gs.check")

    def runs_of(self, seed: int | str, faults: FaultKinds, max_down: int | None) -> Iterator[_Run]:
        calm = self.run(seed, [])
        if calm.error is not None and not calm.violation:
            raise calm.error
        yield calm
        cluster, clients = calm.cluster, calm.cluster._client_machines
        rng, messages = Random(f"fault search {seed}"), calm.moments("send", "saved", "reply")
        draw = partial(cluster._draw_faults, rng, max(calm.duration_s, SCHEDULE_S_MIN), faults, max_down, clients)
        steps = draw()
        kinds = [kind for kind in _CRASH_WEIGHTS if kind in kinds_of(faults)]
        targets = calm.during_workload(calm.file_changes)
        if messages and (not targets or rng.random() < _MESSAGE_SHARE):
            targets = messages
        if kinds and targets and max_down != 0:
            crash = self._aim(rng, targets, kinds)
            later = draw(crashed=[crash.arguments["node"]]) if crash.word == CRASH_STOP else steps
            aimed = self.run(seed, [crash, *_moved(later, crash.until_s)])
            yield aimed
            if recovery := aimed.changes_in_recovery(crash):
                yield self.run(seed, [crash, self._aim(rng, recovery, kinds)])
        if cluster._has_effect(steps, clients):
            start_s = rng.choice(messages).at_s if messages else rng.uniform(0, calm.duration_s)
            first_s = min(step.at_s for step in steps)
            yield self.run(seed, _moved(steps, min(0.0, start_s - first_s)))
            if isinstance(cluster, SimProtocolCluster) and rng.random() < 0.5:
                yield self.run(seed, _moved(steps, -first_s))

    def over_seeds(
        self, seeds: Sequence[int | str], faults: FaultKinds, max_down: int | None, schedule: Schedule | None
    ) -> FaultSearchResult:
        """Try the seeds until a run fails."""
        needs_faults = bool(kinds_of(faults)) and schedule is None
        bounds = {"seeds": len(seeds), "faults": faults if schedule is None else "the given schedule"}
        judged: _Run | None = None
        for seed in seeds:
            self.seen["seeds"] += 1
            for run in self.runs_of(seed, faults, max_down) if schedule is None else [self.run(seed, schedule)]:
                if run.ends_search:
                    return self.result(self.shrink(run) if schedule is None else run, bounds)
                if not run.reason and (run.schedule or not needs_faults):
                    judged = run
        if judged is None:
            return self.result(run, bounds, f"the profile {faults!r} has no fault for this cluster; choose another")
        if self.unreached:
            return self.result(judged, bounds, f"{subject_of('sometimes', self.unreached[0])} was true in no run")
        return self.result(judged, bounds)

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


async def _run_workload(workload: Workload, cluster: ProtocolCluster) -> None:
    if not inspect.isawaitable(started := workload(cluster)):
        raise BadRequest(f"the workload returned {started!r:.60}; define it with `async def`")
    await started


def _functions_in_check(check: Any) -> tuple[Invariant, ...]:
    """Return the plain functions of the nodes that ``check`` consists of; a model or a named check has none."""
    return functions_in(normalize_checks(check, None)[1])


def _failed_assertion(error: BaseException) -> BaseException | None:
    """Return the ``AssertionError`` that an exception is, or that the exception of a task group contains."""
    if isinstance(error, BaseExceptionGroup):
        return next(filter(None, map(_failed_assertion, error.exceptions)), None)
    return error if isinstance(error, AssertionError) else None


def _moved(steps: Iterable[Step], shift_s: float) -> list[Step]:
    return [replace(s, at_s=abs(round(s.at_s + shift_s, 7)), until_s=abs(round(s.until_s + shift_s, 7))) for s in steps]


def _has_hosts(system: Any) -> bool:
    programs = system.values() if isinstance(system, Mapping) else ()
    return any(isinstance(program, Host | partial | str) or inspect.isroutine(program) for program in programs)


def _cluster_factory(system: Any, options: Mapping[str, Any]) -> Callable[..., Any]:
    if "seed" in options:
        raise BadRequest("search_faults takes a list of seeds: seeds=[7]")
    if _has_hosts(system):
        refuse_without("greenlet", "A search for the faults of hosts", "use gs.simulate_hosts(...) here")
        return partial(simulate_hosts, system, **options)
    return partial(simulate, system, **options)


def _specifications(system: Any, check: Any, always: Any, options: Mapping[str, Any]) -> list[Specification]:
    """Return the specifications among the arguments of :func:`search_faults`. None of them replaces another."""
    given = [system, options.get("protocol"), None if check is system or _has_hosts(system) else check]
    specs = [one for one in given if isinstance(one, Specification)]
    if options.get("nodes") is not None and not isinstance(options["nodes"], Mapping):
        specs = [spec.replace(nodes=options["nodes"]) for spec in specs]
    if always is not None:
        specs.append(Specification(always=always))
    return specs


def _respected_fields(spec: Specification, kinds: Collection[str], options: Mapping[str, Any]) -> list[str]:
    """Return the assumptions of ``spec`` that a simulation with these ``kinds`` of fault and ``options`` keeps."""
    punctual = {*_CRASH_WEIGHTS, "lose_disk", *punctual_kinds(spec.channels)}
    is_network_slow = any(options.get(name) is not None for name in ("latency", "bandwidth", "service_time", "net"))
    is_bound_kept = (spec.max_delay_s or math.inf) >= _USUAL_DELAY_S_MAX and not is_network_slow
    respected = ["max_delay_s"] if is_bound_kept and punctual.issuperset(kinds) else []
    # If the class itself assumes final crashes, other kinds override that assumption, and the verdict says so.
    if not assumptions_of(spec.protocol).restarts or set(kinds) <= {CRASH_STOP, *NETWORK, "pause", "slow_disk", "skew"}:
        respected.append("restarts")
    return respected


def _fault_plan(system: Any, options: Mapping[str, Any], faults: FaultKinds | None, max_down: int | None) -> FaultPlan:
    """Return the faults for the class's fault model, and all its assumptions that the arguments override."""
    protocol = options.get("protocol") or system
    spec = protocol if isinstance(protocol, Specification) else None
    assumed = assumptions_of(spec.protocol if spec else protocol)
    if assumed == Assumptions():
        return FaultPlan(DEFAULT_PROFILE if faults is None else faults, max_down)
    given = {name: options.get(name) for name in ("nodes", "protocol", "others", "channels", "byzantine")}
    with warnings.catch_warnings(action="ignore", category=AssumptionWarning):
        cluster = cluster_arguments(system, **given)
    plan = plan_faults(assumed, faults, max_down, nodes=cluster.size, deviant=len(cluster.others or ()))
    byzantine = given["byzantine"] or (spec and spec.byzantine) or ()
    return plan._replace(broken_assumptions=[*cluster.broken_assumptions(len(byzantine)), *plan.broken_assumptions])


def _seed_list(seeds: Any) -> list[int | str]:
    given = seeds
    if type(seeds) is int:
        first = seeds * int(choose_seed(None))  # the rows of a sweep share no seed
        given = range(first, first + seeds)
    listed = list(islice(given, SEEDS_MAX + 1)) if isinstance(given, Iterable) and not isinstance(given, str) else []
    if not 1 <= len(listed) <= SEEDS_MAX:
        raise BadRequest(f"seeds must be a number from 1 to {SEEDS_MAX:,}, or a list of seeds, got {seeds!r:.60}")
    return listed


def search_faults(
    system: Any,
    workload: Workload | None = None,
    check: Any = None,
    *,
    always: Invariant | Sequence[Invariant] | None = None,
    seeds: int | Iterable[int | str] = 50,
    faults: FaultKinds | None = None,
    max_down: int | None = None,
    schedule: Schedule | None = None,
    **options: Any,
) -> FaultSearchResult:
    """Run a workload under random faults for many seeds, and shrink the faults of the first failure.

    A failed assertion and a node's unhandled exception are violations too. Faults begin with the workload, after the
    first start.

    Args:
        system: The hosts, as for :func:`gostore.simulate_hosts`, or a protocol, as for :func:`gostore.simulate`. If it
            is a :class:`~gostore.Specification`, all its properties are checked. Its ``timers`` and ``crashes`` bound
            only ``gs.explore``.
        workload: An ``async`` function of the cluster. Without it, the clients of the specification's ``ask`` run.
        check: What is evaluated after all faults have healed: a model or plain function for :func:`gostore.check`, or
            an ``async`` function of the cluster that asserts, or returns a result. By default, a history that the
            clients of hosts have recorded is checked against its model. It may also be a specification.
        always: An invariant, or a list of them, which is evaluated on the running nodes after every callback.
        seeds: The number of seeds, or a list of them.
        faults: A profile, or a list of kinds such as ``["kill", "loss"]``, as in ``cluster.random_faults``. The clients
            of hosts are cut off too. The default is the fault model that the class declares, or else ``"swarm"``.
        max_down: The most nodes that are down at a time; by default, what the class tolerates, or a minority.
        schedule: The only faults that each seed runs, which replays a result.
        options: Further arguments for the simulation, such as ``nodes``.

    Returns:
        The result. It is inconclusive if the test raises another exception under faults, if no run with a fault could
        be judged, if no run satisfies ``sometimes``, or if a run stays busy without satisfying ``eventually``.

    Raises:
        BadRequest: An argument is invalid. Any other exception that the test raises without faults propagates.
        ConfigError: The specification has a field that random faults do not respect, such as ``max_delay_s``.
    """
    specs = _specifications(system, check, always, options)
    faults, max_down, broken = _fault_plan(system, options, faults, max_down)
    for spec in specs:
        refuse_unchecked_fields(
            spec, f"search_faults with {faults=}", _respected_fields(spec, kinds_of(faults), options)
        )
    if not callable(workload) and (workload is not None or not specs):
        raise BadRequest(f"workload must be an async function of the cluster, got {workload!r:.60}")
    if isinstance(check, Specification) and not _has_hosts(system):
        check = None
    search = _Search(_cluster_factory(system, options), workload, check, specs)
    with warnings.catch_warnings(action="ignore", category=AssumptionWarning) if broken else nullcontext():
        result = search.over_seeds(_seed_list(seeds), faults, max_down, schedule)
    if broken:
        bounds = {**result.checked.bounds, OVERRIDDEN: list(broken)}
        result = replace(result, checked=replace(result.checked, bounds=bounds))
    if search.false_earlier and not result.violation:
        warnings.warn(search.false_earlier, RuntimeWarning, stacklevel=2)
    return result
