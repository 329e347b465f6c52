"""Captures the classes and functions of a lab of the kind ``service`` from a running notebook or program."""

from __future__ import annotations

import ast
import inspect
import re
import sys
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from gostore.common.errors import PolicyError
from gostore.common.notebook_markup import running_shell
from gostore.common.policy_slots import PolicySource
from gostore.common.usercode.capture.from_object import capture_definitions
from gostore.common.usercode.capture.source_match import first_line, functions_of
from gostore.common.usercode.syntax_trees import parse


def capture_program(main: object, parts: Sequence[str]) -> PolicySource:
    """Return the source of a class or function, and of those ``parts`` that its module defines, with their lines."""
    if not (inspect.isclass(main) or inspect.isfunction(main)):
        raise PolicyError(f"{main!r:.100} is neither a class nor a function; give its name, without parentheses")
    scope = getattr(main, "__globals__", None) or getattr(sys.modules.get(main.__module__), "__dict__", {})
    wanted = {name: scope[name] for name in parts if name in scope}
    source, definitions = capture_definitions({main.__name__: main, **wanted})
    return replace(source, first_line=1, places=((1, 0, 0), *_places(parse(source.source).body, definitions)))


def _places(statements: Sequence[ast.stmt], scope: Mapping[str, Any]) -> Iterator[tuple[int, int, int]]:
    """Yield where the user wrote each function, in the form of :attr:`PolicySource.places`."""
    for node in statements:
        value = scope.get(getattr(node, "name", ""))
        if isinstance(node, ast.ClassDef) and isinstance(value, type):
            yield from _places(node.body, vars(value))
        elif isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) and value is not None:
            codes = [function.__code__ for function in functions_of(inspect.unwrap(value))]
            for code in [code for code in codes if code.co_name == node.name][:1]:
                yield first_line(node), _cell_of(code.co_filename), code.co_firstlineno
                yield (node.end_lineno or 0) + 1, 0, 0


def _cell_of(file: str) -> int:
    """Return the number that the notebook shows beside the cell whose code has this file name, or 0."""
    shell = running_shell()
    _, name = (shell and shell.compile.format_code_name(file)) or ("", "")
    return int(match[1]) if (match := re.fullmatch(r"In\[(\d+)]", name)) else 0
