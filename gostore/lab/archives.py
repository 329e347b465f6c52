"""Zip archives that students hand in. An archive is read like a folder, without unpacking it.

A file inside an archive is named by a path through it, such as ``zoe.zip/lab/turn.py``.
"""

from __future__ import annotations

import io
import zipfile
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path, PurePath, PurePosixPath
from typing import Final, TypeVar

from gostore.core.errors import BadRequest

P = TypeVar("P", bound=PurePath)

MAGIC: Final = b"PK\x03\x04"

_VENV_FOLDERS: Final = ("bin", "etc", "include", "lib", "lib64", "share", "Include", "Lib", "Scripts")
"""The folders in which a virtual environment keeps installed code, which is not a student's work."""


def is_hidden(part: str) -> bool:
    """Return whether a path component marks a checkpoint, a cache, or metadata that macOS adds to a zip archive."""
    return part.startswith((".", "__"))


def own_files(files: Iterable[P]) -> list[P]:
    """Return those relative paths of a folder or archive that may be a student's work.

    Hidden files, virtual environments and the checks of a lab's handout are not.
    """
    files = list(files)
    environments = [file.parent for file in files if file.name == "pyvenv.cfg"]
    installed = {environment / name for environment in environments for name in _VENV_FOLDERS}
    checks = {file.with_name("checks.py") for file in files if file.name == "lab.toml"}
    visible = [file for file in files if not any(map(is_hidden, file.parts))]
    return [file for file in visible if installed.isdisjoint(file.parents) and file not in checks]


def archive_of(file: Path) -> Path:
    """Return the file that was handed in: the archive that contains ``file``, or else ``file`` itself."""
    for parent in file.parents:
        if parent.suffix.lower() == ".zip" and parent.is_file():
            return parent
    return file


@contextmanager
def open_archive(data: bytes, path: Path) -> Iterator[zipfile.ZipFile]:
    """Open the content of the archive ``path``. Any failure to read it, also in the block, is a ``BadRequest``."""
    try:
        with zipfile.ZipFile(io.BytesIO(data)) as archive:
            yield archive
    except BadRequest:
        raise
    except Exception as error:  # damaged or encrypted; each decompressor has exceptions of its own
        raise BadRequest(f"{path}: this archive cannot be read ({error}); unpack it first") from None


def members_of(archive: zipfile.ZipFile) -> dict[PurePosixPath, zipfile.ZipInfo]:
    """Return the entries of an archive that may be a student's work, by their relative paths."""
    entries = {}
    for entry in archive.infolist():
        # Some tools on Windows write backslashes, and a drive would make the path absolute.
        name = entry.filename.replace("\\", "/").replace(":", "_")
        if not name.endswith("/"):
            entries[PurePosixPath(name.lstrip("/"))] = entry
    return {name: entries[name] for name in own_files(entries)}
