"""Finds the rules of the library's problems in their source, and observes which of them refute a class.

A *judge* is a function of ``gostore/problems`` that returns the description of a flaw, or None. A *rule* is a place at
which a judge obtains such a description: a text of its own, or a call of another judge.
"""

import ast
import re
import sys
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from typing import NamedTuple

import gostore.problems

FOLDER = Path(gostore.problems.__file__).parent

LOOKUPS = {"_weight", "_winner_among", "unreachable_node"}
"""The functions that have the signature of a judge, but return a name."""

MARKS = {"safety", "goal", "when_undisturbed"}


class Rule(NamedTuple):
    file: str
    lines: range
    """The lines of the judge for a text, and those of the call otherwise."""
    pattern: str = ""
    callee: str = ""

    def __str__(self):
        return f"{Path(self.file).name}:{self.lines.start}: {self.callee or self.pattern.replace(chr(92), '')}"


class Description(NamedTuple):
    """A text that the function ``name`` has returned. Each place is a file and a line."""

    text: str
    name: str
    place: tuple
    caller: tuple


def _is_judge(node):
    if not isinstance(node, ast.FunctionDef) or node.name in LOOKUPS:
        return False
    is_property = any(ast.unparse(decorator) in MARKS for decorator in node.decorator_list)
    return is_property or (node.returns is not None and ast.unparse(node.returns) == "str | None")


def _lines(node):
    return range(node.lineno, node.end_lineno + 1)


def _rules_below(node, judge, file, names):
    match node:
        case ast.Raise() | ast.Assert() | ast.Expr(ast.Constant()) | ast.Compare(ast.Call()):
            return
        case ast.JoinedStr(parts):
            pattern = "".join(re.escape(part.value) if isinstance(part, ast.Constant) else ".*" for part in parts)
            yield Rule(file, _lines(judge), pattern)
            return
        case ast.Constant(str(text)) if " " in text.strip():
            yield Rule(file, _lines(judge), re.escape(text))
        case ast.Call(ast.Name(name) | ast.Attribute(attr=name)) if name in names:
            yield Rule(file, _lines(node), callee=name)
    for child in ast.iter_child_nodes(node):
        yield from _rules_below(child, judge, file, names)


@cache
def all_rules(folder=FOLDER):
    trees = {str(file): ast.parse(file.read_text("utf-8")) for file in sorted(folder.rglob("*.py"))}
    judges = [(file, node) for file, tree in trees.items() for node in ast.walk(tree) if _is_judge(node)]
    names = {judge.name for _, judge in judges}
    rules = []
    for file, judge in judges:
        own = list(_rules_below(judge, judge, file, names))
        # A property without a text, which returns False or asserts, gets a rule that says so.
        rules += own or [Rule(file, _lines(judge), "a description") for _ in judge.decorator_list]
    return rules


@contextmanager
def observed_descriptions():
    """Collect the texts that the functions of the problems return meanwhile."""
    files = {rule.file for rule in all_rules()}
    descriptions = set()

    def observe(frame, event, value):
        if type(value) is str and value and frame.f_code.co_filename in files:
            places = [(one.f_code.co_filename, one.f_lineno) for one in (frame, frame.f_back)]
            descriptions.add(Description(value, frame.f_code.co_name, *places))

    earlier = sys.getprofile()
    sys.setprofile(observe)
    try:
        yield descriptions
    finally:
        sys.setprofile(earlier)


def has_made(rule, description):
    file, line = description.caller if rule.callee else description.place
    if file != rule.file or line not in rule.lines:
        return False
    return description.name == rule.callee if rule.callee else bool(re.search(rule.pattern, description.text))
