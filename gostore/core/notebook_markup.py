"""Marks parts of a notebook's HTML output: those that differ between runs, and text that is no formula."""

from __future__ import annotations

import functools
import re
import sys
from collections.abc import Callable
from typing import Any, Final, TypeVar

_Shown = TypeVar("_Shown")

_FORMULA: Final = re.compile(r"\$|\\[(\[]|\\(?:begin|ref|eqref)\b")
"""What may begin a formula for MathJax."""


def volatile(markup: str) -> str:
    """Mark HTML or SVG that differs between two runs of a notebook. :mod:`gostore.viz.nbval_plugin` ignores it."""
    return f"<!--gostore-volatile-->{markup}<!--/gostore-volatile-->"


def running_shell() -> Any:
    """Return the IPython shell of this process, or None. This does not import IPython."""
    return getattr(sys.modules.get("IPython"), "get_ipython", lambda: None)()


def without_formulas(html: str) -> str:
    """Keep MathJax from typesetting a user's text, such as that between two dollar signs."""
    if not _FORMULA.search(html):
        return html
    return f'<div class="mathjax_ignore tex2jax_ignore">{html}</div>'


def html_output(method: Callable[[_Shown], str]) -> Callable[[_Shown], str]:
    """Apply :func:`without_formulas` to the result of a ``_repr_html_`` method. Every such method needs this."""

    @functools.wraps(method)
    def repr_html(shown: _Shown) -> str:
        return without_formulas(method(shown))

    return repr_html
