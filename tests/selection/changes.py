"""Finds the changed files and functions between the working tree and earlier commits.

A change's *age* is its distance from the working tree: 0 for uncommitted changes, 1 for the last commit, and so on
along the first parents. Comments, layout and docstrings do not count as changes of a function.
"""

import ast
import functools
import math
import re
import tomllib
from dataclasses import dataclass, field
from pathlib import PurePosixPath

from tests.selection import source

SINGLE_COMMITS = 8
"""So many of the newest commits are compared one by one. Older ones are compared together, which saves time."""

COMPARED_FILES_MAX = 200
"""In a change to more Python files, each counts as changed entirely. Comparing them would take minutes."""

LINTERS = ("ruff", "mypy", "vulture", "importlinter")
LINTER_SETTINGS = "linter settings"
"""Stands for pyproject.toml among the changed paths, if only the settings of linters differ. Few tests read these."""

CACHING_DECORATORS = {"cache", "lru_cache"}


@dataclass
class Change:
    """The difference between two versions. Functions are named ``path::qualified name``."""

    age: int
    paths: list
    """The files that differ, including deleted ones and both names of a renamed one."""
    functions: set = field(default_factory=set)
    """The functions that were changed or deleted, or that use a changed constant, class or import."""
    modules: set = field(default_factory=set)
    """The Python files in which a change may affect every function."""
    edited_code: set = field(default_factory=set)
    """The Python files in which more than comments and docstrings differ."""


class History:
    """The commits that lead to the working tree. A shallow clone or an archive has only a few of them, or none."""

    def __init__(self, root):
        self.root = root
        self.commits = (source.git(root, "rev-list", "--first-parent", "HEAD") or "").split()
        self.age_of = functools.cache(self._age_of)
        self._outline_of = functools.cache(source.outline_of)

    def _age_of(self, commit):
        """Return the age of the oldest change after ``commit``, or infinity if this clone lacks the commit."""
        count = commit and source.git(self.root, "rev-list", "--first-parent", "--count", "HEAD", f"^{commit}")
        return int(count) if count and int(count) < len(self.commits) else math.inf

    def paths_since(self, age):
        """Return the files that differ between the working tree and the version before the change of this age."""
        return self._paths(self.commits[age], None)

    def changes(self, ages):
        """Return the changes up to the greatest of ``ages``, newest first. None of them spans one of the ``ages``."""
        oldest = min(max(ages), len(self.commits) - 1)
        limits = sorted({age for age in (*range(SINGLE_COMMITS + 1), *ages, oldest) if 0 <= age <= oldest})
        changes = []
        newer = None
        for age in limits:
            older = self.commits[age]
            change = Change(age, self._paths(older, newer))
            modules = [path for path in change.paths if path.endswith(".py")]
            if len(modules) > COMPARED_FILES_MAX:
                change.modules = set(modules)
                change.edited_code = set(modules)
            else:
                for path in modules:
                    self._compare(change, path, self._text(path, older), self._text(path, newer))
            changes.append(change)
            newer = older
        return [change for change in changes if change.paths]

    def change_of_whole_files(self, paths):
        """Return a change in which everything in these files differs."""
        change = Change(0, paths)
        for path in paths:
            if path.endswith(".py"):
                self._compare(change, path, self._text(path, None), "")
                change.edited_code.add(path)
        return change

    def _paths(self, older, newer):
        names = source.git(self.root, "diff", "--name-only", "--no-renames", "-z", older, *filter(None, [newer]), "--")
        if newer is None:
            names += source.git(self.root, "ls-files", "--others", "--exclude-standard", "-z")
        paths = [name for name in names.split("\0") if name]
        if "pyproject.toml" in paths:
            old, new = (_without_linters(self._text("pyproject.toml", commit)) for commit in (older, newer))
            if old == new:
                paths[paths.index("pyproject.toml")] = LINTER_SETTINGS
        return paths

    def _text(self, path, commit):
        """Return a file's text at a commit, or in the working tree for None. A missing file is empty."""
        if commit:
            return source.git(self.root, "show", f"{commit}:{path}") or ""
        file = self.root / path
        return file.read_text("utf-8", errors="replace") if file.is_file() else ""

    def _compare(self, change, path, old_text, new_text):
        old = self._outline_of(old_text)
        new = self._outline_of(new_text)
        functions = _differing(old.functions, new.functions)
        values = _differing(old.others, new.others)
        imports = _differing(old.imports, new.imports)
        if not (functions or values or imports):
            return
        change.edited_code.add(path)
        change.functions.update(f"{path}::{name}" for name in functions)

        # A new top-level name has no effect until changed code uses it. A new method can override an inherited one.
        shared = {name for name in values if name in old.others or not name}
        shared |= {name for name in imports if name in old.imports and name in new.imports}
        shared |= {name.partition(".")[0] for name in functions if "." in name and name not in old.functions}
        # Only the first caller executes a cached function. A deleted function may still be imported somewhere.
        shared |= {name for name in functions if _is_cached(new.functions.get(name, []))}
        shared |= {name for name in functions if "." not in name and name not in new.functions}
        if "" in shared:
            change.modules.add(path)
            shared = {*shared, *old.others, *old.functions} - {""}
        self._add_users(change, path, {name.partition(".")[0] for name in shared})

    def _add_users(self, change, path, names):
        """Add the functions that use the top-level ``names`` of a module, there or in a module that mentions it."""
        if not names:
            return
        names = _add_users_in(change, path, self._outline_of(self._text(path, None)), names)
        mention = re.compile(rf"\b(?:{'|'.join(map(re.escape, sorted(names)))})\b")
        file = PurePosixPath(path)
        module = file.parent.name if file.stem == "__init__" else file.stem
        for other, text in self._python_files.items():
            if other != path and module in text and _may_import(other, text, file) and mention.search(text):
                _add_users_in(change, other, self._outline_of(text), names)

    @functools.cached_property
    def _python_files(self):
        return source.python_files(self.root)


def _may_import(path, text, file):
    """Return whether the module at ``path`` may import ``file``. No package re-exports a helper of the tests."""
    if file.parts[0] != "tests" or PurePosixPath(path).parent == file.parent:
        return True
    return file.parent.name in text


def _without_linters(text):
    try:
        settings = tomllib.loads(text)
    except tomllib.TOMLDecodeError:
        return text
    for linter in LINTERS:
        settings.get("tool", {}).pop(linter, None)
    return settings


def _differing(old, new):
    def dumped(statements, name):
        return [ast.dump(node) for node in statements[name]] if name in statements else None

    return {name for name in {*old, *new} if dumped(old, name) != dumped(new, name)}


def _is_cached(definitions):
    return any(source.names_in(node.decorator_list) & CACHING_DECORATORS for node in definitions)


def _add_users_in(change, path, outline, names):
    """Add a module's functions that use the names. Return the names, with the module's values that derive from them."""
    names = set(names)
    while derived := {name for name, used in outline.used_by_values.items() if used & names} - names:
        names |= derived
    if "" in names:
        change.modules.add(path)
    names -= {""}
    for name, used in outline.used_by_functions.items():
        if name.partition(".")[0] in names or used & names:
            change.functions.add(f"{path}::{name}")
    return names
