"""The HTML of an exam: the sheets to print, the keys, and the page on which a student answers.

Only :func:`keys_html` reads a part's ``key`` and ``why``. Every document is one file that loads nothing.
"""

from __future__ import annotations

import base64
import hashlib
import json
from collections.abc import Callable, Iterable, Iterator
from functools import cache
from html import escape
from pathlib import Path
from string import ascii_uppercase
from typing import Final

from gostore.common.plural import plural
from gostore.lab.exam.answer_files import FORMAT, VERSION
from gostore.lab.exam.answer_text import CHARACTERS_MAX, HINTS
from gostore.lab.exam.questions import AnswerType, Part, Question
from gostore.lab.exam.sheets import Sheet, labelled_parts
from gostore.lab.exam.step_tables import step_table

STEP_LINES: Final = 12
"""The number of lines for an execution on paper."""

_MARKING: Final = (
    "A part about several cases earns its points only if all are right. An execution that gets at least halfway earns "
    "a share of its points. A wrong answer costs no points."
)

_PATTERNS: Final = {AnswerType.NUMBERS: r"[\d\s,;\[\]\(\)]*", AnswerType.LETTERS: r"[A-Za-z\s,;]*"}
"""A page marks an answer that does not match, so that a slip of the finger is noticed."""

_HEAD: Final = """<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'{scripts}">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>{title}</title>
<style>{style}</style>
</head>
<body>
<main>
"""
_FOOT: Final = "</main>\n</body>\n</html>\n"

PartWriter = Callable[[str, Part], str]
"""Returns the HTML of a part, given its label."""


@cache
def _static(name: str) -> str:
    return (Path(__file__).parent / "static" / name).read_text(encoding="utf-8")


def sheets_html(title: str, sheets: Iterable[Sheet]) -> Iterator[str]:
    """Yield the document with all sheets to print. Each begins on a new page."""
    yield _head(title)
    for sheet in sheets:
        yield _sheet(title, sheet, _MARKING, _paper_part)
    yield _FOOT


def keys_html(title: str, sheets: Iterable[Sheet]) -> Iterator[str]:
    """Yield the document with each sheet's keys in one line, and then its questions with worked answers."""
    yield _head(f"Keys: {title}")
    for sheet in sheets:
        parts = [labelled_parts(number, question.parts) for number, question in enumerate(sheet.questions, 1)]
        keys = [f"{label}: {part.key}" for own in parts for label, part in own.items() if part.scenario is None]
        yield _sheet(f"Keys: {title}", sheet, "  |  ".join(keys), worked_part)
    yield _FOOT


def page_html(title: str, sheet: Sheet) -> str:
    """Return the page on which one student answers, and which saves the answers to a file."""
    script = _static("page.js")
    digest = base64.b64encode(hashlib.sha256(script.encode()).digest()).decode()
    identity = {"format": FORMAT, "version": VERSION, "exam": title, "student": sheet.student.id, "sheet": sheet.code}
    note = f"When you have finished, press Save answers, and hand in that file. {_MARKING}"
    return "".join(
        [
            _head(f"{title}: {sheet.student.name or sheet.student.id}", f"; script-src 'sha256-{digest}'"),
            "<noscript><p>This page needs JavaScript to save your answers.</p></noscript>\n",
            _sheet(title, sheet, note, _page_part),
            '<footer><button type="button" id="save">Save answers</button> <span id="status" role="status"></span>',
            f"</footer>\n{_data('identity', identity)}\n<script>{script}</script>\n{_FOOT}",
        ]
    )


def document_html(title: str, body: str) -> str:
    """Return a document in the style of the sheets."""
    return f"{_head(title)}{body}{_FOOT}"


def question_text(question: Question) -> str:
    """Return the paragraphs and the rules of a question."""
    paragraphs = [f"<p>{escape(paragraph)}</p>" for paragraph in question.text]
    if question.rules:
        items = "".join(f"<li>{escape(rule)}</li>" for rule in question.rules)
        paragraphs.insert(1, f"<ol>{items}</ol><p><b>{escape(question.change)}</b></p>")
    return "".join(paragraphs)


def prompt_html(label: str, part: Part) -> str:
    """Return a part's label and prompt."""
    return f"<b>{label}.</b> {escape(part.prompt)}"


def worked_part(label: str, part: Part) -> str:
    """Return a part with its key and its worked answer."""
    key = "" if part.scenario else f" <mark>{escape(part.key_text)}</mark>"
    why = "<br>".join(map(escape, part.why))
    return f'<div class="part"><p>{prompt_html(label, part)}{key}</p><p class="why">{why}</p></div>'


def _head(title: str, scripts: str = "") -> str:
    return _HEAD.format(title=escape(title), scripts=scripts, style=_static("exam.css"))


def _sheet(title: str, sheet: Sheet, note: str, write_part: PartWriter) -> str:
    student = " · ".join(
        f"<bdi>{escape(text)}</bdi>" for text in dict.fromkeys([sheet.student.name, sheet.student.id]) if text
    )
    total = plural(sum(question.points for question in sheet.questions), "point")
    html = [
        f'<article>\n<header><h1>{escape(title)}</h1><p class="student">{student}</p>',
        f'<p>Sheet {sheet.code} · {total}</p><p class="note">{escape(note)}</p></header>\n',
    ]
    for number, question in enumerate(sheet.questions, 1):
        description = escape(" ".join(question.figure.description))
        html += [
            # Printed pages get separated, so each question names its student.
            f'<section><p class="owner">{student}</p>',
            f"<h2>{number}. {escape(question.title)} <small>({plural(question.points, 'point')})</small></h2>",
            question_text(question),
            f'<div class="figure" role="img" aria-label="{description}">{question.figure.svg}</div>',
            *(write_part(label, part) for label, part in labelled_parts(number, question.parts).items()),
            "</section>\n",
        ]
    return "".join([*html, "</article>\n"])


def _lettered(part: Part) -> Iterator[tuple[str, str]]:
    return zip(ascii_uppercase, map(escape, part.choices), strict=False)


def _paper_part(label: str, part: Part) -> str:
    prompt = prompt_html(label, part)
    if part.answer_type is AnswerType.CHOICE:
        choices = "".join(f"<span><b>{letter}</b> {choice}</span>" for letter, choice in _lettered(part))
        return f'<div class="part row"><p>{prompt}</p><p class="choices">{choices}</p></div>'
    if part.scenario is None:
        hint = " (letters, or “none”)" if part.answer_type is AnswerType.LETTERS else ""
        return f'<div class="part row"><p>{prompt}{hint}</p><p class="blank"></p></div>'
    lines = f'<ol class="lines" start="{len(part.scenario.prefix) + 1}">{"<li></li>" * STEP_LINES}</ol>'
    return f'<div class="part"><p>{prompt} Fields go in parentheses: “Type(2, x)”.</p>{lines}</div>'


def _page_part(label: str, part: Part) -> str:
    prompt = prompt_html(label, part)
    if part.answer_type is AnswerType.CHOICE:
        choices = "".join(
            f'<label><input type="radio" name="{label}" value="{letter}"> {choice}</label>'
            for letter, choice in _lettered(part)
        )
        return f'<fieldset class="part"><legend>{prompt}</legend><p class="choices">{choices}</p></fieldset>'
    if part.scenario is None:
        return (
            f'<p class="part"><label>{prompt} <input name="{label}" maxlength="{CHARACTERS_MAX}" autocomplete="off" '
            f'spellcheck="false" pattern="{_PATTERNS[part.answer_type]}"> <small>{HINTS[part.answer_type]}</small>'
            "</label></p>"
        )
    table = step_table(part.scenario.puzzle, part.scenario.roles) | {"prefix": part.scenario.prefix}
    return (
        f'<div class="part"><p>{prompt} Click the steps. The page does not tell you when you have reached the goal.</p>'
        f'<input type="hidden" name="{label}"><div class="game" data-label="{label}"></div>'
        f"{_data(f'table-{label}', table)}</div>"
    )


def _data(name: str, value: object) -> str:
    text = json.dumps(value, ensure_ascii=False, separators=(",", ":")).replace("<", "\\u003c")
    return f'<script type="application/json" id="{name}">{text}</script>'
