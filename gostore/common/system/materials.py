"""Locates and copies the teaching materials that ship with GoStore: notebooks, labs and the manual's pages.

In the repository they are top-level folders. The wheel holds a copy inside the package (see ``pyproject.toml``).
"""

from __future__ import annotations

from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from gostore.common.errors import BadRequest, NotFound
from gostore.common.system.files.replacement import replace_file
from gostore.common.system.package_root import PACKAGE_ROOT

KINDS: Final = ("notebooks", "labs", "docs")

_MANUAL_FOLDERS: Final = (
    "start", "guide", "protocols", "teaching", "applications", "operations", "reference", "development",
)  # fmt: skip
"""The folders of ``docs`` that hold pages, one for each kind of reader."""

OF_TEACHER: Final = (
    "reference.py", "second.py", "third.py", "with_calls.py", "wrong.py", "hidden.py", "break_it.py", "mutants.json",
    "demands.md", "diagram.py", "at_limits.py",
)  # fmt: skip
"""The files of a lab that are for instructors only, because they contain or reveal solutions."""

_SKIPPED: Final = ("__pycache__", ".ipynb_checkpoints")


def folder(kind: str) -> Path:
    """Return the directory in which ``notebooks``, ``labs`` or ``docs`` is installed. Raises ``NotFound``."""
    if kind not in KINDS:
        raise BadRequest(f"kind must be one of {', '.join(KINDS)}, got {kind!r}")
    candidates = (PACKAGE_ROOT / "_materials" / kind, PACKAGE_ROOT.parent / kind)
    for candidate in candidates:
        if candidate.is_dir():
            return candidate
    raise NotFound(f"no {kind} in {' or '.join(map(str, candidates))}: install GoStore again")


def manual_pages() -> list[Path]:
    """Return the Markdown files of the manual, sorted by path."""
    docs = folder("docs")
    return sorted(page for name in (".", *_MANUAL_FOLDERS) for page in (docs / name).glob("*.md"))


def manual_files() -> list[Path]:
    """Return the manual's pages and pictures. The other files in ``docs`` only build the website."""
    return [*manual_pages(), *sorted(folder("docs").glob("images/*"))]


@dataclass(slots=True)
class MaterialsCopyResult:
    """The result of copying the teaching materials, as paths relative to the target directory.

    ``new`` lists the files that were created. ``kept`` lists existing files that differ from the shipped ones and were
    left unchanged. ``outdated`` has the numbered tutorials and the manual's pages that this release does not have,
    each with the tutorial that has the same name under another number, if there is one.
    """

    new: list[Path] = field(default_factory=list)
    kept: list[Path] = field(default_factory=list)
    outdated: dict[Path, Path | None] = field(default_factory=dict)


def copy(target: Path, *, solutions: bool = False) -> MaterialsCopyResult:
    """Copy the notebooks, the labs and the manual into ``target`` without overwriting any file. Raises ``OSError``.

    With ``solutions``, the instructor-only files of the labs are copied too.
    """
    skipped = _SKIPPED if solutions else (*_SKIPPED, *OF_TEACHER)
    copied = MaterialsCopyResult(outdated=_find_outdated(target))
    for kind in KINDS:
        source = folder(kind)
        files = manual_files() if kind == "docs" else sorted(source.rglob("*"))
        for file in files:
            relative = file.relative_to(source)
            if not file.is_file() or any(part in skipped for part in relative.parts):
                continue
            destination = target / kind / relative
            content = file.read_bytes()
            if destination.exists() or destination.is_symlink():
                if not destination.is_file() or destination.read_bytes() != content:
                    copied.kept.append(Path(kind) / relative)
                continue
            destination.parent.mkdir(parents=True, exist_ok=True)
            with replace_file(destination) as out:  # A partial file would later be kept as one that the user changed.
                out.write(content)
            copied.new.append(Path(kind) / relative)
    return copied


def _find_outdated(target: Path) -> dict[Path, Path | None]:
    """Return :attr:`MaterialsCopyResult.outdated` for a folder into which an earlier release has copied its files."""
    numbered = "[0-9][0-9]_*.ipynb"
    tutorials = {one.name.partition("_")[2]: Path("notebooks", one.name) for one in folder("notebooks").glob(numbered)}
    outdated = {}
    for kind, pattern in (("notebooks", numbered), ("docs", "**/*.md")):
        for file in sorted((target / kind).glob(pattern)):
            relative = file.relative_to(target / kind)
            if not (folder(kind) / relative).exists() and not set(relative.parts).intersection(_SKIPPED):
                outdated[kind / relative] = tutorials.get(file.name.partition("_")[2])
    return outdated
