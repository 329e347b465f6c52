"""Chooses the figures that stand beside the nodes in each frame of a film.

The *focus* of a frame lists the titles of its figures, the most important first: those that its caption names, and then
those that have changed last. The player shows the first one, and others where there is room.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any, Final

from gostore.viz.cluster.view_model import Picture
from gostore.viz.film.captions import Caption
from gostore.viz.symbols import WORDS

DIAGRAM: Final = WORDS["diagram"]


class FocusChooser:
    """Follows the frames of a film in their order."""

    def __init__(self) -> None:
        self._contents: dict[str, Any] = {}
        """The content of each figure by its title. The figure that has changed last is the last."""
        self._names: Sequence[str] = ()
        self._changed_during_caption: set[str] = set()

    def focus_of(self, picture: Picture, caption: Caption | None) -> list[str]:
        """Return the focus of the next frame, at which ``caption`` begins."""
        contents = figure_contents(picture)
        unchanged = {title: old for title, old in self._contents.items() if contents.get(title) == old}
        self._contents = unchanged | contents
        self._changed_during_caption |= contents.keys() - unchanged.keys()
        if caption is not None:
            self._names = caption.figures
            self._changed_during_caption.clear()
        latest_first = list(reversed(self._contents))
        lasting = _lasting_titles(picture)
        named = titles_named(self._names, [*latest_first, *lasting]) or latest_first[:1]
        changed = [title for title in latest_first if title in self._changed_during_caption]
        return list(dict.fromkeys([*named, *changed, *lasting, *latest_first]))


def figure_contents(picture: Picture) -> dict[str, Any]:
    """Return what each figure of a protocol's state shows, by title. All logs together are one figure."""
    contents = {table["name"]: picture["logs"] for table in picture.get("logs", [])[:1]}
    return contents | {figure["title"]: figure["text"] for figure in picture.get("figures") or ()}


def _lasting_titles(picture: Picture) -> list[str]:
    """Return the titles of the figures that show the run's past, and so suit every frame."""
    logs = [table for table in picture.get("logs", [])[:1] if table["columns"]]
    named = [*logs, picture.get("chart")]
    return [*(figure["name"] for figure in named if figure), DIAGRAM]


def titles_named(names: Iterable[str], titles: Sequence[str]) -> list[str]:
    """Return for each name the title that equals it, or else the first that begins with it."""
    found = []
    for name in names:
        found += [name] if name in titles else [title for title in titles if title.startswith(name)][:1]
    return found


def describe_missing_figure(captions: Iterable[Caption], pictures: Iterable[Picture]) -> str:
    """Say which figure of the captions none of the pictures has, or return ""."""
    names = [name for caption in captions for name in caption.figures]
    if not names:
        return ""
    titles = sorted({title for picture in pictures for title in (*figure_contents(picture), *_lasting_titles(picture))})
    for name in names:
        if not titles_named([name], titles):
            return f"a caption has figure={name!r:.60}, but no title begins like that; the titles are {titles!r:.300}"
    return ""
