"""Notices about the settings of an added node that the cluster overrides.

Applying them would move the cluster's data.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from gostore.config import NodeConfig
from gostore.system.notices import give_notice

_OF_ALL_NODES: Final = "differs from the cluster's, but must be the same on all nodes"
_OF_THE_MASTER: Final = "counts only while this node is the master; set it for the whole cluster"
_OF_A_NEW_CLUSTER: Final = "has no effect, because it counts only while a cluster is created"

CLUSTER_WIDE: Final = {
    ("ring", "tokens_per_node"): "has no effect, because all nodes have the tokens with which the cluster was created",
    ("ring", "replicas"): "has no effect until all online nodes have the same value",
    ("db", "shards"): _OF_ALL_NODES,
    ("db", "replication"): _OF_ALL_NODES,
    ("cls", "masters_max"): _OF_THE_MASTER,
    ("cls", "seat_timeout_s"): _OF_THE_MASTER,
    ("cls", "expect"): _OF_A_NEW_CLUSTER,
    ("cls", "expect_timeout_s"): _OF_A_NEW_CLUSTER,
    ("policies", "placement"): "has no effect, because the cluster has one placement; change it with install()",
}
"""For each setting of which the cluster uses one value, what becomes of another value at a single node."""

ASSIGNED: Final = ("cluster", "secret", "data_dir", "join", "host", "tcp_port", "udp_port")
"""The settings that a launcher or a simulation may replace with its own choice."""


def note_overrides(given: Mapping[str, Any], shared: Mapping[str, Any], used: NodeConfig) -> None:
    """Give a notice for each setting ``given`` to ``add_node`` that does not take effect.

    ``shared`` has the settings of the whole cluster, and ``used`` is the configuration with which the node runs.
    """
    own = used.to_dict()
    usual = NodeConfig.from_dict({**shared, "name": used.name, "secret": used.secret, "data_dir": ""}).to_dict()
    for (section, name), outcome in CLUSTER_WIDE.items():
        if own[section].get(name) != usual[section].get(name):
            give_notice(f"add_node: the setting {section}.{name} of {used.name} {outcome}")
    for name in ASSIGNED:
        if given.get(name) and given[name] != getattr(used, name):
            give_notice(f"add_node: the setting {name} of {used.name} has no effect, because the cluster assigns it")
