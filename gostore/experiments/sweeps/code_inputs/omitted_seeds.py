"""Decides whether a swept function may start an engine without a seed.

Earlier releases then used one fixed seed for all rows, so the rows that they stored must be computed again. The test is
conservative: every mention of an engine counts, unless it is a call that visibly passes a seed.
"""

from __future__ import annotations

import ast
import inspect
import sys
import textwrap
import types
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

from gostore.usercode.capture.source_lookup import module_text
from gostore.usercode.capture.value_identity import globals_and_imports
from gostore.usercode.free_names import names_in
from gostore.usercode.module_origin import is_user_code

_ENGINES: Final = {
    "simulate": "gostore.sim",
    "simulate_hosts": "gostore.sim.hosts.cluster",
    "explore": "gostore.explore",
    "workload": "gostore.workloads.run",
    "check_determinism": "gostore.sim.protocol.determinism_check",
    "search_faults": "gostore.sim.search.fault_search",
}
"""The name under which source code mentions each engine, and the module that defines it."""


def may_omit_seed(reached: Iterable[Any]) -> bool:
    """Return whether the code among the objects that a function reaches may leave an engine to its default seed."""
    reached = list(reached)
    if any(map(_holds_engine, reached)):
        return True
    code = [thing for thing in reached if isinstance(thing, types.FunctionType | types.ModuleType)]
    return any(_code_may_omit_seed(thing) for thing in code if is_user_code(thing))


def _is_engine(value: object) -> bool:
    """Return whether a value is an engine, or a wrapper of one that ``functools.wraps`` has marked."""
    if inspect.isfunction(value):
        value = inspect.unwrap(value)
    if isinstance(value, types.ModuleType) and callable(value):
        # `from gostore import explore` gives a callable package, which stands for its function.
        value = inspect.unwrap(value.__call__)
    # No value can refer to an engine whose module is not loaded, so none needs to be imported.
    engines = [getattr(sys.modules[home], name) for name, home in _ENGINES.items() if home in sys.modules]
    return any(value is inspect.unwrap(engine) for engine in engines)


def _holds_engine(value: Any) -> bool:
    """Return whether an engine is a value, or part of one, so that it can be called under any name."""
    if isinstance(value, dict):
        parts = [*value.values()]
    elif isinstance(value, list | tuple):
        parts = [*value]
    elif isinstance(value, type) and is_user_code(value):
        parts = [getattr(member, "__func__", member) for member in vars(value).values()]
    elif inspect.isfunction(value) and is_user_code(value):
        parts = [*(value.__defaults__ or ()), *(value.__kwdefaults__ or {}).values(), *_renamed_variables(value)]
    else:
        parts = [getattr(value, "func", None)] if type(value).__module__ == "functools" else []
    return any(_is_engine(part) or (type(part) is tuple and _holds_engine(part)) for part in parts)


def _renamed_variables(function: types.FunctionType) -> Iterator[object]:
    """Yield the values of a function's global and enclosing variables, unless these have the name of an engine."""
    names, _ = globals_and_imports(function.__code__)
    yield from (function.__globals__.get(name) for name in names if name not in _ENGINES)
    for name, cell in zip(function.__code__.co_freevars, function.__closure__ or (), strict=True):
        if name not in _ENGINES and cell != types.CellType():  # an empty cell has no value yet
            yield cell.cell_contents


def _code_may_omit_seed(code: types.FunctionType | types.ModuleType) -> bool:
    if isinstance(code, types.ModuleType):
        known = module_text(code) if getattr(code, "__file__", None) else None
        return known is not None and _text_may_omit_seed(known[0], vars(code))
    try:
        return _text_may_omit_seed(textwrap.dedent(inspect.getsource(code.__code__)), code.__globals__)
    except (OSError, SyntaxError):  # no source, or the line of a lambda
        return not _ENGINES.keys().isdisjoint(names_in(code.__code__))


def _text_may_omit_seed(text: str, variables: Mapping[str, object]) -> bool:
    nodes = list(ast.walk(ast.parse(text)))
    seeded = {node.func for node in nodes if isinstance(node, ast.Call) and _has_seed(node)}
    # A parameter or a function of the user's may have the name of an engine, such as `workload`.
    namesakes = {name for name in _ENGINES if name in variables and not _is_engine(variables[name])}
    namesakes |= {node.arg for node in nodes if isinstance(node, ast.arg)}
    mentions = (node for node in nodes if not (isinstance(node, ast.Name) and node.id in namesakes))
    return any(_name_in(node) in _ENGINES and node not in seeded for node in mentions)


def _name_in(node: ast.AST) -> object:
    match node:
        case ast.Name(id=name, ctx=ast.Load()) | ast.Attribute(attr=name):
            return name
        case ast.alias(name=name, asname=str()):
            return name
        case ast.Constant(value=str(name)):  # for getattr
            return name
    return None


def _has_seed(call: ast.Call) -> bool:
    keywords: Mapping[str | None, ast.expr] = {keyword.arg: keyword.value for keyword in call.keywords}
    match _name_in(call.func):
        case "search_faults":  # a number of seeds starts at the default, and a list does not
            return isinstance(keywords.get("seeds"), ast.List)
        case "explore" if "mode" not in keywords and None not in keywords:  # an exhaustive search has no seed
            return True
    seed = keywords.get("seed")
    return seed is not None and not (isinstance(seed, ast.Constant) and seed.value is None)
