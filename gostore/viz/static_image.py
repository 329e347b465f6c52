"""The static fallback of a widget: an image that a notebook shows without a kernel, JavaScript or trust.

JupyterLab shows a widget only while its kernel is alive, and inline SVG only in a trusted notebook. It always shows an
HTML image, and so do notebook converters. In JupyterLab, the live view replaces the image on screen
(``static/view/places.js``). Other front ends load a widget's model only when the widget itself is displayed, so they
get the widget directly.
"""

from __future__ import annotations

import base64
import os
from html import escape
from typing import Any, Final

from gostore.core.notebook_markup import running_shell, without_formulas

COLAB: Final = "COLAB_RELEASE_TAG"
WIDGETS_ONLY: Final = ("VSCODE_", COLAB)
"""Prefixes of the environment variables that identify front ends which load a widget's model only when the widget
itself is displayed.

VS Code sets different variables on the desktop, over SSH, in WSL and in containers, hence the prefix. A JupyterLab that
is started from its terminal inherits them and gets the widget directly, which also works.
"""


def image(svg: str, about: str) -> str:
    """Embed an SVG document in an HTML ``img`` element, with ``about`` as its alternative text."""
    data = base64.b64encode(svg.encode()).decode()
    return f'<img alt="{escape(about)}" style="max-width:100%" src="data:image/svg+xml;base64,{data}">'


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
