"""Compares the class in a notebook's kernel with the one in the saved file, which is what an instructor grades."""

from __future__ import annotations

import ast
import json
import os
import sys
from collections.abc import Callable, Sequence
from itertools import chain, groupby
from pathlib import Path
from typing import Any

from gostore.common.errors import GoStoreError
from gostore.common.notebook_markup import running_request
from gostore.common.policy_slots import PolicySource
from gostore.common.usercode.syntax_trees import parse, structure_of
from gostore.lab.results import Grade
from gostore.lab.submissions import extract_class_source


def running_notebook() -> Path | None:
    """Return the file of this kernel's notebook, or None if neither Jupyter nor VS Code has named it.

    A kernel keeps the name with which it was started. After a renaming, the notebook is the one in the same folder that
    has the running cell, and of several copies the one that was saved last.
    """
    variables = vars(sys.modules["__main__"])
    name = variables.get("__vsc_ipynb_file__") or variables.get("__session__")
    if not isinstance(name, str) or not name.endswith(".ipynb"):
        return None
    # Some servers give the path from their own root. A kernel starts in its notebook's folder.
    file = Path(name if os.path.isabs(name) else os.path.basename(name))
    cell = running_request().get("metadata", {}).get("cellId")
    if file.exists() or not cell:
        return file
    renamed = (other for other in file.parent.glob("*.ipynb") if _has_cell(other, cell))
    return max(renamed, key=os.path.getmtime, default=file)


def _has_cell(file: Path, cell: str) -> bool:
    try:
        return any(one["id"] == cell for one in json.loads(file.read_bytes())["cells"])
    except OSError, ValueError, KeyError, TypeError:  # not a notebook that Jupyter has saved
        return False


def compare_with_saved(
    file: Path, source: PolicySource, result: Grade, grade: Callable[[PolicySource], Grade], parts: Sequence[str] = ()
) -> list[str]:
    """Return a warning if ``file`` may not get the ``result`` of the class ``source``, or else an empty list.

    The file is graded only if it has the same class, but other code around it.
    """
    if not file.exists():
        return [f"{file.name} has been renamed or moved, so the saved class was not compared with this one"]
    try:
        saved = extract_class_source(file, source.name, *parts)
    except GoStoreError as error:
        return [f"warning: the saved {file.name} cannot be graded: {error.message}. Save the notebook and grade again"]
    in_file = parse(saved.source)
    in_kernel = parse(source.source)
    for name in (source.name, *parts):
        if _definition(in_file, name) != _definition(in_kernel, name):
            what = "definition of" if parts else "class"
            return [
                f"warning: the last {what} {name} in the saved {file.name} differs from this one. Your instructor "
                "grades the file, so save the notebook before you hand it in"
            ]
    if _statements(in_file) == _statements(in_kernel):
        return []
    other = grade(saved)
    if other.points == result.points:
        return []
    pairs = zip(other.checks, result.checks, strict=True)
    cause = next((f" ({theirs.message})" for theirs, ours in pairs if theirs.points < ours.points), "")
    return [
        f"warning: your instructor will see {other.points} of {other.points_max} points for the saved {file.name}"
        f"{cause}. Restart the kernel, run all cells in order, and save the notebook"
    ]


def _definition(tree: ast.Module, name: str) -> list[tuple[object, ...]]:
    return [structure_of(node) for node in tree.body if getattr(node, "name", "") == name][-1:]


def _statements(tree: ast.Module) -> list[object]:
    """Return the structure of the statements. Neighbouring imports count only by what they bind."""
    body = [node for node in tree.body if getattr(node, "module", "") != "__future__"]
    return [
        dict(chain.from_iterable(map(_bindings, nodes))) if are_imports else list(map(structure_of, nodes))
        for are_imports, nodes in groupby(body, lambda node: isinstance(node, ast.Import | ast.ImportFrom))
    ]


def _bindings(statement: Any) -> list[tuple[str, object]]:
    module = getattr(statement, "module", "")
    return [
        (f"{module}.*" if one.name == "*" else one.asname or one.name, (module, one.name)) for one in statement.names
    ]
