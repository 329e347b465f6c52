"""The documentation is true: its programs run, its links lead somewhere, its generated pages are current."""

from __future__ import annotations

import ast
import asyncio
import inspect
import linecache
import os
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from gostore.core.events import SCHEMA
from tests.support.modules import load

ROOT = Path(__file__).parent.parent
PAGES = [ROOT / name for name in ("README.md", "ARCHITECTURE.md", "CONTRIBUTING.md")] + sorted(
    (ROOT / "docs").glob("*.md")
)
BLOCK = re.compile(r"^```(\w+)\n(.*?)^```$", re.M | re.S)

STARTED = "import gostore as gs\ncluster = await gs.launch(3)\n"
"""What a page takes for granted."""

PROGRAMS = {
    "README.md": "",
    "docs/quickstart.md": "",
    "docs/view.md": "",
    "docs/debugger.md": "",
    "docs/calls.md": "",
    "docs/consistency.md": "",
    "docs/deliveries.md": "",
    "docs/explore.md": "",
    "docs/symmetry.md": "",
    "docs/liveness.md": "",
    "docs/counterexamples.md": "",
    "docs/files.md": STARTED,
    "docs/objects.md": STARTED,
    "docs/policies.md": "",
    "docs/replay.md": "",
    "docs/simulation.md": "",
}
"""Pages whose Python and shell blocks are run, and what comes before the first block."""

QUICK = ("README.md", "docs/calls.md", "docs/simulation.md")

SHELL = """
set -euo pipefail
git() { ln -s "$ROOT" gostore; }
make() { command make -n -C "$ROOT" "$@" > /dev/null; }
gostore() { "$PYTHON" -m gostore.cli "$@"; }
"""
"""Commands that would take too long only have to exist: ``git clone``, and the targets of make."""


def blocks(page: str, language: str) -> list[str]:
    return [text for kind, text in BLOCK.findall((ROOT / page).read_text(encoding="utf-8")) if kind == language]


@pytest.mark.processes
@pytest.mark.parametrize(
    "page", [pytest.param(page, marks=[] if page in QUICK else pytest.mark.slow) for page in PROGRAMS]
)
def test_python_in_the_pages_runs(page: str, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """As in a notebook: one block after the other, with ``await`` at the top."""
    monkeypatch.chdir(tmp_path)
    programs = blocks(page, "python")
    assert programs, f"{page} has no Python: take it out of PROGRAMS"
    names: dict[str, Any] = {"__name__": "__main__"}

    async def run() -> None:
        try:
            for number, text in enumerate([PROGRAMS[page], *programs]):
                # A file, so that the source of a class can be found, and in the line cache like a notebook's cell.
                file = tmp_path / f"block{number}.py"
                file.write_text(text, encoding="utf-8")
                monkeypatch.setitem(linecache.cache, str(file), (len(text), None, text.splitlines(True), str(file)))
                code = compile(text, str(file), "exec", flags=ast.PyCF_ALLOW_TOP_LEVEL_AWAIT)
                if code.co_flags & inspect.CO_COROUTINE:
                    await eval(code, names)
                else:
                    await asyncio.to_thread(exec, code, names)  # a script, which may use the _sync twins
        finally:
            cluster = names.get("cluster")
            if cluster is not None:
                await cluster.stop()

    asyncio.run(run())


@pytest.mark.processes
@pytest.mark.parametrize("page", [page for page in PROGRAMS if blocks(page, "sh")])
def test_shell_in_the_pages_runs(page: str, tmp_path: Path) -> None:
    environment = {**os.environ, "ROOT": str(ROOT), "PYTHON": sys.executable, "GOSTORE_URL": str(ROOT)}
    for text in blocks(page, "sh"):
        command = ["bash", "-c", SHELL + text]
        answer = subprocess.run(
            command, cwd=tmp_path, env=environment, capture_output=True, text=True, check=False, timeout=500
        )
        assert answer.returncode == 0, answer.stderr


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_links_lead_somewhere(page: Path) -> None:
    text = BLOCK.sub("", page.read_text(encoding="utf-8"))
    links = [
        link for link in re.findall(r"\]\(([^)#\s]+)(?:#[^)]*)?\)", text) if "://" not in link and link != "mailto:"
    ]
    assert [link for link in links if not (page.parent / link).exists()] == []


@pytest.mark.parametrize("name", ["ARCHITECTURE.md", "CONTRIBUTING.md"])
def test_files_that_are_named_exist(name: str) -> None:
    """Paths start in the repository or in ``gostore/``."""
    named = re.findall(r"`(\w[\w./]*/[\w.]+\.\w+)`", (ROOT / name).read_text(encoding="utf-8"))
    assert [file for file in named if not any((place / file).exists() for place in (ROOT, ROOT / "gostore"))] == []


@pytest.fixture(scope="module")
def generate() -> Any:
    return load(ROOT / "docs" / "generate.py")


@pytest.mark.parametrize("name", ["concepts.md", "events.md", "settings.md", "command-line.md"])
def test_generated_pages_are_current(generate: Any, name: str, request: pytest.FixtureRequest) -> None:
    """``pytest tests/test_docs.py --rewrite`` writes them."""
    file, page = ROOT / "docs" / name, generate.PAGES[name]()
    if request.config.getoption("--rewrite"):
        file.write_text(page, encoding="utf-8")
    assert file.read_text(encoding="utf-8") == page, f"docs/{name} is old: run python docs/generate.py"


def test_the_page_of_events_names_every_kind_and_field(generate: Any) -> None:
    page = generate.events()
    for kind, (category, meaning, fields) in SCHEMA.items():
        part = page.split(f"### `{kind}`\n")[1].split("###")[0]
        assert meaning in part
        assert page.index(f"## Category `{category}`") < page.index(f"### `{kind}`\n")
        for name, (unit, words) in fields.items():
            assert f"| `{name}` | {unit} | {words} |" in part


def test_the_map_names_every_source_file(generate: Any) -> None:
    """Its descriptions may lag behind the docstrings; its files may not."""
    entries = re.findall(r"^### `(.+)/`$|^\| `(.+?)`", (ROOT / "docs" / "map.md").read_text(encoding="utf-8"), re.M)
    named, folder = set(), ""
    for heading, file in entries:
        folder = heading or folder
        if file:
            named.add(f"{folder}/{file}")
    there = {str(file) for file in generate.source_files() if file.name != "__init__.py"}
    assert (sorted(there - named), sorted(named - there)) == ([], []), "missing, gone: run python docs/generate.py"


def test_every_package_has_its_group(generate: Any) -> None:
    """``GROUPS`` in ``docs/generate.py`` has each folder with source files; add yours there."""
    named = [folder for _, folders in generate.GROUPS.values() for folder in generate.with_subpackages(folders)]
    there = {str(file.parent.relative_to("gostore")).strip(".") for file in generate.source_files()}
    assert sorted(named) == sorted(there)
    table = (ROOT / "ARCHITECTURE.md").read_text(encoding="utf-8").partition(generate.PACKAGES_BEGIN)[2]
    assert [folder for folder in named if f"| `{folder or 'gostore'}/` |" not in table] == []
