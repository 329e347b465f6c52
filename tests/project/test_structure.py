"""What keeps the packages of ``gostore`` apart, beside the layers that import-linter checks."""

from __future__ import annotations

import ast
import re
from collections import defaultdict
from collections.abc import Iterator
from functools import cache
from graphlib import TopologicalSorter
from itertools import combinations, filterfalse
from pathlib import Path
from typing import Final

import pytest

ROOT: Final = Path(__file__).parents[2] / "gostore"

OF_PYTHON: Final = ("_exit", "_replace")
"""Of ``os`` and of named tuples; some classes of ours have private methods with these names."""


KINDS: Final = (
    ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef, ast.Name, ast.Attribute, ast.Import, ast.ImportFrom,
)  # fmt: skip


@cache
def sources() -> dict[Path, list[ast.AST]]:
    """Of each file, the parts that matter here."""
    texts = {file: file.read_text(encoding="utf-8") for file in sorted(ROOT.rglob("*.py"))}
    return {
        file: [part for part in ast.walk(ast.parse(text)) if isinstance(part, KINDS)] for file, text in texts.items()
    }


def package_of(file: Path) -> str:
    """``sim``, ``services/db`` or ``node.py``."""
    parts = file.relative_to(ROOT).parts
    return "/".join(parts[:2]) if parts[0] == "services" and len(parts) > 2 else parts[0]


def is_private(name: str) -> bool:
    return name.startswith("_") and not name.endswith("_") and name not in OF_PYTHON


def private_names(parts: list[ast.AST]) -> tuple[set[str], list[tuple[int, str]]]:
    """Those that a module defines, and (line, name) of those that it reads from other objects and modules."""
    defined, read = set(), []
    for part in parts:
        match part:
            case ast.FunctionDef(name=name) | ast.AsyncFunctionDef(name=name) | ast.ClassDef(name=name):
                defined.add(name)
            case ast.Name(id=name, ctx=ast.Store()):
                defined.add(name)
            case ast.Attribute(value=ast.Name(id="self" | "cls"), attr=name, ctx=context):
                if isinstance(context, ast.Store):
                    defined.add(name)
            case ast.Attribute(attr=name):
                read.append((part.lineno, name))
            case ast.ImportFrom(names=names):
                read += [(part.lineno, alias.name) for alias in names]
    return set(filter(is_private, defined)), [(line, name) for line, name in read if is_private(name)]


def imported(parts: list[ast.AST]) -> Iterator[str]:
    """Packages whose modules are imported, inside functions, too."""
    for part in parts:
        match part:
            case ast.Import(names=names):
                modules = [alias.name for alias in names]
            case ast.ImportFrom(module=str(module), names=names, level=0):
                modules = [f"{module}.{alias.name}" for alias in names]
            case _:
                continue
        for module in modules:
            head, *path = module.split(".")
            if head == "gostore" and path:
                place = ROOT.joinpath(*path[:2]) if path[0] == "services" else ROOT / path[0]
                yield package_of(place / "x" if place.is_dir() else place.with_suffix(".py"))


def test_private_names_stay_in_their_package() -> None:
    """Give what another package needs a public name, or let the package that has it do the work."""
    homes, reads = defaultdict(set), []
    for file, parts in sources().items():
        defined, read = private_names(parts)
        for name in defined:
            homes[name].add(package_of(file))
        reads += [(file, line, name) for line, name in read]
    assert [
        f"{file.relative_to(ROOT)}:{line} {name} of {', '.join(sorted(homes[name]))}"
        for file, line, name in reads
        if homes[name] and package_of(file) not in homes[name]
    ] == []


def module_of(file: Path) -> str:
    return ".".join(("gostore", *file.relative_to(ROOT).with_suffix("").parts)).removesuffix(".__init__")


def imports_that_run(statements: list[ast.AST], modules: set[str]) -> Iterator[str]:
    """Modules of GoStore that the statements import, inside functions too, but not only for type annotations."""
    for statement in statements:
        match statement:
            case ast.If(test=ast.Name(id="TYPE_CHECKING")):
                continue
            case ast.ImportFrom(module=str(module), names=names):
                paths = [f"{module}.{alias.name}" for alias in names]
                yield from modules & {path if path in modules else module for path in paths}
        yield from imports_that_run(list(ast.iter_child_nodes(statement)), modules)


@pytest.mark.parametrize("package", ["check", "cli", "client", "lab", "usercode"])
def test_no_import_cycle_hides_in_a_function(package: str) -> None:
    trees = {module_of(file): ast.parse(file.read_text(encoding="utf-8")) for file in (ROOT / package).rglob("*.py")}
    graph = {module: set(imports_that_run(tree.body, set(trees))) for module, tree in trees.items()}
    assert len(list(TopologicalSorter(graph).static_order())) == len(trees)  # raises CycleError with the cycle


def is_name_of_code(part: ast.AST) -> bool:
    """Return whether an expression reads the name of a code object."""
    match part:
        case ast.Attribute(attr=name) | ast.Call(func=ast.Name(id="getattr"), args=[_, ast.Constant(value=name), *_]):
            return name in ("co_name", "co_qualname")
    return False


def function_names_tested_in(text: str) -> Iterator[tuple[int, str]]:
    """Yield (line, string) for the strings with which the name of a code object is compared, except Python's own."""
    for part in ast.walk(ast.parse(text)):
        match part:
            case (
                ast.Compare(left=subject, comparators=others)
                | ast.Call(func=ast.Attribute(value=subject, attr="startswith" | "endswith"), args=others)
            ):
                operands = [subject, *others]
            case ast.Match(subject=subject, cases=cases):
                operands = [subject, *(case.pattern for case in cases)]
            case _:
                continue
        if not any(map(is_name_of_code, operands)):
            continue
        for operand in filterfalse(is_name_of_code, operands):
            for inner in ast.walk(operand):
                match inner:
                    case ast.Constant(value=str(name)) if not re.fullmatch(r"__(\w+__)?|<\w*>?", name):
                        yield inner.lineno, name


@pytest.mark.parametrize(
    ("text", "names"),
    [
        ("frame.f_code.co_name == 'seed'", ["seed"]),
        ("'Random.seed' != code.co_qualname", ["Random.seed"]),
        ("code.co_name in ('__exit__', 'close')", ["close"]),
        ("code.co_name.endswith('pair')", ["pair"]),
        ("getattr(code, 'co_name', '') == 'seed'", ["seed"]),
        ("match code.co_name:\n  case 'seed': pass", ["seed"]),
        ("code.co_name == '<lambda>' or code.co_name.startswith('__') or code.co_name == name", []),
    ],
)
def test_a_comparison_with_the_name_of_a_function_is_found(text: str, names: list[str]) -> None:
    assert [name for _, name in function_names_tested_in(text)] == names


def test_no_running_function_is_recognized_by_its_name() -> None:
    """Compare the code object itself, or pass an argument. A name may change, and other functions may have it too."""
    found = []
    for file in sorted(ROOT.rglob("*.py")):
        text = file.read_text(encoding="utf-8")
        if "co_name" in text or "co_qualname" in text:
            found += [f"{file.relative_to(ROOT)}:{line} {name}" for line, name in function_names_tested_in(text)]
    assert found == []


def test_a_large_flat_package_says_why() -> None:
    for init in ROOT.rglob("__init__.py"):
        modules = [file for file in init.parent.glob("*.py") if not file.name.startswith("__")]
        assert len(modules) <= 25 or " flat" in ast.get_docstring(ast.parse(init.read_text(encoding="utf-8"))), init


def test_every_module_and_public_class_has_a_docstring() -> None:
    missing = []
    for file in sources():
        tree = ast.parse(file.read_text(encoding="utf-8"))
        classes = [part for part in tree.body if isinstance(part, ast.ClassDef) and not part.name.startswith("_")]
        missing += [(file, getattr(part, "name", "")) for part in (tree, *classes) if not ast.get_docstring(part)]
    assert missing == []


def test_no_two_packages_import_each_other() -> None:
    uses = defaultdict(set)
    for file, parts in sources().items():
        uses[package_of(file)].update(imported(parts))
    assert [
        (one, other) for one, other in combinations(sorted(uses), 2) if other in uses[one] and one in uses[other]
    ] == []
