"""The search behind the button "Show me how it breaks", which must answer within seconds.

A game usually allows more requests and faults than model checking can cover in that time. The search therefore has
three stages: it model-checks a small part of the game, then the whole game, and then plays random executions, which
reach violations that are too deep for the first two.
"""

from __future__ import annotations

import random
import time
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from functools import partial
from typing import Final

from gostore.check.specification import BUDGET_MAX, Specification
from gostore.explore.counterexample_token import Token, shrink_counterexample
from gostore.explore.model.global_state import Budget, GlobalState, Rules, Step, ViolationFound
from gostore.explore.result import Exploration
from gostore.explore.run import search
from gostore.explore.search.subsumption_search import Failure, Invariant, violation_in
from gostore.explore.search_config import Setup
from gostore.play.game import NETWORKS
from gostore.play.property_status import has_property
from gostore.viz.cluster.view_model import plural

SEARCHED: Final = 3
"""The maximum number of clients, of requests per client, and of timer expiries in the first stage."""

PART_WORLDS: Final = 1_000_000
WHOLE_WORLDS: Final = 30_000
"""The number of states that the second stage may visit. The first stage may visit ``PART_WORLDS``."""

RANDOM_SHARE: Final = 0.3
"""The share of the time limit that is reserved for random executions."""

RUNS: Final = 300
STEPS_PER_NODE: Final = 30
"""The maximum number of steps per node in each of the ``RUNS`` random executions."""

AVOIDING_SHARE: Final = 0.75
"""The share of executions in which clients wait until their node would take a request, for example as the leader."""

_WEIGHTS: Final = {"message": (4, 16), "request": (1, 4), "timer": (0.5, 2), "double": (0, 1), "fault": (0.05, 0.5)}
"""The relative frequencies of the kinds of step. Each execution draws one of the two values for each kind."""


@dataclass(frozen=True, slots=True)
class SearchAnswer:
    """The result of a search for a violation in an interactive game.

    It holds a counterexample or, if none was found, a ``sentence`` that says what was searched.
    """

    token: Token | None
    sentence: str = ""


def find_violation(found: Setup, budget: Budget, limit_s: float, *, is_partial: bool = False) -> SearchAnswer:
    """Search an interactive game for a violation for about ``limit_s`` seconds at most; return a :class:`SearchAnswer`.

    ``found`` is the game's configuration, and ``budget`` limits its timer expiries and faults. ``is_partial`` says that
    the protocol class has requirements beyond the game's properties. The answer then never claims that the class is
    correct.
    """
    end_s = time.monotonic() + limit_s
    exhaustive_end_s = end_s - RANDOM_SHARE * limit_s
    whole = found.spec.replace(timers=min(budget.timers, BUDGET_MAX), crashes=min(budget.crashes, BUDGET_MAX))
    part = _small_part(whole)
    result = search(part, start=found.start, limit_s=(1 - RANDOM_SHARE) * limit_s, worlds_max=PART_WORLDS)
    covers_game = result.complete and part is whole
    if result.complete and not covers_game and (left_s := exhaustive_end_s - time.monotonic()) > 0:
        wider = search(whole, start=found.start, limit_s=left_s, worlds_max=WHOLE_WORLDS)
        if wider.complete or wider.found is not None:
            result, covers_game = wider, wider.complete
    if result.found is not None:
        return SearchAnswer(result.counterexample)
    sentences = [_describe(result, whole, is_partial)]
    token = None
    if not covers_game:
        played: list[int] = []
        token = random_counterexample(found, budget, _seeds_until(end_s, played))
        runs = plural(len(played), "random execution")
        sentences.append(f"That is only a part of this game; {runs} of all of it found nothing either.")
    if not has_property(whole):
        sentences.append("No property was checked, so the class may still be wrong.")
    elif is_partial:
        sentences.append("The class may still be wrong in what the game does not check.")
    return SearchAnswer(token, " ".join(sentences))


def _seeds_until(end_s: float, played: list[int]) -> Iterator[int]:
    """Yield up to :data:`RUNS` seeds until the time ``end_s``, and append each to ``played``."""
    while len(played) < RUNS and time.monotonic() < end_s:
        played.append(len(played))
        yield played[-1]


def _small_part(spec: Specification) -> Specification:
    """Return ``spec`` with its first few requests and faults only, or ``spec`` itself if it has no more."""
    clients = list((spec.ask or {}).items())
    kept = clients[: SEARCHED if len(spec.names) <= SEARCHED else SEARCHED - 1]
    ask = {client: requests[:SEARCHED] for client, requests in kept}
    if spec.check is None:  # the invariant already sees the reply to ``peek`` in every state
        ask |= {client: [] for client, requests in kept if all(request == spec.peek for request in requests)}
    timers, crashes = min(spec.timer_budget, SEARCHED), min(spec.crashes, 1)
    if (ask, timers, crashes) == (dict(clients), spec.timer_budget, spec.crashes):
        return spec
    return spec.replace(ask=ask, timers=timers, crashes=crashes)


def _describe(result: Exploration, spec: Specification, is_partial: bool) -> str:
    """Return the sentence that reports a search without a violation to the user.

    The sentence claims less if ``spec`` has no property, or if it covers only some of the requirements
    (``is_partial``).
    """
    states = plural(result.worlds, "state")
    if not has_property(spec):
        return f"The class raised no exception in {states}."
    if is_partial and result:
        return f"What the game checks holds in {states}."
    return result.sentence


def random_counterexample(found: Setup, budget: Budget, seeds: Iterable[int]) -> Token | None:
    """Play one random execution for each seed, and return the first violation, shrunk; or None if there is none."""
    remaining = iter(seeds)
    current: list[int] = []

    def attempts() -> Iterator[int]:
        yield from list(current)  # the execution that revealed untracked state, and was restarted for that
        for seed in remaining:
            current[:] = [seed]
            yield seed

    def play_all() -> Token | None:
        rules, always = found.rules(NETWORKS[found.channels], budget), found.spec.always
        for seed in attempts():
            if (failure := _random_failure(rules, always, random.Random(seed))) is not None:
                failure = shrink_counterexample(rules, _thinned(rules, always, failure), always)
                return Token.of(found, rules, failure.steps, failure.what, failure.kind)
        return None

    return found.settled(play_all)


def _random_failure(rules: Rules, always: Invariant | None, rng: random.Random) -> Failure | None:
    # Swarm testing: different bugs need different mixtures of messages, timers and faults.
    weights = {kind: rng.choice(choices) for kind, choices in _WEIGHTS.items()}
    avoids_refusals = rng.random() < AVOIDING_SHARE

    def choose(world: GlobalState) -> Step | None:
        enabled: dict[str, list[Step]] = {}
        for step in rules.steps(world):
            if not (avoids_refusals and _is_refused(rules, world, step)):
                enabled.setdefault("fault" if step.cut or step.kind not in weights else step.kind, []).append(step)
        if kinds := [kind for kind in enabled if weights[kind]]:
            return rng.choice(enabled[rng.choices(kinds, [weights[kind] for kind in kinds])[0]])
        return None

    return _first_failure(rules, always, choose, STEPS_PER_NODE * rules.count)


def _is_refused(rules: Rules, world: GlobalState, step: Step) -> bool:
    """Return whether ``step`` is a request that its node refuses at once."""
    return step.kind == "request" and any(not ok for _, ok, _ in rules.outcome(world, step).told.replies)


def _thinned(rules: Rules, always: Invariant | None, failure: Failure) -> Failure:
    """Remove each step that ``failure`` does not need, from the last to the first, with the steps that depend on it.

    This shortens a long execution much faster than :func:`shrink_counterexample`, which removes single steps only.
    """
    for index in reversed(range(len(failure.steps) - 1)):
        steps = [*failure.steps[:index], *failure.steps[index + 1 :]]
        shorter = _first_failure(rules, always, partial(_next_enabled, rules, iter(steps)), len(steps))
        if shorter is not None and shorter.kind == failure.kind:
            failure = shorter
    return failure


def _next_enabled(rules: Rules, steps: Iterator[Step], world: GlobalState) -> Step | None:
    enabled = set(rules.steps(world))
    return next((step for step in steps if step in enabled), None)


def _first_failure(
    rules: Rules, always: Invariant | None, choose: Callable[[GlobalState], Step | None], length: int
) -> Failure | None:
    """Take up to ``length`` steps that ``choose`` selects, and return the first violation or None."""
    world, steps = rules.first(), list[Step]()
    while len(steps) < length and (step := choose(world)) is not None:
        steps.append(step)
        try:
            world = rules.after(world, step)
        except ViolationFound as error:
            return Failure(str(error), error.kind, steps)
        if always is not None and (violation := violation_in(rules, always, world.nodes)):
            return Failure(violation, "always", steps)
    return None
