"""Maps a changed file to tests by its path. The record knows only Python functions; these rules cover the rest."""

import re
from typing import NamedTuple

from tests.selection.changes import LINTER_SETTINGS


class Rule(NamedTuple):
    """Regular expressions for the start of a test's ID. A rule can use the named groups of its path's pattern."""

    affected: str = ""
    """The tests that read the file, or run it where the record cannot see it."""
    near: str = ""
    """The tests of the same package or subject."""
    own: str = ""
    """The tests that are written for this file."""


EVERY_TEST = "."

SOURCE_READERS = (
    r"tests/project/test_(structure|docstrings|api_reference|project)\.py"
    r"|tests/project/test_docs\.py::test_generated|tests/compat/test_old_paths\.py"
)
"""The tests that read the text of all modules. They follow the affected tests of any Python file."""

OTHER_INTERPRETERS = r"tests/tab/|tests/platforms/test_across_systems\.py"
"""The tests that run GoStore in Pyodide or Wine, which the probe cannot see. They follow any change of its code."""

_FRONT_END = r"tests/(browser|viz|play|lab/ui)/"
_PAGES = r"tests/project/test_(docs|course|notebooks|notebook_answers|pictures|gallery|project)\.py"
_LAB_TESTS = r"labs/{lab}/|tests/.*\[(.*\W)?({lab}|{number})\b"

RULES = {
    LINTER_SETTINGS: Rule(affected=r"tests/project/test_(structure|pictures)\.py", near="tests/project/"),
    r"tests/selection/record\.xz": Rule(),
    r"(tests/selection/|\.ci/|\.github/|Makefile|run\.py|tests/.*_tests\.txt)": Rule(
        affected=r"tests/selection/|tests/project/test_(commands|run)\.py", near="tests/project/"
    ),
    r"(?P<folder>tests/(.*/)?)conftest\.py": Rule(near="{folder}"),
    r"(?P<file>tests/(.*/)?test_\w+\.py)": Rule(near="{file}", own="{file}"),
    r"tests/support/.*\.py": Rule(),
    r"(?P<folder>tests/\w+/).*\.py": Rule(near="{folder}"),
    r"tests/front_end/": Rule(near="tests/browser/"),
    r"(?P<folder>tests/\w+/)": Rule(affected="{folder}", near="{folder}"),
    r"gostore/algorithms/(?P<module>\w+)\.py": Rule(
        affected=r"tests/formats/test_corpus\.py", near="tests/algorithms/", own=r"(?i:tests/.*{words})"
    ),
    r"gostore/(?P<package>services/\w+|\w+)/(.*/)?(?P<module>\w+)\.py$": Rule(
        near="tests/{package}/", own=r"tests/{package}/(.*/)?test_{module}\.py"
    ),
    r"gostore/(?P<module>\w+)\.py$": Rule(near=r"tests/test_|tests/project/", own=r"tests/test_{module}\.py"),
    r"gostore/.*\.(js|ts|css|html)$": Rule(affected=_FRONT_END, near=_FRONT_END, own="tests/browser/"),
    r"gostore/.*\.pyi$": Rule(affected=r"tests/project/test_(editor_support|api_reference|docstrings)\.py"),
    r"labs/(?P<lab>\w+)/mutants\.json": Rule(affected=r"tests/lab/test_mutants\.py::.*\[{lab}"),
    r"labs/(?P<lab>(?P<number>\d+)_\w+)/": Rule(affected=_LAB_TESTS, near=_LAB_TESTS, own=_LAB_TESTS),
    r"(?P<file>.*\.(md|ipynb))$": Rule(affected=r"{file}|tests/.*\[.*{name}", near=_PAGES, own=r".*{name}"),
    r"(?P<package>labs|notebooks)/": Rule(affected="{package}/", near=f"tests/lab/|{_PAGES}"),
    r"docs/tab/": Rule(affected="tests/tab/", near=_PAGES),
    r"docs/": Rule(affected=rf"{_PAGES}(?!::test_examples_run)", near=_PAGES),
    r"(\.binder/|\.git\w+$|\.pre-commit|CITATION|LICENSE|environment\.yml)": Rule(affected=_PAGES, near=_PAGES),
}
"""The first pattern that matches the start of a path applies. Other files, like pyproject.toml, affect all tests."""


def rule_for(path):
    for pattern, rule in RULES.items():
        if found := re.match(pattern, path):
            groups = {name: re.escape(text) for name, text in found.groupdict().items()}
            groups["name"] = re.escape(path.rpartition("/")[2])
            groups["words"] = groups.get("module", "").replace("_", "_?")
            return Rule(*(text.format(**groups) for text in rule))
    return Rule(affected=EVERY_TEST)
