"""The syntax tree of a user's function, with the present values of the names in it."""

from __future__ import annotations

import ast
import builtins
import functools
import logging
import pprint
import sys
import types
import warnings
from collections import ChainMap
from collections.abc import Collection, Mapping, Sequence
from typing import Any, Final

from gostore.common.usercode.free_names import closure_values, codes_in
from gostore.common.usercode.syntax_trees import all_nodes

UNKNOWN: Final = object()
"""The value of an expression that only running the code would tell."""

_DEFINITIONS_MAX: Final = 1000
_PRINTERS: Final = (print, pprint.pprint, pprint.pp, warnings.warn)


class FunctionSyntax:
    """The statements ``body`` of some code, or the expression of a lambda. It is empty if there is no source.

    ``values`` has the variables of the surrounding scopes. Those of the ``local_names`` are unknown, and include the
    ``parameters``.
    """

    def __init__(
        self,
        body: Sequence[ast.AST],
        values: Mapping[str, Any],
        local_names: frozenset[str],
        parameters: Sequence[str] = (),
    ) -> None:
        self.body = body
        self.values = values
        self.local_names = local_names
        self.parameters = parameters
        self.clusters: Collection[str] = ()
        """The variables, other than parameters, that hold a cluster or will do so."""
        self.nodes = [node for statement in body for node in all_nodes(statement)]
        self.parents = {child: node for node in self.nodes for child in ast.iter_child_nodes(node)}

    def value(self, node: ast.AST) -> Any:
        """Return the present value of a literal, an outer variable or an attribute of a module; else ``UNKNOWN``."""
        match node:
            case ast.Constant(value):
                return value
            case ast.Name(name) if name not in self.local_names:
                return self.values.get(name, vars(builtins).get(name, UNKNOWN))
            case ast.Attribute(owner, name) if issubclass(type(module := self.value(owner)), types.ModuleType):
                if name in object.__getattribute__(module, "__dict__"):
                    return types.ModuleType.__getattribute__(module, name)  # This resolves a lazy import.
        return UNKNOWN

    def is_output(self, call: ast.Call) -> bool:
        """Return whether a call only prints or logs."""
        if any(self.value(call.func) is printer for printer in _PRINTERS):
            return True
        owner = self.value(call.func.value) if isinstance(call.func, ast.Attribute) else None
        return any(owner is one for one in (logging, sys.stdout, sys.stderr)) or issubclass(type(owner), logging.Logger)


def dotted_name(node: ast.AST) -> str:
    """Return the text of an expression such as ``shop.orders``, which has only names and dots; or else ""."""
    if isinstance(node, ast.Attribute) and (owner := dotted_name(node.value)):
        return f"{owner}.{node.attr}"
    return node.id if isinstance(node, ast.Name) else ""


def syntax_of(function: types.FunctionType) -> FunctionSyntax:
    """Return the syntax of a function, from the source that the nodes would get. A lambda has one ``return``."""
    code = function.__code__
    closure = dict.fromkeys(code.co_freevars, UNKNOWN) | closure_values(function)
    local_names = frozenset(name for inner in codes_in(code) for name in (*inner.co_varnames, *inner.co_cellvars))
    parameters = code.co_varnames[: code.co_argcount + code.co_kwonlyargcount]
    return FunctionSyntax(_body_of(function), ChainMap(closure, function.__globals__), local_names, parameters)


def _body_of(function: types.FunctionType) -> list[ast.stmt]:
    found = _place_for(function.__code__)
    if not found:
        # Checking a file needs no source.
        from gostore.common.usercode.capture.hooked_functions import lambda_of
        from gostore.common.usercode.capture.source_lookup import Definition, definition_of

        # A decorator may have given the function the name of another one.
        bare = types.FunctionType(function.__code__, function.__globals__, closure=function.__closure__)
        match definition_of(bare):
            case Definition(node=ast.Lambda() as node, text=text):
                found.append(ast.Return(lambda_of(function.__code__, node, text).body))
            case Definition(node=ast.FunctionDef(body=body) | ast.AsyncFunctionDef(body=body)):
                found += body
    return found


@functools.lru_cache(maxsize=_DEFINITIONS_MAX)
def _place_for(code: types.CodeType) -> list[ast.stmt]:
    """Return the list that keeps the statements of ``code``, once they have been found."""
    return []
