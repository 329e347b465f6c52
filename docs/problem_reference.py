"""Describes each problem of the library in plain Markdown, which JupyterLab shows without the website."""

from __future__ import annotations

import ast
import inspect
from collections import Counter
from collections.abc import Callable, Iterator
from itertools import pairwise

from gostore.problems.declaration import PROBLEMS, problem_class
from gostore.problems.problem import Problem


def problem_sections(as_markdown: Callable[[str], str]) -> str:
    """Return a section for each problem: what a class must do, and the parameters of ``gs.solves``.

    A parameter that several problems inherit is described once, in a last section.
    """
    parameters = {name: _parameters_of(problem_class(name), as_markdown) for name in PROBLEMS}
    uses = Counter(pair for described in parameters.values() for pair in described.items())
    lines = []
    for name, described in parameters.items():
        cls = problem_class(name)
        lines += [f"### {name[0].upper()}{name[1:]}", ""]
        lines += [f'`@gs.solves("{name}")` declares the problem `gs.problems.{cls.__name__}`.', ""]
        lines += [as_markdown(inspect.getdoc(cls) or ""), ""]
        shared = []
        for parameter, text in described.items():
            default = f"`{parameter}={getattr(cls, parameter)!r}`"
            if uses[parameter, text] > 1:
                shared.append(default)
            else:
                lines.append(f"- {default}: {text}")
        lines += [f"- [Shared parameters](#shared-parameters): {', '.join(shared)}."] if shared else []
        lines += [""] if described else []
    lines += ["### Shared parameters", ""]
    lines += [f"- `{parameter}`: {text}" for (parameter, text), count in sorted(uses.items()) if count > 1]
    return "\n".join([*lines, ""])


def _parameters_of(cls: type[Problem], as_markdown: Callable[[str], str]) -> dict[str, str]:
    """Return a problem's parameters with their descriptions, without those that every problem has."""
    parameters: dict[str, str] = {}
    for base in cls.__mro__[: cls.__mro__.index(Problem)]:
        for parameter, text in _documented_attributes(base):
            parameters.setdefault(parameter, " ".join(as_markdown(text).split()))
    return parameters


def _documented_attributes(cls: type) -> Iterator[tuple[str, str]]:
    """Yield each public attribute in the body of a class that a docstring follows, with that text."""
    (definition,) = ast.parse(inspect.getsource(cls)).body
    assert isinstance(definition, ast.ClassDef)
    for pair in pairwise(definition.body):
        match pair:
            case ast.AnnAssign(ast.Name(name)), ast.Expr(ast.Constant(str(text))) if not name.startswith("_"):
                yield name, text
