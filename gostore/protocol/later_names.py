"""Keeps a subclass's own members apart from those that its entry of the library has gained later.

The second release gave the library's classes over 200 public names, such as ``release`` and ``store``, and any release
may add private ones. An older subclass may use such a *later name* for something else, whereas a newer one means the
entry's member. The way in which the subclass uses the name settles most cases (:meth:`_Subclass.judge`). In the others,
it means the entry's member, and the user gets a warning.

A node then adapts its copy of the subclass. An own member and that of the entry each get a place of their own, and the
code that accesses the name decides which one it gets. If the entry's member has become private since, an override is
connected to the private name. Entries thus need no code for either, and a subclass without such a name stays as it is.
"""

from __future__ import annotations

import ast
import functools
import inspect
import json
import re
import sys
import warnings
from collections import Counter
from collections.abc import Iterable, Sequence
from operator import attrgetter
from types import FrameType, FunctionType
from typing import Any, Final, NamedTuple
from weakref import WeakKeyDictionary

from gostore.protocol import node_models
from gostore.protocol.groups import is_from_library
from gostore.system.package_root import PACKAGE_ROOT
from gostore.usercode.protocol_code import LIBRARY
from gostore.usercode.syntax_trees import parse, preorder, structure_of, unparse

TABLE: Final = PACKAGE_ROOT / "compat" / "later_names.json"
"""For each protocol class of the first release, the "methods" and "attributes" that the second one added."""

DOCUMENTED: Final = frozenset(
    {"WINDOW", "SILENT_TIMEOUTS_MAX", "handles_batches", "competes_after_restart", "operands"}
    | {"hear", "is_in_touch", "is_query", "is_quorum", "patience", "query", "result_of"}
)
"""The later names that are meant to be overridden."""

REPLACED_BY_VARIANTS: Final = frozenset(
    {"adopt", "announce_view", "batch_size", "compacted", "on_get_history", "values_and_context"}
)
"""Further members that variants for the second release replace. A class that does not use one itself overrides it."""

_ABSENT: Final = object()
_INITIALIZERS: Final = ("__init__", "on_start")
_WRAPPED_METHODS: Final = (functools.partialmethod, functools.singledispatchmethod, type(functools.cache(id)))

_issued: Final[WeakKeyDictionary[type, set[str]]] = WeakKeyDictionary()


class Finding(NamedTuple):
    """What a later name means in a subclass."""

    name: str
    is_own: bool
    """Whether the subclass has a member of its own, as opposed to using or overriding that of the entry."""
    in_library: str
    """The present name of the entry's member, or "" if there is none any more."""
    warning: str


class _Uses:
    """The names of the members that some ``class`` statements use in each way."""

    def __init__(self, statements: Iterable[ast.ClassDef], bases: set[str]) -> None:
        self.read: set[str] = set()
        self.assigned: Counter[str] = Counter()
        self.read_first: set[str] = set()
        self.changed: set[str] = set()
        self.initialized: set[str] = set()
        self.inherited: set[str] = set()
        self._bases = bases
        for method in (part for statement in statements for part in statement.body):
            if isinstance(method, ast.FunctionDef | ast.AsyncFunctionDef):
                for instance in [*method.args.posonlyargs, *method.args.args][:1]:
                    self._add(method, instance.arg)

    def _add(self, method: ast.FunctionDef | ast.AsyncFunctionDef, instance: str) -> None:
        augmented = {node.target for node in ast.walk(method) if isinstance(node, ast.AugAssign)}
        for node in ast.walk(method):
            match node:
                case ast.Attribute(ast.Name(owner), name, ast.Store()) if owner == instance and node not in augmented:
                    self.assigned[name] += 1
                    if method.name in _INITIALIZERS:
                        self.initialized.add(name)
                        if _is_read_before(node, method.body):
                            self.read_first.add(name)
                case ast.Attribute(ast.Name(owner), name) if owner == instance:
                    self.read.add(name)
                    if node in augmented:
                        self.changed.add(name)
                case ast.Attribute(ast.Call(ast.Name("super")), name):
                    self.inherited.add(name)
                case ast.Attribute(ast.Name(id=owner) | ast.Attribute(attr=owner), name) if owner in self._bases:
                    self.inherited.add(name)


def _is_read_before(target: ast.Attribute, body: list[ast.stmt]) -> bool:
    """Return whether an assignment in ``body`` reads an attribute before it is set: ``self.x = 2 * self.x``."""
    values = [part.value for part in body if isinstance(part, ast.Assign) and part.lineno <= target.lineno]
    nodes = [node for value in values for node in preorder(value, _evaluated_parts)]
    return any(isinstance(node, ast.Attribute) and unparse(node) == unparse(target) for node in nodes)


def _evaluated_parts(node: ast.AST) -> Iterable[ast.AST]:
    return () if isinstance(node, ast.Lambda) else ast.iter_child_nodes(node)


class _Subclass:
    """A user's class that derives from the library, with the texts that contain its ``class`` statements."""

    def __init__(self, cls: type, texts: Sequence[str]) -> None:
        self._cls = cls
        self._library, self._own = _split_bases(cls)
        self._entry = self._library[0].__name__
        rows = [_table().get(f"{base.__module__.rpartition('.')[2]}.{base.__name__}") for base in self._library]
        row = next(filter(None, rows), {})
        self._methods = set(row.get("methods", ()))
        later = self._methods | set(row.get("attributes", ()))
        names = {base.__name__ for base in self._own}
        found = [statement for text in texts for statement in _class_statements(text) if statement.name in names]
        # A captured class appears again in its module, if the source imports that.
        statements = list({structure_of(statement): statement for statement in found}.values())
        self._uses = uses = _Uses(statements, {base.__name__ for base in self._library})
        members = {name for base in self._own for name in vars(base)}
        self._defined = members.union(uses.assigned)
        # A value that is read before its only assignment can only be the entry's.
        uses.inherited |= {name for name in uses.read_first - members if uses.assigned[name] == 1}
        # Between two classes of the user, super() may reach the user's own member.
        uses.inherited -= {name for name in later if self._is_handed_down(name, statements)}
        relied_on = later & (uses.inherited | (uses.read - self._defined))
        self._knows_later_names = rows[0] is None or bool(relied_on)
        private = {name for name in self._defined if name.startswith("_") and not name.startswith(("__", "_abc_"))}
        self.names = sorted(relied_on | (later & self._defined) | set(filter(self._is_in_library, private)))

    def _is_handed_down(self, name: str, statements: list[ast.ClassDef]) -> bool:
        """Return whether several of the user's classes define ``name``, and the last does not pass the call on."""
        owners = [base.__name__ for base in self._own if name in vars(base)]
        if len(owners) < 2:
            return False
        last = [statement for statement in statements if statement.name == owners[-1]]
        return name not in _Uses(last, {base.__name__ for base in self._library}).inherited

    def _is_in_library(self, name: str) -> bool:
        return any(name in vars(base) or name in _assigned_in(base.__module__, base.__name__) for base in self._library)

    def judge(self, name: str) -> Finding:
        """Decide what ``name`` means, and word a warning unless that is certain."""
        in_library = next(filter(self._is_in_library, (name, f"_{name}")), "")
        own = _member(self._own, name)
        is_read = name in self._uses.read
        is_marked = name in self._uses.inherited or getattr(own, "__override__", False)
        if name not in self._defined and (in_library or name not in self._uses.changed):
            return Finding(name, False, in_library, "")
        if name.startswith("_"):
            is_state = not _is_method(own)
            return Finding(name, not is_marked and (is_read or is_state), in_library, "")
        if not is_marked and not self._fits(name, own, _member(self._library, in_library)):
            return Finding(name, True, in_library, "")
        # The course teaches a variant of Raft that both overrides and calls is_quorum.
        is_usual = name == "is_quorum" or (name in DOCUMENTED | REPLACED_BY_VARIANTS and not is_read)
        is_override = is_marked or is_usual or self._knows_later_names
        is_created = own is not _ABSENT or name in self._uses.initialized
        is_own = not is_override and is_created and is_read and name not in DOCUMENTED
        is_certain = is_override and in_library == name
        return Finding(name, is_own, in_library, "" if is_certain else self._warning(name, in_library, is_own))

    def _fits(self, name: str, own: Any, of_library: Any) -> bool:
        """Return whether the subclass's member could replace the entry's, by its kind and its parameters."""
        if own is _ABSENT and name not in self._uses.read:
            return True  # The class may assign a function to the instance.
        if _is_method(own) != (name in self._methods):
            return False
        if isinstance(own, FunctionType) and isinstance(of_library, FunctionType):
            required = of_library.__code__.co_argcount - len(of_library.__defaults__ or ())
            try:
                inspect.signature(own).bind(*range(required))
            except TypeError:
                return False
        return True

    def _warning(self, name: str, in_library: str, is_own: bool) -> str:
        member = f"{self._cls.__name__}.{name}"
        if not in_library:
            return (
                f"{member} has no effect on {self._entry}, which no longer uses a member of that name. Rename it if it "
                "is your own; otherwise use the parameters and the rule methods of the entry."
            )
        meaning = "is kept apart from" if is_own else "replaces"
        text = f"{member} {meaning} a member that {self._entry} gained after GoStore 0.3.0.post2572"
        if in_library != name:
            return f"{text}, and that is now private. Rename it if it is your own; otherwise override a rule method."
        remedy = f"; to override the entry's, call super().{name} or add @override" if name in self._methods else ""
        return f"{text}. Rename it if it is your own{remedy}."


class LaterNames:
    """Adapts the subclasses of one program. ``texts`` are its source, and then the user's modules that it imports."""

    def __init__(self, texts: Sequence[str]) -> None:
        self._texts = texts
        self._words = set(re.findall(r"\w+", texts[0]))
        self._findings: dict[tuple[str, str], list[Finding]] = {}
        self._warnings: list[str] = []

    def adapt(self, definitions: Iterable[Any]) -> None:
        """Give each later name its meaning in those of a node's ``definitions`` that derive from the library."""
        classes = dict.fromkeys(value for value in definitions if issubclass(type(value), type))
        subclasses = [cls for cls in classes if not is_from_library(cls) and any(map(is_from_library, cls.__mro__))]
        # An imported module may have further variants, which this program does not run.
        named = {cls for cls in subclasses if cls.__name__ in self._words}
        running = named.difference(*(cls.__mro__[1:] for cls in named))
        # A class is adapted before its bases, because it must see their members as they were written.
        subclasses.sort(key=lambda cls: -len(cls.__mro__))
        findings = {cls: self._findings_in(cls, may_warn=cls in running) for cls in subclasses}
        for cls in subclasses:
            for name, is_own, in_library, _ in findings[cls]:
                if is_own and in_library == name:
                    _keep_apart(cls, name)
                elif is_own and in_library and _is_method(method := _member(cls.__mro__, in_library)):
                    setattr(cls, in_library, method)  # A base, judged by itself, may get connected to it.
                elif not is_own and in_library not in ("", name):
                    _connect(cls, name, in_library)

    def _findings_in(self, cls: type, *, may_warn: bool) -> list[Finding]:
        key = (cls.__module__ if cls.__module__ in sys.modules else "", cls.__qualname__)
        if key not in self._findings:
            subclass = _Subclass(cls, self._texts)
            self._findings[key] = list(map(subclass.judge, subclass.names))
            if may_warn:
                self._warnings += [finding.warning for finding in self._findings[key] if finding.warning]
        return self._findings[key]

    def warn_once(self, protocol: type) -> None:
        """Issue those warnings that the user has not had for the class ``protocol``."""
        issued = _issued.setdefault(protocol, set())
        for text in self._warnings:
            if text not in issued:
                issued.add(text)
                warnings.warn(text, RuntimeWarning, stacklevel=2)


def _keep_apart(cls: type, name: str) -> None:
    """Let the library's code and all other code each find their own member under ``name``."""
    of_library, own = (_member(bases, name) for bases in _split_bases(cls))
    places = {True: (f"_{name}_of_entry", of_library), False: (name, own)}

    def read(instance: Any) -> Any:
        key, member = places[_is_entrys_code(sys._getframe(1))]
        if key in vars(instance):
            return vars(instance)[key]
        if member is _ABSENT:
            raise AttributeError(f"{cls.__name__!r} object has no attribute {name!r}")
        return member.__get__(instance, type(instance)) if hasattr(member, "__get__") else member

    def write(instance: Any, value: object) -> None:
        key, member = places[_is_entrys_code(sys._getframe(1))]
        if hasattr(member, "__set__"):
            member.__set__(instance, value)
        else:
            vars(instance)[key] = value

    class Separated(property):
        def __call__(self, *args: Any, **keywords: Any) -> Any:  # as in `Base.release(self)`
            return own.__get__(None, cls)(*args, **keywords)

    setattr(cls, name, Separated(read, write, lambda instance: vars(instance).pop(name)))


def _is_entrys_code(frame: FrameType) -> bool:
    """Return whether a frame runs the library's code, or reads an attribute that an entry's assumptions name."""
    module = str(frame.f_globals.get("__name__"))
    return module.startswith(f"{LIBRARY}.") or module == node_models.__name__


def _connect(cls: type, name: str, private: str) -> None:
    """Let ``name`` in a subclass stand for the entry's member that is now called ``private``."""
    library, own_bases = _split_bases(cls)
    for base in library:
        if _is_method(vars(base).get(private)):
            setattr(base, name, vars(base)[private])  # for super()
    own = _member(own_bases, name)
    if own is not _ABSENT:
        setattr(cls, private, own)
    if not _is_method(own):
        setattr(cls, name, property(attrgetter(private), lambda instance, value: setattr(instance, private, value)))


def _split_bases(cls: type) -> tuple[list[type], list[type]]:
    """Return the library's classes in the method resolution order of ``cls``, and the others."""
    bases = cls.__mro__[:-1]
    return list(filter(is_from_library, bases)), [base for base in bases if not is_from_library(base)]


def _member(classes: Iterable[type], name: str) -> Any:
    return next((vars(cls)[name] for cls in classes if name in vars(cls)), _ABSENT)


def _is_method(member: object) -> bool:
    return isinstance(member, (FunctionType, staticmethod, classmethod, *_WRAPPED_METHODS))


@functools.cache
def _assigned_in(module: str, name: str) -> set[str]:
    """Return the attributes that a class of the library assigns to its instances."""
    statements = _class_statements(inspect.getsource(sys.modules[module]))
    return set(_Uses([statement for statement in statements if statement.name == name], set()).assigned)


@functools.lru_cache(maxsize=32)
def _class_statements(text: str) -> list[ast.ClassDef]:
    return [node for node in ast.walk(parse(text)) if isinstance(node, ast.ClassDef)]


@functools.cache
def _table() -> dict[str, dict[str, list[str]]]:
    table: dict[str, dict[str, list[str]]] = json.loads(TABLE.read_text("utf-8"))
    return table
