"""A check hands functions to the student's class: they run at the grader, and take and return plain values."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from gostore.lab.class_under_test import ClassSubject
from gostore.lab.sandbox.client import SandboxProcess
from gostore.lab.sandbox.reply_decoding import StudentError
from gostore.lab.submissions import extract_class_source

SOURCE = """
class Asker:
    def most(self, questions, ask, tell):
        tell(len(questions))
        return {ask(question) for question in questions}

    def hello(self):
        return "hello"
"""


@pytest.fixture
def asker() -> Iterator[ClassSubject]:
    subject = ClassSubject(extract_class_source(SOURCE, "Asker"))
    yield subject
    subject.close()


def test_the_class_calls_functions_of_the_check(asker: ClassSubject) -> None:
    told: list[int] = []
    assert asker().most.as_set([3, 1, 2, 1], lambda number: number * 10, told.append) == {10, 20, 30}
    assert told == [4]


def test_an_error_in_a_function_ends_the_check_and_not_the_next_one(asker: ClassSubject) -> None:
    def refuse(question: int) -> int:
        raise AssertionError(f"do not ask {question}")

    one = asker()
    with pytest.raises(AssertionError, match="do not ask 7"):
        one.most([7], refuse, lambda number: None)
    with pytest.raises(StudentError):
        one.hello()
    assert asker().hello() == "hello"


DRAWS = """
import random

import numpy

class Draws:
    def some(self):
        return [random.random(), float(numpy.random.random())]
"""


@pytest.mark.slow
def test_a_class_that_draws_numbers_draws_the_same_in_each_check_and_others_elsewhere() -> None:
    def drawn() -> tuple[list[float], list[float]]:
        subject = ClassSubject(extract_class_source(DRAWS, "Draws"))
        try:
            return subject().some(), subject.in_process_with_other_hashes().some()
        finally:
            subject.close()

    here, elsewhere = drawn()
    assert drawn() == (here, elsewhere)
    assert not set(here) & set(elsewhere)


def test_very_many_calls_are_asked_for_in_portions(asker: ClassSubject, monkeypatch: pytest.MonkeyPatch) -> None:
    asked = []
    ask = SandboxProcess.ask
    monkeypatch.setattr(
        SandboxProcess, "ask", lambda self, *question: asked.append(question[0]) or ask(self, *question)
    )
    assert asker().hello.each(() for _ in range(250)) == ["hello"] * 250
    assert asked.count("call") == 3
