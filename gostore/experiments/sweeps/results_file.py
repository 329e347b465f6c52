"""The results file of a sweep: finds the rows that are already computed, and stores each new row at once.

A row has the fields ``settings``, ``seed``, ``source``, ``values``, ``error``, ``token``, ``version`` and ``cpu_s``.
The first three identify it. It may also have ``text``, a hash of the source that all versions of Python share, and
``failures`` if nodes of its clusters failed. :mod:`gostore.experiments.resumable` defines the file format.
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
from gostore.usercode.capture.fingerprint import FORMER_DIGITS, CodeFingerprint

FIELDS: Final = ("settings", "seed", "source", "values", "error", "token", "version", "cpu_s")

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
        self._foreign: dict[tuple[str, int], list[Row]] | None = None
        """The rows that other versions of Python have computed, by settings and seed."""
        self._latest: dict[str, str] = {}
        """The latest source hash among these rows, for each combination of settings."""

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

    def take_over(self, keys: Iterable[Key], whole: CodeFingerprint, rows: Iterable[CodeFingerprint]) -> None:
        """Reuse stored sweep rows that the same code computed, but that are filed under a different code fingerprint.

        ``keys`` identifies the wanted rows, and ``rows`` has the fingerprint for each key. A fingerprint depends on the
        version of Python, and on whether the function ran as a script or was imported. ``whole`` is the fingerprint of
        the sweep with all classes in its settings, which earlier releases stored.

        The oldest releases stored a shorter hash. Such rows are reused only once, so that they are computed again after
        a later change of the source.
        """
        newer = {(settings, seed) for settings, seed, source in self.rows if len(source) > FORMER_DIGITS}
        reused = []
        for (settings, seed, name), source in zip(keys, rows, strict=True):
            if (settings, seed, name) in self.rows:
                continue
            if (released := self.rows.get((settings, seed, whole.digest))) is not None:
                self.rows[settings, seed, name] = released
                continue
            for other in (source.elsewhere, whole.elsewhere, name[:FORMER_DIGITS], whole.digest[:FORMER_DIGITS]):
                row = self.rows.get((settings, seed, other))
                if row is not None and (len(other) > FORMER_DIGITS or (settings, seed) not in newer):
                    reused.append({**row, "source": name})
                    break
            else:
                if (row := self._of_another_python(settings, seed, source)) is not None:
                    reused.append({**row, "source": name, "text": source.text})
        self.add(reused)

    def _of_another_python(self, settings: str, seed: int, source: CodeFingerprint) -> Row | None:
        """Return the stored sweep result that another version of Python computed with the same code, or None.

        Its bytecode gives the code a different fingerprint.

        Rows are matched by the hash of their source text. Earlier releases did not store that hash; their rows match if
        they belong to the latest source, and a warning names their version.
        """
        if self._foreign is None:
            self._foreign, self._latest = {}, {}
            for key, row in self.rows.items():
                if not row["version"].endswith(VERSION):
                    self._foreign.setdefault(key[:2], []).append(row)
                    self._latest[key[0]] = row["source"]
        for row in reversed(self._foreign.get((settings, seed), [])):
            if row["text"] == source.text if "text" in row else row["source"] == self._latest[settings]:
                return row
        return None
