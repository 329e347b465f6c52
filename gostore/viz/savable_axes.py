"""Matplotlib axes that, like GoStore's other diagrams, have a ``save`` method and display themselves in a notebook."""

from __future__ import annotations

import io
from pathlib import Path
from typing import Any, cast

from matplotlib.axes import Axes
from matplotlib.figure import Figure

from gostore.viz.saving import save_figure, write_figure


class ReproducibleFigure(Figure):
    """A matplotlib figure whose files are reproducible and embed TrueType fonts, even when ``plt.savefig`` saves it."""

    def savefig(self, fname: Any, **options: Any) -> None:
        write_figure(super().savefig, fname, **options)


class NotebookFigure(Figure):
    """A figure that a notebook displays even if pyplot, which registers the display of figures, was never used."""

    def _repr_png_(self) -> bytes:
        out = io.BytesIO()
        self.savefig(out, format="png")
        return out.getvalue()

    def __repr__(self) -> str:
        return super().__repr__().replace(type(self).__name__, "Figure", 1)  # nbval compares this text


class SavableAxes(Axes):
    """Matplotlib axes with a :meth:`save` method that writes their figure to a file."""

    name = "gostore_saved"

    caption = ""
    """A suggested caption for the figure, which describes the method behind the plotted data."""

    def save(self, path: str | Path) -> Path:
        """Write the figure to a ``.pdf``, ``.svg`` or ``.png`` file; a PDF file embeds TrueType fonts."""
        figure = cast(Figure, self.get_figure(root=True))
        return save_figure(figure, path, exact=isinstance(figure, ReproducibleFigure))


class NotebookAxes(SavableAxes):
    """Axes of a figure that pyplot does not manage. A notebook displays them when they are the result of a cell."""

    name = "gostore_shown"

    def _repr_png_(self) -> bytes:
        return NotebookFigure._repr_png_(cast(NotebookFigure, self.get_figure(root=True)))
