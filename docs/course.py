"""Reads ``docs/course.toml``, the one description of the course: its parts, units, short paths and schedules."""

from __future__ import annotations

import json
import os
import tomllib
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

ROOT: Final = Path(__file__).resolve().parents[1]
DESCRIPTION: Final = ROOT / "docs" / "course.toml"
GUIDE: Final = ROOT / "docs" / "guide"
CONTENTS: Final = ROOT / "notebooks" / "00_contents.ipynb"


@dataclass(frozen=True)
class Unit:
    """A notebook or a lab. ``file`` is the notebook, or the lab's text, and ``title`` is its first heading.

    ``guide`` has the chapters of the guide to the store's source that match it.
    """

    name: str
    file: Path
    title: str
    minutes: int
    requires: tuple[str, ...]
    goals: tuple[str, ...]
    guide: tuple[Path, ...]

    @property
    def is_lab(self) -> bool:
        return self.name.startswith("lab ")

    @property
    def number(self) -> str:
        return self.name.partition(" ")[2]

    @property
    def duration(self) -> str:
        """The time to allow, such as "20 minutes" or "1 hour"."""
        hours, minutes = divmod(self.minutes, 60)
        if minutes:
            return f"{self.minutes} minutes"
        return "1 hour" if hours == 1 else f"{hours} hours"

    @property
    def notebook(self) -> Path:
        """The unit's notebook. That of a lab has the starter code."""
        return self.file.with_name(f"{self.file.parent.name}.ipynb") if self.is_lab else self.file

    def link(self, source: Path, text: str = "") -> str:
        """Return a Markdown link to this unit for the file ``source``. The default text is the title.

        The contents lead to a lab's notebook, in which its work begins, and other files to its text.
        """
        return link_to(self.notebook if source == CONTENTS else self.file, source, text or self.title)


@dataclass(frozen=True)
class Part:
    """Consecutive units on one subject."""

    title: str
    about: str
    units: tuple[Unit, ...]


@dataclass(frozen=True)
class Course:
    """The course. ``paths`` and ``schedules`` are the tables of the description, as they stand there."""

    parts: tuple[Part, ...]
    paths: tuple[dict[str, Any], ...]
    schedules: tuple[dict[str, Any], ...]

    @property
    def units(self) -> dict[str, Unit]:
        """All units by name, in the order of study."""
        return {unit.name: unit for part in self.parts for unit in part.units}


def link_to(target: Path, source: Path, text: str) -> str:
    """Return a Markdown link to ``target`` for the file ``source``."""
    return f"[{text}]({Path(os.path.relpath(target, source.parent)).as_posix()})"


def read_course() -> Course:
    """Read the description. Raises ``ValueError`` for a unit that has no file."""
    description = tomllib.loads(DESCRIPTION.read_text(encoding="utf-8"))
    parts = [Part(part["title"], part["about"], tuple(map(_unit, part["unit"]))) for part in description["part"]]
    return Course(tuple(parts), tuple(description["path"]), tuple(description["schedule"]))


def _unit(entry: dict[str, Any]) -> Unit:
    kind, _, number = entry["name"].partition(" ")
    pattern = {"lab": f"labs/{number}_*/README.md", "notebook": f"notebooks/{number}_*.ipynb"}[kind]
    files = list(ROOT.glob(pattern))
    if len(files) != 1:
        raise ValueError(f"{DESCRIPTION.name}: {entry['name']} needs one file {pattern}, but there are {len(files)}")
    text = files[0].read_text(encoding="utf-8")
    if kind == "notebook":
        text = "".join(json.loads(text)["cells"][0]["source"])
    return Unit(
        name=entry["name"],
        file=files[0],
        title=text.partition("\n")[0].removeprefix("# "),
        minutes=entry["minutes"] if "minutes" in entry else 60 * entry["hours"],
        requires=tuple(entry.get("requires", ())),
        goals=tuple(entry["goals"]),
        guide=tuple(GUIDE / f"{chapter}.md" for chapter in entry.get("guide", ())),
    )
