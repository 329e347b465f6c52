"""The descriptions of the parameters that several public functions share.

Edit a description here, and run ``python docs/generate.py``: it rewrites the entry under ``Args:`` in each function of
the group. The docstrings hold the full text, because editors read the source without running it.
"""

from __future__ import annotations

import ast
import re
import textwrap
import tomllib
from collections import defaultdict
from pathlib import Path
from typing import Final

PACKAGE: Final = Path(__file__).parent.parent / "gostore"
LINE_LENGTH: Final = 120

Definition = ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef


def shared_descriptions() -> dict[str, dict[str, str]]:
    """Return the descriptions by parameter for each ``file:name`` that ``shared_parameters.toml`` lists."""
    groups = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))
    descriptions: dict[str, dict[str, str]] = defaultdict(dict)
    for group in groups.values():
        for place in group.pop("used_by"):
            descriptions[place] |= group
    return descriptions


def find_definition(source: str, name: str) -> Definition:
    """Return the definition with this dotted name. Of a function's overloads, the implementation is the last."""
    scope: ast.Module | Definition = ast.parse(source)
    for part in name.split("."):
        scope = [node for node in scope.body if isinstance(node, Definition) and node.name == part][-1]
    assert not isinstance(scope, ast.Module)
    return scope


def with_descriptions(source: str, name: str, descriptions: dict[str, str]) -> str:
    """Return ``source`` with these entries replaced in the docstring of a function, or in those of a class's methods.

    A name such as ``FsHandle.*`` stands for all methods of the class.
    """
    definition = find_definition(source, name.removesuffix(".*"))
    members = definition.body if name.endswith(".*") else [definition]
    docstrings = [one.body[0] for one in members if isinstance(one, Definition) and ast.get_docstring(one)]
    lines = source.split("\n")
    for docstring in reversed(docstrings):  # from the end, so that the earlier line numbers stay valid
        span = slice(docstring.lineno - 1, docstring.end_lineno)
        text = "\n".join(lines[span])
        for parameter, description in descriptions.items():
            text = _with_entry(text, " " * (docstring.col_offset + 4), parameter, description)
        lines[span] = text.split("\n")
    return "\n".join(lines)


def _with_entry(docstring: str, indent: str, parameter: str, description: str) -> str:
    entry = re.compile(rf"^{indent}(\**{parameter}):.*(?:\n{indent} +\S.*)*", re.MULTILINE)
    wrapper = textwrap.TextWrapper(
        LINE_LENGTH,
        initial_indent=indent,
        subsequent_indent=indent + "    ",
        break_long_words=False,
        break_on_hyphens=False,
    )
    return entry.sub(lambda match: wrapper.fill(f"{match[1]}: {' '.join(description.split())}"), docstring)


def outdated_sources() -> dict[Path, str]:
    """Return the new text of each source file in which an entry differs from its shared description."""
    sources: dict[Path, str] = {}
    for place, descriptions in shared_descriptions().items():
        path, _, name = place.partition(":")
        file = PACKAGE / path
        source = sources.get(file) or file.read_text(encoding="utf-8")
        sources[file] = with_descriptions(source, name, descriptions)
    return {file: text for file, text in sources.items() if text != file.read_text(encoding="utf-8")}
