"""The cards of the overview pages: a thumbnail, a title and a sentence for each page of the gallery and tutorial."""

from __future__ import annotations

import base64
import io
import json
import posixpath
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final, NamedTuple

from PIL import Image

from docs.course import Unit

FOLDER: Final = "copies/thumbnails"
ASPECT: Final = 1.1
"""The shape of a thumbnail, as in ``static/gostore.css``."""
MISFIT_MAX: Final = 1.5

_SVG_SIZE: Final = re.compile(rb'viewBox="\S+ \S+ (\S+) ([^"]+)"')
_EMBEDDED_SVG: Final = re.compile(r'src="data:image/svg\+xml;base64,([^"]+)"')
_ANIMATION: Final = re.compile(rb"<animate [^>]*/>")


@dataclass(frozen=True)
class Preview:
    """What a card shows of a page. ``image`` is the content of a file with this ``suffix``, or empty."""

    title: str
    text: str
    image: bytes = b""
    suffix: str = ""

    def image_path(self, page: str) -> str:
        """Return the path of the thumbnail below ``docs/``, given the page's document name."""
        return f"{FOLDER}/{posixpath.basename(page)}{self.suffix}"


def card_grid(previews: Mapping[str, Preview]) -> str:
    """Return the Markdown of a grid with a card for each of these pages, which are given by document name."""
    cards = []
    for page, preview in previews.items():
        options = [f":link: /{page}", ":link-type: doc", f":link-alt: {preview.title}", ":shadow: none"]
        if preview.image:
            options.append(f":img-top: /{preview.image_path(page)}")
        cards.append("\n".join([f":::{{grid-item-card}} {preview.title}", *options, "", preview.text, ":::"]))
    return "\n".join(["::::{grid} 2 3 3 4", ":gutter: 2 3 3 3", ":class-container: previews", "", *cards, "::::"])


class Picture(NamedTuple):
    """A picture among a notebook's stored outputs. ``aspect`` is its width divided by its height."""

    content: bytes
    suffix: str
    aspect: float


def preview_of_notebook(unit: Unit) -> Preview:
    """Return a tutorial's card. It shows the first stored picture that fits a card, or else the best fit."""
    text = f"{unit.duration}. Learn to {unit.goals[0]}."
    pictures = list(_pictures_in(json.loads(unit.file.read_text(encoding="utf-8"))))
    if not pictures:
        return Preview(unit.title, text)
    best = min(pictures, key=_misfit)
    return Preview(unit.title, text, best.content, best.suffix)


def _misfit(picture: Picture) -> float:
    """Return the factor by which a picture is too wide or too tall. All that fit count as equally good."""
    return max(picture.aspect / ASPECT, ASPECT / picture.aspect, MISFIT_MAX)


def _pictures_in(book: dict[str, Any]) -> Iterator[Picture]:
    outputs = [output.get("data", {}) for cell in book["cells"] for output in cell.get("outputs", ())]
    for output in outputs:
        if "image/png" in output and "image/svg+xml" not in output:
            png = base64.b64decode("".join(output["image/png"]))
            yield Picture(png, ".png", _ratio(*Image.open(io.BytesIO(png)).size))
        elif "image/png" in output:  # a still
            svg = "".join(output["image/svg+xml"]).encode()
            yield Picture(svg, ".svg", _ratio(*_SVG_SIZE.search(svg).groups()))
        elif embedded := _EMBEDDED_SVG.search("".join(output.get("text/html", ""))):
            # Without its animation, a view's picture shows its last frame.
            svg = _ANIMATION.sub(b"", base64.b64decode(embedded[1]))
            yield Picture(svg, ".svg", _ratio(*_SVG_SIZE.search(svg).groups()))


def _ratio(width: bytes | int, height: bytes | int) -> float:
    return float(width) / float(height)
