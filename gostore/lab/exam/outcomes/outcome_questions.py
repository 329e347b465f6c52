"""Chooses the outcomes of a question. Exams and practice draw from separate pools."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from functools import cache
from itertools import combinations, groupby
from random import Random
from typing import Final
from zlib import crc32

from gostore.lab.exam.counterexample_questions import narrate, notation_of
from gostore.lab.exam.executions import unchecked_graph_of
from gostore.lab.exam.figures import stacked_figure
from gostore.lab.exam.outcomes.fact_graph import FactGraph, Path, fact_graph_of
from gostore.lab.exam.puzzles import NAMES, NODES, Puzzle, renamed
from gostore.lab.exam.questions import IMPOSSIBLE, AnswerType, Part, Question, Scenario, listed

POINTS: Final = 2
FACTS: Final = 3
STEPS: Final = range(4, 11)
"""The lengths that the shortest execution for an outcome may have."""

PRACTICE_EVERY: Final = 6
"""Practice gets one in so many executions and impossible outcomes."""

Outcome = tuple[str, ...]

Pool = Sequence[Sequence[Outcome]]
"""Outcomes in groups with the same answer. A group is drawn first, so that no answer is frequent."""

_TASK: Final = (
    "For each outcome, write an execution from the start, at whose end all three facts hold, or write “impossible”. "
    f"Messages may still be in flight at the end. If there is an execution, {STEPS[-1]} steps are enough."
)


def draw_outcomes(puzzle: Puzzle, rng: Random, *, is_practice: bool = False) -> Question:
    """Ask for two possible outcomes and an impossible one. If the puzzle has a mistake, one outcome needs it."""
    names = rng.sample(NAMES, len(NODES))

    def named(*texts: str) -> tuple[str, ...]:
        return tuple(renamed(text, names) for text in texts)

    parts = []
    pools = pools_of(puzzle, is_practice)
    for pool in rng.sample(pools, len(pools)):
        outcome = rng.choice(rng.choice(pool))
        key, *why = named(*_worked_answer(puzzle, outcome))
        scenario = Scenario(puzzle.name, named(*NODES), (), named(*outcome))
        prompt = f"{'; '.join(scenario.outcome)}."
        parts.append(Part(prompt, AnswerType.STEPS, key, tuple(why), points=POINTS, scenario=scenario))
    algorithm = puzzle.algorithm
    text = named(
        f"{algorithm.setting.format(*NODES)} The correct algorithm has these rules:", notation_of(puzzle, NODES)
    )
    title = f"{'A mistake in' if puzzle.change else 'Outcomes of'} {algorithm.title}"
    figure = stacked_figure(named("At the start, n1, n2 and n3 have taken no step, and no message is in flight"))
    change = puzzle.change and f"The nodes run it with this mistake: {puzzle.change}"
    return Question(title, (*text, _TASK), figure, tuple(parts), named(*algorithm.rules), change)


@cache
def pools_of(puzzle: Puzzle, is_practice: bool) -> tuple[Pool, Pool, Pool]:
    """Return the pool for each part. No execution that practice shows for an outcome reaches one of an exam."""
    graph = fact_graph_of(puzzle.name)
    correct = fact_graph_of(puzzle.algorithm.entry)
    outcomes = list(_outcomes_of(graph))
    shown = list(_by_answer(correct, _outcomes_of(correct)))[1::PRACTICE_EVERY]
    revealed = sum({graph.state_after(path) for path in shown})
    if is_practice:
        possible = [outcome for outcome in outcomes if graph.shortest(outcome) in shown]
    else:
        possible = [outcome for outcome in outcomes if not graph.states_with(outcome) & revealed]
    conflicts: dict[Outcome, list[Outcome]] = defaultdict(list)
    for outcome in outcomes:
        is_for_practice = crc32(repr(outcome).encode()) % PRACTICE_EVERY == 0
        if is_for_practice == is_practice and (conflict := _conflict_in(graph, outcome)):
            conflicts[conflict].append(outcome)
    # A conflict with a fact of the start is mostly plain: a node has done nothing, and another has its answer.
    subtle = [group for facts, group in conflicts.items() if not _initial_facts(graph, facts)]
    impossible = subtle if len(subtle) >= PRACTICE_EVERY else list(conflicts.values())
    if not is_practice:
        possible = _exclusive(graph, correct, possible)
    ordinary = list(_by_answer(graph, filter(correct.states_with, possible)).values())
    if puzzle.change:
        wrong = _by_answer(graph, (outcome for outcome in possible if not correct.states_with(outcome)))
        return ordinary, list(wrong.values()), impossible
    middle = len(ordinary) // 2
    return ordinary[:middle], ordinary[middle:], impossible


def _exclusive(graph: FactGraph, correct: FactGraph, outcomes: Iterable[Outcome]) -> list[Outcome]:
    """Return outcomes of which no execution has two, unless they say the same. Those of a mistake are chosen first."""
    by_states = defaultdict(list)
    for outcome in outcomes:
        if len(graph.shortest(outcome) or ()) in STEPS:
            by_states[bool(correct.states_with(outcome)), graph.states_with(outcome)].append(outcome)
    chosen = []
    taken = 0
    for is_ordinary, states in sorted(by_states, key=lambda key: (key[0], key[1].bit_count())):
        if not states & taken:
            taken |= states
            chosen += by_states[is_ordinary, states]
    return chosen


def _outcomes_of(graph: FactGraph) -> Iterator[Outcome]:
    """Yield the sets of facts about several nodes in which the facts of each node fit together."""
    for outcome in combinations(sorted(graph.holds_in), FACTS):
        by_node = [graph.states_with(facts) for _, facts in groupby(outcome, key=lambda fact: fact.split()[0])]
        if len(by_node) > 1 and all(by_node) and _initial_facts(graph, outcome) <= 1:
            yield outcome


def _initial_facts(graph: FactGraph, facts: Iterable[str]) -> int:
    return sum(graph.holds_in[fact] & 1 for fact in facts)


def _by_answer(graph: FactGraph, outcomes: Iterable[Outcome]) -> dict[Path, list[Outcome]]:
    """Group the outcomes of a suitable length by their shortest execution, the shortest first."""
    groups = defaultdict(list)
    for outcome in outcomes:
        if (path := graph.shortest(outcome)) and len(path) in STEPS:
            groups[path].append(outcome)
    return dict(sorted(groups.items(), key=lambda group: len(group[0])))


def _conflict_in(graph: FactGraph, outcome: Outcome) -> Outcome:
    """Return the fewest of the facts that never hold together, or none if the outcome is possible."""
    return next((facts for facts in (*combinations(outcome, 2), outcome) if not graph.states_with(facts)), ())


def _worked_answer(puzzle: Puzzle, outcome: Outcome) -> list[str]:
    """Return the key, and then the lines that explain it."""
    graph = fact_graph_of(puzzle.name)
    path = graph.shortest(outcome)
    if path is None:
        *given, excluded = _conflict_in(graph, outcome)
        return [
            IMPOSSIBLE,
            f"This is impossible. Whenever {listed(given)}, it is false that {excluded}.",
            f"The model checker has tried all {len(graph.paths):,} states of this scenario.",
        ]
    states = unchecked_graph_of(puzzle.name, NODES)
    lines = [
        "; ".join(path),
        "Any execution with this outcome is right. This is a shortest one, with the node's state after each step:",
        *narrate(puzzle, states, states.first, path, 0),
    ]
    if not fact_graph_of(puzzle.algorithm.entry).states_with(outcome):
        lines.append("The correct algorithm cannot have this outcome.")
    return lines
