"""Backward compatibility: keeps the import paths and names of released versions working.

:mod:`gostore.compat.table` maps each old path to its present one. The table is loaded only after an import or an
attribute lookup has failed, or by :func:`released_name`, so it costs nothing at start-up. An old module path yields the
*same* module object as the present path, so that pickles, ``isinstance`` and monkeypatching behave as before.
"""

from __future__ import annotations

import sys
from functools import partial
from importlib.machinery import ModuleSpec, PathFinder
from types import ModuleType
from typing import Any


class CompatFinder:
    """Finds GoStore's modules as Python would, and falls back on the table for a path that no longer exists."""

    @staticmethod
    def find_spec(name: str, path: Any = None, target: ModuleType | None = None) -> ModuleSpec | None:
        if not name.startswith("gostore."):
            return None
        parent = name.rpartition(".")[0]
        # Below the old path of a package, Python would find the present files and load each one a second time.
        is_below_alias = getattr(sys.modules.get(parent), "__name__", parent) != parent
        spec = None if is_below_alias else PathFinder.find_spec(name, path)
        # A spec without a loader is a folder without __init__.py, such as the __pycache__ that a moved package leaves.
        if spec is not None and spec.loader is not None:
            spec.loader.create_module = _create_module  # type: ignore[method-assign]
            return spec
        from gostore.compat.aliases import alias_spec

        return alias_spec(name) or spec


def _create_module(spec: ModuleSpec) -> ModuleType:
    """Create an empty module in which a failed attribute lookup falls back on the table."""
    module = ModuleType(spec.name)
    vars(module)["__getattr__"] = partial(old_attribute, spec.name)
    return module


def old_attribute(module: str, name: str) -> Any:
    """Return the object that ``module.name`` referred to in a released version, or raise ``AttributeError``."""
    # Python itself probes for special names, and for a submodule before it imports it. These probes load no table.
    if (name == "__all__" or not name.startswith("_")) and not _is_submodule(module, name):
        from gostore.compat.aliases import resolve

        return resolve(module, name)
    raise AttributeError(f"module {module!r} has no attribute {name!r}")


def _is_submodule(module: str, name: str) -> bool:
    path = vars(sys.modules[module]).get("__path__") if module in sys.modules else None
    spec = None if path is None else PathFinder.find_spec(f"{module}.{name}", path)
    return spec is not None and spec.loader is not None


def released_name(module: str, qualname: str = "") -> tuple[str, str]:
    """Return the module and qualified name under which a class, function or module was first released.

    Use it for every name that is hashed or sent. Stored fingerprints then stay valid after a move, and source code that
    is generated for a node still runs on nodes of the last release.
    """
    if not str(module).startswith("gostore."):  # A function made by exec may have None as its module.
        return module, qualname
    from gostore.compat.aliases import find_released_name

    return find_released_name(module, qualname)


def install() -> None:
    """Register the finder ahead of Python's own."""
    if CompatFinder not in sys.meta_path:
        index = sys.meta_path.index(PathFinder) if PathFinder in sys.meta_path else len(sys.meta_path)
        sys.meta_path.insert(index, CompatFinder)
