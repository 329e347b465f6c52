"""Lazy imports: a package loads the module behind a name on first use, so that ``import gostore`` is fast.

    __all__ = ["connect"]
    __getattr__, __dir__ = lazy(__name__, {"connect": "gostore.clusters.connect"})

Tab completion offers exactly the public names, and the error for an unknown name lists them.
"""

from __future__ import annotations

import importlib
import sys
import types
from collections.abc import Callable, Mapping
from typing import Any

from gostore.common.member_guesses import PACKAGE_RECIPES, misspelled_members, recipe_for
from gostore.common.system.extras import how_to_install
from gostore.common.system.help_text import help_text


def lazy(
    package: str, homes: Mapping[str, str], *, extra: str = ""
) -> tuple[Callable[[str], Any], Callable[[], list[str]]]:
    """Return ``__getattr__`` and ``__dir__`` for a package. ``homes`` maps each name to the module that defines it.

    ``extra`` names the group of optional dependencies that these modules need; if one is missing, the error says how to
    install the group. A name that is also a subpackage (``gostore.launch``) yields that package, which
    :func:`callable_package` makes callable.
    """

    def load(name: str) -> Any:
        if name not in homes:
            raise AttributeError(f"module {package!r} has no attribute {name!r}; {_hint(name, homes)}")
        home = homes[name]
        try:
            module = importlib.import_module(home)
        except ModuleNotFoundError as error:
            if not extra or not error.name or error.name.startswith("gostore"):
                raise
            message = f"{name} needs {error.name}; {how_to_install(extra, error.name)}"
            raise ModuleNotFoundError(message, name=error.name) from None
        value = module if home == f"{package}.{name}" else getattr(module, name)
        vars(sys.modules[package])[name] = value
        return value

    def names() -> list[str]:
        module = vars(sys.modules[package])
        return sorted({*module["__all__"], *(name for name in module if name.startswith("__"))})

    return load, names


def _hint(name: str, homes: Mapping[str, str]) -> str:
    """Return the public name that ``name`` misspells, or else all of them."""
    public = sorted(known for known in homes if not known.startswith("_"))
    if "launch" in homes and (recipe := recipe_for(name, PACKAGE_RECIPES)):
        return recipe
    if near := misspelled_members(name, public) or [known for known in public if name == _initials(known)]:
        return f"did you mean {' or '.join(near)}?"
    has_library = "algorithms" in homes and name[:1].isupper()
    library = f"if that is an algorithm of the library, write gs.algorithms.{name}; " if has_library else ""
    return f"{library}it has {', '.join(public)}"


def _initials(name: str) -> str:
    """Return the abbreviation of a class's name, such as BFS for BreadthFirstSearch."""
    return "".join(filter(str.isupper, name))


def callable_package(package: str) -> None:
    """Make a package callable as its function of the same name, with that function's signature and help.

    This is needed because importing anything from ``gostore.launch`` sets ``gostore.launch`` to the package, which
    would hide a function of the same name.
    """
    name = package.rpartition(".")[2]

    class CallablePackage(types.ModuleType):
        # A property, because help would show the signature of a wrapper method instead of the function's.
        __call__: Any = property(lambda self: getattr(self, name))
        # A property too, so that help() describes the function, and the text is only built when it is read.
        __doc__: Any = property(lambda self: help_text(self.__call__, f"gs.{name}"))

        @property
        def __signature__(self) -> Any:
            import inspect

            return inspect.signature(self.__call__)

        def __reduce__(self) -> tuple[Any, ...]:
            """Pickle the package by name, as cloudpickle does for a plain module that a function uses."""
            return importlib.import_module, (self.__name__,)

        def getdoc(self) -> str | None:
            """Return the help that IPython shows for ``gs.launch?``."""
            import inspect

            return inspect.getdoc(self.__call__)

    sys.modules[package].__class__ = CallablePackage


class _OwnModules:
    def __contains__(self, name: object) -> bool:
        return str(name).startswith("gostore.")


OWN_MODULES = _OwnModules()
"""The value of ``__lazy_modules__`` (PEP 810) with which a module imports the rest of GoStore only on first use.

It suits a module that offers many features of which a program uses few. Python 3.14 ignores it.
"""
