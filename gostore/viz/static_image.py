"""The static fallback of a widget: an image that a notebook shows without a kernel, JavaScript or trust.

JupyterLab shows a widget only while its kernel is alive, and inline SVG only in a trusted notebook. It always shows an
HTML image, and so do notebook converters. In JupyterLab, the live view replaces the image on screen
(``static/view/places.js``). Other front ends load a widget's model only when the widget itself is displayed, so they
get the widget directly.

JupyterLab's export to HTML sanitizes by default: it takes the HTML of an output whenever there is one, and prints its
``img`` and ``details`` as text. A picture that never changes therefore has only SVG and PNG (:func:`picture_bundle`).
A widget needs HTML, which alone can hold its placeholder, and its film in an untrusted notebook. A second output has
its picture as SVG, and exactly one of the two is displayed (:func:`with_exported_copy`).
"""

from __future__ import annotations

import base64
import os
import re
from html import escape
from typing import Any, Final

from gostore.common.notebook_markup import running_shell, volatile, without_formulas
from gostore.common.system.browser import IN_TAB
from gostore.viz.saving import png_of

WIDGETS_ONLY: Final = "VSCODE_"
"""The prefix of the environment variables that identify VS Code, which loads a widget's model only when the widget
itself is displayed.

VS Code sets different variables on the desktop, over SSH, in WSL and in containers, hence the prefix. A JupyterLab that
is started from its terminal inherits them and gets the widget directly, which also works.
"""
_UNEXPORTED: Final = "jp-FileSize-hidden"
"""A class that does nothing but hide an element, also in nbconvert's page."""
_PREFER_HTML: Final = (
    "<style>.jp-OutputArea-child:has(.gostore-copied) + :has(> .jp-RenderedSVG),"  # JupyterLab and nbconvert
    ".output:has(.gostore-copied) + img { display: none !important }"  # MyST-NB
    ":is(.jp-OutputArea-child, .output:has(+ img)) :is(gostore-spare, gostore-spare img)"
    "{ display: inline !important }</style>"
)
"""Shows the HTML's image in place of the copy, so that the live view can replace it and it stands above its film."""
_IMAGE: Final = re.compile(r'(<img alt="[^"]*") style="([^>]*>)')
_SPARE_IMAGE: Final = r'<gostore-spare hidden>\1 hidden style="display:inline;\2</gostore-spare>'
"""Hidden, unless a sanitizer removes the unknown element and keeps the style, as that of an untrusted notebook does."""


def image(svg: str, about: str) -> str:
    """Embed an SVG document in an HTML ``img`` element, with ``about`` as its alternative text."""
    data = base64.b64encode(svg.encode()).decode()
    return f'<img alt="{escape(about)}" style="max-width:100%" src="data:image/svg+xml;base64,{data}">'


def picture_bundle(svg: str) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return the data and metadata of a picture's output. An untrusted notebook shows no SVG, so it gets a PNG."""
    if IN_TAB:  # It would have to download matplotlib.
        return {"image/svg+xml": volatile(svg)}, {}
    png, width_px = png_of(svg)
    data = {"image/svg+xml": volatile(svg), "image/png": base64.b64encode(png).decode()}
    return data, {"image/png": {"width": width_px}}


def with_exported_copy(html: str) -> str:
    """Wrap the HTML of an output that is followed by an output with only its picture as SVG.

    The copy is the picture that any format shows, such as Markdown, because the images here are hidden. They appear
    only where the copy does not: in an untrusted notebook, which shows no SVG, and where the style sheet exchanges the
    two. A sanitized export has neither that sheet nor inline styles, and its own rule for the class hides all of this.
    """
    shown, fold, film = html.partition("<details>")
    start = f'<div class="{_UNEXPORTED} gostore-copied" style="display:block">{_PREFER_HTML}'
    return volatile(start) + _IMAGE.sub(_SPARE_IMAGE, shown) + fold + film + volatile("</div>")


def live(place: str, body: str) -> str:
    """Wrap static HTML in a placeholder element, which the live widget with the id ``place`` may replace.

    An untrusted notebook loses the element, and keeps only the class of the ``div`` inside it.
    """
    marked = f'<div class="gostore-place-{escape(place)}">{without_formulas(body)}</div>'
    return f'<gostore-view data-view="{escape(place)}" style="display:block">{marked}</gostore-view>'


def live_image(place: str, svg: str, about: str) -> str:
    """Return an SVG image (:func:`image`) inside a placeholder that the live widget may replace (:func:`live`)."""
    return live(place, image(svg, about))


def supports_placeholders() -> bool:
    """Return whether this kernel's front end lets a widget render into the placeholder in a static output."""
    return not any(name.startswith(WIDGETS_ONLY) for name in os.environ)


def can_be_replaced() -> bool:
    """Return whether this process is a kernel whose widgets can replace the static images in its outputs."""
    return hasattr(running_shell(), "kernel") and supports_placeholders()


def show(data: dict[str, Any], place: str | None, *, update: bool = False) -> None:
    """Display a MIME bundle in the cell's output with the id ``place``, or update the output that has this id."""
    if running_shell() is not None:
        from IPython import display

        show_it: Any = display.display
        show_it(data, raw=True, display_id=place, update=update)
