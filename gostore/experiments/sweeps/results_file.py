"""The results file of a sweep: reads the rows that are already computed, and stores each new row at once.

A row has the fields ``settings``, ``seed``, ``source``, ``values``, ``error``, ``token``, ``version`` and ``cpu_s``.
The first three identify it. It may also have ``text``, a hash of the source that all versions of Python share, and
``failures`` if nodes of its clusters failed. ``inputs`` has the states of the files and environment variables that it
read; the rows of earlier releases lack this field. ``libraries`` names the compiled packages that it loaded.
:mod:`gostore.experiments.resumable` defines the file format.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Iterable
from contextlib import ExitStack
from pathlib import Path
from typing import IO, Any, Final, Self

from gostore.core.errors import BadRequest
from gostore.experiments.resumable import Row, open_result_file, rows_in, write_rows
from gostore.system.files.path_locks import locked

FIELDS: Final = ("settings", "seed", "source", "values", "error", "token", "version", "cpu_s")

SEEDS_ENGINES: Final = "seeds_engines"
"""The field of a row whose seed was the default of the engines. The rows of earlier releases lack it."""

VERSION: Final = f"python {sys.version_info.major}.{sys.version_info.minor}.{sys.version_info.micro}"

Key = tuple[str, int, str]


def key_of(settings: dict[str, Any], seed: int, source: str) -> Key:
    return json.dumps(settings, sort_keys=True), seed, source


def python_of(version: str) -> str:
    """Return the Python release in a row's version: ``python 3.11`` for ``gostore 0123, python 3.11.7``."""
    return version.rpartition(", ")[2].rpartition(".")[0]


class Records:
    """The results of a parameter sweep's finished runs, one row each, stored in a file unless ``path`` is None.

    Use it as a context manager, which locks the file against other sweeps.
    """

    def __init__(self, path: str | Path | None) -> None:
        self._path = None if path is None else Path(path)
        self._file: IO[bytes] | None = None
        self._stack = ExitStack()
        self.rows: dict[Key, Row] = {}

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
                rows, _ = rows_in(self._file, self._path, FIELDS, "not a row of a sweep's result file")
                if not all(isinstance(row.get("inputs", {}), dict) for row in rows):
                    raise BadRequest(f"{self._path}: the `inputs` of a row are damaged; delete its line")
                self.rows = {key_of(row["settings"], row["seed"], row["source"]): row for row in rows}
                self._stack = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._stack.close()
        self._file = None

    def add(self, rows: Iterable[Row]) -> None:
        rows = list(rows)
        self.rows.update({key_of(row["settings"], row["seed"], row["source"]): row for row in rows})
        if self._file is not None:
            write_rows(self._file, rows)
