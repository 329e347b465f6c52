"""Finds the files that a sweep names, which are inputs of its rows, no matter which code opens them.

A library may open files unseen by :mod:`gostore.experiments.sweeps.external_inputs`. So every string and path
among a function's constants, variables and settings counts if it names a file. ``inputs=`` adds computed paths.
The packages that a row has loaded are completed here too, with their versions.
"""

from __future__ import annotations

import ast
import gc
import os
import sys
import types
from collections.abc import Callable, Collection, Iterable, Iterator
from typing import Any, Final, TypeGuard

from gostore.common.errors import ConfigError
from gostore.common.usercode.capture.source_lookup import module_text
from gostore.common.usercode.capture.value_identity import ValueIdentity, globals_and_imports, modules_of
from gostore.common.usercode.imported_code import imported_in
from gostore.common.usercode.literals import is_plain
from gostore.common.usercode.module_origin import home_of
from gostore.common.usercode.syntax_trees import parse
from gostore.experiments.sweeps.external_inputs import (
    BYSTANDER,
    MISSING,
    PACKAGE,
    READER,
    SYSTEM_FOLDERS,
    Inputs,
    is_content,
    without_outputs,
)
from gostore.experiments.sweeps.plan import Plan, PlannedRow, Variant

PATH_CHARACTERS_MAX: Final = 4096


class NamedFiles:
    """The present states of the files that the rows of ``plan`` name, and of the ``declared`` files and folders.

    ``read_states`` looks where the rows run. The sweep's own ``results_file`` is no input. Raises :class:`ConfigError`
    if a declared path does not exist.
    """

    def __init__(
        self, plan: Plan, declared: Any, results_file: Any, read_states: Callable[[Collection[str]], Inputs]
    ) -> None:
        self._plan = plan
        self._read_states = read_states
        self.declared = self._read_declared(declared)
        self.has_declared_inputs = declared is not None
        # The files of the program have their own hash, which ignores the edits that do not concern the function.
        code_files = (vars(module).get("__file__") for module in list(sys.modules.values()) if _is_module(module))
        self._ignored = {os.path.abspath(file) for file in (results_file, *code_files) if _is_path(file)}
        self._is_needed = results_file is not None
        self._states: Inputs = {}
        self._by_variant: dict[Variant, Inputs] = {}
        self._packages: dict[Variant, set[str]] = {}
        self._by_labels: dict[int, Inputs] = {}
        for row in plan.rows:
            self.of(row)  # now, so that a change during the sweep makes the rows out of date

    def of(self, row: PlannedRow) -> Inputs:
        """Return the state of each file that the function or the settings of a row name."""
        if not self._is_needed:
            return {}
        if row.variant not in self._by_variant:
            identities = [self._plan.identity, *(one.identity for one in row.variant.settings.values() if one.identity)]
            self._by_variant[row.variant] = self._files_in(identities)
            self._packages[row.variant] = {name.partition(".")[0] for one in identities for name in _modules_in(one)}
        if id(row.labels) not in self._by_labels:  # the rows of all seeds share their labels
            self._by_labels[id(row.labels)] = self._files_in([ValueIdentity(row.labels)])
        return self._by_variant[row.variant] | self._by_labels[id(row.labels)]

    def inputs_of(self, row: PlannedRow, observed: Inputs) -> Inputs:
        """Return all inputs of a row, of which its worker has ``observed`` some."""
        if not self._is_needed:
            return {}
        inputs = {name: state for name, state in observed.items() if not name.startswith(BYSTANDER)}
        inputs |= {READER + name: "" for name in sorted(self._packages[row.variant]) if BYSTANDER + name in observed}
        inputs |= self._states_of([name for name in observed if name.startswith(PACKAGE)])
        return without_outputs(self.of(row), observed) | self.declared | inputs | row.variant.unknown_inputs

    def _states_of(self, names: list[str]) -> Inputs:
        if new := [name for name in names if name not in self._states]:
            self._states |= dict.fromkeys(new, MISSING) | self._read_states(new)
        return {name: self._states[name] for name in names}

    def _files_in(self, identities: Iterable[ValueIdentity]) -> Inputs:
        texts = {os.path.expanduser(text) for one in identities for text in _texts_in(one) if _may_be_path(text)}
        names = [f"file:{text}" for text in sorted(texts) if os.path.abspath(text) not in self._ignored]
        return {name: state for name, state in self._states_of(names).items() if is_content(state)}

    def _read_declared(self, declared: Any) -> Inputs:
        if declared is None:
            return {}
        paths = list(declared) if isinstance(declared, Iterable) and not _is_path(declared) else [declared]
        if not all(map(_is_path, paths)):
            raise ConfigError(f"inputs = {declared!r:.80}: expected a file or a folder, or a list of them")
        names = [f"input:{os.path.expanduser(path)}" for path in paths]
        states = self._read_states(names)
        for name, path in zip(names, paths, strict=True):
            if states.get(name, MISSING) == MISSING:
                raise ConfigError(f"inputs: {path} does not exist where the rows run; name a file or a folder")
        return states


def _is_module(value: object) -> bool:
    return type(value) is types.ModuleType


def _is_path(value: object) -> TypeGuard[str | os.PathLike[str]]:
    return isinstance(value, str | os.PathLike)


def _may_be_path(text: str) -> bool:
    return 0 < len(text) <= PATH_CHARACTERS_MAX and text.isprintable() and not text.startswith(SYSTEM_FOLDERS)


def _modules_in(identity: ValueIdentity) -> Iterator[str]:
    """Yield the names of the modules to which a hashed value refers. The insides of a DataFrame do not count."""
    yield from map(home_of, identity.reached[:1])
    for thing in identity.used:
        if isinstance(thing, types.FunctionType):
            yield from modules_of(thing)
            names, _ = globals_and_imports(thing.__code__)
            cells = gc.get_referents(*thing.__closure__ or ())
            yield from map(home_of, [*map(thing.__globals__.get, names), *cells, *(thing.__defaults__ or ())])
        elif _is_module(thing) and getattr(thing, "__file__", None) and (known := module_text(thing)) is not None:
            yield from imported_in(thing.__name__, known[0], is_package=hasattr(thing, "__path__"))


def _texts_in(identity: ValueIdentity) -> Iterator[str]:
    """Yield the strings and paths that a hashed value contains."""
    yield from identity.strings
    for thing in identity.reached:
        if isinstance(thing, os.PathLike) and not isinstance(thing, type):
            yield os.fsdecode(thing)
    for module in filter(_is_module, identity.used):  # the hash of a module has its text, not its constants
        variables = [value for name, value in vars(module).items() if not name.startswith("__")]  # such as __cached__
        yield from ValueIdentity(list(filter(is_plain, variables))).strings
        if getattr(module, "__file__", None) and (known := module_text(module)) is not None:
            constants = (node.value for node in ast.walk(parse(known[0])) if isinstance(node, ast.Constant))
            yield from (constant for constant in constants if isinstance(constant, str))
