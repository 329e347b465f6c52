"""Runs episodes of the adversary within a budget, and reports the simplest run that fails."""

from __future__ import annotations

from collections.abc import Coroutine, Hashable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from itertools import chain
from random import Random
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from gostore.lab.attacks.episode import Episode
from gostore.lab.attacks.minimizer import JudgedRun, ScheduleMinimizer
from gostore.lab.attacks.plan import Phase, Plan, Shape, draw_backlog_plan, draw_plan, simpler_phases
from gostore.lab.attacks.schedule import ActionSchedule, CrashNode, DeliverMessage, PauseNode, RestartNodes, has_action
from gostore.lab.attacks.schedule_replay import ScheduleReplay
from gostore.lab.attacks.systematic_plans import systematic_plans
from gostore.lab.attacks.target import Target
from gostore.lab.checks import Draws, Inconclusive, Wrong
from gostore.lab.errors import GraderError
from gostore.protocol.topology import NetworkxGraph

if TYPE_CHECKING:
    from gostore.lab.class_under_test import ProtocolSubject

Nodes = int | Mapping[str, Any] | NetworkxGraph

START_COST: Final = 5
"""The CPU time of starting a node, in callbacks."""

SYSTEMATIC_SHARE: Final = 0.5
"""The most callbacks that the systematic plans add to the budget of the random ones, as a fraction of it."""

BACKLOG_EVERY: Final = 12
"""One in this many episodes has a backlog, which makes it about ten times as long as the others."""

CONTINUED: Final = 0.3
"""The fraction of episodes that continue a plan which has led to a new step."""

RECENT: Final = 4
"""The number of such plans that are continued. Steps that are found late are the rare ones."""

CRASH_FREE_SHARE: Final = 0.5
"""The fraction of the budget with which a failure that has crashes is sought again without any."""

GRADING_BUDGET: Final = 5_000
"""The callbacks that a grade spends on removing needless faults from a failure."""

MINIMIZING_BUDGET: Final = 40_000
"""The callbacks that are spent on minimizing a failure when the student opens it: a few seconds."""

LONG_RUN: Final = 5_000
"""A failure with more callbacks is too long to minimize. Usually, two nodes answer each other until a deadline."""

TRIAL_CALLBACKS: Final = 10_000
"""The simulator's limit for a trial run, unless the original is somewhat longer; see :meth:`_Case.as_trial`."""

SEARCHES_MAX: Final = 4
"""The number of searches for a failure that can replace a long one. Each ends at its first long run."""

UNSAVED: Final = (
    "A node crashed at the instant at which it sent a message or a reply. Had it saved everything that this depends "
    "on? Call me.save first."
)
FORGOTTEN: Final = (
    "A node crashed after it had responded. Compare what it had told others with what it knows now. Is all of "
    "that saved, and restored from me.saved?"
)
BACKLOG: Final = (
    "A node was cut off and got more requests than the others completed. When it catches up, what happens to those of "
    "its entries that conflict with theirs?"
)
CONCURRENT: Final = (
    "One node had several requests at the same time. Which state do they share, and can it change "
    "between two steps of a request, or across an await?"
)
RESTARTED: Final = (
    "Nodes restarted, and then others acted first. Did a node lose state, or did it follow a node whose "
    "state was older?"
)
STOPPED: Final = "A node crashed and stayed down. What did only that node know, and who still waits for it?"
LATE: Final = "A message was lost, late or duplicated. Does its receiver check its term, round or ID?"
OVERTAKEN: Final = (
    "A message arrived after other nodes had proceeded without it. Does its receiver check that the term, ballot or "
    "request is still current, also after an await, and does it remember what it has granted meanwhile?"
)
DUPLICATED: Final = "A minority of the nodes got each other's messages twice. Do you count replies, or their senders?"
PAUSED: Final = "Several timers expired at the same instant, after a pause. Does each check whether it still applies?"
PARTITION: Final = (
    "Some nodes could not reach each other. What did each node know when it acted without the others, and "
    "which check should have stopped it?"
)


class _Case(NamedTuple):
    """Everything that determines an episode."""

    nodes: Nodes
    seed: int
    plan: Plan
    options: Mapping[str, Any]

    def with_phases(self, index: int, *phases: Phase) -> _Case:
        """Return this case with ``phases`` in place of the phase ``index``."""
        return self._replace(plan=(*self.plan[:index], *phases, *self.plan[index + 1 :]))

    def as_trial(self, original: JudgedRun) -> _Case:
        """Return this case with a limit on its length, so that trying a variant of a failure is cheap."""
        limit = max(TRIAL_CALLBACKS, 2 * original.cluster.sim.callbacks if original.cost <= LONG_RUN else 0)
        return self._replace(options={**self.options, "callbacks_max": limit})


def attack(
    protocol: ProtocolSubject, rng: Draws, target: type[Target], nodes: Sequence[Nodes], *, budget: int, **options: Any
) -> None:
    """Let the adversary attack the student's class, and raise :class:`~gostore.lab.Wrong` for the first failure.

    Each episode runs on one of ``nodes``, which are numbers, graphs or mappings of roles, smallest first. Random
    episodes begin until the nodes have run ``budget`` callbacks, so a grade does not depend on the machine. If the
    target has quorums, systematic episodes follow for at most half as many.

    The failure is shrunk, and unless ``target`` has given it a hint, it gets one that names a kind of fault which
    it needs. ``options`` are those of ``protocol.simulate``, such as ``channels="fifo"``.
    """
    allowed = budget * protocol.attack_share
    episodes = chain(
        _random_episodes(protocol, rng, target, nodes, allowed, options),
        _systematic_episodes(protocol, Random(rng.number), target, nodes, SYSTEMATIC_SHARE * allowed, options),
    )
    for case, run in episodes:
        if isinstance(run.wrong, Inconclusive):
            raise run.wrong
        if run.symptom is None:
            continue
        if protocol.minimizes or run.wrong is not None:
            run = _diagnose(protocol, target, case, run, allowed)
        if run.wrong is not None:
            raise run.wrong
        return  # the grader reports the exception of the student's class


def _systematic_episodes(
    protocol: ProtocolSubject,
    rng: Random,
    target: type[Target],
    nodes: Sequence[Nodes],
    budget: float,
    options: Mapping[str, Any],
) -> Iterator[tuple[_Case, JudgedRun]]:
    spent = 0
    for cluster, plan in systematic_plans(rng, target, nodes[0], nodes[-1]):
        if spent >= budget:
            return
        case = _Case(cluster, plan[0].seed, plan, options)
        run, _ = _run(protocol, target, case)
        yield case, run
        spent += run.cost


def _random_episodes(
    protocol: ProtocolSubject,
    rng: Random,
    target: type[Target],
    nodes: Sequence[Nodes],
    budget: float,
    options: Mapping[str, Any],
) -> Iterator[tuple[_Case, JudgedRun]]:
    """Run random plans, and continue those that have led to new steps."""
    seen: set[Hashable] = set()
    promising: list[_Case] = []
    spent = episodes = 0
    while spent < budget:
        episodes += 1
        case = _Case(rng.choice(nodes), rng.getrandbits(32), (), options)
        if target.backlog and episodes % BACKLOG_EVERY == 0:
            case = case._replace(nodes=nodes[0], plan=draw_backlog_plan(rng, target))
        else:
            if promising and rng.random() < CONTINUED:
                case = rng.choice(promising[-RECENT:])
            case = case._replace(plan=draw_plan(rng, target, case.plan))
        run, episode = _run(protocol, target, case)
        yield case, run
        for count, steps in enumerate(episode.steps, 1):
            if not (steps <= seen or case.plan[count - 1].backlog):
                promising.append(case._replace(plan=case.plan[:count]))
            seen |= steps
        spent += run.cost


def _cost(cluster: Any) -> int:
    callbacks: int = cluster.totals_sync()["callbacks"]
    return callbacks + START_COST * len(cluster.events.of_kind("node_started"))


def _run(protocol: ProtocolSubject, target: type[Target], case: _Case) -> tuple[JudgedRun, Episode]:
    with protocol.simulate(case.nodes, case.seed, **case.options) as cluster:
        episode = Episode(target(cluster, Random(case.seed)))
        wrong = _judge(episode.target, episode.run(case.plan))
    return JudgedRun(cluster, tuple(episode.schedule), _cost(cluster), wrong), episode


def _replay(protocol: ProtocolSubject, target: type[Target], case: _Case, schedule: ActionSchedule) -> JudgedRun:
    """Run a schedule in place of a case's plan. Its cluster is not added to those of the check."""
    wrong = None
    with protocol.simulate(case.nodes, case.seed, **case.options) as cluster:
        protocol.clusters.pop()
        replay = ScheduleReplay(target(cluster, Random(case.seed)))
        with _ignoring_other_failures():
            wrong = _judge(replay.target, replay.run(schedule))
    return JudgedRun(cluster, tuple(replay.effective), _cost(cluster), wrong)


def _judge(target: Target, run: Coroutine[Any, Any, None]) -> Wrong | None:
    """Return the failure of a run. A violation of safety goes before a lack of progress, which may follow from it."""
    wrong = None
    try:
        target.cluster.run(run)
    except Wrong as error:
        wrong = error
    try:
        if wrong is not None or not target.cluster.failures:
            target.judge()
    except Wrong as error:
        wrong = error
    return wrong


@contextmanager
def _ignoring_other_failures() -> Iterator[None]:
    """End a trial run that fails in another way than the failure which is being shrunk, for example at a limit."""
    try:
        yield
    except GraderError:
        raise
    except Exception:  # a lab's checks may raise anything for a run without the requests that they expect
        return


def _diagnose(protocol: ProtocolSubject, target: type[Target], case: _Case, run: JudgedRun, budget: float) -> JudgedRun:
    """Shrink a failed episode and give it a hint. Its cluster becomes the check's last one, which a diagram shows."""
    earlier, was_shown = protocol.clusters[:-1], protocol.shown
    protocol.shown = True  # the states of the nodes are computed from a recording
    try:
        if run.cost > LONG_RUN and run.is_violation:
            case, run = _find_shorter(protocol, target, case, run, budget)
        if run.cost <= LONG_RUN and (recorded := _run(protocol, target, case)[0]).symptom == run.symptom:
            run = recorded
        case, run = _shrink_plan(protocol, target, case, run)
        if has_action(run.schedule, CrashNode):
            target, case, run = _avoid_crashes(protocol, target, case, run, CRASH_FREE_SHARE * budget)
        minimizer = ScheduleMinimizer(run, partial(_replay, protocol, target, case.as_trial(run)))
        minimizer.remove_faults(GRADING_BUDGET * protocol.attack_share)
        hint = "" if run.wrong is None else run.wrong.hint or _hint(case.plan, minimizer)
        if protocol.minimizes:
            minimizer.remove_steps(MINIMIZING_BUDGET)
    finally:
        protocol.shown = was_shown
    run = minimizer.best
    protocol.clusters[:], protocol.minimized = [*earlier, run.cluster], run.cluster
    if run.wrong is not None:
        run.wrong.hint = hint
    return run


def _shrink_plan(
    protocol: ProtocolSubject, target: type[Target], case: _Case, run: JudgedRun
) -> tuple[_Case, JudgedRun]:
    """Remove whole phases and kinds of faults. The adversary adapts the rest, which a fixed schedule cannot do."""

    def adopt(simpler: _Case) -> bool:
        nonlocal case, run
        with _ignoring_other_failures():
            other, _ = _run(protocol, target, simpler.as_trial(run))
            protocol.clusters.pop()
            if other.symptom == run.symptom or (other.is_violation and run.wrong is not None):
                case, run = simpler, other
        return case is simpler

    for index in reversed(range(len(case.plan))):
        if not adopt(case.with_phases(index)):
            for change in simpler_phases(case.plan[index]):
                adopt(case.with_phases(index, replace(case.plan[index], **change)))
    return case, run


def _find_shorter(
    protocol: ProtocolSubject, target: type[Target], case: _Case, run: JudgedRun, budget: float
) -> tuple[_Case, JudgedRun]:
    """Return any short violation in place of a long one, if a few more searches find one."""
    rng, options = Random(case.seed), case.as_trial(run).options
    for _ in range(SEARCHES_MAX):
        with _ignoring_other_failures():
            for found in _random_episodes(protocol, rng, target, [case.nodes], budget / SEARCHES_MAX, options):
                if found[1].is_violation and found[1].cost <= LONG_RUN:
                    return found
    return case, run


def _avoid_crashes(
    protocol: ProtocolSubject, target: type[Target], case: _Case, run: JudgedRun, budget: float
) -> tuple[type[Target], _Case, JudgedRun]:
    """Return the same failure without crashes, if a short search finds one. A restart may merely have set a timer."""
    crash_free: Any = type(target.__name__, (target,), {"faults": replace(target.faults, max_down=0)})
    options = case.as_trial(run).options
    with _ignoring_other_failures():
        for found in _random_episodes(protocol, Random(case.seed), crash_free, [case.nodes], budget, options):
            if found[1].symptom == run.symptom:
                return crash_free, *_shrink_plan(protocol, crash_free, *found)
    return target, case, run


def _hint(plan: Plan, minimizer: ScheduleMinimizer) -> str:
    """Return the hint for the rarest kind of fault that a failure needs, or "" if it needs none.

    The minimized run says whether a fault is needed, and the plan says how it was aimed. Restarts and concurrent
    requests often only set the scene for each other, so a run with both gets both hints.
    """
    schedule = minimizer.best.schedule
    restarts = has_action(schedule, RestartNodes)
    has_copies = any(isinstance(action, DeliverMessage) and action.is_copy for action in schedule)
    needs_network = minimizer.needs_network_faults()
    is_concurrent = any(phase.concurrency > 1 or phase.stale_requests > 1 for phase in plan)
    hints = (
        (BACKLOG, needs_network and any(phase.backlog for phase in plan)),
        (UNSAVED, restarts and any(phase.crashes_unsaved for phase in plan) and minimizer.needs_interrupted_save()),
        (FORGOTTEN, restarts and any(phase.crashes_members or phase.crashes_unsaved for phase in plan)),
        (DUPLICATED, has_copies and any(phase.duplicates for phase in plan)),
        (OVERTAKEN, needs_network and any(phase.resumes for phase in plan)),
        (f"{RESTARTED} {CONCURRENT}", restarts and is_concurrent),
        (RESTARTED, restarts),
        (STOPPED, has_action(schedule, CrashNode)),
        (CONCURRENT, is_concurrent),
        (LATE, needs_network and any(phase.hold or phase.release or phase.replays for phase in plan)),
        (PAUSED, has_action(schedule, PauseNode)),
        (PARTITION, needs_network and any(phase.shape is not Shape.ALL for phase in plan)),
    )
    return next((hint for hint, applies in hints if applies), "")
