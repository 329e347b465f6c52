"""The graph on which a protocol runs, in a form that needs no networkx.

A node has the user's *label*, such as ``(0, 1)``, and a *name*, such as ``"n0_1"``. Names are strings that are valid in
packets and as folders. :class:`Topology` is a tuple of the names, so it passes through every engine, specification,
token and recording in the place of a list of nodes.
"""

from __future__ import annotations

from gostore.common.system.lazy import OWN_MODULES

__lazy_modules__ = OWN_MODULES

import dataclasses
from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from itertools import filterfalse
from typing import TYPE_CHECKING, Any, Protocol, cast

from gostore.protocol.by_node import ByNode
from gostore.protocol.graph_attributes import Attributes, are_equal, link_setting, pack_sendable
from gostore.protocol.growing_map import extended
from gostore.protocol.neighbourhood import Neighbourhood
from gostore.protocol.rounds import SYNCHRONOUS
from gostore.protocol.values import pack, unpack_foreign

if TYPE_CHECKING:
    from typing import TypeGuard

    from gostore.protocol.graph_change import GraphChange, GraphNode


Edge = tuple[str, str, Attributes]

_AttributeTable = Mapping[Any, Attributes]
"""The attributes of some nodes or links."""


class NetworkxGraph(Protocol):
    """The part of the interface of a networkx graph that GoStore reads."""

    @property
    def nodes(self) -> Any: ...
    @property
    def edges(self) -> Any: ...
    @property
    def graph(self) -> Any: ...
    def is_directed(self) -> bool: ...
    def is_multigraph(self) -> bool: ...


class Topology(tuple[str, ...]):
    """The names of a graph's nodes, with their labels, attributes and links. A change returns a new topology."""

    is_directed: bool
    attributes: Attributes
    """The attributes of the whole graph, such as its name. They reach no node, token or recording file."""
    labels: dict[str, Hashable]
    data: dict[str, Attributes]
    successors: dict[str, dict[str, Attributes]]
    """The working links from each node, with their attributes."""
    predecessors: dict[str, dict[str, Attributes]]
    failed: dict[tuple[str, str], Attributes]
    """The links that have failed. An undirected one has an entry for each direction."""
    departed: Mapping[str, Hashable] = {}
    """The labels of the nodes that have left, by name. They still identify these nodes in results."""

    @classmethod
    def build(
        cls,
        nodes: Iterable[tuple[str, Hashable, Attributes]],
        edges: Iterable[Edge],
        failed: Iterable[Edge] = (),
        *,
        is_directed: bool,
        attributes: Attributes | None = None,
    ) -> Topology:
        """Create a topology from (name, label, attributes) for each node, and the working and the failed links."""
        nodes = list(nodes)
        topology = cls(name for name, _, _ in nodes)
        topology.is_directed = is_directed
        topology.attributes = dict(attributes or {})
        topology.labels = {name: label for name, label, _ in nodes}
        topology.data = {name: data for name, _, data in nodes}
        topology.successors = {name: {} for name in topology}
        # In an undirected graph, the two tables are one, so the loop below enters each link in both directions.
        topology.predecessors = {name: {} for name in topology} if is_directed else topology.successors
        for source, target, data in edges:
            topology.successors[source][target] = topology.predecessors[target][source] = data
        topology.failed = {(source, target): attributes for source, target, attributes in failed}
        return topology

    @classmethod
    def of(cls, graph: NetworkxGraph) -> Topology:
        """Convert a networkx graph. Raises :class:`ConfigError` if it cannot be a network."""
        from gostore.protocol.graph_conversion import convert_graph

        return convert_graph(graph)

    def __contains__(self, name: object) -> bool:
        return isinstance(name, str) and name in self.labels

    def __eq__(self, other: object) -> bool:
        """Compare two topologies with their labels, links and attributes. A plain tuple needs only equal names."""
        if not isinstance(other, Topology) or other is self:
            return super().__eq__(other)
        if tuple(self) != tuple(other) or self.is_directed != other.is_directed or self.labels != other.labels:
            return False
        return (
            _have_equal_attributes(self.data, other.data)
            and _have_equal_attributes(self.failed, other.failed)
            and all(_have_equal_attributes(self.successors[name], other.successors[name]) for name in self)
        )

    def __ne__(self, other: object) -> bool:
        return not self == other

    __hash__ = tuple.__hash__

    def __getstate__(self) -> dict[str, Any]:
        return {name: value for name, value in vars(self).items() if not name.startswith("_")}  # without the caches

    def __repr__(self) -> str:
        kind = "directed graph" if self.is_directed else "graph"
        return f"<{kind} with {len(self):,} nodes and {len(list(self.edges())):,} edges>"

    @cached_property
    def _places(self) -> dict[str, int]:
        """A number for each node that grows in their order."""
        return {name: place for place, name in enumerate(self)}

    @cached_property
    def _failed_at(self) -> dict[str, list[tuple[str, str]]]:
        """The keys of :attr:`failed` by each of their ends."""
        links: dict[str, list[tuple[str, str]]] = {}
        for link in self.failed:
            for end in link:
                links.setdefault(end, []).append(link)
        return links

    @cached_property
    def _names(self) -> tuple[str, ...]:
        """The names as a plain tuple, which the neighbourhoods of all nodes share."""
        return tuple(self)

    @cached_property
    def _names_by_label(self) -> Mapping[Hashable, str]:
        """The name for each label, including those of departed nodes."""
        return {label: name for name, label in {**self.departed, **self.labels}.items()}

    @cached_property
    def _packed_labels(self) -> Mapping[str, bytes]:
        """The serialized label of each present or departed node, by name."""
        return {name: pack(label) for name, label in {**self.departed, **self.labels}.items()}

    @cached_property
    def _names_by_lower_case(self) -> Mapping[str, str]:
        """The name of each present or departed node, by its lower-case form."""
        return {name.lower(): name for name in (*self.departed, *self)}

    def has_had_name(self, name: str) -> bool:
        """Return whether a present or departed node has this name, regardless of case."""
        return name.lower() in self._names_by_lower_case

    def name_of(self, node: Any) -> Any:
        """Return the name of the node with this name or label. Any other value is returned unchanged."""
        try:
            return node if node in self else self._names_by_label.get(node, node)
        except TypeError:  # a list is no label
            return node

    def label_of(self, name: str) -> Hashable:
        """Return the label of a present or departed node. Any other name is returned unchanged."""
        return self.labels[name] if name in self.labels else self.departed.get(name, name)

    def keyed[T](self, by_name: Mapping[str, T]) -> ByNode[T]:
        """Return a copy of a dictionary by node name in which labels find the entries too."""
        return ByNode(by_name, self)

    def edges(self) -> Iterator[Edge]:
        """Yield each working link once."""
        places = self._places
        for source, targets in self.successors.items():
            for target, attributes in targets.items():
                # An undirected link is stored in both directions, and is yielded from its earlier node.
                if self.is_directed or places[source] < places[target]:
                    yield source, target, attributes

    def directions(self, source: str, target: str) -> list[tuple[str, str]]:
        """Return the pairs of sender and receiver that a link from ``source`` to ``target`` connects."""
        return [(source, target)] if self.is_directed else [(source, target), (target, source)]

    def link_settings(self, setting: str) -> list[tuple[str, Any]]:
        """Return the key and the value of a setting such as ``latency_s`` for each edge that has it."""
        return [found for _, _, data in self.edges() if data and (found := link_setting(data, setting))]

    def neighbourhood(self, name: str, *, is_synchronous: bool = False) -> Neighbourhood:
        """Return what the node ``name`` knows of the graph. Its neighbours are in the order of the nodes."""
        outgoing = self.successors[name]
        incoming = self.predecessors[name]
        peers = tuple(sorted(outgoing, key=self._places.__getitem__))
        return Neighbourhood(
            peers,
            is_synchronous,
            label=self._packed_labels[name],
            predecessors=tuple(sorted(incoming, key=self._places.__getitem__)) if self.is_directed else peers,
            unreachable=tuple(target for source, target in self._failed_at.get(name, ()) if source == name),
            nodes=self._names,
            data=pack_sendable(self.data[name]),
            # If there are edges in both directions, the attributes of the outgoing one count.
            edges={peer: pack_sendable(data) for peer, data in (incoming | outgoing).items() if data},
            labels=self._packed_labels,
        )

    def neighbours(self, name: str) -> list[str]:
        """Return the nodes that have a working link to or from ``name``, in their order."""
        return sorted(self.successors[name] | self.predecessors[name], key=self._places.__getitem__)

    # changes

    def changed(self, change: GraphChange) -> Topology:
        """Return the topology after a change. It shares the rows of unaffected nodes, and visits none of them."""
        names = self._names
        # The nodes that stay keep their order, and the new ones follow them.
        if change.left or change.nodes:
            staying = filterfalse(set(change.left).__contains__, names)  # without a Python loop over all nodes
            names = (*staying, *change.joined(self))
        # Copy on write: the new topology shares all tables and rows, and then copies those that will change.
        after = Topology(names)
        vars(after).update(vars(self))
        after.successors = self.successors.copy()
        after.predecessors = self.predecessors.copy() if self.is_directed else after.successors
        after.failed = self.failed.copy()
        after._failed_at = self._failed_at.copy()
        for name in (*change.affected(self), *change.left):
            after.successors[name] = self.successors[name].copy()
            if self.is_directed:
                after.predecessors[name] = self.predecessors[name].copy()
        if change.left or change.nodes:
            after._names = names
            after._replace_nodes(self, change.nodes, change.left)
        # Each link that changes is removed, and then entered again as working or as failed.
        for link in change.links():
            after._remove_link(*link)
        for (source, target), attributes in change.working.items():
            after.successors[source][target] = after.predecessors[target][source] = attributes
        for link, attributes in change.failed.items():
            directions = self.directions(*link)
            after.failed |= dict.fromkeys(directions, attributes)
            for end in link:
                after._failed_at[end] = after._failed_at.get(end, []) + directions
        return after

    def _replace_nodes(self, before: Topology, nodes: Mapping[str, GraphNode], left: Sequence[str]) -> None:
        """Complete the tables of a copy of ``before``, whose rows of the affected nodes are its own already."""
        self.labels = before.labels.copy()
        self.data = before.data.copy()
        self._places = before._places.copy()
        self._extend_history(before, {name: node.label for name, node in nodes.items()}, left)
        for name in left:
            working_links = [(name, peer) for peer in self.successors[name]]
            working_links += [(peer, name) for peer in self.predecessors[name]]
            for link in (*working_links, *self._failed_at.get(name, ())):
                self._remove_link(*link)
            del self.labels[name], self.data[name], self._places[name], self.successors[name]
            self.predecessors.pop(name, None)  # in an undirected graph, it has gone with the successors
        # The places only need to ascend, so those of departed nodes leave gaps.
        first_free_place = before._places[before[-1]] + 1
        for place, (name, node) in enumerate(nodes.items(), first_free_place):
            self.labels[name] = node.label
            self.data[name] = node.attributes
            if name not in before:
                self._places[name] = place
                self.successors[name] = {}
                self.predecessors[name] = {}

    def _extend_history(self, before: Topology, labels: Mapping[str, Hashable], left: Sequence[str]) -> None:
        """Update the tables that include departed nodes. They grow with each join, so they are not copied.

        ``labels`` has the nodes that join or change, by name, and ``left`` those that leave.
        """
        departed = before.departed
        if any(name in departed for name in labels):  # only a node that returns costs a copy
            departed = {name: label for name, label in departed.items() if name not in labels}
        self.departed = extended(departed, {name: before.labels[name] for name in left})
        self._names_by_label = extended(before._names_by_label, {label: name for name, label in labels.items()})
        self._packed_labels = extended(before._packed_labels, {name: pack(label) for name, label in labels.items()})
        self._names_by_lower_case = extended(before._names_by_lower_case, {name.lower(): name for name in labels})

    def _remove_link(self, source: str, target: str) -> None:
        """Remove a working or failed link from the tables, if there is one."""
        if target in self.successors[source]:
            del self.successors[source][target], self.predecessors[target][source]
        elif (source, target) in self.failed:
            directions = self.directions(source, target)
            for direction in directions:
                del self.failed[direction]
            for end in (source, target):
                self._failed_at[end] = [link for link in self._failed_at[end] if link not in directions]

    def with_nodes(self, names: Iterable[str]) -> Topology:
        """Return the topology of the nodes ``names``. A new node has no links, and its name is its label."""
        return self.renamed({name: name for name in names})

    def renamed(self, names: Mapping[str, str]) -> Topology:
        """Return the topology of the keys of ``names``, with its values as their names."""

        def kept(edges: Iterable[Edge]) -> list[Edge]:
            return [
                (names[source], names[target], data)
                for source, target, data in edges
                if source in names and target in names
            ]

        nodes = [(new, self.labels.get(old, old), self.data.get(old, {})) for old, new in names.items()]
        failed = [(*link, data) for link, data in self.failed.items()]
        return self.build(
            nodes, kept(self.edges()), kept(failed), is_directed=self.is_directed, attributes=self.attributes
        )

    # serialization

    def to_wire(self) -> dict[str, Any]:
        """Return the topology as plain values, with a mark for each attribute that cannot be serialized."""
        return {
            "directed": self.is_directed,
            "nodes": [[name, pack(self.labels[name]), pack_sendable(self.data[name])] for name in self],
            "edges": [[source, target, pack_sendable(data)] for source, target, data in self.edges()],
            "failed": [[*link, pack_sendable(data)] for link, data in self.failed.items()],
        }

    @classmethod
    def from_wire(cls, wire: Mapping[str, Any]) -> Topology:
        """Decode the result of :meth:`to_wire`. Raises ``TypeError`` or ``ValueError`` if it is malformed."""

        def edges(key: str) -> list[Edge]:
            return [(source, target, dict(unpack_foreign(data))) for source, target, data in wire[key]]

        try:
            nodes = [(name, unpack_foreign(label), dict(unpack_foreign(data))) for name, label, data in wire["nodes"]]
            return cls.build(nodes, edges("edges"), edges("failed"), is_directed=bool(wire["directed"]))
        except KeyError as error:
            raise ValueError(f"the graph lacks {error}") from None


def _have_equal_attributes(one: _AttributeTable, other: _AttributeTable) -> bool:
    """Return whether two tables have the same nodes or links, each with equal attributes."""
    return one.keys() == other.keys() and all(are_equal(one[key], other[key]) for key in one)


def is_graph(value: object) -> TypeGuard[NetworkxGraph]:
    """Return whether ``value`` is a networkx graph, without importing that package."""
    return not isinstance(value, type) and hasattr(value, "is_multigraph") and hasattr(value, "edges")


def topology_in(nodes: object) -> Topology | None:
    """Return the graph behind the names of a specification or ``cluster.nodes``, or None if there is none."""
    return nodes if isinstance(nodes, Topology) else getattr(nodes, "topology", None)


def peers_for(
    name: str, others: tuple[str, ...], topology: Topology | None, channels: str, departed: tuple[str, ...] = ()
) -> tuple[str, ...]:
    """Return the ``peers`` for the core of the node ``name``. ``others`` are all other nodes, if there is no graph.

    Messages to the ``departed`` nodes are valid, but lost.
    """
    peers: Sequence[str] = others
    if topology is not None:
        peers = topology.neighbourhood(name, is_synchronous=channels == SYNCHRONOUS)
    elif channels == SYNCHRONOUS:
        peers = Neighbourhood(others, is_synchronous=True)
    if departed:
        # Only a Neighbourhood can list destinations that are not peers.
        known = peers if isinstance(peers, Neighbourhood) else Neighbourhood(others)
        peers = dataclasses.replace(known, unreachable=known.unreachable + departed)
    return cast(tuple[str, ...], peers)
