"""Lets the successor of a node take its position in the graph, for churn with ``fault="replace"``."""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from dataclasses import dataclass, field
from itertools import count
from typing import Any, NamedTuple

from gostore.protocol.graph_attributes import Attributes
from gostore.protocol.topology import Topology


class _Link(NamedTuple):
    source: _Position
    target: _Position
    attributes: Attributes


@dataclass(slots=True, eq=False)
class _Position:
    """A place in the graph. ``name`` is that of its latest node, and ``links`` are those that wait for a successor."""

    name: str
    attributes: Attributes = field(default_factory=dict)
    links: list[_Link] = field(default_factory=list)


class NodePositions:
    """Remembers the attributes and the working links of the nodes that leave the graph ``topology``."""

    def __init__(self, topology: Topology) -> None:
        self._positions: dict[str, _Position] = {}
        """The position of each node that has left or has been the neighbour of one, by its latest name."""
        labels: list[Any] = [*topology.labels.values(), *topology.departed.values()]
        # Protocols compare and compute with numeric labels, so a successor gets one too.
        self._numbers: Iterator[int] | None = None
        """The candidates for the labels of successors, or None if not all labels are integers."""
        if all(type(label) is int for label in labels):
            self._numbers = count(max(labels) + 1)

    def _position_of(self, name: str) -> _Position:
        """Return the position of the node ``name``, creating it on first use."""
        return self._positions.setdefault(name, _Position(name))

    def vacate(self, topology: Topology, name: str) -> None:
        """Record the position of the node ``name``, which is about to leave."""
        position = self._position_of(name)
        position.attributes = topology.data[name]
        for peer, attributes in topology.successors[name].items():
            position.links.append(_Link(position, self._position_of(peer), attributes))
        if topology.is_directed:
            for peer, attributes in topology.predecessors[name].items():
                position.links.append(_Link(self._position_of(peer), position, attributes))

    def next_label(self, topology: Topology) -> Hashable:
        """Return the label for a successor: the next unused integer, or None if its name is to be its label."""
        if self._numbers is None:
            return None
        # name_of returns its argument unchanged if no node has had that label.
        return next(number for number in self._numbers if topology.name_of(number) == number)

    def attributes_of(self, name: str) -> Attributes:
        """Return the attributes that the departed node ``name`` had."""
        return self._positions[name].attributes

    def fill(self, topology: Topology, name: str, successor: str) -> dict[tuple[str, str], Attributes]:
        """Give the position of ``name`` to ``successor``, and return its links to the nodes that are present."""
        position = self._positions.pop(name)
        self._positions[successor] = position
        position.name = successor
        waiting_links = position.links
        position.links = []
        links = {}
        for link in waiting_links:
            other_end = link.target if link.source is position else link.source
            if other_end.name in topology:
                links[link.source.name, link.target.name] = link.attributes
            else:  # that position is vacant too, and its successor makes the link
                other_end.links.append(link)
        return links
