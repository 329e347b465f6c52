"""Searches seeds and fault schedules for a failure of simulated hosts or of a protocol, and shrinks the schedule.

Each seed gets up to five runs:

1. A run without faults reveals when the nodes change files and send messages.
2. A node crashes at one of those moments, which a random time would rarely hit. Random faults follow, because the
   damage may show only after another crash.
3. If that node changed files while it recovered, it crashes again during one of those changes.
4. The whole schedule is random, and begins just after a message.
5. For half of a protocol's seeds, the same schedule begins before the first request, so that it hits the first message.

This module only chooses the faults. :mod:`gostore.sim.fault_trials` performs and judges each run.
"""

from __future__ import annotations

import inspect
import math
import warnings
from collections import Counter
from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Mapping, Sequence
from contextlib import nullcontext
from dataclasses import replace
from functools import partial
from itertools import islice
from numbers import Real
from random import Random
from typing import TYPE_CHECKING, Any, Final

from gostore.check.predicates import Invariant, subject_of
from gostore.check.shrinking import minimal_subset
from gostore.check.specification import Specification
from gostore.cluster_arguments import cluster_arguments
from gostore.core.default_seed import choose_seed
from gostore.core.errors import BadRequest
from gostore.core.verdict import (
    CheckCoverage,
)
from gostore.faults.assumed_faults import DEFAULT_PROFILE, FaultPlan, plan_faults, punctual_kinds
from gostore.faults.generators import KINDS, LASTING_S, NETWORK, FaultKinds, kinds_of
from gostore.faults.nemesis import CRASH_STOP, Step
from gostore.faults.scripted_scenario import PlannedStep, Schedule, read_schedule
from gostore.protocol.assumptions import OVERRIDDEN, Assumptions, AssumptionWarning, assumptions_of
from gostore.sim import simulate
from gostore.sim.fault_search_result import NOT_EVALUATED, FaultSearchResult, Moment, Trial
from gostore.sim.fault_trials import TrialRunner, Workload
from gostore.sim.host_cluster import simulate_hosts
from gostore.sim.host_program import Host
from gostore.sim.protocol_cluster import SimProtocolCluster
from gostore.sim.watched_run import refuse_unchecked_fields
from gostore.system.browser_stubs import refuse_without

if TYPE_CHECKING:
    from gostore.protocol import NodesArgument
    from gostore.public_types import Property, ProtocolOrSpecification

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


class _Search:
    """Chooses the schedules that ``trials`` runs, and shrinks the first one that fails."""

    def __init__(self, trials: TrialRunner) -> None:
        self._trials = trials
        self._crashes: Counter[Hashable] = Counter()

    def runs_of(self, seed: int | str, faults: FaultKinds, max_down: int | None) -> Iterator[Trial]:
        calm = self._trials.run(seed, [])
        if calm.error is not None and not calm.violation:
            raise calm.error
        yield calm
        cluster = calm.cluster
        clients = calm.cluster._client_machines
        rng = Random(f"fault search {seed}")
        messages = calm.moments("send", "saved", "reply")
        draw = partial(cluster._draw_faults, rng, max(calm.duration_s, SCHEDULE_S_MIN), faults, max_down, clients)
        steps = draw()
        kinds = [kind for kind in _CRASH_WEIGHTS if kind in kinds_of(faults)]
        targets = calm.during_workload(calm.file_changes)
        if messages and (not targets or rng.random() < _MESSAGE_SHARE):
            targets = messages
        if kinds and targets and max_down != 0:
            crash = self._aim(rng, targets, kinds)
            later = draw(crashed=[crash.arguments["node"]]) if crash.word == CRASH_STOP else steps
            aimed = self._trials.run(seed, [crash, *_moved(later, crash.until_s)])
            yield aimed
            if recovery := aimed.changes_in_recovery(crash):
                yield self._trials.run(seed, [crash, self._aim(rng, recovery, kinds)])
        if cluster._has_effect(steps, clients):
            start_s = rng.choice(messages).at_s if messages else rng.uniform(0, calm.duration_s)
            first_s = min(step.at_s for step in steps)
            yield self._trials.run(seed, _moved(steps, min(0.0, start_s - first_s)))
            if isinstance(cluster, SimProtocolCluster) and rng.random() < 0.5:
                yield self._trials.run(seed, _moved(steps, -first_s))

    def over_seeds(
        self, seeds: Sequence[int | str], faults: FaultKinds, max_down: int | None, schedule: Schedule | None
    ) -> FaultSearchResult:
        """Try the seeds until a run fails."""
        needs_faults = bool(kinds_of(faults)) and schedule is None
        bounds = {"seeds": len(seeds), "faults": faults if schedule is None else "the given schedule"}
        judged: Trial | None = None
        for seed in seeds:
            self._trials.seen["seeds"] += 1
            for run in self.runs_of(seed, faults, max_down) if schedule is None else [self._trials.run(seed, schedule)]:
                if run.ends_search:
                    return self.result(self.shrink(run) if schedule is None else run, bounds)
                if not run.reason and (run.schedule or not needs_faults):
                    judged = run
        if judged is None:
            return self.result(run, bounds, f"the profile {faults!r} has no fault for this cluster; choose another")
        if self._trials.unreached:
            return self.result(
                judged, bounds, f"{subject_of('sometimes', self._trials.unreached[0])} was true in no run"
            )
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

    def shrink(self, failed: Trial) -> Trial:
        """Return a run with fewer faults that has the same symptom. It is inconclusive if it does not repeat."""

        def fails(steps: list[Any]) -> bool:
            return self._trials.run(failed.seed, steps).symptom == failed.symptom

        run = self._trials.run(failed.seed, minimal_subset(failed.schedule, fails)[0])
        if run.symptom == failed.symptom:
            return replace(run, shrunk_from=failed.schedule)
        problem = (failed.violation or failed.reason).partition("\n")[0]
        reason = f"a failure did not repeat; find the cause with gs.check_determinism. It was: {problem}"
        return replace(failed, violation="", reason=reason)

    def result(self, run: Trial, bounds: Mapping[str, Any], reason: str = "") -> FaultSearchResult:
        if self._trials.skipped:
            bounds = {**bounds, NOT_EVALUATED: self._trials.skipped}
        checked = CheckCoverage(tuple(self._trials.properties), bounds, self._trials.seen)
        schedules = run.schedule, run.shrunk_from or run.schedule
        return FaultSearchResult(run.violation, run.reason or reason, checked, run.seed, *schedules, run.cluster, run)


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


def _refuse_broken_fields(
    spec: Specification, faults: FaultKinds, schedule: Schedule | None, options: Mapping[str, Any]
) -> None:
    """Raise :class:`ConfigError` for a field of ``spec`` that ``schedule``, or else random ``faults``, may break."""
    if schedule is None:
        runner = f"search_faults with {faults=}"
        kinds: Sequence[str] = kinds_of(faults)
    else:
        kinds = _kinds_in(schedule, spec.max_delay_s)
        runner = f"search_faults with a schedule that has the faults {kinds}"
    refuse_unchecked_fields(spec, runner, _respected_fields(spec, kinds, options))


def _kinds_in(schedule: Schedule, max_delay_s: float | None) -> list[str]:
    """Return the kinds of fault in a schedule. Delays count only if together they may exceed ``max_delay_s``."""
    steps = read_schedule(schedule, math.inf, math.inf)
    words = dict.fromkeys("kill" if step.word == "restart" else step.word for step in steps)
    longest_s = _USUAL_DELAY_S_MAX + sum(_longest_delay_s(step) for step in steps if step.word == "delay")
    if max_delay_s is not None and longest_s <= max_delay_s:
        words.pop("delay", None)
    return [word for word in words if word in KINDS]


def _longest_delay_s(step: PlannedStep | Step) -> float:
    """Return the sum of the delay and the jitter of a fault ``delay``, whose other arguments name nodes."""
    keywords = step.arguments if isinstance(step, Step) else step.options
    positional = () if isinstance(step, Step) else step.arguments
    seconds = [*positional, keywords.get("delay_s"), keywords.get("jitter_s")]
    return sum(float(one) for one in seconds if isinstance(one, Real))


def _fault_plan(
    system: Any, options: Mapping[str, Any], faults: FaultKinds | None, max_down: int | None, schedule: Schedule | None
) -> FaultPlan:
    """Return the faults for the class's fault model, and all its assumptions that the arguments override."""
    protocol = options.get("protocol") or system
    spec = protocol if isinstance(protocol, Specification) else None
    assumed = assumptions_of(spec.protocol if spec else protocol)
    if assumed == Assumptions():
        return FaultPlan(DEFAULT_PROFILE if faults is None else faults, max_down)
    given = {name: options.get(name) for name in ("nodes", "protocol", "others", "channels", "byzantine")}
    with warnings.catch_warnings(action="ignore", category=AssumptionWarning):
        cluster = cluster_arguments(system, **given)
    plan_for = partial(plan_faults, assumed, max_down=max_down, nodes=cluster.size, deviant=len(cluster.others or ()))
    plan = plan_for(faults)
    by_faults = plan.broken_assumptions
    if schedule is not None:
        by_faults = plan_for(_kinds_in(schedule, assumed.max_delay_s)).broken_assumptions
    byzantine = given["byzantine"] or (spec and spec.byzantine) or ()
    return plan._replace(broken_assumptions=[*cluster.broken_assumptions(len(byzantine)), *by_faults])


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
    system: ProtocolOrSpecification | NodesArgument,
    workload: Workload | None = None,
    check: Property | Specification | None = None,
    *,
    always: Invariant | Sequence[Invariant] | None = None,
    seeds: int | Iterable[int | str] = 50,
    faults: FaultKinds | None = None,
    max_down: int | None = None,
    schedule: Schedule | None = None,
    **options: object,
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
        seeds: The number of seeds, counting from 0, or a list of them. Within a row of a sweep, the count begins at the
            row's seed times this number, so that no two rows share a seed.
        faults: A profile, or a list of kinds such as ``["kill", "loss"]``, as in ``cluster.random_faults``. The clients
            of hosts are cut off too. The default is the fault model that the class declares, or else ``"swarm"``.
        max_down: The most nodes that are down at a time; by default, what the class tolerates, or a minority.
        schedule: The only faults that each seed runs, which replays a result.
        **options: Further arguments for the simulation, such as ``nodes``.

    Returns:
        The result. It is inconclusive if the test raises another exception under faults, if no run with a fault could
        be judged, if no run satisfies ``sometimes``, or if a run stays busy without satisfying ``eventually``.

    Raises:
        BadRequest: An argument is invalid. Any other exception that the test raises without faults propagates.
        ConfigError: The specification has a field that the faults do not respect, such as ``max_delay_s``.
    """
    specs = _specifications(system, check, always, options)
    faults, max_down, broken = _fault_plan(system, options, faults, max_down, schedule)
    for spec in specs:
        _refuse_broken_fields(spec, faults, schedule, options)
    if not callable(workload) and (workload is not None or not specs):
        raise BadRequest(f"workload must be an async function of the cluster, got {workload!r:.60}")
    if isinstance(check, Specification) and not _has_hosts(system):
        check = None
    trials = TrialRunner(_cluster_factory(system, options), workload, check, specs)
    with warnings.catch_warnings(action="ignore", category=AssumptionWarning) if broken else nullcontext():
        result = _Search(trials).over_seeds(_seed_list(seeds), faults, max_down, schedule)
    if broken:
        bounds = {**result.checked.bounds, OVERRIDDEN: list(broken)}
        result = replace(result, checked=replace(result.checked, bounds=bounds))
    warning = trials.false_earlier or trials.raised_earlier
    if warning and not result.violation:
        warnings.warn(warning, RuntimeWarning, stacklevel=2)
    return result
