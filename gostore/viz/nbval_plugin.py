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


def _without_last_cells(table: re.Match[str]) -> str:
    """Return an HTML table without the number that ends each row."""
    return re.sub(r"[\d.e+-]+(?=</td>\s*</tr>)", "", table[0])


def _without_last_column(text: re.Match[str]) -> str:
    """Remove the column ``cpu_s`` from each table in a text. A table ends at the first line that breaks its columns."""
    lines = []
    header = ""
    for line in text[0].split("\n"):
        if line.rstrip().endswith(" cpu_s"):
            header = line
        elif not _is_row(line, header):
            header = ""
        lines.append(" ".join(re.sub(r" [\d.e+-]+ *$", "", line).split()) if header else line)
    return "\n".join(lines)


def _is_row(line: str, header: str) -> bool:
    """Return whether a line is aligned with a table's header, and ends with a time or a placeholder for one."""
    if not header or len(line) != len(header):
        return False
    is_aligned = all(line[name.end()] == " " for name in re.finditer(r"(?<= )\S+(?=  )", header))
    other_names = header.rpartition(" cpu_s")[0].rstrip()
    has_one_time = not other_names or len(line[len(other_names) :].split()) <= 1
    return is_aligned and has_one_time and re.search(r" (\d+\.[\de+-]+|NaN|\.{3}|) *$", line) is not None


def _without_saved_views(text: re.Match[str]) -> str:
    """Remove each SVG element that is marked as a saved view, with the SVG elements inside it."""
    kept = []
    depth = 0
    for part in re.split(r"(<svg\b[^>]*>|</svg>)", text[0]):
        if depth or part.startswith('<svg data-saved-view=""'):
            depth += part.startswith("<svg") - (part == "</svg>")
        else:
            kept.append(part)
    return "".join(kept)


_REMINDERS: Final = (
    r"(?m)^(?:A transaction has written nothing yet|Await the call before you use its result"
    r"|Virtual time stands still while this program polls the simulation):.*\n"
)

_RELEASED_FAULTS: Final = r"<gostore\.[\w.]+Faults\b[^>]*>"
"""The display of ``cluster.faults`` in the releases that did not list the active faults."""

PATTERNS: Final = {
    r"(?s)<th>cpu_s</th>\s*</tr>.*?</table>": _without_last_cells,
    r"(?m)^.* cpu_s *(?:\n.+)+": _without_last_column,
    r"(?s)<!--gostore-volatile-->.*?<!--/gostore-volatile-->": "",
    # The live view in a notebook that an earlier release has saved:
    r"(?s)<gostore-view (?:(?!</gostore-view>).)*<p data-saved-view>.*?</gostore-view>": "",
    r'(?s)<svg data-saved-view="".*</svg>': _without_saved_views,
    r"<ClusterView of [\d,]+ nodes?>": "LIVE VIEW",
    r'students join with gs\.join\("[^"]*"\)>': "CODE>",  # plain text cannot hold the marker
    r" at 0x[0-9A-Fa-f]+>": ">",  # a node's object, or a function in a specification
    # Releases choose different rows for a fault search's story. Its verdict, quoted lines and token identify the run.
    r"(?m)^The run, in seconds from the start of the workload:\n(?:  .*\n?)+": "",
    r"(?s)(?:<details><summary>more rows</summary>)?<table><thead><tr style=\"\"><th [^>]*>time \(s\)</th>"
    r"<th [^>]*>client</th><th [^>]*>line</th>.*?</table>(?:</details>)?": "",
    r"\bgostore\.sim\.(?:[a-z_]+\.)+": "gostore.sim.",  # The modules of the simulator differ between releases.
    # Advice that earlier releases lack:
    r"; calls of db and fs are recorded only by cluster\.load.*? or \S*?transactions(?:'|&#x27;)": "",
    # The kernel runs each cell from a temporary file. Only an absolute path may contain spaces.
    r"(?<!\S)(?:(?:[A-Za-z]:|~)?[/\\]\S[^:\n]*|\S+)\.py:\d+: (?=\w*Warning: )": "",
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
    """Remove from a cell's saved outputs those that are not shown under nbval: progress, reminders and tables."""
    cell = getattr(item, "cell", None)
    if cell is None or not hasattr(item.parent, "sanitize_patterns"):
        return
    if re.search(_RELEASED_FAULTS, str(cell.outputs)):
        item.parent.sanitize_patterns[f"{_RELEASED_FAULTS}|<faults: [^>]*>"] = "FAULTS"
    for output in cell.outputs:
        if '<table class="gostore-result">' in output.get("data", {}).get("text/html", ""):
            del output["data"]["text/html"]  # The plain text has the whole value.
        if output.get("name") == "stderr":
            output["text"] = re.sub(_REMINDERS, "", output["text"])
    cell.outputs = [one for one in cell.outputs if "" not in (one.get("data", {}).get("text/html"), one.get("text"))]
