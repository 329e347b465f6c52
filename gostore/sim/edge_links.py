"""Converts the attributes ``latency_s``, ``loss`` and ``bandwidth`` of a graph's edges to simulated links."""

from __future__ import annotations

import dataclasses
from collections.abc import Sequence
from typing import Any, Final

from gostore.core.durations import LabelOf, sampler_of
from gostore.core.errors import BadRequest, ConfigError
from gostore.core.link_fault import check_probability
from gostore.protocol.graph_attributes import Attributes
from gostore.protocol.topology import Topology
from gostore.sim.latency import ARGUMENTS
from gostore.sim.links import Link, Links
from gostore.sim.placement import checked_bandwidth

_EXPECTED: Final = "expected seconds, a list of measured seconds, a distribution of scipy.stats, or a function"


def set_edge_links(links: Links, topology: Topology, label_of: LabelOf, ends: Sequence[str] = ()) -> None:
    """Describe the link between two ``ends``, or every link, by the attributes of its edge.

    Each direction of an undirected edge has the whole bandwidth. Raises :class:`ConfigError` for an invalid attribute.
    """
    edges = topology.edges()
    if ends:
        source, target = ends
        if target not in topology.successors[source]:
            return
        edges = iter([(source, target, topology.successors[source][target])])
    for source, target, attributes in edges:
        if attributes or ends:
            link = _link_of(links.default, attributes, f"of the edge from {source} to {target}", label_of)
            for direction in topology.directions(source, target):
                links.set_edge(*direction, link)


def _link_of(default: Link, attributes: Attributes, edge: str, label_of: LabelOf) -> Link | None:
    changes: dict[str, Any] = {}
    try:
        if (latency := attributes.get("latency_s")) is not None:
            changes["latency"] = sampler_of(latency, f"latency_s {edge}", ARGUMENTS, _EXPECTED, label_of)
        if (loss := attributes.get("loss")) is not None:
            changes["loss"] = check_probability(f"loss {edge}", loss)
        if (bandwidth := attributes.get("bandwidth")) is not None:
            changes["bandwidth"] = checked_bandwidth(bandwidth, f"bandwidth {edge}")
    except (BadRequest, ConfigError) as error:
        raise ConfigError(f"{error.message}; convert this attribute, or rename it if it means something else") from None
    return dataclasses.replace(default, **changes) if changes else None
