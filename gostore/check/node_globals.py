"""The rule for copies: nobody silently reads an original that only its copies have changed.

Each node and each simulated host runs its own copy of the user's code, as a real one does. A check of a list to which
a service appends therefore sees an empty list, and would hold for any program. :class:`NodeGlobals` watches the
variables that some *readers* use, and has a reason once a copy differs from its untouched original. An engine only
shows it the copies. A verdict is then inconclusive, and any other reader gets an error.

These reads do not count:

- of a part that no copy has changed, such as a constant;
- of a variable that the reader only resets, prints, or keeps up itself;
- of an *initial value*: a collection with content that the reader compares with the nodes' state, or sends to them.
"""

from __future__ import annotations

import ast
import enum
import functools
import types
from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Any, Final, NamedTuple, Protocol

from gostore.check.calling_code import CallingCode, FrameLocals
from gostore.check.function_syntax import syntax_of
from gostore.check.predicates import name_of
from gostore.check.reachable_code import (
    CODE,
    ReachableCode,
    Variable,
    VariableKey,
    global_names_in,
    is_a,
    is_users_class,
    reachable_from,
)
from gostore.check.value_contents import Path, Step, contents_of, has_content, is_graph, is_input, parts_at
from gostore.check.variable_uses import WHOLE, Access, Use, discarded_writes, lies_in, looks_at_run, uses_of
from gostore.common.usercode.literals import ATOMS
from gostore.common.usercode.runtime.loader import ROLE
from gostore.common.usercode.value_kinds import CONTAINERS, FROZEN_DICTS, SCALARS
from gostore.protocol.roles import Role

EARLY_LOOKS: Final = 32
"""The first steps of a run, after each of which every small watched variable is compared."""
SMALL_PARTS_MAX: Final = 1000

_IMMUTABLE: Final[tuple[Any, ...]] = (*SCALARS, *FROZEN_DICTS, tuple, frozenset, enum.Enum)

_OF_NODES: Final = (
    "the nodes' changes, because each node has its own copy of such a variable; keep the data in an attribute of the "
    "node's object, or return it in a reply"
)
_OF_HOSTS: Final = (
    "the hosts' changes, because each host has its own copy of such a variable; read one with cluster.copy_of(host, "
    "value) while the cluster runs, or pass shared=[...] for an object in which the hosts report to the test"
)
_OF_ROWS: Final = (
    "the rows' changes, because each row of a sweep has its own copy of such a variable; return the data from the "
    "swept function, and read it in the table"
)


class Copies(Protocol):
    """The values that one node or host has in place of the originals."""

    def value_of(self, key: VariableKey, variable: Variable) -> object:
        """Return the process's value of a variable, which is the original if it has no copy."""

    def copy_of(self, value: object) -> object:
        """Return the process's copy of an object within such a value, or else that object."""


class _ClassCopies:
    """The variables of a node's own copy ``cls`` of a class, including the parameters of its role."""

    def __init__(self, cls: type) -> None:
        self._variables = reachable_from([cls, functools.partial(cls, **_parameters_of(cls))]).variables

    def value_of(self, key: VariableKey, variable: Variable) -> object:
        return self._variables.get(key, variable).get()

    def copy_of(self, value: object) -> object:
        return value


class _Reader(NamedTuple):
    """A function of the test, or some statements of its ``caller``, with the ``code`` that it reaches."""

    name: str
    code: ReachableCode
    caller: CallingCode | None = None
    indirect: Mapping[VariableKey, list[Use]] = types.MappingProxyType({})
    """The uses of the class attributes that the code reaches only through another name for their class."""

    def with_class_attributes(self) -> _Reader:
        """Add the attributes of the classes that the code passes on, as in ``for cls in (A, B): cls.entries``."""
        variables = dict(self.code.variables)
        indirect: dict[VariableKey, list[Use]] = {}
        for holder, held in (self.code.variables | self.code.classes).items():
            selection = WHOLE if holder in self.code.classes else (Step.ANY_ITEM,)
            classes = list(filter(is_users_class, parts_at(held.get(), selection)))
            if not classes:
                continue
            for use in self.uses(holder):
                path = use.path[len(selection) :]
                if not path:  # The class itself is used, and none of its attributes.
                    continue
                for key, variable in _class_attributes(classes, path[0]):
                    if not any(_is_same(variable, known) for known in self.code.variables.values()):
                        variables[key] = variable
                        indirect.setdefault(key, []).append(use._replace(path=path[1:]))
        return self._replace(code=self.code._replace(variables=variables), indirect=indirect)

    def uses(self, key: VariableKey) -> list[Use]:
        if key in self.indirect:
            return self.indirect[key]
        if self.caller is not None:
            return [use for use in uses_of(key.name, self.caller.syntax) if use.is_attribute == ("." in key.name)]
        uses = _uses_in(self.code, key)
        root = next(iter(self.code.functions), None)
        if root is not None and key.owner not in (root.__name__, "partial") and looks_at_run(syntax_of(root)):
            return [use._replace(meets_run=True) for use in uses]  # A helper returns the value to the root.
        return uses

    def graph_attributes(self, attributes: Collection[object], access: Access) -> Iterator[str]:
        """Describe those of the ``attributes`` that the reader names, if it uses a networkx graph."""
        for key, variable in self.code.variables.items():
            if is_graph(variable.get()) and any(use.access is access for use in self.uses(key)):
                users = [self.caller.syntax] if self.caller else map(syntax_of, self.code.users_of(key.name))
                named = {node.value for user in users for node in user.nodes if isinstance(node, ast.Constant)}
                yield from (f"the attribute {one!r} of {key.name}" for one in attributes if one in named)


class _Watched(NamedTuple):
    """A variable whose parts at ``paths`` the ``readers`` use, with their contents ``before`` the nodes ran."""

    variable: Variable
    paths: list[Path]
    before: list[object]
    readers: frozenset[str]
    is_written: bool
    """Whether the nodes' code visibly changes it. Otherwise, it may be a constant, or change through an alias."""
    is_reset: bool
    has_written_parts: bool
    """Whether a statement of the nodes' code certainly changes one of these parts, if it runs."""


class NodeGlobals:
    """Watches the variables that the ``readers`` use, and of which the nodes' ``code`` has copies.

    It is false if there are none. A reader is a function or a :class:`CallingCode`. ``code`` has classes and roles, or
    with ``of_hosts`` functions. Hosts may run further code, so all variables of the readers are watched then.
    With ``of_displays``, only what the readers print counts, which otherwise does not.
    """

    def __init__(
        self, readers: Iterable[Any], code: Collection[object], *, of_hosts: bool = False, of_displays: bool = False
    ) -> None:
        self._of_hosts = of_hosts
        self._access = Access.DISPLAY if of_displays else Access.READ
        self._watched: dict[VariableKey, _Watched] = {}
        self._changed: dict[VariableKey, None] = {}
        self._copies: dict[type, _ClassCopies] = {}
        self._first_seen: dict[tuple[Copies, VariableKey], list[object]] = {}
        self._looks = 0
        self._discarded: list[tuple[str, str]] = []
        """Each reader with an attribute of a graph that it reads, and that the nodes write to a temporary copy."""
        if not (code or of_hosts):
            return
        closed = list(map(_definition_of, code))
        tests = [test for root in readers if root for test in _readers_in(root, closed)]
        if not any(test.code.variables for test in tests):
            return
        code = [_with_parameters(one) if isinstance(one, Role) else one for one in code]
        of_nodes = reachable_from(code)
        writers = [] if of_hosts else [*of_nodes.users_of("data"), *of_nodes.users_of("edge")]
        if written := dict.fromkeys(key for one in writers for key in discarded_writes(syntax_of(one))):
            self._discarded = [
                (test.name, one) for test in tests for one in test.graph_attributes(written, self._access)
            ]
        of_each = [reachable_from([one]).variables for one in code] if len(code) > 1 and not of_hosts else []
        candidates = {key: one for test in tests for key, one in test.code.variables.items()} if of_hosts else {}
        for key, variable in (candidates | of_nodes.variables).items():
            # Classes from one factory have equal keys for different variables.
            is_ambiguous = not all(_is_same(variable, each.get(key, variable)) for each in of_each)
            is_known = of_hosts and any(_is_one_object(variable, one.variable) for one in self._watched.values())
            if not (is_ambiguous or is_known):
                self._watch(key, variable, of_nodes, tests)

    def _watch(self, key: VariableKey, variable: Variable, of_nodes: ReachableCode, tests: list[_Reader]) -> None:
        value = variable.get()
        is_assigned = variable.name in of_nodes.assigned
        if type(value) in ATOMS and not is_assigned and not self._of_hosts:
            return
        uses = [
            (test.name, use)
            for test in tests
            for own_key, own in test.code.variables.items()
            if _is_same(variable, own)
            for use in test.uses(own_key)
        ]
        # What the test itself updates, such as a cache or a count of its calls, is its own.
        updated = [use.path for _, use in uses if use.access is Access.UPDATE]
        initial = [use.path for _, use in uses if use.meets_run and is_input(value, use.path)]
        reads = [
            (name, use.path)
            for name, use in uses
            if use.access is self._access
            if use.path not in initial and not any(lies_in(use.path, own) for own in updated)
        ]
        if not reads:
            return
        paths = list(dict.fromkeys(path for _, path in reads))
        paths = [WHOLE] if WHOLE in paths else paths
        of_key = _uses_in(of_nodes, key) if key in of_nodes.variables else []
        writes = [use for use in of_key if use.access in (Access.UPDATE, Access.RESET)]
        self._watched[key] = _Watched(
            variable,
            paths,
            before=contents_of(value, paths),
            readers=frozenset(name for name, _ in reads),
            is_written=is_assigned or bool(writes),
            is_reset=any(use.access is Access.RESET for _, use in uses),
            has_written_parts=any(
                lies_in(use.path, path) or lies_in(path, use.path)
                for use in writes
                if use.is_attribute == isinstance(variable.home, type)
                for path in paths
            ),
        )

    def __bool__(self) -> bool:
        return bool(self._watched or self._discarded)

    @property
    def are_likely_constants(self) -> bool:
        """Whether the nodes' code visibly changes none of the watched variables."""
        return not any(one.is_written for one in self._watched.values())

    def begin_run(self) -> None:
        """Forget the nodes of the previous run, but not what they have changed."""
        self._copies.clear()
        self._first_seen.clear()
        self._looks = 0

    def look_at(self, nodes: Iterable[object], *, is_last: bool = False) -> None:
        """Do what :meth:`compare` does, for the copies that these objects of the nodes use."""
        self.compare(self._copies_of(nodes), is_last=is_last)

    def _copies_of(self, nodes: Iterable[object]) -> Iterator[Copies]:
        for cls in dict.fromkeys(map(type, nodes)):
            if cls not in self._copies:
                self._copies[cls] = _ClassCopies(cls)
            yield self._copies[cls]

    def compare(self, processes: Iterable[Copies], *, is_last: bool = False) -> None:
        """Note what has changed in the copies of these ``processes``. Call this after each step."""
        if keys := self._due(is_last=is_last):
            for copies in processes:
                self._changed |= {key: None for key in keys if self._has_changed(copies, key)}

    def assume_writes(self) -> None:
        """Take each variable that the nodes' code writes for changed. The copies of real processes cannot be seen."""
        self._changed |= {key: None for key, one in self._watched.items() if one.has_written_parts}

    def _due(self, *, is_last: bool) -> list[VariableKey]:
        """Return the variables to compare now. A likely constant is compared ever more rarely, because that is slow."""
        self._looks += 1
        is_thorough = is_last or self._looks.bit_count() == 1
        return [
            key
            for key, one in self._watched.items()
            if key not in self._changed
            if is_thorough or one.is_written or (self._looks <= EARLY_LOOKS and len(one.before) <= SMALL_PARTS_MAX)
        ]

    def _has_changed(self, copies: Copies, key: VariableKey) -> bool:
        watched = self._watched[key]
        value = copies.value_of(key, watched.variable)
        contents = contents_of(value, watched.paths, copies.copy_of)
        if self._of_hosts:
            # The test may have changed a shared object, or the original before the host has copied it.
            return contents not in (watched.before, contents_of(watched.variable.get(), watched.paths))
        if value is watched.variable.get():
            return False
        if contents != self._first_seen.setdefault((copies, key), contents):
            return True
        # A node evaluates the source again, so its copy of `{"started": time.time()}` differs from the start.
        if watched.is_written or not is_a(value, (*CONTAINERS, *SCALARS)):
            return contents != watched.before
        return watched.paths == [WHOLE] and is_a(value, CONTAINERS) and contents[0] != watched.before[0]

    def reason(self, reader: str | None = None) -> str:
        """Return why the readers, or the ``reader`` of this name, have missed the nodes' changes; or ""."""
        names = dict.fromkeys(
            key.name
            for key, one in self._watched.items()
            if key in self._changed and reader in (None, *one.readers)
            if one.is_reset or contents_of(one.variable.get(), one.paths) == one.before
        )
        names |= {attribute: None for name, attribute in self._discarded if reader in (None, name)}
        if not names:
            return ""
        return f"the test reads {', '.join(names)}, but never sees {self._unseen()}"

    def _unseen(self) -> str:
        return _OF_HOSTS if self._of_hosts else _OF_NODES


class RowGlobals(NodeGlobals):
    """Watches the variables that the ``callers`` of a sweep go on to use, and that each row changes in its copy.

    Rows run in other processes, so a statement of the swept ``function`` counts as a change.
    """

    def __init__(self, callers: Collection[Any], function: object, *, of_displays: bool) -> None:
        is_called_here = any(function is callee for caller in callers for callee in caller.called())
        super().__init__(() if is_called_here else callers, [function], of_displays=of_displays)
        # A variable with content, or a number that the callers set themselves, is a setting that the rows override.
        self._watched = {
            key: one
            for key, one in self._watched.items()
            if not (one.is_reset and type(one.variable.get()) in ATOMS)
            if any(_awaits_data(one.variable.get(), path) for path in one.paths)
        }
        self._discarded = []
        self.assume_writes()

    def _unseen(self) -> str:
        return _OF_ROWS


def _awaits_data(value: object, path: Path) -> bool:
    return not (is_input(value, path) or has_content(parts_at(value, path)))


def _readers_in(root: Any, closed: Collection[object]) -> Iterator[_Reader]:
    """Yield the reader for a function. Calling code also has one for each function that it calls."""
    if isinstance(root, CallingCode):
        yield _Reader(root.place[1], root.data(), root).with_class_attributes()
    functions: list[Any] = root.called() if isinstance(root, CallingCode) else [root]
    for function in functions:
        code = reachable_from([function], global_names_in, closed)
        yield _Reader(name_of(function), code).with_class_attributes()


def _class_attributes(classes: Iterable[Any], name: object) -> Iterator[tuple[VariableKey, Variable]]:
    """Yield the variable of each class that has data in an attribute of this ``name``, or inherits it."""
    for cls in classes:
        home = next((base for base in cls.__mro__ if name in vars(base)), None)
        if home is not None and is_users_class(home) and not is_a(vars(home)[name], CODE):
            yield VariableKey(home.__name__, f"{home.__name__}.{name}"), Variable(home, str(name))


def _definition_of(code: Any) -> object:
    """Return the class or the function of a role, a ``partial`` or a bound method."""
    if isinstance(code, Role):
        return code.protocol
    if type(code) is functools.partial:
        return _definition_of(code.func)
    return type(code.__self__) if type(code) is types.MethodType else code


def _uses_in(code: ReachableCode, key: VariableKey) -> list[Use]:
    """Return how the functions use a variable. That is unknown if a ``partial`` passes it to other code."""
    name = key.name.rpartition(".")[2]
    home = (code.variables.get(key) or code.classes[key]).home
    users = code.users_of(name)
    if type(home) is types.MethodType and type(home.__func__) is types.FunctionType:
        name = home.__func__.__code__.co_varnames[0]
        users = [home.__func__]
    return [use for user in users for use in uses_of(name, syntax_of(user))] if users else [Use(Access.READ, WHOLE)]


def _is_same(one: Variable, other: Variable) -> bool:
    """Return whether two variables are one, or hold the same mutable object."""
    is_cell_of_frame = type(one.home) is types.CellType and type(other.home) is FrameLocals
    if one.name == other.name and (one.home is other.home or (is_cell_of_frame and one.get() is other.get())):
        return True
    return _is_one_object(one, other)


def _is_one_object(one: Variable, other: Variable) -> bool:
    return one.get() is other.get() and not is_a(one.get(), _IMMUTABLE)


def _with_parameters(role: Role) -> object:
    """Return a role's class with its parameters, of which each node gets a copy too."""
    return functools.partial(role.protocol, **role.parameters) if isinstance(role.protocol, type) else None


def _parameters_of(cls: type) -> dict[str, Any]:
    """Return a node's copies of its role's parameters, which the source of its class ``cls`` defines."""
    methods = (one for base in cls.__mro__ for one in vars(base).values() if type(one) is types.FunctionType)
    return next((role["parameters"] for one in methods if type(role := one.__globals__.get(ROLE)) is dict), {})
