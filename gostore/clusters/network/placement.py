"""The region and the bandwidth of each node: the arguments ``regions`` and ``bandwidth`` of a cluster.

The most specific statement about a node wins: an argument's entry for the node, that for its role, the node's attribute
in the graph, and then the default. By default, a node lies in the region that has its label, its name or its role,
whatever their case, accents and separators. The other nodes take the remaining regions in turn, unless a label is
exactly a region: such a table is meant to list every node.
"""

from __future__ import annotations

from gostore.common.system.lazy import OWN_MODULES

__lazy_modules__ = OWN_MODULES

import re
from collections.abc import Hashable, Mapping, Sequence
from typing import Any, Final, NamedTuple

from gostore.clusters.network.region_names import RegionNames
from gostore.common.errors import ConfigError
from gostore.common.user_arguments import from_numpy_scalar, is_number
from gostore.protocol.graph_attributes import Attributes, lacks_unit
from gostore.protocol.graph_change import GraphNode
from gostore.protocol.roles import role_of
from gostore.protocol.topology import topology_in

_NUMBERED: Final = re.compile(r"n(\d+)")
"""Matches the default names of nodes: n1, n2 and so on."""


def region_name(region: Any) -> str:
    """Return the text that identifies a region. It is the same for 7, 7.0, "7" and NumPy's 7, as files mix them."""
    return str(_plain_region(region))


def _plain_region(region: Any) -> Any:
    """Return a region with Python's numbers in place of NumPy's, and integers in place of whole floats."""
    if isinstance(region, tuple):
        return tuple(map(_plain_region, region))
    region = from_numpy_scalar(region)
    return int(region) if isinstance(region, float) and region.is_integer() else region


def checked_bandwidth(value: Any, where: str) -> float:
    """Return a bandwidth in bytes per second. Raises :class:`ConfigError`, which names the value as ``where``."""
    value = from_numpy_scalar(value)
    if not is_number(value) or not value > 0:
        raise ConfigError(f"{where} = {value!r:.80}: expected bytes per second above 0, such as 2.5e6 for 20 Mbit/s")
    return float(value)


class Site(NamedTuple):
    """A node's region, or None without a table, and its bytes per second, or None for the network's default."""

    region: str | None
    bandwidth: float | None


class NodeSetting:
    """An argument that has one value for all nodes, or a dictionary of values by node or role.

    Raises :class:`ConfigError` for a key that is none of ``nodes`` and ``roles``.
    """

    def __init__(self, argument: str, given: Any, nodes: Sequence[str], roles: Sequence[str]) -> None:
        self._roles = roles
        self.values: dict[str | None, Any] = {}
        """The values by node or role. The key None stands for all nodes."""
        if isinstance(given, Mapping):
            known = {*nodes, *roles}
            topology = topology_in(nodes)
            for key, value in given.items():
                name = key if topology is None else topology.name_of(key)
                if name not in known:
                    examples = ", ".join(dict.fromkeys([*roles, *nodes[:20]]))
                    raise ConfigError(f"{argument}: {name!r} is no node or role; existing ones: {examples}")
                self.values[name] = value
        elif given is not None:
            self.values[None] = given

    def of(self, node: str, attribute: Any = None) -> Any:
        """Return the value for a node, or None. ``attribute`` takes precedence over the value for all nodes."""
        if not self.values:
            return attribute
        for name in (node, role_of(node, self._roles)):  # the more specific entry comes first
            if name is not None and name in self.values:
                return self.values[name]
        return self.values.get(None) if attribute is None else attribute


class NodePlacement:
    """Assigns a region and a bandwidth to each node. ``table`` names the regions between which latencies are given.

    ``nodes`` are placed at once, and later ones by :meth:`place`. Both raise :class:`ConfigError`.
    """

    def __init__(
        self,
        table: Sequence[str] = (),
        nodes: Sequence[str] = (),
        roles: Sequence[str] = (),
        *,
        regions: Any = None,
        bandwidth: Any = None,
    ) -> None:
        self.regions: dict[str, str] = {}
        """The region of each node; empty without a table."""
        self.bandwidths: dict[str, float] = {}
        """The bytes per second of the nodes that do not have the network's default."""
        self._table = dict.fromkeys(table)
        self._names = RegionNames(table)
        topology = topology_in(nodes)
        self.labels: dict[str, Hashable] = {} if topology is None else dict(topology.labels)
        """The label of each node that a graph has had."""
        self.own_regions: set[str] = set()
        """The regions that are the labels of the first nodes."""
        labels = [region_name(label) for label in self.labels.values()] if table else []
        self.own_regions.update(region for label in labels for region in self._names.spelled_like(label))
        self._lists_every_node = not self._table.keys().isdisjoint(labels)
        self._roles = roles
        self._given_regions = NodeSetting("regions", regions, nodes, roles)
        self._given_bandwidths = NodeSetting("bandwidth", bandwidth, nodes, roles)
        for name, value in self._given_regions.values.items():
            self.checked_region(value, f"regions[{name!r}]" if name else "regions")
        for name, value in self._given_bandwidths.values.items():
            checked_bandwidth(value, f"bandwidth[{name!r}]" if name else "bandwidth")
        reserved = {*nodes, *roles}
        unreserved = [name for name in table if name not in reserved and not _NUMBERED.fullmatch(name)]
        named = {region for name in reserved for region in self._names.spelled_like(name)} if table else set()
        free = [name for name in unreserved if name not in named and name not in self.own_regions]
        self._shared = free or unreserved
        """The regions that any node may take: those not named after a node or a role, or else not exactly so."""
        self._has_free_region = bool(free)
        self._turn = 0
        """The number of nodes that have taken a shared region in turn."""
        for node in nodes:
            data = {} if topology is None else topology.data[node]
            self.place(node, data.get("region"), _bandwidth_in(data))

    def label_of(self, node: str) -> Hashable:
        """Return a node's label. Without a graph, it is the name."""
        return self.labels.get(node, node)

    def checked_region(self, region: Any, where: str) -> str:
        """Return the name of a region of the table. Raises :class:`ConfigError`, which names it as ``where``."""
        if not self._table:
            raise ConfigError(
                f"{where} = {region!r:.80} needs the times between regions, as in "
                "latency={'eu': {'eu': 0.001, 'us': 0.045}, 'us': {'us': 0.001}} for gs.simulate or gs.launch"
            )
        found = self._names.find(region_name(region))
        if found is None:
            raise ConfigError(f"{where} = {region!r:.80}: the regions of latency= are {', '.join(self._table)}")
        return found

    def place(self, node: str, region: Any = None, bandwidth: Any = None) -> None:
        """Record a node's region and bandwidth, unless it has been placed. The arguments are its own attributes."""
        # A node without a region and a bandwidth leaves no entry. Placing it again does no harm.
        if node not in self.regions and node not in self.bandwidths:
            self.move({node: self.find_site(node, region, bandwidth)})

    def find_site(self, node: str, region: Any, bandwidth: Any) -> Site:
        """Return where a node with these attributes belongs. Without a region of its own, it keeps its present one."""
        bandwidth = self._given_bandwidths.of(node, bandwidth)
        if bandwidth is not None:
            bandwidth = checked_bandwidth(bandwidth, f"the bandwidth of {node}")
        if not self._table:
            return Site(None, bandwidth)
        region = self._given_regions.of(node, region)
        if region is not None:
            return Site(self.checked_region(region, f"the region of {node}"), bandwidth)
        return Site(self.regions.get(node) or self._default_region(node), bandwidth)

    def move(self, sites: Mapping[str, Site]) -> None:
        """Record the results of :meth:`find_site`."""
        for node, site in sites.items():
            if site.region is not None:
                self.regions[node] = site.region
            if site.bandwidth is None:
                self.bandwidths.pop(node, None)
            else:
                self.bandwidths[node] = site.bandwidth

    def move_nodes(self, nodes: Mapping[str, GraphNode]) -> dict[str, Site]:
        """Give nodes the sites of their attributes, and return these. After a :class:`ConfigError`, none has moved."""
        self.labels.update({name: node.label for name, node in nodes.items()})
        sites = {
            name: self.find_site(name, node.attributes.get("region"), _bandwidth_in(node.attributes))
            for name, node in nodes.items()
        }
        self.move(sites)
        return sites

    def override(self, node: str, region: Any, bandwidth: Any) -> None:
        """Let the arguments of ``add_node``, unless None, take precedence over those of the cluster."""
        # Both arguments are validated before either is recorded.
        if bandwidth is not None:
            checked_bandwidth(bandwidth, "bandwidth")
        if region is not None:
            self._given_regions.values[node] = self.checked_region(region, "region")
        if bandwidth is not None:
            self._given_bandwidths.values[node] = bandwidth

    def _default_region(self, node: str) -> str:
        """Return the region of a node for which the user has given none. Raises :class:`ConfigError`.

        That is the region named after its label, name or role. Otherwise n1, n2, ... take the shared regions by their
        numbers, and other nodes take them in turn.
        """
        label = self.label_of(node)
        role = role_of(node, self._roles)
        found = self._names.find(region_name(label), node, *([role] if role else []))
        if found is not None:
            return found
        # A table with the labels of nodes as its regions is meant to list every node.
        if self._lists_every_node:
            raise ConfigError(
                f"latency= has the labels of other nodes as its regions, but not {label!r}; add that row, or place "
                f"the node with regions={{{label!r}: {next(iter(self._table))!r}}}"
            )
        region = self._next_shared_region(node)
        self._refuse_if_doubtful(label, role, region)
        return region

    def _next_shared_region(self, node: str) -> str:
        if numbered := _NUMBERED.fullmatch(node):
            choices = self._shared or list(self._table)
            return choices[(int(numbered[1]) - 1) % len(choices)]
        if not self._shared:
            raise ConfigError(
                f"{node} has no region, because each region of latency= holds only the node or role of its name; "
                f"add regions={{{role_of(node, self._roles) or node!r}: {next(iter(self._table))!r}}}"
            )
        region = self._shared[self._turn % len(self._shared)]
        self._turn += 1
        return region

    def _refuse_if_doubtful(self, label: Hashable, role: str | None, region: str) -> None:
        """Raise :class:`ConfigError` if a node would take ``region`` in turn, but the table seems to name its place."""
        names = [name for name in (region_name(label), role) if name and not _NUMBERED.fullmatch(name)]
        similar = [other for name in names if (other := self._names.better_match(name, region))]
        if similar:
            doubt = f"its name resembles {similar[0]!r}"
        elif self.own_regions or (self._shared and not self._has_free_region):
            doubt = "other nodes lie in the regions of their names"
        else:
            return
        meant = (similar or [region])[0]
        raise ConfigError(
            f"latency= has no region {label!r}, but {doubt}; place this node with regions={{{label!r}: {meant!r}}}, "
            f"or with region={meant!r} in add_node"
        )


def _bandwidth_in(attributes: Attributes) -> Any:
    """Return a node's attribute ``bandwidth``, unless its unit is in doubt."""
    value = attributes.get("bandwidth")
    return None if lacks_unit("bandwidth", value) else value
