"""The code fingerprint of a sweep's rows: the code that computes them, and the module variables that it uses."""

from __future__ import annotations

from collections.abc import Callable, Collection
from types import ModuleType
from typing import Any

from gostore.usercode.capture.fingerprint import CodeFingerprint
from gostore.usercode.capture.module_assignments import assigned_by_program, assigned_in_module
from gostore.usercode.capture.source_lookup import module_text, texts_of_file
from gostore.usercode.capture.source_match import assignments_in, value_of
from gostore.usercode.literals import NOTHING
from gostore.usercode.module_origin import is_own
from gostore.usercode.syntax_trees import parse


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
