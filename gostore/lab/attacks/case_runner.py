"""Runs and judges the episodes of one attack: random, systematic and staged ones, and replays of their schedules."""

from __future__ import annotations

from collections import deque
from collections.abc import Coroutine, Hashable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from random import Random
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from gostore.lab.attacks.episode import Episode
from gostore.lab.attacks.minimizer import JudgedRun
from gostore.lab.attacks.plan import Ending, Phase, Plan, draw_backlog_plan, draw_plan
from gostore.lab.attacks.schedule import ActionSchedule
from gostore.lab.attacks.schedule_replay import ScheduleReplay
from gostore.lab.attacks.staged_plans import long_plan, staged_plans
from gostore.lab.attacks.systematic_plans import systematic_plans
from gostore.lab.attacks.target import Target
from gostore.lab.checks import Wrong
from gostore.lab.errors import GraderError
from gostore.protocol.topology import NetworkxGraph

if TYPE_CHECKING:
    from gostore.lab.class_under_test import ProtocolSubject

Nodes = int | Mapping[str, Any] | NetworkxGraph

START_COST: Final = 5
"""The CPU time of starting a node, in callbacks."""

BACKLOG_EVERY: Final = 12
"""One in this many episodes has a backlog, which makes it about ten times as long as the others."""

CONTINUED: Final = 0.3
"""The fraction of episodes that continue a plan which has led to a new step."""

RECENT: Final = 4
"""The number of such plans that are continued. Steps that are found late are the rare ones."""

ROUNDS_MAX: Final = 3
"""The most times that the staged plans run, each time with other parts and requests."""

REACTIONS_MAX: Final = 4
"""The most reactions to old messages that are followed up in one plan."""

LONG_RUN: Final = 5_000
"""A failure with more callbacks is too long to minimize. Usually, two nodes answer each other until a deadline."""

TRIAL_CALLBACKS: Final = 10_000
"""The simulator's limit for a trial run, unless the original is somewhat longer."""


class EpisodeCase(NamedTuple):
    """Everything that determines an episode of an attack."""

    nodes: Nodes
    seed: int
    plan: Plan
    ending: Ending = Ending.CALM
    repeats_values: bool = False
    ignored: frozenset[Hashable] = frozenset()
    """The reactions to old messages that do not end a phase."""

    def with_phases(self, index: int, *phases: Phase) -> EpisodeCase:
        """Return this case with ``phases`` in place of the phase ``index``."""
        return self._replace(plan=(*self.plan[:index], *phases, *self.plan[index + 1 :]))


Episodes = Iterator[tuple[EpisodeCase, JudgedRun]]


@dataclass(frozen=True, slots=True)
class CaseRunner:
    """Runs cases on the student's class. ``nodes`` and ``options`` are those of ``attack``; budgets count callbacks."""

    protocol: ProtocolSubject
    target: type[Target]
    nodes: Sequence[Nodes]
    options: Mapping[str, Any]
    ending: Ending = Ending.CALM
    """The ending of the episodes. Staged ones have their own, unless this is ``NONE``."""

    def for_trials(self, original: JudgedRun) -> CaseRunner:
        """Return a runner that limits the length of a run, so that trying a variant of a failure is cheap."""
        limit = max(TRIAL_CALLBACKS, 2 * original.cluster.sim.callbacks if original.cost <= LONG_RUN else 0)
        return replace(self, options={**self.options, "callbacks_max": limit})

    def run(self, case: EpisodeCase) -> tuple[JudgedRun, Episode]:
        with self._simulating(case) as target:
            episode = Episode(target, case.ignored)
            wrong = _judge(target, episode.run(case.plan, case.ending))
        return JudgedRun(target.cluster, tuple(episode.schedule), _cost(target.cluster), wrong), episode

    def replay(self, case: EpisodeCase, schedule: ActionSchedule) -> JudgedRun:
        """Run a schedule in place of a case's plan. Its cluster is not added to those of the check."""
        wrong = None
        with self._simulating(case) as target:
            self.protocol.clusters.pop()
            replay = ScheduleReplay(target)
            with ignoring_other_failures():
                wrong = _judge(target, replay.run(schedule))
        return JudgedRun(target.cluster, tuple(replay.effective), _cost(target.cluster), wrong)

    @contextmanager
    def _simulating(self, case: EpisodeCase) -> Iterator[Target]:
        with self.protocol.simulate(case.nodes, case.seed, **self.options) as cluster:
            target = self.target(cluster, Random(case.seed))
            target.repeats_values = case.repeats_values
            yield target

    def random_episodes(self, rng: Random, budget: float) -> Episodes:
        """Run random plans, and continue those that have led to new steps."""
        target = self.target
        seen: set[Hashable] = set()
        promising: list[EpisodeCase] = []
        spent = episodes = 0
        while spent < budget:
            episodes += 1
            case = EpisodeCase(rng.choice(self.nodes), rng.getrandbits(32), (), self.ending)
            if target.backlog and episodes % BACKLOG_EVERY == 0:
                case = case._replace(nodes=self.nodes[0], plan=draw_backlog_plan(rng, target))
            else:
                if promising and rng.random() < CONTINUED:
                    case = rng.choice(promising[-RECENT:])
                case = case._replace(plan=draw_plan(rng, target, case.plan))
            run, episode = self.run(case)
            yield case, run
            for count, steps in enumerate(episode.steps, 1):
                if not (steps <= seen or case.plan[count - 1].backlog):
                    promising.append(case._replace(plan=case.plan[:count]))
                seen |= steps
            spent += run.cost

    def systematic_episodes(self, rng: Random, budget: float) -> Episodes:
        for nodes, plan in systematic_plans(rng, self.target, self.nodes[0], self.nodes[-1]):
            if budget <= 0:
                return
            case = EpisodeCase(nodes, plan[0].seed, plan, self.ending)
            run, _ = self.run(case)
            yield case, run
            budget -= run.cost

    def staged_episodes(self, rng: Random, budget: float) -> Episodes:
        """Run the staged plans. A plan that a reaction to an old message has cut short runs again after the others."""
        if self.target.phases <= 1:
            return
        for _ in range(ROUNDS_MAX):
            waiting = deque(self._staged_cases(rng))
            while waiting and budget > 0:
                case = waiting.popleft()
                run, episode = self.run(case)
                yield case, run
                budget -= run.cost
                if episode.reaction is not None and len(case.ignored) < REACTIONS_MAX:
                    waiting.append(case._replace(ignored=case.ignored | {episode.reaction}))

    def _staged_cases(self, rng: Random) -> Iterator[EpisodeCase]:
        for staged in staged_plans(rng, self.target, is_fifo=self.options.get("channels") == "fifo"):
            nodes = self.nodes[-1 if staged.needs_large_cluster else 0]
            ending = Ending.NONE if self.ending is Ending.NONE else staged.ending
            yield EpisodeCase(nodes, rng.getrandbits(32), staged.plan, ending, staged.repeats_values)

    def long_episodes(self, seed: int) -> Episodes:
        if self.target.long_run:
            case = EpisodeCase(self.nodes[0], seed, long_plan(seed, self.target))
            yield case, self.run(case)[0]


def _cost(cluster: Any) -> int:
    callbacks: int = cluster.totals_sync()["callbacks"]
    return callbacks + START_COST * len(cluster.events.of_kind("node_started"))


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
def ignoring_other_failures() -> Iterator[None]:
    """End a trial run that fails in another way than the failure which is being shrunk, for example at a limit."""
    try:
        yield
    except GraderError:
        raise
    except Exception:  # a lab's checks may raise anything for a run without the requests that they expect
        return
