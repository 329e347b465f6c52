"""Finds the numbers in a protocol's source that may be durations.

A number that is no duration adds states to a search, but hides none. So every number counts, in each unit that the
source converts from. The source may be a student's, so none of it is executed or unpickled.
"""

from __future__ import annotations

import ast
import operator
import pickletools
from collections.abc import Collection, Iterable
from contextlib import suppress
from typing import Any, Final

from gostore.usercode import module_bundle
from gostore.usercode.free_names import bound_in
from gostore.usercode.syntax_trees import parse

SHORTEST_S: Final = 1e-3
LONGEST_S: Final = 10 * 365 * 86_400.0

_ARITHMETIC: Final[dict[type, Any]] = {ast.Add: operator.add, ast.Mult: operator.mul, ast.Div: operator.truediv}

_TIMEDELTA_UNITS_S: Final = {
    "days": 86_400.0, "seconds": 1.0, "microseconds": 1e-6, "milliseconds": 1e-3, "minutes": 60.0, "hours": 3_600.0,
    "weeks": 604_800.0,
}  # fmt: skip
"""The parameters of ``datetime.timedelta``, in their order."""

_FACTOR_UNITS_S: Final = {60: 60.0, 3_600: 3_600.0, 86_400: 86_400.0, 1e3: 1e-3, 1e6: 1e-6, 1e9: 1e-9}
"""The unit that a source uses if it multiplies or divides a variable by one of these factors."""


_FIELD_UNITS_S: Final = {
    **dict.fromkeys(("tm_sec", "second"), 1.0), **dict.fromkeys(("tm_min", "minute"), 60.0),
    **dict.fromkeys(("tm_hour", "hour"), 3_600.0),
    **dict.fromkeys(("tm_mday", "tm_wday", "tm_yday", "day", "weekday", "isoweekday"), 86_400.0),
    **dict.fromkeys(("tm_mon", "month"), 31 * 86_400.0), **dict.fromkeys(("tm_year", "year"), 365 * 86_400.0),
}  # fmt: skip
"""The fields of a calendar time, and how long each keeps its value."""

_CALENDAR_FUNCTIONS: Final = (
    "gmtime",
    "localtime",
    "strftime",
    "ctime",
    "asctime",
    "timetuple",
    "isocalendar",
    "today",
)


def calendar_fields(sources: Iterable[str]) -> list[str]:
    """Return the fields of a date or a time of day that ``sources`` read, and then the functions that compute them."""
    nodes = [node for source in sources for tree in _used_parts(source) for node in ast.walk(tree)]
    prints = (node for node in nodes if isinstance(node, ast.Call) and getattr(node.func, "id", "") == "print")
    printed = {part for call in prints for part in ast.walk(call)}
    names: dict[type, set[str]] = {ast.Load: set(), ast.Store: set(), ast.Del: set()}
    for node in nodes:
        if isinstance(node, ast.Name | ast.Attribute) and node not in printed:
            names[type(node.ctx)].add(node.id if isinstance(node, ast.Name) else node.attr)
    read = names[ast.Load]
    functions = [name for name in _CALENDAR_FUNCTIONS if name in read - names[ast.Store]]
    # Without a date, `second` and `day` are the user's own attributes.
    has_date = functions or not read.isdisjoint(("datetime", "date", "utcnow", "fromtimestamp"))
    attributes = {node.attr for node in nodes if isinstance(node, ast.Attribute) and node not in printed}
    return [name for name in _FIELD_UNITS_S if has_date and name in attributes] + functions


def durations_in(sources: Collection[str], arguments: Iterable[Any]) -> list[float]:
    """Return the seconds for which the numbers in ``sources`` and among ``arguments`` may stand, in ascending order."""
    scan = _Scan([one for one in arguments if type(one) in (int, float)])
    for unit_s in (_FIELD_UNITS_S.get(name, 60.0) for name in calendar_fields(sources)):
        scan.units_s.add(unit_s)
        scan.seconds.append(unit_s)
    for source in sources:
        for tree in _used_parts(source):
            scan.visit(tree)
    found = [*scan.seconds, *(number * unit_s for number in scan.numbers for unit_s in scan.units_s)]
    return sorted({round(float(one), 9) for one in found if SHORTEST_S <= one < LONGEST_S})


def _used_parts(source: str) -> list[ast.AST]:
    """Return the tree of ``source``, and those statements of its bundled modules that define a name that it uses."""
    parts: list[ast.AST] = [parse(source)]
    unused = [statement for module in module_bundle.read(source) for statement in parse(module.text).body]
    for part in parts:  # grows during the loop
        names = {getattr(node, field, None) for node in ast.walk(part) for field in ("id", "attr", "name")}
        used = [statement for statement in unused if not names.isdisjoint(bound_in(statement))]
        unused = [statement for statement in unused if statement not in used]
        parts += used
    return parts


class _Scan:
    """Collects ``numbers`` without a unit, the ``units_s`` that they may have, and ``seconds`` whose unit is known."""

    def __init__(self, numbers: list[float]) -> None:
        self.numbers = numbers
        self.units_s = {1.0}
        self.seconds: list[float] = []

    def visit(self, tree: ast.AST) -> None:
        """Collect the constant expressions in ``tree``, except for indexes, increments by 1 and signed numbers."""
        match tree:
            case ast.Subscript(value):
                self.visit(value)
            case ast.AugAssign(value=ast.Constant(1)) | ast.UnaryOp(ast.USub(), ast.Constant()):
                pass
            case _ if (number := _value_of(tree)) is not None:
                self.numbers.append(number)
            case ast.Call(ast.Name("timedelta") | ast.Attribute(attr="timedelta")):
                self._timedelta(tree)
            case ast.Call(ast.Attribute(attr="loads"), [ast.Constant(bytes() as data)]):  # a captured global
                self._pickle(data)
            case ast.Name(name) | ast.Attribute(attr=name) if name.endswith("_ns"):
                self.units_s.add(1e-9)
            case _:
                if isinstance(tree, ast.BinOp) and isinstance(tree.op, ast.Mult | ast.Div | ast.FloorDiv):
                    factors = [_value_of(tree.left), _value_of(tree.right)]
                    self.units_s |= {unit_s for factor, unit_s in _FACTOR_UNITS_S.items() if factor in factors}
                for child in ast.iter_child_nodes(tree):
                    self.visit(child)

    def _timedelta(self, call: ast.Call) -> None:
        total_s, keywords = 0.0, [(keyword.arg, keyword.value) for keyword in call.keywords]
        for name, value in [*zip(_TIMEDELTA_UNITS_S, call.args, strict=False), *keywords]:
            unit_s = _TIMEDELTA_UNITS_S.get(name or "", 1.0)
            if (number := _value_of(value)) is not None:
                total_s += number * unit_s
            else:
                self.units_s.add(unit_s)
                self.visit(value)
        self.seconds.append(total_s)

    def _pickle(self, data: bytes) -> None:
        run: list[float] = []
        with suppress(ValueError):  # it is no pickle
            for opcode, argument, _ in pickletools.genops(data):
                if opcode.name.startswith(("BININT", "BINFLOAT", "LONG1")) and isinstance(argument, int | float):
                    run.append(argument)
                    continue
                if opcode.name == "TUPLE3" and len(run) == 3 and b"timedelta" in data:
                    self.seconds.append(sum(map(operator.mul, run, _TIMEDELTA_UNITS_S.values())))
                else:
                    self.numbers += run
                run = []


def _value_of(tree: ast.AST) -> float | None:
    """Return the value of a number or of arithmetic on numbers, such as ``5 * 60``; None for any other expression."""
    match tree:
        case ast.Constant(int() | float() as number) if type(number) is not bool and number < 1e30:
            return number
        case ast.BinOp(left, sign, right) if type(sign) in _ARITHMETIC:
            with suppress(TypeError, ArithmeticError):
                return float(_ARITHMETIC[type(sign)](_value_of(left), _value_of(right)))
        case ast.BinOp(ast.Constant(10), ast.Pow(), ast.Constant(int() as exponent)) if exponent < 30:
            return 10.0**exponent
    return None
