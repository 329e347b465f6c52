"""The format and importer of module bundles: the user's own modules, appended to a class's source as comments.

A process that has already imported these modules, such as the user's own program, keeps them. Any other process imports
them from the bundle, and so sees them as the program had them when it sent the class. The files themselves may have
been edited since, or may be on another machine.
"""

from __future__ import annotations

import ast
import importlib.util
import linecache
import sys
import types
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from importlib.machinery import ModuleSpec
from typing import Any, Final, cast

from gostore.common.usercode.stored_names import with_present_names

_BEGIN: Final = "# The modules that this imports, as the program had them:\n"
_LINE: Final = "#|"


@dataclass(frozen=True, slots=True)
class BundledModule:
    """A user's module that is sent to other processes as the source ``text``.

    ``folder`` is its directory if it is a package, otherwise empty.
    """

    name: str
    file: str
    folder: str
    text: str


def append_bundle(source: str, modules: Iterable[BundledModule]) -> str:
    """Return a class's ``source`` with the user's ``modules`` appended as comments, for sending to another process."""
    parts = "".join(map(_written, modules))
    return f"{source}{_BEGIN}{parts}" if parts else source


def insert_before_bundle(source: str, statement: str) -> str:
    """Return a class's ``source`` with one more line of code at its end."""
    code, begin, modules = source.rpartition(_BEGIN) if _BEGIN in source else (source, "", "")
    return f"{code}\n{statement}\n{begin}{modules}"


def without_bundle(source: str) -> str:
    """Return a class's ``source`` without the modules that :func:`append_bundle` has appended."""
    return source.rpartition(_BEGIN)[0] if _BEGIN in source else source


def without_installation(source: str) -> str:
    """Return ``source`` without the paths of GoStore's own modules, which often contain the user's name."""
    for module in read(source):
        if module.name.startswith("gostore."):
            source = source.replace(_head(module), _head(replace(module, file="", folder="")))
    return source


def _head(module: BundledModule) -> str:
    return f"#: {(module.name, module.file, module.folder)!r}\n"


def _written(module: BundledModule) -> str:
    return _head(module) + "".join(f"{_LINE}{line}\n" for line in module.text.split("\n"))


def read(source: str) -> Iterator[BundledModule]:
    """Yield the user's modules that :func:`append_bundle` has embedded in the comments of ``source``."""
    if _BEGIN not in source:
        return
    bundle = source.rpartition(_BEGIN)[2]
    head: tuple[str, str, str] | None = None
    lines: list[str] = []
    for line in (*bundle.split("\n"), "#: ()"):  # the empty head ends the last module
        if line.startswith("#: "):
            if head:
                yield BundledModule(*head, "\n".join(lines))
            head = ast.literal_eval(line[3:])
            lines = []
        else:
            lines.append(line.removeprefix(_LINE))


class _Finder:
    """The import finder and loader for the user's modules that this process has received as source text."""

    def __init__(self) -> None:
        self.arrived: dict[str, BundledModule] = {}

    def find_spec(self, name: str, path: Any = None, target: Any = None) -> ModuleSpec | None:
        module = self.arrived.get(name)
        if module is None:
            return None
        inside = [module.folder] if module.folder else None
        loader = cast("Any", self)
        if not module.file:  # a namespace package, without __init__.py
            return importlib.util.spec_from_loader(name, loader, is_package=True)
        return importlib.util.spec_from_file_location(
            name, module.file, loader=loader, submodule_search_locations=inside
        )

    def create_module(self, spec: ModuleSpec) -> None:
        """Return None to request Python's default module creation."""

    def get_source(self, name: str) -> str:
        return self.arrived[name].text

    def exec_module(self, module: types.ModuleType) -> None:
        arrived = self.arrived[module.__name__]
        exec(compile(with_present_names(arrived.text), arrived.file, "exec", dont_inherit=True), vars(module))


_finder: Final = _Finder()


def shipped_text(file: str) -> str | None:
    """Return the text that another process has sent for the ``file`` of a user's module, or None."""
    return next((module.text for module in _finder.arrived.values() if module.file == file), None)


def install(source: str) -> None:
    """Make the user's modules that are embedded in ``source`` importable.

    Modules already imported from elsewhere are kept.
    """
    for module in read(source):
        known = _finder.arrived.get(module.name)
        # gostore.algorithms keeps the classes that it has imported, so a second import would duplicate them.
        is_replaceable = known is not None and not module.name.startswith("gostore.")
        if module == known or (module.name in sys.modules and not is_replaceable):
            continue
        _finder.arrived[module.name] = module
        sys.modules.pop(module.name, None)
        if module.file:
            linecache.cache[module.file] = len(module.text), None, module.text.splitlines(keepends=True), module.file
        if _finder not in sys.meta_path:
            sys.meta_path.insert(0, _finder)
