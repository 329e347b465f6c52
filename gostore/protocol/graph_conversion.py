"""Converts a user's networkx graph to a :class:`Topology`: validates it, names its nodes, and assigns their roles."""

from __future__ import annotations

import re
import warnings
from collections import Counter
from collections.abc import Hashable, Iterable, Mapping
from typing import Any, Final

from gostore.core.errors import ConfigError
from gostore.core.user_arguments import from_numpy_scalar
from gostore.protocol.roles import NODES_MAX, Role, role_of, roles_in
from gostore.protocol.topology import EDGE_ATTRIBUTES, Attributes, NetworkxGraph, Topology, is_graph, is_sendable
from gostore.protocol.value_walk import ATOMS

NAME_CHARACTERS: Final = 48
"""A longer label is cut, so that a number still fits into the 63 characters of a node's name."""

_RESERVED: Final = re.compile(r"testbed|anchor|lock|con|prn|aux|nul|(com|lpt)\d")
"""The names that the journal, a cluster's directory or Windows use."""

_NO_ATTRIBUTES: Final[Attributes] = {}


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
    links = [edge for edge in graph.edges(data=True) if edge[0] != edge[1]]
    for (source, target), count in Counter(link[:2] for link in links).most_common(graph.is_multigraph()):
        if count > 1:
            raise ConfigError(
                f"the graph has {count} parallel edges between {source!r} and {target!r}, but two nodes have one link; "
                f"nx.{'DiGraph' if graph.is_directed() else 'Graph'}(graph) merges them"
            )
    names = _names_for([_plain_label(label) for label in graph.nodes])
    nodes = [(name, label, plain_attributes(graph.nodes[label])) for label, name in names.items()]
    edges = [(names[source], names[target], plain_attributes(data)) for source, target, data in links]
    warn_of_unsendable(data for _, _, data in (*nodes, *edges))
    return Topology.build(nodes, edges, is_directed=graph.is_directed(), attributes=graph.graph)


def plain_attributes(attributes: Attributes) -> Attributes:
    """Return a copy of the attributes of a node or an edge, with Python's values in place of NumPy's."""
    return {key: _plain(value) for key, value in attributes.items()} or _NO_ATTRIBUTES


def warn_of_unsendable(attributes: Iterable[Attributes]) -> None:
    """Warn of the attributes that the nodes cannot read, unless they are meant for the simulator."""
    unsendable = {
        repr(key): None
        for data in attributes
        for key, value in data.items()
        if type(value) not in ATOMS and key not in EDGE_ATTRIBUTES and not is_sendable(value)
    }
    if unsendable:
        warnings.warn(
            f"me.data and me.edge() leave out the values of {', '.join(unsendable)} that cannot be sent to a node; "
            "convert them to numbers, strings, lists or dictionaries if the protocol reads them",
            RuntimeWarning,
            stacklevel=2,
        )


def _plain(value: Any) -> Any:
    if type(value) in (tuple, list):
        return type(value)(map(from_numpy_scalar, value))
    return value.tolist() if type(value).__module__ == "numpy" and hasattr(value, "tolist") else value


def _plain_label(label: Any) -> Hashable:
    if isinstance(label, tuple):
        return tuple(map(_plain_label, label))
    plain: Hashable = from_numpy_scalar(label)
    if type(plain) not in (int, str, float, bool) or not is_sendable(plain):
        raise ConfigError(
            f"the graph has the node label {label!r:.60}, but a label must be a number of at most 64 bits, a string "
            "or a tuple of them; use nx.convert_node_labels_to_integers(graph)"
        )
    return plain


def _names_for(labels: list[Hashable]) -> dict[Hashable, str]:
    """Map each label to a name. The names differ in more than case, because they are also those of folders."""
    names = {label: _name_for(label) for label in labels}
    # No node may get the label of another as its name, since arguments can give either.
    wanted = {label.lower() for label in labels if isinstance(label, str)}
    taken: set[str] = set()
    repeats: Counter[str] = Counter()
    for label, stem in names.items():
        name = stem
        while name.lower() in taken or _RESERVED.fullmatch(name.lower()) or (name != label and name.lower() in wanted):
            repeats[stem] += 1
            name = f"{stem}_{repeats[stem] + 1}"
        taken.add(name.lower())
        names[label] = name
    return names


def _name_for(label: Hashable) -> str:
    text = str(label)
    if not text.isascii():
        from anyascii import anyascii  # few graphs need its tables

        text = anyascii(text)
    text = "_".join(re.findall(r"[A-Za-z0-9_-]+", text))[:NAME_CHARACTERS]
    return text if text[:1].isalpha() else f"n{text}"


def _with_roles(topology: Topology, roles: Mapping[str, Role]) -> Topology:
    """Rename the nodes after their roles, from which every engine derives a node's class."""
    assigned = _assign_roles(topology, roles)
    counts = Counter(assigned.values())
    if all(role_of(name, (role,)) for name, role in assigned.items()):
        return topology
    for role, given in roles.items():
        if given.count not in (None, counts[role]):
            raise ConfigError(
                f"the role {role!r} has the count {given.count}, but the graph has {counts[role]} such nodes; "
                "leave out the count"
            )
    names, numbers = {}, Counter[str]()
    for name, role in assigned.items():
        numbers[role] += 1
        # A number keeps the attribute's value, which a protocol may store, apart from the name of its node.
        is_single = counts[role] == 1 and roles[role].count is None and "role" not in topology.data[name]
        names[name] = new = role if is_single else f"{role}{numbers[role]}"
        if new != name and topology.labels.get(new) == new:
            raise ConfigError(
                f"the node {topology.labels[name]!r} would be called {new} after its role, which is the label of "
                "another node; label all nodes after their roles, or none"
            )
    return topology.renamed(names)


def _assign_roles(topology: Topology, roles: Mapping[str, Role]) -> dict[str, str]:
    """Return each node's role: by its attribute "role", by its name, or by the counts in the order of the nodes."""
    known = tuple(roles)
    assigned = {name: topology.data[name].get("role", role_of(name, known)) for name in topology}
    in_order = [role for role, given in roles.items() for _ in range(1 if given.count is None else given.count)]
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
