"""Searches random executions for a short one that contains a given situation, such as a lost message or a restart.

A player can then continue that execution in the interactive game.
"""

from __future__ import annotations

import random
from typing import Final

from gostore.core.errors import BadRequest
from gostore.explore.model.global_state import Budget, Step
from gostore.explore.search.subsumption_search import Invariant
from gostore.explore.search_config import Setup
from gostore.play.game import Game, GameTokenStep
from gostore.play.game_events import GameJournal
from gostore.play.situations import UNSAVED, Facts

STEPS: Final = 24
"""The maximum number of steps in a random execution."""

RUNS_EACH: Final = 40
"""The number of random executions of each length that are searched for a situation."""

BUDGET: Final = Budget(timers=3, crashes=1, doubles=2)

LOSS: Final = 0.1
"""The probability that a random execution drops a message instead of delivering it."""


def random_game(found: Setup, budget: Budget, always: Invariant | None, seed: int, length: int = STEPS) -> Game:
    """Play up to ``length`` random steps, determined by ``seed``, and return the game."""
    game, rng = Game(found, budget, always), random.Random(seed)
    while len(game.positions) <= length and (steps := game.possible()):
        kinds: dict[str, list[Step]] = {}
        for step in steps:
            kinds.setdefault("cut" if step.cut else step.kind, []).append(step)
        # Choose the kind of step first. Otherwise the many messages would crowd out the few crashes.
        step = rng.choice(kinds[rng.choice(sorted(kinds))])
        if step.kind == "message" and not step.cut and found.channels != "fifo" and rng.random() < LOSS:
            step = step._replace(kind="lose")
        game.act(step)
    return game


def count_situations(game: Game) -> Facts:
    """Count the situations, such as lost messages and restarts, on the path to the game's current position."""
    facts = Facts().read(GameJournal(game).events)
    for position in game.path():
        facts.saves |= any(outcome.cuts for outcome in position.outcomes)
        facts.found[UNSAVED] += position.step is not None and position.step.cut > 0
    return facts


def find_situation_steps(found: Setup, situation: str, always: Invariant | None) -> list[GameTokenStep]:
    """Return the steps of a short random execution that contains ``situation``, such as "a message was lost".

    Lengths are tried in increasing order. Raises :class:`BadRequest` if no such execution is found.
    """
    for length in range(1, STEPS + 1):
        for seed in range(RUNS_EACH):
            game = random_game(found, BUDGET, always, seed, length)
            if count_situations(game).found[situation]:
                return [position.told for position in game.path() if position.told is not None]
    raise BadRequest(f"in {RUNS_EACH * STEPS} random runs it did not happen that {situation}")
