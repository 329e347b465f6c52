"""Runs episodes of the adversary within a budget, and reports the simplest plan that fails."""

from __future__ import annotations

from collections.abc import Hashable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from random import Random
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from gostore.core.errors import PolicyError
from gostore.lab.attacks.episode import Episode
from gostore.lab.attacks.plan import Phase, Plan, Restart, Shape, draw_backlog_plan, draw_plan, simpler_phases
from gostore.lab.attacks.systematic_plans import systematic_plans
from gostore.lab.attacks.target import Target
from gostore.lab.checks import Draws, Inconclusive, Wrong

if TYPE_CHECKING:
    from gostore.lab.class_under_test import ProtocolSubject

Nodes = int | Mapping[str, Any]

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


class _NodeFailed(Exception):
    """Ends an attack in which the student's class has raised an exception."""


class _Case(NamedTuple):
    """Everything that determines an episode."""

    nodes: Nodes
    seed: int
    plan: Plan
    options: Mapping[str, Any]

    def with_phases(self, index: int, *phases: Phase) -> _Case:
        """Return this case with ``phases`` in place of the phase ``index``."""
        return self._replace(plan=(*self.plan[:index], *phases, *self.plan[index + 1 :]))


def attack(
    protocol: ProtocolSubject, rng: Draws, target: type[Target], nodes: Sequence[Nodes], *, budget: int, **options: Any
) -> None:
    """Let the adversary attack the student's class, and raise :class:`~gostore.lab.Wrong` for the first failure.

    Each episode runs on one of ``nodes``, which are numbers of nodes or mappings of roles, smallest first. Random
    episodes begin until the nodes have run ``budget`` callbacks, so a grade does not depend on the machine. If the
    target has quorums, systematic episodes follow for at most half as many.

    The failure is shrunk, and unless ``target`` has given it a hint, it gets one that names the kind of fault which
    remains. ``options`` are those of ``protocol.simulate``, such as ``channels="fifo"``.
    """
    allowed = budget * protocol.attack_share
    with suppress(_NodeFailed):  # the grader reports the exception
        _search_randomly(protocol, rng, target, nodes, allowed, options)
        spent = 0
        for cluster, plan in systematic_plans(Random(rng.number), target, nodes[0], nodes[-1]):
            if spent >= SYSTEMATIC_SHARE * allowed:
                break
            spent += _cost(_try(protocol, target, _Case(cluster, plan[0].seed, plan, options)))


def _search_randomly(
    protocol: ProtocolSubject,
    rng: Random,
    target: type[Target],
    nodes: Sequence[Nodes],
    budget: float,
    options: Mapping[str, Any],
) -> None:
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
        episode = _try(protocol, target, case)
        for count, steps in enumerate(episode.steps, 1):
            if not (steps <= seen or case.plan[count - 1].backlog):
                promising.append(case._replace(plan=case.plan[:count]))
            seen |= steps
        spent += _cost(episode)


def _try(protocol: ProtocolSubject, target: type[Target], case: _Case) -> Episode:
    """Return an episode that has passed. Otherwise raise its shrunk failure, or :class:`_NodeFailed`."""
    try:
        episode = _run(protocol, target, case)
    except Inconclusive:
        raise
    except Wrong:
        _report(protocol, target, case)
        raise
    if episode.cluster.failures:
        raise _NodeFailed
    return episode


def _cost(episode: Episode) -> int:
    callbacks: int = episode.cluster.totals_sync()["callbacks"]
    return callbacks + START_COST * len(episode.cluster.events.of_kind("node_started"))


def _run(protocol: ProtocolSubject, target: type[Target], case: _Case) -> Episode:
    """Run one episode. A violation of safety is reported before a lack of progress, which may be its consequence."""
    with protocol.simulate(case.nodes, case.seed, **case.options) as cluster:
        episode = Episode(target(cluster, Random(case.seed)))
        try:
            cluster.run(episode.run(case.plan))
        except Wrong:
            episode.target.judge()
            raise
    if not cluster.failures:
        episode.target.judge()
    return episode


def _fails(protocol: ProtocolSubject, target: type[Target], case: _Case) -> bool:
    """Return whether an episode shows a violation. Its cluster is not kept."""
    try:
        with suppress(Inconclusive, PolicyError):
            _run(protocol, target, case)
    except Wrong:
        return True
    finally:
        protocol.clusters.pop()
    return False


def _report(protocol: ProtocolSubject, target: type[Target], case: _Case) -> None:
    """Shrink a failing episode, and run it once more, because a diagram shows the last run."""
    for index in reversed(range(len(case.plan))):
        if _fails(protocol, target, shorter := case.with_phases(index)):
            case = shorter
            continue
        for change in simpler_phases(case.plan[index]):
            if _fails(protocol, target, simpler := case.with_phases(index, replace(case.plan[index], **change))):
                case = simpler
    try:
        _run(protocol, target, case)
    except Wrong as wrong:
        wrong.hint = wrong.hint or _hint(case.plan)
        raise


def _hint(plan: Plan) -> str:
    """Return the hint for the rarest kind of fault in a shrunk plan, or "" if it has none.

    Restarts and concurrent requests often only set the scene for each other, so a plan with both gets both hints.
    """
    restarts = any(phase.restart is not Restart.NONE for phase in plan)
    is_concurrent = any(phase.concurrency > 1 or phase.stale_requests > 1 for phase in plan)
    hints = (
        (BACKLOG, any(phase.backlog for phase in plan)),
        (UNSAVED, any(phase.crashes_unsaved for phase in plan)),
        (FORGOTTEN, any(phase.crashes_members for phase in plan)),
        (DUPLICATED, any(phase.duplicates for phase in plan)),
        (OVERTAKEN, any(phase.resumes for phase in plan)),
        (f"{RESTARTED} {CONCURRENT}", restarts and is_concurrent),
        (RESTARTED, restarts),
        (CONCURRENT, is_concurrent),
        (LATE, any(phase.hold or phase.release or phase.replays for phase in plan)),
        (PAUSED, any(phase.pauses for phase in plan)),
        (PARTITION, any(phase.shape is not Shape.ALL for phase in plan)),
    )
    return next((hint for hint, applies in hints if applies), "")
