"""Reads the names that Canvas gives to the files of a download, as ``lib/content_zipper.rb`` in its source has them.

A file is called ``NAME[_LATE]_USER_FILE_original``, where USER and FILE are numbers. Typed text and links end in
``_USER_text.html`` and ``_USER_link.html``. With anonymous grading, ``[LATE_]anon_CODE`` replaces name and user.
The upload for a question of a quiz is called ``NAMEUSER_question_QUESTION_FILE_original``.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from functools import lru_cache
from pathlib import Path
from typing import Final, NamedTuple

_END: Final = r"(?:(?P<file>[1-9]\d*)_.+|(?:text|link)\.html)"
_ANONYMOUS: Final = re.compile(rf"(?P<late>LATE_)?(?P<name>anon_[A-Za-z0-9]{{5}})_{_END}")
_AFTER_NAME: Final = re.compile(rf"_(?P<late>LATE_)?(?P<user>[1-9]\d*)_{_END}")
_QUIZ: Final = re.compile(r"(?P<name>\D*?)_?(?P<user>[1-9]\d*)_question_\d+_(?P<file>[1-9]\d*)_.+")

GROUP_DIGITS_MAX: Final = 2
"""A number with so few digits belongs to a group's name, as in ``team_1``, if the name can be read that way."""


class CanvasName(NamedTuple):
    """The parts of a file's name. ``user`` is empty with anonymous grading, and ``file`` for typed text and links."""

    name: str
    user: str
    file: str
    is_late: bool

    @property
    def student(self) -> str:
        """The number of the student, or else the anonymous code."""
        return self.user or self.name


def parse_name(file_name: str) -> CanvasName | None:
    """Return the parts of a name that has Canvas's form, or None."""
    if match := _ANONYMOUS.fullmatch(file_name):
        return CanvasName(match["name"], "", match["file"] or "", bool(match["late"]))
    if match := _QUIZ.fullmatch(file_name):
        return CanvasName(match["name"], match["user"], match["file"], is_late=False)
    readings = []
    for underscore in re.finditer("_", file_name):
        name = file_name[: underscore.start()]
        match = _AFTER_NAME.fullmatch(file_name, underscore.start())
        if match and _is_name(name):
            readings.append(CanvasName(name, match["user"], match["file"] or "", bool(match["late"])))
    # Canvas removes a number between two underscores from a name, so only its last part can be one.
    if len(readings) > 1 and len(readings[0].user) <= GROUP_DIGITS_MAX and not readings[0].is_late:
        return readings[1]
    return readings[0] if readings else None


def _is_name(text: str) -> bool:
    """Return whether Canvas can have made ``text`` of a name. It keeps the marks and joiners that many scripts need."""
    return text == text.lower() and all(letter.isalnum() or letter == "_" or not letter.isascii() for letter in text)


def is_download(file_names: Iterable[str]) -> bool:
    """Return whether these names are those of a download.

    People give their own files names of the same form, such as ``lab_2026_1011_ann.py``, and these must not be merged.
    A download therefore needs several students with different names, each with a long number or a mark that only Canvas
    writes. No two of its files have the same number, and the files of one student are all late or all on time.
    """
    names = [name for name in map(parse_name, file_names) if name is not None]
    numbers = [name.file for name in names if name.file]
    late = {(name.name, name.user) for name in names if name.is_late}
    if len(set(numbers)) < len(numbers) or any((name.name, name.user) in late for name in names if not name.is_late):
        return False
    typical = [name for name in names if name.is_late or not name.user or len(name.user) > GROUP_DIGITS_MAX]
    return len({name.name for name in typical}) > 1 and len({name.student for name in typical}) > 1


def canvas_name(file: Path) -> CanvasName | None:
    """Return the parts of a file's name if the file is in a folder that was downloaded from Canvas, or else None."""
    name = parse_name(file.name)
    folder = file.absolute().parent
    if name is None or not folder.is_dir():
        return None
    return name if _holds_download(folder, folder.stat().st_mtime_ns) else None


@lru_cache(maxsize=16)
def _holds_download(folder: Path, _changed: int) -> bool:
    return is_download(file.name for file in folder.iterdir())
