"""Lookups in the table of old names: from an old path to the present object, and from a present name to the old one."""

from __future__ import annotations

import sys
from collections import defaultdict
from functools import partial
from importlib import import_module
from importlib.machinery import ModuleSpec
from importlib.util import find_spec
from types import CodeType, ModuleType
from typing import Any, Final

from gostore.compat.table import DEFINITIONS, EXPORTS, MERGED_MODULES, MOVED_MODULES

_MODULES: Final = MOVED_MODULES | MERGED_MODULES
_OLD_MODULES: Final = {new: old for old, new in MOVED_MODULES.items()}
_OLD_DEFINITIONS: Final = {new: old for old, new in DEFINITIONS.items()}


def _index_names() -> dict[str, dict[str, str]]:
    """Group the old names by the module object on which a program looks them up today."""
    names: defaultdict[str, dict[str, str]] = defaultdict(dict)
    for old, new in (DEFINITIONS | EXPORTS).items():
        module, _, name = old.partition(":")
        names[_MODULES.get(module, module)][name] = new
    return dict(names)


_NAMES: Final = _index_names()


class _AliasLoader:
    """Loads an old module path by registering the present module under it."""

    def __init__(self, present: str) -> None:
        self._present = present

    def create_module(self, spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        present = sys.modules[module.__name__] = import_module(self._present)
        # The modules that were loaded before the finder was installed lack the fallback.
        vars(present).setdefault("__getattr__", partial(resolve, self._present))
        parent, _, child = module.__name__.rpartition(".")
        if vars(sys.modules[parent]).get(child, present) is not present:
            _keep_attribute(sys.modules[parent], child)

    def get_code(self, name: str) -> CodeType:
        """Return the present module's code, for ``python -m OLD.PATH``."""
        spec: Any = find_spec(self._present)
        code: CodeType = spec.loader.get_code(self._present)
        return code


def _keep_attribute(package: ModuleType, name: str) -> None:
    """Make a package ignore the next assignment to its attribute ``name``.

    Python binds an imported submodule in its package. For an old path, that would replace a function of the same name
    that the package exports, such as ``service`` in :mod:`gostore.comm`.
    """
    original = type(package)

    def assign(self: ModuleType, key: str, value: Any) -> None:
        if key == name:
            key = "__class__"
            value = original
        original.__setattr__(self, key, value)

    package.__class__ = type(original.__name__, (original,), {"__setattr__": assign})


def alias_spec(name: str) -> ModuleSpec | None:
    """Return an import spec for an old module path, or None if no release had that module."""
    return ModuleSpec(name, _AliasLoader(_MODULES[name])) if name in _MODULES else None  # type: ignore[arg-type]


def resolve(module: str, name: str) -> Any:
    """Return the object that the missing attribute ``module.name`` used to be, or raise ``AttributeError``."""
    old_names = _NAMES.get(module, {})
    if name in old_names:
        home, _, new_name = old_names[name].partition(":")
        return getattr(import_module(home), new_name)
    if (submodule := f"{_OLD_MODULES.get(module, module)}.{name}") in _MODULES:
        return import_module(_MODULES[submodule])
    if name == "__all__" and (old_names or module in _MODULES):  # For `from module import *`.
        present = vars(import_module(successor := _MODULES.get(module, module)))
        return [*(key for key in present if not key.startswith("_")), *_NAMES.get(successor, {})]
    if module in _MODULES:  # A package has taken the path of an old module.
        return getattr(import_module(_MODULES[module]), name)
    raise AttributeError(f"module {module!r} has no attribute {name!r}")


def find_released_name(module: str, qualname: str) -> tuple[str, str]:
    """Look up the released module and qualified name of a definition; see :func:`gostore.compat.released_name`."""
    name, dot, rest = qualname.partition(".")
    if old := _OLD_DEFINITIONS.get(f"{module}:{name}"):
        old_module, _, old_name = old.partition(":")
        return old_module, old_name + dot + rest
    return _OLD_MODULES.get(module, module), qualname
