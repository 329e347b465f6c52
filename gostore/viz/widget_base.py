"""The base class of all widgets, which store a static fallback in the notebook (:mod:`gostore.viz.static_image`)."""

from __future__ import annotations

import secrets
from abc import abstractmethod
from typing import Any

import anywidget
import traitlets

from gostore.core.notebook_markup import volatile
from gostore.viz import static_image as still


class FallbackWidget(anywidget.AnyWidget):
    """A widget whose cell output is the static HTML from :meth:`still`, which the live widget replaces on screen.

    ``place`` is the id that links the output to the widget.
    """

    place = traitlets.Unicode().tag(sync=True)
    _shown = False
    """Whether a cell output holds the static fallback. If the widget was displayed directly, updating the output would
    replace the widget.
    """

    _first_text: str | None = None
    """The plain text with which the widget was displayed. It stays, because nbval does not follow updates."""

    @traitlets.default("place")
    def _new_place(self) -> str:
        return secrets.token_hex(8)

    @abstractmethod
    def still(self) -> str:
        """Return the static HTML that is saved in the notebook.

        Build it with :func:`gostore.viz.static_image.live` or :func:`gostore.viz.static_image.live_image`.
        """

    def _ipython_display_(self) -> None:
        self._shown = still.supports_placeholders()
        self._first_text = self._text()
        if self._shown:
            still.show(self._bundle(), self.place)
        else:
            still.show(dict((self._repr_mimebundle_() or ({}, {}))[0]), self.place)

    def _keep(self) -> None:
        """Update the static fallback in the cell's output to the widget's current state."""
        if self._shown:
            still.show(self._bundle(), self.place, update=True)

    def _bundle(self) -> dict[str, Any]:
        return {"text/plain": self._first_text or self._text(), "text/html": self.stored_html()}

    def _text(self) -> str:
        return repr(self)

    def stored_html(self) -> str:
        """Return :meth:`still` for a cell's output. It has a random id and may be rewritten, so it is volatile."""
        return volatile(self.still())
