"""Adapts the notebooks, the labs' tasks and the pages that they link to for the course in a browser tab.

A code cell that launches processes simulates them instead. Real processes go on while the reader reads, so a
simulated store settles at once, its views play, and their stills wait for the messages under way. A cell whose metadata
has ``tab_source`` gets that text, and is left out if that text is empty. Links lead to the copies on the site; a link
to a file that the site lacks becomes the file's name, and one to a notebook says that it needs a local installation.
"""

from __future__ import annotations

import ast
import hashlib
import json
import posixpath
import re
import shutil
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any, Final
from urllib.parse import quote

from docs.course import CONTENTS, Unit, read_course
from docs.links import LINK, headings_of, prose_of, target_of

ROOT: Final = Path(__file__).resolve().parents[2]

STORE_PARTS: Final = 2
"""The number of parts, counted from the first, that are about the store."""

FURTHER: Final = ("notebook 21", "notebook 31", "notebook 64", "notebook 91")
"""The notebooks that run in a browser although they are neither about the store nor required by a lab."""

FIRST: Final = (
    "**This notebook runs in your browser.** To run a cell, click into it and press *Shift+Enter*. If a cell never "
    "ends, a button appears below that starts Python again; your text stays.\n\n"
    "Your work is stored in this browser, which **may delete it**, for example after a week without a visit. "
    '"Save as a file", above, keeps a copy, which you can also hand in.'
)

SIMULATED: Final = (
    "*A browser cannot start processes, so the next cell calls `gs.simulate` where a computer would call `gs.launch`. "
    "The same code runs on every node, in simulated time.*"
)

WORDINGS: Final = {
    "## Run it in real processes": "## Run it on a cluster",
    "## See it fail on real processes": "## See it fail on a cluster",
    "## Five real processes": "## A cluster of five",
    "four real processes": "four simulated nodes",
    "five real processes": "five simulated nodes",
    "as real processes, and kill": "as simulated processes, and kill",
    "launches four processes": "simulates four nodes",
    "launches five processes": "simulates five nodes",
    "our real cluster": "our own cluster",
    "five processes on your machine, with real network connections. You only": "five nodes. On a computer, you only",
    "eight processes": "eight simulated processes",
    " with `kill -9`": "",
    "In a terminal": "In the terminal of a local installation",
    "in a terminal": "in the terminal of a local installation",
}
"""The notebooks' words that are false in a browser, and those that take their place."""

START_S: Final = 2
"""The virtual time in which a new store elects its leaders, and its apps take their first leases."""

TRANSIT_S: Final = 0.2
"""The virtual time in which followers learn of a commit. Only the still of real processes waits for that by itself."""

PICTURES: Final = (".gif", ".png", ".svg")


def write_files(folder: Path) -> dict[str, list[tuple[str, str]]]:
    """Write all files into ``folder``. Return (path, title) of each notebook, under "notebooks" and "labs"."""
    places = _places()
    found: dict[str, list[tuple[str, str]]] = {"notebooks": [], "labs": []}
    for file, place in places.items():
        (folder / place).parent.mkdir(parents=True, exist_ok=True)
        if file.suffix == ".svg":
            # JupyterLite may read it as text, and then cannot render a page if a character is outside Latin-1.
            (folder / place).write_bytes(file.read_text(encoding="utf-8").encode("ascii", "xmlcharrefreplace"))
            continue
        if file.suffix in PICTURES:
            shutil.copy(file, folder / place)
            continue
        text = file.read_text(encoding="utf-8")
        if file.suffix == ".ipynb":
            book = _adapt(json.loads(text), file, places)
            title = re.search(r"^# (.+)", book["cells"][0]["source"], re.M)
            found[file.relative_to(ROOT).parts[0]].append((place, title[1] if title else file.stem))
            text = json.dumps(book, indent=1, ensure_ascii=False)
        else:
            text = _relink(text, file, places)
        (folder / place).write_text(text, encoding="utf-8")
    return found


def browser_units() -> list[Unit]:
    """Return the units of the browser course: the store's, all labs, ``FURTHER``, and all that these require."""
    course = read_course()
    names = {unit.name for part in course.parts[:STORE_PARTS] for unit in part.units} | set(FURTHER)
    for unit in reversed(course.units.values()):  # A unit comes after those that it requires.
        if unit.is_lab or unit.name in names:
            names |= {unit.name, *unit.requires}
    return [unit for unit in course.units.values() if unit.name in names]


def _places() -> dict[Path, str]:
    """Map each file of the site to its path there: notebooks, tasks, the pages that they link to, and pictures."""
    places = {CONTENTS: CONTENTS.name}
    for unit in browser_units():
        if unit.is_lab:
            folder = unit.file.parent
            places |= {file: f"{folder.name}/{file.name}" for file in (folder / f"{folder.name}.ipynb", unit.file)}
        else:
            places[unit.file] = unit.file.name
    for page in _linked(places, (".md",)):
        if page.is_relative_to(ROOT / "docs"):
            places[page] = f"docs/{page.name}"
    for picture in _linked(places, PICTURES):
        places[picture] = picture.relative_to(ROOT).as_posix().removeprefix("labs/").removeprefix("notebooks/")
    return places


def _linked(files: Iterable[Path], suffixes: tuple[str, ...]) -> list[Path]:
    """Return the files with these suffixes to which the given pages and notebooks link."""
    targets = {target_of(link, file) for file in files for link in LINK.finditer(prose_of(file)) if link["path"]}
    return sorted(target for target in targets if target.suffix in suffixes)


def _relink(text: str, file: Path, places: Mapping[Path, str]) -> str:
    def replace(link: re.Match[str]) -> str:
        if link["text"] is None:
            return link[0]
        target = target_of(link, file)
        if target not in places and target.suffix == ".ipynb":
            return f"{link['text']} (*needs a local installation*)"
        if target not in places:
            return f"{link['text']} (`{target.relative_to(ROOT).as_posix()}` in GoStore's repository)"
        path = posixpath.relpath(places[target], posixpath.dirname(places[file]) or ".") if link["path"] else ""
        # Jupyter's anchor is the heading itself, with hyphens for spaces.
        anchor = "#" + quote(headings_of(target)[link["anchor"]].replace(" ", "-")) if link["anchor"] else ""
        return f"{link['image']}[{link['text']}]({path}{anchor})"

    return LINK.sub(replace, text)


def _adapt(book: dict[str, Any], file: Path, places: Mapping[Path, str]) -> dict[str, Any]:
    cells: list[dict[str, Any]] = []
    launched: dict[str, str] = {}
    for cell in book["cells"]:
        if cell["metadata"].get("tab_source") == "":
            continue
        source = cell["metadata"].pop("tab_source", "".join(cell["source"]))
        if cell["cell_type"] == "code":
            if "gs.launch(" in source:
                cells.append(_markdown(f"simulated-{len(cells)}", SIMULATED))
            cell.update(source=simulate_launches(source, launched), outputs=[], execution_count=None)
            cell["metadata"]["trusted"] = True
        else:
            for words, in_tab in WORDINGS.items():
                source = source.replace(words, in_tab)
            cell["source"] = _relink(source, file, places)
        cells.append(cell)
    if file != CONTENTS:
        cells.insert(1, _markdown("in-a-tab", FIRST))
    # A student's copy keeps this value, so busy.js can tell when the site has a corrected notebook.
    edition = hashlib.sha256(json.dumps([cell["source"] for cell in cells]).encode()).hexdigest()[:16]
    kernel = {"display_name": "Python (Pyodide)", "language": "python", "name": "python"}
    return {**book, "cells": cells, "metadata": {**book["metadata"], "kernelspec": kernel, "gostore_edition": edition}}


def simulate_launches(source: str, launched: dict[str, str]) -> str:
    """Return a cell's code with simulations for its launches.

    ``launched`` maps the variables of such stores, and those of their views, to the store's variable.
    """
    lines = source.split("\n")
    # IPython's commands are no Python.
    statements = ast.parse(re.sub(r"(?m)^( *)[%!].*", r"\1pass", source)).body if "%%" not in source else []
    for statement in statements:
        match getattr(statement, "value", None):
            case ast.Call(ast.Attribute(ast.Name(view), "still")) if view in launched:
                wait = f"await {launched[view]}.sleep({TRANSIT_S})  # time for the last messages"
                lines[statement.lineno - 1] = f"{wait}\n{lines[statement.lineno - 1]}"
        match statement:
            case ast.Assign(
                [ast.Name(name)], ast.Await(ast.Call(ast.Attribute(ast.Name("gs"), "launch"), [ast.Constant(), *_]))
            ):
                launched[name] = name
                further = f"await {name}.sleep({START_S})  # time for the first elections"
            case ast.Assign([ast.Name(name)], ast.Call(ast.Attribute(ast.Name(cluster), "view"))) if (
                cluster in launched
            ):
                launched[name] = cluster
                if f"{name}.play(" in source:
                    continue
                further = f"{name}.play()  # simulated time passes while you read"
            case ast.Assign([ast.Name(name)]):
                launched.pop(name, None)
                continue
            case _:
                continue
        assert statement.end_lineno is not None
        lines[statement.end_lineno - 1] += f"\n{further}"
    return "\n".join(lines).replace("gs.launch(", "gs.simulate(")


def _markdown(name: str, source: str) -> dict[str, Any]:
    return {"cell_type": "markdown", "id": name, "metadata": {}, "source": source}
