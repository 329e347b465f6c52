"""Questions that ask for an execution in which an algorithm with one rule removed violates its guarantee."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cache
from random import Random
from statistics import fmean
from typing import Final

from gostore.check.planned_requests import parse_client_requests
from gostore.check.specification import Specification
from gostore.explore.model.global_state import GlobalState
from gostore.explore.model.step import StepKind
from gostore.lab.exam.executions import StateGraph, enabled_steps, graph_of, local_action, message_parts, setup_of
from gostore.lab.exam.figures import Arrow, LocalStep, sequence_figure
from gostore.lab.exam.puzzles import NAMES, Puzzle, renamed
from gostore.lab.exam.questions import AnswerType, Figure, Part, Question, Scenario, listed

POINTS: Final = 4
PREFIX_STEPS_MAX: Final = 4

LUCK_MAX: Final = 0.5
"""The highest probability with which random steps may reach a violation from the start of a question."""

Path = tuple[str, ...]

_NOTATION: Final = (
    "Write the arrival of a message with its sender, receiver and type, as in “{0} → {2} Type”; its fields are needed "
    "only if two such messages are in flight. No message arrives twice. The other possible steps follow, and each may "
    "happen at most once in the whole execution: {others}."
)


class _Solver:
    """The shortest answers of a puzzle with given roles, and the prefixes after which they have the right length."""

    def __init__(self, puzzle: Puzzle, graph: StateGraph) -> None:
        self.graph = graph
        self.shortest = cache(self._shortest)
        self.luck = cache(self._luck)
        paths: dict[Path, GlobalState] = {(): graph.first}
        self.starts: list[tuple[Path, GlobalState]] = []
        for _ in range(PREFIX_STEPS_MAX):
            paths = {
                (*path, name): after
                for path, state in paths.items()
                for name, after in graph.successors[state].items()
                if after is not None
            }
            self.starts += [
                (path, state)
                for path, state in paths.items()
                if len(self.shortest(state) or ()) == puzzle.answer_steps and self.luck(state) <= LUCK_MAX
            ]

    # Each step uses up a message or a part of a budget, so the graph has no cycle, and the recursions end.

    def _shortest(self, state: GlobalState | None) -> Path | None:
        if state is None:
            return ()
        rests = {name: self.shortest(after) for name, after in self.graph.successors[state].items()}
        return min(((name, *rest) for name, rest in rests.items() if rest is not None), key=len, default=None)

    def _luck(self, state: GlobalState | None) -> float:
        if state is None:
            return 1.0
        return fmean([self.luck(after) for after in self.graph.successors[state].values()] or [0.0])


@cache
def _solver_of(puzzle: Puzzle, roles: tuple[str, ...]) -> _Solver:
    return _Solver(puzzle, graph_of(puzzle.name, roles))


def draw_counterexample(puzzle: Puzzle, rng: Random) -> Question:
    """Draw the nodes' names and roles and the first steps of an execution, and ask for its continuation."""
    names = rng.sample(NAMES, 3)

    def named(*texts: str) -> tuple[str, ...]:
        return tuple(renamed(text, names) for text in texts)

    roles = rng.choice(puzzle.algorithm.casts)
    solver = _solver_of(puzzle, roles)
    prefix, state = rng.choice(solver.starts)
    answer = solver.shortest(state)
    assert answer is not None
    algorithm = puzzle.algorithm
    why = named(
        "Any execution that reaches the goal is right. This is a shortest one, with the node's state after each step:",
        *narrate(puzzle, solver.graph, state, answer, len(prefix)),
        f"Now {algorithm.goal}.",
    )
    part = Part(
        f"Continue the execution until {algorithm.goal}. It takes at least {len(answer)} more steps.",
        AnswerType.STEPS,
        "; ".join(named(*answer)),
        why,
        points=POINTS,
        scenario=Scenario(puzzle.name, named(*roles), named(*prefix)),
    )
    text = named(
        f"{algorithm.setting.format(*roles)} The correct algorithm has these rules:",
        notation_of(puzzle, roles),
    )
    svg, description = _figure(solver.graph, prefix)
    figure = Figure(renamed(svg, names), named(*description))
    rules = named(*algorithm.rules)
    return Question(f"Break {algorithm.title}", text, figure, (part,), rules, f"The mistake: {puzzle.change}")


def notation_of(puzzle: Puzzle, roles: tuple[str, ...]) -> str:
    """Return the paragraph that says which steps an execution may have, and how to write them."""
    groups = step_groups(setup_of(puzzle.name, roles).spec)
    return _NOTATION.format(*roles, others="; ".join(map(_group_text, groups)))


def step_groups(spec: Specification) -> list[list[str]]:
    """Return the steps other than arrivals in groups, of each of which an execution may contain one step."""
    groups = [
        [" ".join([spec.names[request.node], request.kind, *map(str, request.args)])]
        for (request,) in parse_client_requests(spec.ask, spec.names)
    ]
    if not isinstance(spec.timers, int):
        groups += [[f"{node} timeout"] for node in spec.timers]
    elif spec.timers:
        groups.append([f"{node} timeout" for node in spec.names])
    if spec.crash_budget:
        groups.append([f"{node} restart" for node in spec.names])
    # Single steps come first, so that a sheet's "only one of" cannot be read as covering them.
    return sorted(groups, key=lambda group: (len(group), group))


def _group_text(group: Sequence[str]) -> str:
    names = listed(f"“{name}”" for name in group)
    return f"only one of {names}" if len(group) > 1 else names


def narrate(puzzle: Puzzle, graph: StateGraph, start: GlobalState, answer: Path, taken: int) -> list[str]:
    """Return each step of ``answer`` with its number and its node's state. ``taken`` steps have led to ``start``."""
    rules = graph.rules
    lines = []
    state = start
    for number, name in enumerate(answer, taken + 1):
        step = enabled_steps(rules, state)[name]
        described = puzzle.algorithm.describe(rules.nodes.view(rules.outcome(state, step).state))
        lines.append(f"{number}. {name}   ({rules.nodes.names[step.node]}: {described})")
        state = graph.successors[state][name] or state
    return lines


def _figure(graph: StateGraph, prefix: Sequence[str]) -> Figure:
    rules = graph.rules
    rows: list[Arrow | LocalStep] = []
    state = graph.first
    for name in prefix:
        step = enabled_steps(rules, state)[name]
        if step.kind == StepKind.MESSAGE:
            rows.append(Arrow(*message_parts(rules, step.what)))
        else:
            rows.append(LocalStep(rules.nodes.names[step.node], local_action(rules, state, step)))
        state = rules.after(state, step)
    # Sorting only by the ends keeps the order of each FIFO channel.
    in_flight = sorted((message_parts(rules, number) for number in rules.in_flight(state)), key=lambda parts: parts[:2])
    return sequence_figure(rules.nodes.names, [*rows, *(Arrow(*parts, has_arrived=False) for parts in in_flight)])
