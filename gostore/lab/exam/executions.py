"""The executions of a puzzle: the names of their steps, and their state graph.

They follow the model checker's rules, as those of the game do. A step is a request, the arrival of a message, a
timeout, or a crash with an immediate restart. A message that never arrives is lost. No message is duplicated, and no
node crashes in the middle of a step.
"""

from __future__ import annotations

from functools import cache, lru_cache
from typing import Final, NamedTuple

from gostore.explore.model.global_state import Budget, GlobalState, Rules, Step, ViolationFound
from gostore.explore.model.network import Network
from gostore.explore.model.step import StepKind
from gostore.explore.search.state_checker import violation_in
from gostore.explore.search_config import Setup, setup_for
from gostore.lab.exam.message_text import message_text
from gostore.lab.exam.outcomes.scenarios import ALL_PUZZLES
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
    return setup_for(ALL_PUZZLES[puzzle].specification(roles))


@lru_cache(maxsize=1_024)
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
    if step.kind == StepKind.MESSAGE:
        return message_name(rules, step.what)
    return f"{rules.nodes.names[step.node]} {local_action(rules, state, step)}"


def local_action(rules: Rules, state: GlobalState, step: Step) -> str:
    """Return what follows the node in the name of an allowed step that delivers no message."""
    if step.kind == StepKind.REQUEST:
        request = rules.clients.next_request(state.clients, step.what)
        return " ".join([request.kind, *map(str, request.args)])
    return "timeout" if step.kind == StepKind.TIMER else "restart"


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
        rules = setup.rules(Network.of(setup.channels), Budget(setup.spec.timer_budget, setup.spec.crash_budget))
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
def graph_of(puzzle: str, roles: tuple[str, ...]) -> StateGraph:
    """Return the state graph of a puzzle with these nodes in its roles."""
    return state_graph(setup_of(puzzle, roles))


@cache
def unchecked_graph_of(puzzle: str, roles: tuple[str, ...]) -> StateGraph:
    """Return the state graph without the puzzle's property, which goes on after a violation."""
    return state_graph(setup_for(ALL_PUZZLES[puzzle].specification(roles).replace(check=None, always=None)))


def delivery_text(data: bytes) -> str:
    """Return a decision, or the value of a delivery with its origin. A part of a snapshot shows in the node's state."""
    value = unpack(data)
    if isinstance(value, list | tuple):
        return str(value[1])
    return value if isinstance(value, str) else "its part"
