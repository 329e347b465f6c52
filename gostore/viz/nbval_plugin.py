"""A pytest plugin that keeps nbval from comparing the parts of GoStore's output that differ between runs.

These are marked by :func:`gostore.core.notebook_markup.volatile`: the pictures of widgets, which have random ids and
are rewritten while later cells run, and those of real processes. A cell's other outputs are still compared, and so is
a widget's plain text, such as a verdict or a grade. The addresses of objects and the paths in warnings are ignored too,
as are the CPU times in a sweep's table. :mod:`gostore.viz.real_outputs` has what varies only on a real cluster.

pytest loads this file into every run, so it is installed as the top-level module ``gostore_nbval``, and imports nothing
of GoStore. ``-p no:gostore_nbval`` disables it.
"""

from __future__ import annotations

import ast
import re
import time
from collections import defaultdict
from functools import partial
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

_RELEASED: Final = {
    r"<gostore\.[\w.]+Faults\b": r"<gostore\.[\w.]+Faults\b[^>]*>|<faults: [^>]*>",
    # Those releases chose other rows for a fault search's story, and its token contains a timing of the store.
    # The verdict and the quoted lines identify the run.
    "The run, in seconds from the start": (
        r"(?m)^The run, in seconds (?:from|since) the start of the workload:\n(?:  .*\n?)+"
        r"|(?:<details><summary>more rows</summary>)?<table><thead><tr style=\"\"><th [^>]*>time \(s\)</th>"
        r"<th [^>]*>client</th><th [^>]*>line</th>(?s:.*?)</table>(?:</details>)?"
        r"|\bgf1\.[\w-]+"
    ),
}
"""For each text that only earlier releases show, what is ignored in a cell that was saved with it."""

_ADVICE: Final = {
    r"^(.*? (?:object has no attribute '\w+'|does not have this option|which problem it solves))[;.].*": r"\1",
    r"^(?:[\w.]+\.)?(\w+\(\)) (?:got an unexpected keyword|has no) (argument '\w+').*": r"\1 \2",
}
"""Reduces the message of a cell's error to the mistake that it names, because the advice differs between releases."""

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
    for output in cell.outputs:
        if '<table class="gostore-result">' in output.get("data", {}).get("text/html", ""):
            del output["data"]["text/html"]  # The plain text has the whole value.
        if output.get("name") == "stderr":
            output["text"] = re.sub(_REMINDERS, "", output["text"])
    cell.outputs = [one for one in cell.outputs if "" not in (one.get("data", {}).get("text/html"), one.get("text"))]


def pytest_runtest_call(item: Any) -> None:
    """Give a cell whose outputs differ a second comparison, which allows for earlier releases and real clusters."""
    if not hasattr(item, "cell") or not hasattr(item.parent, "sanitize_patterns"):
        return
    compare = partial(type(item).compare_outputs, item)
    item.format_output_compare = lambda *_: None  # Its diff of two pictures, which may not count, can take minutes.
    begun_s = time.time()

    def compare_outputs(new: list[Any], saved: list[Any], **options: Any) -> bool:
        if compare(new, saved, **options):
            return True
        ignored = [pattern for sign, pattern in _RELEASED.items() if re.search(sign, str(saved))]
        before, after = (_texts(item, outputs, ignored) for outputs in (saved, new))
        for kind in sorted({*before, *after}, reverse=True):  # Plain text makes a better report than HTML.
            expected, actual = _comparable(item, before[kind], after[kind], begun_s)
            if expected != actual:
                item.comparison_traceback = []
                type(item).format_output_compare(item, kind, expected, actual)
                return False
        return True

    item.compare_outputs = compare_outputs


def _texts(item: Any, outputs: list[Any], ignored: list[str]) -> defaultdict[str, str]:
    """Return the sanitized text of a cell's outputs, by stream, media type or field of an error."""
    texts: defaultdict[str, str] = defaultdict(str)
    for output in outputs:
        parts = {output["name"]: output["text"]} if "text" in output else output.get("data", output)
        for kind in parts.keys() - item.parent.skip_compare:
            text = item.sanitize(str(parts[kind]))
            for pattern in ignored:
                text = re.sub(pattern, "", text)
            if kind == "evalue":
                text = _without_advice(text)
            texts[kind] += f"{text}\n"
    return texts


def _without_advice(message: str) -> str:
    for pattern, mistake in _ADVICE.items():
        message = re.sub(pattern, mistake, message)
    return message


def _comparable(item: Any, saved: str, new: str, begun_s: float) -> tuple[str, str]:
    """Apply :mod:`gostore.viz.real_outputs` in the notebook's kernel, if that has loaded GoStore's clusters."""
    module = "__import__('importlib').import_module('gostore.viz.real_outputs')"
    call = f"{module}.comparable_outputs{(saved, new, begun_s)!r}"
    expressions = {"texts": f"'gostore.testbed' in __import__('sys').modules and {call}"}
    timeout_s = item.config.option.nbval_cell_timeout
    reply = item.parent.kernel.kc.execute("", silent=True, user_expressions=expressions, reply=True, timeout=timeout_s)
    answer = reply["content"].get("user_expressions", {}).get("texts", {})
    return ast.literal_eval(answer.get("data", {}).get("text/plain", "None")) or (saved, new)
