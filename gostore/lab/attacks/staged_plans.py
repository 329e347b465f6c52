"""Plans that make messages stale, or leave work unfinished, in each way that the fault model allows.

Their phases name nodes by *parts*. Part 0, the protagonist, is the node that acted last when the first such phase
begins, so after a calm phase it is the leader, if there is one. The other parts are drawn from the seed.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from itertools import chain, zip_longest
from random import Random
from typing import Final, NamedTuple

from gostore.lab.attacks.plan import Ending, Phase, Plan, Restart, Shape, draw_plan
from gostore.lab.attacks.target import Target

STEPS: Final = (0, 1, 2)
"""The rounds after which a request is interrupted: before and within its first exchange, and before the second."""

CRASH_STEPS: Final = (2, 0, 2, 4, 2, 2)
"""The same for a crash. The second exchange usually changes state, so it is tried with several random requests."""

BURST: Final = 12
"""The number of requests that put a minority further ahead than the others get in the rest of a plan."""

MOMENT: Final = 0.03
"""A fraction of a timeout in which a few rounds pass, but hardly a timer expires."""

COMPANIONS: Final = 4
"""The number of nodes that are tried as the only witness of a crashed node."""


class StagedPlan(NamedTuple):
    """A plan with the settings of its episode."""

    plan: Plan
    ending: Ending = Ending.CALM
    needs_large_cluster: bool = False
    repeats_values: bool = False


def staged_plans(rng: Random, target: type[Target], *, is_fifo: bool) -> Iterator[StagedPlan]:
    """Yield one plan of each family in turn, so that a small budget still reaches them all."""
    calm = Phase(rng.getrandbits(32))
    families = [_unfinished_work(rng, calm, target), _repeated_values(rng, target)]
    if target.faults.max_down:
        families.append(_interrupting_crashes(rng, calm, target))
    if target.faults.has_delays and not is_fifo:
        families.append(_stale_quorums(calm, target) if target.has_quorums else _stale_exchanges(calm, target))
    return filter(None, chain.from_iterable(zip_longest(*families)))


def long_plan(seed: int, target: type[Target]) -> Plan:
    """Return a plan in which one node gets the same kind of request again and again."""
    series = Phase(seed, Shape.PROTAGONIST, requests=target.long_run, is_series=True)
    return (Phase(seed), series) if target.has_quorums else (series,)


def _only(calm: Phase, *links: tuple[int, int], requests: int = 0, duration: float = MOMENT) -> Phase:
    """Return a short phase in which only these links work, and the protagonist gets ``requests`` at once."""
    return replace(calm, shape=Shape.LINKS, links=links, requests=requests, concurrency=requests, duration=duration)


def _attempt(calm: Phase, steps: int) -> Phase:
    return replace(calm, shape=Shape.PROTAGONIST, steps=steps, is_stepwise=True, duration=0.3)


def _stale_quorums(calm: Phase, target: type[Target]) -> Iterator[StagedPlan]:
    exposure = replace(calm, shape=Shape.SUSPECT)
    replaced = replace(calm, shape=Shape.ISOLATE, parts=(0,))
    catching_up = replace(calm, duration=0.3, requests=0)
    comeback = replace(calm, shape=Shape.QUORUM, parts=(0, 2, 3), restart=Restart.ALL)
    yield StagedPlan((calm, replace(comeback, probes=True), exposure))

    # The protagonist and a minority are overruled, and it then returns with another minority.
    overruled = _only(calm, (0, 1), (1, 0), requests=BURST), replace(replaced, parts=(0, 1))
    minority = replace(_only(calm, (0, 2), (2, 0), requests=1), probes=True)
    plan = calm, *overruled, catching_up, comeback, minority, replace(replaced, parts=(0, 2))
    yield StagedPlan(plan, needs_large_cluster=True)

    # The node that has got the most is the last whose replies arrive, so the protagonist acts on outdated knowledge.
    sent = _only(calm, (0, 1), (0, 2), requests=target.backlog or 2), _only(calm, (0, 1), requests=3)
    replies = _only(calm, (2, 0), (0, 1), duration=0.2), _only(calm, (1, 0))
    yield StagedPlan((calm, *sent, *(replace(phase, flushes=True) for phase in replies), replaced))

    yield StagedPlan((calm, replace(replaced, probes=True), replace(catching_up, requests=1, probes=True), exposure))
    yield StagedPlan((calm, replace(calm, restart=Restart.ALL, probes=True), exposure))
    yield StagedPlan((calm, calm, replace(_only(calm, (0, 1), (1, 0), requests=1), probes=True), replaced))


def _stale_exchanges(calm: Phase, target: type[Target]) -> Iterator[StagedPlan]:
    exposure = replace(calm, shape=Shape.SUSPECT, duration=1.0)
    whole = replace(calm, shape=Shape.PROTAGONIST, duration=0.3)
    again = replace(whole, probes=True)
    yield StagedPlan((whole, again, exposure))
    yield StagedPlan((replace(calm, duration=0.3), replace(calm, duration=0.3, probes=True), exposure))
    if target.faults.max_down:
        yield StagedPlan((whole, replace(again, restart=Restart.ALL), exposure))
    for steps in STEPS:
        yield StagedPlan((_attempt(calm, steps), _only(calm, duration=1.0), again, exposure))


def _interrupting_crashes(rng: Random, calm: Phase, target: type[Target]) -> Iterator[StagedPlan]:
    """Yield plans in which only one node gets the last messages of the protagonist before its crash."""
    if not target.faults.restarts:
        silence = replace(_only(calm, duration=1.0), loses=True)
        for witness in range(1, COMPANIONS + 1):
            last = replace(_only(calm, (0, witness), requests=1, duration=0.2), loses=True, ends_in_crash=True)
            yield StagedPlan((replace(silence, requests=1, concurrency=1), last, silence))
        return
    retry = replace(calm, shape=Shape.PROTAGONIST, duration=0.3)
    if target.has_quorums:
        retry = replace(calm, shape=Shape.QUORUM, parts=(0, 2, 3), restart=Restart.MEMBERS)
    for steps in CRASH_STEPS:
        retry = replace(retry, seed=rng.getrandbits(32))
        attempt = replace(retry, steps=steps, is_stepwise=True, ends_in_crash=True)
        yield StagedPlan((attempt, replace(_only(calm, (0, 1)), flushes=True), retry))


def _unfinished_work(rng: Random, calm: Phase, target: type[Target]) -> Iterator[StagedPlan]:
    """Yield plans whose interrupted work must complete under load, or while nodes stay down."""
    endings: list[Ending] = []
    if target.load_interval_s:
        endings.append(Ending.LOAD)
    if target.has_outages:
        endings.append(Ending.OUTAGE)
    for ending in endings:
        yield StagedPlan(draw_plan(rng, target)[:2], ending, needs_large_cluster=ending is Ending.OUTAGE)
    for steps in STEPS:
        for ending in endings:
            # A protocol with a leader needs a calm phase first, but one that decides only once must not have it.
            prelude = (calm,) if target.has_quorums and steps else ()
            yield StagedPlan((*prelude, _attempt(calm, steps)), ending)


def _repeated_values(rng: Random, target: type[Target]) -> Iterator[StagedPlan]:
    if target.has_repeated_values:
        for _ in STEPS:
            yield StagedPlan(draw_plan(rng, target), repeats_values=True)
