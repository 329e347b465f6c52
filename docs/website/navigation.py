"""Turns ``docs/navigation.toml`` into the overview pages whose tables of contents form the website's navigation."""

from __future__ import annotations

import re
import tomllib
from collections.abc import Mapping
from fnmatch import fnmatch
from pathlib import Path
from typing import Any, Final

from docs.course import ROOT, read_course

NAVIGATION: Final = Path(__file__).parents[1] / "navigation.toml"
FOLDER: Final = "copies/contents"


def overview_pages(pages: Mapping[str, str]) -> tuple[list[str], dict[str, str]]:
    """Return the document names of the top-level sections, and the Markdown of all overview pages by name.

    ``pages`` maps the repository path of each page that needs a place to its document name.
    """
    unplaced, overviews = dict(pages), {}

    def add(section: Mapping[str, Any]) -> str:
        children = []
        for pattern in section.get("pages", ()):
            children += [unplaced.pop(path) for path in sorted(unplaced) if fnmatch(path, pattern)]
        groups = _parts_of_course(section["course"]) if "course" in section else section.get("group", ())
        children += [add(group) for group in groups]
        name = f"{FOLDER}/{re.sub(r'[^a-z]+', '-', section.get('name', section['title']).lower())}"
        entries = "".join(f"/{child}\n" for child in children)
        contents = f"```{{toctree}}\n:titlesonly:\n:maxdepth: 2\n\n{entries}```"
        overviews[name] = f"---\nnosearch: true\n---\n\n# {section['title']}\n\n{section['about']}\n\n{contents}\n"
        return name

    sections = [add(section) for section in tomllib.loads(NAVIGATION.read_text(encoding="utf-8"))["section"]]
    if unplaced:
        sections.append(add({"title": "More pages", "about": "These pages belong to no section yet.", "pages": ["*"]}))
    return sections, overviews


def _parts_of_course(kind: str) -> list[dict[str, Any]]:
    """Return a group for each part of the course that has units of ``kind``, which is "notebook" or "lab"."""
    groups = []
    for part in read_course().parts:
        pages = [unit.file.relative_to(ROOT).as_posix() for unit in part.units if unit.name.startswith(kind)]
        if pages:
            groups.append({"name": f"{kind}s {part.title}", "title": part.title, "about": part.about, "pages": pages})
    return groups
