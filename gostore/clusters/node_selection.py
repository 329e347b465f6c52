"""Resolves the arguments that select nodes of a cluster, and the region from which a client reaches them."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Any, cast

from gostore.common.errors import BadRequest, ConfigError, NotSupported

if TYPE_CHECKING:
    from gostore.clusters.base import Cluster
    from gostore.clusters.network.latency import NetworkModel, RegionLatencies


def select_nodes(cluster: Cluster, given: Any, *, is_strict: bool = True) -> list[str]:
    """Return the names that a node, a role or a collection of those stands for. None stands for all nodes.

    With ``is_strict``, a selection that matches no node raises :class:`BadRequest`.
    """
    if given is None:
        return list(cluster.nodes)
    given = cluster.nodes.name_of(given)  # turns a label or a handle into a name, and leaves anything else
    if isinstance(given, str) and given in cluster.nodes:
        return [given]
    if isinstance(given, Iterable) and not isinstance(given, str):
        selected: set[str] = set()
        for part in given:
            selected.update(select_nodes(cluster, part, is_strict=is_strict))
        names = sorted(selected)
    else:  # it can only be a role
        names = [name for name in cluster.nodes if cluster.role_of(name) == given]
    if is_strict and not names:
        raise BadRequest(f"{given!r:.60} names no node or role; existing nodes: {', '.join(cluster.nodes):.200}")
    return names


def client_region(cluster: Cluster, region: str) -> str:
    """Return the table's name for a client's region. Raises :class:`BadRequest` or :class:`NotSupported`."""
    network = cluster.network_model()
    if network is None or (cluster.backend != "simulation" and not network.placement.regions):
        raise NotSupported(
            f"region = {region!r:.80}: this cluster has no regions; leave it out, or give gs.launch or gs.simulate "
            "a table as latency="
        )
    try:
        return network.placement.checked_region(region, "region")
    except ConfigError as error:
        raise BadRequest(error.message) from None


def latency_from(cluster: Cluster, region: str, node: str) -> float:
    """Return the typical seconds that a request takes from a client in ``region`` to ``node``."""
    source = client_region(cluster, region)
    network = cast("NetworkModel", cluster.network_model())
    return cast("RegionLatencies", network.latency).typical_s(source, network.placement.regions[node])
