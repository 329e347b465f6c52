"""What one node knows about its network: its neighbours, its own attributes and those of its edges.

Every engine gives a node its ``peers``. A :class:`Neighbourhood` is a sequence of these peers that carries the rest, so
it reaches real processes, recordings, the model checker and the grader's sandbox by the same way.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, fields
from typing import Any, Final, cast

from gostore.protocol.peer_names import NodeTable
from gostore.protocol.values import unpack

NO_ATTRIBUTES: Final = b"\x80"
"""An empty dictionary, serialized."""

_LABELS: Final = ""
"""On the wire and in recordings, the labels are the entry of ``edges`` with this key."""

_FIRST_NODES: Final = "\0first nodes"
"""Likewise, the first nodes are the entry with this key, if there are any."""


@dataclass(frozen=True, slots=True, eq=False)
class Neighbourhood(Sequence[str]):
    """The peers of a node on a graph, or with synchronous channels. Without a graph, ``label`` is None.

    ``nodes`` has the names of all nodes, and ``unreachable`` the neighbours behind failed links. ``label``, ``data``
    and the values of ``edges`` and ``labels`` are serialized. ``edges`` leaves out the edges without attributes.
    ``labels`` covers all nodes, including those that have left; the recordings of earlier releases lack it.
    """

    peers: tuple[str, ...]
    is_synchronous: bool = False
    label: bytes | None = None
    predecessors: tuple[str, ...] = ()
    unreachable: tuple[str, ...] = ()
    nodes: tuple[str, ...] | NodeTable = ()
    data: bytes = NO_ATTRIBUTES
    edges: Mapping[str, bytes] = field(default_factory=dict)
    labels: Mapping[str, bytes] = field(default_factory=dict)
    first_nodes: tuple[str, ...] = ()
    """The nodes with which the cluster has started, if it must say so; see :mod:`gostore.protocol.fixed_membership`."""

    def __len__(self) -> int:
        return len(self.peers)

    def __getitem__(self, index: Any) -> Any:
        return self.peers[index]

    def __iter__(self) -> Iterator[str]:
        return iter(self.peers)

    def all_nodes(self) -> tuple[str, ...]:
        """Return the names of all nodes. A large simulation shares its table instead of announcing each change."""
        return self.nodes.present() if isinstance(self.nodes, NodeTable) else self.nodes

    def label_of(self, name: str) -> Hashable:
        """Return the label of the node ``name``. Raises ``KeyError`` if it is unknown."""
        label: Hashable = unpack(self.labels[name])
        return label

    def names_by_label(self, names: Iterable[str]) -> dict[Hashable, str]:
        """Map the label of each of these nodes to its name. Of two nodes with one label, the later one counts."""
        return {self.label_of(name): name for name in names if name in self.labels}

    def changes_since(self, before: Neighbourhood) -> list[tuple[str, bool]]:
        """Return (neighbour, whether the link works) for each link that has failed, appeared or changed."""
        old = before._links()
        new = self._links()
        changes = {peer: True for peer, direction in new if new[peer, direction] != old.get((peer, direction))}
        # If one direction has appeared and the other has failed, the failure is reported.
        changes |= {peer: False for peer, direction in old if (peer, direction) not in new}
        return list(changes.items())

    def _links(self) -> dict[tuple[str, str], bytes]:
        """Return the serialized attributes of each working link, by neighbour and direction (``out`` or ``in``)."""
        outgoing = {(peer, "out"): self.edges.get(peer, NO_ATTRIBUTES) for peer in self.peers}
        incoming = {(peer, "in"): self.edges.get(peer, NO_ATTRIBUTES) for peer in self.predecessors}
        return outgoing | incoming


def on_graph(peers: Sequence[str]) -> Neighbourhood | None:
    """Return ``peers`` if they are the neighbours in a graph, and None if they are all other nodes."""
    return peers if type(peers) is Neighbourhood and peers.label is not None else None


def destinations(peers: Sequence[str]) -> tuple[str, ...]:
    """Return the other nodes to which a node with these peers may send, including those behind failed links."""
    return (*peers, *peers.unreachable) if type(peers) is Neighbourhood else tuple(peers)


def peers_to_wire(peers: Sequence[str]) -> list[str] | dict[str, Any]:
    """Convert a node's peers to plain values."""
    wire = peers_to_log(peers)
    if isinstance(wire, dict):
        wire["edges"][_LABELS] = dict(wire["edges"][_LABELS])
    return wire


def peers_to_log(peers: Sequence[str]) -> list[str] | dict[str, Any]:
    """Like :func:`peers_to_wire`, but the labels of all nodes are not copied, and may be any mapping."""
    if type(peers) is not Neighbourhood:
        return list(peers)
    values = {attribute.name: getattr(peers, attribute.name) for attribute in fields(peers)}
    # The labels travel among the edges; see _LABELS.
    values["edges"] = {**peers.edges, _LABELS: values.pop("labels")}
    if first_nodes := values.pop("first_nodes"):
        values["edges"][_FIRST_NODES] = list(first_nodes)
    return values | {name: list(values[name]) for name in ("peers", "predecessors", "unreachable", "nodes")}


def peers_from_wire(wire: Any) -> tuple[str, ...]:
    """Decode the result of :func:`peers_to_wire`. Raises ``TypeError`` if it is malformed."""
    if not isinstance(wire, dict):
        return tuple(wire)
    values: dict[str, Any] = {name: tuple(value) if type(value) is list else value for name, value in wire.items()}
    # The labels travel among the edges, and move back to their own field; see _LABELS.
    edges = dict(values.get("edges", ()))
    values["edges"] = edges
    values["labels"] = edges.pop(_LABELS, {})
    values["first_nodes"] = tuple(edges.pop(_FIRST_NODES, ()))
    return cast(tuple[str, ...], Neighbourhood(**values))
