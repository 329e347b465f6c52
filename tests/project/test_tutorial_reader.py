"""The simulated reader of ``tests/support/tutorials.py`` notices a wrong quiz and a wrong solution."""

import asyncio

import pytest
from nbformat.v4 import new_code_cell

import gostore as gs
from docs.pictures.notebooks import NotStored
from tests.support.tutorials import changed_cell, check_quiz, work_through


@pytest.mark.parametrize(
    ("run", "answer", "problem"),
    [
        (lambda: 2, str, "the experiment answers '2'"),
        (lambda: asyncio.sleep(0, 2), str, "the experiment answers '2'"),
        (lambda: 1 / 0, str, "no choice is right"),
        (lambda: 2, "3", "not computed"),
        (None, str, "no experiment"),
    ],
)
def test_a_quiz_fails_unless_its_experiment_gives_the_stated_answer(run, answer, problem):
    with pytest.raises(AssertionError, match=problem):
        asyncio.run(check_quiz(gs.predict("How many?", ["2", "3"], run, answer=answer), "3"))


def test_a_change_applies_to_exactly_one_cell():
    assert changed_cell(["f(a=1)", "f(a=1, b=1)"], "- a=1\n+ a=2\n- b=1\n+ b=3\n") == "f(a=2, b=3)"
    for sources in (["a=2"], ["a=1", "a=1"], ["a=1; a=1"]):
        with pytest.raises(AssertionError, match="cells match"):
            changed_cell(sources, "- a=1\n+ a=2\n")


@pytest.mark.slow
def test_a_solution_fails_if_the_changed_cell_prints_something_else(tmp_path):
    solution = "```diff\n- 5\n+ 60\n```\n```text\nmajority: 3\n```"
    with pytest.raises(AssertionError, match=r"majority: 31\s+lacks"):
        work_through([new_code_cell("print('majority:', 5 // 2 + 1)")], solution, tmp_path)


@pytest.mark.slow
def test_the_reader_answers_a_notebooks_quiz(tmp_path):
    source = "import gostore as gs\ngs.predict('How many?', ['2', '3'], lambda: 2, answer=str)"
    with pytest.raises(NotStored, match="the experiment answers '2'"):
        work_through([new_code_cell(source, metadata={"answer": "3"})], "", tmp_path)
