"""The executions of a puzzle: the names of their steps, their state graph, and the replay of an answer in the game.

A step is a request, the arrival of a message, a timeout, or a crash with an immediate restart. A message that never
arrives is lost. No message is duplicated, and no node crashes in the middle of a step.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import cache
from typing import Final, NamedTuple

from gostore.check.specification import Specification
from gostore.core.errors import BadRequest
from gostore.explore.model.global_state import Budget, GlobalState, Rules, Step, ViolationFound
from gostore.explore.model.network import Network
from gostore.explore.model.step import StepKind
from gostore.explore.search.state_checker import violation_in
from gostore.explore.search_config import Setup, setup_for
from gostore.lab.exam.answer_text import matching_step
from gostore.lab.exam.message_text import message_text
from gostore.lab.exam.puzzles import PUZZLES
from gostore.lab.exam.questions import Scenario
from gostore.play.game import POSITIONS_MAX, Game
from gostore.protocol.values import unpack

STATES_MAX: Final = 20_000
"""The most global states of a puzzle. The largest has a few thousand."""

_KINDS: Final = (StepKind.REQUEST, StepKind.MESSAGE, StepKind.TIMER, StepKind.RESTART)


class StateGraph(NamedTuple):
    """The successors of each reachable state, by the names of the steps. None stands for a violation."""

    rules: Rules
    successors: dict[GlobalState, dict[str, GlobalState | None]]

    @property
    def first(self) -> GlobalState:
        return next(iter(self.successors))


@cache
def setup_of(puzzle: str, roles: tuple[str, ...]) -> Setup:
    """Return the compiled specification of a puzzle with these nodes in its roles."""
    return setup_for(PUZZLES[puzzle].specification(roles))


def _budget_of(spec: Specification) -> Budget:
    return Budget(spec.timer_budget, spec.crash_budget)


def message_name(rules: Rules, number: int) -> str:
    """Return the name of the step in which a message arrives, as in ``n1 → n3 Prepare(1.n1)``."""
    sender, to, text = message_parts(rules, number)
    return f"{sender} → {to} {text}"


def message_parts(rules: Rules, number: int) -> tuple[str, str, str]:
    """Return the sender, the receiver and the text of a message."""
    message = rules.nodes.messages[number]
    text = message_text(unpack(message.data, rules.clients.monitor.classes))
    return rules.nodes.names[message.sender], rules.nodes.names[message.to], text


def is_allowed(step: Step) -> bool:
    """Return whether an answer may contain this step of the game."""
    return step.kind in _KINDS and not step.cut and not step.draws


def step_name(rules: Rules, state: GlobalState, step: Step) -> str:
    """Return an allowed step as a student writes it."""
    node = rules.nodes.names[step.node]
    if step.kind == StepKind.MESSAGE:
        return message_name(rules, step.what)
    if step.kind == StepKind.REQUEST:
        request = rules.clients.next_request(state.clients, step.what)
        return " ".join([node, request.kind, *request.args])
    return f"{node} {'timeout' if step.kind == StepKind.TIMER else 'restart'}"


def enabled_steps(rules: Rules, state: GlobalState) -> dict[str, Step]:
    """Return the allowed steps that are enabled in a state, by name and in the order of their names."""
    steps = {step_name(rules, state, step): step for step in rules.steps(state) if is_allowed(step)}
    return dict(sorted(steps.items()))


def state_graph(setup: Setup) -> StateGraph:
    """Search all states that can be reached without a violation, breadth first."""

    def successor(rules: Rules, state: GlobalState, step: Step) -> GlobalState | None:
        try:
            after = rules.after(state, step)
        except ViolationFound as error:
            if error.kind != "check":  # an exception in the algorithm
                raise
            return None
        return None if violation_in(rules, setup.invariants, after) else after

    def search() -> StateGraph:
        rules = setup.rules(Network.of(setup.channels), _budget_of(setup.spec))
        queue = [rules.first()]
        successors: dict[GlobalState, dict[str, GlobalState | None]] = {queue[0]: {}}
        for state in queue:
            assert len(queue) <= STATES_MAX, "the puzzle's scenario is too large"
            for name, step in enabled_steps(rules, state).items():
                successors[state][name] = after = successor(rules, state, step)
                if after is not None and after not in successors:
                    successors[after] = {}
                    queue.append(after)
        return StateGraph(rules, successors)

    return setup.settled(search)


@cache
def _game_of(puzzle: str, roles: tuple[str, ...]) -> Game:
    setup = setup_of(puzzle, roles)
    return Game(setup, _budget_of(setup.spec))


def game_at(scenario: Scenario) -> Game:
    """Return a game in which the scenario's first steps are taken. It is valid until the next call."""
    # A new game would load the algorithm again, which takes longer than a hundred answers.
    game = _game_of(scenario.puzzle, scenario.roles)
    if len(game.positions) > POSITIONS_MAX // 2:
        _game_of.cache_clear()
        game = _game_of(scenario.puzzle, scenario.roles)
    game.go(0)
    play_steps(game, scenario.prefix)
    return game


def play_steps(game: Game, steps: Iterable[str]) -> None:
    """Take the written steps up to the first violation. Raises :class:`BadRequest` at one that cannot be taken."""
    for number, written in enumerate(steps, 1):
        if game.now.wrong:
            return
        possible = filter(is_allowed, game.possible())  # This call may rebuild the game's rules, so it comes first.
        enabled = {step_name(game.now.walk.rules, game.now.walk.state, step): step for step in possible}
        try:
            name = matching_step(written, sorted(enabled))
        except BadRequest as error:
            raise BadRequest(f"step {number} of the answer is {written!r:.60}, but {error.message}") from None
        game.act(enabled[name])
