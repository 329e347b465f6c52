"""Converts a user's networkx graph to a :class:`Topology`: validates it, names its nodes, and assigns their roles."""

from __future__ import annotations

from gostore.common.system.lazy import OWN_MODULES

__lazy_modules__ = OWN_MODULES

import re
from collections import Counter
from collections.abc import Callable, Hashable, Mapping, Sequence
from typing import Any, Final

from gostore.common.errors import ConfigError
from gostore.common.user_arguments import from_numpy_scalar
from gostore.protocol.graph_attributes import Attributes, ParallelValues, are_equal, copy_attributes, is_sendable
from gostore.protocol.roles import NODES_MAX, Role, role_of, roles_in
from gostore.protocol.topology import NetworkxGraph, Topology, is_graph

NAME_CHARACTERS: Final = 48
"""A longer label is cut, so that a number still fits into the 63 characters of a node's name."""

_RESERVED: Final = re.compile(r"testbed|anchor|lock|con|prn|aux|nul|(com|lpt)\d")
"""The names that the journal, a cluster's directory or Windows use."""

_EDGE_IDENTIFIERS: Final = ("id", "Id", "key")
"""The attributes by which files tell parallel edges apart. A link has those of its first edge."""


def resolve_nodes(nodes: Any, protocol: Any) -> Any:
    """Return the argument ``nodes``, with a graph converted to a topology whose names fit the roles in ``protocol``.

    Raises :class:`ConfigError`.
    """
    if is_graph(nodes):
        nodes = convert_graph(nodes)
    if isinstance(nodes, Topology) and (roles := roles_in(protocol)):
        return _with_roles(nodes, roles)
    return nodes


def keyed_by_name(by_node: Any, nodes: Any) -> Any:
    """Return an argument such as ``others`` with node names as its keys, if ``nodes`` is a graph with these labels."""
    if isinstance(nodes, Topology) and isinstance(by_node, Mapping):
        return {nodes.name_of(node): value for node, value in by_node.items()}
    return by_node


def convert_graph(graph: NetworkxGraph) -> Topology:
    """Return the topology of a graph. Self-loops are left out, because a node can always send to itself.

    Raises :class:`ConfigError`.
    """
    if not 1 <= len(graph.nodes) <= NODES_MAX:
        raise ConfigError(f"the graph has {len(graph.nodes):,} nodes, but must have between 1 and {NODES_MAX:,}")
    # An edge is (source, target, attributes).
    links = [edge for edge in graph.edges(data=True) if edge[0] != edge[1]]
    if graph.is_multigraph():
        links = _merge_parallel_edges(links)
    names = names_for([plain_label(label) for label in graph.nodes])
    # networkx's reader of GraphML keeps a file's defaults apart, and does not apply them.
    node_default = _defaults_of(graph, "node")
    edge_default = _defaults_of(graph, "edge")
    nodes = [(name, label, copy_attributes(graph.nodes[label], node_default)) for label, name in names.items()]
    edges = [(names[source], names[target], copy_attributes(data, edge_default)) for source, target, data in links]
    return Topology.build(nodes, edges, is_directed=graph.is_directed(), attributes=graph.graph)


def _merge_parallel_edges(links: Sequence[Any]) -> list[Any]:
    """Return one link for each multigraph's parallel ``links``. It has a mark for an attribute in which they differ."""
    merged: dict[tuple[Hashable, Hashable], Any] = {}
    for source, target, attributes in links:
        first = merged.setdefault((source, target), attributes)
        merged[source, target] = {**first, **differences_between(first, attributes, (source, target))}
    return [(*ends, attributes) for ends, attributes in merged.items()]


def differences_between(one: Attributes, other: Attributes, ends: tuple[Any, Any]) -> dict[Any, ParallelValues]:
    """Return a mark for each attribute, other than an identifier, in which two parallel edges differ."""
    keys = (key for key in {**one, **other} if key not in _EDGE_IDENTIFIERS)
    return {key: ParallelValues(ends) for key in keys if not are_equal({key: one.get(key)}, {key: other.get(key)})}


def _defaults_of(graph: NetworkxGraph, kind: str) -> Mapping[Any, Any]:
    """Return the default attributes that a GraphML file has given each ``"node"`` or each ``"edge"``."""
    defaults = graph.graph.get(f"{kind}_default")
    return defaults if isinstance(defaults, Mapping) else {}


def plain_label(label: Any) -> Hashable:
    """Return a label with Python's numbers in place of NumPy's. Raises :class:`ConfigError` if it cannot be one."""
    if isinstance(label, tuple):
        return tuple(map(plain_label, label))
    plain: Hashable = from_numpy_scalar(label)
    if type(plain) not in (int, str, float, bool) or not is_sendable(plain):
        raise ConfigError(
            f"the graph has the node label {label!r:.60}, but a label must be a number, a string or a tuple of them; "
            "use nx.convert_node_labels_to_integers(graph)"
        )
    return plain


def names_for(labels: Sequence[Hashable], is_used: Callable[[str], bool] = lambda name: False) -> dict[Hashable, str]:
    """Map each label to a name that differs from the others in more than case, and for which ``is_used`` is false.

    Names are also those of folders, which some systems compare without case.
    """
    names = {label: _name_for(label) for label in labels}
    # No node may get the label of another as its name, since arguments can give either.
    text_labels = {label.lower() for label in labels if isinstance(label, str)}
    taken: set[str] = set()

    def is_free(name: str, label: Hashable) -> bool:
        lower_case = name.lower()
        is_label_of_other = name != label and lower_case in text_labels
        if lower_case in taken or is_label_of_other or _RESERVED.fullmatch(lower_case):
            return False
        return not is_used(name)

    # A name that is not free gets a suffix: _2, _3 and so on.
    repeats: Counter[str] = Counter()
    for label, stem in names.items():
        name = stem
        while not is_free(name, label):
            repeats[stem] += 1
            name = f"{stem}_{repeats[stem] + 1}"
        taken.add(name.lower())
        names[label] = name
    return names


def _name_for(label: Hashable) -> str:
    """Derive a valid node name from a label, such as ``n0_1`` from ``(0, 1)``. It may not be unique yet."""
    text = str(label)
    if not text.isascii():
        from anyascii import anyascii  # few graphs need its tables

        text = anyascii(text)
    text = "_".join(re.findall(r"[A-Za-z0-9_-]+", text))[:NAME_CHARACTERS]
    # A name must begin with a letter.
    return text if text[:1].isalpha() else f"n{text}"


def _with_roles(topology: Topology, roles: Mapping[str, Role]) -> Topology:
    """Rename the nodes after their roles, from which every engine derives a node's class."""
    assigned = _assign_roles(topology, roles)
    counts = Counter(assigned.values())
    if all(role_of(name, (role,)) for name, role in assigned.items()):  # the names fit the roles already
        return topology
    for role, given in roles.items():
        if given.count not in (None, counts[role]):
            raise ConfigError(
                f"the role {role!r} has the count {given.count}, but the graph has {counts[role]} such nodes; "
                "leave out the count"
            )
    names = {}
    numbers = Counter[str]()
    for name, role in assigned.items():
        numbers[role] += 1
        # A number keeps the attribute's value, which a protocol may store, apart from the name of its node.
        is_single = counts[role] == 1 and roles[role].count is None and "role" not in topology.data[name]
        new_name = role if is_single else f"{role}{numbers[role]}"
        names[name] = new_name
        # An argument may give a name or a label, so the new name must not be the label of another node.
        if new_name != name and topology.labels.get(new_name) == new_name:
            raise ConfigError(
                f"the node {topology.labels[name]!r} would be called {new_name} after its role, which is the label of "
                "another node; label all nodes after their roles, or none"
            )
    return topology.renamed(names)


def _assign_roles(topology: Topology, roles: Mapping[str, Role]) -> dict[str, str]:
    """Return each node's role: by its attribute "role", by its name, or by the counts in the order of the nodes."""
    known = tuple(roles)
    assigned = {name: topology.data[name].get("role", role_of(name, known)) for name in topology}
    # The role at each position, as the counts give it. It applies only if no node has a role of its own.
    in_order: list[str] = []
    for role_name, given in roles.items():
        count = 1 if given.count is None else given.count
        in_order += [role_name] * count
    if not any(assigned.values()) and len(in_order) == len(topology):
        return dict(zip(topology, in_order, strict=True))
    for name, role in assigned.items():
        if role not in known:
            label = topology.labels[name]
            raise ConfigError(
                f"the node {label!r} has none of the roles {', '.join(roles)}; "
                f"set graph.nodes[{label!r}]['role'] = {known[-1]!r}"
            )
    return assigned
