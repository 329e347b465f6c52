"""Notes on the parts of a real cluster's results that vary between runs, such as ports, times and log positions.

The code that produces such a part declares it, with :class:`Varying` or a method of :data:`NOTES`.
:mod:`gostore.viz.real_outputs` excuses a difference in a notebook only where the new output shows a noted part. The
notes change no result and no output. They cost time and memory, so they are taken only if the pytest plugin asks.
"""

from __future__ import annotations

import ast
import linecache
import re
import sys
import traceback
import weakref
from collections import deque
from typing import Any, Final, NamedTuple

from gostore.common.notebook_markup import running_shell

NOTES_MAX: Final = 100_000
"""How many notes of each sort are kept. A part whose note has been dropped is compared exactly."""

TOKEN: Final = re.compile(
    r"(datetime\.datetime\([^()]*\)|\d{4}-\d\d-\d\d[ T]\d[\d:.+]+|[0-9a-f]{16,}"
    r"|\d{1,3}(?:,\d{3})+(?!\d)|\d+(?:\.\d+)?(?:e-\d+)?)"
)
"""A date, a random identifier or a number: the unit in which two texts may differ."""

_PORT_OR_IDENTIFIER: Final = re.compile(r"[0-9a-f]{4,}")

_Paths = list[tuple[list[str], str]]


class Varying:
    """Declares what varies in a result. Each text lists paths such as ``nodes.pid`` or ``members.*.address``.

    A path passes through lists, and ``*`` stands for any key. ``fields`` are excused only inside their dictionary, and
    so is the order of the items of ``orders``. ``values`` are so unusual that they are recognized anywhere, as in a
    sentence. A result that ``ends_in_version`` is a position in a log, or a tuple with one at its end.
    """

    def __init__(self, fields: str = "", *, orders: str = "", values: str = "", ends_in_version: bool = False) -> None:
        sorts = {"field": fields, "order": orders, "value": values}
        self.paths: _Paths = [(path.split("."), sort) for sort, paths in sorts.items() for path in paths.split()]
        self.is_report = bool(fields)
        self.ends_in_version = ends_in_version


VERSION: Final = Varying(ends_in_version=True)
NOTHING: Final = Varying()
"""Declares a user's value, which is compared exactly even if it equals a report."""


class NotedDictionary(NamedTuple):
    """The :func:`fingerprint` of each item when it was returned, and the sort of each declared key, such as "field"."""

    items: dict[Any, int]
    sorts: dict[Any, str]


class Notes:
    """Collects the varying parts of the results that this kernel's clusters have returned. Any thread may add notes."""

    def __init__(self) -> None:
        self.values: deque[tuple[str, str, str]] = deque(maxlen=NOTES_MAX)
        """Each :data:`TOKEN` that varies, with the texts that must stand before and after it."""
        self.readings: deque[float] = deque(maxlen=NOTES_MAX)
        """Unrounded times, which may be shown with fewer decimals."""
        self.dictionaries: deque[NotedDictionary] = deque(maxlen=NOTES_MAX)
        self.passages: deque[tuple[str, str]] = deque(maxlen=NOTES_MAX)
        """The kind and an identifying text of each result whose lines vary in number and order."""
        self.version = ""
        """The text of the result of this cell's latest call, if that ends in a version."""
        self.clusters: weakref.WeakSet[Any] = weakref.WeakSet()

    def add_value(self, value: object, before: str = "", after: str = "") -> None:
        """Note a number, or the last one in a text such as a URL. A usual number needs the words around it."""
        if isinstance(value, float) and not before:
            if round(value, 5) != value:  # A round number, such as 0.5, could be the user's.
                self.readings.append(value)
        elif (value or before) and (tokens := TOKEN.findall(str(value))):
            # A text may lack a varying part, as do the host "127.0.0.1" and the root directory's ETag "1-root".
            is_usual = isinstance(value, str) and not _PORT_OR_IDENTIFIER.fullmatch(tokens[-1])
            if before or not is_usual:
                self.values.append((tokens[-1], before, after))

    def add_result(self, runner: object, result: object, varying: Varying) -> None:
        """Note a result, if notes are wanted. That of a simulation is noted as one in which nothing varies."""
        is_real = is_noted(runner)
        if not varying.is_report:  # Views poll the reports in the background.
            self.version = repr(result) if is_real and varying.ends_in_version and _is_shown_by_cell() else ""
            if self.version and (shell := running_shell()) is not None:
                shell.events.register("pre_run_cell", self._forget_version)  # IPython ignores a repetition.
        if is_real or self.dictionaries:
            self._add_part(result, varying.paths, is_real=is_real)

    def _forget_version(self, _: object) -> None:
        self.version = ""

    def _add_part(self, part: object, paths: _Paths, *, is_real: bool) -> None:
        """Note a part of a result. ``paths`` begin at this part, and an empty one declares all of it."""
        if isinstance(part, list | tuple):
            for item in part:
                self._add_part(item, paths, is_real=is_real)
        elif isinstance(part, dict):
            sorts: dict[Any, str] = {}
            for key, value in part.items():
                if below := [(path[1:], sort) for path, sort in paths if _leads_to(key, path, sort)]:
                    self._add_part(value, below, is_real=is_real)
                    sorts.update((key, sort) for path, sort in below if is_real and not path)
            self.dictionaries.append(NotedDictionary({key: fingerprint(part[key]) for key in part}, sorts))
        elif is_real and ([], "value") in paths:
            self.add_value(part)


def _is_shown_by_cell() -> bool:
    """Return whether the running cell ends by showing the present call's result, and not a number that equals it."""
    if (shell := running_shell()) is None:
        return True
    frames = (one for top in sys._current_frames().values() for one in traceback.walk_stack(top))
    of_notebook = ((frame.f_code, line) for frame, line in frames if frame.f_globals is shell.user_global_ns)
    places = [(code, line) for code, line in of_notebook if code.co_name == "<module>"]
    if not places:
        return False
    code, line = places[-1]
    tree = ast.parse(shell.transform_cell("".join(linecache.getlines(code.co_filename))))
    statements = [node for node in ast.walk(tree) if isinstance(node, ast.Expr | ast.Assign)]
    calling = [node for node in statements if node.lineno <= line <= (node.end_lineno or 0)]
    shown = [node for node in statements if isinstance(node, ast.Expr)]
    last = max(shown, key=lambda node: node.lineno, default=None)
    assigned = {name for node in calling for target in getattr(node, "targets", ()) for name in _names_in(target)}
    return last is not None and (last in calling or not assigned.isdisjoint(_names_in(last)))


def _names_in(tree: ast.AST) -> list[str]:
    return [node.id for node in ast.walk(tree) if isinstance(node, ast.Name)]


def _leads_to(key: object, path: list[str], sort: str) -> bool:
    """Return whether a declaration concerns the item ``key``. All items of a varying field vary."""
    return path[0] in ("*", key) if path else sort == "field"


NOTES: Final = Notes()


def fingerprint(value: object) -> int:
    """Return a hash of a value that ignores the order of dictionaries, which ``pprint`` changes."""
    if isinstance(value, dict):
        return hash(frozenset((key, fingerprint(item)) for key, item in value.items()))
    return hash(tuple(map(fingerprint, value)) if isinstance(value, list | tuple) else repr(value))


def are_notes_wanted() -> bool:
    """Return whether :mod:`gostore.viz.nbval_plugin` has asked this process for notes."""
    return "gostore_notes" in sys._xoptions


def is_noted(runner: object) -> bool:
    """Return whether notes are wanted, and this runner serves real clusters. A simulation must repeat its output."""
    return are_notes_wanted() and getattr(runner, "is_real", False)
