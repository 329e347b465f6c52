"""Marks parts of a notebook's HTML output: those that differ between runs, and text that is no formula."""

from __future__ import annotations

import functools
import re
import sys
from collections.abc import Callable
from html import escape
from typing import Any, Final

_FORMULA: Final = re.compile(r"\$|\\[(\[]|\\(?:begin|ref|eqref)\b")
"""What may begin a formula for MathJax."""


def volatile(markup: str) -> str:
    """Mark HTML or SVG that differs between two runs of a notebook. :mod:`gostore.viz.nbval_plugin` ignores it."""
    inner = markup.replace("<!--gostore-volatile-->", "").replace("<!--/gostore-volatile-->", "")  # Marks cannot nest.
    return f"<!--gostore-volatile-->{inner}<!--/gostore-volatile-->"


def with_code(text: str) -> str:
    """Return a text as HTML, with the parts in backticks as code."""
    return re.sub(r"`([^`\n]+)`", r"<code>\1</code>", escape(text))


def running_shell() -> Any:
    """Return the IPython shell of this process, or None. This does not import IPython."""
    return getattr(sys.modules.get("IPython"), "get_ipython", lambda: None)()


def running_request() -> dict[str, Any]:
    """Return the Jupyter message that this kernel is handling, or an empty dictionary outside a kernel."""
    return getattr(getattr(running_shell(), "kernel", None), "get_parent", dict)() or {}


def is_cell_running() -> bool:
    """Return whether IPython is executing a cell's code, also after a cell within it, such as one of ``%run``."""
    shell = running_shell()
    return shell is not None and shell.display_trap._nested_level > 0  # Older versions lack its ``is_active``.


def without_formulas(html: str) -> str:
    """Keep MathJax from typesetting a user's text, such as that between two dollar signs."""
    if not _FORMULA.search(html):
        return html
    return f'<div class="mathjax_ignore tex2jax_ignore">{html}</div>'


def html_output[Shown](method: Callable[[Shown], str]) -> Callable[[Shown], str]:
    """Apply :func:`without_formulas` to the result of a ``_repr_html_`` method. Every such method needs this."""

    @functools.wraps(method)
    def repr_html(shown: Shown) -> str:
        return without_formulas(method(shown))

    return repr_html
