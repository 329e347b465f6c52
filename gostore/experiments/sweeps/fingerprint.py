"""Recognizes the rows and tokens of earlier releases by their code fingerprint."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence
from types import ModuleType
from typing import Any

from gostore.experiments.resumable import Row
from gostore.experiments.sweeps.released_coverage import ReleasedCoverage
from gostore.usercode.capture.fingerprint import FORMER_DIGITS, CodeFingerprint
from gostore.usercode.capture.module_assignments import assigned_by_program, assigned_in_module
from gostore.usercode.capture.source_lookup import module_text, texts_of_file
from gostore.usercode.capture.source_match import assignments_in, value_of
from gostore.usercode.literals import NOTHING
from gostore.usercode.module_origin import is_own
from gostore.usercode.syntax_trees import parse


class ReleasedFingerprints:
    """The fingerprints that earlier releases gave the rows of a sweep. ``values`` are the settings of one row."""

    def __init__(self, function: Callable[..., Any], settings: Iterable[Any]) -> None:
        self._function = function
        self._settings = list(settings)
        self._fingerprints: dict[tuple[int, ...], CodeFingerprint] = {}
        self._coverages: dict[tuple[int, ...], ReleasedCoverage] = {}

    def of(self, values: Sequence[Any]) -> CodeFingerprint:
        """Return the fingerprint of the function with the code in these settings."""
        if (key := tuple(map(id, values))) not in self._fingerprints:
            self._fingerprints[key] = source_of(self._function, *filter(_is_code, values))
        return self._fingerprints[key]

    def matches(self, values: Sequence[Any], source: str) -> bool:
        """Return whether some release computed ``source``. Some hashed the settings of all rows together."""
        fingerprints = map(self.of, (values, self._settings))
        return any(source in (each.digest, each.elsewhere, each.digest[:FORMER_DIGITS]) for each in fingerprints)

    def find_gap(self, values: Sequence[Any], row: Row) -> str:
        """Name an input that the fingerprint of a stored row does not cover, or return an empty string."""
        is_short = len(row["source"]) <= FORMER_DIGITS
        if (key := (is_short, *map(id, values))) not in self._coverages:
            self._coverages[key] = ReleasedCoverage((self._function, *values), is_short=is_short)
        coverage = self._coverages[key]
        if row["error"]:
            return "the cause of their failure"
        if "pandas" in coverage.packages and isinstance(row["values"].get("value"), list):
            return "the names in a returned Series"
        return next(iter(coverage.unknown), "")


def _is_code(value: Any) -> bool:
    """Return whether a setting is or contains a callable or an object of the user's."""
    if isinstance(value, list | tuple | dict):
        return any(map(_is_code, value.values() if isinstance(value, dict) else value))
    module_name = type(value).__module__
    return callable(value) or module_name == "__main__" or is_own(module_name)


def source_of(function: Callable[..., Any], *more: object) -> CodeFingerprint:
    """Return a fingerprint (hash) of all code that ``function`` and ``more`` use, to detect outdated sweep results.

    It describes the modules as they are in this process, which is also how the sweep's workers see them. Their files
    may differ, for example after ``settings.SIZE = 3`` or after an edit without a reload.
    """
    source = CodeFingerprint(function, *more)
    modules = [thing for thing in source.used if isinstance(thing, ModuleType) and is_own(thing.__name__)]
    named = assigned_by_program() if modules else set()
    changed = {module.__name__: changes for module in modules if (changes := _changed(module, named))}
    return CodeFingerprint(function, *more, changed) if changed else source


def _changed(module: ModuleType, named: Collection[str]) -> dict[str, Any]:
    """Return the ways in which a loaded module differs from its file: reassigned variables and outdated source.

    A value computed by a call, such as a timestamp, counts only if the program assigns to its name (``named``).
    """
    known = module_text(module)
    if known is None:
        return {}
    text, changes = known
    assignments = assignments_in(parse(text).body)
    written = {name for name, expression in assignments.items() if value_of(expression, vars(module)) is not NOTHING}
    computed = {path: value for path, value in assigned_in_module(module, named).items() if path not in written}
    edited = {} if text == next(texts_of_file(str(module.__file__)), text) else {"": text}  # edited but not reloaded
    return edited | computed | {name: value for name, value in changes.values.items() if name in written}
