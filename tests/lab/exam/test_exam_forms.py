"""The forms of an exam have right keys, and neither a misconception nor a recited answer does well in them."""

import re
from collections import Counter
from dataclasses import replace
from functools import cache
from random import Random
from xml.etree import ElementTree

import pytest

from gostore.lab.exam.catalog import EXAM_FORMS, FORMS, MOCK_EXAM_FORMS
from gostore.lab.exam.marking import ProvisionalMark, mark_part
from gostore.lab.exam.outcomes.fact_graph import fact_graph_of
from gostore.lab.exam.outcomes.outcome_questions import pools_of
from gostore.lab.exam.outcomes.scenarios import ALL_PUZZLES, CORRECT
from gostore.lab.exam.puzzles import NODES, renamed
from gostore.lab.exam.questions import AnswerType, Part, Scenario
from gostore.lab.exam.sheets import choose_forms
from tests.lab.exam.case_solvers import MISCONCEPTIONS, solve
from tests.lab.exam.outcome_models import outcome_model_of
from tests.lab.exam.puzzle_models import on_paper

BY_NAME = {form.name: form for form in EXAM_FORMS}
EXECUTIONS = [name for name in BY_NAME if name in ALL_PUZZLES]
SHEETS = 150


@cache
def drawn(name, count):
    return [BY_NAME[name].draw(Random(seed)) for seed in range(count)]


@pytest.mark.parametrize("count", [8, pytest.param(SHEETS, marks=pytest.mark.slow)])
@pytest.mark.parametrize("name", [name for name in BY_NAME if name not in EXECUTIONS])
def test_the_keys_are_right_and_each_misconception_loses_half_on_every_sheet(name, count):
    for question in drawn(name, count):
        ElementTree.fromstring(question.figure.svg)
        assert solve(question) == [part.key for part in question.parts]
        for flaw in MISCONCEPTIONS[question.title]:
            points = sum(mark.points for mark in map(mark_part, question.parts, solve(question, flaw)))
            assert 2 * points <= question.points, flaw


@pytest.mark.slow_except(
    "KeepsDuplicates", "SkipsWriteBack", "ReadsAtHead", "PrimaryReadsAlone", "IgnoresCausalOrder", "SmallQuorums"
)
@pytest.mark.parametrize("name", EXECUTIONS)
def test_a_model_of_the_printed_rules_has_the_same_outcomes_at_the_same_distances(name):
    questions = drawn(name, 8)
    graph = fact_graph_of(name)
    facts = {renamed(fact, questions[0].parts[0].scenario.roles): states for fact, states in graph.holds_in.items()}
    fewest = {}
    for state, path in enumerate(graph.paths):
        fewest.setdefault(frozenset(fact for fact, states in facts.items() if states >> state & 1), len(path))
    assert outcome_model_of(questions[0]).reachable() == fewest
    for question in questions:
        assert [part.key for part in question.parts].count("impossible") == 1
        for part in question.parts:
            assert mark_part(part, part.key) == (2, "")
            if part.key == "impossible":
                wanted = {renamed(fact, questions[0].parts[0].scenario.roles) for fact in plain(part).scenario.outcome}
                assert not any(wanted <= reached for reached in fewest)
                continue
            model = outcome_model_of(question)
            for step in part.key.split("; "):
                model.take(step if step in model.steps() else on_paper(step))
            assert set(part.prompt[:-1].split("; ")) <= model.facts()


def plain(part):
    """Return a part with the nodes n1 to n3, to which a student who recites an execution would map the names."""

    def unnamed(text):
        return re.sub(r"\bn\d\b", lambda node: NODES[part.scenario.roles.index(node[0])], text)

    scenario = part.scenario._replace(roles=NODES, outcome=tuple(map(unnamed, part.scenario.outcome)))
    return replace(part, prompt="", why=(), key=unnamed(part.key), scenario=scenario)


def best_recital(parts):
    """Return the most sheets that one execution fits, and the most points that it earns, among all executions."""
    graph = fact_graph_of(parts[0].scenario.puzzle)
    outcomes = [graph.states_with(plain(part).scenario.outcome) for part in parts]
    steps_left = {}  # Longer executions have used up more, so this recursion ends.

    def distances(state):
        if state not in steps_left:
            following = [distances(after) for after in graph.successors[state].values()] or [[99] * len(parts)]
            nearest = map(min, zip(*following, strict=True))
            steps_left[state] = [
                0 if goal >> state & 1 else 1 + one for goal, one in zip(outcomes, nearest, strict=True)
            ]
        return steps_left[state]

    @cache
    def halfway(state):
        pairs = enumerate(zip(distances(state), distances(0), strict=True))
        return sum(1 << sheet for sheet, (left, whole) in pairs if 2 * left <= whole < 99)

    points = 0
    layer = {(0, 0)}
    while layer:
        points = max(points, *(earned.bit_count() + distances(state).count(0) for state, earned in layer))
        layer = {(to, earned | halfway(to)) for state, earned in layer for to in graph.successors[state].values()}
    return max(left.count(0) for left in steps_left.values()), points


@pytest.mark.slow
def test_the_best_recited_answers_and_fixed_guesses_fail_the_exam():
    best = {}
    for name in BY_NAME:
        questions = drawn(name, SHEETS)
        fitting = max(Counter(tuple(part.key for part in one.parts) for one in questions).values())
        points = 0
        for parts in zip(*(question.parts for question in questions), strict=True):
            fits, recited = best_recital(parts) if name in EXECUTIONS else (0, 0)
            fitting = max(fitting, fits)
            points += max(recited, parts[0].points * max(Counter(part.key for part in parts).values()))
        best[name] = points / SHEETS, questions[0].points
        print(f"{name}: a recital fits {fitting / SHEETS:.0%}, and earns {best[name][0] / best[name][1]:.0%}")
        assert fitting <= 0.15 * SHEETS, name
        assert 2 * best[name][0] <= best[name][1], name
    exams = [[best[form.name] for form in choose_forms(b"%d" % seed, "Exam", [], [], None)] for seed in range(200)]
    shares = [sum(earned for earned, _ in exam) / sum(most for _, most in exam) for exam in exams]
    print(f"200 default exams: {min(shares):.0%} to {max(shares):.0%}")
    assert max(shares) < 0.35


@pytest.mark.slow_for("CausalBroadcast")
@pytest.mark.parametrize("name", EXECUTIONS)
def test_practice_shows_no_answer_of_an_exam(name):
    puzzle = ALL_PUZZLES[name]
    entry = puzzle.algorithm.entry
    assert not puzzle.change or name not in [form.name for form in (*FORMS, *MOCK_EXAM_FORMS)]
    pools = pools_of(CORRECT[entry], True) if entry in [form.name for form in MOCK_EXAM_FORMS] else ()
    practised = {one for pool in pools for group in pool for one in group}
    examined = {one for pool in pools_of(puzzle, False) for group in pool for one in group}
    graph = fact_graph_of(name)
    for outcome in practised & examined:  # The mistake must change the answer.
        assert bool(graph.states_with(outcome)) != bool(fact_graph_of(entry).states_with(outcome))
    for key in set(map(fact_graph_of(entry).shortest, practised)) - {None}:
        assert not any(graph.state_after(key) & graph.states_with(outcome) for outcome in examined)


STEPS = ["n2 propose x", "n2 → n7 Prepare", "n7 → n2 Promise", "n2 → n7 Accept", "n7 → n2 Accepted"]
DECIDED = Part(
    "", AnswerType.STEPS, "; ".join(STEPS), (), points=2,
    scenario=Scenario("Paxos", ("n2", "n5", "n7"), (), ("n2 has decided x", "n7 has not decided")),
)  # fmt: skip


@pytest.mark.parametrize(
    ("steps", "points", "is_provisional"),
    [
        (["n5 propose y", *STEPS], 2, False),
        (STEPS[:3], 1, False),
        (STEPS[:2], 0, False),
        (["n5 propose y", "n5 → n7 Prepare", *STEPS[:2]], 0, False),
        ([*STEPS, "n2 → n7 Decide"], 1, False),
        ([*STEPS[:3], STEPS[4]], 1, False),
        ([*STEPS[:3], "n2 shouts"], 1, True),
        (["no idea"], 0, True),
        (["It is impossible, because n7 would refuse"], 0, False),
    ],
)
def test_only_a_beginning_that_leads_towards_the_goal_earns_partial_credit(steps, points, is_provisional):
    mark = mark_part(DECIDED, "\n".join(steps))
    assert (mark.points, isinstance(mark, ProvisionalMark)) == (points, is_provisional)
