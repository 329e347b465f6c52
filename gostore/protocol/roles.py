"""Roles: sets of nodes that run the same class with the same parameters, such as three servers and one client.

A node's name determines its role: it is the name of the role, optionally followed by a number. Every engine, and every
node that is added later, therefore needs only the names of the roles.
"""

from __future__ import annotations

from gostore.common.system.lazy import OWN_MODULES

__lazy_modules__ = OWN_MODULES

import functools
import inspect
import re
from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any, Final, cast

from gostore.common.errors import ConfigError
from gostore.common.user_arguments import from_numpy_scalar, is_exact_int, read_signature
from gostore.protocol.peer_names import OtherNodes

if TYPE_CHECKING:
    from gostore.public_types import ProtocolArgument

NODES_MAX: Final = 100_000

_ROLE_NAME: Final = re.compile(r"[A-Za-z][A-Za-z0-9_-]{0,31}")
_NUMBER: Final = re.compile(r"(?:[1-9][0-9]*)?")
"""Matches what follows the role in a node's name: a number without a leading zero, or nothing."""
_RESERVED: Final = ("testbed",)
"""The name under which the journal records injected faults."""
_EXAMPLE: Final = "{'server': gs.role(Server, 3), 'client': Client}"


@dataclass(frozen=True, slots=True)
class Role:
    """A protocol class with a number of nodes and the keyword arguments of its ``__init__``. See :func:`role`."""

    protocol: Any
    count: int | None = None
    parameters: Mapping[str, Any] = field(default_factory=dict)

    @property
    def group(self) -> Any:
        """The name of the role's group or, for a layer, the nodes of its group. See :meth:`in_group`."""
        return None

    def in_group(self, group: str | Iterable[Hashable]) -> Role:
        """Return this role in a group. Use it for a class that has a parameter ``group`` or ``nodes`` of its own.

        Args:
            group: In a mapping of roles, the name of the group. For ``me.use``, the nodes on which the layer runs.

        Raises:
            ConfigError: The group is neither a name nor a collection.
        """
        if not isinstance(group, Iterable) or (isinstance(group, str) and not group):
            raise ConfigError(f"group = {group!r:.100}: expected a name, as in group='shard1'")
        return GroupedRole(
            self.protocol, self.count, self.parameters, group if isinstance(group, str) else tuple(group)
        )

    def __repr__(self) -> str:
        arguments = [str(getattr(self.protocol, "__name__", self.protocol))]
        if self.count is not None:
            arguments.append(str(self.count))
        arguments += [f"{name}={value!r}" for name, value in self.parameters.items()]
        text = f"role({', '.join(arguments)})"
        return text if self.group is None else f"{text}.in_group({self.group!r})"


@dataclass(frozen=True, slots=True, repr=False)
class GroupedRole(Role):
    """A role with a group. The fields of a plain role are part of hashes, such as those of sweeps, so it has none."""

    group: Any = field(default=None)


def role(protocol: ProtocolArgument | None, /, count: int | None = None, **parameters: object) -> Role:
    """Describe a set of nodes that run the class ``protocol``.

    ``me.nodes("server")`` lists the nodes of a role. A role without a count can also stand wherever a class can, to
    pass parameters, as in ``gs.simulate(gs.role(Server, timeout_s=0.3), 3)``.

    Roles with the same ``group="name"`` form a group: on its nodes, ``me.nodes()`` and ``me.peers`` list only the
    members. Without a name, the roles whose classes derive from one entry of ``gs.algorithms`` form a group.

    Args:
        protocol: The class. In a lab's specification, it is None for the roles that the student's class plays.
        count: The number of nodes, which are then numbered, as in ``server1`` to ``server3``. Without a count, there is
            one node with the name of the role.
        **parameters: Each node is created as ``protocol(me, **parameters)`` with its own copy of them, also after a
            restart. ``group`` is a parameter only if ``__init__`` takes it; see :meth:`Role.in_group`.

    Returns:
        The role, for a mapping of roles or in place of a class.

    Raises:
        ConfigError: The count is invalid.

    Example::

        class Greeter:
            def __init__(self, me, greeting="hello"):
                self.greeting = greeting

            def on_request(self, request):
                return self.greeting

        async with gs.simulate({"server": gs.role(Greeter, 3, greeting="hi"), "client": Greeter}) as cluster:
            assert await cluster.ask("server2", "greet") == "hi"
    """
    count = from_numpy_scalar(count)
    if count is not None and not is_exact_int(count, at_least=0, at_most=NODES_MAX):
        raise ConfigError(
            f"role(..., {count!r:.100}): the count is a number of nodes from 0 to {NODES_MAX:,}; "
            "pass parameters by keyword, as in gs.role(Server, 3, timeout_s=0.3)"
        )
    given = protocol if isinstance(protocol, Role) else Role(protocol)
    if "group" in parameters and isinstance(given.protocol, type) and not takes_keyword(given.protocol, "group"):
        given = given.in_group(cast(str, parameters.pop("group")))
    return replace(given, count=given.count if count is None else count, parameters={**given.parameters, **parameters})


def keywords_of(cls: type) -> tuple[list[str], bool]:
    """Return the parameters of a class after ``me``, and whether it also takes any other keyword.

    An ``__init__`` with ``**parameters`` is taken to pass them to its base, if that has one, and else to accept all.
    """
    names: dict[str, None] = {}
    takes_all = False
    for base in cls.__mro__:
        constructor = vars(base).get("__init__")
        if not inspect.isfunction(constructor):
            continue
        parameters = list(read_signature(constructor).parameters.values())
        by_position = [one.name for one in parameters if one.kind in (one.POSITIONAL_ONLY, one.POSITIONAL_OR_KEYWORD)]
        names |= dict.fromkeys([*by_position[2:], *(one.name for one in parameters if one.kind is one.KEYWORD_ONLY)])
        takes_all = any(one.kind is one.VAR_KEYWORD for one in parameters)
        if not takes_all:
            break
    return list(names), takes_all


def takes_keyword(cls: type, keyword: str) -> bool:
    """Return whether the ``__init__`` of a class takes ``keyword``; see :func:`keywords_of`."""
    names, takes_all = keywords_of(cls)
    return takes_all or keyword in names


def roles_in(protocol: Any, *, nodes_min: int = 1) -> dict[str, Role]:
    """Validate a mapping from role names to classes or roles, and return it with roles only.

    Returns an empty dictionary if ``protocol`` is not a mapping. Raises :class:`ConfigError`.
    """
    if not isinstance(protocol, Mapping):
        return {}
    for name, given in protocol.items():
        _check_role(name, given)
    roles = {name: given if isinstance(given, Role) else Role(given) for name, given in protocol.items()}
    _check_name_clashes(roles)
    total = sum(1 if given.count is None else given.count for given in roles.values())
    if not nodes_min <= total <= NODES_MAX:
        raise ConfigError(
            f"the roles have {total:,} nodes, but must have between {nodes_min} and {NODES_MAX:,}, as in {_EXAMPLE}"
        )
    return roles


def _check_role(name: object, given: object) -> None:
    """Raise :class:`ConfigError` if an entry of a mapping of roles has an invalid name, or clearly is no class."""
    hint = ""
    if isinstance(given, list | set | Mapping):
        hint = "; a network is a whole networkx graph, which nx.Graph(...) makes from a dictionary of neighbours"
    if not isinstance(name, str) or not _ROLE_NAME.fullmatch(name):
        raise ConfigError(
            f"the role {name!r:.100}: a name begins with a letter, and has at most 32 letters, digits, _ and -{hint}"
        )
    if name.lower() in _RESERVED:
        raise ConfigError(f"the role {name!r}: GoStore uses that name itself; choose another one")
    if isinstance(given, tuple | list | set | dict | int | str):
        raise ConfigError(f"the role {name!r} is {given!r:.100}: expected a class or a role, as in {_EXAMPLE}{hint}")


def _check_name_clashes(names: Iterable[str]) -> None:
    """Raise :class:`ConfigError` if one role's name could be that of a node of another, as ``db`` and ``db1`` do."""
    by_lowercase: dict[str, str] = {}  # the folders of real nodes would be the same on Windows and macOS
    # A node's name begins with that of its role, so each name is tested against the shorter ones.
    for name in sorted(names, key=len):
        shorter = role_of(name.lower(), tuple(by_lowercase))
        if shorter is not None:
            raise ConfigError(
                f"the roles {by_lowercase[shorter]!r} and {name!r} clash: {name} could be the name of a node of "
                f"{by_lowercase[shorter]}; rename one of them"
            )
        by_lowercase[name.lower()] = name


def node_names(roles: Mapping[str, Role]) -> tuple[str, ...]:
    """Return the names of the nodes with which a cluster of these roles starts."""
    names = []
    for name, given in roles.items():
        if given.count is None:
            names.append(f"{name}")
        else:
            names += [f"{name}{number}" for number in range(1, given.count + 1)]
    return tuple(names)


def role_of(node: str, roles: Sequence[str]) -> str | None:
    """Return the one of the role names ``roles`` to which ``node`` belongs, or None."""
    for name in roles:
        if node.startswith(name) and _NUMBER.fullmatch(node, len(name)):  # only a number, or nothing, follows
            return name
    return None


def is_in_group(node: str, group: tuple[str, ...]) -> bool:
    """Return whether ``node`` has one of the roles ``group``. Without a group, every node counts."""
    return not group or role_of(node, group) is not None


def nodes_of(
    name: str | None, roles: tuple[str, ...], own: str | None, peers: Sequence[str], group: tuple[str, ...] = ()
) -> tuple[str, ...]:
    """Return the nodes of the role ``name`` among the node ``own`` and its ``peers``, or all nodes if it is None.

    Without ``own``, ``peers`` are all nodes, in a tuple that they share. The order is the same on every node.
    Without ``name``, a ``group`` selects the nodes of its roles. Raises ``ValueError`` if there is no such role.
    """
    if name is not None and name not in roles:
        known = f"the roles are {', '.join(roles)}" if roles else f"this cluster has none; start it with {_EXAMPLE}"
        raise ValueError(f"me.nodes({name!r}): there is no such role; {known}")
    wanted = group if name is None else (name,)
    # The names are passed in a form that is equal on all nodes, so that these share one cached result.
    if isinstance(peers, OtherNodes):
        return _in_order(peers.roster, roles, wanted)
    if own is None:
        return _in_order(SharedNames(id(peers), peers), roles, wanted)
    return _in_order(frozenset((own, *peers)), roles, wanted)


@dataclass(frozen=True, slots=True)
class SharedNames:
    """Names as the key of a cache. They compare by identity, because each node would otherwise hash all of them."""

    identity: int
    names: Sequence[str] = field(compare=False)

    def __iter__(self) -> Iterator[str]:
        return iter(self.names)


@functools.lru_cache(maxsize=256)
def _in_order(nodes: Iterable[str], roles: tuple[str, ...], wanted: tuple[str, ...]) -> tuple[str, ...]:
    """Return the ``nodes`` of the ``wanted`` roles, or all if there are none, sorted by role and number."""
    places = {role_name: place for place, role_name in enumerate(roles)}
    sort_keys = []
    for node in nodes:
        role_name = role_of(node, roles) or ""
        if not wanted or role_name in wanted:
            # Nodes without a role come last.
            place = places.get(role_name, len(roles))
            sort_keys.append((place, len(node), node))  # the length puts n9 before n10
    return tuple(node for _, _, node in sorted(sort_keys))


def with_protocol(roles: Mapping[str, Role], protocol: Any) -> dict[str, Role]:
    """Return ``roles`` with ``protocol`` as the class of each role that has none."""
    return {
        name: replace(given, protocol=protocol) if given.protocol is None else given for name, given in roles.items()
    }
