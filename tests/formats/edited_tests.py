"""Finds the tests of an earlier source tree that a later one has edited or deleted.

A test also counts as edited if a helper, constant or fixture that it reaches by name has changed, in any module below
``tests``. A changed data file marks all tests of the nearest folder that has any. Comments and layout do not count.
"""

from __future__ import annotations

import ast
from collections import defaultdict
from collections.abc import Iterable, Iterator
from pathlib import Path, PurePosixPath

Definition = tuple[str, str]
"""A module, and one of its top-level names."""

IMPLICIT = "<implicit>"
"""The name for the statements that affect all definitions of a module, such as ``pytestmark`` or an autouse fixture."""


def statements_by_name(file: Path) -> dict[str, list[ast.stmt]]:
    """Return the statements that define each top-level name. An import of several names is split."""
    found = defaultdict(list)
    for statement in ast.parse(file.read_bytes()).body if file.exists() else ():
        match statement:
            case ast.Expr(ast.Constant()):  # a docstring
                pass
            case ast.Import(names=aliases):
                for alias in aliases:
                    found[alias.asname or alias.name.partition(".")[0]].append(ast.Import([alias]))
            case ast.ImportFrom(module=module, names=aliases):
                for alias in aliases:
                    found[alias.asname or alias.name].append(ast.ImportFrom(module, [alias], 0))
            case ast.FunctionDef() | ast.AsyncFunctionDef() | ast.ClassDef():
                is_autouse = any("autouse" in ast.dump(decorator) for decorator in statement.decorator_list)
                found[IMPLICIT if is_autouse else statement.name].append(statement)
            case ast.Assign(targets=[ast.Name(name)]) | ast.AnnAssign(target=ast.Name(name)) if name != "pytestmark":
                found[name].append(statement)
            case _:
                found[IMPLICIT].append(statement)
    return found


def used_definitions(module: str, statement: ast.stmt, names: dict[str, list[str]]) -> Iterator[Definition]:
    """Yield the definitions that a statement may use. ``names`` has the top-level names of each module."""
    yield module, IMPLICIT
    parts = module.split(".")
    conftests = [".".join([*parts[:length], "conftest"]) for length in range(1, len(parts))]
    for part in ast.walk(statement):
        match part:
            case ast.Name(name):
                yield module, name
            case ast.arg(name):  # a fixture
                yield from ((home, name) for home in (module, *conftests))
            case ast.Import([alias]):
                yield from ((alias.name, name) for name in names.get(alias.name, ()))
            case ast.ImportFrom(home, aliases):
                for alias in aliases:
                    submodule = f"{home}.{alias.name}"
                    yield home, alias.name
                    yield from ((submodule, name) for name in names.get(submodule, ()))


def find_edited_tests(earlier: Path, later: Path) -> set[str]:
    """Return each edited test as ``tests/test_file.py::test_name``. The arguments are the roots of the two trees."""
    files = [PurePosixPath(file.relative_to(earlier)) for file in (earlier / "tests").rglob("*") if file.is_file()]
    paths = {".".join(file.with_suffix("").parts): file for file in files if file.suffix == ".py"}
    modules = {module: statements_by_name(earlier / file) for module, file in paths.items()}
    tests = {
        (module, name)
        for module, statements in modules.items()
        for name in statements
        if paths[module].name.startswith("test_") and name.startswith(("test", "Test"))
    }
    test_folders = {paths[module].parent for module, _ in tests}

    changed = set()
    for file in files:
        if (later / file).exists() and (later / file).read_bytes() == (earlier / file).read_bytes():
            continue
        if file.suffix == ".py":
            module = ".".join(file.with_suffix("").parts)
            changed |= {(module, name) for name in changed_names(modules[module], statements_by_name(later / file))}
        else:
            folder = next((folder for folder in file.parents if folder in test_folders), None)
            changed |= {(module, name) for module, name in tests if paths[module].parent == folder}
    return {f"{paths[module]}::{name}" for module, name in tests & with_users(changed, modules)}


def changed_names(before: dict[str, list[ast.stmt]], after: dict[str, list[ast.stmt]]) -> Iterator[str]:
    """Yield the names whose statements differ or are gone. A test that was only renamed has not changed."""

    def dump(name: str, statements: Iterable[ast.stmt]) -> str:
        return "".join(map(ast.dump, statements)).replace(f"name={name!r}", "", 1)

    added = {dump(name, after[name]) for name in after.keys() - before.keys() if name.startswith("test")}
    for name in {*before, IMPLICIT}:
        old = dump(name, before.get(name, ()))
        if old != dump(name, after.get(name, ())) and not (name.startswith("test") and old in added):
            yield name


def with_users(changed: set[Definition], modules: dict[str, dict[str, list[ast.stmt]]]) -> set[Definition]:
    """Return the changed definitions, and all that use one of them, directly or not."""
    names = {module: list(statements) for module, statements in modules.items()}
    users = defaultdict(set)
    for module, definitions in modules.items():
        for name, statements in definitions.items():
            for statement in statements:
                for used in used_definitions(module, statement, names):
                    users[used].add((module, name))
    reached, pending = set(changed), list(changed)
    while pending:
        new = users[pending.pop()] - reached
        reached |= new
        pending += new
    return reached
