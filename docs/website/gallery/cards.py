"""Pairs each subject of the gallery with its script: an entry's demonstration, or a file of ``docs/gallery/``."""

from __future__ import annotations

import ast
import inspect
import re
from dataclasses import dataclass
from functools import cache, partial
from pathlib import Path
from typing import Final

import gostore as gs
from docs.course import ROOT
from docs.website.gallery.store_subjects import STORE_SUBJECTS
from docs.website.gallery.subject import Subject
from tests.algorithms.entries import FAMILIES
from tests.algorithms.entry import Entry
from tests.algorithms.manual import scenario_rows

SCRIPTS: Final = ROOT / "docs" / "gallery"
"""The scripts about the store."""
DEMONSTRATIONS: Final = ROOT / "gostore" / "algorithms" / "demos"

_THUMBNAIL_CAPTION: Final = re.compile(r'view\.caption\("([^"]+)".*\)  # thumbnail$', re.MULTILINE)


@dataclass(frozen=True, kw_only=True)
class Card:
    """A subject with its script. The script's code begins in ``first_line``, after the docstring."""

    subject: Subject
    script: Path
    title: str
    about: str
    first_line: int
    thumbnail_caption: str

    @property
    def name(self) -> str:
        return self.subject.name

    @property
    def code(self) -> str:
        """The lines that a visitor runs to save the film."""
        if not self.subject.class_name:
            return self.script.read_text(encoding="utf-8").split("\n", self.first_line - 1)[-1]
        return (
            f"import gostore as gs\n\nfilm = gs.demo(gs.algorithms.{self.subject.class_name})\n"
            f'film.save("{self.name}.html")\n'
        )


@cache
def read_cards() -> list[Card]:
    """Return all cards in the order of the manual. Raises ``ValueError`` unless subjects and scripts match."""
    subjects = list(STORE_SUBJECTS)
    for family in FAMILIES:
        key = family.__name__.rpartition(".")[2]
        subjects += [_subject_of(entry, key) for entry in family.ENTRIES]
    names = {subject.name for subject in subjects}
    for script in sorted([*SCRIPTS.glob("*.py"), *DEMONSTRATIONS.glob("[!_]*.py")]):
        if script.stem not in names:
            raise ValueError(f"{script} belongs to no entry; name it after a module of gostore/algorithms/")
    return [read_card(subject, _script_of(subject)) for subject in subjects]


def _script_of(subject: Subject) -> Path:
    return (DEMONSTRATIONS if subject.class_name else SCRIPTS) / f"{subject.name}.py"


def read_card(subject: Subject, script: Path) -> Card:
    """Read a card's script. Raises ``ValueError`` if it is missing, or lacks its docstring or its thumbnail."""
    if not script.is_file():
        raise ValueError(f"{subject.name} has no card in the gallery; write {script} like the scripts beside it")
    text = script.read_text(encoding="utf-8")
    module = ast.parse(text)
    title, _, about = (ast.get_docstring(module) or "").partition("\n\n")
    if not about:
        raise ValueError(f"{script}: the docstring needs a title, an empty line, and a description of the film")
    captions = _THUMBNAIL_CAPTION.findall(text)
    if len(captions) != 1:
        raise ValueError(f'{script}: exactly one line view.caption("...") must end with the comment "# thumbnail"')
    return Card(
        subject=subject,
        script=script,
        title=title,
        about=about,
        first_line=module.body[1].lineno,
        thumbnail_caption=captions[0],
    )


def _subject_of(entry: Entry, family: str) -> Subject:
    own_classes = [cls for cls in entry.cls.__mro__ if cls.__module__.startswith("gostore.algorithms.")]
    return Subject(
        name=entry.cls.__module__.rpartition(".")[2],
        family=family,
        guarantee=entry.guarantee,
        description=inspect.getdoc(entry.cls),
        cost=entry.cost,
        measure=entry.measure,
        modules=tuple(dict.fromkeys(map(inspect.getmodule, own_classes))),
        class_name=entry.name,
        scenario_rows=partial(scenario_rows, entry),
        rules=gs.rules(entry.cls),
    )
