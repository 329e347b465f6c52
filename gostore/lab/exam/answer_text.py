"""Reads answers as students write them, on paper or in a page."""

from __future__ import annotations

import re
from collections.abc import Sequence
from string import ascii_uppercase
from typing import Final

from gostore.common.errors import BadRequest
from gostore.common.plural import plural
from gostore.lab.exam.questions import NONE, AnswerType, Part
from gostore.lab.exam.step_wording import can_mean, words_of

CHARACTERS_MAX: Final = 4_000
"""The length of the longest answer. An execution of 40 steps needs about half of it."""

HINTS: Final = {
    AnswerType.CHOICE: "the letter of one choice",
    AnswerType.NUMBERS: "whole numbers, with spaces between them",
    AnswerType.LETTERS: f"letters with spaces between them, or {NONE}",
    AnswerType.STEPS: "one step in each line, or steps with semicolons between them",
}

_DATE: Final = re.compile(r"\d+([-/.:])\d+(\1\d+)?")

_BETWEEN_STEPS: Final = re.compile(r"[;\n]|,(?![^()]*(?:\([^()]*\)[^()]*)*\))")
"""A comma separates steps too, unless it is within the parentheses of a message, which may contain further ones."""


def normal_form(part: Part, answer: str) -> str:
    """Return an answer in the spelling of the part's key. Raises :class:`BadRequest` if it cannot be read."""
    words = words_of(answer)
    if part.answer_type is AnswerType.CHOICE:
        for letter, choice in zip(ascii_uppercase, part.choices, strict=False):
            if words in (words_of(letter), words_of(choice), words_of(f"{letter} {choice}")):
                return letter
    elif part.answer_type is AnswerType.NUMBERS:
        as_float = re.fullmatch(r"\s*(\d+)\.0\s*", answer)  # pandas writes 1 so if its column has an empty cell.
        answer = as_float[1] if as_float and words != part.key.split() else answer
        words = [word for word in words_of(answer) if word not in ("and", "case")]
        if sorted(words[::2]) == list(part.letters):  # Each number follows the letter of its case.
            words = [number for _, number in sorted(zip(words[::2], words[1::2], strict=False))]
        elif _has_node_names(words):
            words = [number for _, number in sorted(zip(words[::2], words[1::2], strict=True))]
        if _DATE.fullmatch(answer.strip()) and [word.lstrip("0") or "0" for word in words] != part.key.split():
            raise BadRequest(
                f"{answer!r:.60} may be a date or time that a spreadsheet has made; enter the numbers as text"
            )
        if words and all(map(str.isdecimal, words)) and not re.search(r"(?<!\d)-\d", answer):
            if part.has_fixed_length and len(words) != (length := len(part.key.split())):
                raise BadRequest(
                    f"{answer!r:.60} cannot be read; expected {plural(length, 'number')}, not {len(words)}"
                )
            return " ".join(str(int(word)) for word in words)
    elif words in ([NONE], ["nothing"]) or answer.strip() in ("-", "–", "{}", "[]", "∅"):
        return NONE
    elif (letters := "".join(word for word in words if word not in ("and", "case", "cases", "only"))).isalpha():
        if not set(letters) <= set(part.letters):
            raise BadRequest(f"{answer!r:.60} cannot be read; expected some of {' '.join(part.letters)}, or {NONE}")
        return " ".join(sorted(set(letters)))
    raise BadRequest(f"{answer!r:.60} cannot be read; expected {HINTS[part.answer_type]}")


def _has_node_names(words: list[str]) -> bool:
    """Return whether each entry of a vector follows the name of its node, as in ``n1=1 n2=4 n3=3``."""
    return sorted(words[::2]) == [f"n{number + 1}" for number in range(len(words) // 2)]


def steps_in(answer: str) -> list[str]:
    """Split an execution into its steps, and drop their numbers."""
    steps = (re.sub(r"(?i)^\s*(?:step\s*)?\d+\s*[.):]?", "", step).strip() for step in _BETWEEN_STEPS.split(answer))
    text = "\n".join(filter(words_of, steps))
    # A crash and the restart after it are one step, even if they are written as two.
    text = re.sub(r"(?im)^(n\d+)\W+crash\w*\W*\n(?:\1\W+|and |then )?(?=restart|recover|reboot)", r"\1 ", text)
    return text.split("\n") if text else []


def says_impossible(answer: str) -> bool:
    """Return whether an answer begins by saying that there is no such execution. A reason may follow."""
    claim = "(impossible|not possible|unreachable|not reachable|cannot happen|no (such )?execution)"
    return bool(re.match(rf"(1 )?((it|this|that|there|the)( outcome)? i?s )?{claim}\b", " ".join(words_of(answer))))


def fitting_steps(written: str, names: Sequence[str]) -> list[str]:
    """Return the ``names`` that begin as ``written`` does, or else those that it describes in other words."""
    words = [word for word in words_of(written) if word != "to"]
    described = [name for name in names if can_mean(written, name)]
    if len(words) < 2 or (described and re.search("←|<-", written)):
        return described
    return [name for name in names if words_of(name)[: len(words)] == words] or described


def matching_step(written: str, names: Sequence[str]) -> str:
    """Return the one of ``names`` that a student means, who may leave out its end, such as the fields of a message.

    Raises :class:`BadRequest` if no name fits, or several.
    """
    if len(words_of(written)) < 2:
        raise BadRequest("it names no step; write the node and what it does, or a sender, a receiver and a type")
    fitting = fitting_steps(written, names)
    if len(fitting) == 1:
        return fitting[0]
    if fitting:
        raise BadRequest(f"it could mean {' or '.join(fitting)}")
    raise BadRequest(f"it cannot be read as one of the possible steps: {'; '.join(names) or NONE}")
