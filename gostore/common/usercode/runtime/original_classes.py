"""Lets the loaded copy of a user's source take classes and sentinels from the user's program instead of defining them.

:mod:`gostore.common.usercode.shared_classes` selects the classes. A sentinel is a bare ``object()`` or a
``sentinel("NAME")``, which has no state.
"""

from __future__ import annotations

import ast
import copy
import enum
import functools
import types
from typing import Any, Final

from gostore.common.usercode.free_names import bound_in
from gostore.common.usercode.runtime.class_links import note_copy

ORIGINALS: Final = "__originals__"
"""The builtin of user code that maps a dotted path, such as ``Server.Get``, to the class that is used there."""

BOUND: Final = "__bound__"
"""The builtin to which the copy of a module reports the global names that a statement has bound."""

_CLASS_MAKERS: Final = ("namedtuple", "NamedTuple", "Enum", "Flag")
_SENTINEL_MAKERS: Final = ("object", "sentinel", "loads")
"""A global ``object()`` is captured as a pickle."""

_SENTINELS: Final[dict[int, tuple[object, str]]] = {}
"""The shared sentinels and their names by ``id``. Keeping them alive keeps that unique."""


def share_sentinel(sentinel: object, name: str) -> None:
    """Record that nodes share ``sentinel``, so that the model checker does not copy it."""
    _SENTINELS.setdefault(id(sentinel), (sentinel, f"{name}#{len(_SENTINELS)}"))


def sentinel_name(value: object) -> str:
    """Return a unique name of ``value`` if it is a sentinel that nodes share, else ""."""
    return _SENTINELS[id(value)][1] if id(value) in _SENTINELS else ""


def compare_across_copies(cls: Any, original: type) -> None:
    """Let ``==`` on a node's copy of a class accept the instances of other nodes' copies, and of ``original``.

    Otherwise ``n1.ballot == n2.ballot`` in an invariant would be false for equal ballots.
    """
    if cls is original:
        return
    note_copy(cls, original)
    for name, inner in vars(original).items():
        is_nested = isinstance(inner, type) and inner.__qualname__ == f"{original.__qualname__}.{name}"
        if is_nested and isinstance(vars(cls).get(name), type):
            compare_across_copies(vars(cls)[name], inner)
    is_enum = issubclass(cls, enum.Enum) and cls.__eq__ is object.__eq__
    equals = object.__eq__ if is_enum else vars(cls).get("__eq__")
    if not (is_enum or isinstance(equals, types.FunctionType)):
        return

    @functools.wraps(equals)
    def accepting_copies(self: Any, other: Any) -> Any:
        kind = type(other)
        own = type(self)
        is_copy = kind is not own and kind.__name__ == own.__name__
        if is_copy and (kind is original or compares_with(kind, original)):
            other = _member_like(other, own) if is_enum else _converted(other, own)
        return equals(self, other)

    accepting_copies.__original__ = original  # type: ignore[attr-defined]
    cls.__eq__ = accepting_copies


def compares_with(cls: type, original: type) -> bool:
    """Return whether :func:`compare_across_copies` has made ``==`` on ``cls`` accept instances of ``original``."""
    return getattr(cls.__eq__, "__original__", None) is original


def _member_like(member: enum.Enum, cls: type[enum.Enum]) -> enum.Enum:
    """Return the member of ``cls`` that stands for a ``member`` of its copy. A combination of flags is not listed."""
    return cls(member.value) if isinstance(member, enum.Flag) else cls.__members__.get(member.name, member)


def _converted(value: Any, cls: type) -> Any:
    """Return a shallow copy of ``value`` as an instance of ``cls``, or ``value`` if the layouts do not allow that."""
    try:
        converted = copy.copy(value)
        object.__setattr__(converted, "__class__", cls)
    except TypeError:
        return value
    return converted


def use_originals(body: list[ast.stmt], prefix: str = "", *, runs_decorators: bool = False) -> None:
    """Rewrite the statements of a module or class so that each class is defined only if :data:`ORIGINALS` lacks it.

    With ``runs_decorators``, a class with another decorator than ``dataclass`` is always defined.
    """
    for index, node in enumerate(body):
        match node:
            case ast.If(body=inner):  # a class that was indented in its file
                use_originals(inner, prefix, runs_decorators=runs_decorators)
            case ast.ClassDef(name=name):
                use_originals(node.body, f"{prefix}{name}.", runs_decorators=runs_decorators)
                if runs_decorators and not all(map(_is_dataclass_decorator, node.decorator_list)):
                    continue
                is_given, given = _lookup(prefix + name)
                assignment = ast.Assign([ast.Name(name, ast.Store())], given)
                body[index] = ast.copy_location(ast.If(is_given, [assignment], [node]), node)
            case ast.Assign([ast.Name(name)], ast.Call(ast.Name(maker) | ast.Attribute(attr=maker))):
                if maker.endswith(_CLASS_MAKERS) or maker in _SENTINEL_MAKERS:
                    node.value = ast.copy_location(ast.IfExp(*_lookup(prefix + name), node.value), node.value)


def report_bindings(scope: ast.AST) -> None:
    """Rewrite a module so that it calls :data:`BOUND` after each of its assignments and ``class`` statements."""
    for field, block in ast.iter_fields(scope):
        if field not in ("body", "orelse", "finalbody", "handlers", "cases"):
            continue
        rewritten = []
        for node in block:
            rewritten.append(node)
            if isinstance(node, ast.Assign | ast.AnnAssign | ast.ClassDef):
                call = ast.Call(ast.Name(BOUND, ast.Load()), [*map(ast.Constant, bound_in(node))], [])
                rewritten.append(ast.copy_location(ast.Expr(call), node))
            elif not isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
                report_bindings(node)
        block[:] = rewritten


def _is_dataclass_decorator(node: ast.expr) -> bool:
    match node.func if isinstance(node, ast.Call) else node:
        case ast.Name("dataclass") | ast.Attribute(attr="dataclass"):
            return True
    return False


def _lookup(path: str) -> tuple[ast.expr, ast.expr]:
    """Return the expressions ``path in ORIGINALS`` and ``ORIGINALS[path]``."""
    is_given = ast.Compare(ast.Constant(path), [ast.In()], [ast.Name(ORIGINALS, ast.Load())])
    return is_given, ast.Subscript(ast.Name(ORIGINALS, ast.Load()), ast.Constant(path), ast.Load())
