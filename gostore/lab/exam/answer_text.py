"""Reads answers as students write them, on paper or in a page."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Sequence
from string import ascii_uppercase
from typing import Final

from gostore.core.errors import BadRequest
from gostore.lab.exam.questions import NONE, AnswerType, Part

CHARACTERS_MAX: Final = 4_000
"""The length of the longest answer. An execution of 40 steps needs about half of it."""

HINTS: Final = {
    AnswerType.CHOICE: "the letter of one choice",
    AnswerType.NUMBERS: "whole numbers, with spaces between them",
    AnswerType.LETTERS: f"letters with spaces between them, or {NONE}",
    AnswerType.STEPS: "one step in each line, or steps with semicolons between them",
}

_BETWEEN_STEPS: Final = re.compile(r"[;\n]|,(?![^()]*(?:\([^()]*\)[^()]*)*\))")
"""A comma separates steps too, unless it is within the parentheses of a message, which may contain further ones."""


def words_of(text: str) -> list[str]:
    """Return the runs of letters and digits in lower case, without the punctuation, brackets and arrows around them."""
    return re.findall(r"[^\W_]+", unicodedata.normalize("NFKC", text).casefold())


def normal_form(part: Part, answer: str) -> str:
    """Return an answer in the spelling of the part's key. Raises :class:`BadRequest` if it cannot be read."""
    words = words_of(answer)
    if part.answer_type is AnswerType.CHOICE:
        for letter, choice in zip(ascii_uppercase, part.choices, strict=False):
            if words in (words_of(letter), words_of(choice), words_of(f"{letter} {choice}")):
                return letter
    elif part.answer_type is AnswerType.NUMBERS:
        if words and all(map(str.isdecimal, words)) and not re.search(r"(?<!\d)-\d", answer):
            return " ".join(str(int(word)) for word in words)
    elif words in ([NONE], ["nothing"]) or answer.strip() in ("-", "–", "{}", "[]", "∅"):
        return NONE
    elif (letters := "".join(word for word in words if word != "and")).isalpha():
        return " ".join(sorted(set(letters)))
    raise BadRequest(f"{answer!r:.60} cannot be read; expected {HINTS[part.answer_type]}")


def steps_in(answer: str) -> list[str]:
    """Split an execution into its steps, and drop their numbers."""
    steps = (re.sub(r"^\s*\d+\s*[.):]?", "", step).strip() for step in _BETWEEN_STEPS.split(answer))
    return [step for step in steps if words_of(step)]


def matching_step(written: str, names: Sequence[str]) -> str:
    """Return the one of ``names`` that a student means, who may leave out its end, such as the fields of a message.

    Raises :class:`BadRequest` if no name fits, or several.
    """
    words = [word for word in words_of(written) if word != "to"]
    if len(words) < 2:
        raise BadRequest("it names no step; write the node and what it does, or a sender, a receiver and a type")
    fitting = [name for name in names if words_of(name)[: len(words)] == words]
    if len(fitting) == 1:
        return fitting[0]
    if fitting:
        raise BadRequest(f"it could mean {' or '.join(fitting)}")
    raise BadRequest(f"it is not possible here; the possible steps are: {'; '.join(names) or NONE}")
