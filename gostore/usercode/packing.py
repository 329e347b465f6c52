"""Packs the user's own modules that a class imports, to travel behind its source (``shipped``)."""

from __future__ import annotations

import ast
import functools
import importlib.util
import sys
import types
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

from gostore.core.errors import PolicyError
from gostore.usercode.assigned import assigned_by_program, assigned_in_module
from gostore.usercode.collector import FILLED, reference_to, source_of_value
from gostore.usercode.modules import is_own
from gostore.usercode.names import mangled, statements
from gostore.usercode.plain import NOTHING, RECURSION, RECURSION_LIMIT, is_plain, refilled, written
from gostore.usercode.shipped import Shipped, attached
from gostore.usercode.texts import how_to_reload, module_text

SIZE_MAX: Final = 512 * 1024
"""Characters of all modules together. If they are larger, only those travel in which the program has changed something,
and nodes import the files of the others."""


def with_modules(source: str, names: Iterable[str]) -> str:
    """The source, followed by these modules and all that they import, with what the program has changed in them.

    The source itself ends with what definitions may have changed there once more, such as a list of all subclasses.
    """
    names = tuple(names)
    if (limit := sys.getrecursionlimit()) > RECURSION_LIMIT:
        source += RECURSION.format(limit)
    found: dict[str, Shipped] = {}
    changed: set[str] = set()
    waiting = [name for name in (*names, *imported_in("", source, is_package=False)) if is_own(name)]
    named = assigned_by_program() if waiting else set()
    while waiting:
        name = waiting.pop()
        if name in found or not is_own(name):
            continue
        module = sys.modules[name]
        file, folder = getattr(module, "__file__", None) or "", next(iter(getattr(module, "__path__", ())), "")
        known = module_text(module) if file else None
        text = f"raise ImportError({f'{file} {how_to_reload(name)}'!r})" if file else ""
        if known is not None:
            source += "".join(_given_again(name, known[1].values)) if name in names else ""
            assigned, used = _assigned(known[1].values, assigned_in_module(module, named))
            text = known[0] + assigned
            waiting += used
            changed |= {name} if assigned else set()
        found[name] = Shipped(name, file, folder, text)
        waiting += imported_in(name, text, is_package=folder != "")
    sent = changed if sum(len(module.text) for module in found.values()) > SIZE_MAX else found
    return attached(source, (found[name] for name in sorted(sent)))


def _given_again(module: str, values: Mapping[str, Any]) -> Iterator[str]:
    """Statements, which released versions run as well."""
    for path, value in values.items():
        place = f"__import__({module!r}, fromlist=['']).{mangled(path)}"
        if type(value) in FILLED and is_plain(value):
            yield f"{place}.clear(); {place}.{FILLED[type(value)]}({written(value)})\n"
        elif type(value) is int:
            yield f"{place} = {value}\n"


def _assigned(values: Mapping[str, Any], named: Mapping[str, Any]) -> tuple[str, list[str]]:
    """Statements that repeat what the program has changed in a module, and the modules that these import.

    ``named``: what an assignment names. The others were changed where they are, and other names may mean them, too.
    """
    lines, modules = [""], list[str]()
    for path, value in {**values, **named}.items():
        place = mangled(path)
        if value is NOTHING:
            lines += [f"globals().pop({place!r}, None)"] if "." not in place else []
        elif is_plain(value):
            made = written(value)
            changed = type(value) in (list, dict, set) and path not in named
            lines.append(f"{place} = {reference_to(refilled)}({place}, {made})" if changed else f"{place} = {made}")
        elif path in named or isinstance(value, type | types.FunctionType):
            try:
                expression, used = source_of_value(value, path.rpartition(".")[2])
                modules += used
            except PolicyError as error:  # a simulation in this process has the value itself
                if not callable(value):
                    continue
                expression = f"lambda *_, **__: (_ for _ in ()).throw(RuntimeError({str(error)!r}))"
            lines.append(f"{place} = {expression}")
    return "\n".join(lines) if len(lines) > 1 else "", modules


@functools.lru_cache(maxsize=500)
def imported_in(name: str, text: str, *, is_package: bool) -> tuple[str, ...]:
    """Names of all modules that a module may import, and of what it may take from them.

    ``name``: empty for a text of several modules, whose relative imports are left out.
    """
    found: dict[str, None] = {}
    package = name if is_package else name.rpartition(".")[0]
    for node in statements(ast.parse(text)):
        if isinstance(node, ast.Import):
            found.update(dict.fromkeys(alias.name for alias in node.names))
        elif isinstance(node, ast.ImportFrom) and (package or not node.level):
            base = node.module or ""
            if node.level:
                base = importlib.util.resolve_name("." * node.level + base, package)
            found.update(dict.fromkeys([base, *(f"{base}.{alias.name}" for alias in node.names)]))
    parents = [name.rpartition(".")[0] for name in (name, *found)]
    return tuple(filter(None, (*found, *parents)))
