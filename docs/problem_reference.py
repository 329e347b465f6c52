"""Describes each problem of the library in plain Markdown, which JupyterLab shows without the website."""

from __future__ import annotations

import ast
import inspect
from collections.abc import Callable, Iterator
from itertools import pairwise

from gostore.problems.declaration import PROBLEMS, problem_class
from gostore.problems.problem import Problem


def problem_sections(as_markdown: Callable[[str], str]) -> str:
    """Return a section for each problem: what a class must do, and the parameters of ``gs.solves``."""
    lines = []
    for name in PROBLEMS:
        cls = problem_class(name)
        lines += [f"### {name[0].upper()}{name[1:]}", ""]
        lines += [f'`@gs.solves("{name}")` declares the problem `gs.problems.{cls.__name__}`.', ""]
        lines += [as_markdown(inspect.getdoc(cls) or ""), ""]
        # The parameters that several problems share come last, and those of all problems are described once.
        bases = cls.__mro__[: cls.__mro__.index(Problem)]
        parameters: dict[str, str] = {}
        for parameter, text in (pair for base in bases for pair in _documented_attributes(base)):
            parameters.setdefault(parameter, " ".join(as_markdown(text).split()))
        for parameter, text in parameters.items():
            lines.append(f"- `{parameter}={getattr(cls, parameter)!r}`: {text}")
        lines += [""] if parameters else []
    return "\n".join(lines)


def _documented_attributes(cls: type) -> Iterator[tuple[str, str]]:
    """Yield each public attribute in the body of a class that a docstring follows, with that text."""
    (definition,) = ast.parse(inspect.getsource(cls)).body
    assert isinstance(definition, ast.ClassDef)
    for pair in pairwise(definition.body):
        match pair:
            case ast.AnnAssign(ast.Name(name)), ast.Expr(ast.Constant(str(text))) if not name.startswith("_"):
                yield name, text
