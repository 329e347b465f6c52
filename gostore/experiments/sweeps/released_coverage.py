"""Decides whether the fingerprint that earlier releases stored covers all inputs of a function.

That fingerprint hashed only the type of most objects of libraries, and nothing outside the program. This module lists
what it did cover; anything else is a gap, and the rows are computed again.
"""

from __future__ import annotations
import __future__

import dataclasses
import enum
import functools
import re
import types
from collections.abc import Iterable
from typing import Any, Final

from gostore.usercode.capture.fingerprint import has_hashed_attributes, is_written
from gostore.usercode.capture.source_lookup import module_text
from gostore.usercode.capture.source_match import CACHED
from gostore.usercode.capture.value_identity import (
    ATOMS,
    ValueIdentity,
    globals_and_imports,
    is_importable,
)
from gostore.usercode.free_names import names_in
from gostore.usercode.module_origin import is_own, is_user_code

_PICKLED: Final = frozenset({"numpy", "pandas", "datetime", "decimal", "fractions", "pathlib"})
"""The packages whose objects were hashed with their content."""

_CONSTANT: Final = (types.MemberDescriptorType, type(__future__.annotations))

_COMPUTING: Final = _PICKLED | set(
    [
        "__future__",
        "abc",
        "asyncio",
        "bisect",
        "builtins",
        "collections",
        "contextlib",
        "copy",
        "dataclasses",
        "enum",
        "functools",
        "gostore",
        "hashlib",
        "heapq",
        "itertools",
        "json",
        "math",
        "networkx",
        "operator",
        "random",
        "re",
        "scipy",
        "statistics",
        "string",
        "struct",
        "time",
        "types",
        "typing",
        "uuid",
        "zlib",
    ]
)
"""The packages that reach outside the program only through the names in ``_READING``."""

_READING: Final = re.compile(
    r"open|open_\w*connection|create_subprocess_\w+|eval|exec|globals|__import__|program|replay|load(txt|mat|_npz)|"
    r"genfromtxt|fromfile|memmap|r?glob|iterdir|exists|is_file|is_dir|stat|read_(text|bytes|history)"
)

_READING_DATA: Final = re.compile(r"load|read_\w+")
"""The readers of NumPy, pandas and networkx. In code that uses none of these, such names are the user's own."""


class ReleasedCoverage(ValueIdentity):
    """Walks a value, and lists in ``unknown`` what the released fingerprint left out.

    ``is_short`` selects the oldest fingerprint, which also ignored objects' attributes and the imports of modules.
    """

    def __init__(self, value: object, *, is_short: bool) -> None:
        self._is_short = is_short
        self.packages: set[str] = set()
        self._names: set[str] = set()
        super().__init__(value)
        uses_data = not self.packages.isdisjoint(("numpy", "pandas", "networkx", "scipy"))
        for name in sorted(self._names):
            if _READING.fullmatch(name) or (uses_data and _READING_DATA.fullmatch(name)):
                self.unknown.append(f"what {name}() reads")
        self.unknown += [f"what the module {name} provides" for name in sorted(self.packages - _COMPUTING)]

    def _parts(self, value: Any) -> tuple[Any, ...]:
        kind = type(value)
        if kind in (list, tuple, dict) or (kind in (set, frozenset) and {*map(type, value)} <= {*ATOMS, tuple}):
            return super()._parts(value)
        if isinstance(value, type | types.FunctionType | types.ModuleType):
            return self._code_parts(value)
        if kind in (staticmethod, classmethod, types.MethodType):
            return value.__func__, getattr(value, "__self__", None)
        if kind is property and value.fset is None and value.fdel is None:
            return (value.fget,)
        if str(kind.__module__).partition(".")[0] in _PICKLED or kind in _CONSTANT:
            return ()
        if not self._is_short:
            if kind is functools.partial:
                # The one tolerated gap: which of Python's built-in functions a partial calls was not hashed.
                if isinstance(value.func, types.BuiltinFunctionType) and value.func.__module__ == "builtins":
                    self._names.add(value.func.__name__)
                    return value.args, value.keywords
                return value.func, value.args, value.keywords
            if kind is CACHED:
                return (value.__wrapped__,)
            if isinstance(value, enum.Enum) and has_hashed_attributes(kind):
                return kind, value.value
            if kind is types.SimpleNamespace or (
                kind is not object and all(map(has_hashed_attributes, kind.__mro__[:-1]))
            ):
                return kind, object.__getstate__(value)
        self.unknown.append(f"the value of a {kind.__name__}")
        return ()

    def _code_parts(self, thing: Any) -> tuple[Any, ...]:
        if isinstance(thing, types.ModuleType):
            if is_user_code(thing):
                return self._module(thing)
            self._add_packages([thing.__name__])
        elif not is_user_code(thing):
            self._add_packages([thing.__module__])
            self._names.add(thing.__name__)
            if not is_importable(thing):
                self.unknown.append(f"the inputs of {thing.__name__}")
        elif isinstance(thing, type):
            return self._class(thing)
        else:
            if vars(thing).keys() - {"__wrapped__", "__isabstractmethod__"}:
                self.unknown.append(f"the attributes of {thing.__name__}")
            self._names.update(names_in(thing.__code__))
            self._add_packages(globals_and_imports(thing.__code__)[1])
            *_, state, variables, _ = self._function(thing)
            return state, tuple(value for name, value in variables if not self._is_builtin_named(value, name))
        return ()

    def _is_builtin_named(self, value: object, name: str) -> bool:
        """Return whether a variable is a built-in function under its own name, as after ``from math import sqrt``."""
        return (
            isinstance(value, types.BuiltinFunctionType)
            and value.__name__ == name
            and str(value.__module__).lstrip("_") in _COMPUTING
        )

    def _class(self, cls: type) -> tuple[Any, ...]:
        if is_user_code(type(cls)):
            self.unknown.append(f"the metaclass of {cls.__name__}")
        parts: list[Any] = [*cls.__bases__]
        for name, member in self._members(cls):
            if not name[0] == name[-1] == "_" or (isinstance(member, types.FunctionType) and is_written(member)):
                parts.append(member)
        if dataclasses.is_dataclass(cls):
            defaults = (each for field in dataclasses.fields(cls) for each in (field.default, field.default_factory))
            parts += [each for each in defaults if each is not dataclasses.MISSING]
        return tuple(parts)

    def _module(self, module: types.ModuleType) -> tuple[Any, ...]:
        known = module_text(module) if is_own(module.__name__) and module.__file__ else None
        if known is None:
            self.unknown.append(f"the module {module.__name__}")
            return ()
        code = compile(known[0], "<module>", "exec", dont_inherit=True)
        self._names.update(names_in(code))
        _, _, _, changes, modules, _ = super()._module(module)
        # An imported module was hashed only if a variable referred to it, or to a definition in it.
        values = () if self._is_short else vars(module).values()
        hashed = {getattr(value, "__module__", value.__name__) for value in values if is_user_code(value)}
        imports = globals_and_imports(code)[1]
        self._add_packages(name for name in imports if hashed.isdisjoint((name, name.rpartition(".")[0])))
        return changes, modules

    def _add_packages(self, modules: Iterable[str]) -> None:
        self.packages.update(str(name).partition(".")[0] or name for name in modules)
