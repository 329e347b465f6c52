"""The notebooks and labs that ship with GoStore, with the manual's pages that they name, and how a user gets a copy.

In the repository they are top-level folders; the wheel holds a copy inside the package (see ``pyproject.toml``).
"""

from __future__ import annotations

from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from gostore.core.errors import BadRequest, NotFound
from gostore.system.package_root import PACKAGE_ROOT

KINDS: Final = ("notebooks", "labs", "docs")

_PAGES: Final = (".md", ".png")
"""Of ``docs``; the rest makes the site."""

OF_TEACHER: Final = (
    "reference.py", "second.py", "third.py", "wrong.py", "hidden.py", "break_it.py", "mutants.json"
)  # fmt: skip
"""Files of a lab that hold solutions, or tell what they are."""

_SKIPPED: Final = ("__pycache__", ".ipynb_checkpoints")


def folder(kind: str) -> Path:
    """Where ``notebooks``, ``labs`` or ``docs`` are installed. Raises ``NotFound``."""
    if kind not in KINDS:
        raise BadRequest(f"kind = {kind!r}: allowed are {', '.join(KINDS)}")
    places = (PACKAGE_ROOT / "_materials" / kind, PACKAGE_ROOT.parent / kind)
    for place in places:
        if place.is_dir():
            return place
    raise NotFound(f"no {kind} in {' or '.join(map(str, places))}: install GoStore again")


@dataclass(slots=True)
class Copied:
    """Paths relative to the target. ``kept``: files that differ from ours and were left as they are."""

    new: list[Path] = field(default_factory=list)
    kept: list[Path] = field(default_factory=list)


def copy(target: Path, *, solutions: bool = False) -> Copied:
    """Copy the notebooks, the labs and the manual into ``target``. Never overwrites a file. Raises ``OSError``.

    ``solutions``: also what only teachers need of the labs.
    """
    skipped = _SKIPPED if solutions else (*_SKIPPED, *OF_TEACHER)
    copied = Copied()
    for kind in KINDS:
        source = folder(kind)
        for file in sorted(source.rglob("*")):
            relative = file.relative_to(source)
            if not file.is_file() or any(part in skipped for part in relative.parts):
                continue
            if kind == "docs" and (file.suffix not in _PAGES or file.parent != source):
                continue
            place = target / kind / relative
            content = file.read_bytes()
            if place.exists():
                if not place.is_file() or place.read_bytes() != content:
                    copied.kept.append(Path(kind) / relative)
                continue
            place.parent.mkdir(parents=True, exist_ok=True)
            place.write_bytes(content)
            copied.new.append(Path(kind) / relative)
    return copied
