"""The results file of a sweep: reads the rows that are already computed, and stores each new row at once.

A row has the fields ``settings``, ``seed``, ``source``, ``values``, ``error``, ``token``, ``version`` and ``cpu_s``.
It may also have ``text``, a hash of the source that all versions of Python share, ``failures`` if nodes of its clusters
failed, and ``warnings``, a list of categories with texts. ``inputs`` has the states of the files, environment
variables and packages that it used; the oldest files lack this field.
:mod:`gostore.experiments.resumable` defines the file format.
"""

from __future__ import annotations

import json
import platform
from collections.abc import Iterable
from contextlib import ExitStack
from pathlib import Path
from typing import IO, Any, Final, Self

from gostore.common.errors import BadRequest
from gostore.common.system.files.path_locks import locked
from gostore.experiments.code_version import commit, files_hash
from gostore.experiments.resumable import Row, open_result_file, rows_in, write_rows

FIELDS: Final = ("settings", "seed", "source", "values", "error", "token", "version", "cpu_s")

_TYPES: Final = {"settings": dict, "seed": int, "values": dict, "version": str, "inputs": dict, "warnings": list}

Key = tuple[str, int, str]


def key_of(settings: dict[str, Any], seed: int, source: str) -> Key:
    return json.dumps(settings, sort_keys=True), seed, source


def present_version() -> str:
    """Return the ``version`` of a row that is computed now. A commit alone would not tell two edits apart."""
    return f"gostore {commit()}.{files_hash()}, python {platform.python_version()}"


def release_of(version: str) -> str:
    """Return a row's version without Python's patch level, which changes no result."""
    return version.rpartition(".")[0]


def read_results(lines: IO[bytes], path: Path) -> list[Row]:
    """Return the rows of an open results file. Raises :class:`BadRequest` if it has other content."""
    rows, _ = rows_in(lines, path, FIELDS, "not a row of a sweep's result file")
    for row in rows:
        damaged = [name for name, kind in _TYPES.items() if name in row and not isinstance(row[name], kind)]
        if not damaged and not all(map(_is_warning, row.get("warnings", ()))):
            damaged = ["warnings"]
        if damaged:
            raise BadRequest(f"{path}: the field `{damaged[0]}` of a row is damaged; delete its line")
    return rows


def _is_warning(stored: object) -> bool:
    return isinstance(stored, list) and list(map(type, stored)) == [str, str]


class Records:
    """The results of a parameter sweep's finished runs, one row each, stored in a file unless ``path`` is None.

    Use it as a context manager, which locks the file against other sweeps.
    """

    def __init__(self, path: str | Path | None) -> None:
        self._path = None if path is None else Path(path)
        self._file: IO[bytes] | None = None
        self._stack = ExitStack()
        self.rows: list[Row] = []
        """The rows that the file had when it was opened, in their order."""

    def __enter__(self) -> Self:
        """Open the parameter sweep's results file and read its rows.

        Raises :class:`BadRequest` if it has other content, or another sweep is using it.
        """
        if self._path is not None:
            with ExitStack() as stack:
                self._file = stack.enter_context(open_result_file(self._path))
                try:
                    stack.enter_context(locked(self._path, wait=False))
                except BlockingIOError:
                    raise BadRequest(
                        f"{self._path}: another sweep writes to this file; wait for it, or use another"
                    ) from None
                self.rows = read_results(self._file, self._path)
                self._stack = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._stack.close()
        self._file = None

    def add(self, rows: Iterable[Row]) -> None:
        if self._file is not None:
            write_rows(self._file, rows)
