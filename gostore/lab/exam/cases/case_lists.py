"""Shuffles and labels the cases of a question, and makes the parts that ask about all of them."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from random import Random
from typing import Final, NamedTuple

from gostore.lab.exam.figures import stacked_figure
from gostore.lab.exam.questions import Figure, Part, letters_part, numbers_part

LABELS: Final = "qrstuvw"
"""The names of the cases. They differ from those of parts and events."""

POINTS: Final = 2


class Case(NamedTuple):
    """What a student reads of a case, its answer to each part, and the reason. ``figure`` follows its ``text``."""

    text: str
    answers: tuple[int, ...]
    why: str
    figure: Figure | None = None


class CaseList:
    """The cases of one question, in a random order."""

    def __init__(self, cases: Iterable[Case], rng: Random) -> None:
        shuffled = list(cases)
        rng.shuffle(shuffled)
        self._cases = dict(zip(LABELS[: len(shuffled)], shuffled, strict=True))

    def figure(self, *above: Figure) -> Figure:
        """Draw the cases below the figures that they share."""
        rows: list[Figure | str] = list(above)
        for label, case in self._cases.items():
            rows.append(f"Case {label}: {case.text}")
            if case.figure:
                rows.append(case.figure)
        return stacked_figure(rows)

    def parts(self, *prompts: str) -> tuple[Part, ...]:
        """Return a part for each prompt. It asks for the cases whose answer is True, or for a number for each case."""
        labels = "".join(self._cases)
        why = [f"Case {label}: {case.why}" for label, case in self._cases.items()]
        parts = []
        for index, prompt in enumerate(prompts):
            answers = {label: case.answers[index] for label, case in self._cases.items()}
            if isinstance(answers[labels[0]], bool):
                part = letters_part(prompt, filter(answers.get, labels), *why, among=labels)
            else:
                order = f"Give one number for each case, from {labels[0]} to {labels[-1]}."
                part = numbers_part(f"{prompt} {order}", answers.values(), *why)
            parts.append(replace(part, points=POINTS, letters=labels))
            why = ["The reasons are those of the first part."]
        return tuple(parts)
