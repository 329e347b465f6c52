"""A prediction comes before the experiment, and both stay in the notebook."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest

import gostore as gs
from gostore.common.errors import BadRequest

QUESTION = "n1 is cut off. Who answers reads wrongly?"
CHOICES = ["nobody", "n1", "everybody"]


@pytest.fixture
def shown(monkeypatch: pytest.MonkeyPatch) -> list[dict[str, str]]:
    found: list[dict[str, str]] = []
    monkeypatch.setattr("gostore.viz.static_image.show", lambda data, place, *, update=False: found.append(data))
    return found


def test_nothing_runs_before_a_choice_and_the_first_choice_counts(shown: list[dict[str, str]]) -> None:
    runs: list[int] = []
    asked = gs.predict(QUESTION, CHOICES, lambda: runs.append(1) or "n1 <answered>", answer="n1")
    asked._ipython_display_()
    assert runs == []
    asked._handle_custom_msg({"type": "choose", "choice": "nobody"}, [])
    asked._handle_custom_msg({"type": "choose", "choice": "n1"}, [])
    assert (runs, asked.choice, asked.result) == ([1], "nobody", "n1 <answered>")
    last = shown[-1]["text/html"]
    assert "nobody <b>(your prediction)</b>" in last
    assert "n1 <b>(right)</b>" in last
    assert "n1 &lt;answered&gt;" in last


async def run_later() -> int:
    await asyncio.sleep(0)
    return 3


def test_an_experiment_may_be_a_coroutine_and_decide_the_answer(shown: list[dict[str, str]]) -> None:
    async def main() -> Any:
        asked = gs.predict("How many?", ["2", "3"], run_later, answer=str)
        asked.choose("3")
        assert asked._task is not None
        await asked._task
        return asked

    asked = asyncio.run(main())
    assert asked.choices[asked.right] == asked.choice == "3"


def test_what_the_experiment_raises_is_its_result(shown: list[dict[str, str]]) -> None:
    asked = gs.predict("Well?", ["a", "b"], lambda: 1 / 0, answer="a")
    asked.choose("a")
    assert "ZeroDivisionError: division by zero" in asked.outcome
    assert asked.right == -1, "nothing was proved"


def test_no_picture_takes_the_place_of_a_question(shown: list[dict[str, str]], monkeypatch: pytest.MonkeyPatch) -> None:
    """VS Code loads a widget with its output, which an update would replace."""
    monkeypatch.setenv("VSCODE_PID", "1")
    asked = gs.predict("Well?", ["a", "b"])
    asked._ipython_display_()
    asked.choose("a")
    assert len(shown) == 1


@pytest.mark.parametrize(
    ("choices", "run", "answer", "words"),
    [
        (["one"], None, None, "2 to 12"),
        (["a", "a"], None, None, "different"),
        ("nobody", None, None, "2 to 12"),
        (["a", "b"], 7, None, "expected a function"),
        (["a", "b"], None, "c", "not one of the choices a, b"),
    ],
)
def test_a_question_that_is_none_is_refused(choices: Any, run: Any, answer: Any, words: str) -> None:
    with pytest.raises(BadRequest, match=words):
        gs.predict("?", choices, run, answer=answer)
