"""Searches random executions for a short one that contains a given situation, such as a lost message or a restart.

A player can then continue that execution in the interactive game.
"""

from __future__ import annotations

import random
from bisect import bisect_left
from typing import Final

from gostore.common.errors import BadRequest
from gostore.explore.model.global_state import Budget, Step
from gostore.explore.model.step import StepKind
from gostore.explore.play.fault_coverage import UNSAVED, Facts
from gostore.explore.play.game import Game, GameTokenStep, Position
from gostore.explore.play.steps_to_events import GameJournal
from gostore.explore.search_config import Setup

STEPS: Final = 24
"""The maximum number of steps in a random execution."""

RUNS_EACH: Final = 80
"""The number of random executions that are searched for a situation."""

BUDGET: Final = Budget(timers=3, crashes=1, doubles=2)

LOSS: Final = 0.1
"""The probability that a random execution drops a message instead of delivering it."""


def random_game(found: Setup, budget: Budget, seed: int) -> Game:
    """Return a new game in which up to :data:`STEPS` random steps, determined by ``seed``, have been taken."""
    game = Game(found, budget)
    _play_randomly(game, seed, STEPS)
    return game


def _play_randomly(game: Game, seed: int, length: int) -> list[Position]:
    """Take up to ``length`` random steps from the initial state of ``game``; return the game-tree node after each."""
    game.go(0)
    rng = random.Random(seed)
    for _ in range(length):
        if not (steps := game.possible()):
            break
        kinds: dict[str, list[Step]] = {}
        for step in steps:
            kinds.setdefault("cut" if step.cut else step.kind, []).append(step)
        # Choose the kind of step first. Otherwise the many messages would crowd out the few crashes.
        step = rng.choice(kinds[rng.choice(sorted(kinds))])
        if step.kind == StepKind.MESSAGE and not step.cut and game.found.channels == "lossy" and rng.random() < LOSS:
            step = step._replace(kind=StepKind.LOSE)
        game.act(step)
    return game.path()[1:]


def count_situations(game: Game) -> Facts:
    """Count the situations, such as lost messages and restarts, on the path to the game's current position."""
    facts = Facts.for_specification(game.found.spec).read(GameJournal(game).events)
    for position in game.path():
        facts.saves |= any(outcome.cuts for outcome in position.outcomes)
        facts.found[UNSAVED] += bool(position.step and position.step.cut and not position.outcomes[0].withheld)
    return facts


def find_situation_steps(found: Setup, situation: str) -> list[GameTokenStep]:
    """Return the steps of a short random execution that contains ``situation``, such as "a message was lost".

    Raises :class:`BadRequest` if no such execution is found.
    """
    game = Game(found, BUDGET)  # one game for all executions, which so share the results of callbacks

    def contains_it(position: Position) -> bool:
        game.go(position.number)
        return bool(count_situations(game).found[situation])

    shortest: list[Position] = []
    for seed in range(RUNS_EACH):
        path = _play_randomly(game, seed, len(shortest) - 1 if shortest else STEPS)
        if path and contains_it(path[-1]):
            shortest = path[: bisect_left(path, True, key=contains_it) + 1]
    if not shortest:
        raise BadRequest(f"{RUNS_EACH} random executions of up to {STEPS} steps have no example of: {situation}")
    return [position.told for position in shortest if position.told is not None]
