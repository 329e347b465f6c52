"""Turns ``docs/navigation.toml`` into the overview pages whose tables of contents form the website's navigation."""

from __future__ import annotations

import re
import tomllib
from collections.abc import Mapping
from dataclasses import dataclass
from fnmatch import fnmatch
from pathlib import Path
from typing import Any, Final

from docs.course import ROOT, read_course
from docs.website.gallery.cards import read_cards
from docs.website.previews import Preview, card_grid

NAVIGATION: Final = Path(__file__).parents[1] / "navigation.toml"
FOLDER: Final = "copies/contents"


@dataclass(frozen=True)
class Overview:
    """A section or a group of the navigation. ``pages`` are the document names of its own pages."""

    name: str
    title: str
    about: str
    pages: list[str]
    groups: list[Overview]

    def markdown(self, previews: Mapping[str, Preview]) -> str:
        """Return its page: cards for the pages that have a preview, or else a table of contents."""
        cards = [self._grid(previews)]
        for group in self.groups:
            grid = group._grid(previews)
            if grid:
                cards += [f"## {group.title}", group.about, grid]
        options = ":titlesonly:\n:maxdepth: 2\n"
        if any(cards):
            options += ":hidden:\n"
        children = [*self.pages, *(group.name for group in self.groups)]
        entries = "".join(f"/{child}\n" for child in children)
        contents = f"```{{toctree}}\n{options}\n{entries}```"
        return "\n\n".join([f"---\nnosearch: true\n---\n\n# {self.title}", self.about, contents, *cards]) + "\n"

    def _grid(self, previews: Mapping[str, Preview]) -> str:
        own = {page: previews[page] for page in self.pages if page in previews}
        return card_grid(own) if own else ""


def overview_pages(pages: Mapping[str, str], previews: Mapping[str, Preview]) -> tuple[list[str], dict[str, str]]:
    """Return the document names of the top-level sections, and the Markdown of all overview pages by name.

    ``pages`` maps the repository path of each page that needs a place to its document name. ``previews`` has the cards
    of some pages, by document name.
    """
    unplaced = dict(pages)
    overviews = {}

    def add(section: Mapping[str, Any]) -> Overview:
        own_pages = []
        for pattern in section.get("pages", ()):
            own_pages += [unplaced.pop(path) for path in sorted(unplaced) if fnmatch(path, pattern)]
        groups = [add(group) for group in _groups_of(section)]
        name = f"{FOLDER}/{re.sub(r'[^a-z]+', '-', section.get('name', section['title']).lower())}"
        overview = Overview(name, section["title"], section["about"], own_pages, groups)
        overviews[name] = overview.markdown(previews)
        return overview

    sections = [add(section) for section in tomllib.loads(NAVIGATION.read_text(encoding="utf-8"))["section"]]
    if unplaced:
        sections.append(add({"title": "More pages", "about": "These pages belong to no section yet.", "pages": ["*"]}))
    return [section.name for section in sections], overviews


def _groups_of(section: Mapping[str, Any]) -> list[dict[str, Any]]:
    if "course" in section:
        return _parts_of_course(section["course"])
    if "family" in section:
        return [_family_of_gallery(family) for family in section["family"]]
    return section.get("group", [])


def _family_of_gallery(family: Mapping[str, str]) -> dict[str, Any]:
    """Return the group with the gallery's cards of one family."""
    cards = [card for card in read_cards() if card.subject.family == family["key"]]
    pages = [card.script.relative_to(ROOT).as_posix() for card in cards]
    return {"name": f"gallery {family['key']}", "title": family["title"], "about": family["about"], "pages": pages}


def _parts_of_course(kind: str) -> list[dict[str, Any]]:
    """Return a group for each part of the course that has units of ``kind``, which is "notebook" or "lab"."""
    groups = []
    for part in read_course().parts:
        pages = [unit.file.relative_to(ROOT).as_posix() for unit in part.units if unit.name.startswith(kind)]
        if pages:
            groups.append({"name": f"{kind}s {part.title}", "title": part.title, "about": part.about, "pages": pages})
    return groups
