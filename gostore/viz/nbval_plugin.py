"""A pytest plugin that keeps nbval from comparing the parts of GoStore's output that differ between runs.

These are marked by :func:`gostore.core.notebook_markup.volatile`: the pictures of widgets, which have random ids and
are rewritten while later cells run, and those of real processes. A cell's other outputs are still compared, and so is
a widget's plain text, such as a verdict or a grade. The addresses of objects and the paths in warnings are ignored too,
as are the CPU times in a sweep's table.

pytest loads this file into every run, so it is installed as the top-level module ``gostore_nbval``, and imports nothing
of GoStore. ``-p no:gostore_nbval`` disables it.
"""

from __future__ import annotations

import re
from typing import Any, Final


def _without_last_numbers(table: re.Match[str]) -> str:
    """Return a table, as HTML or text, without the number that ends each row, or the spaces that align it."""
    return re.sub(" +", " ", re.sub(r"(?m)[\d.e-]+(?=</td>\s*</tr>| *$)", "", table[0]))


PATTERNS: Final = {
    r"(?s)<th>cpu_s</th>\s*</tr>.*?</table>": _without_last_numbers,
    r"(?m)^.* cpu_s *(?:\n.+)+": _without_last_numbers,
    r"(?s)<!--gostore-volatile-->.*?<!--/gostore-volatile-->": "",
    # The live view in a notebook that an earlier release has saved:
    r"(?s)<gostore-view (?:(?!</gostore-view>).)*<p data-saved-view>.*?</gostore-view>": "",
    r'(?s)<svg data-saved-view="".*</svg>': "",
    r"<ClusterView of [\d,]+ nodes?>": "LIVE VIEW",
    r'students join with gs\.join\("[^"]*"\)>': "CODE>",  # plain text cannot hold the marker
    r" at 0x[0-9A-Fa-f]+>": ">",  # a node's object, or a function in a specification
    r"(?m)^.*\.py:\d+: (?=\w*Warning: )": "",  # the kernel runs each cell from a temporary file
}


def pytest_addhooks(pluginmanager: Any) -> None:
    """Keep pytest from rewriting GoStore's assertions, which it does to every package that comes with a plugin.

    That would slow down each import. pytest has no public way to undo it, so a change in pytest is tolerated.
    """
    getattr(pluginmanager.rewrite_hook, "_must_rewrite", set()).discard("gostore")


def pytest_collectstart(collector: Any) -> None:
    """Add the patterns to those of a notebook that nbval has collected."""
    if hasattr(collector, "sanitize_patterns"):
        collector.sanitize_patterns.update(PATTERNS)


def pytest_itemcollected(item: Any) -> None:
    """Remove from a cell's saved outputs the empty one that a progress line leaves. Under nbval, none is shown."""
    cell = getattr(item, "cell", None)
    if cell is not None and hasattr(item.parent, "sanitize_patterns"):
        cell.outputs = [output for output in cell.outputs if output.get("data", {}).get("text/html") != ""]
